"""A size limit ranks an entry by every use that was reported: also through references, and at any sidecar of a cluster."""

import unittest

from fleet import MEMBERS, checked
from fleet_site import FleetSite
from harness import Node, Workspace, parse_metrics, total, wait_until


class References(unittest.TestCase):
    def start(self, refs):
        space = Workspace()
        self.addCleanup(space.close)
        self.node = space.own(Node(space, None, tls=False, caches=[f"c:size=1MB,refs={refs}"]).start())

    def upload(self, key, size, refs=()):
        self.assertEqual(200, self.node.call("POST", "/v1/caches/c/entries", [{"key": key, "size": size, "refs": refs}])[0])
        wait_until(lambda: self.node.entry("c", key).get("idle", 1) >= 0.05, "a later time")

    def survivors(self):
        wait_until(lambda: self.node.totals("c")["evicting"], "the evictions")
        return set(self.node.entries("c", "live"))

    def test_what_the_newest_results_share_stays(self):
        for refs in ("renew", "keep"):
            self.start(refs)
            self.upload("cas/base", 1_000)
            self.upload("cas/lib", 1_000, ["cas/base"])
            results = [f"ac/{number}" for number in range(10)]
            for key in results:
                self.upload(key, 100_000, ["cas/lib"])
            self.assertEqual({"cas/base", "cas/lib", *results[2:]}, self.survivors())

    def test_a_hit_within_the_window_counts_for_what_its_entry_needs(self):
        self.start("renew")
        for number in range(10):
            self.upload(f"cas/{number}", 99_900)
            self.upload(f"ac/{number}", 105, [f"cas/{number}"])
            self.node.call("POST", "/v1/caches/c/hit/ac/0")
        self.assertEqual({"ac/0", "cas/0"}, self.survivors() & {"ac/0", "cas/0", "ac/1", "cas/1"})


class InACluster(FleetSite):
    def test_single_hits_at_each_member_and_at_an_attached_sidecar_count(self):
        self.form("c:size=2MB")
        self.fleet.start(*MEMBERS)
        self.fleet.attach("runner")
        places = [*MEMBERS, "runner"]

        def call(place, method, path, body=None):
            status, answer = self.fleet.call(place, method, f"/v1/caches/c/{path}", body)
            self.assertLess(status, 300, answer)
            return answer

        def upload(place, keys):
            call(place, "POST", "entries", [{"key": key, "size": 100_000} for key in keys])

        def idle_seconds(key):
            return min(call(member, "GET", f"entries/{key}")["idle"] for member in MEMBERS)

        for place in places:
            upload(place, [place])
            call(place, "POST", f"hit/{place}")
        upload("m1", [f"idle{number}" for number in range(15)])
        wait_until(lambda: idle_seconds("idle0") > 1, "a later time")
        for place in places:
            call(place, "POST", f"hit/{place}")
        wait_until(lambda: idle_seconds("runner") + 0.5 < idle_seconds("idle0"), "the hit's arrival at the member")
        upload("m1", ["new1", "new2", "new3"])
        evicted = wait_until(lambda: call("m1", "GET", "entries?state=evicting")["entries"], "the evictions", 30)
        self.assertEqual([], [entry["key"] for entry in evicted if not entry["key"].startswith("idle")])

    def test_a_batch_at_an_attached_sidecar_does_not_wait_for_the_next_beat(self):
        self.form("c:size=2MB")
        self.fleet.start(*MEMBERS)
        self.fleet.attach("runner")
        for keys in (["a", "b"], ["a", "b", "new"]):
            self.assertEqual(200, self.fleet.call("runner", "POST", "/v1/caches/c/hits", keys)[0])
        member = self.fleet.member_of("runner")

        def counted(hook):
            metrics = checked("curl", "-fs", "--unix-socket", self.fleet.folder / member / "api.sock", "http://s/metrics")
            return total(parse_metrics(metrics), "leasehold_hits_total", hook=hook)

        wait_until(lambda: counted("batch") + counted("attached") >= 5, "the arrival of the hits")
        self.assertEqual((5, 0), (counted("batch"), counted("attached")))


if __name__ == "__main__":
    unittest.main()
