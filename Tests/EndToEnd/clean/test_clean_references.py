"""`clean` keeps what the results of Bazel and the narinfo files name, and deletes a referrer before its files."""

import gzip
import os
import re
import unittest

from folder_site import DAY, needs_root
from harness import wait_until
from nix_client import StorePath
from operated_cache import bazel, nix
from test_clean import Once
from test_folder_references import OTHER_USER, UPLOADS, References


class ServersFolder(Once, References):
    def stock(self, name, age=40 * DAY, size=100):
        return [self.put(kind(name, size=size), age) for kind in (bazel, nix)]

    def expect(self, kept, gone):
        self.assertEqual(sum(kept, []), self.present(sum(kept + gone, [])))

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
        used, idle = ([self.put(bazel(f"{word}{number}"), 40 * DAY) for number in range(6)] for word in ("used", "idle"))
        for keys in used:
            self.read(keys[-1])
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
        self.clean(*UPLOADS, "--yes", "--", "cksum", self.root / used[0][-1], self.root / used[1][-2])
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

    @needs_root
    def test_its_own_read_of_another_users_file_is_no_use_and_it_warns_of_the_trace(self):
        new, idle = self.stock("new", DAY), self.stock("idle")
        for key in sum(new + idle, []):
            os.chown(self.root / key, OTHER_USER, OTHER_USER)
        self.assertIn("they belong to another user", self.clean(*UPLOADS, "--yes"))
        self.expect(new, idle)


if __name__ == "__main__":
    unittest.main()
