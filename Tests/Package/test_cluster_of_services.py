"""The manual's restore and upgrade of a cluster, on three fresh Debians with a real systemd."""

import re
import unittest
from concurrent.futures import ThreadPoolExecutor

from booted_machine import Machine
from debian_package import built, fresh_debian
from fleet import MEMBERS, Namespaces
from harness import Workspace, wait_until
from privileges import needs_namespaces
from task_pages import blocks, filled, quoted
from test_fresh_debian import APT, INSTALL_SECONDS


@needs_namespaces
class ClusterOfServices(unittest.TestCase):
    def setUp(self):
        """All machines share their working directory and their backups, which saves the copying."""
        space = self.workspace()
        self.network = Namespaces(space)
        self.machines = {}
        root = fresh_debian()
        common = space / "common"
        common.mkdir()
        (common / built().name).write_bytes(built().read_bytes())
        for name in MEMBERS:
            self.machines[name] = Machine(self.workspace(), root, [f"--bind={common}:/srv", f"--bind={common}:/var/backups"])
            self.network.connect(name, self.machines[name].first_process())
            self.typed(name, f"{APT} install ./{built().name} etcd-client")
        hosts = " ".join(map(self.network.address, MEMBERS))
        said = self.typed("m1", f"leasehold cluster init {hosts} --cache blobs --service")
        self.on_each(re.findall("sudo install.*leasehold-node", said))
        self.wait_for_all()

    def workspace(self):
        space = Workspace()
        self.addCleanup(space.close)
        return space

    def typed(self, name, commands):
        return self.machines[name].check(f'set -e\ncd /srv\nsudo() {{ "$@"; }}\n{commands}', INSTALL_SECONDS)

    def on_each(self, commands):
        """Types on all members at once, because the start of the first one waits for the others."""
        with ThreadPoolExecutor() as pool:
            list(pool.map(self.typed, MEMBERS, commands))

    def wait_for(self, name, command, shown):
        def printed():
            return self.typed(name, f"{command} 2>&1 || true")

        wait_until(lambda: shown in printed(), lambda: f"{shown} on {name} in {printed()}", interval=0.3)

    def wait_for_all(self):
        for name in MEMBERS:
            self.wait_for(name, quoted("docs/upgrading.md", "leasehold doctor"), "all 3 members answer")
            self.wait_for(name, "leasehold show", "policy ttl")

    def test_it_is_restored_and_then_upgraded_member_by_member(self):
        (save, restore), _ = blocks("docs/operation.md", "Backup and restore")
        self.typed("m1", f"leasehold hit saved\n{save}leasehold hit lost")
        for commands in (quoted("docs/cluster.md", "systemctl stop"), restore):
            self.on_each([commands] * len(MEMBERS))
        self.wait_for_all()
        for name in MEMBERS:
            self.upgrade(name)
            self.typed(name, f"leasehold hit after-{name}")
        keys = re.findall(r"(?m)^live .* (\S+)$", self.typed("m3", "leasehold ls"))
        self.assertEqual(["after-m1", "after-m2", "after-m3", "saved"], keys)

    def upgrade(self, name):
        (install,), _ = blocks("docs/install.md", "Install the package")
        (check,), _ = blocks("docs/upgrading.md", "A cluster, without interruption")
        process = "systemctl show --property MainPID leasehold-node"
        before = self.typed(name, process)
        # The installed package becomes an earlier version.
        self.typed(name, "sed -i '/^Package: leasehold$/,/^$/s/^Version: .*/&~earlier/' /var/lib/dpkg/status")
        self.typed(name, install)
        self.assertNotEqual(before, self.typed(name, process))
        printed = self.typed(name, filled(check, {"10.0.0.1": self.network.address(name)}))
        self.assertRegex(printed, r"(?s)\Aok\n.*RAFT APPLIED INDEX(.*https://){3}")


if __name__ == "__main__":
    unittest.main()
