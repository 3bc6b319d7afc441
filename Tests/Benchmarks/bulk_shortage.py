"""A shortage that takes many small files: `watch` beside `find -delete`, and its restart on a short disk beside one `find`."""

import contextlib
import os
import shutil
import subprocess
import time
from pathlib import Path

import shortage

POLL_SECONDS = 0.005
PATIENCE_SECONDS = 300


def free(disk):
    return shutil.disk_usage(disk).free


def moment(condition):
    end = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        if time.monotonic() > end:
            raise SystemExit("the disk stays short")
        time.sleep(POLL_SECONDS)
    return time.monotonic()


def leave_free(disk, wanted_bytes):
    with open(disk / "other", "ab") as file:
        os.posix_fallocate(file.fileno(), file.tell(), free(disk) - wanted_bytes)


def seconds(*command):
    begun = time.monotonic()
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    return time.monotonic() - begun


def calls_per_file(disk, watch, log):
    """In a shortage of its own, since strace slows it. It counts all threads, until the evictions have been reported too."""
    command = ["strace", "--follow-forks", "--summary-only", "--output", log, "--attach", str(watch.pid)]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as tracer:
        tracer.stderr.readline()
        before = os.statvfs(disk).f_ffree
        leave_free(disk, shortage.MINIMUM_BYTES - shortage.TAKEN_BYTES)
        moment(lambda: free(disk) >= shortage.MINIMUM_BYTES)
        time.sleep(shortage.CALM_SECONDS)
        tracer.terminate()
    return int(log.read_text().splitlines()[-1].split()[3]) / (os.statvfs(disk).f_ffree - before)


def run(context):
    for kind in ("tmpfs", "ext4"):
        compare(context, kind)


def compare(context, kind):
    count = 100_000 if context.quick else 300_000
    place = Path(context.folder) / "bulk"
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, place)
        disk = shortage.make_disk(place, count, stack, kind)
        watch = shortage.start_watch(context, place, disk / "cache", stack)
        time.sleep(shortage.CALM_SECONDS)
        leave_free(disk, shortage.MIB)
        first = moment(lambda: free(disk) > shortage.MIB)
        freed_files = (shortage.MINIMUM_BYTES - free(disk)) / shortage.FILE_BYTES
        rate = freed_files / (moment(lambda: free(disk) >= shortage.MINIMUM_BYTES) - first)
        time.sleep(shortage.CALM_SECONDS)
        calls = calls_per_file(disk, watch, place / "calls")
        watch.terminate()
        watch.wait()
        leave_free(disk, shortage.MINIMUM_BYTES - shortage.TAKEN_BYTES)
        # Both programs find the inodes in the kernel's cache.
        seconds("find", disk / "cache", "-atime", "+7")
        walk = seconds("find", disk / "cache", "-atime", "+7")
        begun = time.monotonic()
        with subprocess.Popen(watch.args, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL) as again:
            try:
                restart = moment(lambda: free(disk) >= shortage.MINIMUM_BYTES) - begun
            finally:
                again.kill()
        before = free(disk)
        deletion = seconds("find", disk / "cache", "-type", "f", "-delete")
        peers_rate = (free(disk) - before) / shortage.FILE_BYTES / deletion
    print(f"| {count:,} files on {kind} | `watch` | `find` | ratio |\n|---|---|---|---|")
    print(f"| files a second in a shortage (goal: 0.5) | {rate:,.0f} | {peers_rate:,.0f} | {rate / peers_rate:.2f} |")
    print(f"| system calls for a file (goal: 12) | {calls:.1f} | | |")
    print(f"| from a restart until the minimum is free (goal: 3) | {restart:.1f} s | {walk:.1f} s | {restart / walk:.1f} |")
