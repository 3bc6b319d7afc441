"""A server's folder with files of Bazel and Nix, the four ways in which it is cleaned, and what an operator does to it."""

import errno
import json
import os
import time
import unittest

from bazel_client import Action
from fleet import MEMBERS, Fleet, checked
from folder_site import Watch
from harness import Background, Node, Workspace, leasehold, run, wait_until
from nix_client import StorePath
from privileges import require_namespaces

DISK_BYTES = 100 << 20
# The hard mark of this minimum is a fifth of the disk.
MIN_FREE = "40%"
POLICY = ["window=250ms", "jitter=0"]


def bazel(name, prefix="", size=20):
    """The files of an action. Its result is the last one."""
    action = Action(name, [name.encode().ljust(size)], tree=[f"{name} in a tree".encode()])
    return {prefix + key: content for key, content in (action.blobs | {action.key: action.result}).items()}


def nix(name, prefix="", size=100):
    """A store path and the one that it refers to. Its narinfo is the last file."""
    return {prefix + key: content for key, content in StorePath(name, StorePath(f"{name}-lib"), size=size).files().items()}


def put(root, files):
    for key, content in files.items():
        (root / key).parent.mkdir(parents=True, exist_ok=True)
        (root / key).write_bytes(content)
    return list(files)


def size_limit(site):
    return f"high={site.max_bytes}" if site.max_bytes else f"free={MIN_FREE}"


class Running:
    """A process that stays. `api` is its socket, and `log` its output. Unlike `start`, `spawn` waits for no janitor."""

    def faults(self, prefix=()):
        done = run(*prefix, leasehold(), "doctor", "--json", "--api", f"unix:{self.api}")
        return [one for one in json.loads(done.stdout)["findings"] if one["mark"] == "fault"] if done.stdout else [done.stderr]

    def set_ttl(self, seconds):
        checked(leasehold(), "set", f"ttl={seconds}s", "--yes", "--api", f"unix:{self.api}")

    def clean(self):
        """It does that by itself."""

    def pass_a_ttl(self, use):
        """The clock does that."""


class Watched(Running):
    def __init__(self, site, ttl):
        data = site.data
        flags = ["--ttl", f"{ttl}s", "--grace", "0s", "--unit", "uploads", "--data-dir", data, "--yes"]
        flags += ["--max-size", str(site.max_bytes)] if site.max_bytes else ["--min-free", MIN_FREE]
        flags += [word for setting in POLICY for word in ("--set", setting)]
        environment = os.environ | {"XDG_STATE_HOME": str(site.space / "state")}
        watch = site.space.own(Watch(site.space / "watch.log", [site.root, *flags], data, environment, prefix=site.prefix))
        self.spawn = watch.spawn
        self.start, self.stop, self.api, self.log = watch.start, watch.stop, watch.api_path, watch.log


class Rooted(Running):
    def __init__(self, site, ttl):
        cache = f"c:ttl={ttl}s,{','.join(POLICY)},size={size_limit(site)},root={site.root},unit=uploads,grace=0s"
        node = site.space.own(Node(site.space, None, tls=False, caches=[cache]))
        node.data, node.prefix, self.spawn = site.data, site.prefix, node.spawn
        self.start, self.stop, self.api, self.log = node.start, node.kill, node.api_path, node.log


class Attached(Running):
    def __init__(self, site, ttl):
        self.fleet = Fleet(site.space, [f"c:ttl={ttl}s,{','.join(POLICY)},size={size_limit(site)}"])
        self.fleet.network.prefixes["a"] = site.prefix
        self.fleet.start(*MEMBERS)
        self.fleet.cluster("attach", "a", f"--cache=c:root={site.root},unit=uploads,grace=0s")
        self.api = self.fleet.folder / "m1/api.sock"

    def spawn(self):
        self.fleet.start("a")
        self.log = self.fleet.processes["a"].log

    def start(self):
        self.spawn()
        wait_until(lambda: "as janitor-c@" in self.log.read_text(), "the janitor", log=self.log)

    def stop(self):
        self.fleet.kill("a")


class Cleaned:
    """`clean` goes by the times of the files, so the test sets these instead of waiting."""

    log = None

    def __init__(self, site, _):
        self.root = site.root
        self.start = self.clean
        self.stop = self.set_ttl = lambda *_: None
        self.faults = list

    def clean(self):
        done = run(leasehold(), "clean", self.root, "--unit", "uploads", "--ttl", "7d", "--min-free", MIN_FREE, "--yes", timeout=60)
        # With only new files, it stops at the hard mark.
        if done.returncode not in (0, 5):
            raise AssertionError(done.stdout + done.stderr)

    def pass_a_ttl(self, use):
        checked("find", self.root, "-type", "f", "-exec", "touch", "-d", "40 days ago", "{}", "+")
        use()


class OperatedCache(unittest.TestCase):
    """`root` is the cache, and `old` a cache that is to be copied there. `groups` lists, for each result, narinfo or plain file,
    the keys that a client needs, with the one that it asks for as the last."""

    ttl = 8
    # A size limit in place of the minimum free space, and a command that execs the keeper.
    max_bytes, prefix = None, ()

    def begin(self, keeper, disk="disk"):
        require_namespaces()
        self.disk = self.space / disk
        self.disk.mkdir(exist_ok=True)
        checked("mount", "-t", "tmpfs", "-o", f"strictatime,size={DISK_BYTES}", "leasehold-test", self.disk)
        self.addCleanup(run, "umount", "--lazy", self.disk)
        self.root, self.old, self.groups = self.disk / "c", self.disk / "old", []
        self.root.mkdir()
        self.data = self.disk / "data"
        self.keeper = keeper(self, self.ttl)
        self.keeper.start()

    def new_workspace(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def shell(self, script):
        """Files expire meanwhile, of which these programs complain."""
        done = run("bash", "-c", f"cd {self.disk}; elsewhere={self.space.path}; {script}", timeout=120, environment={"LC_ALL": "C"})
        vanished = ("No such file", "vanished", "File removed", "file changed", "previous errors")
        self.assertEqual([], [line for line in done.stderr.splitlines() if not any(words in line for words in vanished)])

    def present(self, keys):
        return [key for key in keys if (self.root / key).exists()]

    def broken(self):
        """What is offered, and lacks a file. The offer is asked for last, since it has to go first."""
        return [keys[-1] for keys in self.groups if self.present(keys[:-1]) != keys[:-1] and self.present(keys[-1:])]

    def wait(self, condition, what, seconds=30):
        return wait_until(condition, what, seconds, interval=0.3 if self.keeper.log else 1, log=self.keeper.log)

    def let_it_work(self, seconds=3):
        end = time.monotonic() + seconds
        self.wait(lambda: self.keeper.clean() or time.monotonic() > end, "the end of the pause")

    def upload(self, number):
        self.groups.append(put(self.root, (nix if number % 2 else bazel)(f"flood{number}", size=100_000)))

    def wait_for_room(self):
        self.wait(lambda: (disk := os.statvfs(self.disk)).f_bavail / disk.f_blocks >= 0.2, "the hard mark")

    # What an operator does

    def rsync_in(self):
        kilobytes = int(checked("du", "-sk", "--apparent-size", self.old).split()[0])
        copy = self.space.own(Background(self.space, "rsync", [
            "rsync", "-a", f"--bwlimit={kilobytes // 4 + 1}", f"{self.old}/", self.root]))
        self.wait(lambda: self.keeper.clean() or copy.process.poll() is not None, "the end of the copy")
        self.assertEqual(0, copy.process.returncode, copy.text())

    def cp_in(self):
        self.shell("cp -a old/. c")

    def tar_in(self):
        self.shell("tar -C old --sort=name -c . | tar -C c -x")

    def rsync_out(self):
        self.shell("rsync -a c/ $elsewhere/mirror")

    def cp_out(self):
        self.shell("cp -a c $elsewhere/copy")

    def tar_out(self):
        self.shell("tar -cf $elsewhere/backup.tar c")

    def du(self):
        self.shell("du -sh c")

    def ls(self):
        self.shell("ls -R c")

    def checksum(self):
        self.shell("find c -type f -exec sha256sum {} +")

    def mv_away_and_back(self):
        self.shell("mv c/nar c/cas .")
        self.let_it_work()
        self.shell("mv nar cas c")

    def link_in_place(self):
        """The folders go to another disk, so `mv` copies and deletes each file."""
        self.shell("mv c/nar c/cas $elsewhere")
        self.let_it_work()
        self.shell("ln -s $elsewhere/nar $elsewhere/cas c")

    def restart_on_a_full_disk(self):
        self.keeper.stop()
        with self.assertRaises(OSError) as full:
            for number in range(DISK_BYTES):
                self.upload(number)
        self.assertEqual(errno.ENOSPC, full.exception.errno)
        self.use()
        self.keeper.start()
        self.wait_for_room()

    def cluster_away(self):
        """The sidecar is restarted halfway, and so has to read the files again."""
        for member in MEMBERS:
            self.keeper.fleet.kill(member)
        for number in range(1_200):
            self.upload(number)
            if number == 700:
                self.keeper.stop()
                self.keeper.log = self.keeper.fleet.spawn("a").log
            if number % 100 == 0:
                self.use()
                self.wait_for_room()
                self.assertEqual([], self.broken())
        self.keeper.fleet.start(*MEMBERS)
