"""Cache servers with files on small volumes, and steady uploads for them."""

import contextlib
import errno
import itertools
import json
import os
import shutil
import threading
import time
import unittest
from pathlib import Path

from called_server import CalledServer, listing
from harness import Background, Workspace, leasehold, run, total, wait_until
from privileges import on_own_disk

DISK_MEGABYTES = 40
DISK_BYTES = DISK_MEGABYTES << 20
BLOB_BYTES = 40_960
DISK_BLOBS = DISK_BYTES // BLOB_BYTES
DAY_SECONDS = 86_400
# A minimum of 15 % holds the uploads of twenty seconds.
UPLOAD_SECONDS = 0.13
_numbers = itertools.count()


def volume(space, name):
    """A folder on a disk of its own, which every process can reach."""
    folder = space / name
    holder = space.own(Background(space, name, [*on_own_disk(folder, DISK_MEGABYTES), "sleep", "infinity"]))
    path = Path(f"/proc/{holder.process.pid}/root{folder}")
    wait_until(lambda: shutil.disk_usage(path).total == DISK_BYTES, "the mount", log=holder.log)
    return path


def leave_free(folder, share):
    """Another program fills the disk."""
    (folder / "other").unlink(missing_ok=True)
    (folder / "other").write_bytes(bytes(shutil.disk_usage(folder).free - int(DISK_BYTES * share)))


def seed(folder, count, cache="blobs", idle_seconds=DAY_SECONDS):
    """Returns the keys of new files, the oldest first."""
    keys = [f"old{next(_numbers):06}" for _ in range(count)]
    for place, key in enumerate(keys):
        file = folder / f"{key}.{cache}"
        file.write_bytes(bytes(BLOB_BYTES))
        os.utime(file, (time.time() - idle_seconds + place / count,) * 2)
    return keys


def stored(folder, cache="blobs"):
    return {file.stem for file in folder.glob(f"*.{cache}")}


class Every(threading.Thread):
    """Repeats a step until it is stopped."""

    def __init__(self, space, seconds, step):
        super().__init__(daemon=True)
        self.seconds = seconds
        self.step = step
        self.is_over = threading.Event()
        space.own(self).start()

    def run(self):
        while not self.is_over.wait(self.seconds):
            self.step()

    def stop(self):
        self.is_over.set()
        self.join()


class Store:
    """A server with a callback. An upload does not wait for room. `folders` has those caches that are not in `folder`."""

    def __init__(self, space, sidecar, socket, folder, late_seconds=0, folders=None):
        self.space = space
        self.sidecar = sidecar
        self.socket = socket
        self.folder = folder
        self.folders = folders or {}
        self.late_seconds = late_seconds
        self.kept = set()
        self.deleted_bytes = 0
        self.reports = None
        self.start()

    def start(self):
        self.server = CalledServer(self.space, self.socket, self.evict, self.list)

    def stop(self):
        if self.reports:
            self.reports.stop()
        self.server.stop()

    def list(self, cache):
        lines = []
        for file in self.folders.get(cache, self.folder).glob(f"*.{cache}"):
            with contextlib.suppress(FileNotFoundError):
                status = file.stat()
                lines.append(json.dumps({"cache": cache, "key": file.stem, "size": status.st_size, "written": status.st_mtime}))
        return listing(["\n".join(lines).encode() or b"[]"])

    def evict(self, event):
        if event["key"] in self.kept:
            return 409
        file = self.folders.get(event["cache"], self.folder) / f"{event['key']}.{event['cache']}"
        if self.late_seconds:
            with contextlib.suppress(FileNotFoundError):
                timer = threading.Timer(self.late_seconds, self.release, [file.rename(file.with_suffix(".trash"))])
                timer.daemon = True
                timer.start()
        else:
            self.release(file)
        return 204

    def release(self, file):
        with contextlib.suppress(FileNotFoundError):
            file.unlink()
            self.deleted_bytes += BLOB_BYTES

    def report_disk(self, caches=("blobs",), counts_deletions=False):
        def report():
            for cache in caches:
                disk = {"cache": cache, "free": shutil.disk_usage(self.folder).free, "total": DISK_BYTES}
                if counts_deletions:
                    disk["deleted"] = self.deleted_bytes
                self.sidecar.call("POST", f"/v1/ack?name=callback-{cache}", {"op": "stat", "disk": disk})

        self.reports = Every(self.space, 1, report)

    def upload(self, cache="blobs"):
        """Returns whether the blob has found room."""
        file = self.folder / f"new{next(_numbers):06}.{cache}"
        try:
            file.write_bytes(bytes(BLOB_BYTES))
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
            file.unlink(missing_ok=True)
            return False
        status, answer = self.sidecar.call("POST", f"/v1/caches/{cache}/entries", [{"key": file.stem, "size": BLOB_BYTES}])
        assert status == 200, answer
        return True


class Engine:
    """Subscribes to everything, and only acknowledges."""

    def __init__(self, space, sidecar):
        self.lines = space.own(sidecar.subscribe("engine"))
        self.lines.expect("hello")
        Every(space, 0.05, self.answer)

    def answer(self):
        self.lines.receive()
        numbers = [line["seq"] for line in self.lines.lines if line["t"] in ("evict", "cancel")]
        self.lines.lines.clear()
        if numbers:
            self.lines.send(f"ack to {max(numbers)}")


class Site(unittest.TestCase):
    """A subclass sets `node`."""

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def wait(self, condition, what, seconds=40):
        return wait_until(condition, what, seconds, log=self.node.log)

    def await_entries(self, count, cache="blobs", sidecar=None):
        sidecar = sidecar or self.node
        self.wait(lambda: len(sidecar.entries(cache, "live")) == count, lambda: f"{count} entries: {sidecar.totals(cache)}")

    def doctor(self):
        done = run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}")
        return f"{done.returncode} {' '.join(done.stdout.split())}"

    def expect_doctor(self, code, *texts, seconds=40):
        def holds():
            said = self.doctor()
            return said.startswith(f"{code} ") and all(text in said for text in texts)

        self.wait(holds, lambda: f"{code} and {texts} in {self.doctor()}", seconds)

    def alarm(self):
        return total(self.node.sidecar_metrics(), "leasehold_cache_size_alarm")

    def keep_uploading(self, upload, share=0.2):
        """Uploads more than the minimum of the disk. No upload may fail."""
        results = []
        for number in range(int(DISK_BLOBS * share)):
            results.append(upload(number))
            time.sleep(UPLOAD_SECONDS)
        self.assertEqual(0, results.count(False), f"of {len(results)} uploads; {self.doctor()}")

    def expect_full(self, folder):
        """No more blobs have gone than the minimum of 15 % and its margin need."""
        self.assertLess(shutil.disk_usage(folder).free, 0.2 * DISK_BYTES)
