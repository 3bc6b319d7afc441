"""Limits go by what the disk says, on real file systems, and a deletion that fails stops no other."""

import os
import unittest

from folder_site import NOBODY, Folder, names, needs_root
from harness import run

MIB = 1 << 20


class SizeLimit(Folder):
    def link(self, key, others):
        for other in others:
            os.link(self.root / key, self.root / other)
        return others

    def test_sparse_linked_and_empty_files_count_their_blocks_and_a_large_one_goes_alone(self):
        keys = self.write(names("", 50), size=20_000) + self.write(names("empty", 9), size=0) + self.write(["early"], size=MIB)
        keys += self.link("early", names("early", 6))
        self.watch("--max-size", "5MB", ttl="1h")
        keys += self.write(["disk.img"]) + self.write(["late"], size=MIB) + self.link("late", names("late", 6))
        os.truncate(self.root / "disk.img", 1 << 30)
        self.wait_for_finding("folder", "3.0 MiB count towards the limit of 5MB")
        self.write(["large"], size=6 * MIB, root=self.space.path)
        (self.space / "large").rename(self.root / "large")
        self.wait_gone(["large"])
        self.stay(keys, ttls=0.5)
        self.assertEqual(1 << 30, self.entry("disk.img")["size"])
        self.command("doctor")
        self.assertNotIn("cannot work", self.server.text())

    @needs_root
    def test_a_linked_file_counts_although_a_deleted_entry_has_had_its_inode(self):
        """A rescan would correct the count. The many files put it off, and so does a disk on which nothing else grows."""
        disk = self.space / "disk"
        self.mount(at=disk)
        self.root = self.folder(disk / "c")
        self.write([f"{number % 50}/{number}" for number in range(5_000)], size=0)
        keys = self.write(names("job", 20), size=MIB, root=disk)
        self.watch("--max-size", "1GB", ttl="1h")
        for key in keys:
            (disk / key).touch()
            os.link(disk / key, self.root / key)
        self.wait_for_finding("folder", "20.0 MiB count towards")
        for key in keys:
            (self.root / key).unlink()
            os.link(disk / key, self.root / f"next-{key}")
        self.write(["last"], size=MIB // 2)
        self.wait_for_finding("folder", ".5 MiB count towards")
        self.assertIn("20.5 MiB count towards", self.findings("folder"))
        self.command("doctor")

    def test_a_file_counts_whole_when_its_other_name_has_been_evicted(self):
        old, = self.write(["old"], size=4 * MIB, age=600)
        keys = [old, *self.link(old, ["twin"])]
        self.watch(ttl="1h")
        self.wait_known(keys)
        self.evict("twin")
        self.wait_gone(["twin"])
        self.command("set", "size=6MiB", "--yes")
        self.wait_for_finding("folder", "4.0 MiB count towards the limit")
        new = self.write(["new"], size=3 * MIB)
        self.wait_gone([old])
        self.assertEqual(new, self.present(new))

    def test_small_files_count_whole_blocks_and_the_trash_counts_too(self):
        keys = self.write(names("", 1_000), size=100)
        self.assertIn("to keep the size limit", self.watch("--max-size", "1MB", ttl="1h", grace="1h").text())
        self.wait(lambda: self.disk_usage() <= 1_125_000, lambda: f"the hard limit, with {self.disk_usage()} bytes")
        self.assertGreater(len(self.present(keys)), 200)
        self.write(names("new", 10), size=300_000)
        self.wait(lambda: self.disk_usage() <= 1_125_000, lambda: f"the hard limit, with {self.disk_usage()} bytes")

    def test_files_with_links_outside_are_not_taken_for_space_that_can_be_freed(self):
        keys = self.write(names("", 4), size=MIB)
        for key in keys[:3]:
            self.link(key, [f"../outside{key}"])
        self.assertIn("Nothing would be deleted", self.watch("--max-size", "2.5MB", ttl="1h").text())
        self.wait_for_finding("folder", "note", "2 more", "hard links outside")
        self.stay(keys, ttls=0.7)


class Failures(Folder):
    def test_read_only_folders_hold_up_neither_the_limit_nor_expiry(self):
        stuck = self.write(names("closed/", 300))
        self.watch("--max-size", "5MB", ttl="1h")
        (self.root / "closed").chmod(0o555)
        self.addCleanup(run, "chmod", "755", self.root / "closed")
        others = self.write(names("open/", 30), size=1_000_000)
        self.wait(lambda: self.disk_usage() <= 5_000_000, "the size limit's work")
        self.wait_for_finding("folder", "fault", f"{self.root}/closed/", "Permission denied")
        self.assertIn("Permission denied", self.command("why", stuck[0]))
        self.command("set", "ttl=2s", "--yes")
        self.wait_gone(others)
        self.assertLess(len(self.server.text().splitlines()), 50)
        (self.root / "closed").chmod(0o755)
        self.wait_gone(stuck)
        self.wait(lambda: "fault" not in self.findings("folder"), "the end of the cross")

    @needs_root
    def test_doctor_names_what_only_the_attempt_shows(self):
        self.disk("ext4")
        self.write(["fixed/file", "inner/file"])
        self.as_root("chattr", "+i", self.root / "fixed", self.root / "inner/file")
        self.watch("--unit", "depth=1", ttl="1s")
        self.wait_for_finding("folder", "fault", f"{self.root}/fixed stays", ".leasehold-trash/", "Operation not permitted")
        self.wait_gone(self.write(["other/file"]))


@needs_root
class Disks(Folder):
    def fill(self, kind):
        self.top = self.disk(kind)
        self.root = self.top / "c"
        self.subvolume(self.root) if kind == "btrfs" else self.folder(self.root)
        self.keys = self.write(names("", 30), size=2 * MIB, age=1_200) + self.write(names("recent", 20), size=2 * MIB)

    def subvolume(self, path):
        self.as_root("btrfs", "subvolume", "create", path)
        os.chown(path, NOBODY, NOBODY)
        return path

    def free(self):
        return (disk := os.statvfs(self.root)).f_bavail * disk.f_frsize

    def want_more_space(self):
        """Returns a floor 10 MiB above the free space, and the number of files that it takes with its slack."""
        self.as_root("sync", "-f", self.root)
        floor = self.free() + 10 * MIB
        self.watch("--min-free", str(floor), ttl="1h")
        return floor, (10 * MIB + floor // 8) // (2 * MIB) + 2

    def assert_no_more_go(self, most):
        self.wait(lambda: self.server.totals("c")["evicting"] == 0, "the end of the round")
        self.stay(self.present(self.keys))
        self.assertLessEqual(len(self.keys) - len(self.present(self.keys)), most)

    def pool(self, root):
        watch = self.watcher("--yes", root=root, ttl="1h").start()
        return self.wait(lambda: watch.call("GET", f"/v1/caches/{root.name}")[1]["janitors"], "a report")[0]["disk"]


class Btrfs(Disks):
    def test_the_floor_takes_no_more_than_it_needs(self):
        self.fill("btrfs")
        floor, needed = self.want_more_space()
        self.wait(lambda: self.free() >= floor, "the free space", 40)
        self.assert_no_more_go(needed)

    def test_with_a_snapshot_recent_files_stay_and_doctor_names_the_cause(self):
        self.fill("btrfs")
        self.as_root("btrfs", "subvolume", "snapshot", self.root, self.top / "snapshot")
        self.watch(ttl="1h")
        self.as_root("sync", "-f", self.root)
        self.command("set", f"size=free={self.free() + 10 * MIB}", "--yes")
        self.wait_for_finding("disk", "fault", "snapshots")
        self.stay(self.keys[30:])
        self.server.stop()
        self.assertIn("freed 0 B", self.server.text())

    def test_a_nested_subvolume_is_named_and_subvolumes_share_their_space(self):
        self.fill("btrfs")
        self.subvolume(self.root / "nested")
        self.watch(ttl="1h")
        self.wait_for_finding("folder", "note", f"{self.root}/nested", "subvolume")
        self.assertEqual(self.pool(self.subvolume(self.top / "a")), self.pool(self.subvolume(self.top / "b")))


class OtherDisks(Disks):
    def test_on_ext4_a_copy_by_links_loses_nothing_to_the_floor(self):
        self.fill("ext4")
        self.as_root("cp", "-al", self.root, self.top / "copy")
        self.want_more_space()
        self.wait_for_finding("folder", "hard links outside")
        self.assert_no_more_go(0)

    def test_on_xfs_files_of_another_project_go_and_projects_have_their_own_space(self):
        top = self.disk("xfs")
        self.root = self.folder(top / "c")
        for number, folder in enumerate(("c/project", "a", "b"), 1):
            self.as_root("xfs_io", "-c", f"chproj {number}", "-c", "chattr +P", self.folder(top / folder))
        self.as_root("xfs_io", "-c", "chproj 9", "-c", "chattr +P", self.root)
        self.watch(ttl="1s", grace="1h")
        self.wait_gone(self.write(["project/file"]))
        self.assertNotEqual(self.pool(top / "a"), self.pool(top / "b"))


if __name__ == "__main__":
    unittest.main()
