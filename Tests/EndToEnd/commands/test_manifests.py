"""The commands of Config/pod.yaml and Config/cluster.yaml, as plain processes. Tests/Package runs the files with a real kubelet."""

import json
import re
import time
import unittest

import cache_traffic
import yaml
from harness import REPOSITORY, Workspace, leasehold, only_in_soak, run, wait_until
from plain_pods import BLOB_MEGABYTES, Manifest, check
from prometheus_server import Prometheus, lacking_alerts
from shipped import CONFIG
from task_pages import blocks

PAGE = "docs/containers.md"
SERVER = 8090
SOCKET = "unix:/run/leasehold/api.sock"
MEMBERS = [f"leasehold-{number}" for number in range(3)]


class Pods(unittest.TestCase):
    def begin(self, section, file, hosts, secrets):
        """Issues the certificates as the page does. `secrets` has the name of the certificate in each Secret."""
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.ca = self.space / "ca"
        (commands,), _ = blocks(PAGE, section)
        issuing = "\n".join(line for line in commands.splitlines() if "leasehold pki" in line)
        check("bash", "-ec", f'leasehold() {{ "{leasehold()}" "$@"; }}; ca={self.ca}\n{issuing}')
        files = {
            secret: {key: (self.ca / path).read_text()
                     for key, path in {"ca.crt": "ca.crt", "tls.crt": f"{name}.crt", "tls.key": f"{name}.key"}.items()}
            for secret, name in secrets.items()}
        files["callback-server"] = {"callback-server": (REPOSITORY / "Examples/callback-server").read_text()}
        self.manifest = Manifest(self.space, file, hosts, files)

    def edit(self, name, old, new):
        projection = self.manifest.projections[name]
        projection.change({file: text.replace(old, new) for file, text in projection.files.items()})

    def findings(self, pod):
        done = pod.leasehold("doctor", "--json")
        found = json.loads(done.stdout)["findings"] if done.stdout else [{"mark": "fault", "text": done.stderr}]
        return [one for one in found if one["mark"] != "well"]

    def wait_until_well(self, pod):
        wait_until(lambda: not self.findings(pod), lambda: f"only ticks, not {self.findings(pod)}", 60, log=pod.log)

    def upload(self, pod, key):
        self.assertEqual(0, pod.curl(SERVER, f"/{key}", "-X", "PUT", "-d", "x").returncode)
        wait_until(lambda: key in pod.leasehold("ls").stdout, f"the entry {key}", 60, log=pod.log)

    def check_steady_uploads(self, pod):
        megabytes = 2 * BLOB_MEGABYTES
        client = cache_traffic.command("upload", f"http://{pod.address}:{SERVER}", megabytes)
        done = run(*self.manifest.network.inside, *client, timeout=120)
        self.assertEqual(cache_traffic.without_failures(megabytes), json.loads(done.stdout))
        # The last uploads may be ahead of the evictions, and `doctor` is right that the disk is then nearly full.
        wait_until(lambda: pod.leasehold("doctor").returncode == 0, lambda: pod.leasehold("doctor").stdout, log=pod.log)
        self.assertRegex(pod.leasehold("doctor").stdout, f"/data/blobs: .* of {BLOB_MEGABYTES}.0 MiB free")

    def wait_until_deleted(self, pod, key):
        """A download would be a use."""
        wait_until(lambda: not list(pod.volume("blobs").glob(f"blobs/{key}.*")), f"the deletion of {key}", 60, log=pod.log)


class OnePod(Pods):
    def setUp(self):
        self.begin("In a pod, with TLS", "pod.yaml", ["cache"], {"cache-tls": "cache"})
        self.pod = self.manifest.pod("cache", "cache-0", "cache").start().wait_until_ready()
        self.upload(self.pod, "first")

    def test_the_server_gets_its_callbacks_and_a_changed_file_is_followed(self):
        self.wait_until_well(self.pod)
        self.edit("cache", "ttl: 7d", "ttl: 7")
        wait_until(lambda: "was refused: /config/leasehold.yaml:" in str(self.findings(self.pod)), "the refusal", log=self.pod.log)
        self.assertRegex(self.pod.leasehold("show").stdout, "policy ttl +7d")
        self.edit("cache", "ttl: 7\n", "ttl: 2s\n")
        wait_until(lambda: re.search("policy ttl +2s", self.pod.leasehold("show").stdout), "the new TTL", log=self.pod.log)
        self.upload(self.pod, "unused")
        self.wait_until_deleted(self.pod, "unused")
        self.edit("cache", ":2381", ":2382")
        wait_until(lambda: "restart the service" in str(self.findings(self.pod)), "the need for a restart", log=self.pod.log)
        self.assertNotIn("is ignored", self.pod.log.read_text())

    def test_a_small_volume_takes_every_upload_and_keeps_the_used_blobs(self):
        self.check_steady_uploads(self.pod)

    def test_the_server_starts_beside_a_wrong_file_and_reports_later(self):
        self.pod.stop()
        self.edit("cache", "80GiB", "80Gi0")
        self.assertNotEqual(0, self.pod.start().processes["leasehold"].process.wait(60))
        wait_until(lambda: self.pod.curl(SERVER, "/first").returncode == 0, "the server's answer")
        self.assertEqual(0, self.pod.curl(SERVER, "/meanwhile", "-X", "PUT", "-d", "x").returncode)
        self.assertIn("see the log of Leasehold's container", self.pod.leasehold("doctor", "--api", SOCKET).stderr)
        self.pod.stop()
        self.edit("cache", "80Gi0", "80GiB")
        self.pod.start().wait_until_ready()
        wait_until(lambda: "meanwhile" in self.pod.leasehold("ls").stdout, "the entry", 60, log=self.pod.log)
        self.wait_until_well(self.pod)

    def test_other_machines_need_a_certificate(self):
        check(leasehold(), "pki", "issue", "--dir", self.ca, "--name", "runner", "--client")
        hit = [*self.manifest.network.inside, "curl", "-fsS", "--noproxy", "*", "--resolve", f"cache:7379:{self.pod.address}",
               "--cacert", self.ca / "ca.crt", "-X", "POST", "https://cache:7379/v1/caches/blobs/hit/first"]
        self.assertNotEqual(0, run(*hit).returncode)
        check(*hit, "--cert", self.ca / "runner.crt", "--key", self.ca / "runner.key")

    def test_the_annotations_lead_prometheus_to_the_data_of_every_alert(self):
        notes = self.pod.template["metadata"]["annotations"]
        self.assertEqual({"prometheus.io/scrape", "prometheus.io/port"}, set(notes))
        job = {"static_configs": [{"targets": [f"{self.pod.address}:{notes['prometheus.io/port']}"]}]}
        prometheus = self.space.own(Prometheus(self.space, {"pods": job}, prefix=self.manifest.network.inside))
        self.assertEqual(0, self.pod.leasehold("evict", "first").returncode)
        # The pod has no log, no attached machine and no revocation list.
        others = {"ReportsLost", "AttachedCertificateExpires", "RevocationListExpires"}
        wait_until(lambda: lacking_alerts(prometheus) <= others, lambda: f"data for {lacking_alerts(prometheus) - others}", 30, 0.5)


class ThreeMembers(Pods):
    def cancel(self, pod, pipeline):
        check("curl", "-fsS", "--unix-socket", pod.volume("sockets") / "api.sock", "-X", "POST",
              f"http://s/v1/pipelines/{pipeline}/cancel")

    @only_in_soak
    def test_a_small_volume_takes_every_upload_and_keeps_the_used_blobs(self):
        hosts = [f"{name}.leasehold" for name in MEMBERS]
        self.begin("Three members", "cluster.yaml", [*hosts, "blobs"], {"leasehold-member": "member", "leasehold-client": "client"})
        for name, host in zip(MEMBERS, hosts):
            self.manifest.pod("leasehold", name, host).start()
        self.check_steady_uploads(self.manifest.pod("blobs", "blobs").start().wait_until_ready())

    def test_a_roll_out_and_a_lost_volume_stop_no_expiry_and_lose_no_cancel(self):
        hosts = [f"{name}.leasehold" for name in MEMBERS]
        self.begin("Three members", "cluster.yaml", [*hosts, "blobs-a", "blobs-b"],
                   {"leasehold-member": "member", "leasehold-client": "client"})
        self.edit("leasehold", "ttl: 7d", "ttl: 8s, jitter: 0")
        members = [self.manifest.pod("leasehold", name, host).start() for name, host in zip(MEMBERS, hosts)]
        for member in members:
            member.wait_until_ready()
        old = self.manifest.pod("blobs", "blobs-a").start().wait_until_ready()
        self.upload(old, "before")
        self.wait_until_well(old)
        old.stop()
        self.cancel(members[0], "meanwhile")
        new = self.manifest.pod("blobs", "blobs-b").start().wait_until_ready()
        wait_until(lambda: "meanwhile" in new.processes["server"].text(), "the cancel", 60, log=new.log)
        self.upload(new, "after")
        self.wait_until_deleted(new, "after")
        self.wait_until_deleted(new, "before")

        lost = members[2]
        lost.stop()
        lost.lose("data")
        self.assertEqual(1, lost.start().processes["leasehold"].process.wait(60))
        remedy = re.search("Run 'leasehold (cluster replace .*?)' in the container of another", lost.log.read_text())[1]
        self.assertIn(remedy, blocks(PAGE, "Replace a member")[0][0])
        self.assertEqual(64, members[0].leasehold("cluster", "replace", MEMBERS[0]).returncode)
        done = members[0].leasehold(*remedy.split())
        self.assertEqual(0, done.returncode, done.stderr)
        lost.lose("data")
        lost.start().wait_until_ready()
        self.upload(new, f"last-{time.monotonic_ns()}")
        self.wait_until_well(lost)
        self.assertIn("all 3 members answer", lost.leasehold("doctor").stdout)


class Files(unittest.TestCase):
    def test_they_name_the_image_of_this_version(self):
        version = run(leasehold(), "--version").stdout.split()[1]
        for path in [REPOSITORY / PAGE, CONFIG / "Containerfile", *CONFIG.glob("*.yaml")]:
            self.assertLessEqual(set(re.findall(r"\bleasehold:(\d+\.[\d.]*\d)", path.read_text())), {version}, path)

    def test_no_server_waits_for_leasehold_and_readiness_shows_its_absence(self):
        self.assertNotIn("depends_on", yaml.safe_load((CONFIG / "compose.yaml").read_text())["services"]["server"])
        for name in ("pod.yaml", "cluster.yaml", "kubernetes.yaml"):
            for one in yaml.safe_load_all((CONFIG / name).read_text()):
                if one["kind"] == "Service":
                    self.assertTrue(one["spec"]["publishNotReadyAddresses"], name)
                elif one["kind"] in ("StatefulSet", "Deployment"):
                    pod = one["spec"]["template"]["spec"]
                    self.assertNotIn("leasehold", str([first["image"] for first in pod.get("initContainers", [])]), name)
                    self.assertTrue(all("readinessProbe" in container for container in pod["containers"]), name)

    def test_a_node_has_memory_for_a_million_entries(self):
        for name in ("pod.yaml", "cluster.yaml", "kubernetes.yaml"):
            (spec,) = [one["spec"]["template"]["spec"] for one in yaml.safe_load_all((CONFIG / name).read_text())
                       if one["kind"] == "StatefulSet"]
            (node,) = [one for one in spec.get("initContainers", []) + spec["containers"] if one["name"] == "leasehold"]
            self.assertEqual(["512Mi", "2Gi"], [node["resources"][kind]["memory"] for kind in ("requests", "limits")], name)


if __name__ == "__main__":
    unittest.main()
