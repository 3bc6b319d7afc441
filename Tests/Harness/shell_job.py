"""A command as the job of a shell, with or without a terminal."""

import contextlib
import os
import pty
import shlex
import signal
import sys
from pathlib import Path

from harness import run, spawn, tail, wait_until
from processes import CRASH_SIGNALS, note_crash

PROGRAMS = [sys.executable, "-SI", str(Path(__file__).with_name("signal_programs.py"))]
TOOL = shlex.join([*PROGRAMS, "tool"])


class ShellJob:
    def __init__(self, folder, command, has_terminal=False, environment=None):
        self.folder = folder
        self.log = folder / "log"
        self.has_terminal = has_terminal
        self._command = command
        folder.mkdir(exist_ok=True)
        if has_terminal:
            self._input, inner = pty.openpty()
        else:
            inner, self._input = os.pipe()
        session = ["setsid", "--ctty"] if has_terminal else ["setsid"]
        self._shell = spawn(
            [*session, *PROGRAMS, "shell", *command], self.log, stdin=inner, cwd=folder, env=os.environ | (environment or {}))
        os.close(inner)

    def read(self, name):
        path = self.folder / name
        return path.read_text(errors="backslashreplace").strip() if path.exists() else ""

    def await_file(self, name, seconds=30):
        return wait_until(lambda: self.read(name), f"the file {name} of {self.folder.name}", seconds, log=self.log)

    def signal(self, number):
        os.kill(int(self.read("job.pid")), number)

    def signal_group(self, number):
        os.killpg(int(self.read("job.pid")), number)

    def processes(self):
        """The job and its descendants, each parent before its children."""
        pairs = [line.split() for line in run("ps", "-eo", "pid=,ppid=").stdout.splitlines()]
        found = [int(self.read("job.pid"))]
        for process in found:
            found += [int(child) for child, parent in pairs if int(parent) == process]
        return found

    def signal_all(self, number):
        """Signals one process after the other, as systemd stops a unit."""
        for process in self.processes():
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, number)

    def type(self, keys):
        os.write(self._input, keys)

    def interrupt(self):
        if self.has_terminal:
            self.type(b"\x03")
        else:
            self.signal_group(signal.SIGINT)

    def finish_tools(self):
        (self.folder / "finish").touch()

    def stop(self):
        self.finish_tools()
        if self.read("job.pid") and not self.read("status"):
            with contextlib.suppress(ProcessLookupError):
                self.signal_group(signal.SIGKILL)
        self._shell.kill()
        self._shell.wait()
        os.close(self._input)
        for number in CRASH_SIGNALS:
            if self.read("status") == number.name:
                note_crash(self._command, number, tail(self.log))
