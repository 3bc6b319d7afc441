"""`janitor --exec`: a command of the user deletes in any other store, and its exit code acknowledges."""

import os
import unittest

from folder_site import Folder, names
from harness import leasehold


class Exec(Folder):
    """The commands run in the workspace, and write the keys that they get to the file `got`."""

    def setUp(self):
        super().setUp()
        self.node(ttl="1s", subscriber="janitor-c-exec")

    def content(self, name="got"):
        return (self.space / name).read_bytes() if (self.space / name).exists() else b""

    def got(self, name="got", end=b"\n"):
        """The complete keys."""
        return [os.fsdecode(key) for key in self.content(name).split(end)[:-1]]

    def owe(self, keys):
        """Lets these entries expire before a janitor is there, so that they come together."""
        self.register(keys)
        self.wait(lambda: self.server.totals("c")["evicting"] == len(keys), "the end of the leases")
        return keys

    def test_keys_come_on_standard_input_and_nowhere_else(self):
        keys = ["ab/secret", "a b", "-rf", "$(touch ran)", "; touch ran", "`touch ran`", "'\"\\", "../up", "ü"]
        self.subscriber("--exec", 'cat /proc/$$/cmdline /proc/$$/environ >>elsewhere; cat >>got')
        self.register(keys)
        self.register(["kept"], ttl="1h")
        self.wait_known(["kept"])
        self.assertEqual(set(keys), set(self.got()))
        self.assertNotIn(b"ab/secret", self.content("elsewhere"))
        self.assertFalse((self.space / "ran").exists())

    def test_a_failure_is_tried_again_and_only_exit_0_acknowledges(self):
        keys = self.owe(["a"])
        janitor = self.subscriber("--exec", """
            cat >>got
            [ -e killed ] || { touch killed; kill -9 $$; }
            [ -e repaired ] || { echo the store is away >&2; exit 3; }""")
        self.wait(lambda: len(self.got()) >= 3, "three tries")
        self.assertEqual(set(keys), self.known())
        self.wait(lambda: "the store is away" in janitor.text(), lambda: f"the command's words in {janitor.text()!r}")
        (self.space / "repaired").touch()
        self.wait_known([])

    def test_a_key_that_always_fails_does_not_stop_the_others(self):
        keys = self.owe([*names("a", 25), "bad", *names("z", 25)])
        self.subscriber("--exec", 'keys=$(cat); case $keys in *bad*) exit 1 ;; esac; echo "$keys" >>got')
        self.wait_known(["bad"])
        self.register(["later"])
        self.wait_known(["bad"])
        self.assertEqual({*keys, "later"} - {"bad"}, set(self.got()))

    def test_a_key_with_a_line_break_is_parked(self):
        self.owe(["first\nsecond", "plain"])
        janitor = self.subscriber("--exec", "cat >>got")
        self.wait(lambda: self.subscription()["parked"] == 1 and not self.entry("plain"), "one parked and one deleted key")
        self.assertEqual({"plain"}, set(self.got()))
        self.wait(lambda: "--null" in janitor.text(), lambda: f"the remedy in {janitor.text()!r}")

    def test_with_null_any_key_arrives_whole(self):
        self.assertEqual(201, self.server.call("PUT", "/v1/caches/c/entries/?key64=_w")[0])
        keys = self.register(["first\nsecond", "plain"])
        self.subscriber("--exec", "cat >>got", "--null")
        self.wait(lambda: self.server.totals("c") == {"live": 0, "evicting": 0}, "the acknowledgements")
        self.assertEqual({*keys, os.fsdecode(b"\xff")}, set(self.got(end=b"\0")))

    def test_more_keys_than_a_pipe_holds_reach_a_command_that_prints_them(self):
        keys = self.owe(names("x" * 900, 600))
        self.subscriber("--exec", "tee -a got")
        self.wait(lambda: self.server.totals("c")["evicting"] == 0, "the acknowledgements")
        self.assertTrue(set(keys) == set(self.got()))

    def test_a_command_that_fails_without_reading_does_not_end_the_janitor(self):
        self.owe(names("x" * 900, 300))
        janitor = self.subscriber("--exec", "echo try >>tries; exit 1")
        self.wait(lambda: len(self.got("tries")) >= 2, "a second try")
        self.assertIsNone(janitor.process.poll())
        self.assertEqual(300, self.server.totals("c")["evicting"])

    def test_keys_come_again_after_kill_9_of_the_janitor(self):
        keys = self.owe(names("a", 3))
        janitor = self.subscriber("--exec", "cat >>first; while kill -0 $PPID; do sleep 0.1; done")
        self.wait(lambda: self.got("first"), "the start of the command")
        janitor.process.kill()
        self.wait(lambda: janitor.process.poll() and not self.subscription()["connected"], "the janitor's end")
        self.assertEqual(set(keys), self.known())
        self.subscriber("--exec", "cat >>got")
        self.wait_known([])
        self.assertEqual(set(keys), set(self.got()))

    def test_a_command_and_a_folder_exclude_each_other(self):
        done = self.run_as_user(
            leasehold(), "janitor", "--cache", "c", "--events", self.server.events_path, "--exec", "true", "--root", self.root,
            check=False)
        self.assertEqual(64, done.returncode)
        self.assertIn("--exec", done.stderr)


if __name__ == "__main__":
    unittest.main()
