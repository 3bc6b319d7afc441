"""`clean` keeps what the results of Bazel and the narinfo files name, and deletes a referrer before its files."""

import gzip
import os
import re
import unittest

from folder_site import DAY, needs_root
from harness import leasehold, wait_until
from nix_client import StorePath
from operated_cache import bazel, nix
from test_clean import Once
from test_folder_references import OTHER_USER, UPLOADS, References


class Stocked(Once, References):
    def stock(self, name, age=40 * DAY, size=100):
        return [self.put(kind(name, size=size), age) for kind in (bazel, nix)]

    def expect(self, kept, gone):
        self.assertEqual(sum(kept, []), self.present(sum(kept + gone, [])))

    def used_and_idle(self, kind):
        used, idle = ([self.put(kind(f"{word}{number}"), 40 * DAY) for number in range(6)] for word in ("used", "idle"))
        for keys in used:
            self.read(keys[-1])
        return used, idle


class ServersFolder(Stocked):
    def check_preview_and_run(self, *flags):
        said = [self.clean(*flags, mode) for mode in ("--dry-run", "--yes")]
        self.assertEqual(*(re.search(r"\d+ of \d+ entries \(.*?\)", text)[0] for text in said))
        return said[1]

    def test_a_read_of_a_referrer_keeps_its_files(self):
        used, idle = self.stock("used"), self.stock("idle")
        for keys in used:
            self.read(keys[-1])
        self.check_preview_and_run(*UPLOADS)
        self.expect(used, idle)

    def test_a_folder_of_bazel_needs_no_unit(self):
        used, idle = self.used_and_idle(bazel)
        self.check_preview_and_run()
        self.expect(used, idle)

    def test_a_download_keeps_a_narinfo_but_not_a_result(self):
        result, closure = self.stock("fetched")
        self.read(result[0])
        self.read(closure[-2])
        self.clean(*UPLOADS, "--yes")
        self.expect([result[:1], closure], [result[1:]])

    def test_an_open_or_excluded_referrer_keeps_its_files(self):
        opened, excluded, idle = map(self.stock, ("open", "excluded", "idle"))
        holder = self.background("sh", "-c", 'exec sleep infinity 3<"$0" 4<"$1"', *(self.root / keys[-1] for keys in opened))
        wait_until(lambda: os.path.exists(f"/proc/{holder.process.pid}/fd/4"), "the open files")
        self.check_preview_and_run(*UPLOADS, *(f"--exclude={keys[-1]}" for keys in excluded))
        self.expect(opened + excluded, idle)

    def test_a_size_limit_goes_by_the_use_of_the_referrers(self):
        used, idle = self.stock("used", 3 * DAY, 200_000), self.stock("idle", 2 * DAY, 200_000)
        for keys in used:
            self.put({keys[-1]: (self.root / keys[-1]).read_bytes()})
        self.check_preview_and_run(*UPLOADS, "--max-size", "500KB")
        self.expect(used, [keys[-1:] for keys in idle])

    def test_a_file_that_is_larger_than_the_limit_takes_its_referrers_along(self):
        small, large = self.stock("small", 2 * DAY), self.stock("large", DAY, 1_000_000)
        self.assertIn("larger than the size limit", self.check_preview_and_run(*UPLOADS, "--max-size", "500KB"))
        self.expect(small, [[large[0][0], large[0][-1]], large[1][-2:]])

    def test_a_job_keeps_what_its_referrers_name(self):
        used, idle = self.stock("used"), self.stock("idle")
        self.clean(*UPLOADS, "--yes", "--ttl", "0", "--", "cksum", self.root / used[0][-1], self.root / used[1][-2])
        self.expect(used, idle)

    def test_a_compressed_narinfo_keeps_only_its_own_cache_and_ends_no_limit(self):
        result, closure = self.stock("idle")
        self.put({StorePath("packed").key: gzip.compress(b"URL: nar/x.nar\n")})
        other = self.put(nix("idle", "team/"), 40 * DAY)
        self.assertIn("cannot be read as text, and may need it", self.clean(*UPLOADS, "--yes"))
        self.expect([closure], [result, other])
        self.clean(*UPLOADS, "--yes", "--max-size", "4KiB")
        self.expect([], [closure])

    def test_narinfo_files_that_name_each_other_go(self):
        ring = self.put(StorePath("a", StorePath("b")).own | StorePath("b", StorePath("a")).own, 40 * DAY)
        self.clean(*UPLOADS, "--yes")
        self.expect([], [ring])


class Parts(Stocked):
    def clean_parts(self, *words, code=0, cwd=None):
        done = self.run_as_user(leasehold(), "clean", *words, check=False, cwd=cwd or self.root)
        self.assertEqual(code, done.returncode, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_ac_and_cas_are_one_cache_in_either_order(self):
        for folders in (["ac", "cas"], ["./cas/", "../c/ac"], [self.root / "cas", self.root / "ac"]):
            used, idle = self.used_and_idle(bazel)
            self.assertIn("Together: would delete 24 entries", self.clean_parts(*folders, "--dry-run"))
            self.assertIn("Together: deleted 24 entries", self.clean_parts(*folders, "--yes"))
            self.expect(used, idle)

    def test_cas_may_be_a_link(self):
        used, idle = self.used_and_idle(bazel)
        (self.root / "cas").symlink_to((self.root / "cas").rename(self.space / "outputs"))
        self.clean_parts("cas", "ac", "--yes")
        self.expect(used, idle)

    def test_a_limit_on_cas_takes_the_results_along(self):
        used, idle = self.used_and_idle(bazel)
        self.assertIn("Together: would delete 24 entries", self.clean_parts("cas", "ac", "--max-size", "72KiB", "--dry-run"))
        self.clean_parts("cas", "ac", "--max-size", "72KiB", "--yes")
        self.expect(used, idle)

    def test_a_job_keeps_what_its_results_name(self):
        used, idle = ([self.put(bazel(word), 40 * DAY)] for word in ("used", "idle"))
        self.clean_parts("cas", "ac", *UPLOADS, "--ttl", "0", "--", "cksum", used[0][-1], used[0][0])
        self.expect(used, idle)

    def test_blobs_alone_break_no_referrer_and_it_fails_while_unused_ones_have_to_stay(self):
        for kind, folder in ((bazel, "cas"), (nix, "nar")):
            used, idle = self.used_and_idle(kind)
            orphan = self.put({f"{folder}/{64 * 'a'}": b"x"}, 40 * DAY)
            self.assertIn(f"clean the whole cache, {self.root}", self.clean_parts(folder, *UPLOADS, "--yes", code=1))
            self.expect(used + idle, [orphan])
            for key in sum(idle, []):
                if not key.startswith(f"{folder}/"):
                    (self.root / key).unlink()
            self.clean_parts(".", *UPLOADS, "--yes", cwd=self.root / folder)
            self.expect(used, idle)


@needs_root
class OfAnotherUser(Stocked):
    def give_away(self, groups):
        for key in sum(groups, []):
            os.chown(self.root / key, OTHER_USER, OTHER_USER)

    def access_times(self, groups):
        return [(self.root / key).stat().st_atime_ns for key in sum(groups, [])]

    def test_its_own_read_is_no_use_and_it_fails_for_the_trace(self):
        new, idle = self.stock("new", DAY), self.stock("idle")
        self.give_away(new + idle)
        self.assertIn("they belong to another user", self.clean(*UPLOADS, "--yes", code=1))
        self.expect(new, idle)

    def test_nightly_runs_let_the_unused_expire(self):
        for flags in ([], ["--max-size", "1GB"]):
            used, idle = self.stock("used", 60), self.stock("idle", 60)
            self.give_away(used + idle)
            for _ in range(9):
                for key in self.present(sum(used + idle, [])):
                    status = (self.root / key).stat()
                    os.utime(self.root / key, (status.st_atime - DAY, status.st_mtime - DAY))
                # A read counts only if the kernel's coarse clock has moved on since that change.
                for path in (self.root / keys[-1] for keys in used):
                    wait_until(lambda: path.read_bytes() and path.stat().st_atime_ns > path.stat().st_ctime_ns, "a read")
                done = self.run_as_user(leasehold(), "clean", self.root, *UPLOADS, "--ttl", "7d", *flags, "--yes", check=False)
                self.assertEqual(int("has set the access time" in done.stderr), done.returncode, done.stdout + done.stderr)
            self.expect(used, idle)
            for key in sum(used, []):
                (self.root / key).unlink()

    def test_a_preview_changes_no_time_and_fails_if_it_cannot_tell(self):
        new, idle = self.stock("new", DAY), self.stock("idle")
        self.give_away(new + idle)
        before = self.access_times(new + idle)
        self.assertIn("run it as their owner", self.clean(*UPLOADS, "--dry-run", code=1))
        self.run_as_user(leasehold(), "scan", self.root)
        self.assertEqual(before, self.access_times(new + idle))
        self.as_root(leasehold(), "clean", self.root, *UPLOADS, "--yes")
        self.expect(new, idle)

    def test_a_limit_does_not_wait_for_an_expiry(self):
        new, old = self.stock("new", DAY, 200_000), self.stock("old", 2 * DAY, 200_000)
        self.give_away(new + old)
        self.assertIn("they belong to another user", self.clean(*UPLOADS, "--max-size", "500KB", "--yes", code=1))
        self.expect(new, [keys[-2:] for keys in old])


if __name__ == "__main__":
    unittest.main()
