"""The history of a cache by day: its size, what was freed, and the hits and misses in its access log."""

import socket
import unittest

from harness import Node, Workspace, wait_until
from page_scene import insight_file, register

# Three hits and two misses. The other lines are neither.
LOG = ["PUT 201 10 /cache/a", "GET 200 - /cache/a", "GET 200 - /cache/a", "HEAD 200 - /cache/a", "GET 404 - /cache/b",
       "HEAD 404 - /cache/b", "GET 404 - /elsewhere/b", "DELETE 404 - /cache/b", "GET 500 - /cache/404", "PUT 201 404 /cache/z"]


class History(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = space = Workspace()
        cls.addClassCleanup(space.close)
        (space / "access.log").touch()
        cls.node = space.own(Node(
            space, None, tls=False, caches=[f"{name}:ttl=7d" for name in ("c", "old", "syslog", "tail", "webhook")],
            extra=["--sidecar-strip", "/cache/", "--sidecar-syslog", space / "hits.sock",
                   "--sidecar-tail", f"tail={space}/access.log"]))
        cls.node.data.mkdir(mode=0o700)
        (cls.node.data / "insight-old.state").write_bytes(insight_file(weeks=2))
        cls.node.start()

    def days(self, cache):
        status, answer = self.node.call("GET", f"/v1/caches/{cache}/history")
        self.assertEqual(status, 200, answer)
        return answer["days"]

    def test_each_hook_counts_hits_and_misses(self):
        self.node.call("POST", "/v1/caches/webhook/log", "\n".join(LOG))
        with open(self.space / "access.log", "a") as log:
            log.write("".join(f"{line}\n" for line in LOG))
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            for line in LOG:
                sender.sendto(f"<190>Jan  1 00:00:00 syslog: {line}".encode(), str(self.space / "hits.sock"))
        for cache in ("webhook", "tail", "syslog"):
            wait_until(lambda: self.node.entry(cache, "z"), f"the last line by {cache}")
            # Sums, because a day may end during the test.
            wait_until(lambda: [sum(day[name] for day in self.days(cache)) for name in ("hits", "misses")] == [3, 2],
                       lambda: f"3 hits and 2 misses by {cache}, in {self.days(cache)}")

    def test_space_is_freed_by_the_acknowledgement_and_a_restart_forgets_nothing(self):
        def expect(live, freed):
            def figures():
                days = self.days("c")
                return days and (days[-1]["live"]["bytes"], sum(day["freed"]["bytes"] for day in days))

            wait_until(lambda: figures() == (live, freed), lambda: f"{live} bytes and {freed} freed, not {figures()}")

        janitor = self.space.own(self.node.subscribe("janitor", cache="c"))
        janitor.expect("hello")
        register(self.node, "c", [{"key": key, "size": size} for key, size in (("stays", 64), ("goes", 128), ("returns", 256))])
        expect(448, 0)
        for key in ("goes", "returns"):
            self.node.call("DELETE", f"/v1/caches/c/entries/{key}")
        expect(64, 0)
        janitor.send(f"ack {janitor.expect('evict', key='goes')['seq']}")
        expect(64, 128)
        self.node.call("POST", "/v1/caches/c/hit/returns")
        expect(320, 128)
        self.node.stop()
        self.node.start()
        expect(320, 128)

    def test_figures_of_format_2_are_read(self):
        ages = self.node.call("GET", "/v1/caches/old/advice")[1]["ages"]
        self.assertEqual(sum(bin["evictions"] for bin in ages), 6_000)

    def test_the_evictions_of_an_unknown_cache_are_refused(self):
        self.assertEqual(self.node.call("GET", "/v1/deliveries?cache=absent")[0], 404)


if __name__ == "__main__":
    unittest.main()
