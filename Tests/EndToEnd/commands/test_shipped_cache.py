"""The settings and the nginx site of the package and of the pod lose no upload: not in a burst, not in a network namespace as
containers have one, and not while the node restarts. Only their paths and times are changed."""

import json
import os
import re
import unittest
from pathlib import Path

from harness import READY, Background, SidecarPorts, Workspace, leasehold, run, total, wait_until
from privileges import require_namespaces
from shipped import CONFIG, manifest, reported

URL = "http://127.0.0.1:8080/cache"
BURST_SECONDS = 120
HARD_MARK_BYTES = 11_250_000
# Elsewhere, these names are the signs of a database, a checkout, a tool or somebody's keys.
ODD_NAMES = [
    "meta/latest", "index/1", "metadata/a", "refs/main", "manifests/a", "node_modules/a", "x.egg-info/a", ".git/HEAD", "cas/.git",
    "pyvenv.cfg", "cas/pyvenv.cfg", "config.json", "cert.pem", ".ssh/id", "a.lock", "tmp/a", "ccache.conf",
    "lost+found/a", "cas.v2/a"]


class Container(SidecarPorts):
    """nginx and a node with a network and a disk of their own."""

    def __init__(self, space, settings, site, megabytes):
        self.space, self.node, self.starts = space, None, 0
        self.api_path, self.events_path = space / "api.sock", space / "events.sock"
        require_namespaces()
        unshare = ["unshare", "--net", "--mount"]
        (space / "disk").mkdir()
        mount = f"mount -t tmpfs -o size={megabytes}m tmpfs {space}/disk"
        holder = space.own(Background(space, "namespaces", [
            *unshare, "sh", "-ec", f"{mount}; mkdir {space}/disk/ccache; ip link set lo up; echo ready; exec sleep infinity"]))
        wait_until(lambda: "ready" in holder.text(), "the namespaces", log=holder.log)
        self.inside = [
            "nsenter", "--target", holder.process.pid, "--net", "--mount"]
        self.disk = Path(f"/proc/{holder.process.pid}/root{space}/disk")
        (space / "node.yaml").write_text(self.moved(settings))
        self.start_nginx(self.moved(site))

    def moved(self, text):
        for old, new in (
                ("/var/cache/leasehold", "/disk"), ("/var/lib/leasehold", "/disk/data"), ("/run/leasehold", ""),
                ("/var/log/nginx", "")):
            text = text.replace(old, f"{self.space}{new}")
        return text

    def start_nginx(self, site):
        """With the package's site, uploads arrive on another file system, so nginx copies them to a temporary name in the cache."""
        space = self.space
        temporary = " ".join(
            f"{kind}_temp_path {space}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (space / "nginx.conf").write_text(
            f"daemon off; master_process off; pid {space}/nginx.pid; user root;\n"
            f"events {{ }}\nhttp {{ access_log off; {temporary}\n{site}\n}}\n")
        self.nginx = space.own(Background(space, "nginx", [*self.inside, "nginx", "-e", "stderr", "-c", space / "nginx.conf"]))
        wait_until(lambda: self.status("http://127.0.0.1:8080/healthz") == "204", "nginx's start", log=self.nginx.log)

    def spawn_node(self):
        self.starts += 1
        self.node = self.space.own(Background(
            self.space, f"node-{self.starts}", [*self.inside, leasehold(), "node", "--config-file", self.space / "node.yaml"]))

    def wait_for_node(self):
        def is_ready():
            if self.node.process.poll() is not None:
                raise AssertionError(f"the node ended with {self.node.process.returncode}:\n{self.node.text()}")
            return READY in self.node.text() and self.serves()
        wait_until(is_ready, "the node's start", log=self.node.log)

    def status(self, *arguments):
        return run(*self.inside, "curl", "--silent", "--output", "/dev/null", "--write-out", "%{http_code}", *arguments).stdout

    def upload(self, keys, clients=64, size=100):
        """Begins to upload the keys of a pattern of curl. The log of the result gets the status of each upload."""
        name = "upload-" + "".join(filter(str.isalnum, keys))
        (self.space / name).write_bytes(bytes(size))
        return self.space.own(Background(self.space, name, [
            *self.inside, "curl", "--silent", "--no-progress-meter", "--parallel", "--parallel-max", clients, "--write-out",
            "%{http_code}\n", "--upload-file", self.space / name, f"{URL}/{keys}"]))

    def files(self):
        found = set()
        for folder, folders, names in os.walk(self.disk / "ccache"):
            folders[:] = [name for name in folders if name != ".leasehold-trash"]
            found |= {f"{folder}/{name}".removeprefix(f"{self.disk}/ccache/") for name in names}
        return found

    def used_bytes(self):
        """With the trash."""
        status = os.statvfs(self.disk)
        return (status.f_blocks - status.f_bfree) * status.f_frsize

    def command(self, *arguments):
        return run(leasehold(), *arguments, "--api", f"unix:{self.api_path}", timeout=BURST_SECONDS)

    def findings(self):
        return json.loads(self.command("doctor", "--json").stdout)["findings"]


class Shipped(unittest.TestCase):
    def begin(self, settings, site, megabytes=1_000):
        space = Workspace()
        self.addCleanup(space.close)
        self.site = Container(space, settings, site, megabytes)
        return self.site

    def start(self):
        self.site.spawn_node()
        self.site.wait_for_node()

    def set(self, setting):
        done = self.site.command("set", setting, "--yes")
        self.assertEqual(0, done.returncode, done.stderr)

    def assert_uploaded(self, upload, count):
        self.assertEqual(0, upload.process.wait(BURST_SECONDS), upload.text()[-500:])
        statuses = upload.text().split()
        self.assertEqual(({"201"}, count), (set(statuses), len(statuses)), self.site.nginx.text()[-2_000:])

    def check_burst_with_restart(self, per_folder, clients):
        """Twenty folders: eight while the node runs and stops, four while it is away, eight while it starts."""
        site = self.site
        self.start()
        # An entry outlives its TTL by the window under which it was last used.
        self.set("window=100ms")
        before = site.upload(f"[10-17]/[1-{per_folder}]", clients)
        wait_until(lambda: site.totals("ccache")["live"] > 0, "the first entry", log=site.node.log)
        site.node.process.terminate()
        self.assertEqual(0, site.node.process.wait(60), site.node.text())
        self.assert_uploaded(before, 8 * per_folder)
        self.assert_uploaded(site.upload(f"[18-21]/[1-{per_folder}]", clients), 4 * per_folder)
        site.spawn_node()
        self.assert_uploaded(site.upload(f"[22-29]/[1-{per_folder}]", clients), 8 * per_folder)
        site.wait_for_node()
        keys = {f"{folder}/{number}" for folder in range(10, 30) for number in range(1, per_folder + 1)}
        self.assert_known(keys)

        self.set("ttl=1s")
        wait_until(lambda: site.totals("ccache") == {"live": 0, "evicting": 0},
                   lambda: f"the eviction of all ({site.totals('ccache')})", BURST_SECONDS, log=site.node.log)
        self.assertEqual([], sorted(site.files())[:10])

    def assert_known(self, keys):
        """The files and the living entries are these, with their sizes, and the doctor finds no fault."""
        site = self.site
        self.assertEqual([], sorted(site.files() ^ keys)[:10])
        wait_until(lambda: site.totals("ccache")["live"] >= len(keys),
                   lambda: f"an entry for each of {len(keys)} files ({site.totals('ccache')})", 60, log=site.node.log)

        def wrong():
            sizes = {key: entry.get("size") for key, entry in site.entries("ccache", "live").items()}
            return sorted(sizes.items() ^ dict.fromkeys(keys, 100).items(), key=str)[:10]

        def faults():
            return [finding for finding in site.findings() if finding["mark"] == "fault"]

        wait_until(lambda: not wrong(), lambda: f"the agreement of entries and files ({wrong()})", log=site.node.log)
        wait_until(lambda: not faults(), lambda: f"an answer of the doctor without a fault ({faults()})")


class Package(Shipped):
    def test_twenty_thousand_parallel_uploads_around_a_restart_are_known_and_go(self):
        self.begin((CONFIG / "leasehold.yaml").read_text(), (CONFIG / "nginx-cache.conf").read_text())
        self.check_burst_with_restart(1_000, clients=64)

    def check_names(self, settings):
        """Returns the uploads with odd names that are left after many blobs."""
        settings = settings.replace("{free: 5%,", "{high: 10MB, free: 20%,").replace("/var/lib/leasehold", "/run/leasehold")
        site = self.begin(settings, (CONFIG / "nginx-cache.conf").read_text(), megabytes=40)
        self.start()
        for name in ODD_NAMES:
            self.assert_uploaded(site.upload(name, size=3), 1)
        for round_ in range(10):
            self.assert_uploaded(site.upload(f"cas/{round_:060}[1000-1019]", clients=2, size=256 << 10), 20)
            wait_until(lambda: site.used_bytes() <= HARD_MARK_BYTES, lambda: f"the limit ({site.used_bytes()})", log=site.node.log)
            if round_ == 4:
                site.node.stop()
                self.start()
        self.assertEqual([], [finding for finding in site.findings() if finding["mark"] == "fault"])
        return site.files() & set(ODD_NAMES)

    def test_an_upload_of_any_name_is_an_entry(self):
        self.assertEqual(set(), self.check_names((CONFIG / "leasehold.yaml").read_text()))
        self.assertEqual("403", self.site.status("--request", "PUT", "--data", "x", f"{URL}/.leasehold-trash/x"))

    def test_without_the_unit_an_upload_protects_at_most_itself(self):
        left = self.check_names(re.sub(r" *unit: uploads.*\n", "", (CONFIG / "leasehold.yaml").read_text()))
        self.assertLessEqual({"cert.pem", ".git/HEAD"}, left)
        self.assertNotIn("meta/latest", left)
        wait_until(lambda: "cert.pem" in str(self.site.findings()), "the name of a kept file", log=self.site.node.log)


class Pod(Shipped):
    def begin_pod(self, **options):
        (config,) = manifest("ConfigMap")
        return self.begin(config["data"]["node.yaml"], config["data"]["default.conf"], **options)

    def test_uploads_of_sixteen_clients_around_a_restart_are_known_and_go(self):
        self.begin_pod()
        self.check_burst_with_restart(80, clients=16)

    def test_downloads_and_probes_are_hits_and_a_deletion_ends_the_entry(self):
        site = self.begin_pod()
        self.start()
        self.assertEqual("207", site.status("--request", "PROPFIND", f"{URL}/a/"), "sccache asks this before it writes")
        self.assert_uploaded(site.upload("a/[1-3]"), 3)
        self.assert_known({"a/1", "a/2", "a/3"})

        def hits():
            return total(site.sidecar_metrics(), "leasehold_hits_total")

        for options in ([f"{URL}/a/1"], ["--head", f"{URL}/a/2"]):
            before = hits()
            self.assertEqual("200", site.status(*options))
            wait_until(lambda: hits() > before, f"a hit by {options}", log=site.node.log)
        self.assertEqual("204", site.status("--request", "DELETE", f"{URL}/a/3"))
        wait_until(lambda: set(site.entries("ccache")) == {"a/1", "a/2"}, "the end of the entry", log=site.node.log)

    def test_a_volume_that_was_filled_while_the_node_was_away_gets_room(self):
        site = self.begin_pod(megabytes=64)
        self.start()
        wait_until((site.disk / "data/node/member/wal/reserve").exists, "the node's reserve", log=site.node.log)
        site.node.stop()
        for keys, size in (("large/[1-70]", 1 << 20), ("small/[1-300]", 1 << 12)):
            site.upload(keys, clients=1, size=size).process.wait(BURST_SECONDS)
        self.assertEqual(0, os.statvfs(site.disk).f_bavail)

        def free():
            status = os.statvfs(site.disk)
            return status.f_bavail / status.f_blocks

        self.start()
        wait_until(lambda: free() >= 0.05, lambda: f"the hard mark for fresh files ({free():.0%})", 60, log=site.node.log)
        self.assertTrue(site.files(), "not more goes than is needed")
        self.assert_uploaded(site.upload("new/[1-3]"), 3)
        wait_until(lambda: site.entry("ccache", "new/3"), "the entry of a new file", log=site.node.log)


class Datagrams(Shipped):
    def warnings(self, length=None):
        """What the doctor says about the queue after nginx has reported an upload."""
        site = self.begin(reported("leasehold.yaml"), reported("nginx-cache.conf"))
        if length:
            done = run(*site.inside, "sh", "-c", f"echo {length} >/proc/sys/net/unix/max_dgram_qlen")
            if done.returncode != 0:
                self.skipTest(f"the length of the queue cannot be set here: {done.stderr}")
        self.start()
        self.assert_uploaded(site.upload("a/1"), 1)
        wait_until(lambda: site.entry("ccache", "a/1"), "the report", log=site.node.log)
        return [(finding["topic"], finding["mark"]) for finding in site.findings() if "max_dgram_qlen" in str(finding)]

    def test_the_doctor_warns_of_the_short_queue_of_a_new_namespace(self):
        self.assertEqual([("lines", "note")], self.warnings())

    def test_the_doctor_accepts_the_length_that_systemd_sets(self):
        self.assertEqual([], self.warnings(512))


if __name__ == "__main__":
    unittest.main()
