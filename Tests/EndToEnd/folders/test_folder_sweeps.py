"""Backups, scanners and `chown -R` touch everything and keep nothing; a build that uses everything keeps it."""

import contextlib
import os
import random
import time
import unittest
from pathlib import Path

from folder_site import NOBODY, Folder, needs_root
from harness import run

# Through a pipe, because tar reads no file for an archive in /dev/null.
TAR = 'tar -cf - -C "$0" . | wc -c'
COPY = 'cp -a "$0" "$0.copy"; rm -rf "$0.copy"'
SCAN = 'grep -r virus "$0"'
CHOWN = f'chown -R {NOBODY}:{NOBODY} "$0"'
# A read of fewer files counts as use.
MIN_SWEPT_FILES = 16


@needs_root
class Swept(Folder):
    def setUp(self):
        super().setUp()
        self.rely_on_times()

    def fill(self):
        return self.write([f"{folder}/{number}" for folder in "abcd" for number in range(15)])

    def sweeping(self, sweep, condition):
        """A condition that also sweeps the folder, every second. `sweep` is a function, or a command for the shell."""
        due = 0

        def holds():
            nonlocal due
            if time.monotonic() > due:
                due = time.monotonic() + 1
                sweep() if callable(sweep) else run("sh", "-c", sweep, self.root)
            return condition()

        return holds

    def assert_keeps_nothing(self, sweep, keys, use=None):
        used, unused, end = keys[::20], [key for key in keys if key not in keys[::20]], time.monotonic() + 1.3 * self.ttl
        # Usually all unused files go together. If a sweep comes between their deletions, it may find too few to be recognised.
        self.live(used, self.sweeping(sweep, lambda: time.monotonic() > end and len(self.present(keys)) < MIN_SWEPT_FILES),
                  lambda: f"the deletion of {len(self.present(unused))} files", use)

    def read_in_disorder(self, keys):
        """Reads each file once. The clock of file times ticks only every few milliseconds, so the order needs pauses."""
        for key in random.Random(1).sample(keys, len(keys)):
            with contextlib.suppress(FileNotFoundError):
                self.read(key)
            time.sleep(0.01)


class HeardByTheKernel(Swept):
    def assert_ignored(self, sweep, times):
        self.mount(times)
        self.watch()
        self.keys = self.fill()
        self.assert_keeps_nothing(sweep, self.keys)
        self.wait_for_finding("sweeps", "sweep")

    def test_tar_keeps_nothing_under_noatime(self):
        self.assert_ignored(TAR, "noatime")

    def test_a_copy_keeps_nothing_although_it_leaves_access_times(self):
        self.assert_ignored(COPY, "strictatime")

    def test_a_scanner_keeps_nothing_under_relatime(self):
        self.assert_ignored(SCAN, "relatime")

    def test_rsync_keeps_nothing_and_watch_doctor_and_why_say_so(self):
        self.assert_ignored('rsync -a "$0/" "$0.copy"; rm -rf "$0.copy"', "noatime")
        for text in (self.server.text(), self.findings("sweeps")):
            self.assertIn("sweeps=use", text)
        # A copy of the last few files counts as their use, so these have another story.
        stories = (self.command("why", self.root / key) for key in self.keys if not self.present([key]))
        self.assertTrue(any("sweeps=use" in story for story in stories), self.command("why", self.root / self.keys[1]))

    def test_chown_keeps_nothing(self):
        self.assert_ignored(CHOWN, "noatime")


class Uses(Swept):
    def assert_keeps_all(self, keys, first, use):
        """Each round begins with a command, and uses each file once."""
        def step(key):
            if key == keys[0]:
                run("sh", "-c", first, self.root)
            use(key)

        self.outlive(keys, [], step, ttls=1.3)

    def test_a_build_that_uses_everything_after_du_keeps_it(self):
        self.mount("noatime")
        self.watch()
        keys = self.fill()
        self.assert_keeps_all(random.Random(1).sample(keys, len(keys)), 'du -s "$0"', self.read)

    def test_a_build_that_reads_a_glob_keeps_its_files_and_doctor_says_so(self):
        self.mount("noatime")
        self.watch()
        unused, keys = self.write(["unused"]), self.write([f"{number}.o" for number in range(40)])
        self.outlive(keys, unused, lambda key: key == keys[0] and run("sh", "-c", 'cat "$0"/*.o', self.root))
        self.wait_for_finding("folder", "note", "may be a build", "sweeps=ignore", "A server's own reads")

    def assert_counts_after(self, sweep, use):
        """One file has one use, at once after a sweep."""
        self.mount("noatime")
        self.watch(ttl="1h", window="0s")
        used, other = self.fill()[:2]
        self.wait(lambda: self.entry(used).get("idle", 0) >= 2, "two seconds without a use")
        run("sh", "-c", sweep, self.root)
        use(self.root / used)
        self.wait(lambda: self.entry(other)["idle"] > self.entry(used)["idle"] + 1, "the report of the use")

    def test_a_read_after_chown_is_a_use(self):
        self.assert_counts_after(CHOWN, Path.read_bytes)

    def test_a_touch_after_a_backup_is_a_use(self):
        self.assert_counts_after(TAR, os.utime)

    def test_a_setting_makes_a_sweep_a_use(self):
        self.mount("noatime")
        self.watch(sweeps="use")
        self.assert_keeps_all(self.fill(), TAR, lambda key: None)


class HardLinks(Swept):
    def assert_package_stays(self):
        """One package is installed by links again and again, and each installation is removed at once."""
        used, unused = (self.write([f"{name}/{number}" for number in range(150)]) for name in ("used", "unused"))
        script = 'cp -al "$0/used" "$0.env"; rm -r "$0.env"'
        self.outlive(used, unused, lambda key: key == used[0] and run("sh", "-c", script, self.root))

    def test_a_package_that_is_installed_by_links_stays(self):
        self.watch()
        self.assert_package_stays()
        self.assertNotIn("ignore-times", self.findings("sweeps"))

    def test_a_separate_janitor_keeps_it_too(self):
        self.node()
        self.hit(self.write(["reported"])[0])
        self.janitor("--adopt-every", "1s")
        self.assert_package_stays()


class SeenInTheTimes(Swept):
    def setUp(self):
        super().setUp()
        self.mount("strictatime")

    def test_tar_keeps_nothing_from_a_separate_janitor(self):
        self.node()
        self.janitor()
        self.assert_keeps_nothing(TAR, self.register(self.fill()), self.hit)

    def test_chown_keeps_nothing_from_a_janitor_that_adopts(self):
        self.node()
        self.janitor("--adopt-every", "1s")
        self.assert_keeps_nothing(CHOWN, self.fill(), self.hit)

    def test_doctor_names_a_sweep_that_is_not_recognised_and_a_flag_ignores_it(self):
        self.node()
        janitor = self.janitor()
        keys = self.fill()

        def is_named():
            # After a long pause of this process the files have gone with good reason.
            if absent := [key for key in keys if not self.entry(key)]:
                self.register(self.write(absent))
            return "note" in (found := self.findings("sweeps")) and "ignore-times" in found

        self.wait(self.sweeping(lambda: self.read_in_disorder(keys), is_named), "the note of doctor", 30)
        janitor.stop()
        self.janitor("--ignore-times")
        self.wait(self.sweeping(lambda: self.read_in_disorder(keys), lambda: not self.present(keys)), "the deletion of all")


if __name__ == "__main__":
    unittest.main()
