"""Leasehold reads the narinfo files and results of another user, which sets their access times. Those reads are not uses."""

import os
import sys
import unittest

from folder_site import DAY, NOBODY, ORDINARY, needs_root
from harness import Node, free_port, leasehold, listens, wait_until
from test_folder_references import OTHER_USER, References
from test_whole_paths import referrer, results, store_paths

COUNT = 40
# Each group has about 100 KB, so the limit takes more than a third of them, and fewer than half.
LIMIT = "3MB"
READS = ".leasehold-reads"


@needs_root
class OfAnotherUser(References):
    def stock(self, kind, options):
        """Only the access time of a referrer tells its last use. Those of `today` are too old for `relatime` to spare them."""
        self.mount(options)
        groups = kind(COUNT)
        self.today, self.last_week = groups[::2], groups[1::2]
        for group in groups:
            self.put(group, age=30 * DAY)
        for ago, some in ((3_600, self.today), (7 * DAY, self.last_week)):
            for group in some:
                path = self.root / referrer(group)
                os.utime(path, (path.stat().st_mtime + 30 * DAY - ago, path.stat().st_mtime))
        self.keys = {key for group in groups for key in group}
        for key in self.keys:
            os.chown(self.root / key, OTHER_USER, OTHER_USER)

    def serve(self, settings="", flags=()):
        """A node with the folder as its `root`, like the package's service."""
        if not self.server:
            self.server = self.space.own(Node(self.space, None, tls=False, extra=flags))
            self.server.prefix = ORDINARY
        self.server.caches = [f"c:ttl=365d,window=250ms,root={self.root},unit=uploads,grace=0s{settings}"]
        self.server.start()

    def wait_adopted(self):
        for group in self.today + self.last_week:
            self.wait_read(referrer(group))
        self.assertTrue(all((self.root / referrer(group)).stat().st_atime > self.root.stat().st_ctime - DAY
                            for group in self.last_week), "the reads have left no trace")

    def expect_kept(self, used):
        """Waits for the limit."""
        def lost():
            return [group for group in self.today + self.last_week if not self.present([referrer(group)])]

        wait_until(lambda: len(lost()) >= COUNT // 4, "the limit", 60, log=self.server and self.server.log)
        if self.server:
            self.wait(lambda: self.server.totals("c")["evicting"] == 0, "the deletions")
            self.assert_well()
        self.assertEqual([], [referrer(group) for group in used if group in lost()])

    def begin_anew(self):
        self.doCleanups()
        self.setUp()

    def test_a_limit_after_a_restart_takes_the_paths_of_last_week(self):
        for kind, options in ((store_paths, "relatime"), (results, "strictatime")):
            with self.subTest(options):
                self.begin_anew()
                self.stock(kind, options)
                self.serve()
                self.wait_adopted()
                self.server.kill()
                self.serve()
                self.server.stop()
                self.serve(f",size={LIMIT}")
                self.expect_kept(self.today)

    def test_a_limit_without_a_restart(self):
        self.stock(store_paths, "relatime")
        self.serve()
        self.wait_adopted()
        self.command("set", f"size={LIMIT}", "--yes")
        self.expect_kept(self.today)

    def test_reads_during_a_downtime_count(self):
        self.stock(results, "strictatime")
        self.serve()
        self.wait_adopted()
        self.server.stop()
        used = self.last_week[:3]
        for group in used:
            self.read(referrer(group))
        self.serve(f",size={LIMIT}")
        self.expect_kept(self.today + used)

    def test_a_read_counts_that_relatime_hides_behind_the_own(self):
        self.stock(results, "relatime")
        self.watch(ttl="365d")
        self.wait_adopted()
        used = self.last_week[:3]
        for group in used:
            self.read(referrer(group))
        self.server.stop()
        self.watch("--max-size", LIMIT, ttl="365d")
        self.expect_kept(self.today + used)

    def test_the_reads_of_the_sidecar_for_refs(self):
        for place in ("folder", "server"):
            with self.subTest(place):
                self.begin_anew()
                self.stock(store_paths, "relatime")
                content = self.root
                if place == "server":
                    port = free_port()
                    self.background(sys.executable, "-m", "http.server", "-b", "127.0.0.1", "-d", self.root, port)
                    wait_until(lambda: listens(port), "the web server")
                    content = f"http://127.0.0.1:{port}/"
                self.serve(",refs=nix", flags=["--sidecar-content", f"c={content}"])
                self.wait_adopted()
                self.server.stop()
                self.serve(f",refs=nix,size={LIMIT}")
                self.expect_kept(self.today)

    def clean(self, limit):
        return self.run_as_user(leasehold(), "clean", self.root, "--unit", "uploads", "--max-size", limit, "--yes", check=False)

    def test_a_second_clean_keeps_the_order_of_use(self):
        for options, code in (("strictatime", 0), ("relatime", 1)):
            with self.subTest(options):
                self.begin_anew()
                self.stock(store_paths, options)
                first = self.clean("3900KB")
                self.assertEqual(code, first.returncode, first.stderr)
                self.clean(LIMIT)
                self.expect_kept(self.today)

    def test_a_watch_after_its_dry_run(self):
        self.stock(store_paths, "strictatime")
        self.watch("--dry-run", ttl="365d")
        self.wait_adopted()
        self.server.stop()
        self.watch("--max-size", LIMIT, ttl="365d")
        self.expect_kept(self.today)

    def test_a_damaged_record_is_replaced(self):
        self.stock(store_paths, "relatime")
        (self.root / READS).write_bytes(b"LHOR\1" + bytes(8) + b"\xff" * 99)
        os.chown(self.root / READS, NOBODY, NOBODY)
        self.serve()
        self.wait_adopted()
        self.server.stop()
        self.serve(f",size={LIMIT}")
        self.expect_kept(self.today)

    def test_a_link_in_place_of_the_record_is_not_followed_and_stops_nothing(self):
        self.stock(store_paths, "relatime")
        target = self.home / self.write(["letter"], root=self.home)[0]
        (self.root / READS).symlink_to(target)
        self.serve(f",size={LIMIT}")
        self.expect_kept(self.today)
        self.wait(lambda: f"cannot write {self.root / READS}" in self.server.log.read_text(), "the message")
        self.assertEqual(bytes(5), target.read_bytes())

    def test_the_record_forgets_the_files_that_have_gone(self):
        self.mount("strictatime")
        self.serve()
        groups = store_paths(2_400, size=1)
        for start in range(0, len(groups), 300):
            batch = groups[start:start + 300]
            drafts = self.folder(self.root / ".leasehold-drafts")
            for key, content in (item for group in batch for item in group.items()):
                (drafts / "file").write_bytes(content)
                os.utime(drafts / "file", (1e9, 1e9))
                self.folder((self.root / key).parent)
                (drafts / "file").rename(self.root / key)
            for group in (batch[0], batch[-1]):
                self.wait_read(referrer(group))
            for key in (key for group in batch for key in reversed(group)):
                (self.root / key).unlink()
        self.wait(lambda: 0 < (self.root / READS).stat().st_size < 70_000, "a small record")
        self.assert_well()


if __name__ == "__main__":
    unittest.main()
