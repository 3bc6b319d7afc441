"""`doctor` names a certificate that is not valid yet, whoever has it."""

import shutil
import unittest

from certificates import Forge, replace
from fleet import MEMBERS, Fleet, checked
from fleet_site import FleetSite
from harness import leasehold, run
from preloads import days_ahead, faketime_library

FUTURE = "20480101000000Z"
EARLY = "is not valid yet: it begins at 2048-01-01"


@unittest.skipUnless(faketime_library(), "libfaketime is missing")
class EarlyCertificates(FleetSite):
    def setUp(self):
        super().setUp()
        self.fleet = Fleet(self.space, [])
        self.forge = Forge(self.fleet.authority, self.space / "forge")

    def test_a_clock_before_all_certificates(self):
        self.fleet.start(*MEMBERS)
        self.fleet.processes["m1"].stop()
        self.fleet.network.prefixes["m1"] = days_ahead(self.space, -30)
        self.fleet.spawn("m1")
        for file in ("member.crt", "ca.crt"):
            self.expect_finding(["m1"], "fault", f"{file} .* is not valid yet.* → the sidecar's clock says")
        self.assertNotIn("the first to expire", str(self.findings("m1", "well")))

    def test_renewed_files_and_clients_but_not_the_next_authority_in_a_bundle(self):
        checked(*days_ahead(self.space, 30), leasehold(), "pki", "init", "--dir", self.space / "next")
        with open(self.fleet.folder / "m1/ca.crt", "a") as bundle:
            bundle.write((self.space / "next/ca.crt").read_text())
        self.fleet.start(*MEMBERS)
        self.attach("a", member="m1")
        self.expect_faults(["m1", "a"])

        own = self.forge.issue("member", "peer", alternatives=f"IP:{self.fleet.network.address('m3')}", begin=FUTURE)
        for place, stem, pair in (("a", self.space / "a/client", self.forge.issue("a", begin=FUTURE)),
                                  ("m3", self.fleet.folder / "m3/member", own)):
            files = [stem.with_suffix(ending) for ending in (".crt", ".key")]
            formers = [shutil.copy(file, self.space / file.name) for file in files]
            for file, source in zip(files, pair):
                replace(file, source)
            self.expect_finding([place, "m2"], "fault", f"{files[0].name} .*{EARLY}")
            for file, source in zip(files, formers):
                replace(file, source)
            self.expect_faults([place, "m2"])

        for name, port in (("etcd-client", 0), ("api-client", 2)):
            certificate, key = self.forge.issue(name, begin=FUTURE)
            done = run("curl", *self.fleet.tls()[:2], "--cert", certificate, "--key", key, f"{self.fleet.url('m2', port)}/health")
            self.assertNotEqual(0, done.returncode)
            self.expect_finding(["m1"], "fault", f"{name} is refused, because its certificate {EARLY}")


if __name__ == "__main__":
    unittest.main()
