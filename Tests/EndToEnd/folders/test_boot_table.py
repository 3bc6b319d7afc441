"""The operator's table for the states of a boot. Whatever becomes of the disk or the clock, what is used stays, what is idle
goes, and `doctor` has a fault exactly while there is one.

No cell depends on the machine's speed: the cache's TTL is long, and only entries that are meant to expire have a short one.
Without `--soak`, it runs a sample of the table, which `table_seed` draws."""

import contextlib
import json
import os
import random
import re
import time
import unittest

from fleet import checked
from folder_site import DAY, NOBODY, ORDINARY, TRASH, Folder, Watch, names, needs_root
from harness import Background, UnixHTTP, leasehold, run, wait_until
from operated_cache import Attached, OperatedCache, Rooted, Watched, bazel, nix, put
from preloads import WrongClock
from privileges import require_namespaces
from table_seed import table_seed

FILE_BYTES = 100 << 10
DISKS = [
    "late", "late_above_the_folder", "late_above_a_new_folder", "late_bind_mount", "late_under_systemd", "late_below_the_folder",
    "late_after_an_upgrade", "absent", "absent_for_good", "unmounted", "new", "tmpfs", "emptied", "moved", "read_only",
    "late_and_read_only", "renumbered", "absent_with_copies_for_the_limit", "absent_with_copies_for_rm",
    "moved_without_a_file", "moved_to_a_bound_folder", "tmpfs_given_up", "absent_and_filled", "absent_twice", "moved_after_a_wait"]
CLOCKS = ["set_back", "set_back_by_hours", "set_back_at_a_boot", "set_forward", "behind_and_corrected"]
TABLE = [(keeper, state) for keeper in (Watched, Rooted, Attached) for state in DISKS + CLOCKS]
ALWAYS = [(Rooted, "absent"), (Rooted, "absent_with_copies_for_the_limit"), (Watched, "set_back"),
          (Rooted, "moved_without_a_file"), (Attached, "moved_to_a_bound_folder"), (Rooted, "tmpfs_given_up"),
          (Rooted, "absent_and_filled"), (Watched, "absent_twice")]
SAMPLE = ALWAYS + random.Random(table_seed()).sample([cell for cell in TABLE if cell not in ALWAYS], 4)


@needs_root
class Booted(OperatedCache):
    ttl, max_bytes = 7 * DAY, 20 * FILE_BYTES

    def check(self, keeper, state):
        require_namespaces()
        self.new_workspace()
        self.kind, self.data, self.disk = keeper, self.space / "data", self.space / "mnt/c"
        self.root = self.disk
        self.disk.mkdir(parents=True)
        getattr(self, state)()
        if state in CLOCKS:
            self.check_expiry()
        self.wait_for_health()

    def first_start(self):
        self.root.mkdir(exist_ok=True)
        self.keeper = self.kind(self, self.ttl)
        self.keeper.start()

    def mount(self, *source, at=None):
        checked("mount", *source, at or self.disk)
        self.addCleanup(run, "umount", "--lazy", at or self.disk)

    def call(self, method, path, body=None):
        with contextlib.closing(UnixHTTP(self.keeper.api)) as api:
            status, answer = api.call(method, f"/v1/caches/c/{path}", body)
        self.assertLess(status, 300, answer)
        return answer

    def leases(self):
        return {one["key"]: one["ttl"] for one in self.call("GET", "entries?limit=1000&state=live")["entries"]}

    def upload(self, keys, size=FILE_BYTES):
        """One after the other, so that they have an order of use."""
        for key in keys:
            put(self.root, {key: bytes(size)})
            self.wait(lambda key=key: key in self.leases() or not self.present([key]), f"the entry of {key}", 60)
        return keys

    def give_ttl(self, key, ttl):
        self.call("POST", "entries", json.dumps({"key": key, "ttl": ttl}))

    def wait_gone(self, keys):
        self.wait(lambda: not self.present(keys), lambda: f"the deletion of {self.present(keys)}", 60)

    def wait_for_limit(self, keys):
        self.wait(lambda: len(self.present(keys)) * FILE_BYTES <= self.max_bytes, "the size limit", 60)

    def wait_for_fault(self, words):
        def found():
            return [one for one in self.keeper.faults() if re.search(words, str(one)) and str(self.root) in str(one)]

        return self.wait(found, lambda: f"{words!r} in {self.keeper.faults()}", 60)[0]

    def wait_for_health(self):
        self.wait(lambda: not self.keeper.faults(), lambda: f"the end of {self.keeper.faults()}", 60)

    def check_expiry(self):
        """Nothing expires before the folder has been compared with the entries, so this also waits for that."""
        self.wait_for_health()
        self.upload(["idle"], size=1)
        self.give_ttl("idle", "1s")
        self.wait_gone(["idle"])


class Disk(Booted):
    def new_disk(self, name="image"):
        with open(self.space / name, "wb") as file:
            file.truncate(32 << 20)
        checked("mkfs.ext4", "-q", self.space / name)
        return ["-o", "loop", self.space / name]

    def fill(self, source=None):
        self.source = source or self.new_disk()
        self.mount(*self.source)
        self.files = put(self.root, bazel("one") | nix("one") | {key: bytes(FILE_BYTES) for key in names("ab/", 10)})
        self.first_start()
        self.wait(lambda: set(self.leases()) == set(self.files), "the entries")
        self.give_ttl("ab/0", "90d")
        checked(leasehold(), "pin", "ab/1", "--api", f"unix:{self.keeper.api}")
        self.before = self.leases()
        self.wait_for_health()

    def shut_down(self):
        self.keeper.stop()
        # The namespaces of other tests may hold the disk.
        checked("umount", "--lazy", self.disk)

    def boot_without_disk(self):
        self.keeper.spawn()
        return self.wait_for_fault("mount (the|its) disk")

    def arrive(self):
        self.mount(*self.source)
        self.check_kept()

    def check_kept(self):
        self.check_expiry()
        self.assertEqual(self.files, self.present(self.files))
        self.wait(lambda: self.before == self.leases(), lambda: f"{self.before} in place of {self.leases()}")
        self.assertTrue(self.call("GET", "entries/ab/1")["pinned"])

    def check_forgotten(self):
        self.check_expiry()
        self.wait(lambda: not set(self.leases()) - {"ab/1"}, lambda: f"the end of {self.leases()}")

    def late(self, source=None):
        self.fill(source)
        self.shut_down()
        self.boot_without_disk()
        self.arrive()

    def late_above_the_folder(self):
        self.root = self.disk / "c"
        self.late()

    def late_above_a_new_folder(self):
        self.root = self.disk / "c"
        self.fill()
        self.shut_down()
        put(self.root, {"early": b"x"})
        self.boot_without_disk()
        self.arrive()

    def late_bind_mount(self):
        (self.space / "same disk").mkdir()
        self.late(["--bind", self.space / "same disk"])

    def late_under_systemd(self):
        """ReadWritePaths makes a mount of the bare folder."""
        self.fill()
        self.shut_down()
        self.mount("--bind", self.disk)
        self.boot_without_disk()
        self.arrive()

    def late_below_the_folder(self):
        """Another mount is no part of the cache, also if a file that it hides has an entry."""
        self.fill()
        self.upload(["below/file"])
        other = put(self.space / "other", {"file": b"x"})
        self.mount("--bind", self.space / "other", at=self.root / "below")
        self.give_ttl("below/file", "1s")
        self.check_kept()
        self.assertEqual(other, os.listdir(self.root / "below"))

    def late_after_an_upgrade(self):
        """Release 0.9 has not recorded the disk."""
        self.fill()
        self.shut_down()
        for record in list(self.space.path.rglob("mount-c")):
            record.unlink()
        if self.kind is Watched:
            # Its data names the file system, so the trash of an earlier late boot does not mislead it.
            (self.root / TRASH).mkdir()
        self.boot_without_disk()
        self.upload(["meanwhile"])
        self.keeper.stop()
        self.boot_without_disk()
        self.arrive()

    def absent(self):
        """Clients fill the bare mount point, also with a file that the disk has."""
        self.fill()
        self.shut_down()
        self.boot_without_disk()
        self.give_ttl("ab/2", "1s")
        bare = self.upload(["ab/0", *names("bare/", 21)])
        self.wait_for_limit(bare)
        self.keeper.stop()
        self.boot_without_disk()
        bare += self.upload(names("later/", 6))
        self.wait_for_limit(bare)
        self.assertEqual(bare[-6:], self.present(["ab/0", *bare[-6:]]))
        self.assertLessEqual(set(self.before), set(self.leases()))
        self.call("DELETE", "entries/ab/3")
        self.mount(*self.source)
        for key in ("ab/2", "ab/3"):
            self.wait_gone([key])
            self.files.remove(key)
            del self.before[key]
        self.check_kept()

    def boot_with_copies(self):
        """Clients have uploaded again what a result and a narinfo on the disk name."""
        self.fill()
        self.shut_down()
        self.boot_without_disk()
        self.keeper.stop()
        copies = put(self.root, dict(file for group in (bazel("one"), nix("one")) for file in list(group.items())[:-1]))
        self.boot_without_disk()
        self.upload(["first"])
        return copies

    def absent_with_copies_for_the_limit(self):
        copies = self.boot_with_copies()
        self.upload(names("bare/", 24))
        self.wait_gone(copies)
        self.upload(["last"], size=1)
        self.arrive()

    def absent_with_copies_for_rm(self):
        for key in self.boot_with_copies():
            (self.root / key).unlink()
        self.let_it_work()
        self.arrive()

    def absent_for_good(self):
        self.fill()
        self.shut_down()
        checked("sh", "-c", re.search("`(.*?)`", self.boot_without_disk()["remedy"])[1])
        self.check_forgotten()

    def unmounted(self):
        self.fill()
        checked("umount", "--lazy", self.disk)
        self.wait_for_fault("not mounted")
        self.upload(["meanwhile"])
        self.arrive()

    def new(self):
        self.fill()
        self.shut_down()
        self.boot_without_disk()
        self.mount(*self.new_disk("second"))
        self.check_forgotten()

    def tmpfs(self):
        self.fill(["-t", "tmpfs", "leasehold-test"])
        self.shut_down()
        self.mount(*self.source)
        self.keeper.start()
        self.check_forgotten()

    def emptied(self):
        self.fill()
        self.keeper.stop()
        checked("find", self.root, "-mindepth", "1", "-delete")
        self.keeper.start()
        self.check_forgotten()

    def moved(self):
        """The cache gives up its disk, and takes its files along."""
        self.fill()
        checked("cp", "-a", self.root, self.space / "copy")
        self.shut_down()
        (self.space / "copy").rename(self.root)
        self.keeper.start()
        self.check_kept()

    def copy_all_but_one(self):
        checked("cp", "-a", self.root, self.space / "copy")
        self.shut_down()
        (self.space / "copy/ab/9").unlink()
        self.files.remove("ab/9")
        del self.before["ab/9"]
        return self.space / "copy"

    def moved_without_a_file(self):
        self.fill()
        self.copy_all_but_one().rename(self.root)
        self.keeper.start()
        self.check_kept()
        self.assertIn(f"{self.root} has left its former disk", self.keeper.log.read_text())

    def moved_to_a_bound_folder(self):
        self.fill()
        self.mount("--bind", self.copy_all_but_one())
        self.keeper.start()
        self.check_kept()

    def tmpfs_given_up(self):
        self.fill(["-t", "tmpfs", "leasehold-test"])
        self.shut_down()
        self.keeper.start()
        self.check_forgotten()

    def absent_and_filled(self):
        """The bare mount point gets more files than the disk has, before the start and during the wait."""
        self.fill()
        self.shut_down()
        early = put(self.root, dict.fromkeys(names("early/", 2 * len(self.files)), b"x"))
        for round_name in ("first/", "second/"):
            self.boot_without_disk()
            self.wait(lambda: set(early) <= set(self.leases()), "the scan")
            self.upload(names(round_name, len(self.files) + 1), size=1)
            self.keeper.stop()
        self.boot_without_disk()
        self.arrive()

    def wait_with_copies(self):
        """During a wait, clients upload all files again but one. The disk then hides these copies."""
        self.fill()
        contents = {key: (self.root / key).read_bytes() for key in self.files if key != "ab/0"}
        self.shut_down()
        self.boot_without_disk()
        self.wait((self.root / TRASH).exists, "the end of the first scan")
        put(self.root, contents)
        self.keeper.stop()
        self.mount(*self.source)
        self.keeper.start()
        self.check_kept()

    def absent_twice(self):
        self.wait_with_copies()
        self.shut_down()
        self.boot_without_disk()
        self.let_it_work()
        self.wait_for_fault("not mounted")
        self.arrive()

    def moved_after_a_wait(self):
        self.wait_with_copies()
        copy = self.copy_all_but_one()
        (self.root / "ab/9").unlink()
        checked("cp", "-a", f"{copy}/.", self.root)
        self.keeper.start()
        self.check_kept()

    def read_only(self):
        self.fill()
        self.keeper.stop()
        checked("mount", "-o", "remount,bind,ro", self.disk)
        self.keeper.spawn()
        self.check_pause()

    def late_and_read_only(self):
        self.fill()
        self.shut_down()
        self.boot_without_disk()
        self.mount("--mkdir", *self.source, at=self.space / "aside")
        checked("mount", "-o", "remount,bind,ro", self.space / "aside")
        self.mount("--bind", self.space / "aside")
        self.check_pause()

    def check_pause(self):
        self.wait_for_fault("Read-only.*for writing")
        checked("mount", "-o", "remount,bind,rw", self.disk)
        self.check_kept()

    def renumbered(self):
        """A copy of the image is the same file system on another device."""
        self.fill()
        self.keeper.stop()
        former = self.disk.stat().st_dev
        checked("sync", "--file-system", self.disk)
        checked("cp", self.space / "image", self.space / "second")
        holder = os.open(self.disk, os.O_RDONLY)
        self.addCleanup(os.close, holder)
        checked("umount", "--lazy", self.disk)
        self.mount("-o", "loop", self.space / "second")
        self.assertNotEqual(former, self.disk.stat().st_dev)
        self.keeper.start()
        self.check_kept()


class Clock(Booted):
    def fill(self, error_seconds):
        self.mount("-t", "tmpfs", "-o", "relatime", "leasehold-test")
        self.clock = WrongClock(self.space)
        self.prefix = self.clock.prefix
        self.first_start()
        self.idle = self.upload(names("before/", 2))
        self.clock.step(error_seconds)
        self.used = self.upload(["again"])
        self.idle += self.upload(names("wrong/", 16))
        for key in self.idle[-3:]:
            (self.root / key).read_bytes()
        # The store knows a use to about a second.
        self.let_it_work()

    def press(self, prefix):
        self.used += self.upload(names(prefix, 6))
        self.wait_for_limit(self.idle + self.used)
        self.assertEqual(self.used, self.present(self.used), "files in use are lost")

    def check_order(self):
        (self.root / "again").read_bytes()
        self.press("new/")
        self.keeper.stop()
        self.keeper.start()
        self.press("newer/")
        self.assertTrue(self.present(self.idle), "more has gone than the limit needs")

    def set_back(self, seconds=16 * DAY):
        self.fill(seconds)
        self.clock.correct()
        self.check_order()
        self.assertEqual([], self.present(self.idle[:2]))

    def set_back_by_hours(self):
        self.set_back(2 * 3_600)

    def set_back_at_a_boot(self):
        self.fill(16 * DAY)
        self.keeper.stop()
        self.clock.correct()
        self.keeper.start()
        self.check_order()

    def set_forward(self):
        self.fill(16 * DAY)
        self.assertEqual(self.idle, self.present(self.idle))
        self.check_order()
        # `doctor` compares its own clock with that of the node which it asks.
        faults = self.keeper.faults(self.prefix if self.kind is Attached else ())
        self.assertIn("wrong-clock", [one["kind"] for one in faults])
        self.clock.correct()

    def behind_and_corrected(self):
        self.fill(-16 * DAY)
        self.clock.correct()
        self.check_order()


@needs_root
class OtherKeepers(Folder):
    def test_a_bad_folder_pauses_only_itself(self):
        frozen, closed, damaged = (self.folder(self.space / name) for name in ("frozen", "closed", "damaged"))
        self.mount(at=frozen)
        watch = self.watch(frozen, closed, damaged)
        watch.wait_for(lambda: watch.text().count("watching /") == 4, "all four folders")
        judgement = watch.data.parent / "damaged/judgement-damaged"
        self.wait(judgement.exists, "the judgement")
        watch.stop()
        self.write(["idle"], root=frozen)
        self.as_root("mount", "-o", "remount,bind,ro", frozen)
        closed.chmod(0)
        judgement.write_text("noise")
        watch.start()
        self.wait_gone(self.write(["idle"]))
        self.command("doctor")
        for name, words in {"closed": "Permission denied", "damaged": "it is damaged", "frozen": "Read-only"}.items():
            self.server = Watch(watch.log, [], watch.data.parent / name, {})
            self.wait(self.server.serves, "its node")
            self.wait_for_finding("hearing", "fault", words)
        self.as_root("mount", "-o", "remount,bind,rw", frozen)
        self.wait_gone([frozen / "idle"])
        self.command("doctor")

    def test_a_folder_that_needs_an_agreement_stops_no_other_when_nobody_answers(self):
        other = self.folder(self.space / "other")
        watch = self.watch(other)
        watch.wait_for(lambda: watch.text().count("watching /") == 2, "both folders").stop()
        self.mount(at=other)
        self.write(["photo.jpg"], root=other, age=400 * DAY)
        self.server = self.watcher(other).start()
        self.wait_gone(self.write(["idle"]))
        self.stay([other / "photo.jpg"], ttls=0.5)

    def test_an_ordinary_user_is_not_blamed_for_lost_and_found_or_the_mount_point(self):
        disk = self.disk("ext4", at=self.space / "disk")
        self.watch("--unit", "uploads", ttl="1h")
        keys = self.write(["blob"], root=disk)
        self.mount("bind", source=[disk])
        # It wakes the janitor.
        self.command("why", "blob", check=False)
        self.wait_for_finding("folder", "1 file")
        self.command("doctor")
        self.server.stop()
        self.as_root("umount", "--lazy", self.root)
        os.chown(self.root, 0, 0)
        self.server.spawn().wait_for(self.server.serves, "its node")
        self.wait_for_finding("hearing", "fault", "not mounted")
        self.wait_known(keys)
        os.chown(self.root, NOBODY, NOBODY)
        self.run_as_user(leasehold(), "watch", self.root, "--agree", "--yes")
        self.wait_known([])

    def test_a_separate_janitor_keeps_the_entries_of_an_unmounted_disk(self):
        self.mount("bind", source=[self.folder(self.space / "disk")])
        self.node(ttl="1h")
        keys = self.register(self.write(names("blob", 5)))
        self.janitor("--adopt-every", "1s")
        self.as_root("umount", "--lazy", self.root)
        self.register(self.write(["bare"]) + keys[:1], ttl="1s")
        self.wait_for_finding("folder", "fault", "not mounted")
        self.wait_gone(["bare"])
        self.wait(lambda: self.entry(keys[0])["gen"] > 2, "two vetoes")
        self.wait_known(keys)
        self.mount("bind", source=[self.space / "disk"])
        self.wait_gone(keys[:1])
        self.wait_known(keys[1:])
        self.wait(lambda: "fault" not in self.findings("folder"), "the end of the fault")

    def janitor_beside_fstab(self):
        """Its /etc/fstab lists a disk for the folder."""
        (self.space / "fstab").write_text(f"UUID=gone {self.root} ext4 nofail 0 0\n")
        script = f'touch /etc/fstab; mount --bind {self.space}/fstab /etc/fstab; exec "$@"'
        return self.space.own(Background(self.space, self.unique("janitor"), [
            "unshare", "-m", "sh", "-ec", script, "-", *ORDINARY, leasehold(), "janitor", "--cache=c", "--root", self.root,
            "--events", self.server.events_path, "--grace=0s"]))

    def test_files_from_a_wait_do_not_count_after_the_restart_of_a_separate_janitor(self):
        self.node(ttl="1h")
        on_disk = self.register(names("blob", 3))
        janitor = self.janitor_beside_fstab()
        self.wait((self.root / TRASH / "bare-mount-point").exists, "the first scan")
        bare = self.register(self.write(names("bare", 6)))
        janitor.stop()
        self.janitor_beside_fstab()
        self.register([on_disk[0], bare[0]], ttl="1s")
        self.wait_gone(bare[:1])
        self.wait(lambda: self.entry(on_disk[0])["gen"] > 2, "two vetoes")
        self.wait_for_finding("folder", "fault", "not mounted")
        self.wait_known(on_disk + bare[1:])

    def test_the_files_of_a_folder_outweigh_a_line_in_fstab(self):
        self.node(ttl="1h")
        keys = self.register(self.write(names("blob", 6)))
        (self.root / keys[0]).unlink()
        self.janitor_beside_fstab()
        self.register(keys[:2], ttl="1s")
        self.wait_known(keys[2:])
        self.assertNotIn("not mounted", self.command("doctor", check=False))

    def test_clean_keeps_the_newest_files_after_a_small_step_back_of_the_clock(self):
        self.mount("relatime")
        clock = WrongClock(self.space)
        idle = self.write(names("idle", 5), size=FILE_BYTES)
        clock.step(DAY // 2)
        used = self.write(names("used", 5), size=FILE_BYTES)
        clock.correct()
        self.run_as_user(*clock.prefix, leasehold(), "clean", self.root, "--yes", "--max-size", 7 * FILE_BYTES)
        self.assertEqual(used, self.present(used))
        self.assertLessEqual(len(self.present(idle)), 2)

    def test_clean_takes_idle_files_that_are_dated_hours_ahead_before_used_ones(self):
        self.mount("relatime")
        idle = self.write(names("idle", 5), size=FILE_BYTES, age=-2 * 3_600)
        arrived = time.time()
        wait_until(lambda: time.time() > arrived + 1.1, "a later second")
        used = self.write(names("used", 5), size=FILE_BYTES)
        self.run_as_user(leasehold(), "clean", self.root, "--yes", "--max-size", 7 * FILE_BYTES)
        self.assertEqual(used, self.present(used))
        self.assertLessEqual(len(self.present(idle)), 2)

    def test_clean_takes_the_files_from_the_future_for_a_limit_but_not_for_their_age(self):
        self.mount("relatime")
        clock = WrongClock(self.space)
        for flags in [], ["--unit", "depth=1"]:
            clock.step(16 * DAY)
            wrong = self.write([f"wrong{number}/blob" for number in range(4)], size=FILE_BYTES)
            used = self.write(["again/blob"], size=FILE_BYTES)
            clock.correct()
            self.read(used[0])
            used += self.write(["new/blob"], size=FILE_BYTES)
            clean = [*clock.prefix, leasehold(), "clean", self.root, "--yes", "--ttl", "1d", *flags]
            self.run_as_user(*clean)
            self.assertEqual(wrong + used, self.present(wrong + used))
            self.run_as_user(*clean, "--max-size", 5 * FILE_BYTES // 2)
            self.assertEqual(used, self.present(wrong + used))

    def test_the_sidecars_own_limit_takes_the_entries_from_the_future(self):
        clock = WrongClock(self.space)
        self.node(ttl="7d", size=f"high={20 * FILE_BYTES}").stop()
        self.server.prefix = [*ORDINARY, *clock.prefix]
        clock.step(16 * DAY)
        self.server.start()
        wrong = self.register(names("wrong", 16), size=FILE_BYTES)
        clock.correct()
        self.wait(lambda: self.entry(wrong[-1])["idle"] >= 2, "some idle time")
        used = self.register(names("new", 6), size=FILE_BYTES)
        self.wait(lambda: len(self.server.entries("c", "live")) <= 20, "the size limit")
        self.assertLessEqual(set(used), set(self.server.entries("c", "live")))


def add_class(keeper, state):
    """Each cell is a class, so that the lanes share them."""
    name = f"{keeper.__name__}_{state}"
    members = {"test_cell": lambda self: self.check(keeper, state), "__module__": __name__}
    globals()[name] = type(name, (Disk if state in DISKS else Clock,), members)


for cell in TABLE if "SOAK" in os.environ else SAMPLE:
    add_class(*cell)


if __name__ == "__main__":
    unittest.main()
