"""A size limit with a callback: its order between walks, blobs that are kept, sizes from listings, and several sidecars."""

import json
import threading
import time
import unittest

from called_server import CalledServer, listing
from cluster import Cluster
from full_caches import DAY_SECONDS, Every, Site
from harness import Etcd, Node, Sidecar, leasehold, run, total, wait_until
from subscriber_rows import names

BLOB_BYTES = 10_000
# Uses that are so far apart have a certain order.
TICK_SECONDS = 0.3
TURNOVER_SECONDS = 30
# A node has written an entry's first hit within the window after this time.
FIRST_WRITE_SECONDS = 3


def evictor_among(sidecars):
    return next((one for one in sidecars if total(one.sidecar_metrics(), "leasehold_evictor_leader")), None)


class Limited(Site):
    def start(self, policy, **handlers):
        self.socket = self.space / "server.sock"
        caches = [f"blobs:{policy},callback=unix:{self.socket}"]
        self.node = self.space.own(Node(self.space, None, tls=False, caches=caches)).start()
        self.server = CalledServer(self.space, self.socket, **handlers)

    def register(self, keys, sidecar=None, **fields):
        """With `idle`, the first key is the oldest."""
        entries = [{"key": key, "size": BLOB_BYTES, **fields} for key in keys]
        for place, entry in enumerate(entries if "idle" in fields else []):
            entry["idle"] -= place
        self.assertEqual(200, (sidecar or self.node).call("POST", "/v1/caches/blobs/entries", entries)[0])

    def hit(self, key, sidecar=None):
        self.assertEqual(200, (sidecar or self.node).call("POST", "/v1/caches/blobs/hits", [key])[0])

    def expect_victims(self, *keys):
        """The next ones."""
        self.wait(lambda: len(self.server.keys()) >= len(keys), lambda: f"{keys} in {self.server.keys()}")
        self.wait(lambda: not self.node.entries("blobs", "evicting"), "the deletions")
        self.assertEqual(sorted(keys), sorted(self.server.keys()))
        self.server.calls.clear()


class TheOrder(Limited):
    def test_a_new_limit_knows_the_hits_within_the_window(self):
        self.start("ttl=7d")
        self.register(["read"])
        time.sleep(TICK_SECONDS)
        self.register(["unread"])
        time.sleep(TICK_SECONDS)
        self.hit("read")
        self.assertEqual(200, self.node.call("PUT", "/v1/caches/blobs", {"size": "high=15000;low=15000"})[0])
        self.expect_victims("unread")

    def test_it_follows_all_that_happens_after_the_walk(self):
        self.start("size=high=1000000;low=1000000,refs=keep")
        keys = names("k", 99)
        self.register(keys, idle=DAY_SECONDS)
        self.register(["referrer"], idle=DAY_SECONDS - 3.5, refs=[keys[3]])
        self.assertEqual(0, run(leasehold(), "pin", keys[6], "--api", f"unix:{self.node.api_path}").returncode)
        self.register(["new0"])
        self.expect_victims(keys[0])

        self.hit(keys[1])
        self.hit("referrer")
        self.register(["new1", "new2"])
        self.expect_victims(keys[2], keys[4])

        self.register(["ancient"], idle=5 * DAY_SECONDS)
        self.expect_victims("ancient")

        self.register(["huge"], size=2_000_000)
        self.expect_victims("huge")

        self.register(["new3", "new4"])
        self.expect_victims(keys[5], keys[7])
        self.assertEqual(0, run(leasehold(), "unpin", keys[6], "--api", f"unix:{self.node.api_path}").returncode)
        self.register(["new5"])
        self.expect_victims(keys[6])
        self.expect_doctor(0)


class AQuickTurnover(Limited):
    """The cache replaces its entries within the window."""

    COUNT = 60
    LIMIT = f"size=high={COUNT * BLOB_BYTES};low={COUNT * BLOB_BYTES}"

    def upload(self, prefix, hit):
        for key in names(prefix, 3 * self.COUNT // 2):
            hit()
            self.register([key])
            time.sleep(TICK_SECONDS / 3)

    def fill(self):
        self.register(names("first", self.COUNT + 1))
        self.wait(self.server.keys, "the first eviction")
        self.register(["used"])

    def expect_it_stays(self):
        self.register(names("last", self.COUNT // 4))
        self.wait(lambda: "used" in self.server.keys() or len(self.node.entries("blobs")) <= self.COUNT, "the deletions")
        self.assertNotIn("used", self.server.keys())

    def start_both(self, sidecars):
        """Returns the one that does not evict. The other has the server."""
        self.node = wait_until(lambda: evictor_among(sidecars), "the election", 60, log=sidecars[0].log)
        self.server = CalledServer(self.space, self.space / f"{self.node.name}.sock")
        return next(one for one in sidecars if one is not self.node)

    def policy(self, name):
        return [f"blobs:{self.LIMIT},callback=unix:{self.space}/{name}.sock"]

    def test_a_blob_in_use_outlasts_a_restart(self):
        self.start(self.LIMIT)
        self.register(["used"])
        self.upload("k", lambda: self.hit("used"))
        self.node.kill()
        self.node.start()
        self.expect_it_stays()
        self.expect_doctor(0)

    def start_members(self):
        cluster = Cluster(self.space, None, tls=False)
        for member in cluster.members.values():
            member.caches = self.policy(member.name)
        cluster.start()
        return self.start_both(list(cluster.members.values()))

    def test_hits_at_another_member_keep_it_when_the_cache_fills(self):
        """Only the first of these hits is stored before the evictions, so the evictor has to ask the other member."""
        other = self.start_members()
        self.register(["used"], other)
        self.hit("used", other)
        time.sleep(FIRST_WRITE_SECONDS)
        for key in names("k", self.COUNT - 1):
            self.register([key])
            self.hit("used", other)
        self.expect_it_stays()
        self.expect_doctor(0)

    def test_hits_at_another_member_outlast_restarts(self):
        other = self.start_members()
        self.fill()
        self.upload("k", lambda: self.hit("used", other))
        # The evictor remembers what the other has told it.
        for member in (other, self.node):
            member.kill()
            member.start()
        self.expect_it_stays()
        self.expect_doctor(0)

    def start_on_etcd(self):
        etcd = self.space.own(Etcd(self.space, None, tls=False)).start()
        return self.start_both([
            self.space.own(Sidecar(self.space, None, [etcd.endpoint], name, self.policy(name))).start() for name in "ab"])

    def test_hits_at_another_sidecar_on_etcd_keep_it(self):
        other = self.start_on_etcd()
        self.fill()
        self.upload("k", lambda: self.hit("used", other))
        self.expect_it_stays()
        self.expect_doctor(0)

    def expect_it_outlasts_a_first_turnover(self, other):
        """No victim is young before it is the turn of the blob in use. The other sidecar counts every ten seconds."""
        self.register(["used"])
        for key in names("k", self.COUNT):
            self.hit("used", other)
            self.register([key])
            time.sleep(TURNOVER_SECONDS / self.COUNT)
        self.expect_it_stays()
        self.expect_doctor(0)

    def test_such_hits_keep_it_when_the_cache_fills(self):
        self.expect_it_outlasts_a_first_turnover(self.start_on_etcd())

    def test_such_hits_keep_it_when_the_uploads_of_yesterday_have_gone(self):
        other = self.start_on_etcd()
        self.register(names("old", self.COUNT), idle=DAY_SECONDS)
        self.expect_it_outlasts_a_first_turnover(other)


class KeptBlobs(Limited):
    def test_they_count_like_pins(self):
        kept = set(names("kept", 150))
        self.start("size=1MB,window=1s", on_event=lambda event: 409 if event["key"] in kept else 204)
        self.register(sorted(kept))
        self.expect_doctor(1, "the server has kept", "by 409 or `keep`")
        begin = time.monotonic()
        while time.monotonic() < begin + 12:
            self.assertEqual(1, self.alarm())
            time.sleep(0.5)
        seconds = time.monotonic() - begin
        self.assertLessEqual(len(self.server.keys()), len(kept) * (2 + seconds // 16))
        self.assertIn("the server keeps the evicted blobs", self.node.log.read_text())
        why = run(leasehold(), "why", min(kept), "--api", f"unix:{self.node.api_path}").stdout
        self.assertNotRegex(why, r"used .*over HTTP")
        kept.clear()
        self.expect_doctor(0, seconds=90)
        self.assertEqual(0, self.alarm())
        self.assertIn(self.node.totals("blobs")["live"], range(87, 101))


class APassingRefusal(Limited):
    def test_it_costs_no_blob_in_use(self):
        is_refusing = True
        self.start("size=1MB,window=1s", on_event=lambda event: 409 if is_refusing else 204)
        used = names("used", 20)
        self.register(used)
        Every(self.space, 0.5, lambda: self.node.call("POST", "/v1/caches/blobs/hits", used))
        self.register(names("old", 90), idle=DAY_SECONDS)
        self.wait(lambda: len(set(self.server.keys())) >= 90, "the refusal of all old blobs")
        is_refusing = False
        self.wait(lambda: self.node.totals("blobs")["live"] <= 100 and len(self.server.keys()) > 90, "the deletions")
        self.expect_doctor(0, "no event waits")
        self.assertEqual(set(), set(used) & set(self.server.keys()))


class ManyVetoes(Limited):
    def test_they_share_commits_and_delay_no_cancel(self):
        count = 3_000
        self.start("ttl=7d", on_event=lambda event: 409)
        self.register(names("k", count))
        before = self.node.status()["raftIndex"]
        self.assertEqual(200, self.node.call("PUT", "/v1/caches/blobs", {"size": "1MB"})[0])
        self.wait(lambda: len(self.server.calls) > count // 4, "the first vetoes")
        self.assertEqual(202, self.node.call("POST", "/v1/pipelines/p/cancel", {"by": "ada"})[0])
        self.wait(lambda: len(self.server.calls) >= count and self.alarm(), "all vetoes", 90)
        self.assertLess(self.node.status()["raftIndex"] - before, len(self.server.calls) // 2)
        self.expect_doctor(1, "by 409 or `keep`")


class Listings(Limited):
    def test_a_listing_corrects_a_size_unless_a_report_is_newer(self):
        self.start("size=1MB")
        self.wait(lambda: self.server.listings, "the first listing")
        keys = names("k", 30)
        self.register([*keys, "reported", "unlisted"], size=77)
        self.server.stop()

        def blobs():
            yield b'"unlisted"\n'
            self.register(["reported"], size=5)
            for key in ["reported", *keys]:
                yield json.dumps({"key": key, "size": 100_000}).encode() + b"\n"

        self.server = CalledServer(self.space, self.socket, on_list=lambda cache: listing(blobs()))
        self.wait(lambda: len(self.server.keys()) >= 20, "the evictions")
        self.expect_doctor(0, "no event waits")
        sizes = {key: entry["size"] for key, entry in self.node.entries("blobs").items()}
        self.assertEqual(5, sizes.pop("reported"))
        self.assertEqual(77, sizes.pop("unlisted", 77))
        self.assertEqual({100_000}, set(sizes.values()))
        self.assertIn(len(sizes), range(8, 11))


class SlowDeletions(Limited):
    def test_a_store_that_grows_above_its_hard_mark_is_a_fault(self):
        is_fast = threading.Event()

        def delete(event):
            is_fast.wait(2)
            return 204

        self.start("size=1MB", on_event=delete)
        batches = iter(range(1_000_000))
        uploads = Every(self.space, 0.5, lambda: self.register(names(f"k{next(batches)}-", 50)))
        self.expect_doctor(1, "evictions fall behind the uploads", "callback-blobs")
        self.assertEqual(1, self.alarm())
        uploads.stop()
        is_fast.set()
        self.expect_doctor(0)
        self.assertEqual(0, self.alarm())


class SeveralSidecars:
    """`sidecars` have the limit. `node` has the server too."""

    POLICY = "blobs:size=high=1000000;low=1000000,window=1h"

    def test_the_evictor_counts_what_the_others_register(self):
        self.server = CalledServer(self.space, self.space / "server.sock")
        evictor = self.wait(lambda: evictor_among(self.sidecars), "the election")
        other = next(one for one in self.sidecars if one is not evictor)
        keys = names("k", 100)
        self.register(keys, other, idle=DAY_SECONDS)
        self.register(["new0"], other)
        self.expect_victims(keys[0])
        self.hit(keys[1], other)
        self.register([keys[2]], other, size=3 * BLOB_BYTES)
        self.expect_victims(keys[3], keys[4])

        evictor.stop()
        evictor.start()
        self.wait(lambda: self.node.call("GET", "/v1/subscribers")[1]["subscribers"][0]["connected"], "the callback")
        self.register(["new1"], evictor)
        self.expect_victims(keys[5])
        self.expect_doctor(0)


class Members(SeveralSidecars, Limited):
    def setUp(self):
        super().setUp()
        cluster = Cluster(self.space, None, tls=False)
        self.node = cluster["m0"]
        self.sidecars = list(cluster.members.values())
        for member in self.sidecars:
            member.caches = [self.POLICY + (f",callback=unix:{self.space}/server.sock" if member is self.node else "")]
        cluster.start()


class OnEtcd(SeveralSidecars, Limited):
    def setUp(self):
        super().setUp()
        etcd = self.space.own(Etcd(self.space, None, tls=False)).start()
        policies = {"a": f"{self.POLICY},callback=unix:{self.space}/server.sock", "b": self.POLICY}
        self.sidecars = [
            self.space.own(Sidecar(self.space, None, [etcd.endpoint], name, [policy])).start() for name, policy in policies.items()]
        self.node = self.sidecars[0]


if __name__ == "__main__":
    unittest.main()
