"""Compiles the small C libraries of faults/ when they are needed, and finds Debian's libfaketime."""

import contextlib
import glob
import re
from pathlib import Path

from harness import run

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


def sweep_faketime():
    """Removes leftovers of libfaketime. When a process is killed, two names with its PID remain in /dev/shm, and libfaketime
    refuses to run in the next process with this PID. After thousands of tests that happens regularly."""
    for path in Path("/dev/shm").glob("*faketime_s*_*"):
        number = re.fullmatch(r"(?:sem\.)?faketime_s(?:hm|em)_(\d+)", path.name)
        if number and not Path("/proc", number.group(1)).exists():
            with contextlib.suppress(OSError):
                path.unlink()
