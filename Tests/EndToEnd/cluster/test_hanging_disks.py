"""`doctor` counts a member only if it can write."""

import json
import unittest

from fleet import MEMBERS, Fleet, Repeater
from fleet_site import FleetSite
from hanging_disk import HangingDisk
from harness import Node, leasehold, only_in_soak, run, wait_until
from preloads import compiled
from privileges import needs_namespaces

WELL = "all 3 members answer; 1 may fail"


class Site(FleetSite):
    def begin(self):
        """A cluster without caches, which has nothing to write."""
        self.fleet = Fleet(self.space, [])
        self.disks = {name: HangingDisk(self.space / f"{name}.img", self.fleet.folder / name / "data") for name in MEMBERS}
        for name in MEMBERS:
            self.fleet.network.prefixes[name] = self.disks[name].prefix
            self.fleet.spawn(name)
        self.expect_health(MEMBERS)

    def expect_health(self, places):
        self.expect_finding(places, "well", WELL)
        self.expect_faults(places)

    def frozen(self, name):
        return self.disks[name].frozen(self.fleet.processes[name].process)

    def status_of(self, name):
        return json.loads(self.fleet.curl(name, "POST", "/v3/maintenance/status", "{}", port=0)[1])

    def by_role(self):
        """The leader comes first."""
        statuses = {name: self.status_of(name) for name in MEMBERS}
        return sorted(MEMBERS, key=lambda name: statuses[name].get("leader") != statuses[name]["header"]["member_id"])

    def expect_hang(self, name, places):
        self.assertNotIn(WELL, self.command(places[0], "doctor").stdout, "the first answer is right")
        self.expect_finding(places, "fault", f"^{name} cannot write.*one more loss stops the cluster → check the disk")


@needs_namespaces
class HangingDisks(Site):
    def test_a_follower_is_named_everywhere_and_so_is_the_next_loss(self):
        self.begin()
        leader, hung, other = self.by_role()
        self.attach("a", member=hung)
        with self.frozen(hung):
            self.expect_hang(hung, [other, leader, hung, "a"])
            self.fleet.kill(other)
            self.expect_finding([leader], "fault", f"^{other} is down; {hung} cannot write.*too few members")
        self.fleet.start(other)
        self.expect_health([*MEMBERS, "a"])

    @only_in_soak
    def test_the_leader_and_then_a_second_member(self):
        self.begin()
        leader, second, healthy = self.by_role()
        with self.frozen(leader):
            self.expect_hang(leader, [leader, healthy])
            with self.frozen(second):
                self.expect_finding(MEMBERS, "fault", f"^{', '.join(sorted([leader, second]))} cannot write[^;]*; too few members")
        self.expect_health(MEMBERS)

    @only_in_soak
    def test_no_member_is_a_spare_while_hanging_disks_prevent_an_election(self):
        self.begin()
        leader, *others = self.by_role()
        with self.frozen(others[0]), self.frozen(others[1]):
            self.fleet.kill(leader)
            self.fleet.spawn(leader)
            self.expect_finding(others, "fault", "the store does not answer")
            wait_until(lambda: "is down" not in self.command(others[0], "doctor").stdout, "the former leader's return", 60)
            for member in others:
                self.assertNotIn("may fail", self.command(member, "doctor").stdout)
        self.expect_health(MEMBERS)

    def test_a_single_node(self):
        node = Node(self.space, None, tls=False, caches=["c:ttl=1h"])
        disk = HangingDisk(self.space / "disk.img", node.data)
        node.prefix = disk.prefix
        self.space.own(node).start()

        def doctor():
            return run(leasehold(), "doctor", "--api", f"unix:{node.api_path}").stdout

        with disk.frozen(node.process):
            for _ in range(2):
                self.assertRegex(doctor(), "✗ +store +the node has not stored a test write")
        wait_until(lambda: "has a leader" in (said := doctor()) and "test write" not in said, "the recovery")


class BusyMembers(Site):
    def test_a_slow_disk_under_load_is_no_fault(self):
        self.fleet = Fleet(self.space, [])
        self.fleet.network.prefixes["m3"] = ["env", f"LD_PRELOAD={compiled(self.space, 'slow_disk')}"]
        self.fleet.start(*MEMBERS)
        self.expect_health(MEMBERS)
        urls = [f"{self.fleet.url('m1', port=0)}/v3/kv/put"] * 100
        before = int(self.status_of("m1")["header"]["revision"])
        load = Repeater(self.space, lambda: run("curl", "--parallel", *self.fleet.tls(), "-d", '{"key": "YQ=="}', *urls), 0)
        wait_until(lambda: int(self.status_of("m1")["header"]["revision"]) > before + len(urls), "the load")
        for member in MEMBERS * 3:
            self.assertNotIn("cannot write", str(self.findings(member, "fault")))
        self.expect_health(MEMBERS)
        load.finish()


if __name__ == "__main__":
    unittest.main()
