"""The preview is the plan: it names what goes, in the bytes that the disk gains, and old times count only if they are evidence."""

import base64
import fcntl
import hashlib
import json
import os
import pty
import re
import tarfile
import time
import unittest
from pathlib import Path

from folder_site import DAY, ORDINARY, as_user, names, needs_root
from harness import leasehold, needs_optimized_program, patient, wait_until
from processes import Process
from test_clean import KIB, Once

OLD = 40 * DAY


class Previews(Once):
    def report(self, *flags):
        return json.loads(self.run_as_user(leasehold(), "clean", self.root, "--json", *flags).stdout)

    def test_the_largest_entries_come_first_and_the_list_has_every_entry(self):
        for number in range(1, 16):
            self.write([f"f{number}"], number * 4 * KIB, age=(10 + number) * DAY + 60)
        self.write(["new"])
        self.assertRegex(self.clean("--dry-run"),
                         r"15 of 16 entries \(480.0 KiB .*\n.*\n.*\n? *60.0 KiB +25d +f15\n +56.0 KiB +24d +f14\n")
        for flag in ("--dry-run", "--yes"):
            lines = self.clean("--list", flag).splitlines()
            self.assertEqual(15, sum(line.startswith("delete") and line.endswith("unused for the TTL") for line in lines), lines)
            self.assertRegex(lines[16], f"^keep .*{self.root}/new: it has not expired yet$")

    def test_links_from_elsewhere_free_nothing_and_links_inside_count_once(self):
        self.write(["a/own", "a/shared", "b/program"], 64 * KIB, age=OLD)
        os.link(self.root / "a/shared", self.space / "environment")
        os.link(self.root / "b/program", self.root / "a/program")
        self.run_as_user("touch", "-d", "40 days ago", self.root / "a", self.root / "b")
        folders = sum(512 * (self.root / name).stat().st_blocks for name in "ab")
        preview = self.report("--unit", "depth=1", "--dry-run")
        self.assertEqual(128 * KIB + folders, preview["deleted_bytes"])
        self.assertEqual(128 * KIB + folders, self.scanned("--unit", "depth=1")["unused_30d"])
        self.assertEqual(preview["deleted_bytes"], self.report("--unit", "depth=1", "--yes")["deleted_bytes"])

    def scanned(self, *flags):
        return json.loads(self.run_as_user(leasehold(), "scan", "--json", self.root, *flags).stdout)

    def test_scan_offers_no_space_that_clean_refuses(self):
        for key in self.write(names("f", 5), 64 * KIB, age=OLD):
            os.link(self.root / key, self.space / key)
        self.assertEqual((320 * KIB, 0), (self.scanned()["bytes"], self.scanned()["unused_7d"]))

    def test_a_build_folder_that_goes_whole_counts_with_its_units(self):
        self.write(["app/Cargo.toml", "app/target/.rustc_info.json", f"app/target/debug/.fingerprint/a-{0:016}/stamp"])
        self.write([f"app/target/debug/deps/liba-{0:016}.rlib"], 1_024 * KIB)
        self.tag("app/target")
        self.run_as_user("find", self.root, "-depth", "-exec", "touch", "-d", "40 days ago", "{}", "+")
        size = int(self.run_as_user("du", "-sB1", self.root / "app/target").stdout.split()[0])
        for flag in ("--dry-run", "--yes"):
            report = self.report("--unit", "projects", flag)
            self.assertEqual((1, size), (report["entries"], report["bytes"]))
            self.assertEqual((1, size), (report["deleted_entries"], report["deleted_bytes"]))

    def test_a_preview_knows_the_lock_of_a_tool(self):
        self.write([".package-cache", "registry/src/i/a/lib.rs"])
        with open(self.root / ".package-cache") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.assertRegex(self.clean("--max-size", "0", "--dry-run"), "(?s)would delete 0 of 1 .*its tool holds a lock")

    def test_nothing_goes_that_the_question_has_not_shown(self):
        shown = self.write(["shown"], age=OLD)
        keyboard, inner = pty.openpty()
        self.addCleanup(os.close, keyboard)
        output = self.space / "output"
        with open(output, "wb") as file:
            asking = Process([*ORDINARY, leasehold(), "clean", self.root], stdin=inner, stdout=file, stderr=file,
                             env=self.environment)
        os.close(inner)
        self.addCleanup(asking.kill)
        wait_until(lambda: "[y/N]" in output.read_text(), "the question")
        later = self.write(["later"], age=OLD)
        os.write(keyboard, b"y\n")
        self.assertEqual((0, later), (asking.wait(patient(30)), self.present(shown + later)))


class Leases(Once):
    """With `--grace`, the first deletions of `watch` go through leases."""

    def start(self, *flags):
        self.server = self.watcher()
        self.server.arguments = [self.root, "--yes", "--grace", "2m", *flags]
        return self.server.start().text()

    def test_the_preview_says_which_entries_wait_for_their_jitter(self):
        keys = self.write(names("f", 200), age=7.5 * DAY)
        text = self.start("--ttl", "7d")
        at_once, later = (
            int(re.search(rf"(\d+) files \S+ \S+ would be deleted {when}", text)[1]) for when in ("at once", "within 1d"))
        self.assertEqual(200, at_once + later)
        self.assertIn("jitter", text)
        self.wait(lambda: len(self.present(keys)) <= later, "the first deletions", 40)
        self.assertEqual(later, len(self.present(keys)))

    def test_the_preview_names_the_lower_mark(self):
        keys = self.aged(100, 64 * KIB)
        text = self.start("--max-size", "3200KiB")
        self.assertRegex(text, r"least recently used 3.6 MiB would be deleted at once.*\n.*low threshold, 2.7 MiB")
        self.wait(lambda: len(self.present(keys)) == 43, lambda: f"the lower mark, with {len(self.present(keys))} files")

    def test_the_preview_takes_an_entry_alone_that_exceeds_the_limit_by_itself(self):
        keys = self.write(names("f", 20), 64 * KIB, age=3 * DAY)
        large = self.write(["large"], 4_096 * KIB, age=3_600)
        self.assertIn("least recently used 4.0 MiB would be deleted at once", self.start("--max-size", "2MiB"))
        self.wait_gone(large)
        self.assertEqual(keys, self.present(keys))

    def test_the_preview_knows_the_minimum_age(self):
        self.write(names("f", 20), 64 * KIB, age=3 * 3_600)
        self.assertIn("Nothing would be deleted at once", self.start("--set", "size=high=640KiB;hard=10MiB;min-age=1d"))


class DryRunOfWatch(Once):
    def start(self, *flags):
        self.server = self.watcher()
        self.server.arguments = [self.root, "--ttl", "7d", *flags]
        return self.server.start().text()

    def test_it_previews_the_first_pass_and_the_next_start_previews_its_leases(self):
        keys = self.write(names("f", 200), age=7.5 * DAY)
        self.assertRegex(self.start("--dry-run"), r"\n200 files \S+ \S+ would be deleted at once")
        self.wait_known(keys)
        self.assertEqual((0, keys), (self.server.stop(), self.present(keys)))
        at_once = int(re.search(r"(\d+) files \S+ \S+ would be deleted at once", self.start("--yes"))[1])
        self.assertLess(at_once, 200)
        self.wait(lambda: len(self.present(keys)) <= 200 - at_once, "the first deletions", 40)
        self.assertEqual(200 - at_once, len(self.present(keys)))


class Limits(Once):
    def test_large_leftovers_of_uploads_are_named_and_defeat_the_limit(self):
        self.write(names("blob", 20), 20 * KIB, age=OLD)
        leftovers = self.write([f"blob{number}.tmp" for number in range(3)], 3_072 * KIB, age=OLD)
        self.assertRegex(self.clean("--max-size", "1MB", "--yes", code=5), r"kept 9.0 MiB: \S+/blob0.tmp \(and 2 more\)")
        self.clean("--max-size", "1MB", "--yes", "--include", "*.tmp")
        self.assertEqual([], self.present(leftovers))

    def test_it_warns_if_the_limit_takes_what_was_read_within_a_day(self):
        keys = self.aged(4, 64 * KIB)
        self.assertNotIn("relatime", self.clean("--max-size", "128KiB", "--dry-run"))
        for key in keys:
            self.read(key)
        self.assertIn("order of use is unknown", self.clean("--max-size", "128KiB", "--dry-run"))
        self.assertEqual("", self.clean("--max-size", "128KiB", "--yes", "--quiet"))


class Age(Once):
    def test_what_has_just_been_unpacked_is_new(self):
        self.write(names("f", 5), age=400 * DAY, root=self.space / "source")
        with as_user():
            with tarfile.open(self.space / "archive.tar", "w", format=tarfile.GNU_FORMAT) as archive:
                archive.add(self.space / "source", "unpacked")
            with tarfile.open(self.space / "archive.tar") as archive:
                archive.extractall(self.root)
        self.assertRegex(self.clean("--ttl", "30d", "--yes"), "(?s)deleted 0 of 5 .*old dates from an archive")
        wait_until(lambda: time.time() > (self.root / "unpacked").stat().st_ctime + 0.1, "a tenth of a second")
        self.assertIn("deleted 5 of 5", self.clean("--ttl", "50ms", "--yes"))

    def test_it_warns_if_no_file_shows_a_read(self):
        keys = self.write(["a", "b"], age=OLD)
        self.assertIn("shows a read", self.clean("--dry-run"))
        self.read(keys[0])
        self.assertNotIn("shows a read", self.clean("--dry-run"))


@needs_root
class AgeOnDisks(Once):
    def assert_kept_without_a_trace(self, kept, going):
        for key in kept:
            self.read(key)
        self.assertIn("leaves no trace", self.clean("--yes"))
        self.assertEqual(kept, self.present(kept + going))
        self.clean("--yes", "--ignore-times")
        self.assertEqual([], self.present(kept))

    def layers(self, hidden):
        """`hidden`: the upper layer is out of sight, as in a container."""
        self.mount("relatime", at=self.space / "layers")
        lower = self.write(["lower/a", "b"], age=OLD, root=self.space / "layers/lower")
        wait_until(lambda: time.time() > (self.space / "layers/lower/b").stat().st_ctime + 0.05, "a later time")
        upper, scratch = self.folder(self.space / "layers/upper"), self.folder(self.space / "layers/scratch")
        self.mount(f"relatime,lowerdir={self.space}/layers/lower,upperdir={upper},workdir={scratch}", source=["-t", "overlay", "o"])
        if hidden:
            self.mount(at=self.space / "layers")
        return lower

    def test_in_the_lower_layer_of_an_overlay(self):
        self.assert_kept_without_a_trace(self.layers(hidden=False), self.write(["upper"], age=OLD))

    def test_in_the_image_of_a_container(self):
        self.assert_kept_without_a_trace(self.layers(hidden=True), self.write(["upper"], age=OLD))

    def test_the_first_pass_of_watch_keeps_the_lower_layer_too(self):
        lower, upper = self.layers(hidden=False), self.write(["upper"], age=OLD)
        self.watch(ttl="30d")
        self.wait_known(lower)
        self.assertEqual(lower, self.present(lower + upper))
        self.assertGreater(self.entry("b")["remaining"], 29 * DAY)

    def test_with_chattr_on_a_folder_or_on_a_file(self):
        self.disk("ext4")
        self.as_root("chattr", "+A", self.folder(self.root / "flagged"))
        kept = self.write([*names("flagged/", 5), "other/file"], age=OLD)
        self.as_root("chattr", "+A", self.root / "other/file")
        self.assert_kept_without_a_trace(kept, self.write(["usual/file"], age=OLD))

    def test_where_files_are_cloned_it_warns_and_the_index_of_pnpm_keeps_its_files(self):
        self.disk("xfs")
        files = {}
        for name in ("used", "unused"):
            digest = hashlib.sha512(name.encode())
            index, content = f"v10/index/00/{name}.json", f"v10/files/{digest.hexdigest()[:2]}/{digest.hexdigest()[2:]}"
            files[name] = self.write([index, content])
            # As pnpm does, the index is written later than the files. That write is no read, which would count for a day.
            stored = (self.root / content).stat().st_ctime
            wait_until(lambda stored=stored: time.time() > stored + 0.05, "a later time")
            (self.root / index).write_text(f'{{"integrity":"sha512-{base64.b64encode(digest.digest()).decode()}"}}')
        written = max((self.root / path).stat().st_ctime for path in files["used"] + files["unused"])
        wait_until(lambda: time.time() > written + 1.1, "the end of the TTL")
        self.read(files["used"][0])
        self.assertIn("may clone a file", self.clean("--ttl", "1s", "--yes"))
        self.assertEqual(files["used"], self.present(files["used"] + files["unused"]))


class Lite(Once):
    @needs_optimized_program
    def test_the_small_program_scans_and_cleans_as_the_large_one_does(self):
        lite = Path(leasehold()).with_name("leasehold-lite")
        if not lite.exists():
            self.skipTest("the program stands alone")
        keys = self.write(["old"], age=OLD) + self.write(["new"])
        self.assertIn(f"leasehold-lite clean {self.root}", self.run_as_user(lite, "scan", self.root).stdout)
        self.assertEqual(self.clean("--dry-run").splitlines()[0],
                         self.run_as_user(lite, "clean", self.root, "--dry-run").stdout.splitlines()[0])
        self.run_as_user(lite, "clean", self.root, "--yes")
        self.assertEqual(keys[1:], self.present(keys))
        self.assertEqual(64, self.run_as_user(lite, "watch", self.root, check=False).returncode)
        self.assertNotRegex(self.run_as_user("ldd", lite).stdout, "lmdb|nghttp2|yaml|crypto|mimalloc|swift")


if __name__ == "__main__":
    unittest.main()
