"""A mount whose file server never answers: a FUSE file system without a server. Only one program sees it, because the janitors
of other tests would wait for it too."""

import os
import unittest

from harness import run
from privileges import require_namespaces

MOUNT = 'exec 9<>/dev/fuse; mount -icn -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0,allow_other silent "$0"; exec "$@"'


def with_silent_mount(folder):
    """The words before a command that hangs whenever it looks at this folder."""
    require_namespaces()
    if not os.access("/dev/fuse", os.W_OK):
        raise unittest.SkipTest("there is no /dev/fuse, or not for this user")
    return ["unshare", "--mount", "sh", "-ec", MOUNT, folder]


def end_silence(process, folder):
    """All calls end with an error, also the waiting ones. The mount itself may be busy, and stay."""
    run("nsenter", f"--target={process.pid}", "--mount", "umount", "-icnf", folder)
