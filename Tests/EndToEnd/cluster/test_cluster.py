"""Three real members with mutual TLS, and etcdctl: formation, requests at every member, loss of a leader, changes of members,
recovery by log and by snapshot."""

import json
import unittest

from cluster import Cluster
from harness import PKI, Workspace, wait_until


class ClusterCase(unittest.TestCase):
    size = 3
    tls = True

    flags = []

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.pki = PKI(self.space / "pki") if self.tls else None
        self.cluster = Cluster(self.space, self.pki, self.size, self.tls)
        for member in self.cluster.members.values():
            member.extra = list(self.flags)
        self.cluster.start()
        self.term = self.cluster.leader().status()["raftTerm"]

    def etcdctl(self, member, *arguments):
        """Repeats the command if there was an election meanwhile, because that may lose the answer to a request."""
        while (result := member.etcdctl(*arguments)).returncode != 0:
            term = self.cluster.leader().status()["raftTerm"]
            if term == self.term:
                break
            self.term = term
        return result

    def put(self, member, key, value):
        result = self.etcdctl(member, "put", key, value)
        self.assertEqual(result.stdout, "OK\n", result.stderr)

    def get(self, member, key):
        result = self.etcdctl(member, "get", key, "--print-value-only")
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout.rstrip("\n")

    def revision(self, member):
        return member.status()["header"]["revision"]

    def assert_members(self, *names):
        """The member that is asked may be behind the others."""
        wait_until(lambda: set(self.cluster.ids()) == set(names), lambda: f"a list of {names} ({self.cluster.ids()})")

    def learners(self):
        listed = json.loads(self.cluster["m0"].etcdctl("member", "list", "-w", "json").stdout)["members"]
        return [member.get("isLearner", False) for member in listed].count(True)

    def assert_equal_hashes(self):
        revision = self.revision(self.cluster.leader())
        wait_until(
            lambda: all(self.revision(member) >= revision for member in self.cluster.alive()), "catching up")
        hashes = self.cluster.hashes(revision)
        self.assertEqual(len(set(hashes.values())), 1, hashes)


class Forming(ClusterCase):
    def test_every_member_serves_every_request(self):
        members = list(self.cluster.members.values())
        for number, member in enumerate(members):
            self.put(member, f"key/{number}", f"value {number}")
        for member in members:
            for number in range(len(members)):
                self.assertEqual(self.get(member, f"key/{number}"), f"value {number}")
        self.assert_members(*self.cluster.members)
        listed = json.loads(self.cluster.etcdctl("member", "list", "-w", "json").stdout)["members"]
        self.assertEqual({tuple(m["peerURLs"]) for m in listed}, {(m.peer_url,) for m in members})
        self.assertEqual({tuple(m["clientURLs"]) for m in listed}, {(m.endpoint,) for m in members})
        self.assert_equal_hashes()

    def test_leases_and_watches_at_a_follower(self):
        leader = self.cluster.leader()
        follower = next(m for m in self.cluster.alive() if m is not leader)
        self.put(follower, "free", "1")
        lease, short = (self.etcdctl(follower, "lease", "grant", ttl).stdout.split()[1] for ttl in ("600", "8"))
        self.assertEqual(self.etcdctl(follower, "put", "leased", "1", f"--lease={short}").stdout, "OK\n")
        alive = self.etcdctl(follower, "lease", "keep-alive", "--once", lease)
        self.assertIn("keepalived with TTL(600)", alive.stdout)
        self.assertIn(f"lease {lease} granted with TTL(600s)", self.etcdctl(follower, "lease", "timetolive", lease).stdout)
        wait_until(lambda: self.get(follower, "leased") == "", "the end of the lease", 25, 0.2)
        self.assertEqual(self.get(leader, "free"), "1")


class FirstOfThree(unittest.TestCase):
    def test_a_member_without_a_quorum_serves_what_it_can(self):
        """It waits until the cluster lists it, but not forever. It may have lost its keys, so it serves none."""
        space = Workspace()
        self.addCleanup(space.close)
        member = Cluster(space, None, 3, tls=False)["m0"]
        member.spawn()
        wait_until(member.status, "its status", 30)
        self.assertEqual([member.get(path)[0] for path in ("/health", "/livez", "/metrics")], [503, 200, 200])
        self.assertIn("no leader", member.etcdctl("get", "k", "--consistency=s").stderr)


class Failures(ClusterCase):
    def test_the_leader_dies_and_comes_back(self):
        self.put(self.cluster["m0"], "before", "1")
        leader = self.cluster.leader()
        leader.kill()
        survivor = self.cluster.alive()[0]
        wait_until(lambda: survivor.etcdctl("put", "after", "2").returncode == 0, "a write without the old leader", 30)
        self.assertEqual(self.get(survivor, "before"), "1")
        leader.start()
        self.assertEqual(self.get(leader, "after"), "2")
        self.assert_equal_hashes()

    def test_without_a_quorum_nothing_is_written_and_nothing_is_lost(self):
        self.put(self.cluster["m0"], "k", "1")
        self.cluster["m1"].kill()
        self.cluster["m2"].kill()
        refused = self.cluster["m0"].etcdctl("put", "k", "2", "--command-timeout=3s", timeout=20)
        self.assertNotEqual(refused.returncode, 0)
        stale = self.cluster["m0"].etcdctl("get", "k", "--print-value-only", "--consistency=s")
        self.assertEqual(stale.stdout, "1\n", stale.stderr)
        self.cluster["m1"].start()
        self.cluster["m2"].start()
        self.put(self.cluster["m2"], "k", "3")
        self.assertEqual(self.get(self.cluster["m1"], "k"), "3")

    def test_all_are_killed_and_started(self):
        for number in range(20):
            self.put(self.cluster["m0"], f"k{number}", str(number))
        for member in self.cluster.alive():
            member.kill()
        self.cluster.start()
        for number in range(20):
            self.assertEqual(self.get(self.cluster["m1"], f"k{number}"), str(number))
        self.assert_equal_hashes()

    def test_one_member_begins_anew_when_the_others_are_lost_for_good(self):
        self.put(self.cluster["m0"], "k", "1")
        for member in self.cluster.alive():
            member.kill()
        for lost in ("m1", "m2"):
            del self.cluster.members[lost]
        survivor = self.cluster["m0"]
        survivor.extra = ["--force-new-cluster"]
        survivor.start()
        self.assertEqual(self.get(survivor, "k"), "1")
        self.put(survivor, "k", "2")
        self.assert_members("m0")
        survivor.stop()
        survivor.extra = []
        survivor.start()
        added = self.cluster.add("m5")
        added.wait_ready()
        self.assertEqual(self.get(added, "k"), "2")


class FarBehind(ClusterCase):
    # Keep almost no log for lagging members.
    flags = ["--snapshot-count", "10"]

    def test_a_member_that_was_away_for_long_gets_the_whole_state(self):
        leader = self.cluster.leader()
        away = next(m for m in self.cluster.alive() if m is not leader)
        away.kill()
        for start in range(0, 900, 300):
            self.fill(leader, start, 300)
        away.start(60)
        wait_until(lambda: "took the leader's state" in away.log.read_text(), "a whole state")
        self.assertEqual(self.get(away, "bulk/899")[:4], "vvvv")
        self.assert_equal_hashes()
        self.put(away, "again", "1")

    def fill(self, member, start, count):
        """Writes `count` values, twenty per log entry, and waits until they are in the store: then the log before them may be
        removed."""
        for first in range(start, start + count, 20):
            puts = "\n".join(f"put bulk/{number} {'v' * 4_000}" for number in range(first, first + 20))
            # An election may interrupt it.
            wait_until(lambda: member.etcdctl("txn", input=f"\n{puts}\n\n\n").returncode == 0,
                       f"the writing of values from {first} on", 120)
        wait_until(lambda: member.metrics()["leasehold_engine_uncommitted_bytes"] == 0, "a commit of the store")


class Membership(ClusterCase):
    def test_members_come_and_go(self):
        self.put(self.cluster["m0"], "k", "1")
        added = self.cluster.add("m3")
        added.wait_ready()
        self.assertEqual(self.get(added, "k"), "1")
        removed = self.cluster.remove("m1")
        wait_until(lambda: removed.process.poll() is not None, "the end of the removed member's process")
        self.cluster.leader()      # the killed member may have been the leader
        self.put(added, "k", "2")
        self.assert_members("m0", "m2", "m3")
        self.assert_equal_hashes()

    def test_a_dead_member_is_replaced(self):
        self.cluster["m2"].kill()
        self.cluster.leader()
        self.cluster.remove("m2")
        self.put(self.cluster["m0"], "k", "1")
        replacement = self.cluster.add("m4")
        replacement.wait_ready()
        self.assertEqual(self.get(replacement, "k"), "1")
        self.assert_equal_hashes()

    def test_a_learner_becomes_a_voter(self):
        self.put(self.cluster["m0"], "k", "1")
        learner = self.cluster.add("m3", learner=True)
        self.assertEqual(self.learners(), 1)
        wait_until(lambda: "m3" in self.cluster.ids(), "the learner's start")
        refused = learner.etcdctl("put", "k", "2")
        self.assertIn("rpc not supported for learner", refused.stderr)
        promote = lambda: self.cluster["m0"].etcdctl("member", "promote", self.cluster.ids()["m3"])
        wait_until(lambda: promote().returncode == 0, "the promotion", 20, 0.3)
        self.assertEqual(self.learners(), 0)
        learner.wait_ready()
        self.put(learner, "k", "3")

    def test_a_learner_is_promoted_by_itself(self):
        for member in self.cluster.members.values():
            member.stop()
            member.extra = ["--promote-learners"]
        self.cluster.start()
        learner = self.cluster.add("m3", learner=True)
        wait_until(lambda: learner.etcdctl("put", "k", "1").returncode == 0, "the promotion", 20, 0.2)
        wait_until(lambda: self.learners() == 0, "the news at another member")

    def test_the_leadership_moves(self):
        def move():
            leader = self.cluster.leader()
            target = next(m for m in self.cluster.alive() if m is not leader)
            # A transfer is abandoned after a second, and rejected when an election comes first.
            result = leader.etcdctl("move-leader", self.cluster.ids()[target.name])
            return leader if result.returncode == 0 and self.cluster.leader() is target else None
        leader = wait_until(move, "a transfer", 60)
        refused = leader.etcdctl("move-leader", self.cluster.ids()[leader.name])
        self.assertNotEqual(refused.returncode, 0)


class Cleartext(ClusterCase):
    tls = False

    def test_a_cluster_without_tls(self):
        self.put(self.cluster["m1"], "k", "1")
        self.assertEqual(self.get(self.cluster["m2"], "k"), "1")
