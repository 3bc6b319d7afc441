"""Below the hard mark, a file in use stays if a snapshot has its blocks, and only then."""

import os
import unittest

from folder_site import Folder, names, needs_root
from harness import leasehold

MIB = 1 << 20
MINIMUM = 80 * MIB
# Beyond the day in which `relatime` may hide a read.
OLD_SECONDS = 3 * 86_400


@needs_root
class ShortDisk(Folder):
    def prepare(self, kind):
        self.top = self.disk(kind)
        self.root = self.folder(self.top / "c")
        self.old = self.write(names("old", 10), MIB, age=OLD_SECONDS)
        self.used = self.write(names("used", 8), 2 * MIB)

    def free(self):
        self.as_root("sync", "-f", self.top)
        disk = os.statvfs(self.top)
        return disk.f_bavail * disk.f_frsize

    def fill_disk(self):
        """Another program leaves an eighth of the minimum, so the files in use alone cannot restore its hard mark."""
        self.as_root("fallocate", "-l", self.free() - MINIMUM // 8, self.top / "other")
        self.assertLess(self.free(), MINIMUM // 2)

    def watch_with_minimum(self):
        self.watch(ttl="30d")
        self.fill_disk()
        self.command("set", f"size=free={MINIMUM}", "--yes")


class OnXFS(ShortDisk):
    def test_files_in_use_stay_if_a_copy_outside_of_the_folder_is_a_clone(self):
        self.prepare("xfs")
        self.as_root("cp", "-r", "--reflink=always", self.root, self.top / "copy")
        later = self.write(names("later", 3), MIB)
        self.watch_with_minimum()
        self.wait_gone(later)
        self.wait_for_finding("folder", "note", "a snapshot or a clone shares its blocks")
        self.assertEqual(self.used, self.present(self.used))


class OnBtrfs(ShortDisk):
    def setUp(self):
        super().setUp()
        self.prepare("btrfs")

    def snapshot(self):
        self.as_root("btrfs", "subvolume", "snapshot", self.top, self.top / "snapshot")

    def test_a_watch_spares_the_files_in_use_until_the_snapshot_has_gone(self):
        self.snapshot()
        later = self.write(names("later", 3), MIB)
        self.watch_with_minimum()
        self.wait_gone(self.old + later)
        self.wait_for_finding("folder", "fault", "is not kept")
        self.assertEqual(self.used, self.present(self.used))
        self.wait_for_finding("folder", "note", "a snapshot or a clone shares its blocks")
        self.as_root("btrfs", "subvolume", "delete", self.top / "snapshot")
        self.as_root("btrfs", "filesystem", "sync", self.top)
        self.wait_gone(self.used, seconds=90)
        (self.top / "other").unlink()
        self.wait(lambda: self.free() > MINIMUM and "fault" not in self.findings("disk") + self.findings("folder"), "health")
        self.assertNotIn("shares its blocks", self.findings("folder"))

    def test_clean_spares_them_too_and_takes_the_later_files(self):
        self.snapshot()
        later = self.write(names("later", 3), MIB)
        self.fill_disk()
        for flag in ("--dry-run", "--yes"):
            done = self.run_as_user(leasehold(), "clean", self.root, "--min-free", MINIMUM, flag, check=False)
            self.assertIn("a snapshot or a clone shares its blocks", done.stdout + done.stderr)
        self.assertEqual((5, self.used), (done.returncode, self.present(self.old + self.used + later)))

    def test_clones_within_the_folder_do_not_keep_each_other(self):
        clones = names("clone", len(self.used))
        for original, clone in zip(self.used, clones):
            self.run_as_user("cp", "--reflink=always", self.root / original, self.root / clone)
        self.watch_with_minimum()
        self.wait_gone(self.old + self.used + clones)

    def test_a_size_limit_takes_them(self):
        self.snapshot()
        self.watch(ttl="30d")
        self.command("set", "size=5MiB", "--yes")
        self.wait(lambda: len(self.present(self.old + self.used)) <= 2, "the limit")
        self.command("doctor")


if __name__ == "__main__":
    unittest.main()
