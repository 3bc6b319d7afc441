"""A real Prometheus scrapes a cluster over mutual TLS: the metrics of etcd's dashboard and alerts exist, with etcd's types and
buckets."""

import re
import unittest

from cluster import Cluster
from harness import PKI, Etcd, Workspace, wait_until
from prometheus_server import Prometheus, numbers, with_certificates

# The metrics of etcd's Grafana dashboard and of its alert mixin, and others that operators use.
ASKED_FOR = """
etcd_server_has_leader etcd_server_is_leader etcd_server_is_learner etcd_server_leader_changes_seen_total
etcd_server_proposals_committed_total etcd_server_proposals_applied_total etcd_server_proposals_failed_total
etcd_server_proposals_pending etcd_server_quota_backend_bytes etcd_server_slow_apply_total
etcd_server_slow_read_indexes_total etcd_server_version
etcd_disk_wal_fsync_duration_seconds_bucket etcd_disk_backend_commit_duration_seconds_bucket
etcd_mvcc_db_total_size_in_bytes etcd_mvcc_db_total_size_in_use_in_bytes
etcd_mvcc_put_total etcd_mvcc_range_total etcd_mvcc_delete_total etcd_mvcc_txn_total
etcd_network_client_grpc_received_bytes_total etcd_network_client_grpc_sent_bytes_total
etcd_network_peer_received_bytes_total etcd_network_peer_sent_bytes_total etcd_network_peer_sent_failures_total
etcd_network_peer_round_trip_time_seconds_bucket etcd_network_active_peers
etcd_debugging_lease_granted_total etcd_debugging_lease_revoked_total etcd_debugging_lease_renewed_total
etcd_debugging_server_lease_expired_total etcd_debugging_mvcc_watcher_total etcd_debugging_mvcc_watch_stream_total
etcd_debugging_mvcc_slow_watcher_total etcd_debugging_mvcc_current_revision etcd_debugging_mvcc_compact_revision
etcd_debugging_auth_revision
grpc_server_started_total grpc_server_handled_total grpc_server_handling_seconds_bucket
process_resident_memory_bytes process_open_fds leasehold_lease_expiry_lag_seconds_bucket leasehold_raft_loop_busy_ratio
""".split()
# What etcd's board (3.5) draws, by its kind of query, with the labels by which it selects.
UNARY, FAILURES = 'grpc_type="unary"', 'grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable"'
RATES = [
    f"grpc_server_started_total{{{UNARY}}}", f"grpc_server_handled_total{{{UNARY},{FAILURES}}}",
    f'grpc_server_handled_total{{{UNARY},grpc_code!="OK"}}', "etcd_server_proposals_failed_total",
    "etcd_server_proposals_committed_total", "etcd_server_proposals_applied_total",
    "etcd_network_client_grpc_received_bytes_total", "etcd_network_client_grpc_sent_bytes_total",
    "etcd_network_peer_received_bytes_total", "etcd_network_peer_sent_bytes_total"]
QUANTILES = [
    "etcd_disk_wal_fsync_duration_seconds", "etcd_disk_backend_commit_duration_seconds",
    "etcd_network_peer_round_trip_time_seconds"]
STREAMS = [f'{{grpc_service="etcdserverpb.{service}",grpc_type="bidi_stream"}}' for service in ("Watch", "Lease")]
BOARD = [
    *(f"sum(rate({counter}[10s]))" for counter in RATES),
    *(f"histogram_quantile(0.99, sum by (instance, le) (rate({histogram}_bucket[1m])))" for histogram in QUANTILES),
    *(f"sum(grpc_server_started_total{labels}) - sum(grpc_server_handled_total{labels})" for labels in STREAMS),
    "changes(etcd_server_leader_changes_seen_total[1d])", "sum(etcd_server_proposals_pending)"]
# The metrics that must have the same type on both servers and, for histograms, the same bounds.
SHARED = re.compile(r"(etcd|grpc|process)_")


def types(exposition):
    return dict(re.findall(r"^# TYPE (\S+) (\S+)$", exposition, re.MULTILINE))


def bounds(exposition, name):
    """The bounds of a histogram as numbers, because the two servers format 1 differently."""
    return {float(bound) for bound in re.findall(rf'^{name}_bucket\{{[^}}]*le="([^"]+)"', exposition, re.MULTILINE)}


class Scrape(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.pki = PKI(cls.space / "pki")
        cls.cluster = Cluster(cls.space, cls.pki)
        for member in cls.cluster.members.values():
            member.extra = ["--metrics=extensive"]
        cls.cluster.start()
        # An election may come between.
        for command in (["put", "a", "1"], ["get", "a"], ["del", "a"], ["lease", "grant", "60"], ["compact", "2"]):
            wait_until(lambda: cls.succeeds(*command), " ".join(command))
        ports = [member.port for member in cls.cluster.members.values()]
        cls.prometheus = cls.space.own(Prometheus(cls.space, {"etcd": with_certificates(cls.pki, ports)}))
        wait_until(lambda: len(cls.prometheus.series("up == 1")) == 3, "three members that can be scraped", 60, 0.3)

    @classmethod
    def succeeds(cls, *command):
        done = cls.cluster.etcdctl(*command)
        return done.returncode == 0 or "has been compacted" in done.stderr

    def test_everything_that_dashboards_ask_for_has_data_from_every_member(self):
        missing = {}

        def is_complete():
            missing.clear()
            for name in ASKED_FOR:
                members = {series["metric"]["instance"] for series in self.prometheus.series(name)}
                if len(members) != 3:
                    missing[name] = len(members)
            return not missing

        # A member that was too slow for one scrape has no data until the next.
        wait_until(is_complete, lambda: f"data from three members (there are {missing})", 60, 0.3)

    def test_the_queries_of_etcds_board_have_data(self):
        empty = []

        def is_complete():
            for command in (["put", "a", "2"], ["get", "a"]):
                self.cluster.etcdctl(*command)
            empty[:] = [query for query in BOARD if not numbers(self.prometheus.series(query))]
            return not empty

        wait_until(is_complete, lambda: f"data for {empty}", 60, 0.3)

    def test_one_leads_and_every_member_counts_what_it_exchanges_with_the_two_others(self):
        leaders = "sum(etcd_server_is_leader)"
        wait_until(
            lambda: [series["value"][1] for series in self.prometheus.series(leaders)] == ["1"], "one leader", 60, 0.3)
        for name in ("sent_bytes_total", "received_bytes_total", "round_trip_time_seconds_count"):
            with self.subTest(name):
                wait_until(
                    lambda: len(self.prometheus.series(f"etcd_network_peer_{name} > 0")) == 6,
                    "two peers at each of three members", 60, 0.3)

    def test_types_and_buckets_are_those_of_etcd(self):
        etcd = self.space.own(Etcd(self.space, None, tls=False).start())
        theirs = etcd.get("/metrics")[1]
        ours = self.cluster["m0"].get("/metrics")[1]
        our_types, their_types = types(ours), types(theirs)
        shared = [name for name in our_types if SHARED.match(name) and name in their_types]
        self.assertGreater(len(shared), 30)
        self.assertEqual({name: our_types[name] for name in shared}, {name: their_types[name] for name in shared})
        for name in shared:
            if our_types[name] == "histogram" and bounds(theirs, name):
                self.assertEqual(bounds(ours, name), bounds(theirs, name), name)


if __name__ == "__main__":
    unittest.main()
