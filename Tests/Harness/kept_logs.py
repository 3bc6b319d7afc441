"""Keeps the logs of each failed test in a folder below TEST_LOGS.

A workspace may be removed before its test fails. So the ends of its logs stay in memory until the test is over."""

import fcntl
import os
import re
import shutil
import tempfile
from pathlib import Path

DEFAULT_FOLDER = Path(__file__).resolve().parents[2] / ".build-logs"
FAILURE_FILE = "failure.txt"
MOST_LOG_BYTES = 512 << 10
MOST_TEST_BYTES = 8 << 20
MOST_KEPT_TESTS = 50
MOST_NAME_CHARACTERS = 200

# For the folder of each open workspace, the logs of the processes that were started in it.
_open = {}
# The name and the end of each log of the closed workspaces, the latest first.
_closed = []


def tail(path, lines=15):
    try:
        return "\n".join(Path(path).read_text(errors="replace").splitlines()[-lines:])
    except FileNotFoundError:
        return "(no output)"


def open_workspace(folder):
    _open[folder] = set()


def add(log):
    for folder in log.parents:
        if folder in _open:
            _open[folder].add(log)


def logs_in(folder):
    """It enters no subfolder, because a test may have mounted a disk there that hangs."""
    return sorted(filter(os.path.isfile, {*folder.glob("*.log"), *_open[folder]}))


def close_workspace(folder):
    _closed[:] = _bounded(_ends_in(folder) + _closed)
    del _open[folder]


def forget_closed_workspaces():
    _closed.clear()


def _portable(name):
    """The upload of a workflow refuses names with some characters."""
    return re.sub(r"[^A-Za-z0-9_.-]+", "-", name).strip("-")[:MOST_NAME_CHARACTERS]


def _end_of(log, most_bytes):
    try:
        with open(log, "rb") as file:
            start = file.seek(max(0, log.stat().st_size - most_bytes))
            notice = f"({start} bytes are left out)\n" if start else ""
            return notice.encode() + file.read(most_bytes)
    except OSError as error:
        return f"(this log cannot be read: {error})\n".encode()


def _ends_in(folder):
    logs = logs_in(folder)
    # The further share leaves room for the notices.
    most_bytes = min(MOST_LOG_BYTES, MOST_TEST_BYTES // (len(logs) + 1))
    return [(Path(folder.name, _portable(str(log.relative_to(folder)))), _end_of(log, most_bytes)) for log in logs]


def _bounded(ends):
    room_bytes = MOST_TEST_BYTES
    for name, content in ends:
        if len(content) <= room_bytes:
            room_bytes -= len(content)
            yield name, content


def new_folder(test_name):
    """Creates a failed test's folder, and removes the oldest ones. A second failure of the same test gets another folder."""
    parent = Path(os.environ.get("TEST_LOGS") or DEFAULT_FOLDER).absolute()
    parent.mkdir(parents=True, exist_ok=True)
    with open(parent / ".lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        latest_first = sorted(parent.glob(f"*/{FAILURE_FILE}"), key=os.path.getmtime, reverse=True)
        for failure in latest_first[MOST_KEPT_TESTS - 1:]:
            shutil.rmtree(failure.parent)
    folder = Path(tempfile.mkdtemp(prefix=f"{_portable(test_name)}-", dir=parent))
    folder.chmod(0o755)
    return folder


def write(folder, failure):
    """Writes the text of the failure, and the logs as they are now."""
    ends = [(FAILURE_FILE, failure.encode(errors="backslashreplace")[:MOST_LOG_BYTES])]
    for workspace in reversed(list(_open)):
        ends += _ends_in(workspace)
    for name, content in _bounded(ends + _closed):
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
