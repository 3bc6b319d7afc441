"""`doctor` and the alerts in both directions. Each kind of fault is provoked, named, mended by its remedy, and then gone."""

import json
import os
import re
import shlex
import shutil
import signal
import time
import unittest
from pathlib import Path

import cache_traffic
from bazel_client import Action
from called_server import CalledServer
from certificates import Forge, replace
from fault_rows import KINDS_WITH_A_ROW, Examined, fault
from fleet import MEMBERS, Subscriber, checked
from fleet_site import FleetSite
from harness import REPOSITORY, Etcd, Node, Sidecar, Workspace, free_port, leasehold, run, wait_until
from preloads import days_ahead, faketime_library
from privileges import WITHOUT_PRIVILEGES, needs_namespaces, on_own_disk
from subscriber_kinds import Guide
from task_pages import EARLIER, blocks, filled

DAY = 86_400
# A janitor expects the report of a new file for this long.
REPORT_SECONDS = 5.1


def free_bytes(folder):
    return shutil.disk_usage(folder).free


class Table(unittest.TestCase):
    def test_every_kind_of_fault_has_a_row(self):
        api = (REPOSITORY / "Config/openapi.json").read_text()
        kinds = json.loads(re.search(r'\[\s*"no-reports".*?\]', api, re.DOTALL)[0])
        self.assertEqual(set(kinds), KINDS_WITH_A_ROW)


class Site(Examined, unittest.TestCase):
    """One sidecar with the cache `c`. Each row begins with a new one, at the port that the class's Prometheus scrapes."""

    @classmethod
    def setUpClass(cls):
        cls.shared, cls.port, cls.prometheus = Workspace(), free_port(), None
        cls.addClassCleanup(cls.shared.close)

    def setUp(self):
        if not self.prometheus:
            self.space = self.shared
            self.monitor({"static_configs": [{"targets": [f"127.0.0.1:{self.port}"]}]})
            type(self).prometheus = self.prometheus
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.root = self.space / "files"
        self.root.mkdir()

    def sockets(self):
        return [self.server.api_path]

    def begin(self, policy="ttl=1h", *flags, prefix=()):
        self.server = Node(self.space, None, tls=False, caches=[f"c:{policy}"],
                           extra=["--listen-metrics-urls", f"http://127.0.0.1:{self.port}", *flags])
        self.server.prefix = list(prefix)
        self.space.own(self.server).start()

    def hit(self, *keys):
        self.assertEqual(200, self.server.call("POST", "/v1/caches/c/hits", list(keys))[0])

    def evict(self, key):
        self.hit(key)
        self.assertEqual(202, self.server.call("DELETE", f"/v1/caches/c/entries/{key}")[0])

    def subscribe(self, name="deleter"):
        subscriber = Subscriber(self.space, self.server.events_path, f"sub {name} cache=c")
        wait_until(lambda: subscriber.connections, "the subscription")
        return subscriber

    def janitor(self, *flags, root=None, prefix=()):
        return self.background(f"janitor-{time.monotonic_ns()}", [
            *prefix, leasehold(), "janitor", "--cache", "c", "--root", root or self.root, "--events", self.server.events_path,
            *flags])

    def write(self, *names):
        for name in names:
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text("x")
            os.utime(self.root / name, (time.time() - 60, time.time() - 60))

    def command(self, *words):
        return checked(*words, "--api", f"unix:{self.server.api_path}")


class Reports(Site):
    @fault("no-reports", "has ever been reported → .*report hits by the HTTP API")
    def test_nobody_reports(self):
        self.begin()
        self.subscribe()
        yield
        self.hit("k")

    @fault("failing-source", "access.log: the file does not exist", alert="CacheDeaf")
    def test_a_missing_log(self):
        log = self.space / "access.log"
        self.begin("ttl=1h", "--sidecar-tail", f"c={log}")
        self.subscribe()
        yield
        log.touch()
        self.hit("k")

    @fault("unreadable-references", "none of them is there → check that --sidecar-content points to", alert="Fault")
    def test_results_in_another_folder(self):
        action = Action("build", [b"output"])
        self.write(action.key)
        (self.root / action.key).write_bytes(action.result)
        (self.space / "wrong").mkdir()
        self.begin("ttl=1h,refs=bazel", "--sidecar-content", f"c={self.space}/wrong")
        self.subscribe()
        self.hit(*action.blobs, action.key)
        yield
        self.server.stop()
        self.begin("ttl=1h,refs=bazel", "--sidecar-content", f"c={self.root}")
        wait_until(lambda: self.hit(action.key) or self.server.entry("c", action.key).get("refs"), "the references")

    @fault("impossible-limit", "1 of 1 entries have no size → report sizes")
    def test_a_limit_without_sizes(self):
        self.begin("ttl=1h,size=high=1GiB")
        self.subscribe()
        self.hit("k")
        yield
        self.server.call("PUT", "/v1/caches/c/entries/k", {"size": 5})

    @fault("late-eviction", "should have expired long ago.* → raise emit-rate")
    def test_evictions_that_are_slowed_down(self):
        self.begin("ttl=1s,emit-rate=1")
        self.subscribe()
        self.hit(*(f"k{number}" for number in range(300)))
        yield
        self.command(leasehold(), "set", "emit-rate=1000000", "--cache", "c")


class Subscribers(Site):
    @fault("no-subscriber", "no subscriber deletes what is evicted", alert="EvictionsUnattended")
    def test_nobody_deletes(self):
        self.begin()
        self.write("k")
        self.evict("k")
        remedy = yield
        self.background("janitor", self.typed(remedy, "leasehold janitor", FOLDER=self.root))
        wait_until(lambda: not (self.root / "k").exists(), "the deletion")

    @fault("absent-subscriber", "former is not connected; 1 eviction waits", alert="SubscriberAway")
    def test_a_subscriber_has_left(self):
        self.begin()
        self.subscribe()
        self.subscribe("former").stop()
        self.evict("k")
        remedy = yield
        self.command(*self.typed(remedy, "leasehold forget"))
        wait_until(lambda: not self.server.entry("c", "k"), "the end of the eviction")

    @fault("no-files", "finds no file of the cache in .* → start it with the --root", alert="JanitorFindsNothing")
    def test_a_janitor_in_the_wrong_folder(self):
        keys = [f"{number:02}/blob" for number in range(20)]
        self.write(*(f"cache/{key}" for key in keys))
        self.begin()
        self.hit(*keys)
        janitor = self.janitor()
        for key in keys:
            self.evict(key)
        yield
        janitor.stop()
        self.janitor(root=self.root / "cache")
        wait_until(lambda: not self.server.entries("c"), "the deletions")

    @fault("unknown-files", "3 files.*, 1 known.* → .*start the janitor with --adopt-every 6h")
    def test_files_without_a_lease(self):
        self.write("a", "b", "c")
        self.begin()
        self.hit("a")
        wait_until(lambda: time.time() - (self.root / "c").stat().st_ctime > REPORT_SECONDS, "the time for a report")
        janitor = self.janitor()
        remedy = yield
        janitor.stop()
        self.janitor(*self.typed(remedy, "--adopt-every"))
        wait_until(lambda: len(self.server.entries("c")) == 3, "the adoption")

    @fault("uncleaned-folder", "cannot be read.* → .*(access|chmod)", alert="CannotDelete")
    def test_a_folder_that_is_closed(self):
        self.write("a", "closed/b")
        (self.root / "closed").chmod(0)
        self.begin()
        self.hit("a")
        self.janitor("--adopt-every", "2s", prefix=WITHOUT_PRIVILEGES)
        yield
        (self.root / "closed").chmod(0o755)


class Parked(Site):
    SAYS = r"1 eviction waits.*refused or not answered 1 event.* → restart it if it hangs.*`curl "

    def park(self, answer=None):
        self.begin()
        lines = self.space.own(self.server.subscribe("deleter", cache="c", ackwait="1h" if answer else "100ms"))
        lines.expect("hello")
        self.evict("k")
        event = lines.expect("evict")
        if answer:
            lines.send(f"{answer} {event['seq']}")
            lines.expect("ok")

    def restart_both(self):
        self.server.stop()
        self.server.start()
        return self.subscribe()

    @fault("old-release", "other runs release 0.11.0 → upgrade it to 0.12 first, or stop all processes and upgrade them together")
    def test_another_sidecar_runs_an_old_release(self):
        def beat(name, **metadata):
            self.server.etcdctl("put", f"/leasehold/nodes/{name}", json.dumps({"address": "a:1", "metadata": metadata}))

        self.begin()
        self.hit("used")
        self.subscribe()
        beat("own-program", version="0.1.0")
        beat("other", process="host-1", version="0.11.0")
        yield
        beat("other", process="host-2", version="0.12.0")

    @fault("foreign-value", "/leasehold/r/c/x cannot be read")
    def test_another_program_has_written_a_record(self):
        self.begin()
        self.hit("used")
        for key in ("x", "idle"):
            self.evict(key)
        self.server.etcdctl("put", "/leasehold/r/c/x", "hello")
        self.subscribe()
        self.hit("x", "new")
        self.assertEqual(200, self.server.call("POST", "/v1/caches/c/entries", [{"key": "x", "idle": 0}, "x", "newer"])[0])
        wait_until(lambda: set(self.server.entries("c")) == {"used", "new", "newer"}, "the end of the other eviction")
        remedy = yield
        self.assertEqual("hello\n", self.server.etcdctl("get", "--print-value-only", "/leasehold/r/c/x").stdout)
        self.server.etcdctl(*shlex.split(re.search("`etcdctl (.*?)`", remedy)[1]))

    @fault("parked-evictions", SAYS, alert="SubscriberParked")
    def test_a_subscriber_has_hung(self):
        self.park()
        yield
        self.restart_both()
        wait_until(lambda: not self.server.entry("c", "k"), "the end of the eviction")

    @fault("parked-evictions", SAYS, alert="SubscriberParked")
    def test_a_subscriber_has_refused(self):
        self.park("term")
        subscriber = self.restart_both()
        remedy = yield
        self.assertEqual([], subscriber.events)
        checked(*self.typed(remedy, "curl"))
        wait_until(lambda: not self.server.entry("c", "k"), "the end of the eviction")


class Servers(Site):
    def doctor(self):
        return run(leasehold(), "doctor", "--api", f"unix:{self.server.api_path}").stdout

    @needs_namespaces
    @fault("full-cache-disk", r"files: .* free \(\d %\) → size=free=15%", alert="DiskFull")
    def test_a_volume_is_smaller_than_the_size_limit(self):
        self.begin("ttl=7d,size=80GiB")
        port = free_port()
        self.background("server", [*on_own_disk(self.root, 10), REPOSITORY / "Examples/cache-server", "--root", self.root,
                                   "--sidecar", self.server.api_path, "--cache", "c", "--port", port])
        wait_until(lambda: "is more than the whole disk" in self.doctor(), self.doctor)

        def upload():
            return cache_traffic.status("PUT", f"http://127.0.0.1:{port}/{time.monotonic_ns()}", bytes(100_000))

        wait_until(lambda: upload() == "PUT 507", "a full volume", interval=0)
        remedy = yield
        self.command(leasehold(), "set", re.search(r"size=free=\S+", remedy)[0], "--cache", "c")
        wait_until(lambda: upload() == "PUT 201", "room for an upload")

    @fault("failing-callback", "there is no such socket.* → start the server", alert="CallbackFails")
    def test_the_server_of_a_callback_has_not_started(self):
        self.begin(f"ttl=7d,callback=unix:{self.space}/server.sock")
        self.hit("k")
        yield
        CalledServer(self.space, self.space / "server.sock")

    @fault("impossible-limit", 'no subscriber measures the disk → let your subscriber send {"op":"stat","disk"')
    def test_a_server_does_not_report_its_disk(self):
        self.begin("ttl=7d,size=80GiB")
        self.subscribe("mine")
        self.server.call("PUT", "/v1/caches/c/entries/k", {"size": 5})
        wait_until(lambda: re.search("! .*no subscriber reports a disk", self.doctor()), self.doctor, 30, 0.5)
        for wrong in ({"free": 1}, {"free": 2, "total": 1}, {"free": -1, "total": 1}):
            answer = self.server.call("POST", "/v1/ack?name=mine", {"op": "stat", "disk": {"cache": "c", **wrong}})[1]
            self.assertEqual("badjson", answer["code"])
        self.command(leasehold(), "set", "size=free=1MiB", "--cache", "c")
        yield
        (report,), _ = blocks(EARLIER, "Report your disk")
        own = filled(report, {"blobs": "c", " . ": " /dev/shm "})
        self.background("reports", Guide.pasted(f"cd {self.space}; while sleep 1; do {own} done", self.server))


class Hanging(Site):
    @fault("stuck-janitor", "has not measured the disk.* → .*restart the janitor", seconds=100)
    def test_a_janitor_stands_still(self):
        self.write("k")
        self.begin()
        self.hit("k")
        janitor = self.janitor()
        wait_until(lambda: "leasehold_disk_free_bytes" in str(self.server.sidecar_metrics()), "the janitor's report")
        janitor.signal(signal.SIGSTOP)
        yield
        janitor.process.kill()
        self.janitor()


@needs_namespaces
class Disks(Site):
    @fault("full-cache-disk", r"free \(0 %\) → size=free=15%", alert="DiskFull")
    def test_a_cache_fills_its_disk(self):
        fill = f"""for n in $(seq 98); do head -c 104K /dev/zero >{self.root}/$n; done
                   touch -d '2 hours ago' {self.root}/* && exec "$@" """
        self.begin(f"ttl=7d,root={self.root}", prefix=[*on_own_disk(self.root, 10), "sh", "-c", fill, "sh"])
        remedy = yield
        self.command(leasehold(), "set", re.search(r"size=free=\S+", remedy)[0], "--cache", "c")


class OnEtcd(Site):
    def begin(self, *flags):
        self.etcd = self.space.own(Etcd(self.space, None, tls=False, extra=flags)).start()
        self.server = Sidecar(self.space, None, [self.etcd.endpoint], caches=["c:ttl=1h"])
        command = self.server.command()
        command[command.index("--sidecar-api") + 1] = f"127.0.0.1:{self.port},unix:{self.server.api_path}"
        self.server.command = lambda: command
        self.space.own(self.server).start()
        self.subscribe()
        self.hit("k")

    @fault("silent-store", "the store does not answer", alert="StoreSilent", beside=["absent-subscriber"])
    def test_etcd_is_away(self):
        self.begin()
        self.etcd.kill()
        yield
        self.etcd.start()

    @fault("refused-writes", "the store refuses writes", alert="Fault", beside=["absent-subscriber"])
    def test_etcd_reaches_its_quota(self):
        self.begin("--quota-backend-bytes", 4 << 20)
        wait_until(lambda: "space exceeded" in self.etcd.etcdctl("put", "history", input="x" * 500_000).stderr, "the quota")
        self.assertEqual(507, self.server.call("POST", "/v1/caches/c/hit/new")[0])
        self.assertEqual(503, self.server.call("GET", "/health")[0])
        remedy = yield

        def follow(beginning, **values):
            done = self.etcd.etcdctl(*self.typed(remedy, beginning, **values)[1:])
            self.assertEqual(0, done.returncode, done.stderr)
            return done.stdout

        follow("etcdctl compact", REVISION=re.search(r'"Revision" : (\d+)', follow("etcdctl endpoint status"))[1])
        follow("etcdctl defrag")
        follow("etcdctl alarm disarm")
        wait_until(lambda: self.server.serves(), "a health check that passes without a further hit", 40)
        self.hit("new")

    @fault("deaf-sidecar", "the sidecar other.* gets no reports.* → run `leasehold doctor` on that", alert="CacheDeaf")
    def test_another_sidecar_misses_its_log(self):
        self.begin()
        log = self.space / "access.log"
        other = Sidecar(self.space, None, [self.etcd.endpoint], "other", ["c:ttl=1h"], ["--sidecar-tail", f"c={log}"])
        self.space.own(other).start()
        yield
        self.expect_fault(other.api_path, "failing-source", "access.log: the file does not exist", (), 20)
        log.touch()


class InFleet(Examined, FleetSite):
    """Three members, and the attached machine `a` with a cache server. `doctor` must say the same on all that run."""

    def setUp(self):
        super().setUp()
        self.form()
        self.places = [*MEMBERS, "a"]

    def begin(self):
        self.monitor(self.scrape_job())
        self.fleet.start(*MEMBERS)
        self.attach("a", member="m1")
        self.hit("a", "k")
        self.server, _ = self.cache_server("a")

    def sockets(self):
        return [self.socket(place) for place in self.places]

    def edit(self, member, old, new):
        config = self.fleet.folder / member / "leasehold.yaml"
        self.assertIn(old, config.read_text())
        config.write_text(config.read_text().replace(old, new))

    def reload(self, member, old, new):
        self.edit(member, old, new)
        self.fleet.processes[member].signal(signal.SIGHUP)

    def install(self, *files):
        for file in files:
            replace(self.space / "a" / file, self.fleet.folder / "a" / file)


class Settings(InFleet):
    @fault("refused-reload", "was refused: .*leasehold.yaml:\\d+.*tll.* → correct the file and reload", alert="Fault")
    def test_a_typo(self):
        self.begin()
        self.reload("m2", "ttl", "tll")
        yield
        self.reload("m2", "tll", "ttl")

    @fault("different-settings", "ttl.*m2")
    def test_one_member_has_another_ttl(self):
        self.begin()
        self.reload("m2", "1h", "2h")
        yield
        self.reload("m2", "2h", "1h")


class Names(InFleet):
    @fault("shared-name", "several programs subscribe as same in turns.* → .*a name of its own", alert="Fault")
    def test_two_servers_have_one_name(self):
        self.begin()
        self.attach("b", member="m2")
        self.attach("c", member="m3")
        servers = [self.cache_server(machine, "--name", "same")[0] for machine in "bc"]
        yield
        servers[1].stop()
        self.cache_server("c")

    @fault("cloned-sidecar", "2 sidecars are attached under the name a → .*another `name`", alert="Fault")
    def test_a_machine_was_cloned(self):
        self.begin()
        config = self.copy("a", "clone") / "sidecar.yaml"
        self.set_endpoints(config.parent, self.fleet.url("m1", port=0))
        self.start("clone")
        yield
        self.machines["clone"].stop()
        config.write_text(re.sub(r"(?m)^name: .*", "name: clone", config.read_text()))
        self.start("clone")


class Members(InFleet):
    @fault("member-down", "m3 is down.* → start the stopped members", alert="Down")
    def test_a_member_is_down(self):
        self.begin()
        self.wait_for_scrapes()
        self.fleet.kill("m3")
        self.places.remove("m3")
        yield
        self.fleet.start("m3")
        self.places.append("m3")

    @fault("corrupt-member", "m3 has raised the alarm CORRUPT → replace that member", beside=["silent-store", "absent-subscriber"])
    def test_a_member_is_damaged(self):
        self.begin()
        # After the alarm, the server could not subscribe, and that would be another fault.
        self.expect_finding(MEMBERS, "well", "is connected")
        member = json.loads(self.fleet.curl("m3", "POST", "/v3/maintenance/status", "{}", port=0)[1])["header"]["member_id"]
        alarm = json.dumps({"action": "ACTIVATE", "memberID": member, "alarm": "CORRUPT"})
        self.assertEqual(200, self.fleet.curl("m3", "POST", "/v3/maintenance/alarm", alarm, port=0)[0])
        remedy = yield
        self.fleet.processes["m3"].stop()
        self.fleet.cluster("replace", "m3")
        checked(*self.typed(remedy, "etcdctl"), *self.fleet.tls(), "--endpoints", self.fleet.url("m1", port=0))
        self.fleet.start("m3")


class Machines(InFleet):
    @unittest.skipUnless(faketime_library(), "libfaketime is missing")
    @fault("wrong-clock", "the clock of m. is .* → synchronise both clocks", alert="ClockWrong")
    def test_a_clock_is_a_day_ahead(self):
        self.fleet.network.prefixes["m3"] = days_ahead(self.space, 1)
        self.begin()
        yield
        self.fleet.processes["m3"].stop()
        del self.fleet.network.prefixes["m3"]
        self.fleet.start("m3")

    @needs_namespaces
    @fault("full-data-disk", "the disk of .*m2/data.* is nearly full.* → free some space", alert="Fault")
    def test_the_disk_of_a_member_fills(self):
        data = self.fleet.folder / "m2/data"
        self.fleet.network.prefixes["m2"] = on_own_disk(data, 256)
        self.begin()
        filler = Path(f"/proc/{self.fleet.processes['m2'].process.pid}/root{data}/filler")
        checked("fallocate", "--length", free_bytes(filler.parent) - (8 << 20), filler)
        yield
        self.assertIsNone(self.fleet.processes["m2"].process.poll())
        filler.unlink()


class Certificates(InFleet):
    @fault("unusable-certificate", "client.crt.* cannot be used.* → .*a certificate with its key", alert="Fault")
    def test_a_renewal_without_its_key(self):
        self.begin()
        self.fleet.cluster("renew", "--days", "700")
        self.install("client.crt")
        yield
        days = (self.metrics("m1")['leasehold_attached_certificate_not_after_seconds{machine="a"}'] - time.time()) / DAY
        self.assertLess(days, 366)
        self.install("client.key")

    @fault("expiring-certificate", "expires in .* → .*leasehold cluster renew", alert="AttachedCertificateExpires")
    def test_a_certificate_in_its_last_days(self):
        self.begin()
        end = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 3 * DAY))
        forge = Forge(self.fleet.authority, self.space / "forge")
        for file, source in zip(("client.crt", "client.key"), forge.issue("a", end=end)):
            replace(self.space / "a" / file, source)
        remedy = yield
        self.fleet.cluster(*self.typed(remedy, "leasehold cluster renew")[2:])
        self.install("client.crt", "client.key")

    @fault("different-revocations", "on m3 differs from the newer one.* → copy the authority's ca.crl")
    def test_a_member_has_an_older_list(self):
        own = shutil.copy(self.fleet.folder / "m3/ca.crl", self.space / "own.crl")
        self.edit("m3", "${CONFIG_DIR}/ca.crl", str(own))
        self.begin()
        self.fleet.cluster("attach", "lost")
        self.revoke(self.fleet.folder / "lost/client.crt")
        yield
        replace(own, self.fleet.folder / "authority/ca.crl")


if __name__ == "__main__":
    unittest.main()
