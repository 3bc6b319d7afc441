"""A block device that fails on command: a loop device on the only file of a small FUSE file system. Run as a program, this file is
that file system: `failing_device.py FOLDER STORE BAD`. Its file `disk` has the content of STORE. While the file BAD exists, writes
fail with an I/O error where they contain its bytes, and the rest of such a write arrives."""

import contextlib
import ctypes
import errno
import os
import stat
import struct
import subprocess
import sys
from pathlib import Path

from harness import run, spawn, wait_until
from privileges import has_namespaces

DISK_BYTES = 512 << 20
BLOCK_BYTES = 4096

# The kernel's protocol, version 7.31: <linux/fuse.h>.
ROOT, DISK = 1, 2
LOOKUP, FORGET, GETATTR, SETATTR, OPEN, READ, WRITE = 1, 2, 3, 4, 14, 15, 16
RELEASE, FSYNC, FLUSH, INIT, INTERRUPT, BATCH_FORGET = 18, 20, 25, 26, 36, 42
WITHOUT_ANSWER = {FORGET, INTERRUPT, BATCH_FORGET}
HEAD = struct.Struct("<IIQQIIIHH")
BIG_WRITES, DIRECT_IO = 1 << 5, 1 << 0
MOST_BYTES = 128 << 10


class DiskFile:
    """Answers the kernel's requests."""

    def __init__(self, store, bad):
        self.store, self.bad = os.open(store, os.O_RDWR), bad

    def attributes(self, node):
        mode, size = (stat.S_IFDIR | 0o755, 0) if node == ROOT else (stat.S_IFREG | 0o600, DISK_BYTES)
        return struct.pack("<6Q10I", node, size, size // 512, 0, 0, 0, 0, 0, 0, mode, 1, 0, 0, 0, BLOCK_BYTES, 0)

    def answer(self, operation, node, body):
        if operation == INIT:
            return struct.pack("<IIIIHHIIHHI7I", 7, 31, 0, BIG_WRITES, 12, 9, MOST_BYTES, 1, 0, 0, 0, *[0] * 7)
        if operation == LOOKUP and body == b"disk\0":
            return struct.pack("<QQQQII", DISK, 0, 3600, 3600, 0, 0) + self.attributes(DISK)
        if operation in (GETATTR, SETATTR):
            return struct.pack("<QII", 3600, 0, 0) + self.attributes(node)
        if operation == OPEN:
            return struct.pack("<QII", 0, DIRECT_IO, 0)
        if operation == READ:
            _, offset, size = struct.unpack_from("<QQI", body)
            return os.pread(self.store, size, offset)
        if operation == WRITE:
            _, offset, size = struct.unpack_from("<QQI", body)
            self.write(body[40:], offset)
            return struct.pack("<II", size, 0)
        if operation in (FSYNC, FLUSH, RELEASE):
            return b""
        raise OSError(errno.ENOENT if operation == LOOKUP else errno.ENOSYS, "")

    def write(self, data, offset):
        try:
            bad = self.bad.read_bytes()
        except FileNotFoundError:
            bad = None
        if not bad or bad not in data:
            os.pwrite(self.store, data, offset)
            return
        for start in range(0, len(data), BLOCK_BYTES):
            block = data[start:start + BLOCK_BYTES]
            if bad not in block:
                os.pwrite(self.store, block, offset + start)
        raise OSError(errno.EIO, "")


def serve(folder, store, bad):
    device = os.open("/dev/fuse", os.O_RDWR)
    libc = ctypes.CDLL(None, use_errno=True)
    options = f"fd={device},rootmode=40000,user_id=0,group_id=0"
    if libc.mount(b"failing-device", os.fsencode(folder), b"fuse", 6, options.encode()) != 0:       # no SUID, no devices
        sys.exit(f"mount: {os.strerror(ctypes.get_errno())}")
    disk = DiskFile(store, Path(bad))
    while True:
        try:
            request = os.read(device, MOST_BYTES + BLOCK_BYTES)
        except OSError as error:
            if error.errno == errno.ENODEV:         # unmounted
                return
            if error.errno in (errno.EINTR, errno.ENOENT):      # an interrupted request
                continue
            raise
        _, operation, unique, node, *_ = HEAD.unpack_from(request)
        try:
            code, answer = 0, disk.answer(operation, node, request[HEAD.size:])
        except OSError as error:
            code, answer = -error.errno, b""
        if operation not in WITHOUT_ANSWER:
            os.write(device, struct.pack("<IiQ", 16 + len(answer), code, unique) + answer)


class FailingDevice:
    """An ext4 file system on such a device, mounted at `folder`. Raises `Unavailable` where that is not permitted."""

    class Unavailable(Exception):
        pass

    def __init__(self, space):
        self.folder, self.bad, self.log = space / "disk", space / "bad", space / "device.log"
        self._fuse, store = space / "fuse", space / "store"
        for folder in (self.folder, self._fuse):
            folder.mkdir()
        with open(store, "wb") as file:
            file.truncate(DISK_BYTES)
        self._exits = contextlib.ExitStack()
        space.own(self)
        if not os.access("/dev/fuse", os.W_OK) or not has_namespaces():
            raise self.Unavailable("there is no /dev/fuse, or not for this user")
        server = spawn([sys.executable, __file__, self._fuse, store, self.bad], self.log)
        self._exits.callback(server.wait, 10)
        self._exits.callback(subprocess.run, ["umount", "-l", self._fuse], stderr=subprocess.DEVNULL)
        wait_until(lambda: (self._fuse / "disk").exists() or server.poll() is not None, "the device's file", log=self.log)
        self._device = self._need("losetup", "--find", "--show", self._fuse / "disk").strip()
        self._exits.callback(subprocess.run, ["losetup", "--detach", self._device])
        self._need("mkfs.ext4", "-q", "-E", "nodiscard", self._device)
        self.mount()

    def _need(self, *command):
        done = run(*command)
        if done.returncode != 0:
            raise self.Unavailable(f"{command[0]}: {done.stderr.strip()}")
        return done.stdout

    def mount(self):
        self._need("mount", self._device, self.folder)

    def unmount(self):
        """Also drops everything that the kernel has cached of the file system, as a power failure does."""
        wait_until(lambda: run("umount", self.folder).returncode == 0, "an idle file system")

    def fail(self, content):
        """From now on blocks with this content cannot be written."""
        draft = self.bad.with_suffix(".new")
        draft.write_bytes(content)
        draft.rename(self.bad)

    def recover(self):
        self.bad.unlink()

    def stop(self):
        subprocess.run(["umount", "-l", self.folder], stderr=subprocess.DEVNULL)
        self._exits.close()


if __name__ == "__main__":
    serve(*sys.argv[1:])
