"""A hit within the renewal window writes nothing to the log; a hit outside of it does (the control)."""

import contextlib
import time
import unittest

from harness import PKI, Node, Workspace, total, wait_until

# The writes of an idle node: the lease clock each second while leases exist, and occasional renewals of the leases for the
# evictor's election and for the node's own beat, which may all come at the same time. The last figure is the most that a record
# takes with its overhead in the log.
IDLE_RECORDS_PER_SECOND, IDLE_RECORDS_AT_ONCE, RECORD_BYTES = 3, 4, 160
HITS = "/v1/caches/silent/hit/some/key"
FIRST_SEGMENT_BYTES = 4 << 20


class WALSilence(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.node = cls.space.own(
            Node(cls.space, PKI(cls.space / "pki"),
                 caches=["silent:ttl=10m,window=4m,jitter=0,register=on-hit", "brisk:ttl=1m,window=1s,jitter=0"]).start())

    def settle(self):
        """Waits until the log receives only the writes of an idle node."""
        written = [self.log_figures()[0]]

        def is_settled():
            written.append(self.log_figures()[0])
            return written[-1] - written[-2] <= 2 * RECORD_BYTES
        wait_until(is_settled, "an end of the writing", 40, 0.3)

    def log_figures(self):
        """The node's own metrics of its log: bytes and records written, entries applied."""
        metrics = self.node.metrics()
        return [total(metrics, name) for name in (
            "leasehold_log_written_bytes_total", "leasehold_log_records_total", "etcd_server_proposals_applied_total")]

    def test_a_thousand_hits_inside_the_window_write_nothing(self):
        self.assertEqual(self.node.call("POST", HITS)[0], 201)
        self.settle()
        started = time.monotonic()
        # Read these metrics before and after the bytes, so that a record of the clock between the two counts as an entry in any
        # case.
        figures_before = self.log_figures()
        bytes_before = self.node.log_bytes()
        with contextlib.closing(self.node.api()) as api:
            for _ in range(1_000):
                self.assertEqual(api.call("POST", HITS)[0], 204)
            answer = api.call("POST", "/v1/caches/silent/hits", "some/key\n" * 1_000)[1]
        bytes_after, figures_after = self.node.log_bytes(), self.log_figures()
        took = time.monotonic() - started
        self.assertEqual(answer["coalesced"], 1_000)
        written, _, entries = (after - before for after, before in zip(figures_after, figures_before))
        of_its_own = took * IDLE_RECORDS_PER_SECOND + IDLE_RECORDS_AT_ONCE
        self.assertLessEqual(entries, of_its_own, "entries beyond those of an idle node")
        # One entry may be written but not applied yet.
        allowed = (entries + 1) * RECORD_BYTES
        self.assertLessEqual(written, allowed, "bytes by the node's own metrics")
        self.assertLessEqual(bytes_after - bytes_before, allowed, "bytes in the segments of member/wal")
        metrics = self.node.sidecar_metrics()
        self.assertEqual(total(metrics, "leasehold_hits_total", cache="silent", outcome="coalesced"), 2_000)
        self.assertEqual(total(metrics, "leasehold_hits_total", cache="silent", outcome="renewed"), 0)

    def test_a_log_that_hardly_grows_is_one_small_file(self):
        segments = (self.node.data / "member" / "wal").glob("*.wal")
        self.assertEqual([path.stat().st_size for path in segments], [FIRST_SEGMENT_BYTES])

    def test_control_a_hit_outside_the_window_is_written(self):
        path = "/v1/caches/brisk/hit/key"
        self.assertEqual(self.node.call("POST", path)[0], 201)
        registered = time.monotonic()
        wait_until(lambda: time.monotonic() > registered + 1.2, "the window's end")
        bytes_before, figures_before = self.node.log_bytes(), self.log_figures()
        self.assertEqual(self.node.call("POST", path)[0], 204)
        self.assertGreater(self.node.log_bytes(), bytes_before)
        for before, after in zip(figures_before, self.log_figures()):
            self.assertGreater(after, before)
        self.assertEqual(total(self.node.sidecar_metrics(), "leasehold_hits_total", cache="brisk", outcome="renewed"), 1)


if __name__ == "__main__":
    unittest.main()
