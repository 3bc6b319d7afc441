"""Whether tests may make namespaces and mounts. Being root does not tell: in an ordinary container, root may do neither."""

import functools
import os
import subprocess
import unittest

REASON = "it needs namespaces and mounts: run it as root, and in a container only with --privileged"


@functools.cache
def has_namespaces():
    probe = ["unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", "mount", "-t", "tmpfs", "probe", "/tmp"]
    return subprocess.run(probe, capture_output=True).returncode == 0


def require_namespaces():
    if not has_namespaces():
        raise unittest.SkipTest(REASON)


needs_namespaces = unittest.skipUnless(has_namespaces(), REASON)
# Root would read every folder.
WITHOUT_PRIVILEGES = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []


def on_own_disk(folder, megabytes):
    """A command that execs a program for which the folder is a small disk."""
    folder.mkdir(mode=0o700, exist_ok=True)
    return ["unshare", "--mount", "sh", "-c", f'mount -t tmpfs -o size={megabytes}M,mode=700 none {folder} && exec "$@"', "sh"]
