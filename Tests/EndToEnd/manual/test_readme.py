"""Follows the README's link to a running cache for ccache, like a user who has read nothing else."""

import re
import unittest
from pathlib import Path

from booted_machine import Machine
from harness import REPOSITORY, Workspace, leasehold, needs_optimized_program, wait_until
from privileges import needs_namespaces
from task_pages import blocks
from terminal import PROMPT, Terminal

# The limit for the commands after the build. A user also needs time to read.
MOST_SECONDS = 90
# Matches the output of failed commands.
TROUBLE = re.compile(r"^.*(\berror\b|cannot|denied|not found|no such|fail).*$", re.IGNORECASE | re.MULTILINE)


def live(printed):
    """The live entries in the output of `leasehold ls`, as lists of words."""
    return [line.split() for line in printed.splitlines() if line.startswith("live ")]


def newcomer_shell(space, user, options=()):
    """A machine like this one, and a shell in a copy of the repository after a build."""
    program = Path(leasehold()).resolve()
    machine = Machine(space, options=[f"--bind-ro={REPOSITORY}:/original", f"--bind-ro={program}:/program", *options])
    machine.check("""
        mkdir -p /srv/leasehold && cp -r /original/{Config,Examples,docs,*.md} /srv/leasehold
        if getent passwd ada >/dev/null; then userdel ada; fi    # the copy has this machine's users
        useradd --no-log-init --create-home --home-dir /srv/ada --shell /bin/bash ada
        echo 'ada ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ada
        chown -R ada: /srv/leasehold
    """)
    machine.install("nginx")
    return machine, another_shell(space, machine, user)


def another_shell(space, machine, user):
    become = [] if user == "root" else ["setpriv", "--reuid", user, "--regid", user, "--init-groups", "env", "HOME=/srv/ada"]
    # The package is not compressed, to save time.
    return space.own(Terminal(space, machine.inside(
        *become, "env", "--chdir=/srv/leasehold", f"PS1={PROMPT}", "LEASEHOLD=/program", "DPKG_DEB_COMPRESSOR_TYPE=none",
        "sh", "-c", "exec bash --norc -i 2>&1")))


@needs_namespaces
@needs_optimized_program
class Newcomer(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def paste(self, shell, commands):
        printed = shell.paste(commands, MOST_SECONDS)
        self.assertEqual([], [match[0] for match in TROUBLE.finditer(printed)], printed)
        return printed

    def follow(self, user):
        (commands,), shown = blocks("docs/nginx.md", "Start with ccache")
        shell = newcomer_shell(self.space, user)[1]
        printed = self.paste(shell, commands)
        heading = shown[0].split()[:6]
        self.assertTrue(any(line.split() == heading for line in printed.splitlines()), f"no {heading} in:\n{printed}")

        # The node may hear of a request after its answer.
        ls, doctor = (next(line for line in commands.splitlines() if f"leasehold {name}" in line) for name in ("ls", "doctor"))
        wait_until(lambda: len(live(shell.paste(ls))) == 2, lambda: f"""the registration of both files ({shell.paste(
            f"{ls}; ccache --print-stats | grep remote_storage; sudo tail -n 5 /var/log/nginx/error.log")})""")
        wait_until(lambda: re.search(r"^✓", checked := shell.paste(doctor), re.MULTILINE) and "✗" not in checked,
                   lambda: f"an answer of the doctor without a fault ({shell.paste(doctor)})")
        # The janitor is running and finds the files.
        key = live(shell.paste(ls))[0][-1]
        files = "sudo find /var/cache/leasehold/ccache -type f -printf '%P\\n'"
        self.assertIn(key, shell.paste(files).split())
        shell.paste(f"sudo leasehold evict {key}")
        wait_until(lambda: key not in shell.paste(files).split(), "the deletion of an evicted entry's file")
        self.assertEqual(1, len(live(shell.paste(ls))))

    def test_the_commands_work_when_pasted_into_a_root_shell(self):
        self.follow("root")

    def test_the_commands_work_when_pasted_into_an_ordinary_shell(self):
        self.follow("ada")


if __name__ == "__main__":
    unittest.main()
