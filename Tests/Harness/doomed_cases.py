"""Tests that `test_verdict` gives to the runner. Most of them must fail, although all their assertions hold."""

import os
import resource
import signal
import unittest

from folder_site import Folder
from harness import Background, Node, Sidecar, Workspace, leasehold, run
from kept_logs import MOST_LOG_BYTES
from steady_use import Stalled


def setUpModule():
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    # Only the exit status must tell of a crash.
    os.environ["SWIFT_BACKTRACE"] = "enable=no"


def crash(program, number=signal.SIGILL):
    os.kill(program.process.pid, number)
    program.process.wait(30)


class Crashes(Folder):
    def test_node(self):
        crash(self.node())

    def test_sidecar(self):
        store = self.space.own(Node(self.space, None, tls=False)).start()
        crash(self.space.own(Sidecar(self.space, None, [store.endpoint], caches=["c:ttl=1h"])).start())

    def test_watch(self):
        crash(self.watch())

    def test_janitor(self):
        self.node()
        janitor = self.janitor()
        self.wait(janitor.text, "the janitor's first line")
        crash(janitor)

    def test_command(self):
        run(leasehold(), "clean", self.root, "--dry-run", "--", "sh", "-c", "kill -ILL $$", environment=self.environment)

    def test_foreign_kill_before_a_restart(self):
        crash(self.node(), signal.SIGKILL)
        self.server.kill()
        self.server.start()


class SharedNode(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        space = Workspace()
        cls.addClassCleanup(space.close)
        cls.node = space.own(Node(space, None, tls=False)).start()

    def test_node(self):
        crash(self.node)


class LongLog(unittest.TestCase):
    def test_failure_after_the_workspace_has_gone(self):
        space = Workspace()
        (space / "long?.log").write_text(3 * MOST_LOG_BYTES * "x" + "the end")
        space.close()
        self.fail("on purpose")


class Repeats(Folder):
    has_stalled = False

    def stall_once(self):
        if not self.has_stalled:
            self.has_stalled = True
            raise Stalled("on\npurpose")

    def sleeper(self):
        return Background(self.space, "sleep", ["sleep", "infinity"])

    def test_crash_in_the_first_attempt(self):
        if not self.has_stalled:
            crash(self.sleeper(), signal.SIGKILL)
        self.stall_once()

    def test_requested_deaths(self):
        self.sleeper().stop()
        self.sleeper().signal(signal.SIGKILL)
        announced = self.sleeper()
        announced.process.expect_signals(signal.SIGKILL)
        crash(announced, signal.SIGKILL)
        forgotten = self.sleeper()
        self.space.close()
        self.assertEqual(-signal.SIGKILL, forgotten.process.returncode)
        self.stall_once()
