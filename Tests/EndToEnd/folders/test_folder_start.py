"""`leasehold watch` is safe at the first try: it asks, has a dry run, refuses wrong folders, and stays inside its own."""

import os
import shutil
import unittest
from pathlib import Path

from folder_site import DAY, TRASH, Folder, as_user, names, needs_root, state_of
from harness import leasehold

QUESTION = "[y/N]"


class UsedForWeeks(Folder):
    """Twenty files are ten days old, and thirty are new."""

    def setUp(self):
        super().setUp()
        if os.statvfs(self.root).f_flag & os.ST_NOATIME:
            self.mount("relatime")
        self.old = self.write(names("old/", 20), size=1000, age=10 * DAY)
        self.new = self.write(names("new/", 30), size=1000)
        self.before = state_of(self.root)


class FirstStart(UsedForWeeks):
    def answer(self, text):
        """Starts it at a terminal, and answers its question."""
        def checked():
            self.assertIn(f"{self.root}: 50 files", self.server.text())
            self.assertRegex(self.server.text(), r"20 files .* would be deleted at once")
            self.assertEqual(self.before, state_of(self.root))
            return text

        return self.at_terminal(self.watcher(ttl="7d"), checked)

    def test_without_a_yes_nothing_changes_and_it_asks_again(self):
        for text in ("n\n", "\n", "\x04"):
            self.assertEqual(1, self.answer(text).refusal(), repr(text))
        script = self.watcher(ttl="7d").spawn()
        self.assertEqual(1, script.refusal())
        self.assertIn("--yes", script.text())
        self.assertEqual(self.before, state_of(self.root))

    def test_after_a_yes_the_old_files_go_and_later_starts_do_not_ask(self):
        self.answer("y\n").wait_ready()
        self.wait_gone(self.old)
        self.wait_known(self.new)
        self.assertEqual(0, self.server.stop())
        self.write(names("restored/", 3), age=10 * DAY)
        self.assertNotIn(QUESTION, self.watcher(ttl="7d").start().text())
        self.assertEqual(self.new, self.present(self.new))

    def test_a_script_says_yes_by_a_flag_and_a_recent_read_keeps_an_old_file(self):
        self.read(self.old[0])
        self.watch(ttl="7d")
        self.assertRegex(self.server.text(), r"19 files .* be deleted at once")
        self.assertIn("19 of them have old times, but were created or copied here", self.server.text())
        self.wait_gone(self.old[1:])
        self.wait_known([self.old[0], *self.new])
        self.assertEqual([self.old[0], *self.new], self.present(self.old + self.new))

    def test_it_asks_before_a_size_limit_deletes(self):
        script = self.watcher("--max-size", "20KB", ttl="30d").spawn()
        self.assertEqual(1, script.refusal())
        self.assertIn("would be deleted at once", script.text())
        self.assertEqual(self.before, state_of(self.root))

    def test_it_does_not_ask_when_nothing_would_go_and_tells_a_script_that_it_has_begun(self):
        output = self.space / "output"
        with open(output, "wb") as file:
            self.server = self.watcher(ttl="30d").spawn(stdout=file)
        self.server.wait_for(lambda: f"\nwatching {self.root}" in "\n" + output.read_text(), "the line on standard output")
        self.assertEqual(200, self.server.call("GET", "/v1/caches/c")[0], "it answers from then on")
        self.wait_known(self.old + self.new)

    @needs_root
    def test_under_noatime_old_files_count_as_used_now(self):
        self.mount("noatime")
        old = self.write(names("old/", 20), age=10 * DAY)
        self.server = self.watcher(ttl="7d").start()
        self.wait_known(old)
        self.assertGreater(self.entry(old[0])["remaining"], 6 * DAY)


class FirstPass(UsedForWeeks):
    def test_what_is_due_goes_without_a_lease_and_why_says_so(self):
        watch = self.watcher()
        watch.arguments = [self.root, "--yes"]
        self.server = watch.start()
        self.assertEqual(self.new, self.present(self.old + self.new))
        self.assertEqual(set(self.new), self.known())
        self.assertEqual(0, self.server.call("GET", "/v1/status")[1]["journal"]["head"])
        self.assertIn("The first pass deleted 20 entries", self.command("why", self.old[0], check=False))
        self.assertLessEqual(int(self.run_as_user("du", "-sB1", watch.data).stdout.split()[0]), 2_000_000)

    def test_a_configured_subscriber_gets_every_event(self):
        self.watch(ttl="7d", subscribers="mine")
        self.wait_gone(self.old)
        events = self.run_as_user("curl", "-sS", "--unix-socket", self.server.events_path, "http://s/v1/events?name=mine&limit=99")
        self.assertEqual(self.old, [key for key in self.old + self.new if f'"{key}"' in events.stdout])

    def test_with_a_grace_of_the_users_own_it_can_be_undone(self):
        self.watch(ttl="7d", grace="1h")
        self.wait_gone(self.old)
        self.run_as_user(leasehold(), "undo", "--all")
        self.assertEqual(self.old, self.present(self.old))

    @needs_root
    def test_a_first_start_makes_room_for_its_data_on_a_full_disk(self):
        self.mount("size=20m", at=self.space / "s")
        self.root = self.folder(self.space / "s/c")
        keys = [self.write([f"f{number}"], size=1 << 20, age=DAY - number)[0] for number in range(20)]
        without_limit = self.watcher("--yes", ttl="7d").spawn()
        self.assertEqual(1, without_limit.refusal())
        self.assertIn("--data-dir", without_limit.text())
        self.at_terminal(self.watcher("--min-free", "20%", ttl="7d"), "y\n").wait_ready()
        self.wait(lambda: shutil.disk_usage(self.root).free >= 4 << 20, "the free space")
        self.assertEqual(keys[8:], self.present(keys[:4] + keys[8:]))


class DryRun(UsedForWeeks):
    def test_it_tells_what_would_go_and_a_longer_ttl_then_keeps_it(self):
        self.server = self.watcher("--dry-run", ttl="7d").start()
        self.wait_known(self.old + self.new)
        self.wait(lambda: not any(self.entry(key).get("state") == "live" for key in self.old), "the end of the old leases")
        told = self.command("dry-run", "--cache", "c", "--at", "+1d")
        self.assertEqual(self.old, [key for key in self.old + self.new if key in told.split()], told)
        self.assertTrue(self.command("advise", "--cache", "c").strip())
        self.assertEqual(200, self.server.call("GET", "/v1/caches/c/future")[0])
        self.assertIn("<html", self.run_as_user("curl", "-sSf", "--unix-socket", self.server.api_path, "http://s/").stdout)
        self.wait_for_finding("janitor", "note", "dry run")
        self.assertNotIn("fault", self.findings("janitor"))
        self.assertEqual(0, self.server.stop())
        self.assertEqual(self.before, state_of(self.root))

        self.assertEqual(1, self.watcher(ttl="7d").spawn().refusal(), "a dry run is not a yes")
        self.server = self.watcher(ttl="30d").start()
        self.wait(lambda: self.server.totals("c") == {"live": 50, "evicting": 0}, "the return of the old entries")
        self.assertEqual(self.old + self.new, self.present(self.old + self.new))

    def test_it_changes_nothing_under_any_limit_not_even_an_old_trash(self):
        self.write([f"{TRASH}/left"], age=10 * DAY)
        self.folder(self.root / "empty")
        before = state_of(self.root)
        self.server = self.watcher("--dry-run", "--max-size", "10KB", ttl="1s").start()
        self.wait(lambda: self.server.totals("c")["evicting"] == 50, "the end of all leases")
        self.stay(self.old + self.new, ttls=0.5)
        self.assertEqual(0, self.server.stop())
        self.assertEqual(before, state_of(self.root))


class Refusals(Folder):
    def assert_refused(self, root, *flags):
        watch = self.watcher(*flags, root=root, ttl="7d").spawn()
        self.assertNotIn(watch.refusal(), (0, *range(-64, 0)), watch.text())
        self.assertNotIn("deleted at once", watch.text())
        self.assertTrue(str(root) in watch.text() or str(root.resolve()) in watch.text(), watch.text())

    def test_the_systems_folders_are_refused(self):
        for path in ("/", "/etc", "/usr", "/usr/lib", "/var", "/home", "/proc", "/dev"):
            with self.subTest(path):
                self.assert_refused(Path(path), "--dry-run")

    def test_a_home_its_documents_and_a_checkout_are_refused_also_with_a_yes(self):
        self.write(["letter", "Documents/letter", "Dokumente/tax/letter", ".config/user-dirs.dirs"], age=10 * DAY, root=self.home)
        (self.home / ".config/user-dirs.dirs").write_text('XDG_DOCUMENTS_DIR="$HOME/Dokumente"\n')
        self.write([".git/HEAD", "main.c"], age=10 * DAY)
        self.write(["worktree/.git", "worktree/main.c"], age=10 * DAY, root=self.space.path)
        (self.space / "link").symlink_to(self.home)
        before = state_of(self.home) | state_of(self.root)
        for root in (self.home, self.home / "Documents", self.home / "Documents/..", self.space / "link", self.root,
                     self.space / "worktree", self.home / "Dokumente/tax"):
            with self.subTest(root):
                self.assert_refused(root, "--yes")
        self.assertEqual(before, state_of(self.home) | state_of(self.root))

    def test_a_home_is_refused_as_a_home_and_not_for_the_data_in_it(self):
        watch = self.watcher("--data-dir", self.home / "data", root=self.home, ttl="7d").spawn()
        self.assertEqual(1, watch.refusal())
        self.assertIn("this is a home folder", watch.text())

    def test_a_folder_that_would_contain_its_own_data_is_refused(self):
        self.assert_refused(self.root, "--yes", "--data-dir", self.root / "data")
        self.assertEqual([], os.listdir(self.root))

    def test_what_is_not_a_folder_that_it_may_change_is_refused(self):
        self.write(["file", "locked/blob"])
        (self.root / "locked").chmod(0o555)
        self.addCleanup((self.root / "locked").chmod, 0o755)
        for name in ("absent", "file", "locked"):
            with self.subTest(name):
                self.assert_refused(self.root / name, "--yes")

    def test_wrong_settings_are_named(self):
        for flag, value in (("--unit", "depth=0"), ("--unit", "tree"), ("--max-size", "much"), ("--min-free-inodes", "150%"),
                            ("--set", "tll=3d"), ("--set", "kernel=maybe"), ("--set", "layout=nginx")):
            with self.subTest(value):
                watch = self.watcher("--yes", flag, value).spawn()
                self.assertEqual(64, watch.refusal(), watch.text())
                self.assertRegex(watch.text(), "|".join([flag, *value.split("=")]))

    def test_a_second_watch_of_the_folder_leaves_the_first_alone(self):
        self.watch(ttl="1h")
        self.assertNotEqual(0, self.watcher("--yes").spawn().refusal())
        self.wait_known(self.write(["blob"]))

    def test_another_folder_of_the_same_name_does_not_inherit_the_yes(self):
        self.watch(ttl="7d").stop()
        other = self.space / "other" / "c"
        self.write(["old"], age=10 * DAY, root=other)
        if os.statvfs(other).f_flag & os.ST_NOATIME:
            self.skipTest("under noatime no file is old")
        self.assertNotEqual(0, self.watcher(root=other, ttl="7d").spawn().refusal())
        self.assertTrue((other / "old").exists())


class Borders(Folder):
    def test_it_never_follows_a_link(self):
        outside = self.space / "outside"
        self.write(["file", "folder/file", "swapped/file"], root=outside)
        before = state_of(outside)
        self.write(["swapped/file"])
        (self.root / "to-file").symlink_to(outside / "file")
        (self.root / "to-folder").symlink_to(outside / "folder")
        self.watch(ttl="1h")
        self.wait(lambda: "swapped/file" in self.known(), "the adoption")
        (self.root / "swapped").rename(self.space / "away")
        (self.root / "swapped").symlink_to(outside / "swapped")
        (self.root / "later").symlink_to(outside / "folder")
        last = self.write(["last"])
        self.wait(lambda: "last" in self.known(), "the report of a later file")
        self.assertEqual([], [key for key in self.known() if key.startswith(("to-folder/", "later/"))])
        # Anybody may report any key.
        self.register(["to-file", "to-folder/file", "swapped/file", "later/file"], ttl="1s")
        self.evict("last")
        self.wait_gone(last)
        self.wait(lambda: self.entry("later/file").get("state") != "live", "the end of their leases")
        self.stay(["to-folder/file", "swapped/file", "later/file"], ttls=0.5)
        self.assertEqual(before, state_of(outside))

    @needs_root
    def test_it_never_enters_another_mount(self):
        self.mount(at=self.root / "volume")
        self.mount("bind", at=self.root / "bound", source=[self.folder(self.space / "elsewhere")])
        foreign = self.write(["volume/a", "bound/a"])
        self.watch()
        foreign += self.write(["volume/b", "bound/b"])
        for key in foreign:
            self.read(key)
        self.wait_gone(self.write(["own"]))
        self.wait_known([])
        self.assertEqual(foreign, self.present(foreign))

    def test_files_of_any_name_are_kept_and_deleted_and_a_pipe_is_not_opened(self):
        odd = ["a b", " ", "-rf", "line\nbreak", "tab\t", "100%", "%2e%2e", "ü/日本", os.fsdecode(b"\xff\xfe"), "*", 'quote"\\',
               "a?b#c", "x" * 255]
        with as_user():
            os.mkfifo(self.root / "pipe")
        unused = self.write([f"early/{name}" for name in odd])
        self.watch()
        unused += self.write([f"late/{name}" for name in odd])
        self.outlive(self.write([f"used/{name}" for name in odd]), unused)

    def test_a_path_that_is_too_long_for_a_key_does_not_stop_the_others(self):
        long = "/".join(["x" * 250] * 5)
        self.write([f"{long}/early"])
        self.watch()
        self.write([f"{long}/late"])
        self.wait_gone(self.write(["short"]))
        self.assertEqual(0, self.server.stop())


if __name__ == "__main__":
    unittest.main()
