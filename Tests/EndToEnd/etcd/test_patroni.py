"""Patroni keeps PostgreSQL's leader in Leasehold: two nodes with real servers, three members, mutual TLS, short leases.
Whichever process is killed, the other node leads within the lease's time, the failed one returns as a replica, and no
acknowledged row is lost.

The tests share the nodes: each begins and ends with one leader and one replica."""

import time
import unittest

from cluster import Cluster
from harness import PKI, only_in_soak, tail
from patroni_nodes import RETRY_TIMEOUT, TTL, OpenWorkspace, PatroniGroup, is_installed

# Allowance for delays of Patroni, Python and a busy machine: less than another TTL.
SLACK = 8


@unittest.skipUnless(is_installed(), "needs Debian's patroni and postgresql")
class Patroni(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = OpenWorkspace()
        cls.addClassCleanup(cls.space.close)
        cls.cluster = Cluster(cls.space, PKI(cls.space / "pki"))
        for member in cls.cluster.members.values():
            # A fraction of the default, like Patroni's periods here: Patroni gives up the lead when the store does not answer
            # for longer.
            member.extra = ["--heartbeat-interval", "50", "--election-timeout", "500"]
        cls.cluster.start()
        cls.group = PatroniGroup(cls.space, list(cls.cluster.members.values())).start()
        leader, _ = cls.group.settled()
        assert leader.sql("create table rows (id int primary key)") == "", leader.log

    def setUp(self):
        self.leader, self.other = self.group.settled()

    def replicate(self, *rows):
        """Writes rows and waits until the replica has them, so that no failover can lose them."""
        for row in rows:
            self.assertEqual(self.leader.sql(f"insert into rows values ({row})"), "")
        last = f"select count(*) from rows where id in ({','.join(map(str, rows))})"
        self.group.wait(lambda: self.other.sql(last) == str(len(rows)), "replication", 60)

    def test_the_other_leads_when_patroni_is_killed(self):
        """Its PostgreSQL continues without it. When Patroni returns, that server must become a replica through pg_rewind."""
        self.replicate(1, 2)
        asked, left = time.monotonic(), self.group.seconds_left()
        self.leader.kill()
        took = self.group.taken_over(self.other, asked, TTL + SLACK)
        self.assertGreater(took, left - 1, "the lease ended early")
        self.group.wait(self.other.is_primary, "the promotion", 60)
        self.assertEqual(self.other.sql("insert into rows values (3)"), "")
        self.leader.start()
        self.assertEqual(self.group.settled(), (self.other, self.leader))
        self.group.wait(lambda: self.leader.sql("select string_agg(id::text, ',' order by id) from rows where id < 4")
            == "1,2,3", "the new leader's rows", 60)

    @only_in_soak
    def test_the_other_leads_when_postgres_is_killed(self):
        self.replicate(11)
        self.leader.kill_postgres()

        def has_taken_over():
            """The lease need not expire: Patroni releases the key. If the other node does not answer it in time, it starts its own
            server again, which is killed again."""
            if self.leader.is_primary():
                self.leader.kill_postgres()
            return self.group.leader_key() == self.other.name

        self.group.wait(has_taken_over, "the other node's taking the lead", TTL + SLACK)
        self.assertEqual(self.group.settled(), (self.other, self.leader))
        self.assertEqual(self.other.sql("select id from rows where id = 11"), "11")

    @only_in_soak
    def test_a_switchover_by_the_operator_and_a_restart(self):
        self.replicate(21)
        self.group.patronictl(
            "switchover", "--leader", self.leader.name, "--candidate", self.other.name, "--force",
            until=lambda: self.group.leader_key() == self.other.name)
        self.group.wait(self.other.is_primary, "the promotion", 60)
        self.assertEqual(self.group.settled(), (self.other, self.leader))
        self.assertEqual(self.other.sql("select id from rows where id = 21"), "21")
        started = self.other.ask("/patroni")[1]["postmaster_start_time"]
        self.group.patronictl(
            "restart", "batman", self.other.name, "--force",
            until=lambda: self.other.ask("/patroni")[1].get("postmaster_start_time") not in (None, started))
        self.assertEqual(self.group.settled(), (self.other, self.leader))

    def test_nothing_changes_while_members_restart_or_die(self):
        """The store's leader is killed, then each member is stopped and started in turn. The leader of PostgreSQL does not
        change."""
        timeline = self.leader.ask("/patroni")[1]["timeline"]
        victim = self.cluster.leader()
        victim.kill()
        self.cluster.leader()
        victim.start()
        for member in self.cluster.members.values():
            member.stop()
            member.start()
        self.assertEqual(self.group.settled(), (self.leader, self.other))
        self.assertEqual(
            self.leader.ask("/patroni")[1]["timeline"], timeline,
            f"nobody was promoted meanwhile\n{tail(self.leader.log, 40)}")
        self.replicate(31)

    @only_in_soak
    def test_without_a_quorum_nobody_leads_and_with_one_somebody_does(self):
        self.replicate(41)
        gone = list(self.cluster.members.values())[:2]
        for member in gone:
            member.kill()
        self.group.wait(
            lambda: self.leader.role() == "replica" or self.leader.sql("select pg_is_in_recovery()") == "t",
            "the leader's stepping down", TTL + RETRY_TIMEOUT + 3 * SLACK)
        self.assertIsNone(self.leader.sql("insert into rows values (42)"))
        for member in gone:
            member.spawn()
        self.leader, self.other = self.group.settled()
        self.assertEqual(self.leader.sql("select id from rows where id = 41"), "41")
        self.replicate(42)

    @only_in_soak
    def test_leads_go_to_and_fro(self):
        """Each row that a replica had exists at the end, whatever was killed in between."""
        rows = []
        for turn in range(20):
            rows.append(1000 + turn)
            self.replicate(rows[-1])
            if turn % 4 == 0:
                self.leader.kill()
                self.group.taken_over(self.other, time.monotonic(), TTL + SLACK)
                self.leader.start()
            elif turn % 4 == 1:
                self.leader.kill_postgres()
                self.group.taken_over(self.other, time.monotonic(), TTL + SLACK)
            elif turn % 4 == 2:
                victim = self.cluster.leader()
                victim.kill()
                self.leader.stop()
                self.group.taken_over(self.other, time.monotonic(), TTL + SLACK)
                self.leader.start()
                victim.start()
            else:
                for member in self.cluster.members.values():
                    member.kill()
                time.sleep(TTL + 1)
                for member in self.cluster.members.values():
                    member.spawn()
            self.leader, self.other = self.group.settled()
        found = self.leader.sql("select string_agg(id::text, ',' order by id) from rows where id >= 1000")
        self.assertEqual(found, ",".join(map(str, rows)))


if __name__ == "__main__":
    unittest.main()
