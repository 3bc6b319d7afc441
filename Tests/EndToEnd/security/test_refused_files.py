"""A reload takes no TLS files that `check-config` would refuse, but always a revocation list."""

import re
import shutil
import unittest

from certificates import Forge, handshake, replace, serial
from fleet import MEMBERS, checked
from fleet_site import FleetSite
from harness import PKI, Node, Workspace, free_port, leasehold, run, total, wait_until

REFUSAL = r"m1/member.crt.* cannot be used: .*the other members would refuse it: "


class Members(FleetSite):
    def setUp(self):
        super().setUp()
        self.form()
        self.own = self.fleet.folder / "m1"
        self.forge = Forge(self.fleet.authority, self.space / "forge")

    def issue(self, name, purpose="peer", forge=None):
        return (forge or self.forge).issue(name, purpose, "member", f"IP:{self.fleet.network.address('m1')}")

    def install(self, files):
        for name, source in zip(("member.crt", "member.key"), files):
            replace(self.own / name, source)

    def shown(self):
        """The serial numbers at the three ports of m1."""
        def at(port):
            text = run("openssl", "s_client", "-connect", f"{self.fleet.network.address('m1')}:{port}", input="").stdout
            return run("openssl", "x509", "-noout", "-serial", input=text).stdout.strip().removeprefix("serial=")
        return {at(port) for port in self.fleet.ports}

    def expect_certificate_faults(self, *patterns):
        def matches():
            texts = [text for text in self.findings("m1", "fault") if re.search(r"\.crt|\.crl", text)]
            return len(texts) == len(patterns) and all(map(re.search, patterns, texts))
        wait_until(matches, lambda: f"{patterns} in {self.findings('m1', 'fault')}", 15)

    def refusals(self, cause):
        return len(re.findall(f"changed files cannot be used.*{cause}", self.fleet.processes["m1"].text()))

    def expect_refusal(self, cause, in_force):
        self.assertEqual(1, run(leasehold(), "check-config", self.own / "leasehold.yaml").returncode)
        self.expect_certificate_faults(REFUSAL + cause)
        # Each port follows its certificate and its authorities.
        wait_until(lambda: self.refusals(cause) >= 2 * len(self.fleet.ports), "the refusal at each port")
        self.assertEqual({in_force}, self.shown())
        self.assertEqual(1, total(self.metrics("m1"), "leasehold_faults", kind="unusable-certificate"))

    def test_a_refused_set_stays_out_until_a_change_of_any_file_mends_it(self):
        self.fleet.cluster("attach", "runner")
        self.fleet.start(*MEMBERS)
        first = serial(self.own / "member.crt")
        self.install(self.issue("server-only", "server"))
        self.expect_refusal(".* may not be used as a client's", first)
        self.revoke(self.fleet.folder / "runner/client.crt")
        self.expect_shut_out(self.fleet.folder / "runner")

        issuer = self.forge.issuing_authority("issuer")
        alone = self.issue("alone", forge=Forge(issuer, self.space / "below"))
        self.install(alone)
        self.expect_refusal(".* was issued by CN ?= ?issuer", first)
        for name in reversed(MEMBERS):
            (self.space / "bundle").write_bytes(self.fleet.authority.authority.read_bytes() + issuer.authority.read_bytes())
            replace(self.fleet.folder / name / "ca.crt", self.space / "bundle")
        wait_until(lambda: self.shown() == {serial(alone[0])}, "the new certificate at each port")
        self.expect_certificate_faults()

    def test_a_bundle_without_the_members_authority_stays_out(self):
        self.fleet.start(*MEMBERS)
        replace(self.own / "ca.crt", PKI(self.space / "other").authority)
        self.expect_refusal(".* not a trusted authority", serial(self.own / "member.crt"))
        self.assertTrue(self.is_let_in("m1", self.fleet.folder / "client"))
        self.assertEqual(200, self.status("m1", "GET", "/v1/caches/c"))
        replace(self.own / "ca.crt", self.fleet.authority.authority)
        self.expect_certificate_faults()

    def test_an_attached_sidecar_takes_the_list_beside_a_damaged_certificate(self):
        self.fleet.start(*MEMBERS)
        self.attach("server", member="m2")
        self.hit("server", "k")
        (self.space / "server/client.crt").write_text("nothing\n")
        self.expect_finding(["server"], "fault", "client.crt.* cannot be used")
        self.revoke(self.own / "member.crt")
        news = (self.own / "ca.crl").read_bytes()
        wait_until(lambda: any(path.read_bytes() == news for path in (self.space / "server/data").rglob("*.crl")), "the list")
        for name in ("m2", "m3"):
            self.fleet.kill(name)
        refusal = re.escape(self.fleet.url("m1", port=0)) + ": [^;]*has been revoked"
        wait_until(lambda: re.search(refusal, self.http("server", "GET", "/health")[1]),
                   lambda: f"the refusal of m1 in {self.http('server', 'GET', '/health')}")

    def test_a_start_names_the_cause(self):
        self.fleet.start(*MEMBERS)
        self.fleet.kill("m1")
        self.install(self.issue("server-only", "server"))
        member = self.fleet.spawn("m1")
        wait_until(lambda: re.search(r"would refuse \S+/m1/member.crt: .* may not be used as a client's", member.text()),
                   "the cause in the log", 10, log=member.log)
        self.expect_certificate_faults(REFUSAL)
        wait_until(lambda: "has refused this side's certificate" in member.text(), "the others' answer", log=member.log)
        self.assertNotIn("sslError", member.text())
        self.install(self.issue("whole"))
        self.expect_certificate_faults()
        self.assertEqual(200, self.status("m1", "GET", "/v1/caches/c"))


class OneNode(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.pki = PKI(self.space / "pki")

    def test_a_command_says_that_its_certificate_is_not_for_clients(self):
        pki, address = self.pki, f"127.0.0.1:{free_port()}"
        node = Node(self.space, pki, extra=[
            "--cache=c", "--sidecar-api", address, "--sidecar-cert-file", pki.certificate("node"), "--sidecar-key-file",
            pki.key("node"), "--sidecar-trusted-ca-file", pki.authority])
        self.space.own(node.start())
        certificate, key = Forge(pki, self.space / "forge").issue("server-only", "server")
        flags = ["--api", f"https://{address}", "--cacert", pki.authority, "--cert", certificate, "--key", key]
        for command in (["hit", "k", "--cache", "c"], ["doctor"]):
            def said(command=command):
                return run(leasehold(), *command, *flags).stderr
            # A reset can overtake the alert.
            wait_until(lambda: "because it is not for clients" in said(), said, 5)

    def test_a_damaged_bundle_holds_up_no_revocation(self):
        space, pki = self.space, self.pki
        pki.make("revoke")
        bundle = shutil.copy(pki.authority, space / "bundle.crt")
        node = Node(space, pki, caches=["c"], extra=["--trusted-ca-file", bundle, "--client-crl-file", pki.folder / "ca.crl"])
        space.own(node.start())
        pki.make("issue", "--name", "runner", "--client")
        runner = (pki.certificate("runner"), pki.key("runner"))
        self.assertTrue(handshake(node.port, pki.authority, runner))
        bundle.write_text("nothing\n")
        checked(leasehold(), "pki", "revoke", "--dir", pki.folder, "--cert", runner[0])
        wait_until(lambda: not handshake(node.port, pki.authority, runner), "the refusal", 10, log=node.log)
        self.assertTrue(handshake(node.port, pki.authority, (pki.certificate("operator"), pki.key("operator"))))
        self.assertIn("no certificate in it", " ".join(run(leasehold(), "doctor", "--api", f"unix:{node.api_path}").stdout.split()))


if __name__ == "__main__":
    unittest.main()
