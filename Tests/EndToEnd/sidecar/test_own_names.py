"""Two machines never share a subscriber's name by default, and a requested deletion waits for a cache's first callback."""

import os
import shutil
import unittest

from called_server import CalledServer
from cluster import Cluster, Member
from fleet import MEMBERS, Fleet
from harness import Etcd, Node, Sidecar, Workspace, leasehold, run, wait_until
from subscriber_rows import names

SECONDS = 30
FILES = 6


class Unnamed(Sidecar):
    """It has the default name. `name` only tells its files from those of others."""

    def command(self):
        command = super().command()
        place = command.index("--name")
        return command[:place] + command[place + 2:]


class Site(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def subscribers(self, place):
        """Whether each one is connected there, by name."""
        return {one["name"]: one["connected"] for one in place.call("GET", "/v1/subscribers")[1]["subscribers"]}

    def expect_doctor(self, code, pattern, *places):
        for place in places:
            def doctor(place=place):
                place.call("POST", "/v1/caches/c/hits", ["used"])
                done = run(leasehold(), "doctor", "--api", f"unix:{place.api_path}")
                return done.returncode, " ".join(done.stdout.split())

            wait_until(lambda: (said := doctor())[0] == code and pattern in said[1], lambda: f"`{pattern}` in {doctor()}", SECONDS)

    def evict(self, place, key):
        self.assertEqual(202, place.call("DELETE", f"/v1/caches/c/entries/{key}")[0])

    def expect_end(self, place, keys):
        wait_until(lambda: not set(keys) & set(place.entries("c")), "the end of the evictions", SECONDS, log=place.log)


class Roots(Site):
    def root(self, machine):
        """The cache's settings for a machine whose folder has some files of its own."""
        folder = self.space / f"root-{machine}"
        folder.mkdir()
        for key in ["used", *names(machine, FILES)]:
            (folder / key).write_text("x")
        return f"c:ttl=7d,grace=0s,root={folder}"

    def files(self, machine):
        return {name for name in os.listdir(self.space / f"root-{machine}") if not name.startswith(".")}

    def expect_janitors(self, place, count):
        wait_until(lambda: len(self.subscribers(place)) == count, lambda: f"{count} in {self.subscribers(place)}", SECONDS)
        return set(self.subscribers(place))

    def check_evictions(self, place, machines, numbers):
        """These files of each machine go, and the others stay with their entries."""
        keys = [names(machine, FILES)[number] for machine in machines for number in numbers]
        stored = set().union(*map(self.files, machines))
        wait_until(lambda: stored <= set(place.entries("c", "live")), "the entries of all files", SECONDS, log=place.log)
        for key in keys:
            self.evict(place, key)
        self.expect_end(place, keys)
        self.assertEqual(stored - set(keys), set().union(*map(self.files, machines)))
        self.assertLessEqual(stored - set(keys), set(place.entries("c", "live")))


class OfMembers(Roots):
    def test_an_added_member_has_its_own_janitor(self):
        def member(*arguments):
            made = Member(*arguments)
            made.caches = [self.root(made.name)]
            return made

        cluster = Cluster(self.space, None, tls=False, names=["a"], kind=member).start()
        self.assertEqual({"janitor-c"}, self.expect_janitors(cluster["a"], 1))
        second = cluster.add("b")
        second.wait_ready()
        self.assertEqual({"janitor-c", "janitor-c@b"}, self.expect_janitors(second, 2))
        self.check_evictions(second, "ab", [0, 1])
        self.expect_doctor(0, "janitor-c@b is connected", cluster["a"], second)

    def test_a_restored_node_with_another_name_takes_the_janitor_over(self):
        first = self.space.own(Node(self.space, None, "a", tls=False, caches=[self.root("a")])).start()
        self.check_evictions(first, "a", [0])
        self.assertEqual(0, first.etcdctl("snapshot", "save", self.space / "backup").returncode)
        first.stop()
        second = self.space.own(Node(self.space, None, "b", tls=False, caches=first.caches))
        done = run(leasehold(), "snapshot", "restore", self.space / "backup", "--data-dir", second.data, "--name", "b",
                   "--initial-cluster", "b=http://localhost:2380", "--initial-cluster-token", "restored")
        self.assertEqual(0, done.returncode, done.stderr)
        second.start()
        self.check_evictions(second, "a", [1])
        self.assertEqual({"janitor-c": True}, self.subscribers(second))
        self.expect_doctor(0, "janitor-c is connected", second)


class OfAFleet(Roots):
    def test_members_that_start_together_differ_and_nothing_waits_for_one_that_is_removed(self):
        fleet = Fleet(self.space, ["c:ttl=7d"])
        for name in MEMBERS:
            self.root(name)
            file = fleet.folder / name / "leasehold.yaml"
            file.write_text(file.read_text().replace('"c": {', f'"c": {{root: "{self.space}/root-{name}", '))
        fleet.start(*MEMBERS)
        places = {name: Node(self.space, None, name) for name in MEMBERS}
        for name, place in places.items():
            place.api_path = fleet.folder / name / "api.sock"
            place.log = fleet.processes[name].log
            wait_until(place.api_path.exists, "the API")
        janitors = self.expect_janitors(places["m1"], 3)
        self.check_evictions(places["m1"], MEMBERS, [0])
        (first,) = (name for name in MEMBERS if f"janitor-c@{name}" not in janitors)
        self.assertIn("Forgot the subscribers janitor-c.", fleet.cluster("remove", first))
        rest = [name for name in MEMBERS if name != first]
        self.check_evictions(places[rest[0]], rest, [1])
        self.expect_doctor(0, "no event waits", places[rest[1]])


class OnEtcd(Roots):
    def test_each_sidecar_keeps_its_janitor_under_another_name(self):
        etcd = self.space.own(Etcd(self.space, None, tls=False)).start()
        first, second = (
            self.space.own(Sidecar(self.space, None, [etcd.endpoint], name, [self.root(name)])).start() for name in "ab")
        janitors = self.expect_janitors(first, 2)
        self.assertEqual({"janitor-c", "janitor-c@b"}, janitors)
        self.check_evictions(first, "ab", [0, 1])
        for sidecar in (first, second):
            sidecar.stop()
            (self.space / f"sidecar-{sidecar.name}").rename(self.space / f"sidecar-new-{sidecar.name}")
            sidecar.name = f"new-{sidecar.name}"
        second.start()
        first.start()
        self.check_evictions(second, "ab", [2, 3])
        self.assertEqual(janitors, set(self.subscribers(first)))
        self.expect_doctor(0, "janitor-c@b is connected", second)


class Clones(Site):
    def test_a_temporary_sidecar_keeps_its_name_through_a_restart_but_a_copy_at_the_same_path_gets_its_own(self):
        node = self.space.own(Node(self.space, None, tls=False, caches=["c:ttl=7d"])).start()
        self.space.own(node.subscribe("other", cache="c"))
        servers = []

        def start(machine):
            """All have one data directory, as far as its path tells."""
            servers.append(CalledServer(self.space, self.space / f"{machine}.sock"))
            flags = ["--temporary", "--sidecar-callback", f"unix:{self.space}/{machine}.sock"]
            sidecar = self.space.own(Unnamed(self.space, None, [node.endpoint], "runner", extra=flags))
            sidecar.api_path = self.space / f"{machine}-api.sock"
            sidecar.events_path = self.space / f"{machine}-events.sock"
            return sidecar.start()

        def expect_callbacks(count):
            def callbacks():
                return [is_connected for name, is_connected in self.subscribers(node).items() if name.startswith("callback")]

            wait_until(lambda: callbacks() == [True] * count, lambda: f"{count} in {self.subscribers(node)}", SECONDS)

        first = start("first")
        expect_callbacks(1)
        first.stop()
        first.start()
        expect_callbacks(1)
        (self.space / "sidecar-runner").rename(self.space / "original")
        shutil.copytree(self.space / "original", self.space / "sidecar-runner")
        start("second")
        expect_callbacks(2)
        pipelines = names("p", 20)
        for pipeline in pipelines:
            self.assertEqual(202, node.call("POST", f"/v1/pipelines/{pipeline}/cancel", {"by": "ada"})[0])
        for server in servers:
            wait_until(lambda server=server: {event["id"] for event in server.events("/pipeline-cancel")} == set(pipelines),
                       "the cancels", SECONDS)
        self.expect_doctor(0, "second.sock", node)


class BeforeTheFirstListener:
    """`holder` has the setting `callback`. Another subscriber is at `node`."""

    def callback(self):
        return f"callback=unix:{self.space}/server.sock"

    def acknowledge(self, key):
        lines = self.space.own(self.node.subscribe("other", cache="c"))
        event = lines.expect("evict", key=key)
        lines.send(f"ack {event['seq']}")
        lines.expect("ok")

    def hold(self, key):
        self.space.own(self.node.subscribe("other", cache="c"))
        self.expect_doctor(0, "has never found a server", self.holder)
        self.assertEqual(200, self.node.call("POST", "/v1/caches/c/hits", [key])[0])
        self.evict(self.node, key)
        self.acknowledge(key)
        self.expect_doctor(1, "there is no such socket; 1 eviction waits", self.holder)

    def test_an_evict_waits_but_an_expiry_does_not(self):
        self.hold("bad")
        why = run(leasehold(), "why", "bad", "--api", f"unix:{self.node.api_path}").stdout
        self.assertIn("never had a listener", " ".join(why.split()))
        self.assertEqual(201, self.node.call("PUT", "/v1/caches/c/entries/brief", {"ttl": "1s"})[0])
        self.acknowledge("brief")
        self.expect_end(self.node, ["brief"])
        server = CalledServer(self.space, self.space / "server.sock")
        self.expect_end(self.node, ["bad"])
        self.assertEqual(["bad"], server.keys())
        self.expect_doctor(0, "server.sock; no event waits", self.holder)


class ANodesCallback(BeforeTheFirstListener, Site):
    def setUp(self):
        super().setUp()
        self.node = self.holder = self.space.own(Node(self.space, None, tls=False, caches=[f"c:ttl=7d,{self.callback()}"])).start()

    def test_the_wait_outlasts_a_restart_and_ends_with_the_setting(self):
        self.hold("bad")
        self.node.stop()
        self.node.start()
        self.space.own(self.node.subscribe("other", cache="c"))
        self.expect_doctor(1, "there is no such socket; 1 eviction waits", self.node)
        self.node.stop()
        self.node.caches = ["c:ttl=7d"]
        self.node.start()
        self.space.own(self.node.subscribe("other", cache="c"))
        self.expect_end(self.node, ["bad"])
        self.expect_doctor(0, "other is connected; no event waits", self.node)


class AnotherMachinesCallback(BeforeTheFirstListener, Site):
    def setUp(self):
        super().setUp()
        cluster = Cluster(self.space, None, size=2, tls=False)
        for member in cluster.members.values():
            member.caches = ["c:ttl=7d"]
        cluster.start()
        self.node = cluster["m0"]
        self.holder = self.space.own(Sidecar(self.space, None, [cluster["m1"].endpoint], "far", [f"c:{self.callback()}"])).start()


if __name__ == "__main__":
    unittest.main()
