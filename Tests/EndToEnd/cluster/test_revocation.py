"""A revoked machine is shut out with all its certificates, and a certificate's end is seen before it comes."""

import re
import shutil
import time
import types
import unittest

from certificates import Forge, replace, serial
from fleet import MEMBERS, checked
from fleet_site import FleetSite
from harness import leasehold, run, total, wait_until
from preloads import days_ahead
from released_data import FIFTH

REFUSAL = r"the certificate \S+/runner/client.crt is refused: it has been revoked"
ATTACHED_END = "leasehold_attached_certificate_not_after_seconds"
DAY = 86_400


def date(seconds):
    return time.strftime("%Y%m%d%H%M%SZ", time.gmtime(seconds))


def listed(authority):
    """The serial numbers that OpenSSL finds on the authority's list."""
    return set(re.findall(r"Serial Number: (\w+)", checked("openssl", "crl", "-noout", "-text", "-in", authority / "ca.crl")))


class Files(FleetSite):
    def test_an_authority_revokes_the_earlier_certificates_of_a_name_and_says_which_stay(self):
        authority, serials = self.space / "pki", {}
        checked(leasehold(), "pki", "init", "--dir", authority)
        for folder, host in (("first", "a"), ("other", "b"), ("second", "a"), ("third", "a")):
            checked(leasehold(), "pki", "issue", "--dir", authority, "--name", "node", "--server", "--host", host,
                    "--out", self.space / folder)
            serials[folder] = serial(self.space / folder / "node.crt")
        said = checked(leasehold(), "pki", "revoke", "--dir", authority, "--cert", self.space / "second/node.crt")
        self.assertEqual({serials["first"], serials["second"]}, listed(authority))
        self.assertNotIn("no record", said)
        self.assertIn("Later certificates with this name stay valid: 1.", said)
        checked(leasehold(), "pki", "revoke", "--dir", authority, "--cert", self.space / "third/node.crt")
        self.assertEqual(set(serials.values()) - {serials["other"]}, listed(authority))

    def test_any_copy_revokes_the_whole_machine_and_no_other(self):
        self.form()
        for name in ("a", "b"):
            self.fleet.cluster("attach", name, "--role", "runner")
        copies = {"a": self.copy("a") / "client.crt", "m1": self.copy("m1") / "member.crt"}
        self.fleet.cluster("renew")
        expected = set()
        for name, copy in copies.items():
            self.assertIn("is revoked (2 certificates)", self.revoke(copy))
            expected |= {serial(copy), serial(self.fleet.folder / name / copy.name)}
            self.assertEqual(expected, listed(self.fleet.folder / "authority"))

    def test_no_machine_gets_the_name_of_the_members(self):
        self.form()
        done = run(leasehold(), "cluster", "attach", "member", "--dir", self.fleet.folder)
        self.assertEqual((64, False), (done.returncode, (self.fleet.folder / "member").exists()))

    def test_a_renewal_extends_an_authority_that_would_end_first(self):
        self.form()
        before = self.copy("m1")
        refused = run(leasehold(), "cluster", "attach", "a", "--days", "4000", "--dir", self.fleet.folder)
        self.assertIn("`leasehold cluster renew` extends the authority", refused.stderr)
        self.assertIn("Extended the authority", self.fleet.cluster("renew", "--days", "4000"))
        after = self.fleet.folder / "m1"
        checked("openssl", "x509", "-in", after / "ca.crt", "-checkend", str(3_999 * DAY))
        for trusting in (before, after):
            checked("openssl", "verify", "-CAfile", trusting / "ca.crt", before / "member.crt", after / "member.crt")


class Revoked(FleetSite):
    def test_a_runner_is_shut_out_after_a_renewal_is_told_why_and_can_be_taken_back(self):
        self.form()
        stale = self.space / "stale.crl"
        shutil.copy(self.fleet.folder / "m3/ca.crl", stale)
        config = self.fleet.folder / "m3/leasehold.yaml"
        config.write_text(config.read_text().replace("${CONFIG_DIR}/ca.crl", str(stale)))
        self.fleet.start(*MEMBERS)
        self.attach("runner", "--role", "runner")
        self.hit("runner", "k")
        self.fleet.cluster("renew")
        command = re.search(r"until you run: leasehold (.*)", self.fleet.cluster("remove", "runner"))[1]
        self.assertIn("runner has been removed, and gets no new certificate", self.fleet.cluster("renew"))
        self.assertIn("(2 certificates)", checked(leasehold(), *command.split()))
        self.expect_finding(MEMBERS, "fault", "the revocation list for clients on m3 differs from the newer one")
        replace(stale, self.fleet.folder / "m3/ca.crl")
        for folder in (self.space / "runner", self.fleet.folder / "runner"):
            self.expect_shut_out(folder)
        self.expect_finding(["runner"], "fault", REFUSAL)
        self.expect_finding(["m1"], "note", "runner is refused: its certificate has been revoked")
        wait_until(lambda: re.search(REFUSAL, self.http("runner", "GET", "/health")[1]), "the reason in /health")
        self.assertNotRegex(self.machines["runner"].text(), "sslError|SSLV3|OPENSSL")
        listing = ["ls", "--api", self.fleet.url("m1"), *self.fleet.tls("runner")]
        wait_until(lambda: re.search(REFUSAL, run(leasehold(), *listing).stderr), lambda: run(leasehold(), *listing).stderr)
        former = shutil.copytree(self.fleet.folder / "runner", self.space / "former")
        self.fleet.cluster("attach", "runner")
        self.copy("runner")
        self.hit("runner", "again")
        self.assertEqual(403, self.status("runner", "POST", "/v1/pipelines/p/cancel"))
        self.expect_shut_out(former)

    def test_a_runner_says_that_it_ignores_a_list(self):
        self.form()
        self.fleet.start(*MEMBERS)
        self.attach("runner", "--role", "runner")
        self.hit("runner", "k")
        (self.space / "runner/ca.crt").unlink()
        self.fleet.cluster("attach", "other")
        command = re.search(r"until you run: leasehold (.*)", self.fleet.cluster("remove", "other"))[1]
        checked(leasehold(), *command.split())
        runner = self.machines["runner"]
        wait_until(lambda: re.search("revocation list is ignored: .*ca.crt", runner.text()), "the warning", log=runner.log)


class Expiry(FleetSite):
    def forge(self, name, subject, days_left, **options):
        authority = self.fleet.folder / "authority"
        pki = types.SimpleNamespace(authority=authority / "ca.crt", key=lambda _: authority / "ca.key")
        end = int(time.time() + days_left * DAY)
        forge = Forge(pki, self.space / name)
        return end, forge.issue(name, subject=subject, begin=date(end - 365 * DAY), end=date(end), **options)

    def install(self, files, folder, name):
        for source in reversed(files):
            replace(folder / f"{name}{source.suffix}", source)

    def test_all_machines_warn_of_the_end_of_an_attached_certificate_and_name_it_afterwards(self):
        self.form()
        self.fleet.start(*MEMBERS)
        root = self.space / "files"
        root.mkdir()
        self.attach("server", "--cache", f"c:root={root}")
        self.attach("engine", "--role", "engine")
        places = [*MEMBERS, "server", "engine"]
        end, files = self.forge("soon", "leasehold-engine:engine", 2)
        self.install(files, self.space / "engine", "client")
        self.expect_faults(places, r"engine/client.crt.* expires in")
        wait_until(lambda: total(self.metrics(*MEMBERS), ATTACHED_END, machine="engine") == end, "the end in the metrics")
        self.assertEqual(end, total(self.metrics("engine"), "leasehold_certificate_not_after_seconds",
                                    file=self.space / "engine/client.crt"))
        wait_until(lambda: '"well":false' in self.http("engine", "GET", "/v1/findings")[1], "the fault on the page")
        self.machines["engine"].stop()

        end, files = self.forge("over", "server", -1)
        self.install(files, self.space / "server", "client")
        self.machines["server"].stop()
        shutil.rmtree(self.space / "server/data")
        self.spawn("server")
        self.expect_finding(["server"], "fault", r"the certificate \S+/server/client.crt expired on \d{4}-")
        self.assertIn("client.crt expired on", self.machines["server"].text())
        self.expect_finding(MEMBERS, "fault", "server is refused: its certificate expired on")
        wait_until(lambda: total(self.metrics("m1"), ATTACHED_END, machine="server") == end, "the past end in the metrics")
        self.copy("server")
        self.hit("server", "k")

    def test_a_member_without_a_quorum_names_its_expired_certificate_and_the_end_of_a_strict_list(self):
        self.form()
        own = self.fleet.folder / "m1"
        self.install(self.forge("over", "member", -1, purpose="peer", alternatives="IP:127.0.0.2")[1], own, "member")
        config = own / "leasehold.yaml"
        config.write_text(config.read_text().replace("crl-check: listed", "crl-check: strict"))
        checked(*days_ahead(self.space, -15), leasehold(), "pki", "revoke", "--dir", self.fleet.folder / "authority", "--days", 40)
        self.fleet.start("m2", "m3")
        expired = shutil.copytree(own, self.space / "expired")
        self.fleet.cluster("renew")
        self.fleet.start("m1")
        wait_until(lambda: total(self.metrics("m1"), "leasehold_revocation_list_next_update_seconds", check="strict") > time.time(),
                   "the list's end in the metrics")
        for name in MEMBERS:
            self.fleet.kill(name)
        for file in ("member.crt", "member.key", "ca.crl"):
            shutil.copy(expired / file, own)
        self.fleet.spawn("m1")
        self.expect_faults(["m1"], "member.crt .* has expired", "the store does not answer", "m2, m3 are down")
        self.expect_finding(["m1"], "note", r"ca.crl \(revocation list for clients\) expires in")


class EarlierAuthority(FleetSite):
    def test_certificates_that_release_0_5_has_overwritten_are_refused_by_their_names(self):
        self.form()
        shutil.rmtree(self.fleet.folder)
        FIFTH.unpack("folders", self.space.path)
        for file in self.space.path.rglob("*.yaml"):
            ports = dict(zip(("2379", "2380", "7379"), self.fleet.ports))
            file.write_text(re.sub(r":(2379|2380|7379)\b", lambda found: f":{ports[found[1]]}", file.read_text()))
        self.fleet.start(*MEMBERS)
        self.start("runner")
        self.hit("runner", "k")
        said = self.revoke(self.fleet.folder / "runner/client.crt")
        self.assertIn("no record of the certificates that it issued before release 0.6", said)
        self.assertNotIn(serial(self.space / "runner/client.crt"), listed(self.fleet.folder / "authority"))
        self.fleet.cluster("attach", "runner")
        self.expect_shut_out(self.space / "runner")
        self.expect_finding(["runner"], "fault", REFUSAL)
        self.copy("runner")
        self.hit("runner", "again")
        self.assertTrue(self.is_let_in("m1", self.space / "m3", "member"))
        self.fleet.kill("m3")
        self.assertIn("no record", self.fleet.cluster("replace", "m3"))
        self.fleet.start("m3")
        self.expect_shut_out(self.space / "m3", "member")


if __name__ == "__main__":
    unittest.main()
