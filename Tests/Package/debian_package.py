"""The package under test, and a fresh Debian to install it on."""

import atexit
import fcntl
import functools
import os
import shutil
import tempfile
from pathlib import Path

from harness import REPOSITORY, leasehold, run

PACKAGE_SECONDS = 300
DEBOOTSTRAP_SECONDS = 1_200
DOWNLOAD_SECONDS = 600
MIRROR = "http://deb.debian.org/debian"
SUITES = {12: "bookworm", 13: "trixie"}
# Beside what every Debian has.
BASE = "systemd-sysv,dbus,curl,ca-certificates"
QUICKSTART = ["ccache", "netcat-openbsd", "gcc", "python3", "etcd-client"]
# What the tests install from Debian. The machines have no network, so it is downloaded before.
OTHERS = ["nginx", "etcd-server", "libmimalloc-dev", "procps", *QUICKSTART]


@functools.cache
def built():
    """The path of the package. It is compressed little, to save time."""
    folder = Path(tempfile.mkdtemp(prefix="lh-package-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    result = run(
        REPOSITORY / "Config" / "package", folder, timeout=PACKAGE_SECONDS,
        environment={"LEASEHOLD": leasehold(), "DPKG_DEB_COMPRESSOR_LEVEL": "1"})
    if result.returncode != 0:
        raise AssertionError(f"Config/package: {result.returncode}\n{result.stdout}{result.stderr}")
    return next(folder.glob("*.deb"))


def output(*command, seconds=60, environment=None):
    """The output of a command that must succeed."""
    result = run(*command, timeout=seconds, environment=environment)
    if result.returncode != 0:
        raise AssertionError(
            f"{' '.join(map(str, command))}: {result.returncode}\n{result.stdout[-4_000:]}{result.stderr[-4_000:]}")
    return result.stdout


def released(folder, commit):
    """The package of a release, with its scripts, units and settings around the program under test, and with a version below
    all others. Returns its path in `folder`."""
    source, root = folder / "source", folder / "leasehold-0.0.1"
    source.mkdir()
    output("git", "-C", REPOSITORY, "archive", "--output", source / "files.tar", commit, "Config", "Examples")
    output("tar", "--extract", "--directory", source, "--file", source / "files.tar")
    output(source / "Config" / "package", source, seconds=PACKAGE_SECONDS,
           environment={"LEASEHOLD": os.path.abspath(leasehold()), "DPKG_DEB_COMPRESSOR_TYPE": "none"})
    output("dpkg-deb", "--raw-extract", next(source.glob("*.deb")), root)
    shutil.rmtree(source)
    control = root / "DEBIAN" / "control"
    lines = control.read_text().splitlines()
    control.write_text("".join("Version: 0.0.1\n" if line.startswith("Version:") else f"{line}\n" for line in lines))
    path = folder / f"{root.name}.deb"
    output("dpkg-deb", "--build", "-Znone", root, path, seconds=PACKAGE_SECONDS)
    shutil.rmtree(root)
    return path


def fresh_debian(release=12):
    """The folder of a Debian with systemd, on which nothing was installed. Its apt has the packages that ours needs."""
    return bootstrapped(f"debian-{release}", release, [f"--include={BASE}"], OTHERS)


@functools.cache
def slim_debian():
    """The same with only the packages of debian:12-slim."""
    return bootstrapped("debian-12-slim", 12, [], ["procps", "curl", "python3", "nginx"])


def bootstrapped(name, release, options, downloads):
    """Suites that run at once take turns, because apt refuses to run twice in one folder."""
    caches = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "leasehold-builds"
    caches.mkdir(parents=True, exist_ok=True)
    root = caches / name
    package = built()
    with open(caches / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not root.exists():
            bootstrap(root, release, options)
        download_needs(root, package, downloads)
    return root


def bootstrap(root, release, options):
    print(f"making a Debian {release} in {root}, which is kept: this takes minutes", flush=True)
    unfinished = Path(tempfile.mkdtemp(prefix=f"{root.name}.", dir=root.parent))
    output("debootstrap", "--variant=minbase", *options, SUITES[release], unfinished, MIRROR, seconds=DEBOOTSTRAP_SECONDS)
    unfinished.chmod(0o755)
    unfinished.rename(root)


def download_needs(root, package, downloads):
    copy = root / "root" / package.name
    shutil.copy(package, copy)
    try:
        output("chroot", root, "apt-get", "update", seconds=DOWNLOAD_SECONDS)
        output("chroot", root, "apt-get", "install", "--yes", "--no-install-recommends", "--download-only", f"/root/{copy.name}",
               *downloads, seconds=DOWNLOAD_SECONDS)
    finally:
        copy.unlink()
