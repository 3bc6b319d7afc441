"""A wrong deletion is asked about, and can be undone."""

import unittest

from folder_site import TRASH, Folder, names
from harness import leasehold, wait_until


class Undo(Folder):
    def undo(self, *arguments, **options):
        return self.run_as_user(leasehold(), "undo", *arguments, **options)

    def delete(self, keys, *flags):
        self.watch(*flags, ttl="1h", grace="1h")
        for key in keys:
            self.evict(key)
        self.wait_gone(keys)
        return keys

    def test_an_unreadable_list_of_paths_is_named(self):
        keys = self.delete(self.write(["ab/a"]))
        self.server.stop()
        paths, = (self.root / TRASH).glob("paths-*")
        paths.chmod(0)
        self.assertIn(f"cannot read {paths}", self.undo("--all", check=False).stderr)
        self.server.start()
        wait_until(lambda: f"cannot read {paths}" in self.server.text(), "the message")
        paths.chmod(0o600)
        self.undo("--all")
        self.assertEqual(keys, self.present(keys))

    def test_it_lists_the_paths_and_restores_some_or_all_also_after_a_kill(self):
        keys = self.delete(self.write(["ab/a", "ab/b", "cd/e f", "cd/" + "x" * 255, "line\nbreak", "last"]))
        self.assertIn(f"{self.root}/cd/e f\n", self.undo().stdout)
        self.assertNotIn("ab/a", self.undo("--list", self.root / "cd").stdout)
        self.assertEqual(3, self.undo("ab/a", "never", check=False).returncode)
        self.assertEqual([], self.present(keys))
        self.undo("ab/a")
        self.wait_known(["ab/a"])
        self.server.kill()
        self.undo("cd", cwd=self.root)
        self.assertEqual([keys[0], *keys[2:4]], self.present(keys))
        self.server.start()
        self.undo("--all")
        self.wait_known(keys)
        self.assertEqual((keys, "The trash is empty.\n"), (self.present(keys), self.undo().stdout))

    def test_it_never_overwrites_and_takes_the_last_version(self):
        self.delete(self.write(["a"]))
        self.wait_known([])
        self.wait_known(self.write(["a"], size=9))
        refused = self.undo("--all", check=False)
        self.assertEqual(1, refused.returncode)
        self.assertIn("a newer file is there", refused.stderr)
        self.evict("a")
        self.wait_gone(["a"])
        self.undo("a")
        self.assertEqual(9, (self.root / "a").stat().st_size)

    def test_a_directory_comes_back_whole_unless_its_deletion_has_begun(self):
        files = self.write(["one/a", "one/sub/b", "two/a"])
        self.delete(["one", "two"], "--unit", "depth=1")
        self.server.stop()
        self.undo(self.root / "one/sub/b")
        (name,) = self.trash()
        (self.root / TRASH / name).rename(self.root / TRASH / f"{name}.partial")
        self.assertIn("partly deleted", self.undo("--all").stderr)
        self.assertEqual(files[:2], self.present(files))

    def test_a_hit_restores_after_a_restart_and_the_records_go_with_the_trash(self):
        self.watch(grace="1h")
        self.wait_gone(self.write(["ab/a", "ab/b"]))
        self.wait_known([])
        self.server.stop()
        self.watch(ttl="1h", grace="1h")
        self.hit("ab/b")
        self.wait(lambda: self.present(["ab/a", "ab/b"]) == ["ab/b"], "the return of the file")
        self.server.stop()
        self.watch(ttl="1h")
        self.wait(lambda: all(path.match("rules-*") for path in (self.root / TRASH).iterdir()), "an empty trash")


class ChangedFlags(Folder):
    def setUp(self):
        super().setUp()
        self.keys = self.write(names("ab/", 30), size=1000)
        self.watch("--max-size", "100GB", ttl="1h")

    def test_a_no_leaves_no_trace_and_a_yes_deletes(self):
        def slow_no():
            self.stay(self.keys, ttls=1)
            self.assertEqual({"live": 30, "evicting": 0}, self.server.totals("c"))
            return "n\n"

        self.command("set", "size=50GB", "--yes")
        self.server.stop()
        self.assertEqual(1, self.at_terminal(self.watcher("--max-size", "100", ttl="1h"), slow_no).refusal())
        self.assertIn("size limit 50GB", self.watch("--max-size", "100GB", ttl="1h").text())
        self.server.stop()
        self.at_terminal(self.watcher("--max-size", "100", ttl="1h"), "y\n").wait_ready()
        self.wait_gone(self.keys)

    def test_a_script_is_not_asked(self):
        self.server.stop()
        self.server = self.watcher("--max-size", "100", ttl="1h").start()
        self.wait_gone(self.keys)


if __name__ == "__main__":
    unittest.main()
