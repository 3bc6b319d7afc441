"""A node, a watch and an attached sidecar start as an ordinary user on a disk that root has filled, and make room."""

import errno
import itertools
import os
import unittest

from folder_site import NOBODY, ORDINARY, names, needs_root
from harness import SOAK, Node, Sidecar
from space_site import MIB, Site

STARTS = 10 if SOAK else 2
MINIMUM = 16 * MIB
MINIMUM_INODES_PERCENT = 5
LIMITS = f"free={MINIMUM};free-inodes={MINIMUM_INODES_PERCENT}%"


class OnFullDisk:
    """The cache, the data directory and the sockets are on that disk. A subclass has `make_disk`."""

    file_count = 24
    file_bytes = MIB

    def setUp(self):
        super().setUp()
        self.top = self.folder(self.space / "s")
        self.make_disk()
        self.root = self.folder(self.top / "c")
        self.others = self.top / "others"
        self.pinned = self.old_files(["pinned"], b"x")

    def until_full(self, write):
        for number in itertools.count():
            try:
                write(number)
            except OSError as error:
                self.assertEqual(errno.ENOSPC, error.errno)
                return

    def fill(self):
        """Space that was freed or only promised may show after a sync."""
        for attempt in range(2):
            with open(self.others / "large", "ab", buffering=0) as file:
                for size in (8 * MIB, 128 << 10, 1 << 10):
                    self.until_full(lambda _: os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size))
            self.until_full(lambda number: (self.others / f"{attempt}-{number}").write_bytes(bytes(4_096)))
            self.as_root("sync", "--file-system", self.top)

    def has_room(self):
        disk = os.statvfs(self.top)
        return self.free() >= MINIMUM and disk.f_favail >= disk.f_files * MINIMUM_INODES_PERCENT // 100

    def refill(self, prefix):
        self.as_root("rm", "-rf", self.others)
        self.as_root("sync", "--file-system", self.top)
        self.others.mkdir()
        missing = self.file_count - len(os.listdir(self.root))
        return self.old_files(names(prefix, missing), bytes(self.file_bytes))

    def check_starts(self, server, data):
        self.server = server
        server.start()
        self.wait_known(self.pinned)
        self.command("pin", "pinned")
        for number in range(STARTS):
            (server.kill if number % 2 else server.stop)()
            self.refill(f"{number}-")
            if number % 3 == 1:
                # As in the data of an earlier release.
                for path in data.glob("*reserve*"):
                    path.unlink()
            self.fill()
            self.assertFalse(self.has_room())
            server.start()
            self.wait(self.has_room, f"the minimum after start {number}", 40)
            self.wait(server.serves, "the sockets")
            self.wait((data / ".reserve-1").exists, "the reserve")
        self.read("pinned")
        self.wait_for_health()
        self.assertEqual(0, server.stop())
        self.assertEqual([], [*data.rglob("*.tmp"), *data.rglob("*.new")])

    def placed(self, server):
        server.log = self.space / "server.log"
        server.prefix = ORDINARY
        return self.space.own(server)

    def test_a_node(self):
        node = Node(self.top, None, tls=False, caches=[f"c:ttl=7d,root={self.root},size={LIMITS}"])
        self.check_starts(self.placed(node), node.data)

    def watcher_with_limits(self):
        return self.watcher("--yes", f"--min-free={MINIMUM}", f"--min-free-inodes={MINIMUM_INODES_PERCENT}%", ttl="7d")

    def test_a_watch(self):
        watch = self.watcher_with_limits()
        self.check_starts(watch, watch.data)

    def test_an_attached_sidecar(self):
        member = self.node("7d", subscriber="janitor-c@s0", size=LIMITS)
        sidecar = Sidecar(self.top, None, [member.endpoint], caches=[f"c:root={self.root}"])
        self.check_starts(self.placed(sidecar), self.top / "sidecar-s0")


@needs_root
class Ext4(OnFullDisk, Site):
    # The first 16 MiB that are freed belong to root.
    file_count = 44

    def make_disk(self):
        self.disk("ext4", at=self.top)


@needs_root
class Xfs(OnFullDisk, Site):
    def make_disk(self):
        self.disk("xfs", at=self.top)


@needs_root
class Btrfs(OnFullDisk, Site):
    def make_disk(self):
        self.disk("btrfs", at=self.top)


@needs_root
class Ext4WithoutInodes(OnFullDisk, Site):
    file_count = 200
    file_bytes = 1

    def make_disk(self):
        image = self.space / "image"
        self.as_root("mkfs.ext4", "-q", "-N", 2_000, image, "100M")
        self.mount("loop", self.top, source=[image])
        os.chown(self.top, NOBODY, NOBODY)

    def fill(self):
        self.until_full(lambda number: (self.others / str(number)).touch())

    def test_the_first_start_of_a_watch(self):
        self.refill("old")
        self.fill()
        self.server = self.watcher_with_limits().start()
        self.wait(lambda: self.has_room() and self.server.serves(), "the minimum, and the data on the disk", 40)
        self.wait_for_health()

    def test_a_node_without_a_folder_has_its_sockets_and_needs_no_log_file(self):
        self.server = self.placed(Node(self.top, None, tls=False, caches=["c:ttl=7d"])).start()
        self.server.stop()
        self.refill("old")
        self.fill()
        self.server.extra = ["--log-outputs", self.top / "log", "--sidecar-syslog", self.server.hits_path]
        self.server.start()
        self.hit("k")
        self.assertIn("the disk has no room for", self.server.current_log())


if __name__ == "__main__":
    unittest.main()
