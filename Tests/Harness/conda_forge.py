"""Programs of conda-forge that tests use. micromamba installs them into the tests' cache folder if they are missing."""

import fcntl
import re
import shutil
import unittest

from harness import run
from pypi import cache


def installed(package):
    """The folder with this package, such as `gradle=9`. It cannot be moved, so suites that run at once take turns."""
    folder = cache() / re.sub(r"\W+", "-", package)
    finished = folder / ".finished"
    folder.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not finished.exists():
            if not shutil.which("micromamba"):
                raise unittest.SkipTest(f"{package} comes from conda-forge: install micromamba")
            if folder.exists():
                shutil.rmtree(folder)
            done = run("micromamba", "create", "-qy", "-p", folder, "--override-channels", "-c", "conda-forge", package,
                       timeout=1_200)
            if done.returncode != 0:
                raise AssertionError(f"micromamba cannot install {package}:\n{done.stdout}{done.stderr}")
            finished.touch()
    return folder
