"""A fleet in which nothing is wrong, or nothing that matters: distance, polls, runners that come and go, and a slow name server."""

import itertools
import re
import shutil
import signal
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from distant_hosts import Distance, NamedHosts
from fault_rows import Examined
from fleet import MEMBERS, Fleet, Namespaces, Repeater, Subscriber
from fleet_site import FleetSite
from harness import SOAK, Background, Workspace, leasehold, run, wait_until
from verdict import note_repeat

RUNNERS, DOCTOR_RUNS = (300, 100) if SOAK else (8, 10)
RUNNERS_AT_ONCE = 4
SCREEN_LINES = 24
SETTLING_SECONDS = 15
# Where tests share the processors, a member may stand still for seconds, and that is a true fault. The long form allows none.
FAULTS_OF_A_STALL = "the store does not answer|(is|are) down"
ALERTS_OF_A_STALL = set() if SOAK else {"Down", "StoreSilent", "NoLeader", "NobodyEvicts"}


class Distant(Examined, FleetSite):
    def sockets(self):
        return [self.socket(place) for place in self.places]

    def doctor(self, place):
        def attempt():
            done = self.command(place, "doctor")
            if not SOAK and re.search(FAULTS_OF_A_STALL, done.stdout):
                note_repeat(f"doctor at {place} has found a member that stands still")
                return None
            return done

        return wait_until(attempt, "a moment in which all members run")

    def run_a_job(self, number):
        """A temporary machine starts, stores a file, and goes. Every other one is killed."""
        folder = self.copy("runners", f"runner{number}")
        root = folder / "files"
        root.mkdir()
        (root / f"built{number}").write_text("x")
        config = folder / "sidecar.yaml"
        config.write_text(f"name: runner{number}\n" + config.read_text().replace(str(self.space / "ROOT"), str(root)))
        runner = Background(self.space, f"runner{number}", [leasehold(), "sidecar", "--config-file", config])
        try:
            wait_until(lambda: self.http("m1", "GET", f"/v1/caches/local/entries/built{number}")[0] == 200, "the runner's file", 60,
                       log=runner.log)
            runner.signal(signal.SIGKILL if number % 2 else signal.SIGTERM)
        finally:
            runner.stop()
        shutil.rmtree(folder)

    def test_doctor_and_the_alerts_stay_silent(self):
        self.form("c:ttl=3s", "local:ttl=1h")
        Distance(self.fleet, round_trip_seconds=0.06)
        self.monitor(self.scrape_job())
        self.fleet.start(*MEMBERS)
        self.places = [*MEMBERS, "a", "b"]
        self.attach("a", member="m1")
        self.attach("b", member="m2")
        urls = itertools.cycle([self.cache_server(machine)[1] for machine in "ab"])
        numbers = itertools.count()
        uploads = Repeater(self.space, lambda: run("curl", "-fsT", __file__, f"{next(urls)}/cache/blob{next(numbers)}"), 0.5)
        self.fleet.cluster("attach", "runners", "--temporary", "--role", "worker", "--cache", f"local:root={self.space}/ROOT")
        with ThreadPoolExecutor(RUNNERS_AT_ONCE) as pool:
            list(pool.map(self.run_a_job, range(RUNNERS)))
        self.assertEqual(202, self.status("m1", "DELETE", "/v1/caches/local/entries/built0"))
        wait_until(lambda: "runner" not in self.http("m2", "GET", "/v1/subscribers")[1], "the end of the runners' janitors", 30)
        self.expect_health()
        for place in itertools.islice(itertools.cycle(self.places), DOCTOR_RUNS):
            done = self.doctor(place)
            self.assertEqual(0, done.returncode, done.stdout + done.stderr)
            self.assertLessEqual(len(done.stdout.splitlines()), SCREEN_LINES, done.stdout)
            self.assertEqual(set(), self.alerts() - ALERTS_OF_A_STALL)
        uploads.finish()
        for machine in "ab":
            folder = self.space / f"blobs-{machine}"
            self.assertRegex((folder / ".subscriber").read_text(), r"^engine-[0-9a-f]{8}$")
            wait_until(lambda folder=folder: not list(folder.glob("*.cached-blob")), f"the deletions of {machine}", 60)
        self.assertGreater(next(numbers), 4)


class Subscribers(FleetSite):
    def setUp(self):
        super().setUp()
        self.form("c:ttl=1h", "other:ttl=1h")
        self.fleet.start(*MEMBERS)

    def subscriber(self, member, line):
        subscriber = Subscriber(self.space, self.fleet.events(member), line)
        wait_until(lambda: subscriber.connections, f"`{line}`")
        return subscriber

    def evict(self, cache, keys):
        with self.fleet.api("m1") as api:
            self.assertEqual(200, api.call("POST", f"/v1/caches/{cache}/hits", keys)[0])
            for key in keys:
                self.assertEqual(202, api.call("DELETE", f"/v1/caches/{cache}/entries/{key}")[0])

    def pending(self):
        return self.fleet.call("m1", "GET", "/v1/caches/c/entries?state=evicting")[1]["entries"]

    def test_an_eviction_ends_when_all_have_answered_it(self):
        """An absent listener and an absent subscriber of another cache keep the journal from being trimmed."""
        self.subscriber("m1", "sub gone kinds=pipeline-cancel").stop()
        self.subscriber("m2", "sub idle cache=other").stop()
        self.evict("other", ["waits"])
        listener = self.subscriber("m3", "sub there kinds=pipeline-cancel")
        subscribers = [self.subscriber(member, f"sub at-{member} cache=c") for member in MEMBERS]
        for turn in range(30 if SOAK else 3):
            keys = [f"{turn}/{number}" for number in range(100)]
            self.assertIn(self.status("m2", "POST", f"/v1/pipelines/p{turn}/cancel"), (200, 201, 202))
            self.evict("c", keys)
            for one in subscribers:
                wait_until(lambda one=one, keys=keys: {event["key"] for event in one.of_kind("evict")} >= set(keys), "all events")
            wait_until(lambda: not self.pending(), lambda: f"the end of {len(self.pending())} evictions", SETTLING_SECONDS)
            if turn % 3 == 1:
                self.fleet.processes["m3"].stop()
                self.fleet.start("m3")
        self.assertTrue(listener.of_kind("pipeline-cancel"))
        self.assertEqual("evicting", self.fleet.call("m1", "GET", "/v1/caches/other/entries/waits")[1]["state"])

    def test_keep_works_after_the_ack_of_another_subscriber(self):
        without_blob, _ = self.fleet.subscribe("m1", "sub without cache=c")
        with_blob, _ = self.fleet.subscribe("m2", "sub with cache=c")
        self.evict("c", ["k"])
        without_blob.send(f"ack {without_blob.expect('evict')['seq']}")
        without_blob.expect("ok")
        with_blob.send(f"keep {with_blob.expect('evict')['seq']}")
        with_blob.expect("ok")
        self.assertEqual("live", self.fleet.call("m3", "GET", "/v1/caches/c/entries/k")[1]["state"])
        self.assertEqual([], self.pending())


class Temporary(FleetSite):
    def test_an_absent_janitor_holds_nothing_and_rescans_when_it_returns(self):
        self.form()
        self.fleet.start(*MEMBERS)
        for name, flags in (("server", []), ("runner", ["--temporary"])):
            (self.space / f"root-{name}").mkdir()
            (self.space / f"root-{name}" / f"of-{name}").write_text("x")
            self.attach(name, "--cache", f"c:root={self.space}/root-{name}", *flags)
            wait_until(lambda name=name: self.http("m1", "GET", f"/v1/caches/c/entries/of-{name}")[0] == 200, "the adoption")
        self.machines["runner"].stop()
        path = "/v1/caches/c/entries/of-runner"
        self.assertEqual(202, self.status("m1", "DELETE", path))
        wait_until(lambda: self.http("m1", "GET", path)[0] == 404, "the end of the eviction", SETTLING_SECONDS)
        self.expect_faults([*MEMBERS, "server"])
        self.start("runner")
        wait_until(lambda: self.http("m1", "GET", path)[0] == 200, "a new lease for the file")


@unittest.skipUnless(Namespaces.is_possible(), "only root can make network namespaces")
class SilentNameServer(unittest.TestCase):
    def test_a_rolling_restart_loses_no_cancel(self):
        space = Workspace()
        self.addCleanup(space.close)
        network = NamedHosts(space)
        fleet = Fleet(space, ["c:ttl=1h"], network)
        fleet.start(*MEMBERS)
        fleet.attach("engine")
        fleet.attach("runner")
        listener = Subscriber(space, fleet.events("runner"), "sub runner kinds=pipeline-cancel")
        wait_until(lambda: listener.connections, "the subscription")
        numbers, cancelled = itertools.count(), set()

        def cancel():
            name = f"p{next(numbers)}"
            wait_until(lambda: fleet.call("engine", "POST", f"/v1/pipelines/{name}/cancel")[0] in (200, 201, 202), name, 60,
                       log=fleet.processes["engine"].log)
            cancelled.add(name)

        cancels = Repeater(space, cancel, 0.3)
        # Each look-up now takes five seconds.
        network.servers[0].signal(signal.SIGSTOP)
        self.addCleanup(network.servers[0].signal, signal.SIGCONT)
        for name in [*MEMBERS, "runner"]:
            fleet.processes[name].stop()
            begun = time.monotonic()
            fleet.start(name)
            if name == "runner":
                self.assertGreater(time.monotonic() - begun, 4, "the name server was not slow")
        cancels.finish()
        wait_until(lambda: {event["id"] for event in listener.of_kind("pipeline-cancel")} >= cancelled, "all cancels", 60)
        self.assertGreater(len(cancelled), 10)
        wait_until(lambda: re.search("✓ +cluster +all 3 members answer", fleet.doctor("engine")), lambda: fleet.doctor("engine"))


if __name__ == "__main__":
    unittest.main()
