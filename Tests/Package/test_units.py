"""The units of the package: systemd accepts them, and the program knows their flags."""

import re
import shlex
import shutil
import unittest

from harness import REPOSITORY, Workspace, leasehold, run

UNITS = sorted((REPOSITORY / "Config" / "systemd").glob("*.service"))
PROGRAM = "/usr/bin/leasehold"
# Of systemd-analyze, in tenths: 0 is safe, 100 is dangerous.
MOST_EXPOSED = 15


class Units(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def command(self, path):
        (line,) = re.findall(r"^ExecStart=(.*)$", path.read_text().replace("\\\n", ""), re.MULTILINE)
        return shlex.split(line)

    def test_every_flag_exists(self):
        self.assertEqual(len(UNITS), 3)
        for path in UNITS:
            program, name, *arguments = self.command(path)
            self.assertEqual(program, PROGRAM)
            known = set(re.findall(r"--[a-z][a-z0-9-]*", run(leasehold(), name, "--help").stdout))
            self.assertLessEqual({word for word in arguments if word.startswith("--")}, known, path.name)

    def test_the_flags_for_all_janitors_exist(self):
        (value,) = re.findall(r"^ADOPT=(.*)$", (REPOSITORY / "Config" / "janitor.env").read_text(), re.MULTILINE)
        self.assertIn(value.split()[0], re.findall(r"--[a-z][a-z0-9-]*", run(leasehold(), "janitor", "--help").stdout))

    def test_a_sidecar_may_read_the_logs_of_debian(self):
        for path in UNITS:
            groups = re.findall(r"^SupplementaryGroups=(.*)$", path.read_text(), re.MULTILINE)
            self.assertEqual(["leasehold"] if self.command(path)[1] == "janitor" else ["adm"], groups, path.name)

    def test_no_unit_hides_the_users_who_call(self):
        for path in UNITS:
            self.assertNotRegex(path.read_text(), r"(?m)^PrivateUsers=", path.name)

    def test_systemd_accepts_them_and_finds_them_hardened(self):
        units = []
        for path in UNITS:
            # As installed: with an executable that exists, and one instance of the template.
            unit = self.space / path.name.replace("@.", "@ccache.")
            unit.write_text(path.read_text().replace(PROGRAM, shutil.which(leasehold())))
            units.append(unit)
        verified = run("systemd-analyze", "verify", "--man=no", *units, timeout=60)
        complaints = [line for line in verified.stderr.splitlines() if "leasehold" in line]
        self.assertEqual((verified.returncode, complaints), (0, []), verified.stderr)
        for unit in units:
            rated = run("systemd-analyze", "security", "--offline=true", f"--threshold={MOST_EXPOSED}", unit, timeout=60)
            self.assertEqual(rated.returncode, 0, rated.stdout[-300:])


if __name__ == "__main__":
    unittest.main()
