"""Debian's programs, unpacked into the tests' cache folder. They are never installed, so they add no user and start no daemon."""

import fcntl
import re
import subprocess
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import run
from pypi import cache

KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
DOWNLOAD_SECONDS = 300


def of_this_release(packages):
    """The folder with these packages of the release that this machine has."""
    def download(folder):
        command = ["env", "-C", folder, "apt-get", "download", *packages]
        if run(*command, timeout=DOWNLOAD_SECONDS).returncode != 0:
            fetch("apt-get", "update", "-qq")
            fetch(*command)

    return unpacked("-".join(["engines", *packages]), download)


def of_unstable(packages):
    """The folder with these packages of Debian's unstable suite, and with the libraries that their present versions need."""
    def download(folder):
        options = own_apt(folder / "apt", "unstable")
        fetch("apt-get", *options, "update", "-qq", "--error-on=any")
        fetch("env", "-C", folder, "apt-get", *options, "download", *with_libraries(packages, options))

    return unpacked("-".join(["unstable", *packages]), download)


def of_debian_11(packages):
    """The folder with these packages of Debian 11, without their libraries."""
    def download(folder):
        options = own_apt(folder / "apt", "bullseye")
        fetch("apt-get", *options, "update", "-qq", "--error-on=any")
        fetch("env", "-C", folder, "apt-get", *options, "download", *packages)

    return unpacked("-".join(["bullseye", *packages]), download)


def fetch(*command):
    done = run(*command, timeout=DOWNLOAD_SECONDS)
    if done.returncode != 0:
        raise unittest.SkipTest(f"Debian's packages cannot be downloaded: {done.stderr.strip()}")
    return done.stdout


def mirror():
    """The address from which this machine gets Debian's packages."""
    question = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian", "Identifier: Packages"]
    if not fetch(*question):
        fetch("apt-get", "update", "-qq")
    addresses = fetch(*question).split()
    if not addresses:
        raise unittest.SkipTest("apt has no mirror of Debian")
    return addresses[0]


def own_apt(folder, suite):
    """Options with which apt knows only this suite, and leaves the machine's lists alone."""
    for part in ("lists/partial", "archives/partial", "parts"):
        (folder / part).mkdir(parents=True)
    (folder / "status").touch()
    (folder / "sources.list").write_text(f"deb [signed-by={KEYRING}] {mirror()} {suite} main\n")
    settings = {
        "Dir::Etc::SourceList": folder / "sources.list",
        "Dir::Etc::SourceParts": folder / "parts",
        "Dir::Etc::PreferencesParts": folder / "parts",
        "Dir::State": folder,
        "Dir::State::status": folder / "status",
        "Dir::Cache": folder,
        "Dir::Cache::pkgcache": "packages.bin",
        "APT::Default-Release": "",
    }
    return [f"--option={name}={value}" for name, value in settings.items()]


def with_libraries(packages, options):
    """The names of libraries change with their versions, so apt is asked for them."""
    found = set()
    new = set(packages)
    while new:
        found |= new
        needs = fetch("apt-cache", *options, "depends", "--important", *new)
        new = set(re.findall(r"Depends: (lib\S+)", needs)) - found
    return sorted(found)


def unpacked(name, download):
    """`download(folder)` fetches the packages. Suites that run at once take turns, so that it is called only once."""
    target = cache() / name
    target.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{target}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if target.exists():
            return target
        with tempfile.TemporaryDirectory(dir=target.parent) as fresh:
            files = Path(fresh, "files")
            files.mkdir()
            download(Path(fresh))
            with ThreadPoolExecutor() as pool:
                jobs = [pool.submit(subprocess.run, ["dpkg", "-x", package, files], check=True)
                        for package in Path(fresh).glob("*.deb")]
            for job in jobs:
                job.result()
            files.rename(target)
    return target
