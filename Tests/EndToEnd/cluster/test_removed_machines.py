"""`cluster remove` takes the rights of a member, and those of an attached machine if the user agrees."""

import shutil
import unittest

from certificates import serial
from fleet import MEMBERS
from fleet_site import FleetSite
from harness import leasehold
from terminal import at_terminal
from test_revocation import listed


class Removal(FleetSite):
    def revoked(self):
        return listed(self.fleet.folder / "authority")

    def expect_no_fault_of_certificates(self, places):
        self.expect_finding(places, "well", "the first to expire is")

    def test_a_member_loses_all_its_certificates(self):
        self.form()
        former = self.copy("m3")
        self.fleet.cluster("renew")
        self.fleet.start(*MEMBERS)
        self.assertTrue(self.is_let_in("m1", former, "member"))
        said = self.fleet.cluster("remove", "m3")
        folders = (former, self.fleet.folder / "m3")
        self.assertEqual({serial(folder / "member.crt") for folder in folders}, self.revoked())
        self.assertIn("Revoked 2 certificates of m3.\nCopy the new ca.crl from the folders of m1, m2 to these members.", said)
        self.expect_no_fault_of_certificates(["m1", "m2"])
        for folder in folders:
            self.expect_shut_out(folder, "member", members=["m1", "m2"])
        self.assertEqual(200, self.status("m1", "GET", "/v1/caches/c"))

    def test_an_attached_machine_loses_its_certificate_only_with_consent(self):
        self.form()
        self.fleet.start(*MEMBERS)
        self.fleet.cluster("attach", "runner")
        own = self.fleet.folder / "runner"
        command = [leasehold(), "cluster", "remove", "runner", "--dir", self.fleet.folder]
        self.assertIn("stays valid until you run", self.fleet.cluster("remove", "runner"))
        self.assertRegex(at_terminal(command, "")[1], r"(?s)stays valid until you run.*Revoke the certificates of runner\?")
        self.assertEqual(set(), self.revoked())

        twin = shutil.copytree(own, self.fleet.folder / "twin", ignore=shutil.ignore_patterns("REMOVED"))
        self.assertIn("that would also shut out twin", at_terminal(command, "y")[1])
        self.assertEqual(set(), self.revoked())
        shutil.rmtree(twin)

        code, said = at_terminal(command, "y")
        self.assertEqual((0, {serial(own / "client.crt")}), (code, self.revoked()), said)
        self.assertIn("Copy the new ca.crl", said)
        self.expect_no_fault_of_certificates(MEMBERS)
        self.expect_shut_out(own)


if __name__ == "__main__":
    unittest.main()
