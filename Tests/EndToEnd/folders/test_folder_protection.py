"""What a person protects stays: paths in any form, excludes from any source, and the flags of the latest start."""

import json
import subprocess
import unittest

from folder_site import DAY, ORDINARY, Folder
from harness import leasehold


class Paths(Folder):
    def typed(self, *arguments, cwd="", check=True):
        """A command in this folder below the root. It finds the watch by itself."""
        done = self.run_as_user(leasehold(), *arguments, cwd=self.root / cwd, check=check)
        return done.stdout + done.stderr

    def test_excluded_and_pinned_paths_stay(self):
        excluded = self.write(["ex/f", "ex2/f", "ex3/f", "ex4/f", "x.keep", "y.pin"])
        pinned = self.write(["a", "b", "rel/1", "rel/2", "rel2/f", "sub/g", "star/f", "up"])
        others = self.write(["release", "sub/ex/f"])
        self.server = self.watcher(
            "--yes", "--exclude", self.root / "ex", "--exclude", "ex2/", "--exclude", "./ex3", "--exclude", "c/ex4",
            ttl="1h", exclude="*.keep+*.pin").spawn(cwd=self.space.path).wait_ready()
        self.assertIn("covers 2 entries", self.typed("pin", "rel"))
        self.typed("pin", self.root / "a", "./b", "rel2/", f"{self.root}/star/*", "release")
        self.typed("pin", "g", "../up", cwd="sub")
        self.typed("unpin", "./release")
        self.assertIn("it is excluded", self.typed("why", "ex/f", check=False))
        self.typed("set", "ttl=1s", "--yes")
        self.wait_gone(others)
        self.stay(excluded + pinned, ttls=0.5)

    def test_why_hit_and_evict_take_paths(self):
        keys = self.write(["f", "sub/g", "sub/f", "old/1", "old/2"])
        self.watch(ttl="1h")
        self.watcher("--yes", root=self.folder(self.space / "other")).start()
        for path, cwd, key in (("./f", "", "f"), (self.root / "f", "..", "f"), ("g", "sub", "sub/g"), ("c/f", "..", "f"),
                               ("sub/g", "old", "sub/g"), ("sub//g", "", "sub/g")):
            self.assertEqual(key, json.loads(self.typed("why", "--json", path, cwd=cwd))["key"])
            self.assertEqual("live\n", self.typed("hit", path, cwd=cwd))
        self.assertEqual("live\n" * 2, self.typed("hit", "sub/"))
        self.assertIn("outside", self.typed("pin", self.home, check=False))
        self.assertIn("two meanings", self.typed("evict", "f", cwd="sub", check=False))
        self.assertEqual(set(keys), self.known())
        self.typed("pin", "old/2")
        self.typed("evict", self.root / "old", "./f")
        self.wait_known(["sub/g", "sub/f", "old/2"])

    def test_a_file_in_a_directory_stands_for_it_except_for_evict(self):
        self.write(["job/deep/file"])
        self.watch("--unit", "depth=1", ttl="1h")
        self.assertIn("job covers 1 entry", self.typed("pin", "file", cwd="job/deep"))
        self.assertIn("as a whole", self.typed("evict", "job/deep/file", check=False))

    def test_a_pin_during_a_dry_run_keeps_what_was_due_already(self):
        self.write(["pinned", "other"])
        self.watch("--dry-run", ttl="1s")
        self.wait(lambda: self.server.totals("c")["evicting"] == 2, "the end of both leases")
        self.typed("pin", "pinned")
        self.server.stop()
        self.assertRegex(self.watch(ttl="1s").text(), r"\n1 file .* would be deleted")
        self.wait_gone(["other"])
        self.stay(["pinned"], ttls=0.5)


class TemporaryFiles(Folder):
    def write_uploads(self):
        blobs = self.write([f"{number:064x}" for number in range(8)])
        return blobs, self.write([f"{8:064x}.tmp", f"{9:064x}.part"], 1 << 20)

    def test_a_broken_upload_goes_after_the_ttl_and_an_open_one_and_a_lock_stay(self):
        _, broken = self.write_uploads()
        kept = self.write(["slow.tmp", "server.lock"])
        with open(self.root / "slow.tmp", "rb") as file:
            holder = subprocess.Popen([*ORDINARY, "sleep", "600"], stdin=file)
        self.addCleanup(holder.wait)
        self.addCleanup(holder.kill)
        self.watch(ttl="2s")
        self.wait_gone(broken)
        self.stay(kept, ttls=0.5)

    def test_a_set_up_of_an_earlier_release_keeps_them(self):
        self.write_uploads()
        self.watch(ttl="2s")
        self.assertEqual(0, self.server.stop())
        next(self.space.path.rglob("profiles-c")).write_text("0.5")
        blobs, broken = self.write_uploads()
        self.watch(ttl="2s")
        self.wait_gone(blobs)
        self.stay(broken, ttls=1)
        self.wait_for_finding("folder", "note", "2.0 MiB")


class Rules(Folder):
    def test_import_and_watch_agree_on_what_an_entry_is(self):
        self.write(["blob", "a.lock", "stats.db", "tmp/t", "x/.hg/store", "x/main.c"], age=10 * DAY)
        listed = self.run_as_user(
            leasehold(), "import", "--dry-run", "--cache", "c", "--root", self.root, "--api", f"unix:{self.space}/none").stdout
        self.watch(ttl="30d")
        self.assertEqual(({"blob"}, ["blob"]), (self.known(), [json.loads(line)["key"] for line in listed.splitlines()]))

    def test_a_changed_flag_wins_over_an_older_set_and_each_start_says_what_holds(self):
        def restart(*flags, ttl):
            self.server.stop()
            return self.watch(*flags, ttl=ttl).text()

        self.watch(ttl="7d")
        self.command("set", "ttl=4s", "size=free=1%", "--yes")
        self.assertRegex(restart(ttl="7d"), "TTL 4s, minimum free space 1%.*set size=free=1% ttl=4s` overrides")
        self.assertRegex(restart(ttl="30d"), r"replaces `leasehold set ttl=4s`.\n.*TTL 30d.*set size=free=1%` overrides")
        text = restart("--max-size", "100GB", ttl="3d")
        self.assertRegex(text, "keep their longer TTL.*\n.*TTL 3d, size limit 100GB")
        self.assertNotIn("overrides", text)

    def test_a_limit_from_an_earlier_release_evicts_nothing_more_until_it_is_changed(self):
        self.watch(ttl="1h").stop()
        # Release 0.3 has left a store and a trash, and none of these files.
        for path in (self.server.data / "profiles-c", self.server.data / "length-limit-c", *self.root.glob(".*/rules-*")):
            path.unlink()
        keys = self.write([str(number) for number in range(500)], size=100)
        for _ in range(2):
            self.watch("--max-size", "1MB", ttl="1h")
            self.wait_for_finding("folder", "note", "earlier release")
            self.stay(keys, ttls=0.7)
            self.server.stop()
        self.watch("--max-size", "1.1MB", ttl="1h")
        self.wait(lambda: self.disk_usage() <= 1_100_000, "the size limit's work")


if __name__ == "__main__":
    unittest.main()
