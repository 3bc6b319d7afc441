"""One TLS node of `cluster init`: its sockets, its log, and its growth to three members."""

import concurrent.futures
import contextlib
import http.client
import re
import shlex
import signal
import threading
import unittest

from fleet import checked
from folder_site import NOBODY, needs_root
from harness import READY, Background, SidecarPorts, Workspace, free_port, leasehold, run, wait_until


class Member(Background, SidecarPorts):
    def __init__(self, space, name, said):
        """Starts it with the command that was printed."""
        super().__init__(space, name, [leasehold(), *shlex.split(re.search("leasehold (node .*)", said)[1], comments=True)])
        space.own(self)
        folder = space / "my cluster" / name
        self.api_path, self.events_path, self.file = folder / "api.sock", folder / "events.sock", folder / "leasehold.yaml"
        wait_until(lambda: READY in self.text() and self.serves(), f"the start of {name}", 60, log=self.log)

    def ask(self, *arguments):
        return run(leasehold(), *arguments, "--api", f"unix:{self.api_path}")


class OneNode(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.said = self.cluster("init", "127.0.0.2", "--cache", "c", "--ports", ",".join(str(free_port()) for _ in range(3)))
        self.first = Member(self.space, "m1", self.said)

    def cluster(self, *arguments):
        return checked(leasehold(), "cluster", *arguments, "--dir", self.space / "my cluster")

    def work(self, enough):
        """Hits new keys, and evicts each fifth one. Returns the keys that were accepted, and those that were evicted."""
        def succeeds(method, path):
            with contextlib.suppress(OSError, http.client.HTTPException):
                return self.target.call(method, f"/v1/caches/c/{path}")[0] < 300

        keys = []
        while not enough.wait(0.02):
            key = f"k{len(keys)}"
            wait_until(lambda: succeeds("POST", f"hit/{key}"), "a hit", 60)
            if len(keys) % 5 == 0:
                wait_until(lambda: succeeds("DELETE", f"entries/{key}"), "an eviction", 60)
            keys.append(key)
        return set(keys), set(keys[::5])

    def wait_for_more_hits(self):
        def count():
            return self.target.sidecar_metrics().get('leasehold_cache_entries{cache="c",state="live"}', 0)

        before = count()
        wait_until(lambda: count() > before + 10, "further hits", 60)

    def test_it_grows_to_three_under_hits_and_the_others_have_all_entries_and_events(self):
        self.space.own(self.first.subscribe("me")).expect("hello")
        self.target, enough = self.first, threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            working = pool.submit(self.work, enough)
            try:
                self.wait_for_more_hits()
                second, third = (Member(self.space, f"m{n}", self.cluster("add", f"127.0.0.{n + 1}")) for n in (2, 3))
                wait_until(lambda: "all 3 members answer; 1 may fail" in third.ask("doctor").stdout, "three members", 60)
                self.wait_for_more_hits()
                logs = "".join(member.text() for member in (self.first, second, third))
                self.first.process.kill()
                self.target = second
                self.wait_for_more_hits()
            finally:
                enough.set()
        keys, evicted = working.result()
        self.assertEqual(keys - evicted, set(third.entries("c", "live")))
        subscriber = self.space.own(third.subscribe("me", inflight=65_536))
        for key in evicted:
            subscriber.expect("evict", key=key)
        self.assertIn("m1 is down", third.ask("doctor").stdout)
        self.assertEqual(0o660, third.api_path.stat().st_mode & 0o777)
        self.assertNotRegex(logs, r'the head has moved|\w\(\w+: |Optional\(|\["')

    @needs_root
    def test_the_group_may_report_hits_unless_the_file_is_of_an_earlier_release(self):
        def may_hit(group):
            return run("setpriv", f"--reuid={NOBODY}", f"--regid={group}", "--clear-groups", "curl", "-f", "-X", "POST",
                       "--unix-socket", self.first.api_path, "http://s/v1/caches/c/hit/a").returncode == 0

        self.space.path.chmod(0o755)
        self.assertEqual([True, False], [may_hit(0), may_hit(NOBODY)])
        self.first.stop()
        self.first.file.write_text(re.sub(r',unix:.*api.sock"', '"\n  socket-mode: "0666"', self.first.file.read_text()))
        again = Member(self.space, "m1", self.said)
        self.assertFalse(may_hit(0))
        wait_until(lambda: "only root and this user may use" in again.text(), "the way to open the socket", log=again.log)

    def test_a_reload_and_doctor_say_that_set_hides_the_file(self):
        self.assertEqual(0, self.first.ask("set", "ttl=1h", "--yes").returncode)
        self.first.file.write_text(self.first.file.read_text().replace('"c": {', '"c": {ttl: 30d, '))
        self.first.signal(signal.SIGHUP)
        wait_until(lambda: "ttl=30d is hidden" in self.first.text(), "the warning", log=self.first.log)
        remedy = re.search(r"(?s)ttl=30d is hidden.*?`leasehold (set --cache.*?)`", self.first.ask("doctor").stdout)[1]
        self.assertEqual(0, self.first.ask(*remedy.split()).returncode)
        self.assertNotIn("hidden", self.first.ask("doctor").stdout)
        self.assertEqual("30d", self.first.call("GET", "/v1/caches/c")[1]["policy"]["ttl"])


class Help(unittest.TestCase):
    def test_it_begins_with_a_sentence_and_an_example_and_a_wrong_guess_gets_a_hint(self):
        for command in ("node", "sidecar"):
            text = checked(leasehold(), command, "--help")
            self.assertRegex(text, rf"\AOVERVIEW: .*\n\nEXAMPLE:\n  leasehold {command} ")
            self.assertEqual("--cache", re.search(r"(?m)^  (--\S+)", text)[1])
            self.assertLess(max(map(len, text.splitlines())), 120)
            self.assertIn("--cache NAME:ttl=", run(leasehold(), command, "--ttl", "7d").stderr)


if __name__ == "__main__":
    unittest.main()
