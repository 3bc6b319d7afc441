"""A machine with a real systemd and a network of its own, in a container. What is written there does not stay."""

import shutil
import unittest
from pathlib import Path

from harness import REPOSITORY, SERVERS, run, spawn, tail, wait_until

BOOT_SECONDS = 60
_ENVIRONMENT = ["env", "-i", "TERM=xterm", "HOME=/root", "PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin", "LANG=C.UTF-8"]


class Machine:
    def __init__(self, space, root="/", options=()):
        """Boots the system in the folder `root`; / is this machine with its packages. `options`: of systemd-nspawn."""
        self._log, folder = space / "machine.log", space / "machine"
        folder.mkdir()
        self._name = space.path.name
        self.process = spawn(
            ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
             REPOSITORY / "Tests" / "Harness" / "boot_machine", self._name, folder, root, *options], self._log)
        space.own(self)
        wait_until(lambda: self.first_process() or self.process.poll() is not None, "the start of systemd", log=self._log)
        # Services of the host may fail in a container. The tests look at their own.
        wait_until(self._has_booted, "the end of the boot", BOOT_SECONDS, log=self._log)

    def first_process(self):
        """The ID of the machine's systemd, a child of systemd-nspawn; None if it has not started."""
        number = self.process.pid
        for _ in range(2):
            children = run("ps", "-o", "pid=", "--ppid", number).stdout.split()
            if not children:
                return None
            number = children[0]
        return number

    def _has_booted(self):
        if self.process.poll() is not None:
            raise unittest.SkipTest(f"systemd cannot boot in a container here: {tail(self._log)}")
        return self.run("systemctl is-system-running").stdout.strip() in ("running", "degraded")

    def inside(self, *command):
        """A command line that runs the command as root of the machine."""
        return ["nsenter", "--target", self.first_process(), "--mount", "--uts", "--ipc", "--net", "--pid", "--root", "--wd",
                *_ENVIRONMENT, *command]

    def copy(self, file, path):
        """Copies a file of this machine into the other."""
        shutil.copy(file, f"/proc/{self.first_process()}/root{path}")

    def install(self, server):
        """Installs a server's packages, which are only unpacked on this machine."""
        folder = self.check("mktemp -d").strip()
        for package in (SERVERS / "packages" / server).glob("*.deb"):
            self.copy(package, folder)
        self.check(f"DEBIAN_FRONTEND=noninteractive dpkg --force-confold --install {folder}/*.deb")

    def run(self, script, seconds=60):
        """Runs a bash script as root."""
        return run(*self.inside("bash", "-c", script), timeout=seconds)

    def check(self, script, seconds=60):
        """The output of a script that must succeed."""
        result = self.run(script, seconds)
        if result.returncode != 0:
            raise AssertionError(f"{script}: {result.returncode}\n{result.stdout}{result.stderr}")
        return result.stdout

    def stop(self):
        self.process.kill()
        self.process.wait()
        # All its processes end with the first one.
        for groups in Path("/sys/fs/cgroup").glob(f"**/{self._name}"):
            wait_until(lambda: self._remove(groups), f"the end of the processes in {groups}")

    @staticmethod
    def _remove(folder):
        return run("find", folder, "-depth", "-type", "d", "-exec", "rmdir", "{}", "+").returncode == 0
