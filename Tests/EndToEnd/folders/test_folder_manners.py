"""`watch` is not in the way: of other programs, of builds under a limit, and of a user who has stopped it or changes a flag."""

import json
import os
import re
import shutil
import time
import unittest

from folder_site import DAY, ORDINARY, TRASH, Folder, as_user, names, needs_root
from harness import Background, leasehold, run, wait_until
from preloads import days_ahead, faketime_library
from privileges import require_namespaces
from test_folder_profiles import crate
from test_folder_service import ALONE

SOAK = bool(os.environ.get("SOAK"))
RUNS = 100 if SOAK else 4
MIB = 1 << 20


class LikeAnyFolder(Folder):
    def fail_never(self, command, fill=lambda: None):
        self.watch()
        for number in range(RUNS):
            self.folder(self.root)
            fill()
            keys = self.write([f"{one % 30:02x}/{number}-{one}" for one in range(1_500)])
            self.wait(lambda: self.entry(keys[-1]) or not self.present(keys[-1:]), "the adoption")
            self.run_as_user("sh", "-ec", command, cwd=self.root.parent, environment={"PATH": "/usr/bin:/bin"})
            self.assertFalse(self.root.exists())

    def test_rm(self):
        self.fail_never("rm -rf c")

    def test_git_clean(self):
        self.root = self.folder(self.space / "project/c")
        self.run_as_user("sh", "-ec", "git init -q; echo c >.gitignore; git add .gitignore", cwd=self.root.parent)
        self.fail_never("git clean -xfdq")

    def test_cargo_clean(self):
        self.run_as_user("cargo", "init", "-q", "--vcs", "none", "project", environment={"PATH": "/usr/bin:/bin"})
        self.root = self.folder(self.space / "project/c")
        self.fail_never("cargo clean --target-dir c")

    def test_the_trash_returns_only_when_the_folder_is_in_use_again(self):
        self.write(["first"])
        self.watch(ttl="1h")
        self.wait((self.root / TRASH).exists, "the trash")
        self.run_as_user("find", self.root, "-mindepth", "1", "-delete")
        self.wait_known([])
        self.assertEqual([], os.listdir(self.root))
        self.wait_known(self.write(["second"]))
        self.wait((self.root / TRASH).exists, "the new trash", 40)

    @needs_root
    def test_the_owner_can_read_and_delete_what_root_has_put_there(self):
        keys = self.write(["a/unused"])
        self.watch(grace="1h", prefix=[])
        self.wait_gone(keys)
        self.run_as_user("sh", "-ec", "du c; tar -cf c.tar c; rm -rf c")


@needs_root
class FullDisks(Folder):
    def test_without_a_free_inode_it_deletes_in_place(self):
        self.mount("nr_inodes=101")
        keys = self.write(names("", 100), age=3_600)
        self.watch("--min-free-inodes", "30%", ttl="7d")
        self.wait(lambda: os.statvfs(self.root).f_favail >= 29, "free inodes")
        self.assertGreater(len(self.present(keys)), 55)

    def test_on_a_full_ext4_files_and_directories_go_when_they_become_due(self):
        self.disk("ext4")
        keys = self.write([".package-cache", "registry/src/i/a/lib.rs", "registry/cache/i/a.crate"])
        filling = "fallocate -l 200M ballast; cat /dev/zero >>ballast; while mkdir ballast$((n+=1)); do :; done"
        self.run_as_user("sh", "-c", filling, cwd=self.root)
        self.watch(grace="1m")
        self.wait_gone(keys[1:])
        self.assertNotIn("fault", self.findings("hearing"))

    def test_a_minimum_out_of_reach_is_announced_and_spares_a_running_build(self):
        self.mount("size=20m", at=self.space / "disk")
        self.root = self.folder(self.space / "disk/c")
        self.write(["other"], size=17 * MIB, root=self.root.parent)
        old, new = self.write(["old"], size=4_096, age=3_600), self.write(["new"], size=4_096)
        preview = self.run_as_user(leasehold(), "clean", self.root, "--min-free", "20%", "--dry-run")
        self.assertIn("would delete 1 of 2", preview.stdout)
        self.assertIn("cannot be reached", preview.stderr)
        watch = self.at_terminal(self.watcher("--min-free", "20%", ttl="7d"), "y\n").wait_ready()
        self.assertRegex(watch.text(), r"(?s)cannot be reached.*\[y/N\].*In force: TTL 7d, minimum free space 20%\.")
        self.stay(new + self.write(["build/f7.o"], size=4_096))
        self.assertEqual([], self.present(old))

    @unittest.skipUnless(SOAK, "it needs an idle machine")
    def test_a_writer_that_fills_the_reserve_in_two_seconds_has_no_failure(self):
        """The usual pace takes up to four seconds. A writer that was late does not catch up."""
        self.mount("size=200m")
        self.watch("--min-free", "20%", ttl="7d")
        with as_user():
            for number in range(330):
                begun = time.monotonic()
                (self.root / f"{number:040x}").write_bytes(bytes(MIB))
                time.sleep(max(0, begun + 1 / 20 - time.monotonic()))
        self.assertGreater(len(os.listdir(self.root)), 120)


@needs_root
class FirstLimit(Folder):
    """The limit is set while `watch` runs."""

    def test_it_spares_what_was_just_read(self):
        self.mount()
        self.watch(ttl="7d", window="1h")
        hot = self.write(["hot"], size=MIB)
        self.wait_known(hot)
        others = self.write(names("other", 10), size=MIB)
        self.wait_known(hot + others)
        self.read("hot")
        # The janitor takes the kernel's events in order.
        self.wait_known(hot + others + self.write(["marker"]))
        self.command("set", "size=6MiB", "--yes")
        self.wait(lambda: len(self.present(hot + others)) <= 5, "the low mark")
        self.assertEqual(hot, self.present(hot))
        self.assertNotIn("fault", self.findings("hearing"))

    def test_its_preview_knows_that_the_disk_has_just_filled(self):
        self.mount("size=20m", at=self.space / "disk")
        self.root = self.folder(self.space / "disk/c")
        keys = self.write(names("blob", 10), size=MIB, age=3_600)
        self.watch(ttl="7d")
        self.wait_known(keys)
        self.wait_for_finding("disk", "free")
        self.write(["other"], size=9 * MIB, root=self.root.parent)
        self.assertIn("The new limit evicts 4 entries", self.command("set", "size=free=20%", "--yes"))
        self.wait(lambda: len(self.present(keys)) == 6, "the deletion of as many")


@needs_root
class Consent(Folder):
    def photos(self):
        return self.write([f"2024/img{number}.jpg" for number in range(5)], age=400 * DAY)

    def test_another_disk_pauses_the_watch_until_the_user_agrees(self):
        self.disk("ext4")
        self.write(["blob"])
        self.watch()
        self.disk("ext4", at=self.space / "other")
        own, self.root = self.root, self.space / "other"
        photos = self.photos()
        self.root = own
        self.as_root("umount", "--lazy", self.root)
        self.mount("bind", source=[self.space / "other"])
        command = f"leasehold watch {self.root} --agree"
        self.wait_for_finding("hearing", "fault", "another file system", command)
        self.stay(photos)
        self.server.stop()
        self.server.spawn().wait_for(lambda: command in self.server.text(), "the message under --yes")
        self.stay(photos)
        declined = self.run_as_user(leasehold(), *command.split()[1:], check=False)
        self.assertRegex(declined.stdout, r"5 files .* would be deleted at once")
        self.assertEqual((1, photos), (declined.returncode, self.present(photos)))
        self.run_as_user(leasehold(), *command.split()[1:], "--yes")
        self.wait_gone(photos)

    def test_files_beneath_the_mount_point_and_old_files_in_a_tmpfs_stay(self):
        photos = self.photos()
        self.mount()
        self.watch()
        self.as_root("umount", "--lazy", self.root)
        self.wait_for_finding("hearing", "another file system")
        self.stay(photos)
        self.server.stop()
        self.mount()
        self.photos()
        self.server.spawn().wait_for(lambda: "--agree" in self.server.text(), "the pause")
        self.stay(photos)

    def test_a_scratch_disk_that_is_formatted_again_needs_no_agreement(self):
        self.disk("ext4")
        self.watch("--min-free", "20%")
        self.server.stop()
        self.as_root("umount", self.root)
        self.disk("ext4")
        keys = self.write(["of-an-early-job"])
        self.server.start()
        self.wait_gone(keys + self.write(["of-a-later-job"]))
        self.assertNotIn("fault", self.findings("hearing"))

    def go_on_with_the_pin(self):
        keys = self.write(["pinned", "unused"])
        self.wait_gone(keys[1:])
        self.stay(keys[:1], ttls=0.5)

    def test_a_new_folder_a_new_tmpfs_and_a_restored_backup_go_on_with_their_pins(self):
        self.mount(at=self.space / "disk")
        self.root = self.folder(self.space / "disk/c")
        self.watch()
        self.command("pin", "pinned")
        shutil.rmtree(self.root)
        self.folder(self.root)
        self.go_on_with_the_pin()
        self.server.stop()
        self.mount(at=self.space / "disk")
        self.folder(self.root)
        self.server.start()
        self.go_on_with_the_pin()
        self.server.stop()
        self.run_as_user("tar", "-cf", "backup.tar", "disk/c", "s")
        shutil.rmtree(self.space / "s")
        self.disk("ext4", at=self.space / "disk")
        self.run_as_user("tar", "-xf", "backup.tar")
        self.server.start()
        self.go_on_with_the_pin()


class Flags(Folder):
    def test_a_start_shows_what_has_changed_and_asks_before_an_exclusion_is_dropped(self):
        self.write(["keep/f0"])
        self.assertIn("Excluded: keep", self.watch("--max-size", "1GB", "--exclude", "keep", ttl="90d").text())
        self.server.stop()
        watch = self.at_terminal(self.watcher(ttl="30d"), "n\n")
        self.assertEqual(1, watch.refusal())
        self.assertRegex(watch.text(), "--ttl 90d becomes --ttl 30d\n  --max-size 1GB is dropped\n  --exclude keep is dropped")
        self.assertIn("--exclude keep is dropped", self.watch(ttl="30d").text())

    def test_a_pattern_or_a_pin_that_covers_nothing_gets_a_warning(self):
        self.write(["app/f", "other/g.keep"])
        self.write(["second/f"], root=self.space / "d")
        flags = [word for pattern in ("**/app/**", "c/app/g", "app", "*.keep", "second") for word in ("--exclude", pattern)]
        preview = self.run_as_user(leasehold(), "clean", self.root, self.space / "d", "--dry-run", *flags).stderr
        self.assertEqual(["'**/app/**'", "c/app/g"], re.findall(r"--exclude (\S+) matches nothing", preview))
        self.assertEqual(["'**/app/**'", "c/app/g", "second"],
                         re.findall(r"--exclude (\S+) matches nothing", self.watch(*flags, ttl="1h").text()))
        self.assertIn("protects nothing", self.run_as_user(leasehold(), "pin", "nope").stderr)

    def test_a_renamed_folder_on_another_file_system_does_not_lose_its_pins_silently(self):
        self.watch(ttl="1h")
        self.wait((self.root / TRASH).exists, "the trash")
        self.server.stop()
        self.run_as_user("sh", "-ec", "cp -a c renamed; rm -r c")
        self.assertIn("give --cache c to keep them", self.watch(root=self.space / "renamed", ttl="1h").text())

    def test_names_that_are_not_plain_text(self):
        bad = os.fsdecode(b"bad\xff")
        self.root = self.folder(self.space / "caché")
        self.write([bad, "left\u202etfel"])
        self.server = self.watcher("--yes", ttl="1h", grace="1h")
        self.assertIn("leasehold/cache\n", self.server.start().text())
        self.assertIn("left\\u202etfel", self.run_as_user(leasehold(), "ls").stdout)
        self.assertIn("covers 1 entry", self.run_as_user(leasehold(), "pin", self.root / bad).stderr)
        self.assertIn("pinned", self.run_as_user(leasehold(), "why", bad).stdout)
        self.run_as_user(leasehold(), "evict", bad)
        self.wait_gone([bad])
        restored = json.loads(self.run_as_user(leasehold(), "undo", "--json", self.root / bad).stdout)
        self.assertEqual(("restored", [bad]), (restored["outcome"], self.present([bad])))
        self.assertIn("not valid UTF-8", self.run_as_user(leasehold(), "scan", self.folder(self.space / bad), check=False).stderr)
        self.assertIn("a\\x1b[2J", self.run_as_user(leasehold(), "watch", "a\x1b[2J", "b", "--x", "a\x1b[2J", check=False).stderr
                      + self.run_as_user(leasehold(), "clean", "a\x1b[2J", check=False).stderr)

    def test_the_unit_has_the_path_by_which_the_program_was_started(self):
        systemctl = self.folder(self.space / "bin") / "systemctl"
        systemctl.write_text('#!/bin/sh\ntest "$2" != enable\n')
        systemctl.chmod(0o755)
        link = self.folder(self.space / "it's") / "leasehold"
        link.symlink_to(leasehold())
        path = f"{systemctl.parent}:{link.parent}:{self.environment['PATH']}"
        said = self.run_as_user("leasehold", "watch", self.root, "--install", environment={"PATH": path}, check=False)
        self.assertNotRegex(said.stdout + said.stderr, "watching|freed|event hub")
        (unit,) = (self.home / ".config/systemd/user").iterdir()
        self.assertIn(f'"{link}" "watch"', unit.read_text())
        self.assertEqual("", run("systemd-analyze", "verify", unit).stderr)


@needs_root
class NoDeadEnds(Folder):
    def setUp(self):
        super().setUp()
        require_namespaces()

    def said(self, *arguments, limits="true"):
        done = self.run_as_user("sh", "-c", f'{limits}; exec "$@"', "sh", leasehold(), *arguments, prefix=ALONE, check=False)
        return done.returncode, done.stdout + done.stderr

    def test_without_a_running_watch_each_command_says_what_to_type(self):
        for command in (["doctor"], ["ls"], ["why", "x"]):
            self.assertRegex(self.said(*command)[1], "no folder is being watched.*`leasehold --help` shows how to start")
        self.write(["blob"])
        self.watch("--exclude", "a b", "--min-free", "1%", ttl="30d").stop()
        for command in (["doctor"], ["ls"], ["why", "blob"], ["unpin", "blob"], ["scan", self.root], ["clean", self.root]):
            typed = re.search(f"{self.root} is not being watched: start it again with `leasehold (.*?)`", self.said(*command)[1])
            self.assertTrue(typed, self.said(*command))
        again = self.background("sh", "-c", f'exec "$0" {typed[1]}', leasehold())
        wait_until(lambda: "watching /" in again.text(), "the start", log=again.log)
        self.assertNotIn("Changes", again.text())

    def test_one_page_shows_all_watched_folders(self):
        for name in ("c", "d"):
            self.write([f"of-{name}"], root=self.space / name)
            last = self.watch(root=self.space / name, ttl="1h")
        page = self.space.own(Background(self.space, "open", [*ALONE, *ORDINARY, leasehold(), "open"], env=self.environment))
        address = wait_until(lambda: re.search(r"(http://\S+/)#token=(\w+)\n", page.text()), "the page's address", log=page.log)

        def get(path):
            return json.loads(run("nsenter", f"--net=/proc/{page.process.pid}/ns/net", "curl", "-sSf", "--noproxy", "*", "-H",
                                  f"Authorization: Bearer {address[2]}", f"{address[1]}v1/{path}").stdout)

        self.assertEqual(["c", "d"], [cache["cache"] for cache in get("caches")["caches"]])
        self.assertEqual(["of-d"], [entry["key"] for entry in get("caches/d/entries")["entries"]])
        self.assertEqual(["janitor-d"], [one["name"] for one in get("deliveries?cache=d")["subscribers"]])
        last.stop()
        self.assertIn("d is not being watched", str(get("findings")))

    def test_a_missing_folder_does_not_stop_the_others(self):
        keys = self.write(["old"], age=30 * DAY)
        code, said = self.said("clean", self.space / "absent", self.root, "--yes", "--quiet")
        self.assertEqual((1, [], True, False), (code, self.present(keys), "absent" in said, "deleted" in said), said)
        self.assertIn("absent does not exist", self.watch(self.space / "absent").text())
        self.wait_for_finding("folder", f"fault: {self.space}/absent did not exist")
        self.assertIn(f"mkdir -p {self.space}/new", self.said("watch", "new")[1])

    def test_a_mistyped_command_gets_a_suggestion(self):
        for words, meant in ((["claen"], "clean"), (["wacth", "x"], "watch"), (["cluster", "int"], "init")):
            code, said = self.said(*words)
            self.assertEqual((64, True), (code, f"Did you mean '{meant}'?" in said), said)
        self.assertNotIn("Did you mean", self.said("frobnicate")[1])

    def test_low_limits_give_a_message_or_work(self):
        keys = self.write(names("a/", 20), age=30 * DAY)
        scarce = [f"ulimit -v {kilobytes}" for kilobytes in (150_000, 170_000, 210_000, 250_000, 1_000_000)]
        for limits in (*scarce, "ulimit -n 32", "ulimit -d 40000"):
            code, said = self.said("clean", self.root, "--dry-run", limits=limits)
            self.assertTrue((code == 0 and "20 of 20" in said) or (code == 1 and "ulimit" in said), (limits, code, said))
            code, said = self.said("watch", self.root, limits=limits)
            self.assertTrue(code == 1 and ("ulimit" in said or "answer y" in said), (limits, code, said))
        self.assertEqual(keys, self.present(keys))
        self.watch(prefix=["prlimit", f"--as={2_048 * MIB}", "--nofile=32:80", *ORDINARY])
        self.wait_gone(self.write(["new"]))
        self.command("doctor")


class Year(Folder):
    def test_a_machine_that_is_mostly_off_keeps_the_crate_in_use_and_loses_the_others(self):
        """Each working day uses one crate of cargo's cache, and downloads another one that is never used again."""
        if not faketime_library():
            self.skipTest("libfaketime is missing")
        if os.statvfs(self.root).f_flag & os.ST_NOATIME:
            self.mount("relatime")
        hot, day, once = self.write([".package-cache", *crate("hot")])[1:], 0, []
        for number, pause in enumerate([0, 1, 28, 28, 28, 3, 28] + [28] * (9 if SOAK else 1)):
            day += pause
            self.server = self.watcher(prefix=[*ORDINARY, *days_ahead(self.space, day)])
            self.server.arguments = [self.root, "--ttl", "3d", "--yes"]
            self.server.start()
            once.append(self.write(crate(f"once{number}")))
            # Each pause counts as a day, and the TTL with its window and jitter is about four days.
            self.wait(lambda: self.read(hot[0]) or not self.present([file for files in once[:-6] for file in files]),
                      f"the deletions of day {day}")
            self.wait(lambda: self.read(hot[0]) or self.entry("registry/src/i/hot")["age"] < DAY, "the renewal")
            self.server.stop()
            recent = hot + [file for files in once[-3:] for file in files]
            self.assertEqual(recent, self.present(recent), f"day {day}")
        self.assertGreater(day, 365 if SOAK else 120)


class Rescans(Folder):
    def test_a_later_scan_finds_what_the_kernel_does_not_report(self):
        keys = self.write(names("a/", 30), age=3_600)
        self.watch(ttl="1h30m", adopt_every="1s")
        os.link(self.root / keys[0], self.space / "outside")
        (self.space / "outside").write_bytes(bytes(77))
        self.register(["without/file"])
        self.register(keys[1:2], size=9)
        self.wait_known(keys)
        self.wait(lambda: [self.entry(key)["size"] for key in keys[:2]] == [77, 5], "the sizes")


if __name__ == "__main__":
    unittest.main()
