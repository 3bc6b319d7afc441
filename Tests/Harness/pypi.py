"""Packages of PyPI that tests use. They are installed into the tests' cache folder if they are missing."""

import os
import re
import shutil
import tempfile
import unittest
from pathlib import Path

from harness import run

PYTHON = "/usr/bin/python3"
UNREACHABLE = r"NewConnectionError|Temporary failure|Connection refused|timed out|ProxyError|No matching distribution|SSLError"


def cache():
    return Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "leasehold-tests"


def installed(packages):
    """The folder with these packages. Installed atomically, because several suites may run at once."""
    version = run(PYTHON, "-c", "import sys; print(sys.version_info[:2])").stdout
    target = cache() / re.sub(r"\W+", "-", " ".join(packages) + version).strip("-")
    if target.exists():
        return target
    target.parent.mkdir(parents=True, exist_ok=True)
    fresh = tempfile.mkdtemp(dir=target.parent)
    done = run(PYTHON, "-m", "pip", "install", "-q", "--retries", "1", "--target", fresh, *packages, timeout=300)
    if done.returncode != 0:
        shutil.rmtree(fresh)
        if re.search(UNREACHABLE, done.stderr):
            raise unittest.SkipTest(f"the package index cannot be reached: {done.stderr.splitlines()[-1]}")
        raise AssertionError(done.stderr)
    os.chmod(fresh, 0o755)
    try:
        os.rename(fresh, target)
    except OSError:
        shutil.rmtree(fresh)
    return target
