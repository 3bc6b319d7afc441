"""The owner of the processes that tests start. It stops them, and finds each death by a signal that no test has asked for."""

import signal
import subprocess
import threading
from pathlib import Path

from kept_logs import tail
from patience import patient

# The last commit before a process ends waits for the disk.
STOP_SECONDS = 60
# A death by one of these is a crash, whoever has sent it.
CRASH_SIGNALS = {signal.SIGILL, signal.SIGTRAP, signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGSEGV, signal.SIGSYS}
SHOWN_COMMAND_CHARACTERS = 400

_lock = threading.Lock()
_unjudged = []
_crashes = []


class Crashed(AssertionError):
    """No stall excuses this failure."""


class Process(subprocess.Popen):
    """Its timeouts are those of an idle machine. `log`: the file that has its output."""

    def __init__(self, arguments, log=None, **options):
        super().__init__(arguments, **options)
        self.log = Path(log) if log else None
        self._expected_signals = set()
        self._starter = threading.current_thread()
        with _lock:
            _unjudged.append(self)

    def wait(self, timeout=None):
        return super().wait(timeout and patient(timeout))

    def expect_signals(self, *numbers):
        """Allows a death that the test causes in another way than by `send_signal`, `terminate` or `kill`."""
        self._expected_signals.update(numbers)

    def send_signal(self, number):
        if self.poll() is None and number not in CRASH_SIGNALS:
            self.expect_signals(number)
        super().send_signal(number)

    def stop_within(self, seconds):
        """Sends SIGTERM, and SIGKILL after exactly this time. Returns whether SIGTERM was enough."""
        self.terminate()
        try:
            super().wait(seconds)
        except subprocess.TimeoutExpired:
            self.kill()
            self.wait()
            return False
        return True

    def has_crashed(self):
        if self.returncode is None or self.returncode >= 0:
            return False
        # PR_SET_PDEATHSIG kills a process when the thread ends that has started it.
        if self.returncode == -signal.SIGKILL and not self._starter.is_alive():
            return False
        return -self.returncode not in self._expected_signals


class Service:
    """A program that may be started several times, and must end after SIGTERM. `process` is its latest start."""

    process = None

    @property
    def is_alive(self):
        return self.process is not None and self.process.poll() is None

    def kill(self):
        """Kills the process with SIGKILL and waits for its end."""
        if self.process:
            self.process.kill()
            self.process.wait()

    def stop(self):
        """Stops the process with SIGTERM, like an operator. Returns the exit code."""
        if self.process is None:
            return None
        if not self.process.stop_within(patient(STOP_SECONDS)):
            raise AssertionError(f"the process of {self.process.log.name} goes on long after SIGTERM:\n{tail(self.process.log)}")
        return self.process.returncode


def note_crash(arguments, number, output):
    """Makes the next `check_ends` fail."""
    name = next((one.name for one in signal.Signals if one == number), f"signal {number}")
    command = " ".join(map(str, arguments))[:SHOWN_COMMAND_CHARACTERS]
    with _lock:
        _crashes.append(f"a process has died of {name}: {command}\n{output}")


def run_to_end(arguments, **options):
    """Like `subprocess.run`. The caller judges the status, but cannot take a crash of `leasehold` for a refusal."""
    done = subprocess.run(arguments, **options)
    if -done.returncode in CRASH_SIGNALS and any(Path(str(word)).name.startswith("leasehold") for word in arguments):
        note_crash(arguments, -done.returncode, done.stderr or "")
    return done


def kill_all_in(folder):
    """Kills the remaining processes whose logs are in this folder."""
    with _lock:
        remaining = [process for process in _unjudged if process.log and process.log.is_relative_to(folder)]
    # The latest first, because it may run in the namespaces of an earlier one.
    for process in reversed(remaining):
        process.kill()
        process.wait(STOP_SECONDS)


def check_ends():
    """Raises `Crashed` for the crashes since the last call."""
    with _lock:
        ended = [process for process in _unjudged if process.poll() is not None]
        for process in ended:
            _unjudged.remove(process)
    for process in filter(Process.has_crashed, ended):
        output = f"the end of {process.log.name}:\n{tail(process.log)}" if process.log else ""
        note_crash(process.args, -process.returncode, output)
    with _lock:
        report = "\n".join(_crashes)
        _crashes.clear()
    if report:
        raise Crashed(report)
