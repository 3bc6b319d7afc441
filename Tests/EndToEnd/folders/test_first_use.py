"""What a new user types without reading: no address, no cache name, sizes and durations as people write them."""

import re
import unittest

from harness import Background, Node, Workspace, leasehold, run, wait_until
from privileges import require_namespaces
from test_folder_service import ALONE


class NoSettings(unittest.TestCase):
    def test_the_shortest_start_has_an_api_that_commands_find(self):
        require_namespaces()
        space = Workspace()
        self.addCleanup(space.close)
        here = [*ALONE, "env", f"--chdir={space.path}", f"HOME={space.path}", leasehold()]
        node = space.own(Background(space, "node", [*here, "node", "--name", "n0", "--cache", "ccache:ttl=7d"]))
        wait_until(lambda: run(*here, "hit", "ab/cd").returncode == 0, "a hit", log=node.log)
        for command in (["ls"], ["why", "ab/cd"], ["show"], ["advise"], ["dry-run"], ["pin", "ab/cd"], ["evict", "ab/cd"]):
            done = run(*here, *command)
            self.assertEqual(0, done.returncode, (command, done.stderr))

    def test_a_node_starts_although_its_default_api_cannot_be_opened(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, tls=False, extra=["--cache", "c"]).start())
        node.stop()
        (node.data / "api.sock").mkdir()
        node.start()
        self.assertIn("the sidecar has no API: give --sidecar-api", node.log.read_text())

    def test_help_has_the_settings_of_caches_before_those_of_the_process(self):
        for command in ("node", "sidecar"):
            text = run(leasehold(), "help", command).stdout
            self.assertEqual(["ttl", "size"], re.findall(r"(?m)^  (\w\S+)$", text)[:2])
            self.assertLess(text.index("\n  jitter\n"), text.index("\n  --data-dir\n"))


class TwoCaches(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        caches = ["c:ttl=1w,size=100GB", "d:size=hard=1.5TB,subscribers=needed"]
        self.node = self.space.own(Node(self.space, None, tls=False, caches=caches).start())

    def command(self, *arguments):
        return run(leasehold(), *arguments, "--api", f"unix:{self.node.api_path}")

    def test_a_command_without_a_cache_lists_them(self):
        self.assertRegex(self.command("ls").stdout, r"(?s)^c:\n.*\nd:\n")
        done = self.command("show")
        self.assertEqual((64, True), (done.returncode, "c, d" in done.stderr), done.stderr)

    def test_sizes_are_shown_as_they_are_typed(self):
        self.assertRegex(self.command("show", "--cache", "c").stdout, r"high +100GB\n.* low +87.5GB\n.* hard +112.5GB\n")
        self.assertRegex(self.command("show", "--cache", "d").stdout, r"hard +1.5TB\n")

    def test_setting_the_configured_ttl_in_other_words_makes_no_override(self):
        self.assertEqual(0, self.command("set", "ttl=1w", "--cache", "c").returncode)
        self.assertEqual({}, self.node.call("GET", "/v1/caches/c")[1]["overrides"])

    def test_evictions_no_longer_wait_for_a_forgotten_subscriber(self):
        """Also while the other cache waits for a subscriber that has never come."""
        self.command("hit", "ab", "--cache", "c")
        staying, leaving = (self.space.own(self.node.subscribe(name)) for name in ("staying", "leaving"))
        for subscriber in (staying, leaving):
            subscriber.expect("hello")
        self.assertIn("stop it first", self.command("forget", "leaving").stderr)
        leaving.stop()
        self.command("evict", "ab", "--cache", "c")
        staying.send({"op": "ack", "to": staying.expect("evict")["seq"]})
        staying.expect("ok")
        self.assertEqual("evicting", self.node.entry("c", "ab")["state"])
        wait_until(lambda: self.command("forget", "leaving").returncode == 0, "the end of the connection")
        wait_until(lambda: self.node.entry("c", "ab") is None, "the end of the entry")
        self.assertEqual(3, self.command("forget", "leaving").returncode)
        self.assertIn("remove it from its `subscribers`", self.command("forget", "needed").stderr)

    def test_a_janitor_of_an_unknown_cache_is_refused(self):
        for store in (["--root", self.space.path], ["--exec", "true"]):
            done = run(leasehold(), "janitor", "--cache", "e", "--events", self.node.events_path, *store)
            self.assertEqual((3, 'Error: no cache is called "e"; configured: c, d\n'), (done.returncode, done.stderr))
        self.assertEqual([], self.node.call("GET", "/v1/subscribers")[1]["subscribers"])

    def test_a_janitor_that_starts_before_its_sidecar_warns_of_an_unknown_cache(self):
        self.node.stop()
        janitor = self.space.own(Background(self.space, "janitor", [
            leasehold(), "janitor", "--cache", "e", "--events", self.node.events_path, "--exec", "true"]))
        wait_until(lambda: "no connection" in janitor.text(), "the first attempt", log=janitor.log)
        self.node.start()
        wait_until(lambda: 'no cache is called "e"' in janitor.text(), "the warning", log=janitor.log)


if __name__ == "__main__":
    unittest.main()
