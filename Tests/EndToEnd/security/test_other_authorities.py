"""Certificates as other authorities make them, and the years of a cluster's own: renewal, and the loss of its folder."""

import json
import shutil
import time
import unittest

from certificates import Forge, replace
from fleet import MEMBERS, checked
from fleet_site import FleetSite
from harness import PKI, Node, Sidecar, Workspace, free_port, leasehold, run, wait_until
from task_pages import blocks

HOUR = 3_600


def moment(seconds_from_now):
    return time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + seconds_from_now))


class Outside(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.pki = PKI(self.space / "pki")
        self.forge = Forge(self.pki, self.space / "forge")
        self.port = free_port()

    def start(self, *flags):
        self.node = Node(self.space, self.pki, caches=["c:ttl=1h"], extra=[
            "--sidecar-cert-file", self.pki.certificate("node"), "--sidecar-key-file", self.pki.key("node"),
            "--sidecar-trusted-ca-file", self.pki.authority, *flags])
        command = self.node.command()
        command[command.index("--sidecar-api") + 1] = f"127.0.0.1:{self.port},unix:{self.node.api_path}"
        self.node.command = lambda: command
        self.space.own(self.node).start()

    def hit(self, identity):
        """The status of a hit with this certificate; 0 if the handshake fails."""
        return int(run("curl", "-so", "/dev/null", "-w", "%{http_code}", "--cacert", self.pki.authority, "--cert", identity[0],
                       "--key", identity[1], "-X", "POST", f"https://127.0.0.1:{self.port}/v1/caches/c/hit/k").stdout)

    def findings(self, topic, *flags):
        done = run(leasehold(), "doctor", "--json", *(flags or ["--api", f"unix:{self.node.api_path}"]))
        return [one for one in json.loads(done.stdout)["findings"] if one["topic"] == topic and one["mark"] != "well"]

    def allow_operator(self):
        """The harness asks for the node's health as `operator`."""
        for file, source in zip((self.pki.certificate("operator"), self.pki.key("operator")),
                                self.forge.issue("operator", alternatives="DNS:ci.example")):
            replace(file, source)

    def test_names_limit_the_api_and_doctor_notes_an_api_without_them(self):
        self.allow_operator()
        ours, stranger = (self.forge.issue(name, alternatives=f"DNS:{name}.example") for name in ("ci", "printer"))
        self.start("--client-cert-allowed-hostname", "ci.example")
        self.assertEqual(201, self.hit(stranger))
        (note,) = self.findings("port")
        self.assertIn("--sidecar-allowed-hostname", note["remedy"])
        self.node.stop()
        self.start("--client-cert-allowed-hostname", "ci.example", "--sidecar-allowed-hostname", "ci.example")
        self.assertEqual(0, self.hit(stranger))
        self.assertEqual(204, self.hit(ours))
        self.assertEqual([], self.findings("port"))

    def test_a_certificate_without_a_common_name_is_no_user(self):
        nameless = self.forge.issue("nameless", subject="", alternatives="DNS:ci.example")
        self.start("--bcrypt-cost", "4")
        self.assertEqual(201, self.hit(nameless))
        put = ["etcdctl", *self.node.etcdctl_flags(None), "--cert", nameless[0], "--key", nameless[1], "put", "k", "v"]
        checked(*put)
        for command in (("user", "add", "root:secret"), ("user", "grant-role", "root", "root"), ("auth", "enable")):
            self.assertEqual(0, self.node.etcdctl(*command).returncode)
        self.assertNotEqual(0, run(*put).returncode)

    def test_a_short_lived_certificate_is_a_fault_only_when_its_renewal_is_overdue(self):
        self.start()
        for hours_left, marks in ((5, []), (0.5, ["fault"])):
            identity = self.forge.issue("daily", begin=moment((hours_left - 24) * HOUR), end=moment(hours_left * HOUR))
            flags = ["--api", f"https://127.0.0.1:{self.port}", "--cacert", self.pki.authority, "--cert", identity[0], "--key",
                     identity[1]]
            self.assertEqual(marks, [one["mark"] for one in self.findings("certificate", *flags)])

    def test_every_client_trusts_an_issuing_authority_without_its_root(self):
        issuer = self.forge.issuing_authority("issuer")
        below = Forge(issuer, self.space / "below")
        self.pki.authority.write_text(issuer.authority.read_text())
        for name, purpose in (("node", "peer"), ("operator", "client")):
            certificate, key = below.issue(name, purpose, alternatives="IP:127.0.0.1")
            replace(self.pki.certificate(name), certificate)
            replace(self.pki.key(name), key)
        self.node = self.space.own(Node(self.space, self.pki, extra=[
            "--cache", "c:ttl=1h", "--sidecar-api", f"127.0.0.1:{self.port}", "--sidecar-events", self.space / "e.sock",
            "--sidecar-cert-file", self.pki.certificate("node"), "--sidecar-key-file", self.pki.key("node"),
            "--sidecar-trusted-ca-file", self.pki.authority])).spawn()
        tls = ["--cacert", self.pki.authority, "--cert", self.pki.certificate("operator"), "--key", self.pki.key("operator")]
        hit = [leasehold(), "hit", "--cache", "c", "k", "--api", f"https://127.0.0.1:{self.port}", *tls]
        wait_until(lambda: run(*hit).returncode == 0, lambda: f"a hit ({run(*hit).stderr})", log=self.node.log)
        checked(leasehold(), "snapshot", "save", self.space / "s.db", "--endpoints", self.node.endpoint, *tls)
        self.space.own(Sidecar(self.space, self.pki, [self.node.endpoint])).start()


class Years(FleetSite):
    def test_check_config_finds_a_certificate_that_the_peers_would_refuse(self):
        self.form()
        folder = self.fleet.folder / "m1"
        forge = Forge(self.fleet.authority, self.space / "forge")
        own = f"IP:{self.fleet.network.address('m1')}"
        for subject, purpose, names, refusal in (
                ("m1", "peer", own, "must be member: issue it with that name, or add its name to --peer-cert-allowed-cn"),
                ("member", "server", own, "would refuse"),
                ("member", "peer", "IP:127.0.0.99", "would refuse"), ("member", "peer", own, None)):
            with self.subTest(subject=subject, purpose=purpose, names=names):
                for file, source in zip(("member.crt", "member.key"), forge.issue(subject, purpose, alternatives=names)):
                    replace(folder / file, source)
                done = run(leasehold(), "check-config", folder / "leasehold.yaml")
                self.assertEqual(1 if refusal else 0, done.returncode, done.stdout)
                self.assertIn(refusal or "are valid", done.stdout)

    def test_the_command_for_production_lasts_ten_years_and_renew_prints_the_installation(self):
        (command,), _ = blocks("docs/cluster.md", "In production")
        folder = self.space / "cluster"
        self.assertIn("Keep the whole folder", checked(leasehold(), *command.split()[1:], "--dir", folder))
        checked("openssl", "x509", "-checkend", 3640 * 24 * HOUR, "-in", folder / "m3/member.crt")
        checked(leasehold(), "cluster", "attach", "server", "--service", "--dir", folder)
        said = checked(leasehold(), "cluster", "renew", "--dir", folder)
        for name in (*MEMBERS, "server"):
            self.assertIn(f"sudo install -o leasehold -m 600 -t /etc/leasehold {folder}/{name}/*.crt {folder}/{name}/*.key", said)

    def test_a_lost_folder_is_made_again_and_no_entry_is_lost(self):
        """The steps of "When the folder is lost" in docs/cluster.md. The machines run from copies."""
        self.form()
        lost = self.fleet.folder
        self.fleet.cluster("attach", "a")
        self.copy("a")
        self.fleet.folder = shutil.copytree(lost, self.space / "machines", ignore=shutil.ignore_patterns("authority"))
        shutil.rmtree(lost)
        self.fleet.start(*MEMBERS)
        self.start("a")
        self.hit("a", "before")

        def cluster(*arguments):
            return run(leasehold(), "cluster", *arguments, "--dir", lost)

        self.assertIn("When the folder is lost", cluster("renew").stderr)
        hosts = [f"{member}={self.fleet.network.address(member)}" for member in MEMBERS]
        cluster("init", *hosts, "--cache", "blobs", "--ports", ",".join(map(str, self.fleet.ports))).check_returncode()
        for member in MEMBERS:
            shutil.copy(self.fleet.folder / member / "leasehold.yaml", lost / member)
        cluster("attach", "a").check_returncode()
        cluster("renew").check_returncode()
        for name, machine in [*((member, self.fleet.folder / member) for member in MEMBERS), ("a", self.space / "a")]:
            for file in [one for ending in ("crt", "key", "crl") for one in (lost / name).glob(f"*.{ending}")]:
                replace(machine / file.name, file)
        self.fleet.processes["m1"].stop()
        self.fleet.start("m1")
        self.hit("a", "after")
        self.assertEqual(200, self.status("m1", "GET", "/v1/caches/c/entries/before"))
        self.fleet.kill("m2")
        wait_until(lambda: cluster("replace", "m2").returncode == 0, lambda: f"the replacement ({cluster('replace', 'm2')})", 60)


if __name__ == "__main__":
    unittest.main()
