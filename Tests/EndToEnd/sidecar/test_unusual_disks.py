"""Disks that are the wrong ones, cannot be measured, are huge, or are shared by replicas at several members."""

import json
import os
import shutil
import time
import unittest
from pathlib import Path

from called_server import CalledServer, listing
from cluster import Cluster
from full_caches import DAY_SECONDS, DISK_BYTES, Every, Site, Store, leave_free, seed, stored, volume
from harness import Background, Node, leasehold, run, total, wait_until
from privileges import needs_namespaces, on_own_disk
from steady_use import Stalled, again_after_a_stall
from subscriber_rows import names

POLICY = "ttl=7d,size=free=15%"
LARGEST = 2 ** 63 - 1
# A disk is measured every second.
OBSERVED_SECONDS = 3
# For so long, the first measurement waits for a list.
FIRST_LIST_SECONDS = 5
# For so long, a limit passes over a blob that the server has kept once.
FIRST_PAUSE_SECONDS = 8


class Measured(Site):
    def setUp(self):
        super().setUp()
        self.socket = self.space / "server.sock"
        self.callback = f"callback=unix:{self.socket}"

    def start(self, *caches, prefix=()):
        self.node = Node(self.space, None, tls=False, caches=caches)
        self.node.prefix = list(prefix)
        self.space.own(self.node).start()

    def expect_faults(self, count):
        """`LeaseholdFault` fires for these."""
        self.wait(lambda: total(self.node.sidecar_metrics(), "leasehold_faults", kind="impossible-limit") == count,
                  lambda: f"{count} faults in the metrics: {self.doctor()}")


@needs_namespaces
class TheWrongDisk(Measured):
    """The measured disk is short, and the blobs are elsewhere."""

    def setUp(self):
        super().setUp()
        self.folder = volume(self.space, "wrong")
        leave_free(self.folder, 0.06)

    def serve(self, **disks_by_cache):
        """Each cache has a hundred blobs, which together are so many times the disk."""
        def blobs(cache):
            size = int(disks_by_cache[cache] * DISK_BYTES) // 100 + 1
            written = time.time() - DAY_SECONDS
            lines = [{"cache": cache, "key": key, "size": size, "written": written} for key in names("k", 100)]
            return listing([json.dumps(lines).encode()])

        self.server = CalledServer(self.space, self.socket, on_list=blobs)
        for cache in disks_by_cache:
            self.await_listed(cache)

    def await_listed(self, cache):
        self.wait(lambda: "k099" in self.node.entries(cache) or self.server.keys(), "the list")
        self.assertEqual(200, self.node.call("POST", f"/v1/caches/{cache}/hits", ["k099"])[0])

    def expect_no_eviction(self, faults=1):
        end = time.monotonic() + OBSERVED_SECONDS
        self.wait(lambda: time.monotonic() > end or self.server.keys(), "the observation")
        self.assertEqual([], self.server.keys())
        self.expect_doctor(1, "8 times the size of this whole disk, 40", "nothing is evicted", "correct `disk`")
        self.expect_faults(faults)

    def await_first_list(self, begin):
        self.wait(lambda: self.server.keys() or "nothing is evicted" in self.doctor(), self.doctor)
        if self.server.keys() and time.monotonic() - begin >= FIRST_LIST_SECONDS:
            raise Stalled("the first list has come too late")

    @again_after_a_stall
    def test_it_evicts_nothing_also_after_a_restart_and_until_the_list_fits(self):
        self.start(f"blobs:{POLICY},{self.callback};disk={self.folder}")
        begin = time.monotonic()
        self.serve(blobs=8)
        self.await_first_list(begin)
        self.expect_no_eviction()
        self.node.stop()
        begin = time.monotonic()
        self.node.start()
        self.await_first_list(begin)
        self.expect_no_eviction()
        self.server.stop()
        self.serve(blobs=7)
        self.wait(self.server.keys, "an eviction")
        (self.folder / "other").unlink()
        self.expect_doctor(0)
        self.expect_faults(0)

    def test_a_small_cache_of_the_same_server_loses_nothing_either(self):
        (self.folder / "other").unlink()
        self.start(*(f"{cache}:{POLICY},{self.callback};disk={self.folder}" for cache in ("large", "small")))
        self.serve(large=10, small=0.5)
        self.wait(lambda: self.doctor().count("nothing is evicted") == 2, self.doctor, 10)
        leave_free(self.folder, 0.06)
        self.expect_no_eviction(faults=2)

    def test_the_same_holds_if_the_server_reports_it(self):
        self.start(f"blobs:{POLICY},{self.callback}")
        self.serve(blobs=10)
        disk = {"cache": "blobs", "free": DISK_BYTES, "total": DISK_BYTES}
        Every(self.space, 0.5, lambda: self.node.call("POST", "/v1/ack?name=callback-blobs", {"op": "stat", "disk": disk}))
        self.expect_doctor(1, "nothing is evicted", seconds=10)
        disk["free"] = DISK_BYTES // 20
        self.expect_no_eviction()


@needs_namespaces
class FoldersThatCannotBeMeasured(Measured):
    def test_each_is_a_fault_in_the_metrics_and_the_node_starts(self):
        place = self.space / "mounts"
        for folder in ("systemd/inaccessible/dir", "systemd-private-1/tmp", "hidden", "private"):
            (place / folder).mkdir(parents=True)
        (place / "link").symlink_to("hidden")
        (place / "blobs.db").touch()
        # As `ProtectHome=` and `PrivateTmp=` do.
        mounts = (f"mount --bind {place}/systemd/inaccessible/dir {place}/hidden"
                  f" && mount --bind {place}/systemd-private-1/tmp {place}/private")
        faults = {
            "missing": (place / "missing", "there is no such folder"),
            "hidden": (place / "hidden", f"the service's unit hides {place}/hidden"),
            "linked": (place / "link", f"the service's unit hides {place}/hidden"),
            "device": (os.devnull, "it is a device")}
        healthy = {"private": place / "private", "database": place / "blobs.db"}
        disks = {cache: path for cache, (path, _) in faults.items()} | healthy
        self.start(*(f"{cache}:ttl=7d,size=free=1MB,{self.callback};disk={path}" for cache, path in disks.items()),
                   prefix=["unshare", "--mount", "sh", "-c", f'{mounts} && exec "$@"', "sh"])
        CalledServer(self.space, self.socket)
        for cache in disks:
            self.node.call("POST", f"/v1/caches/{cache}/entries", [{"key": "k", "size": 1}])
            self.node.call("POST", f"/v1/caches/{cache}/hits", ["k"])
        self.expect_doctor(1, *(f"cannot measure {path}: {reason}" for path, reason in faults.values()),
                           *(f"✓ {cache} disk {path}: " for cache, path in healthy.items()), seconds=10)
        self.expect_faults(len(faults))


@needs_namespaces
class ReplicasAtTwoMembers(Site):
    def test_they_pass_lost_blobs_as_at_one(self):
        folder = volume(self.space, "disk")
        cluster = Cluster(self.space, None, size=2, tls=False)
        sockets = {name: self.space / f"server-{name}.sock" for name in cluster.members}
        for name, socket in sockets.items():
            cluster[name].caches = [f"blobs:{POLICY},callback=unix:{socket};disk={folder}"]
        cluster.start()
        self.node = cluster["m0"]
        count = 80
        size = DISK_BYTES // 100

        def store(prefix, idle):
            keys = names(prefix, count)
            for key in keys:
                (folder / f"{key}.blobs").write_bytes(bytes(size))
            entries = [{"key": key, "size": size, "idle": idle} for key in keys]
            self.assertEqual(200, self.node.call("POST", "/v1/caches/blobs/entries", entries)[0])
            return keys

        replicas = [Store(self.space, cluster[name], socket, folder) for name, socket in sockets.items()]
        self.wait(lambda: all(replica.server.listings for replica in replicas), "the first lists")
        lost = store("lost", DAY_SECONDS)
        self.node.call("POST", "/v1/caches/blobs/hits", lost[-1:])
        self.expect_doctor(0, "callback-blobs@m0", "callback-blobs@m1")
        for key in lost:
            (folder / f"{key}.blobs").unlink()
        store("new", 3_600)
        leave_free(folder, 0)
        self.wait(lambda: shutil.disk_usage(folder).free >= 0.15 * DISK_BYTES, lambda: f"the minimum: {self.doctor()}", 30)
        self.assertTrue(all(replica.upload() for replica in replicas))
        self.expect_doctor(0)
        self.assertGreater(len(stored(folder)), count / 2)


class APassingRefusal(Measured):
    @again_after_a_stall
    def test_it_is_not_awaited_above_the_hard_mark(self):
        self.start(f"blobs:size=1MB,{self.callback}")
        server = CalledServer(self.space, self.socket, on_event=lambda event: 409 if event["key"] == "kept" else 204)
        self.wait(lambda: server.listings, "the first list")
        self.node.call("POST", "/v1/caches/blobs/hits", ["new000"])
        # Without the kept blob, the cache would be at its low mark.
        entries = [{"key": key, "size": 10_000} for key in names("new", 87)]
        entries.append({"key": "kept", "size": 530_000, "idle": DAY_SECONDS})
        begin = time.monotonic()
        self.assertEqual(200, self.node.call("POST", "/v1/caches/blobs/entries", entries)[0])
        self.wait(lambda: len(server.keys()) > 40 and not self.node.entries("blobs", "evicting"), "the evictions")
        if time.monotonic() - begin >= FIRST_PAUSE_SECONDS:
            raise Stalled("the pause after the refusal has ended")
        self.assertEqual("kept", server.keys()[0])
        self.assertEqual(48, self.node.totals("blobs")["live"], "recent blobs go until the high mark is met")
        self.expect_doctor(0)


class HugeReports(Measured):
    def report(self, **disk):
        status, answer = self.node.call("POST", "/v1/ack?name=callback-blobs", {"op": "stat", "disk": {"cache": "blobs", **disk}})
        self.assertEqual((200, "ok"), (status, answer["t"]))

    def test_they_evict_only_if_the_disk_is_short(self):
        self.start(f"blobs:ttl=7d,size=free=90%;free-inodes=90%,{self.callback}")
        server = CalledServer(self.space, self.socket)
        self.wait(lambda: server.listings, "the first list")
        entries = [{"key": key, "size": 1 << 44, "idle": DAY_SECONDS} for key in names("k", 100)]
        self.assertEqual(200, self.node.call("POST", "/v1/caches/blobs/entries", entries)[0])
        self.node.call("POST", "/v1/caches/blobs/hits", ["k000"])
        others = dict.fromkeys(["total", "trash", "unreleased", "deleted", "total_inodes", "trash_inodes", "entry_inodes"], LARGEST)
        self.report(free=LARGEST, free_inodes=LARGEST, **others)
        self.expect_doctor(0, "PiB free (100 %)")
        self.assertEqual([], server.keys())
        self.wait(lambda: self.report(free=0, total=LARGEST) or server.keys(), "an eviction")
        self.expect_doctor(1, "nearly full")


@needs_namespaces
class AHugeFileSystem(Measured):
    def setUp(self):
        super().setUp()
        folder = self.space / "huge"
        holder = self.space.own(Background(self.space, "huge", [*on_own_disk(folder, 15 << 40), "sleep", "infinity"]))
        self.folder = folder
        self.inside = ["nsenter", f"--mount=/proc/{holder.process.pid}/ns/mnt"]
        self.files = Path(f"/proc/{holder.process.pid}/root{folder}")
        wait_until(lambda: shutil.disk_usage(self.files).total > LARGEST, "the mount", log=holder.log)
        self.old = seed(self.files, 3, idle_seconds=30 * DAY_SECONDS)
        self.new = seed(self.files, 3, idle_seconds=3_600)

    def test_clean_deletes_only_what_is_old(self):
        clean = [*self.inside, leasehold(), "clean", self.folder, "--ttl", "7d", "--min-free", "99%"]
        preview = run(*clean, "--dry-run")
        self.assertEqual(0, preview.returncode, preview.stderr)
        self.assertEqual({*self.old, *self.new}, stored(self.files))
        done = run(*clean, "--yes")
        self.assertEqual(0, done.returncode, done.stderr)
        self.assertEqual(set(self.new), stored(self.files))

    def test_a_janitor_with_trash_finds_the_disk_roomy(self):
        self.start(f"blobs:ttl=90d,size=free=99%,root={self.folder}", prefix=self.inside)
        self.await_entries(6)
        self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/blobs/entries/{self.old[0]}.blobs")[0])
        self.expect_doctor(0, "PiB free (100 %)", "in the trash")
        self.assertEqual({*self.old[1:], *self.new}, stored(self.files))


if __name__ == "__main__":
    unittest.main()
