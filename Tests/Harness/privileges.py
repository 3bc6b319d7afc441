"""Whether tests may make namespaces and mounts. Being root does not tell: in an ordinary container, root may do neither."""

import functools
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
