"""A member whose directory was emptied or replaced by an older copy neither votes nor serves, and no acknowledged
write is lost."""

import re
import shutil
import unittest

from cluster import Cluster
from harness import READY, Workspace, leasehold, run, tail, wait_until
from test_cluster import ClusterCase

WAITS = "this member waits for others"


class LossCase(ClusterCase):
    """`lagging` lacks the last acknowledged write, so only `leader` and `victim` have it."""

    tls = False

    def cast(self):
        self.put(self.cluster["m0"], "k", "old")
        self.assert_members("m0", "m1", "m2")
        self.ids = self.cluster.ids()
        self.leader = self.cluster.leader()
        self.lagging, self.victim = (member for member in self.cluster.alive() if member is not self.leader)

    def back_up(self, member):
        member.stop()
        shutil.copytree(member.data, f"{member.data}.backup")

    def roll_back(self, member):
        shutil.rmtree(member.data)
        shutil.copytree(f"{member.data}.backup", member.data)

    def acknowledge_without_lagging(self):
        """Makes sure that `leader` has led when the write was acknowledged."""
        self.lagging.kill()

        def is_done():
            if self.cluster.leader() is not self.leader:
                self.victim.etcdctl("move-leader", self.ids[self.leader.name])
            term = self.leader.status()["raftTerm"]
            is_written = self.leader.etcdctl("put", "k", "acknowledged").returncode == 0
            return is_written and self.cluster.leader() is self.leader and self.leader.status()["raftTerm"] == term
        wait_until(is_done, "a write under the first leader", 60)
        self.victim.kill()

    def assert_ends(self, member, finding):
        wait_until(lambda: not member.is_alive, f"the end of {member.name}", 30, log=member.log)
        self.assertEqual(member.process.returncode, 1, tail(member.log))
        advice = (f"etcdctl member remove {self.ids[member.name]}", f"--peer-urls={member.peer_url}", str(member.data))
        for words in (finding, *advice):
            self.assertIn(words, member.current_log())
        self.assertNotIn(READY, member.current_log())

    def assert_waits(self, member, missing):
        """The member neither serves nor helps to elect, for as long as it takes it to open its port."""
        wait_until(member.status, f"the status of {member.name}", 30, log=member.log)
        reason = f"{WAITS}.* waits-for=.*{missing.name}"
        wait_until(lambda: re.search(reason, member.current_log()), "the reason in the log", 40, log=member.log)
        self.assertIn("no leader", member.etcdctl("get", "k", "--consistency=s").stderr)
        self.assertEqual([m.status().get("leader", 0) for m in self.cluster.alive()], [0] * len(self.cluster.alive()))
        self.assertNotIn(READY, member.current_log())

    def assert_survives(self):
        for member in (self.leader, self.lagging):
            if not member.is_alive:
                member.spawn()
        for member in (self.leader, self.lagging):
            member.wait_ready()
            self.assertEqual(self.get(member, "k"), "acknowledged")


class EmptiedDirectory(LossCase):
    def test_the_member_ends_and_is_replaced_as_its_message_says(self):
        self.cast()
        self.acknowledge_without_lagging()
        # The third start finds the directory that the second one has made.
        for state, empties in (("existing", True), ("new", True), ("new", False)):
            if empties:
                shutil.rmtree(self.victim.data)
            self.victim.state = state
            self.assert_ends(self.victim.spawn(), "has none of its entries")
        self.assertRegex(self.leader.current_log(), f"warn.*has lost data.*member remove {self.ids[self.victim.name]}")
        self.leader.kill()
        self.assert_survives()
        self.cluster.remove(self.victim.name)
        shutil.rmtree(self.victim.data)
        fresh = self.cluster.add(self.victim.name)
        fresh.wait_ready()
        self.assertEqual(self.get(fresh, "k"), "acknowledged")

    def test_it_ends_also_if_its_flags_name_only_members_that_were_replaced(self):
        self.cast()
        founders = self.cluster.initial_cluster
        for old in (self.leader, self.lagging):
            self.cluster.remove(old.name).kill()
            shutil.rmtree(old.data)
            self.cluster.add(old.name, peer_port=old.peer_port).wait_ready()
        self.victim.kill()
        shutil.rmtree(self.victim.data)
        self.cluster.initial_cluster, self.victim.state = founders, "new"
        self.assert_ends(self.victim.spawn(), "has none of its entries")

    def test_it_waits_while_nobody_can_be_asked(self):
        self.cast()
        self.acknowledge_without_lagging()
        self.leader.kill()
        shutil.rmtree(self.victim.data)
        self.assert_waits(self.victim.spawn(), self.leader)
        self.assert_survives()
        self.assert_ends(self.victim, "has none of its entries")


class OlderCopy(LossCase):
    def prepare(self):
        self.cast()
        self.back_up(self.victim)
        self.victim.start()
        self.acknowledge_without_lagging()
        self.roll_back(self.victim)

    def test_the_member_ends_if_the_leader_remembers(self):
        self.prepare()
        self.assert_ends(self.victim.spawn(), "is an older one")
        self.assertIn("has lost data", self.leader.current_log())
        self.leader.kill()
        self.assert_survives()

    def test_an_image_of_the_disk_is_found_too(self):
        """Nothing in such a directory shows that it is a copy."""
        self.prepare()
        (self.victim.data / "member" / "ORIGIN").unlink(missing_ok=True)
        self.assert_ends(self.victim.spawn(), "is an older one")
        self.assert_survives()


class OlderCopyThatNobodyRemembers(LossCase):
    def test_it_elects_no_member_that_lacks_a_write(self):
        self.cast()
        self.back_up(self.victim)
        self.victim.start()
        self.acknowledge_without_lagging()
        self.leader.kill()
        # Over the existing files, which keep their inodes.
        shutil.copytree(f"{self.victim.data}.backup", self.victim.data, dirs_exist_ok=True)
        for path in (self.victim.data / "member" / "wal").iterdir():
            if not (self.space / f"{self.victim.data}.backup" / "member" / "wal" / path.name).exists():
                path.unlink()
        self.lagging.spawn()
        wait_until(self.lagging.status, "the status of the member that lags")
        self.assert_waits(self.victim.spawn(), self.leader)
        self.assert_survives()
        self.victim.wait_ready()
        self.assertEqual(self.get(self.victim, "k"), "acknowledged")
        # Its directory is its own again, so it needs no witness but a quorum.
        for member in self.cluster.alive():
            member.kill()
        self.lagging.spawn()
        self.victim.start()


class Backups(LossCase):
    def test_a_whole_cluster_starts_from_copies(self):
        self.cast()
        for member in self.cluster.alive():
            self.back_up(member)
            self.roll_back(member)
        self.cluster.start()
        self.assertEqual(self.get(self.victim, "k"), "old")

    def test_a_member_with_other_committed_entries_ends(self):
        """The operator makes two older copies count, as the log advises. The third member has further writes."""
        self.cast()
        for member in self.cluster.alive():
            self.back_up(member)
        self.cluster.start()
        for number in range(5):
            self.put(self.leader, "k", f"forgotten {number}")
        for member in (self.lagging, self.victim):
            member.kill()
        term = self.leader.status()["raftTerm"]
        self.leader.stop()
        for member in (self.lagging, self.victim):
            self.roll_back(member)
            (member.data / "member" / "ORIGIN").unlink(missing_ok=True)
            member.spawn()
        self.victim.wait_ready()

        def has_later_term():
            current = self.cluster.leader()
            current.etcdctl("move-leader", self.ids[next(m for m in self.cluster.alive() if m is not current).name])
            return self.cluster.leader().status()["raftTerm"] > term
        wait_until(has_later_term, "a later term", 60)
        self.put(self.victim, "k", "new")
        self.assert_ends(self.leader.spawn(), "differ from the cluster's")
        self.assertEqual(self.get(self.lagging, "k"), "new")


class RestoredSnapshot(LossCase):
    def test_one_member_cannot_be_restored_into_its_cluster(self):
        self.cast()
        file = self.space / "backup.db"
        self.assertEqual(self.leader.etcdctl("snapshot", "save", file).returncode, 0)
        self.acknowledge_without_lagging()
        shutil.rmtree(self.victim.data)
        result = run(
            leasehold(), "snapshot", "restore", file, "--data-dir", self.victim.data, "--name", self.victim.name,
            "--initial-cluster", self.cluster.initial_cluster, "--initial-cluster-token", "test",
            "--initial-advertise-peer-urls", self.victim.peer_url)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assert_ends(self.victim.spawn(), "has none of its entries")
        self.assert_survives()


class FirstStarts(unittest.TestCase):
    def test_two_of_three_form_a_cluster_and_the_third_comes_later(self):
        space = Workspace()
        self.addCleanup(space.close)
        first, second, third = Cluster(space, None, 3, tls=False).members.values()
        first.spawn()
        second.start()
        wait_until(lambda: second.etcdctl("put", "k", "1").returncode == 0, "a write")
        third.start()
        self.assertEqual(third.etcdctl("get", "k", "--consistency=s", "--print-value-only").stdout, "1\n")
