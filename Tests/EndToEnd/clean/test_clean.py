"""`leasehold clean` and `leasehold scan`: one run by the files' times, or by what a command has used."""

import contextlib
import fcntl
import json
import os
import pty
import re
import signal
import subprocess
import time
import unittest
from pathlib import Path

from folder_site import DAY, ORDINARY, Folder, names, needs_root, state_of
from harness import leasehold, needs_optimized_program, patient, wait_until
from preloads import compiled
from test_folder_profiles import crate

KIB = 1 << 10


class Once(Folder):
    def setUp(self):
        super().setUp()
        if os.statvfs(self.root).f_flag & os.ST_NOATIME:
            self.mount("relatime")

    def clean(self, *flags, code=0, **options):
        done = self.run_as_user(leasehold(), "clean", self.root, *flags, check=False, **options)
        self.assertEqual(code, done.returncode, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def aged(self, count, size, root=None):
        """Files of which the first is the oldest."""
        return [self.write([f"{number % 7}/{number}"], size, age=3_600 * (count - number), root=root)[0] for number in range(count)]


class ByTimes(Once):
    def test_read_only_directories_go_and_no_other_folder_changes_its_mode(self):
        self.write([f"{number}/inner/file" for number in range(8)], size=8 * KIB)
        self.run_as_user("chmod", "-R", "a-w", *self.root.iterdir())
        mode = self.root.stat().st_mode
        self.clean("--unit", "depth=1", "--max-size", "1", "--yes")
        self.assertEqual(([], mode), (list(self.root.iterdir()), self.root.stat().st_mode))

    def test_a_later_write_in_a_directory_does_not_end_the_day_in_which_reads_leave_no_trace(self):
        self.mount("relatime")
        self.write(["used/index", "unused/index"])
        index = self.root / "used/index"
        wait_until(lambda: index.read_bytes() and index.stat().st_atime_ns > index.stat().st_ctime_ns, "a trace of the read")
        # The kernel dates files by a clock that may be some milliseconds behind.
        wait_until(lambda: time.time() > index.stat().st_atime + 0.1, "a later time")
        self.write(["used/output", "unused/output"])
        end = time.time() + 1.5
        wait_until(lambda: time.time() > end, "the end of the TTL")
        self.clean("--unit", "depth=1", "--ttl", "1s", "--yes")
        self.assertEqual(["used"], os.listdir(self.root))

    def test_it_previews_asks_and_leaves_nothing_of_its_own(self):
        old, new = self.write(names("old/deep/", 20), age=10 * DAY), self.write(names("new/", 30), age=6 * DAY)
        before = state_of(self.root)
        self.assertIn("would delete 20 of 50 entries", self.clean("--dry-run"))
        self.assertIn("--yes", self.clean(code=1))
        self.assertEqual(before, state_of(self.root))
        keyboard, inner = pty.openpty()
        os.write(keyboard, b"y\n")
        done = subprocess.run([*ORDINARY, leasehold(), "clean", self.root, "--json"], stdin=inner, stderr=inner,
                              stdout=subprocess.PIPE, env=self.environment, timeout=patient(60), check=True)
        self.assertIn(b"[y/N]", os.read(keyboard, 4_096))
        for end in (keyboard, inner):
            os.close(end)
        self.assertEqual((20, new), (json.loads(done.stdout)["deleted_entries"], self.present(old + new)))
        self.assertEqual((["new"], []), (os.listdir(self.root), os.listdir(self.home)))

    def test_it_has_the_guards_of_watch_and_a_failure_stops_nothing_else(self):
        kept = self.write(["ex/f", "x/.hg/store", "x/main.c", "ccache.conf", "locked", "linked", "closed/f"], age=10 * DAY)
        going = self.write(["blob", "twice"], age=10 * DAY)
        os.link(self.root / "linked", self.space / "outside")
        os.link(self.root / "twice", self.root / "again")
        (self.root / "closed").chmod(0o555)
        self.addCleanup((self.root / "closed").chmod, 0o755)
        with open(self.root / "locked") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            self.assertRegex(self.clean("--yes", "--exclude", self.root / "ex", code=1), "closed/f stays .* Permission denied")
        self.assertEqual(kept, self.present([*kept, *going, "again"]))
        self.assertIn("home folder", self.clean(self.home, "--yes", code=1))
        self.assertIn("--max-size '1,5GB'", self.clean("--max-size", "1,5GB", code=64))
        self.assertEqual(kept, self.present(kept))

    def test_a_size_limit_takes_the_oldest_and_a_large_entry_alone(self):
        keys = self.aged(100, 8 * KIB) + self.write(["large"], 1_024 * KIB)
        self.clean("--max-size", "800KiB", "--yes")
        self.assertEqual(keys[:100], self.present(keys))
        with open(self.root / keys[0]) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            self.clean("--max-size", "240KiB", "--yes")
            self.assertEqual([keys[0], *keys[71:100]], self.present(keys))
            self.assertIn("still has", self.clean("--max-size", "1KiB", "--yes", code=5))

    def test_it_leaves_a_folder_to_the_watch_that_knows_its_pins(self):
        keys = self.write(["inner/pinned", "other"], age=10 * DAY)
        self.watcher("--yes", root=self.root / "inner", ttl="30d").start().stop()
        self.clean("--yes")
        self.assertEqual(keys[:1], self.present(keys))
        self.root /= "inner"
        self.assertIn("is not being watched: start it again", self.clean("--yes", code=1))
        self.assertIn("kept by a janitor", self.clean("--yes", code=1, environment={"XDG_STATE_HOME": "/nonexistent"}))

    def test_a_kill_leaves_whole_parts_and_the_next_run_removes_the_rest(self):
        files = self.write([".package-cache", *crate("a")])
        killing = ["env", f"LD_PRELOAD={compiled(self.space, 'kill_at_rename')}", "KILL_AT=1"]
        self.clean("--max-size", "0", "--yes", code=-signal.SIGKILL, prefix=killing)
        self.assertEqual([files[0], files[3]], self.present(files))
        self.clean("--max-size", "0", "--yes")
        self.assertEqual([self.root / files[0]], [path for path in self.root.rglob("*") if path.is_file()])

    def test_old_times_in_a_tools_unpacked_tree_do_not_make_it_old(self):
        files = self.write([".package-cache", *crate("a")], age=3_000 * DAY)
        self.run_as_user("find", self.root, "-type", "d", "-exec", "touch", "-d", "2015-01-01", "{}", "+")
        self.clean("--yes")
        self.assertEqual(files, self.present(files))

    @needs_optimized_program
    def test_a_file_costs_one_look_one_unlink_and_no_allocation(self):
        def costs(count):
            self.write(names("a/new", count))
            self.write(names("a/old", count), age=10 * DAY)
            self.clean("--yes", prefix=["strace", "-f", "-y", "-o", self.space / "calls"])
            calls = sum(f"<{self.root}/a" in line for line in (self.space / "calls").read_text().splitlines())
            counting = ["env", f"LD_PRELOAD={compiled(self.space, 'count_allocations')}"]
            return calls, int(re.findall(r"allocations (\d+)", self.clean("--yes", prefix=counting))[-1])

        # A sample has a fixed cost more once a folder no longer fits into one listing, so both folders are larger than that.
        base = costs(1_100)
        self.assertGreater(base[1], 0, "the allocations are not counted")
        calls, allocations = ((many - few) / 1_000 for few, many in zip(base, costs(2_100)))
        # In a container, each due file is opened to test its locks.
        sees_machine = os.stat("/proc/self/ns/pid").st_ino == 0xEFFFFFFC
        self.assertTrue(3 <= calls < (3.1 if sees_machine else 11), f"{calls} calls for a new and a due file")
        self.assertLess(allocations, 0.5)


@needs_root
class OnDisks(Once):
    def test_it_frees_a_disk_that_is_full_by_the_order_of_all_its_folders(self):
        self.disk("ext4")
        top, self.root = self.root, self.root / "c"
        keys, new = self.aged(100, 1_024 * KIB), self.write([".package-cache", *crate("a")], root=top / "cargo")
        self.run_as_user("sh", "-c", 'cat /dev/zero >"$0"', top / "filler", check=False)
        self.clean(top / "cargo", "--min-free", "20MiB", "--yes", environment={"HOME": str(top / "home")})
        self.assertGreaterEqual((disk := os.statvfs(top)).f_bavail * disk.f_frsize, 20 << 20)
        self.assertIn(self.present(keys), (keys[20:], keys[21:]))
        self.assertTrue(all((top / "cargo" / path).exists() for path in new))
        self.run_as_user("sh", "-c", 'cat /dev/zero >>"$0"', top / "filler", check=False)
        self.root = top / "cargo"
        self.assertIn("other files fill the disk", self.clean("--min-free", "50%", "--yes", code=5))
        self.assertEqual(new[:1], self.present(new), "below half of the minimum, what is new goes too")

    def test_between_the_two_marks_it_keeps_what_is_new_and_exits_with_5(self):
        self.mount("relatime,size=20M")
        old, new = self.aged(2, 1_024 * KIB), self.write(names("new", 12), 1_024 * KIB)
        self.assertIn("stays while half of the minimum is free", self.clean("--min-free", "12MiB", "--yes", "--quiet", code=5))
        self.assertEqual(new, self.present(old + new))
        self.clean("--min-free", "19MiB", "--yes", code=5)
        self.assertEqual(10, len(self.present(new)), "only as many go as the hard mark needs")

    def test_it_frees_inodes_by_the_oldest_files_although_they_are_empty(self):
        self.mount("relatime,nr_inodes=200")
        keys = self.aged(90, 0)
        new = self.write(names("new", 10), size=0)
        self.assertIn("example: 5%", self.clean("--min-free-inodes", "50GB", "--yes", code=64))
        self.assertIn("would delete 28 ", self.clean("--min-free-inodes", "60%", "--dry-run"))
        self.clean("--min-free-inodes", "60%", "--yes")
        self.assertEqual(keys[28:] + new, self.present(keys + new))
        self.assertIn("Lower --min-free-inodes", self.clean("--min-free-inodes", "99%", "--dry-run"))

    def test_under_noatime_nothing_goes_for_its_age_unless_it_is_told_to(self):
        self.mount("noatime")
        keys = self.write(["old"], age=10 * DAY)
        self.assertIn("noatime", self.clean("--yes"))
        self.assertEqual(keys, self.present(keys))
        self.clean("--yes", "--ignore-times")
        self.assertEqual([], self.present(keys))

    def test_scan_finds_the_usual_places_and_changes_no_time(self):
        self.mount("strictatime", at=self.home)
        self.write([".package-cache", "bin/tool", *crate("a")], 4 * KIB, root=self.home / ".cargo")
        self.root = self.home / ".cache/go-build"
        self.write(["README"], 0)
        for number, days in enumerate((0, 8, 40, 100, 100)):
            self.write([f"00/{number:064}-d"], 8 * KIB, age=days * DAY)
        paths = list(self.home.rglob("*"))
        before = [path.stat().st_atime_ns for path in paths]
        self.assertRegex(self.run_as_user(leasehold(), "scan").stdout,
                         r"Go +~/.cache/go-build +40.0 KiB +32.0 KiB +████▒▒░░·· +leasehold clean ~/.cache/go-build\n"
                         r"cargo +~/.cargo +20.0 KiB")
        self.assertEqual(24 * KIB, json.loads(self.run_as_user(leasehold(), "scan", "--json", self.root).stdout)["unused_30d"])
        self.assertEqual(before, [path.stat().st_atime_ns for path in paths])

    def test_scan_gives_downloads_thirty_days_and_its_command_frees_what_it_shows(self):
        self.mount("strictatime", at=self.home)
        self.root = self.home / ".cache/yarn"
        self.write(["metadata/npm/index"], 0)
        recent = self.write(["cache/recent-npm-1.0.0-0123456789-10c0.zip"], 4 * KIB, age=10 * DAY)
        old = self.write(["cache/old-npm-1.0.0-0123456789-10c0.zip"], 8 * KIB, age=40 * DAY)
        told = self.run_as_user(leasehold(), "scan").stdout
        row = json.loads(self.run_as_user(leasehold(), "scan", "--json", self.root).stdout)
        self.assertEqual(f"leasehold clean {self.root} --ttl 30d", row["command"])
        self.assertRegex(told, r"Yarn +~/.cache/yarn +12.0 KiB +8.0 KiB .* leasehold clean ~/.cache/yarn --ttl 30d\n")
        self.assertIn("`leasehold clean --all --ttl 30d`", told)
        self.run_as_user(leasehold(), *row["command"].split()[1:], "--yes")
        self.assertEqual(sorted(recent), sorted(self.present(recent + old)))


class AroundAJob(Once):
    def setUp(self):
        super().setUp()
        self.keys = self.write(["a", "b", "c"])

    def job(self, script, *flags, ttl="0", code=0):
        return self.clean(*flags, "--ttl", ttl, "--", "sh", "-c", script, code=code, cwd=self.root)

    def test_what_it_opens_links_or_writes_stays_and_a_cache_that_it_ignores_too(self):
        other = self.write([f"cargo/{path}" for path in [".package-cache", *crate("a")]])
        self.assertIn("used nothing", self.job(": <a; ln b ../link; rm ../link; mkdir new; echo >new/d", self.space / "absent"))
        self.assertEqual(["a", "b", "new/d", *other], self.present([*self.keys, "new/d", *other]))

    def test_streams_and_the_exit_code_pass_and_a_failure_deletes_nothing(self):
        script = ": <a; cat; echo error >&2; exit 7"
        done = subprocess.run([*ORDINARY, leasehold(), "clean", ".", "--ttl", "0", "--", "sh", "-c", script], input="text",
                              cwd=self.root, env=self.environment, text=True, capture_output=True, timeout=patient(60))
        self.assertEqual((7, "text", "error"), (done.returncode, done.stdout, done.stderr.split()[0]))
        self.job(": <a; kill -9 $$", code=-signal.SIGKILL)
        self.job("true")
        self.job(": <a", "--dry-run")
        self.clean("--ttl", "0", "--", "no-such-command", code=127, environment={"PATH": "/usr/bin"})
        self.assertEqual(self.keys, self.present(self.keys))

    def test_a_signal_reaches_the_command_and_nothing_is_deleted_after_it(self):
        script = ": <a; trap 'kill $!; echo ended; exit 0' TERM; sleep infinity & echo ready; wait"
        job = self.background(leasehold(), "clean", ".", "--ttl", "0", "--", "sh", "-c", script, cwd=self.root)
        wait_until(lambda: "ready" in job.text(), "the command's start")
        job.process.terminate()
        self.assertEqual((0, self.keys), (job.process.wait(patient(30)), self.present(self.keys)))
        self.assertIn("ended", job.text())

    def test_the_usage_line_has_the_flags_before_the_command(self):
        self.assertRegex(self.clean("--help"), r"USAGE: .*--dry-run.* -- \[<command> \.\.\.\]\n")

    def test_under_nohup_a_logout_stops_neither_the_command_nor_the_cleaning(self):
        job = self.background("nohup", leasehold(), "clean", ".", "--ttl", "0", "--", "sh", "-c", "kill -HUP $PPID $$; : <a",
                              cwd=self.root)
        self.assertEqual((0, ["a"]), (job.process.wait(patient(30)), self.present(self.keys)))

    def test_nothing_is_deleted_after_lost_events(self):
        count = int(Path("/proc/sys/fs/inotify/max_queued_events").read_text())
        self.assertIn("dropped events",
                      self.job(f"kill -STOP $PPID; for n in $(seq {2 * count}); do : <a; : <b; done; kill -CONT $PPID"))
        self.assertEqual(self.keys, self.present(self.keys))

    def test_the_uses_of_other_jobs_travel_in_a_file(self):
        uses = self.root / ".leasehold-uses"
        for damage in (uses.unlink, lambda: uses.write_bytes(uses.read_bytes()[:-1])):
            with contextlib.suppress(FileNotFoundError):
                damage()
            self.job(": <a", ttl="1ms")
            self.assertEqual(self.keys, self.present(self.keys), "everything counts as used now")
        self.job(": <b", ttl="1h")
        self.assertEqual(self.keys, self.present(self.keys))
        self.job(": <b", ttl="1ms")
        self.assertEqual(["b"], self.present(self.keys))


if __name__ == "__main__":
    unittest.main()
