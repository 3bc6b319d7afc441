"""PyPI's client for Python, `etcd3` 0.12.0, unmodified: keys, transactions, leases, watches, locks, members, snapshots, alarms
and users, over mutual TLS, on Debian's etcd and on Leasehold. The client must get the same results from both.

The package is installed into the tests' cache folder if it is missing. The suite is skipped if the package index cannot be
reached."""

import json
import unittest
from pathlib import Path

from etcdctl_sides import PROGRAMS, Side
from harness import PKI, Workspace, run, tail
from pypi import installed

# The last versions with which this client works.
PACKAGES = ["etcd3==0.12.0", "protobuf==3.20.3", "tenacity==6.3.1"]
PYTHON = "/usr/bin/python3"
PROGRAM = Path(__file__).with_name("python_etcd3.py")
AREAS = {
    "keys_and_values", "compaction", "transactions", "leases", "watches", "locks", "members", "maintenance", "alarms",
    "users"}


class PythonClient(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        packages = installed(PACKAGES)
        space = Workspace()
        cls.addClassCleanup(space.close)
        pki = PKI(space / "pki")
        # If no space is used up, an alarm that was raised manually would end automatically.
        flags = {"leasehold": ["--quota-alarm-manual"]}
        sides = [Side(program, space, pki, tls=True, flags=flags).start() for program in PROGRAMS]
        cls.seen = {}
        for side in sides:
            options = {
                "port": side.members[0].port, "ca": str(pki.authority), "key": str(pki.key("operator")),
                "certificate": str(pki.certificate("operator")), "folder": str(side.folder),
                "is_control": side.program == "etcd"}
            done = run(PYTHON, PROGRAM, json.dumps(options), timeout=300, environment={
                "PYTHONPATH": str(packages), "GRPC_VERBOSITY": "NONE"})
            if done.returncode != 0:
                raise AssertionError(f"{side.program}: {done.stderr}\n{tail(side.members[0].log)}")
            cls.seen[side.program] = json.loads(done.stdout.splitlines()[-1])

    def test_every_area_is_the_same_to_it(self):
        theirs, ours = (self.seen[program] for program in PROGRAMS)
        self.assertEqual(set(ours), AREAS)
        for area in sorted(AREAS):
            with self.subTest(area):
                self.assertNotIsInstance(theirs[area], dict, theirs[area])
                self.assertNotIsInstance(ours[area], dict, ours[area])
                self.assertEqual(theirs[area], ours[area])

    def test_users(self):
        self.assertEqual(self.seen["leasehold"]["users"][:2], ["1", "2"])


if __name__ == "__main__":
    unittest.main()
