"""`leasehold lock … -- sudo …`: a command that runs as another user does not accept signals from its starter, but still ends in
time. Each test has its own rules for sudo, in a mount namespace that ends with it."""

import os
import pty
import shutil
import signal
import threading
import time
import unittest
from pathlib import Path

from harness import Node, Workspace, leasehold, spawn, wait_until
from privileges import needs_namespaces

# `nobody` may run every command as root with sudo, with a separate terminal (Debian's setting) or without.
ENTER = """
mount -t tmpfs -o mode=750 tmpfs /etc/sudoers.d
echo 'nobody ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/test
chmod 440 /etc/sudoers.d/test
exec setpriv --reuid=nobody --regid=nogroup --clear-groups "$@"
"""
TTL = 12
MARGIN = 5
NAP = 0.01
# The processes whose timers and turns come one after the other until a command of sudo has ended, with some to spare.
TIMERS = 10


class Lateness(threading.Thread):
    """Measures how late this machine's timers are meanwhile."""

    def __init__(self):
        super().__init__(daemon=True)
        self._seconds, self._stopping = 0.0, threading.Event()
        self.start()

    def run(self):
        due = time.monotonic() + NAP
        while not self._stopping.wait(NAP):
            now = time.monotonic()
            self._seconds, due = max(self._seconds, now - due), now + NAP

    def stop(self):
        self._stopping.set()
        self.join()
        return self._seconds


@needs_namespaces
@unittest.skipUnless(shutil.which("sudo"), "sudo is not installed")
class Sudo(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        os.chmod(self.space.path, 0o777)
        self.server = self.space.own(Node(self.space, None, tls=False)).start()
        self.log = self.space / "log"
        self.id_file = self.space / "pid"
        self.pulse = self.space / "pulse"       # written while the command runs

    def lock(self, trap, prefix=(), **options):
        """A script that root runs for `nobody` as long as `nobody` holds the lock. `trap`: the script's reaction to a request to
        end."""
        script = f"trap '{trap}' TERM HUP INT; echo $$ >{self.id_file}; while :; do sleep 0.1; echo >{self.pulse}; done"
        command = [
            *prefix, "unshare", "-m", "--propagation", "private", "sh", "-ec", ENTER, "sh", leasehold(), "lock", "x",
            "--ttl", f"{TTL}s", "--margin", f"{MARGIN}s", "--renewal", "1s", "--", "sudo", "sh", "-c", script]
        child = spawn(command, self.log, env={**os.environ, "ETCDCTL_ENDPOINTS": self.server.endpoint}, **options)
        self.addCleanup(self.end, child)
        wait_until(lambda: self.id_file.exists() and self.id_file.read_text(), "the command's start", 30, log=self.log)
        self.process = self.id_file.read_text().strip()
        return child

    def end(self, child):
        if child.poll() is None:
            child.send_signal(signal.SIGCONT)
            child.terminate()
        if not self.has_ended():
            os.kill(int(self.process), signal.SIGKILL)
        child.wait(30)

    def has_ended(self):
        return not os.path.exists(f"/proc/{self.process}")

    def revoke(self):
        lease = self.server.etcdctl("lease", "list").stdout.split()[-1]
        self.assertEqual(self.server.etcdctl("lease", "revoke", lease).returncode, 0)

    def test_a_signal_is_passed_on(self):
        child = self.lock(f"echo asked >>{self.space}/asked; exit 5")
        child.terminate()
        self.assertEqual(child.wait(30), 5, self.log.read_text())
        self.assertEqual((self.space / "asked").read_text(), "asked\n")

    def test_a_command_that_does_not_want_to_end(self):
        """Root's process ends with the lock and with its starter."""
        for what, lose in (("lock", lambda child: self.revoke()), ("leasehold", lambda child: child.kill())):
            with self.subTest(what):
                self.id_file.unlink(missing_ok=True)
                child = self.lock(":")
                lose(child)
                wait_until(self.has_ended, f"the end of root's process, whose {what} has gone,", log=self.log)
                child.wait(30)
        self.assertNotIn("waiting for process", self.log.read_text())

    def test_while_leasehold_stands_still(self):
        """The guard uses its own clock, and leaves sudo the two seconds that it needs."""
        child = self.lock(":")
        control = Lateness()
        stopped = time.time()
        child.send_signal(signal.SIGSTOP)
        wait_until(self.has_ended, "the end of root's process", TTL, log=self.log)
        lived = self.pulse.stat().st_mtime - stopped
        self.assertLess(lived, TTL + TIMERS * control.stop(), "another may have had the lock by then")
        child.send_signal(signal.SIGCONT)
        self.assertEqual(child.wait(30), 75, self.log.read_text())

    def test_a_sudo_that_is_late_still_ends_it(self):
        """On a busy machine, sudo may take more than its two seconds."""
        child = self.lock(":")
        sudo = int(Path(f"/proc/{self.process}/stat").read_text().rpartition(")")[2].split()[1])
        child.send_signal(signal.SIGSTOP)

        def is_overdue():
            """The guard resumes sudo when it asks the command to end."""
            if "killing the processes" in self.log.read_text():
                return True
            os.kill(sudo, signal.SIGSTOP)
            return False

        wait_until(is_overdue, "the deadline", 2 * TTL, log=self.log)
        os.kill(sudo, signal.SIGCONT)
        wait_until(self.has_ended, "the end of root's process", log=self.log)
        child.send_signal(signal.SIGCONT)
        self.assertEqual(child.wait(30), 75, self.log.read_text())

    def test_a_terminal(self):
        """Ctrl-C reaches the command through the terminal, and its output is returned."""
        own, others = pty.openpty()
        self.addCleanup(os.close, own)
        child = self.lock(
            "echo interrupted; exit 6", prefix=["setsid", "--ctty", "--wait"], stdin=others, stdout=others)
        os.close(others)
        os.write(own, b"\x03")
        self.assertEqual(child.wait(30), 6, self.log.read_text())
        printed = bytearray()

        def is_there():
            """Reading fails when the terminal has nothing more to give."""
            printed.extend(os.read(own, 4096))
            return b"interrupted" in printed

        wait_until(is_there, "the command's output")


if __name__ == "__main__":
    unittest.main()
