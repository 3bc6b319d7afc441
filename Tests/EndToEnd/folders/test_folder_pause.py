"""A weekend does not empty a watched folder, and a folder that only imports feed needs no reports."""

import time
import unittest

from folder_site import DAY, ORDINARY, Folder, names
from harness import leasehold
from preloads import MovedClocks

HOUR = 3_600


class Weekend(Folder):
    def cache(self):
        return self.server.call("GET", "/v1/caches/c")[1]

    def heard_seconds(self):
        return self.server.sidecar_metrics().get('leasehold_cache_heard_seconds{cache="c"}', DAY)

    def test_a_watch_with_a_ttl_of_a_day_keeps_the_last_build(self):
        clocks = MovedClocks(self.space)
        self.watch(ttl="1d", window="1h", jitter="25%", prefix=[*ORDINARY, *clocks.prefix])
        keys = self.write(names("k", 20))
        self.wait_known(keys)
        # The node dates a report at its next look, which must come before the clocks move.
        self.wait(lambda: 2 < self.heard_seconds() < HOUR, "the end of the reports")
        begun = time.monotonic()
        self.hit(keys[0])
        self.wait(lambda: time.monotonic() - begun >= self.heard_seconds(), "the last report")
        for _ in range(5):
            clocks.advance(12 * HOUR)
            # An idle node sleeps until its next deadline, which the moved clocks do not shorten.
            self.assertLess(self.server.call("PUT", "/v1/caches/c/pins/wake-up")[0], 300)
            self.wait(lambda: all(entry.get("remaining", 0) > 0 for entry in self.server.entries("c").values()), "the decisions")
        self.assertEqual(keys, self.present(keys))
        self.wait(lambda: self.cache()["hearing"]["state"] == "silent", "the pause")
        # To the janitor, a moved clock looks like a sidecar that has not answered for hours, so it connects anew.
        doctor = [leasehold(), "doctor", "--api", f"unix:{self.server.api_path}"]
        self.wait(lambda: self.run_as_user(*doctor, prefix=clocks.prefix, check=False).returncode == 0, "doctor's tick")

    def test_every_watch_has_the_pause_unless_it_is_turned_off(self):
        self.watch(ttl="1h")
        policy = self.cache()["policy"]
        self.assertEqual(("1d", "30d"), (policy.get("silence"), policy.get("max-silence")))
        self.assertEqual(policy, self.server.call("PUT", "/v1/caches/c", policy)[1]["policy"])
        self.assertEqual(200, self.server.call("PUT", "/v1/caches/c", {})[0])
        self.command("doctor")
        self.server.stop()
        self.watch(ttl="1h", silence="off")
        self.assertNotIn("silence", self.cache()["policy"])


class Imports(Folder):
    def test_a_cache_with_silence_off_has_no_fault_after_its_only_hit(self):
        self.node(ttl="6s", silence="off")
        self.janitor()
        self.hit(self.write(["used"])[0])
        self.wait_for_finding("hearing", "well")
        # Listings count as a fault when they have brought new blobs for half of the TTL.
        end = time.monotonic() + 7

        def has_imported_for_long():
            self.write([self.unique("new")])
            self.command("import", "--cache", "c", "--root", self.root, "--yes")
            self.command("doctor")
            return time.monotonic() > end

        self.wait(has_imported_for_long, "the end of the imports", 60)


if __name__ == "__main__":
    unittest.main()
