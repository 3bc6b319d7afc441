"""The root of an attached sidecar keeps its limits on space: on its own disk, by its own order of use, and without a cluster.

All files are fresh, so these tests judge free space by the hard mark, which is half of the minimum."""

import os
import unittest

from bazel_client import Action
from fleet import MEMBERS, Fleet, Subscriber, checked
from folder_site import needs_root
from harness import Workspace, leasehold, run, wait_until
from privileges import require_namespaces

MIB = 1 << 20
FILE_BYTES = 256 << 10


@needs_root
class Disks(unittest.TestCase):
    def begin(self, *caches):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.fleet = Fleet(self.space, caches)
        self.fleet.start(*MEMBERS)

    def disk(self, name, mebibytes):
        """Under `noatime`, only the kernel tells of a read."""
        path = self.space / f"disk-{name}"
        path.mkdir()
        require_namespaces()
        done = run("mount", "-t", "tmpfs", "-o", f"noatime,size={mebibytes}m", "leasehold-test", path)
        self.assertEqual(0, done.returncode, done.stderr)
        self.addCleanup(run, "umount", "--lazy", path)
        return path

    def attach(self, name, disk, caches=("c",), flags=()):
        """Returns the root of the first cache."""
        for cache in caches:
            (disk / cache).mkdir()
        self.fleet.cluster("attach", name, *flags, *(f"--cache={cache}:root={disk / cache}" for cache in caches))
        self.fleet.start(name)
        for cache in caches:
            self.wait(lambda cache=cache: f"as janitor-{cache}@" in self.fleet.processes[name].text(), "the janitor", name)
        return disk / caches[0]

    def wait(self, condition, what, name="a"):
        return wait_until(condition, what, 30, log=self.fleet.processes[name].log)

    def wait_for_doctor(self, name, words):
        self.wait(lambda: words in self.fleet.doctor(name), lambda: f"{words!r} in\n{self.fleet.doctor(name)}", name)

    def write(self, root, prefix, count):
        keys = [f"{prefix}{number}" for number in range(count)]
        for key in keys:
            (root / key).write_bytes(bytes(FILE_BYTES))
        return keys

    def wait_live(self, keys, cache="c"):
        for key in keys:
            self.wait(lambda key=key: self.is_live(key, cache), f"the entry {key}")

    def is_live(self, key, cache="c"):
        return (self.fleet.call("a", "GET", f"/v1/caches/{cache}/entries/{key}")[1] or {}).get("state") == "live"

    @staticmethod
    def files(root):
        return {name for name in os.listdir(root) if not name.startswith(".")}

    @staticmethod
    def free_share(disk):
        status = os.statvfs(disk)
        return status.f_bavail / status.f_blocks

    def check_used_files_stay(self, root, name="a"):
        """The used files are the oldest, and all their reads lie within the window. Returns the unused ones."""
        used, unused = self.write(root, "used", 5), []
        self.wait_live(used)
        for round_ in range(8):
            unused += self.write(root, f"unused-{round_}-", 4)
            self.wait_live(unused[-1:])
            for key in used:
                (root / key).read_bytes()
        self.wait(lambda: len(self.files(root)) * FILE_BYTES <= 5 * MIB, "the size limit", name)
        self.assertLessEqual(set(used), self.files(root))
        return unused


class OneRoot(Disks):
    def test_a_size_limit_spares_the_used_files_and_subscribers_hear_of_the_others(self):
        self.begin("c:ttl=7d,size=5MiB")
        root = self.attach("a", self.disk("a", 50))
        subscriber = Subscriber(self.space, self.fleet.events("m1"), "sub log cache=c")
        self.wait(lambda: subscriber.connections, "the subscription")
        gone = set(self.check_used_files_stay(root)) - self.files(root)
        self.wait(lambda: {event["key"] for event in subscriber.of_kind("evict")} == gone, "an event for each deletion")
        self.assertEqual({"size"}, {event["why"] for event in subscriber.of_kind("evict")})
        self.assertRegex(self.fleet.processes["a"].text(), f"deleted .* of {root} for space: unused-0-")
        self.assertNotIn("✗", self.fleet.doctor("a"))

    def test_two_caches_on_one_disk_have_one_order(self):
        self.begin("c:ttl=7d,size=free=20MiB", "d:ttl=7d,size=free=20MiB")
        disk = self.disk("a", 20)
        self.attach("a", disk, caches=("c", "d"))
        self.wait_live(self.write(disk / "d", "old", 30), cache="d")
        recent = self.write(disk / "c", "recent", 20)
        self.wait(lambda: self.free_share(disk) >= 0.5, "the hard mark")
        self.assertEqual(set(recent), self.files(disk / "c"))
        self.assertGreaterEqual(len(self.files(disk / "d")), 12)


class Downtime(Disks):
    def test_what_has_expired_while_a_temporary_sidecar_was_stopped_gets_one_more_ttl(self):
        self.begin("c:ttl=8s,window=1s,jitter=0,when-deaf=evict")
        root = self.attach("a", self.disk("a", 10), flags=["--temporary"])
        keys = self.write(root, "blob", 3)
        self.wait_live(keys)
        subscriber = Subscriber(self.space, self.fleet.events("m1"), "sub log cache=c")
        self.wait(lambda: subscriber.connections, "the subscription")
        self.fleet.processes["a"].stop()
        self.wait(lambda: len(subscriber.of_kind("evict")) == len(keys), "the end of the leases")
        self.fleet.start("a")
        self.wait_live(keys)
        self.assertEqual(set(keys), self.files(root))
        self.wait(lambda: not self.files(root), "the end of the next TTL")


class SeveralRoots(Disks):
    def test_a_shortage_deletes_only_on_the_disk_that_is_short(self):
        self.begin("c:ttl=7d,size=free=40%")
        server, small = self.attach("a", self.disk("a", 100)), self.disk("b", 10)
        runner = self.attach("b", small)
        keys = self.write(server, "blob", 40)
        self.wait_live(keys)
        self.write(runner, "blob", 36)
        self.wait(lambda: self.free_share(small) >= 0.2, "the hard mark", "b")
        self.assertGreaterEqual(len(self.files(runner)), 28)
        with open(small / "job.tmp", "wb", buffering=0) as file:
            for key in self.files(runner):
                (runner / key).unlink()
            file.write(bytes(9 * MIB))
        self.wait_for_doctor("b", "is not kept: 1.0 MiB of 10.0 MiB are free. The space is held by 9.0 MiB other files")
        self.assertEqual(set(keys), self.files(server))
        self.assertEqual(keys, [key for key in keys if self.is_live(key)])

    def test_a_size_limit_applies_to_each_root(self):
        self.begin("c:ttl=7d,size=5MiB")
        first, second = self.attach("a", self.disk("a", 50)), self.attach("b", self.disk("b", 50))
        keys = self.write(first, "first", 18)
        self.wait_live(keys)
        self.check_used_files_stay(second, "b")
        self.assertEqual(set(keys), self.files(first))


class WithoutCluster(Disks):
    def upload(self, root, prefix):
        """Three times what the disk holds."""
        for round_ in range(12):
            self.write(root, f"{prefix}-{round_}-", 20)
            self.wait(lambda: self.free_share(root) >= 0.3, "the hard mark")

    def test_the_disk_does_not_fill_also_after_a_restart_and_the_cluster_hears_of_it_later(self):
        self.begin("c:ttl=7d,size=free=60%")
        root = self.attach("a", self.disk("a", 20))
        pinned, old = self.write(root, "pinned", 1), self.write(root, "old", 5)
        self.wait_live(pinned + old)
        checked(leasehold(), "pin", *pinned, "--api", f"unix:{self.fleet.folder}/a/api.sock")
        rules = next((self.fleet.folder / "a").rglob("rules-c"))
        self.wait(lambda: b"pinned0" in rules.read_bytes(), "the stored pin")
        for name in MEMBERS:
            self.fleet.kill(name)
        self.upload(root, "first")
        self.fleet.processes["a"].stop()
        self.fleet.spawn("a")
        self.upload(root, "second")
        self.assertEqual(set(pinned), self.files(root) & set(pinned + old))
        self.fleet.start(*MEMBERS)
        self.wait_live(sorted(self.files(root)))
        self.wait(lambda: not any(map(self.is_live, old)), "the end of the deleted entries")


class References(Disks):
    """The members cannot read the files of an attached root."""

    def upload(self, root, name):
        """Returns the keys of an output and of its result."""
        action = Action(name, [name.encode().ljust(FILE_BYTES)])
        for key, content in (action.blobs | {action.key: action.result}).items():
            (root / key).parent.mkdir(exist_ok=True)
            (root / key).write_bytes(content)
        keys = [*action.blobs, action.key]
        self.wait(lambda: (self.fleet.call("a", "GET", f"/v1/caches/c/entries/{action.key}")[1] or {}).get("refs") == keys[:1],
                  "the references")
        return keys

    def test_outputs_stay_with_and_without_the_cluster_while_their_result_is_used(self):
        self.begin("c:ttl=7d,size=free=60%")
        root = self.attach("a", self.disk("a", 20))
        used, unused = self.upload(root, "used"), self.upload(root, "unused")
        for round_ in range(4):
            self.wait_live(self.write(root, f"with-{round_}-", 20)[-1:])
            (root / used[-1]).read_bytes()
            self.wait(lambda: self.free_share(root) >= 0.3, "the hard mark")
        self.assertEqual(used, [key for key in used + unused if (root / key).exists()])
        for name in MEMBERS:
            self.fleet.kill(name)
        for round_ in range(6):
            self.write(root, f"without-{round_}-", 20)
            (root / used[-1]).read_bytes()
            self.wait(lambda: self.free_share(root) >= 0.3, "the hard mark")
        self.assertEqual(used, [key for key in used if (root / key).exists()])

    def test_set_refs_works(self):
        self.begin("c:ttl=7d")
        root = self.attach("a", self.disk("a", 20))
        checked(leasehold(), "set", "refs=bazel", "--api", f"unix:{self.fleet.folder}/m1/api.sock")
        self.upload(root, "used")
        self.wait(lambda: "✗" not in self.fleet.doctor("a"), lambda: self.fleet.doctor("a"))


if __name__ == "__main__":
    unittest.main()
