"""An ext4 file system for one program, which can be frozen as `dmsetup suspend` freezes it."""

import contextlib
import os
import subprocess

from fleet import checked


class HangingDisk:
    def __init__(self, image, folder):
        """`prefix` execs a program for which the folder is this disk."""
        self._folder = folder
        folder.mkdir(mode=0o700, exist_ok=True)
        checked("mkfs.ext4", "-q", "-E", "lazy_journal_init", image, "512M")
        script = 'mount -o loop,noinit_itable "$0" "$1"; chmod 700 "$1"; rm -df "$1/lost+found"; shift; exec "$@"'
        self.prefix = ["unshare", "--mount", "sh", "-ec", script, str(image), str(folder)]

    @contextlib.contextmanager
    def frozen(self, process):
        """Every write waits in the kernel. A process of its own ends that, also if the test is killed."""
        mount = f"/proc/{process.pid}/root{self._folder}"
        if os.stat(mount).st_dev == self._folder.stat().st_dev:
            raise AssertionError(f"{mount} is not a disk of its own")
        script = "fsfreeze --freeze . && echo frozen && { read -r _; fsfreeze --unfreeze .; }"
        with subprocess.Popen(["sh", "-c", script], cwd=mount, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              start_new_session=True) as holder:
            if holder.stdout.readline() != b"frozen\n":
                raise AssertionError(f"{mount} cannot be frozen")
            yield
