"""One package installs on Debian 12 and 13, and does the quickstart's job there, without Swift and without a checkout."""

import unittest

from booted_machine import Machine
from debian_package import QUICKSTART, built, fresh_debian
from harness import REPOSITORY, Workspace
from privileges import needs_namespaces

STEP_SECONDS = 120


@needs_namespaces
class Releases(unittest.TestCase):
    def assert_works_on(self, release):
        space = Workspace()
        self.addCleanup(space.close)
        files = [f"--bind-ro={built()}:/leasehold.deb", f"--bind-ro={REPOSITORY}/Examples:/srv/Examples"]
        machine = Machine(space, fresh_debian(release), files)
        machine.check(f"apt-get --yes --no-install-recommends install /leasehold.deb {' '.join(QUICKSTART)}", STEP_SECONDS)
        self.assertEqual("active\n", machine.check("systemctl is-active leasehold-node"))
        # The real script would install the libraries of a build, and so hide a missing dependency of the package.
        for script in ("helpers/check-linux", "install-packages"):
            machine.check(f"install -D /bin/true /srv/Config/{script}")
        machine.copy(REPOSITORY / "Config/no-proxy.bash", "/srv/Config")
        printed = machine.check("LEASEHOLD=leasehold runuser -u nobody /srv/Examples/quickstart", STEP_SECONDS)
        self.assertIn("Done. The program is /usr/bin/leasehold", printed)

    def test_debian_12(self):
        self.assert_works_on(12)

    def test_debian_13(self):
        self.assert_works_on(13)
