"""A cluster needs no operator after restarts and absences: alarms clear, watches continue, "ready" is true, and the
spelling of an address does not matter."""

import socket
import unittest

from cluster import Cluster, Member
from gateway_client import GatewayClient
from harness import PKI, READY, Background, Workspace, patient, tail, total, wait_until
from test_cluster import ClusterCase


class AlarmOfAnotherMember(ClusterCase):
    tls = False
    # Four of the values use more than 90 % of it.
    flags = ["--quota-backend-bytes", "430000"]

    def raise_alarm(self):
        """Fills the quota through a follower, which is returned."""
        leader = self.cluster.leader()
        follower = next(member for member in self.cluster.alive() if member is not leader)
        wait_until(
            lambda: "space exceeded" in follower.etcdctl("put", "k", input="v" * 100_000).stderr, "a full quota", 60)
        wait_until(lambda: "NOSPACE" in leader.etcdctl("alarm", "list").stdout, "the alarm")
        return follower

    def assert_clears(self):
        member = self.cluster.leader()
        self.assertIn("NOSPACE", self.etcdctl(member, "alarm", "list").stdout)
        self.assertEqual(self.etcdctl(member, "del", "k").returncode, 0)
        self.etcdctl(member, "compact", self.revision(member))
        wait_until(lambda: member.etcdctl("put", "k", "x").returncode == 0, "a write", log=member.log)
        self.assertEqual(self.etcdctl(member, "alarm", "list").stdout, "")

    def test_it_clears_while_the_member_is_away(self):
        self.raise_alarm().kill()
        self.assert_clears()

    def test_it_clears_after_the_member_was_removed(self):
        follower = self.raise_alarm()
        follower.kill()
        self.cluster.leader()
        self.cluster.remove(follower.name)
        self.assert_clears()


class Restarts(ClusterCase):
    tls = False

    def test_a_watch_continues_after_all_members_were_killed(self):
        endpoints = ",".join(member.endpoint for member in self.cluster.alive())
        watch = self.space.own(Background(self.space, "watch", [
            "env", "ETCDCTL_API=3", "etcdctl", "--endpoints", endpoints, "watch", "k", "--rev=1"]))
        self.put(self.cluster["m0"], "k", "before")
        wait_until(lambda: "before" in watch.text(), "the first event", log=watch.log)
        for member in self.cluster.alive():
            member.kill()
        # The watch reaches a member without a leader. Its long timeout leaves the others time to start.
        first = self.cluster["m0"]
        first.extra = ["--election-timeout", "50000"]
        # As the last leader, it would try for a whole timeout to hand over.
        self.addCleanup(first.kill)
        first.spawn()
        wait_until(first.status, "the first member's status", log=first.log)
        wait_until(
            lambda: total(first.metrics(), "grpc_server_started_total", grpc_method="Watch"), "the watch's return", 60)
        for name in ("m1", "m2"):
            self.cluster[name].spawn()
        first.wait_ready()
        self.put(first, "k", "after")
        wait_until(lambda: "after" in watch.text() or watch.process.poll() is not None, "the next event", log=watch.log)
        self.assertIn("after", watch.text())

    def test_a_member_is_ready_when_it_has_a_leader_and_has_caught_up(self):
        self.put(self.cluster["m0"], "k", "old")
        late = self.cluster["m0"]
        wait_until(lambda: late.metrics()["leasehold_engine_uncommitted_bytes"] == 0, "a commit of the store")
        late.kill()
        self.cluster.leader()
        self.put(self.cluster["m1"], "k", "new")
        for member in self.cluster.alive():
            member.kill()
        late.spawn()
        read = ["get", "k", "--consistency=s", "--print-value-only"]
        wait_until(lambda: late.etcdctl(*read).stdout == "old\n", "a serializable read without a quorum", log=late.log)
        # The wait for a leader has an end.
        status, answer = GatewayClient(late, patient(30)).post(
            "/v3/kv/range", {"key": "aw==", "serializable": True}, headers={"Grpc-Metadata-hasleader": "true"})
        self.assertEqual((status, answer["message"]), (503, "etcdserver: no leader"))
        self.assertNotIn(READY, late.current_log())
        self.cluster["m1"].spawn()
        wait_until(late.is_ready, "readiness", 30, log=late.log)
        self.assertEqual(late.etcdctl(*read).stdout, "new\n")


def member_named(listed, advertised):
    """Members that have one host in `--initial-cluster` and in the cluster's list, and advertise another."""

    class Named(Member):
        @property
        def peer_url(self):
            return super().peer_url.replace("127.0.0.1", listed)

        def command(self):
            command = super().command()
            for flag, host in (("--initial-advertise-peer-urls", advertised), ("--listen-peer-urls", "127.0.0.1")):
                command[command.index(flag) + 1] = self.peer_url.replace(listed, host)
            return command

    return Named


class Addresses(unittest.TestCase):
    # etcd resolves every name except "localhost" in this very spelling.
    NAME = "LocalHost"

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def form_and_join(self, pki, listed, advertised):
        cluster = Cluster(self.space, pki, 1, tls=pki is not None, kind=member_named(listed, advertised)).start()
        self.assertEqual(cluster.etcdctl("put", "k", "1").returncode, 0)
        added = cluster.add("m1")
        added.wait_ready()
        self.assertEqual(added.etcdctl("get", "k", "--print-value-only").stdout, "1\n")

    def test_a_name_equals_its_address(self):
        self.form_and_join(None, self.NAME, "127.0.0.1")

    def test_a_mapped_address_equals_the_plain_one_also_in_a_certificate(self):
        try:
            socket.socket(socket.AF_INET6).close()
        except OSError:
            self.skipTest("this machine has no IPv6")
        self.form_and_join(PKI(self.space / "pki"), "[::ffff:127.0.0.1]", "127.0.0.1")

    def test_a_final_dot_does_not_matter_in_a_certificate(self):
        member = Cluster(self.space, PKI(self.space / "pki"), 1)["m0"]
        member.extra = ["--client-cert-allowed-hostname", f"{self.NAME}."]
        member.spawn()
        wait_until(member.is_ready, "readiness", log=member.log)
        result = member.etcdctl("put", "k", "1", user="node")
        self.assertEqual(result.stdout, "OK\n", tail(member.log))

    def test_another_address_is_refused(self):
        member = Cluster(self.space, None, 1, tls=False, kind=member_named(self.NAME, "127.0.0.2"))["m0"].spawn()
        self.assertEqual(member.process.wait(30), 1)
        self.assertIn("missing from --initial-advertise-peer-urls", member.current_log())


class SimpleTokens(unittest.TestCase):
    def test_a_member_that_joins_later_asks_for_a_new_login(self):
        """As the manual says: tokens are in the log, but not in the state that a new member receives."""
        space = Workspace()
        self.addCleanup(space.close)
        cluster = Cluster(space, None, 1, tls=False)
        first = cluster["m0"]
        first.extra = ["--bcrypt-cost", "4"]
        first.start()
        for command in (["user", "add", "root:secret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
            self.assertEqual(first.etcdctl(*command).returncode, 0)

        def login(member):
            return GatewayClient(member).ask("/v3/auth/authenticate", {"name": "root", "password": "secret"})["token"]

        def read(member, token):
            return GatewayClient(member).post("/v3/kv/range", {"key": "aw=="}, headers={"Authorization": token})

        token = login(first)
        cluster.etcdctl = lambda *arguments: first.etcdctl("--user=root:secret", *arguments)
        added = cluster.add("m1")
        added.wait_ready()
        self.assertEqual(read(first, token)[0], 200)
        self.assertEqual(read(added, token)[1]["message"], "etcdserver: invalid auth token")
        self.assertEqual(read(added, login(first))[0], 200)
