"""Compiles the small C libraries of faults/ when they are needed, and finds Debian's libfaketime."""

import contextlib
import glob
import re
import struct
import time
from pathlib import Path

from harness import run, wait_until

FAULTS = Path(__file__).resolve().parent / "faults"


def compiled(space, name):
    """The path of the shared library compiled from faults/NAME.c."""
    library = space / f"{name}.so"
    if not library.exists():
        result = run("cc", "-O2", "-shared", "-fPIC", "-o", library, FAULTS / f"{name}.c", "-ldl", "-lpthread")
        if result.returncode != 0:
            raise AssertionError(f"cc {name}.c: {result.stderr}")
    return library


# libfaketime reads its file at each access to a clock and allocates memory for that. The allocator accesses a clock itself when
# it releases memory, and would deadlock; so it must keep all memory.
KEEPS_MEMORY = {"MIMALLOC_ALLOW_DECOMMIT": "0", "MIMALLOC_PAGE_RESET": "0"}


def faketime_library():
    """libfaketime for programs with threads; None when it is not installed."""
    found = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    return found[0] if found else None


def days_ahead(space, days):
    """The words that run a command with a later date. Files keep getting the real one."""
    variables = {
        "LD_PRELOAD": f"{compiled(space, 'steady_timers')}:{faketime_library()}", "FAKETIME": f"{days:+}d", "NO_FAKE_STAT": 1,
        # Otherwise each wait with a monotonic deadline would end at once.
        "DONT_FAKE_MONOTONIC": 1, "FAKETIME_FORCE_MONOTONIC_FIX": 0}
    return ["env", *(f"{name}={value}" for name, value in (variables | KEEPS_MEMORY).items())]


class MovedClocks:
    """For the programs that run behind `prefix`, days pass at once: on the wall clock, and on the monotonic one."""

    def __init__(self, space):
        self._file = space / "moved-clocks"
        self._seconds = 0
        self._file.write_bytes(bytes(8))
        self.prefix = ["env", f"LD_PRELOAD={compiled(space, 'moved_clocks')}", f"MOVED_CLOCKS={self._file}"]

    def advance(self, seconds):
        self._seconds += seconds
        with open(self._file, "r+b") as file:
            file.write(struct.pack("q", self._seconds))


class WrongClock:
    """The programs that run behind `prefix` have a wall clock that is wrong for one while, which also dates the files."""

    def __init__(self, space):
        self._file = space / "wrong-clock"
        self._file.write_bytes(bytes(24))
        self.prefix = ["env", f"LD_PRELOAD={compiled(space, 'wrong_clock')}", f"WRONG_CLOCK={self._file}"]

    def step(self, seconds):
        self._write(2, seconds)
        self._write(0, self._next_tick())
        self._write(1, 2**63 - 1)

    def correct(self):
        self._write(1, self._next_tick())

    @staticmethod
    def _next_tick():
        """A time between the earlier and the later files. The kernel dates them by CLOCK_REALTIME_COARSE, which lags."""
        now, coarse_clock = time.time_ns(), 5
        wait_until(lambda: time.clock_gettime_ns(coarse_clock) > now, "the next tick")
        return now

    def _write(self, field, number):
        with open(self._file, "r+b") as file:
            file.seek(8 * field)
            file.write(struct.pack("q", number))


def sweep_faketime():
    """Removes leftovers of libfaketime. When a process is killed, two names with its PID remain in /dev/shm, and libfaketime
    refuses to run in the next process with this PID. After thousands of tests that happens regularly."""
    for path in Path("/dev/shm").glob("*faketime_s*_*"):
        number = re.fullmatch(r"(?:sem\.)?faketime_s(?:hm|em)_(\d+)", path.name)
        if number and not Path("/proc", number.group(1)).exists():
            with contextlib.suppress(OSError):
                path.unlink()
