"""A server's disk report evicts only what helps that disk, and `doctor` says when nothing does."""

import json
import time
import unittest

from harness import Node, Workspace, leasehold, run, wait_until

BLOB_BYTES = 1_000_000
DISK_BLOBS = 100


class Server:
    """Polls, and reports a disk on which each of its blobs takes one per cent."""

    def __init__(self, node, name, free):
        self.node = node
        self.name = name
        self.free = free
        self.blobs = {"c": set()}
        self.is_postponing = False
        self.counts_deletions = False
        self.deleted = 0
        self.poll()

    def store(self, count, cache="c", idle=86_400):
        self.blobs[cache] = {f"{self.name}{number}" for number in range(count)}
        self.node.call("POST", f"/v1/caches/{cache}/entries",
                       [{"key": key, "size": BLOB_BYTES, "idle": idle} for key in self.blobs[cache]])
        self.node.call("POST", f"/v1/caches/{cache}/hits", [f"{self.name}0"])

    def ask(self, **request):
        return self.node.call("POST", f"/v1/ack?name={self.name}", request)[1]

    def report(self, cache):
        disk = {"cache": cache, "free": self.free * BLOB_BYTES, "total": DISK_BLOBS * BLOB_BYTES}
        if self.counts_deletions:
            disk["deleted"] = self.deleted * BLOB_BYTES
        return self.ask(op="stat", disk=disk)

    def poll(self):
        done = run("curl", "-fsS", "--unix-socket", self.node.api_path, f"http://s/v1/events?name={self.name}&limit=100&wait=200ms")
        return [event for event in map(json.loads, done.stdout.splitlines()) if event["t"] == "evict"]

    def step(self):
        for event in self.poll():
            if self.is_postponing:
                self.ask(op="nak", seq=event["seq"], after="4s")
                continue
            if event["key"] in self.blobs[event["cache"]]:
                self.blobs[event["cache"]].remove(event["key"])
                self.free += 1
                self.deleted += 1
            self.ask(op="ack", seq=event["seq"])
        for cache in self.blobs:
            self.report(cache)


class Reports(unittest.TestCase):
    def start(self, *caches):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(self.space, None, tls=False, caches=[f"{name}:size=free=15%" for name in caches]).start())

    def serve(self, servers, condition, what):
        def step():
            for server in servers:
                server.step()
            return condition()

        wait_until(step, lambda: f"{what} (faults: {self.faults()})", 60)

    def faults(self):
        done = run(leasehold(), "doctor", "--json", "--api", f"unix:{self.node.api_path}")
        return [one for one in json.loads(done.stdout)["findings"] if one["mark"] == "fault"]

    def test_a_postponed_eviction_is_space_to_come(self):
        self.start("c")
        server = Server(self.node, "a", free=12)
        server.store(88)
        server.is_postponing = True
        end = time.monotonic() + 6
        self.serve([server], lambda: time.monotonic() > end and self.node.totals("c")["evicting"], "several rounds")
        server.is_postponing = False
        self.serve([server], lambda: server.free >= 15 and not self.node.totals("c")["evicting"], "the minimum")
        self.assertLessEqual(server.free, 17)
        self.assertEqual([], self.faults())

    def test_postponed_evictions_on_a_full_disk_are_a_fault(self):
        self.start("c")
        server = Server(self.node, "a", free=0)
        server.store(88)
        server.is_postponing = True
        self.serve([server], lambda: "still waiting" in str(self.faults()), "the fault")
        server.is_postponing = False
        self.serve([server], lambda: server.free >= 15 and not self.faults(), "the end of the fault")

    def test_a_full_disk_does_not_empty_another_server(self):
        self.start("c")
        full, other = Server(self.node, "a", free=5), Server(self.node, "b", free=20)
        other.store(80)
        self.serve([full, other], lambda: "need a cache each" in str(self.faults()), "the fault")
        self.assertIn(len(other.blobs["c"]), range(73, 80))
        full.free = 50
        self.serve([full, other], lambda: not self.faults(), "the end of the fault")

    def test_a_rescued_blob_does_not_stop_a_small_cache(self):
        self.start("c")
        servers = [Server(self.node, "a", free=10), Server(self.node, "b", free=50)]
        server = servers[0]
        server.counts_deletions = True
        server.store(12)
        server.report("c")
        (victim,) = wait_until(server.poll, "the first eviction")
        self.node.call("POST", "/v1/caches/c/hits", [victim["key"]])
        server.ask(op="ack", seqs=[victim["seq"], victim["seq"] + 1])
        self.serve(servers, lambda: server.free >= 15, "the minimum")
        self.assertIn(victim["key"], server.blobs["c"])
        self.assertEqual([], self.faults())

    def test_a_server_that_counts_no_deletions_gets_past_its_lost_blobs(self):
        self.start("c")
        server = Server(self.node, "a", free=0)
        self.node.call("POST", "/v1/caches/c/entries", [
            {"key": f"lost{number}", "size": BLOB_BYTES, "idle": 2 * 86_400} for number in range(25)])
        server.store(60)
        self.serve([server], lambda: server.free >= 15, "the minimum")
        self.assertLessEqual(server.free, 17)
        self.assertEqual([], self.faults())

    def test_of_those_that_are_away_only_a_server_with_a_disk_is_spared(self):
        self.start("c")
        reporting, other = Server(self.node, "reporting", free=50), Server(self.node, "other", free=50)
        reporting.store(20)
        reporting.step()
        wait_until(lambda: self.node.etcdctl("get", "/leasehold/sd/reporting").stdout, "the mark")
        self.node.kill()
        self.node.start()
        # The record of the last hit is written a moment after it, so the kill may have come first.
        self.node.call("POST", "/v1/caches/c/hits", ["reporting0"])
        full = Server(self.node, "full", free=0)
        self.serve([full], lambda: not self.node.totals("c")["live"], "the evictions")
        full.free = 50
        self.assertEqual([], reporting.poll())
        self.serve([full, reporting, other], lambda: not self.node.entries("c") and not self.faults(), "the other's answers")
        self.assertEqual(20, len(reporting.blobs["c"]))

    def test_the_caches_of_one_disk_have_one_order(self):
        self.start("c", "d")
        server = Server(self.node, "a", free=5)
        server.store(92, "c", idle=5 * 86_400)
        server.store(3, "d", idle=7_200)
        self.serve([server], lambda: server.free >= 15, "the minimum")
        self.assertEqual(3, len(server.blobs["d"]))
        self.assertLessEqual(server.free, 17)
        self.assertEqual([], self.faults())

    def test_a_report_without_effect_gets_a_warning(self):
        self.start("c", "d")
        server = Server(self.node, "a", free=50)
        self.assertNotIn("warnings", server.report("c"))
        self.assertIn('no cache is called "e"; configured: c, d', server.report("e")["warnings"][0])
        narrow = self.space.own(self.node.subscribe("narrow", cache="c"))
        narrow.expect("hello")
        narrow.send({"op": "stat", "disk": {"cache": "d", "free": 1, "total": 100}})
        self.assertIn("gets no evictions of d", narrow.expect("ok")["warnings"][0])


if __name__ == "__main__":
    unittest.main()
