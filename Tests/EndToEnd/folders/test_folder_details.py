"""What a user of a folder meets at the edges: empty folders, dangling links, references, units, and files as editors save them."""

import calendar
import os
import time
import unittest

from folder_site import DAY, Folder, as_user, names
from harness import leasehold


class Debris(Folder):
    def setUp(self):
        super().setUp()
        self.tag(".")

    def scatter(self, age=0):
        """Returns what goes, and what stays."""
        links = {"dangling": "absent", "outside": "/not-mounted/file", "working": "used", "excluded": "absent"}
        self.write(["used"])
        self.folder(self.root / "empty")
        with as_user():
            for name, target in links.items():
                (self.root / name).symlink_to(target)
        for name in [*links, "empty"]:
            os.utime(self.root / name, (time.time() - age,) * 2, follow_symlinks=False)
        return ["empty", "dangling"], ["outside", "working", "excluded"]

    def test_under_watch_they_age(self):
        going, staying = self.scatter()
        self.watch("--exclude", "excluded", adopt_every="1s")
        self.outlive(["used"], going)
        self.assertEqual(staying, self.present(staying))

    def test_clean_takes_only_old_ones(self):
        going, staying = self.scatter(age=9 * DAY)
        staying.append(self.folder(self.root / "new").name)
        clean = [leasehold(), "clean", self.root, "--exclude", "excluded", "--ignore-times"]
        self.assertIn("dangling links to delete: 2", self.run_as_user(*clean, "--dry-run").stdout)
        self.assertIn("give --yes", self.run_as_user(*clean, check=False).stderr)
        self.assertEqual(64, self.run_as_user(*clean, "--yes", "--", check=False).returncode, "the command is missing")
        self.assertEqual(going, self.present(going))
        self.assertIn('"deleted_folders_and_links":2,', self.run_as_user(*clean, "--yes", "--json").stdout)
        self.assertEqual(staying, self.present(going + staying))
        self.assertNotIn("dangling links", self.run_as_user(*clean).stdout)

    def test_without_a_tag_only_the_folders_go_that_a_run_has_emptied(self):
        (self.root / "CACHEDIR.TAG").unlink()
        self.write(["cur/mail", "old/deep/mail"], age=9 * DAY)
        self.write(["cur/recent"])
        os.utime(self.folder(self.root / "new"), (time.time() - 9 * DAY,) * 2)
        self.run_as_user(leasehold(), "clean", self.root, "--ignore-times", "--yes")
        self.assertEqual(["cur", "new"], sorted(os.listdir(self.root)))

    def test_one_that_cannot_be_deleted_is_named(self):
        empty = self.folder(self.root / "closed/empty")
        os.utime(empty, (time.time() - 9 * DAY,) * 2)
        empty.parent.chmod(0o555)
        self.addCleanup(empty.parent.chmod, 0o755)
        words = "closed/empty stays because it is an empty folder or a dangling link that cannot be deleted: Permission denied"
        # Without a flag it must not ask, because nothing would go.
        for flags in (["--dry-run"], [], ["--yes"]):
            output = self.run_as_user(leasehold(), "clean", self.root, "--ignore-times", *flags).stdout
            self.assertIn(words, output)
            self.assertNotIn("dangling links", output)
        self.watch(adopt_every="1s")
        self.wait_for_finding("folder", words)


class References(Folder):
    def test_a_reported_deletion_takes_the_referrers_only_if_it_is_true(self):
        self.node(ttl="1h")
        self.register(self.write(["kept", "lost"], age=60))
        for blob in ("kept", "lost"):
            self.register(self.write([f"needs-{blob}"], age=60), refs=[blob])
        self.janitor()
        (self.root / "lost").unlink()
        self.assertEqual(2, self.server.call("POST", "/v1/caches/c/log", "DELETE 204 0 /kept\nDELETE 204 0 /lost\n")[1]["reports"])
        self.wait_known(["kept", "needs-kept"])
        self.wait(lambda: set(self.server.entries("c", "live")) == {"kept", "needs-kept"}, "the veto")
        self.assertEqual(["kept", "needs-kept"], self.present(["kept", "needs-kept", "needs-lost"]))

    def test_watch_keeps_the_archive_of_a_narinfo_in_use(self):
        self.rely_on_times()
        used, unused = (self.write([f"{letter * 32}.narinfo", f"nar/{letter * 52}.nar"]) for letter in "ab")
        for narinfo, archive in (used, unused):
            (self.root / narinfo).write_text(f"StorePath: /nix/store/{narinfo[:32]}-x\nURL: {archive}\nReferences: \n")
        self.watch(refs="nix")
        self.outlive(used[:1], unused)
        self.assert_kept(used)


class Words(Folder):
    def test_figures_are_current_and_in_the_units_and_days_of_the_user(self):
        self.watch("--max-size", "100GB", ttl="7d", jitter="8%")
        self.write(names("f", 600))
        self.wait_for_finding("folder", "600 entries")
        for command in ("doctor", "show"):
            self.assertRegex(self.command(command, check=False), "100 ?GB")
        # In this zone it is six in the morning.
        zone = (360 - int(time.time()) // 60 + 720) % 1_440 - 720
        path = f"/v1/caches/c/future?zone={zone}"
        self.wait(lambda: sum(day["entries"] for day in self.server.call("GET", path)[1].get("bins", [])) == 600, "the forecast")
        future = self.server.call("GET", path)[1]
        self.assertEqual(0, (calendar.timegm(time.strptime(future["start"][:19], "%Y-%m-%dT%H:%M:%S")) + zone * 60) % DAY)
        self.assertEqual([0] * 7 + [600], [day["entries"] for day in future["bins"]][:8])
        self.assertEqual(400, self.server.call("GET", "/v1/caches/c/future?zone=CET")[0])

    def test_a_total_is_right_or_marked_as_not_counted(self):
        def is_counted():
            cache = self.server.call("GET", "/v1/caches/c")[1]
            self.assertTrue(cache["entries"]["live"] == 3 or cache["counted"] is False, cache)
            self.assertIn(self.server.sidecar_metrics().get('leasehold_cache_entries{cache="c",state="live"}'), (None, 3))
            self.assertRegex(self.command("top", "--count", "1"), r"(?m)^c +1h +(3|counting) ")
            return cache["counted"]

        self.node(ttl="1h")
        self.register(names("k", 3))
        self.server.kill()
        self.server.start()
        self.wait(is_counted, "the count")

    def test_a_wrong_size_is_named_with_its_flag(self):
        watch = self.watcher("--max-size", "1,5GB").spawn()
        self.assertEqual(64, watch.refusal())
        self.assertRegex(watch.text(), "--max-size.*1,5GB")

    def test_yaml_may_have_any_boolean_and_hidden_characters_are_named(self):
        file = self.space / "node.yaml"
        for line, said in (
                ("      dry-run: TRUE", "are valid"), ("      dry-run: Off", "are valid"), ("\tttl: 1d", "a tab"),
                ("      ttl:\u00a01d", "no-break space"), ("      ttl: 1d\u00a0x", "no-break space")):
            file.write_text(f"sidecar:\n  caches:\n    c:\n      root: {self.root}\n{line}\n")
            self.assertIn(said, self.run_as_user(leasehold(), "check-config", file, check=False).stdout)

    def test_a_list_of_keys_may_have_blank_lines_and_any_line_ends(self):
        self.node(ttl="1h")
        for text in ("a\n \t \nb\n", "c\r\n  \r\nd", "e\rf\r"):
            self.assertEqual(200, self.server.call("POST", "/v1/caches/c/hits", text)[0])
        self.assertEqual(set("abcdef"), self.known())


if __name__ == "__main__":
    unittest.main()
