"""A disk that is short takes every upload, and loses no more blobs than it needs: with real files on small volumes."""

import http.client
import os
import shutil
import signal
import sys
import time
import unittest

from cluster import Cluster
from full_caches import DAY_SECONDS, DISK_BLOBS, DISK_BYTES, Engine, Every, Site, Store, leave_free, seed, stored, volume
from harness import REPOSITORY, Background, Node, Sidecar, free_port, leasehold, listens
from privileges import needs_namespaces
from task_pages import fenced, filled

POLICY = "ttl=7d,size=free=15%"
FULL_BLOBS = int(DISK_BLOBS * 0.84)


class Disk(Site):
    def start(self, *caches):
        self.folder = volume(self.space, "disk")
        self.socket = self.space / "server.sock"
        flags = [cache.format(socket=f"callback=unix:{self.socket}", folder=self.folder) for cache in caches]
        self.node = self.space.own(Node(self.space, None, tls=False, caches=flags)).start()

    def serve(self, **options):
        return Store(self.space, self.node, self.socket, self.folder, **options)


@needs_namespaces
class BesideAnEngine(Disk):
    def test_no_upload_fails(self):
        self.start(f"blobs:{POLICY},{{socket}}")
        keys = seed(self.folder, FULL_BLOBS)
        store = self.serve()
        Engine(self.space, self.node)
        self.await_entries(FULL_BLOBS)
        store.report_disk()
        self.keep_uploading(lambda _: store.upload(), share=0.25)
        self.expect_full(self.folder)
        left = sorted(stored(self.folder) & set(keys))
        self.expect_doctor(0)
        self.assertEqual(keys[-len(left) + 20:], left[20:], "the oldest go first")


@needs_namespaces
class ALateStore(Disk):
    def test_it_loses_at_most_twice_what_was_needed(self):
        self.start(f"blobs:{POLICY},{{socket}}")
        keys = seed(self.folder, FULL_BLOBS)
        store = self.serve(late_seconds=10)
        self.await_entries(FULL_BLOBS)
        self.node.call("POST", "/v1/caches/blobs/hits", keys[-1:])
        leave_free(self.folder, 0.09)
        store.report_disk(counts_deletions=True)
        self.wait(lambda: shutil.disk_usage(self.folder).free >= 0.15 * DISK_BYTES and not any(self.folder.glob("*.trash")),
                  "the minimum", 60)
        self.assertLessEqual(FULL_BLOBS - len(stored(self.folder)), 2 * 0.06 * DISK_BLOBS)
        self.expect_doctor(0)


@needs_namespaces
class ANewVolume(Disk):
    def test_doctor_has_a_fault_until_the_lost_blobs_are_passed(self):
        self.start(f"blobs:{POLICY},{{socket}};disk={{folder}}")
        lost = [{"key": f"lost{number}", "size": DISK_BYTES // 300, "idle": 2 * DAY_SECONDS} for number in range(250)]
        self.node.call("POST", "/v1/caches/blobs/entries", lost)
        self.node.call("POST", "/v1/caches/blobs/hits", ["lost0"])
        seed(self.folder, FULL_BLOBS)
        leave_free(self.folder, 0)
        self.serve()
        self.expect_doctor(1, "nearly full")
        self.wait(lambda: shutil.disk_usage(self.folder).free >= 0.15 * DISK_BYTES, "the minimum")
        self.assertGreater(len(stored(self.folder)), FULL_BLOBS / 2)
        self.expect_doctor(0)


@needs_namespaces
class AMeasuredFolder(Disk):
    def test_doctor_names_a_missing_folder_and_the_caches_of_one_socket_have_one_order(self):
        self.start(*(f"{cache}:{POLICY},{{socket}};disk={{folder}}/sub" for cache in ("old", "young")))
        seed(self.folder, 400, "old", 5 * DAY_SECONDS)
        young = seed(self.folder, 400, "young", 7_200)
        store = self.serve()
        for cache in ("old", "young"):
            self.await_entries(400, cache)
            self.assertTrue(store.upload(cache))
        leave_free(self.folder, 0.09)
        self.expect_doctor(1, f"cannot measure {self.folder}/sub: there is no such folder", "correct `disk`")
        self.assertEqual(401, len(stored(self.folder, "old")))
        (self.folder / "sub").mkdir()
        self.wait(lambda: shutil.disk_usage(self.folder).free >= 0.15 * DISK_BYTES, "the minimum")
        self.expect_doctor(0, f"{self.folder}/sub: ")
        self.expect_full(self.folder)
        self.assertLess(set(young), stored(self.folder, "young"))

    def test_a_small_cache_is_no_fault_while_a_large_one_can_free_the_disk(self):
        self.start(*(f"{cache}:{POLICY},{{socket}};disk={{folder}}" for cache in ("small", "large")))
        seed(self.folder, FULL_BLOBS, "large", 0)
        store = self.serve()
        self.await_entries(FULL_BLOBS, "large")
        for cache in ("small", "large"):
            self.assertTrue(store.upload(cache))
        # Recent blobs stay above the hard mark.
        leave_free(self.folder, 0.1)
        self.expect_doctor(0, "small disk", "less than size=free=15%")

    def test_doctor_doubts_a_disk_that_cannot_hold_the_blobs(self):
        other = volume(self.space, "roomy")
        self.start(f"blobs:{POLICY},{{socket}};disk={other}")
        seed(self.folder, 100)
        self.assertTrue(self.serve().upload())
        self.expect_doctor(0, "which are not there", "check that this is the disk with the blobs")

    def test_kept_blobs_that_fill_the_disk_are_a_fault_until_they_go(self):
        self.start(f"blobs:{POLICY},{{socket}};disk={{folder}}")
        keys = seed(self.folder, 100)
        store = self.serve()
        store.kept = set(keys)
        self.await_entries(100)
        self.node.call("POST", "/v1/caches/blobs/hits", keys[-1:])
        leave_free(self.folder, 0.07)
        self.expect_doctor(1, "by 409 or `keep`")
        self.assertEqual(1, self.alarm())
        store.kept = set()
        self.wait(lambda: shutil.disk_usage(self.folder).free >= 0.075 * DISK_BYTES, "the hard mark", 30)
        (self.folder / "other").unlink()
        self.expect_doctor(0)
        self.wait(lambda: self.alarm() == 0, "the end of the alarm")


@needs_namespaces
class TwoVolumesOfOneSize(Disk):
    """One server has a cache on each. The blobs of the quiet cache are the older ones."""

    def upload_beside(self, quiet_count):
        """Returns how many blobs the quiet cache has lost."""
        second = volume(self.space, "second")
        self.start(f"blobs:{POLICY},{{socket}};disk={{folder}}", f"quiet:{POLICY},{{socket}};disk={second}")
        seed(self.folder, FULL_BLOBS)
        quiet = seed(second, quiet_count, "quiet", 5 * DAY_SECONDS)
        store = self.serve(folders={"quiet": second})
        self.await_entries(FULL_BLOBS)
        self.await_entries(quiet_count, "quiet")
        self.node.call("POST", "/v1/caches/quiet/hits", quiet[-1:])
        self.keep_uploading(lambda _: store.upload(), share=0.25)
        self.expect_full(self.folder)
        self.expect_doctor(0)
        return quiet_count - len(stored(second, "quiet"))

    def test_the_one_with_room_loses_nothing(self):
        self.assertEqual(0, self.upload_beside(FULL_BLOBS // 2))

    def test_one_that_is_full_too_loses_little(self):
        self.assertLess(self.upload_beside(FULL_BLOBS), 0.075 * DISK_BLOBS)


@needs_namespaces
class AHungMember(Site):
    def test_no_upload_fails(self):
        caches = ["a", "b", "c"]
        cluster = Cluster(self.space, None, tls=False)
        self.node = cluster["m0"]
        socket = self.space / "server.sock"
        for member in cluster.members.values():
            callback = f",callback=unix:{socket}" if member is self.node else ""
            # With this window, the other members may know of hits on every victim.
            member.caches = [f"{cache}:{POLICY},window=1h{callback}" for cache in caches]
        cluster.start()
        folder = volume(self.space, "disk")
        for cache in caches:
            seed(folder, FULL_BLOBS // 3, cache, 3_600)
        store = Store(self.space, self.node, socket, folder)
        for cache in caches:
            self.await_entries(FULL_BLOBS // 3, cache)
        store.report_disk(caches)
        leader = cluster.leader()
        hung = next(member for member in cluster.members.values() if member not in (self.node, leader))
        hung.process.send_signal(signal.SIGSTOP)
        self.addCleanup(hung.process.send_signal, signal.SIGCONT)
        self.keep_uploading(lambda number: store.upload(caches[number % 3]))
        self.expect_full(folder)
        hung.process.send_signal(signal.SIGCONT)
        self.expect_doctor(0)


class Replicas(Site):
    """The settings are those of the manual."""

    def start_node(self, settings):
        (self.space / "node.yaml").write_text(settings)
        self.node = Node(self.space, None, tls=False)
        self.node.command = lambda: self.configured(self.node, "node", "node.yaml", *self.node.client_flags())
        self.space.own(self.node).start()
        self.wait(self.node.serves, "the node's sidecar")

    def configured(self, process, program, name, *flags):
        """With a config file, a process ignores its flags."""
        pairs = zip(flags[::2], flags[1::2])
        text = "".join(f"{flag[2:]}: '{value}'\n" for flag, value in pairs) + (self.space / name).read_text()
        (self.space / f"whole-{name}").write_text(f"{text}  api: unix:{process.api_path}\n  events: {process.events_path}\n")
        return [leasehold(), program, "--config-file", self.space / f"whole-{name}"]

    def add_replica(self, name, settings, folder):
        socket = self.space / f"{name}.sock"
        places = {"/run/my-cache/callback.sock": socket} | ({"/srv/blobs": folder} if "disk" in settings else {})
        (self.space / f"{name}.yaml").write_text(filled(settings, places))
        sidecar = Sidecar(self.space, None, [], name)
        flags = ["--name", name, "--data-dir", self.space / f"sidecar-{name}", "--endpoints", self.node.endpoint]
        sidecar.command = lambda: self.configured(sidecar, "sidecar", f"{name}.yaml", *flags)
        return Store(self.space, self.space.own(sidecar).start(), socket, folder)

    def start_with_one_store(self, second_measures=True):
        members, attached = fenced("docs/cache-server.md", "Replicas", "yaml")[:2]
        self.start_node(members)
        self.folder = volume(self.space, "disk")
        seed(self.folder, FULL_BLOBS)
        first = self.add_replica("first", attached, self.folder)
        settings = attached if second_measures else filled(attached, {", disk: /srv/blobs": ""})
        second = self.add_replica("second", settings, self.folder)
        self.await_entries(FULL_BLOBS)
        return first, second


@needs_namespaces
class ReplicasOfWhichOneStops(Replicas):
    def test_no_upload_fails(self):
        first, second = self.start_with_one_store()
        self.keep_uploading(lambda number: (first, second)[number % 2].upload(), share=0.03)
        self.expect_doctor(0, "callback-blobs@first", "callback-blobs@second")
        second.stop()
        self.keep_uploading(lambda _: first.upload())
        self.expect_full(self.folder)
        self.expect_doctor(1, "callback-blobs@second", "no server listens")
        second.start()
        self.wait(lambda: set(self.node.entries("blobs")) == stored(self.folder), "entries that equal the store")
        self.expect_doctor(0)
        self.assertLess(len(second.server.keys()), 0.1 * DISK_BLOBS, "it is spared the evictions for the other's disk")


@needs_namespaces
class ReplicasOfWhichOneMeasures(Replicas):
    def test_no_upload_fails(self):
        replicas = self.start_with_one_store(second_measures=False)
        self.keep_uploading(lambda number: replicas[number % 2].upload())
        self.expect_full(self.folder)
        self.expect_doctor(0)


@needs_namespaces
class ReplicasWithAStoreEach(Replicas):
    def test_a_full_disk_costs_the_other_nothing(self):
        members, attached = fenced("docs/cache-server.md", "Replicas", "yaml")[2:]
        self.start_node(members)
        stores = {}
        for name in ("east", "west"):
            folder = volume(self.space, f"disk-{name}")
            seed(folder, FULL_BLOBS, name)
            stores[name] = self.add_replica(name, filled(attached, {"east": name}), folder)
            self.await_entries(FULL_BLOBS, name)
        self.assertTrue(stores["west"].upload("west"))
        self.keep_uploading(lambda _: stores["east"].upload("east"))
        self.expect_full(stores["east"].folder)
        self.assertEqual(FULL_BLOBS + 1, len(stored(stores["west"].folder, "west")))
        self.expect_doctor(0)


class Shipped(Site):
    def setUp(self):
        super().setUp()
        self.node = self.space.own(Node(self.space, None, tls=False, caches=[f"blobs:{POLICY},window=1s"])).start()

    def start(self, name, folder):
        port = free_port()
        program = self.space.own(Background(self.space, name, [
            sys.executable, REPOSITORY / "Examples/cache-server", "--sidecar", self.node.api_path, "--name", name,
            "--port", port, "--root", folder]))
        self.wait(lambda: listens(port) and f"{folder}: " in self.doctor(), f"the disk report of {name}")
        return program, port


@needs_namespaces
class AStoppedServer(Shipped):
    def test_it_loses_nothing_for_another_disk(self):
        own, other = volume(self.space, "own"), volume(self.space, "other")
        keys = set(seed(own, 200, "cached-blob"))
        program, _ = self.start("stopped", own)
        self.await_entries(200)
        self.node.call("POST", "/v1/caches/blobs/hits", [max(keys)])
        program.stop()
        self.start("full", other)
        leave_free(other, 0.02)
        self.wait(lambda: not self.node.entries("blobs"), "the end of all entries", 60)
        (other / "other").unlink()
        self.start("stopped", own)
        self.await_entries(200)
        self.expect_doctor(0)
        self.assertEqual(keys, stored(own, "cached-blob"))


@needs_namespaces
class UnderASnapshot(Shipped):
    def test_the_blobs_in_use_stay(self):
        folder = volume(self.space, "disk")
        keys = seed(folder, 20, "cached-blob")
        for key in keys:
            os.link(folder / f"{key}.cached-blob", folder / f"{key}.snapshot")
        used = keys[2:]
        _, port = self.start("mine", folder)
        self.await_entries(len(keys))

        def read():
            for key in used:
                connection = http.client.HTTPConnection("127.0.0.1", port)
                connection.request("GET", f"/{key}")
                connection.getresponse().read()
                connection.close()

        read()
        self.wait(lambda: all(self.node.entry("blobs", key)["idle"] < 600 for key in used), "the reports")
        Every(self.space, 1, read)
        leave_free(folder, 0.03)
        self.wait(lambda: stored(folder, "cached-blob") <= set(used), "the end of the idle blobs")
        # Longer than the wait between two steps.
        end = time.monotonic() + 17
        self.wait(lambda: time.monotonic() > end or stored(folder, "cached-blob") != set(used), "the observation")
        self.assertEqual(set(used), stored(folder, "cached-blob"))
        self.expect_doctor(1, "freed next to nothing", "snapshots")


@needs_namespaces
class UnderASnapshotWithACallback(UnderASnapshot):
    """As in the container files: the sidecar measures the disk, and the answers tell what was deleted."""

    def start(self, name, folder):
        port = free_port()
        self.node.stop()
        self.node.caches[0] += f",callback=unix:{self.space}/{name}.sock;disk={folder}"
        self.node.start()
        program = self.space.own(Background(self.space, name, [
            sys.executable, REPOSITORY / "Examples/callback-server", "--sidecar", self.node.api_path,
            "--callback", self.space / f"{name}.sock", "--port", port, "--root", folder]))
        self.wait(lambda: listens(port) and f"{folder}: " in self.doctor(), "the measurement of the disk")
        return program, port


if __name__ == "__main__":
    unittest.main()
