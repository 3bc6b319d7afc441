"""A node writes the hits within the window behind if the cache has a limit, so that a restart keeps the order of use."""

import time
import unittest

from harness import Sidecar, total
from subscriber_rows import names
from test_size_limits import BLOB_BYTES, TICK_SECONDS, Limited

COUNT = 60
LIMIT = f"size=high={COUNT * BLOB_BYTES};low={COUNT * BLOB_BYTES}"
USED = names("used", 20)
UNUSED = names("unused", COUNT - len(USED))
# The store cannot tell a hit from the upload if it comes sooner.
APART_SECONDS = 1.2


class StoredHits(Limited):
    def fill(self, policy=LIMIT, pause=APART_SECONDS / 2):
        """The blobs that will be used are the oldest. The limit has not evicted yet."""
        self.start(policy)
        self.register(USED)
        time.sleep(pause)
        self.register(UNUSED)
        time.sleep(pause)

    def hit_all(self, sidecar=None):
        self.assertEqual(200, (sidecar or self.node).call("POST", "/v1/caches/blobs/hits", USED)[0])

    def ages(self):
        """They are those of the store, without what the sidecar remembers."""
        return {key: entry["age"] for key, entry in self.node.entries("blobs", "live").items()}

    def wait_for_write(self, keys=USED):
        def is_written():
            ages = self.ages()
            return all(ages[key] < ages[UNUSED[0]] for key in keys)

        self.wait(is_written, "the write of the hits")

    def expect_unused_go(self):
        self.register(names("new", len(USED)))
        self.wait(lambda: len(self.server.keys()) >= len(USED), "the deletions")
        self.assertEqual([], sorted(set(self.server.keys()) & set(USED)))
        self.expect_doctor(0)

    def test_a_hit_right_after_the_upload_counts_also_after_its_write(self):
        self.fill(pause=0.05)
        self.hit_all()
        self.wait_for_write()
        self.expect_unused_go()

    def test_a_first_hit_outlasts_a_kill(self):
        self.fill()
        self.hit_all()
        self.wait_for_write()
        self.node.kill()
        self.node.start()
        self.expect_unused_go()

    def test_an_orderly_stop_writes_the_hits_on_busy_entries(self):
        self.start(LIMIT)
        self.register(USED)
        time.sleep(TICK_SECONDS)
        self.register([UNUSED[0]])
        time.sleep(APART_SECONDS)
        self.hit_all()
        self.wait_for_write()
        time.sleep(TICK_SECONDS)
        self.register(UNUSED[1:])
        time.sleep(TICK_SECONDS)
        self.hit_all()
        self.node.stop()
        self.node.start()
        self.expect_unused_go()

    def test_the_hits_of_an_attached_sidecar_are_written(self):
        self.fill()
        attached = self.space.own(Sidecar(self.space, None, [self.node.endpoint])).start()
        # It learns of the leases here, and answers the later hits by itself.
        self.hit_all(attached)
        self.wait_for_write()
        time.sleep(TICK_SECONDS)
        self.register(UNUSED, size=BLOB_BYTES - 1)
        time.sleep(TICK_SECONDS)
        self.hit_all(attached)
        self.wait(lambda: all(self.node.entry("blobs", key)["idle"] < self.ages()[UNUSED[0]] for key in USED), "the forwarding")
        self.node.stop()
        self.node.start()
        self.expect_unused_go()

    def test_the_write_takes_the_refs_along_and_is_not_counted(self):
        self.start(LIMIT)
        self.register(["blob"])
        self.register(["action"], refs=["blob"])
        self.wait(lambda: total(self.node.sidecar_metrics(), "leasehold_refs_renewed_total"), "the renewal of the blob")
        self.node.stop()
        self.node.start()
        self.hit("action")
        self.wait(lambda: total(self.node.sidecar_metrics(), "leasehold_refs_renewed_total"), "the renewal of the blob")
        time.sleep(TICK_SECONDS)
        self.register([UNUSED[0]])
        time.sleep(TICK_SECONDS)
        renewals = total(self.node.sidecar_metrics(), "leasehold_renewals_total")
        self.hit("action")
        self.wait_for_write(["action", "blob"])
        self.assertEqual(renewals, total(self.node.sidecar_metrics(), "leasehold_renewals_total"))

    def test_the_write_cancels_no_eviction(self):
        self.fill()
        self.server.stop()
        self.hit_all()
        self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/blobs/entries/{USED[0]}")[0])
        self.node.stop()
        self.node.start()
        self.assertEqual([USED[0]], list(self.node.entries("blobs", "evicting")))

    def test_a_cache_without_a_limit_writes_none(self):
        self.fill("ttl=7d")
        self.hit_all()
        self.node.stop()
        self.node.start()
        ages = self.ages()
        self.assertGreater(ages[USED[0]], ages[UNUSED[0]])


if __name__ == "__main__":
    unittest.main()
