"""Removing the package under a real systemd keeps the caches, and leaves no unit that fails in a loop."""

import unittest

from harness import Workspace, needs_optimized_program, wait_until
from privileges import needs_namespaces
from task_pages import blocks
from test_readme import newcomer_shell

BLOB = "/var/cache/leasehold/ccache/blob"
OWN_UNITS = "/srv/ada/.config/systemd/user"


@needs_namespaces
@needs_optimized_program
class Removal(unittest.TestCase):
    def test_the_files_stay_and_the_units_of_the_program_are_disabled(self):
        space = Workspace()
        self.addCleanup(space.close)
        machine, shell = newcomer_shell(space, "ada")
        (install,), _ = blocks("docs/install.md", "Install the package")
        shell.paste(f"Config/package && {install}", 180)
        machine.check(f"echo x >{BLOB}; loginctl enable-linger ada; systemctl start user@$(id -u ada)")
        said = shell.paste("mkdir ~/own; sudo mkdir /srv/shared; leasehold watch ~/own --install --yes; "
                           "sudo leasehold watch /srv/shared --install --yes", 120)
        self.assertEqual(2, said.count("Installed and started"), said)
        self.assertIn("ConditionPathExists=/usr/bin/leasehold\n", machine.check(f"cat {OWN_UNITS}/*.service"))
        machine.check("""
            set -e
            useradd --no-log-init --create-home --home-dir /srv/absent absent
            cp -r /srv/ada/.config /srv/absent
            ln -sf /srv/absent/.config/systemd/user/*.service /srv/absent/.config/systemd/user/default.target.wants
            chown -R absent: /srv/absent
            printf '[Service]\\nExecStart=/bin/sleep 600\\n' >/etc/systemd/system/leasehold-other.service
            systemctl start leasehold-other
        """)
        (remove,), _ = blocks("docs/install.md", "Remove it, and keep the cache")
        said = shell.paste(remove, 120)
        self.assertEqual(3, said.count("Disabled /"), said)
        wait_until(lambda: machine.run("pidof leasehold").stdout == "", "the end of all its processes")
        self.assertEqual("", machine.check("find /etc/systemd /srv/*/.config -path '*.wants/leasehold-watch*'"))
        machine.check("systemctl is-active leasehold-other")
        self.assertEqual([BLOB], machine.check("find /var/cache/leasehold/ccache -mindepth 1").split())


if __name__ == "__main__":
    unittest.main()
