"""The folder is the truth: entries are compared with it, a last look precedes each deletion, and a late hit undoes one."""

import contextlib
import os
import re
import shutil
import stat
import time
import unittest

from folder_site import DAY, TRASH, Folder, names, needs_root
from harness import REPOSITORY
from preloads import compiled

COLLEAGUE = 1


class Healing:
    """What holds for a watch and for a janitor that adopts. `begin` starts either."""

    def size(self):
        return self.server.call("GET", "/v1/caches/c")[1]["bytes"]["live"]

    def test_files_that_arrive_during_a_restart_go_after_their_ttl(self):
        self.begin()
        self.server.stop()
        begun, unreported = time.monotonic(), self.write(names("during/", 40))
        self.server.start()
        self.wait(lambda: len(self.present(unreported)) < 40, "the first deletion")
        self.assertGreater(time.monotonic() - begun, self.ttl - 0.1, "the clock of file times is coarse")
        self.wait_gone(unreported)
        self.wait_known([])

    def test_a_lost_data_directory_heals(self):
        self.begin(ttl="1h")
        keys = self.write(names("a/", 50), size=10_000)
        self.wait_known(keys)
        self.server.stop()
        shutil.rmtree(self.server.data)
        keys += self.write(names("b/", 300), size=10_000)
        self.server.start()
        self.wait_known(keys)
        self.assertEqual(3_500_000, self.size())
        self.wait_for_finding("folder", "well", str(self.root), "350 files")
        self.command("set", "--cache", "c", "size=high=1MB")
        self.wait(lambda: len(self.present(keys)) <= 100, "the size limit's work")

    def test_files_from_a_backup_are_known_and_get_a_whole_ttl(self):
        keys = self.write(names("a/", 20), age=10 * DAY, root=self.space / "backup")
        self.begin(ttl="7d")
        self.run_as_user("cp", "-a", f"{self.space}/backup/.", self.root)
        self.wait_known(keys)
        for entry in self.server.entries("c").values():
            self.assertGreater(entry["remaining"], 6 * DAY)

    def test_files_that_are_deleted_by_hand_do_not_count_towards_the_limit(self):
        # Whole blocks: 90 files are within the limit, and 110 are not.
        self.begin(ttl="1h", size="high=1200KiB")
        good = self.write(names("good/", 30), size=12 << 10)
        self.wait_known(good + self.write(names("junk/", 60), size=12 << 10))
        shutil.rmtree(self.root / "junk")
        self.wait_known(good)
        good += self.write(names("new/", 20), size=12 << 10)
        self.wait_known(good)
        self.wait(lambda: self.size() == 600 << 10, "the size of the folder")
        self.assertEqual(good, self.present(good))

    def test_a_file_that_was_deleted_and_written_again_goes_like_any_other(self):
        self.begin(ttl="1h")
        keys = ["expires", "evicted"]
        others = self.write(["other"])
        self.wait_known(others + self.write(keys))
        for key in keys:
            (self.root / key).unlink()
        self.wait_known(others)
        self.wait_known(others + self.write(keys))
        self.evict("evicted")
        self.wait_gone(["evicted"])
        self.command("set", "--cache", "c", "ttl=3s", "--yes")
        self.wait_gone(["expires"])

    def test_changes_while_it_was_down_are_found(self):
        self.begin(ttl="1h")
        self.wait_known(self.write(["deleted", "grown"]))
        self.server.kill()
        (self.root / "deleted").unlink()
        keys = self.write(["grown", "new"], size=99)
        self.server.start()
        self.wait_known(keys)
        self.wait(lambda: self.size() == 198, "the new size")


class HealingWatch(Healing, Folder):
    def begin(self, **settings):
        self.watch(**settings)

    def test_a_file_that_is_read_and_then_renamed_or_deleted_leaves_no_entry(self):
        """After a listing of the root, a read may be a backup's. It counts as a use only when the next listing begins."""
        keys = self.write(["renamed", "deleted"])
        self.watch(ttl="1h")
        self.wait_known(keys)
        os.listdir(self.root)
        for key in keys:
            self.read(key)
        os.rename(self.root / "renamed", self.root / "final")
        os.remove(self.root / "deleted")
        self.wait_known(["final"])
        os.listdir(self.root)
        # The janitor reports in order, so it has reported the reads when the second of these files is known.
        for key in ("first", "second"):
            self.write([key])
            self.wait(lambda: self.entry(key), f"the adoption of {key}")
        self.assertEqual({"final", "first", "second"}, self.known())
        self.assertNotIn("✗", self.command("doctor"))


class HealingJanitor(Healing, Folder):
    def begin(self, **settings):
        self.node(**settings)
        self.janitor("--adopt-every", "1s")

    def test_sizes_that_no_report_has_told_make_the_limit_work(self):
        self.node(ttl="1h", size="high=100KB")
        keys = self.register(self.write(names("", 40), size=10_000))
        self.janitor("--adopt-every", "1s")
        self.wait(lambda: len(self.present(keys)) <= 10, "the size limit's work")
        self.assertGreaterEqual(len(self.present(keys)), 5)

    def test_what_is_excluded_is_not_adopted(self):
        self.node(ttl="1h")
        self.write(["a.keep", "ccache.conf", f"{TRASH}/left", "blob"])
        self.janitor("--adopt-every", "1s", "--exclude", "*.keep")
        self.wait_known(["blob"])
        self.wait_known(["blob", *self.write(["later"])])


class PlainJanitor(Folder):
    """A separate janitor without --adopt-every."""

    def test_doctor_counts_the_unknown_files_and_they_stay(self):
        keys = self.write(names("", 350))
        self.node(ttl="4s")
        self.register(keys[:1], size=5, ttl="1h")
        self.janitor()
        self.wait_for_finding("folder", "fault", "350 files", "1 known", "--adopt-every")
        self.assertEqual({keys[0]}, self.known())
        self.assertEqual(keys, self.present(keys))

    @needs_root
    def test_files_that_are_read_without_a_report_stay(self):
        self.mount("strictatime")
        self.rely_on_times()
        self.node()
        self.janitor()
        keys = self.register(self.write(names("a/f", 10)))
        self.outlive(keys[:5], keys[5:], ttls=1.3)
        self.assertGreater(self.entry(keys[0]).get("gen", 0), 1, "a veto has begun a new life")

    @needs_root
    def test_a_file_on_another_mount_stays_and_the_janitor_says_why(self):
        self.mount(at=self.root / "cas")
        self.mount("bind", at=self.root / "ac", source=[self.folder(self.space / "elsewhere")])
        self.node(ttl="1s")
        janitor = self.janitor()
        foreign, own = self.register(self.write(["cas/blob", "ac/blob"])), self.register(self.write(["own"]))
        self.wait_gone(own)
        self.wait(lambda: "another mount" in janitor.text(), lambda: f"the reason in {janitor.text()!r}")
        self.stay(foreign, ttls=0.5)


class Grace:
    """A hit after the janitor's acknowledgement. `begin` starts a watch, or a janitor without --adopt-every."""

    def go_and_return(self, key):
        before = (self.root / key).stat()
        self.register([key], size=5)
        self.command("set", "--cache", "c", "ttl=1s", "--yes")
        self.wait(lambda: not self.present([key]) and not self.entry(key), "the acknowledgement")
        self.command("set", "--cache", "c", "ttl=1h")
        # The janitor removes an empty folder too, at a time of its own.
        with contextlib.suppress(FileNotFoundError):
            (self.root / key).parent.rmdir()
        self.hit(key)
        self.wait(lambda: self.present([key]), "the file's return")
        after = (self.root / key).stat()
        self.assertEqual((before.st_ino, before.st_uid, before.st_mode), (after.st_ino, after.st_uid, after.st_mode))
        self.wait(lambda: self.entry(key).get("state") == "live", "a live entry")

    def test_a_hit_within_the_grace_brings_the_file_back(self):
        self.write(["ab/cd"])
        self.begin()
        self.go_and_return("ab/cd")

    @needs_root
    def test_the_file_of_another_user_comes_back_too(self):
        self.space.path.chmod(0o750)
        self.folder(self.root / "ab").chmod(0o775)
        self.write(["ab/cd"], user=COLLEAGUE)
        (self.root / "ab/cd").chmod(0o644)
        self.begin()
        self.go_and_return("ab/cd")

    def assert_group_may_write(self, umask):
        self.root.chmod(0o2775)
        self.write(["ab/cd"])
        self.addCleanup(os.umask, os.umask(umask))
        self.begin()
        self.go_and_return("ab/cd")
        self.assertRegex(stat.filemode(os.stat(self.root / "ab").st_mode), "^drwxrws")

    def test_a_folder_of_a_group_comes_back_with_its_rights(self):
        self.assert_group_may_write(umask=0o022)

    def test_the_same_under_the_units_umask_and_its_rule_against_set_id_bits(self):
        umask = re.search(r"^UMask=(\d+)", (REPOSITORY / "Config/systemd" / self.unit).read_text(), re.MULTILINE)
        self.environment["LD_PRELOAD"] = str(compiled(self.space, "restrict_set_id"))
        self.assert_group_may_write(int(umask[1], 8) if umask else 0o022)


class GraceOfWatch(Grace, Folder):
    unit = "leasehold-node.service"

    def begin(self):
        self.watch(ttl="1h", grace="1h")

    def test_after_the_grace_the_trash_is_empty_also_after_kill_9(self):
        self.watch(ttl="1s", grace="3s")
        self.wait_gone(self.write(["ab/cd"]))
        self.server.kill()
        self.server.start()
        self.wait(lambda: not self.trash(), "an empty trash")
        self.wait_known([])
        self.assertEqual([], self.present(["ab/cd"]))


class GraceOfJanitor(Grace, Folder):
    unit = "leasehold-janitor@.service"

    def begin(self):
        self.node(ttl="1h")
        self.janitor(grace="1h")


if __name__ == "__main__":
    unittest.main()
