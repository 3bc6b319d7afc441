"""A store that the user names loses its unused bytes, or the output has the exact command that does it."""

import hashlib
import os
import re
import shlex
import sqlite3
import unittest
import uuid

from folder_site import DAY, as_user, names
from harness import leasehold
from test_clean import Once

OLD = 40 * DAY
LARGE = 128 << 10
JOBS = names("job-", 12)
COMMITS = [hashlib.sha1(b"%d" % number).hexdigest() for number in range(1_000)]


def in_each(folders, *files):
    return [f"{folder}/{file}" for folder in folders for file in files]


def gitlab(project="web", key="default"):
    return [f"project/group/{name}/{key}/cache.zip" for name in ("api", "shop", "docs", project)]


DEBIAN = [f"pool/main/{name[0]}/{name}/{name}_1.0{end}" for name in ("db", "config", "index", "lib", "man", "curl")
          for end in ("_amd64.deb", ".orig.tar.gz")]

# The large files of each layout, and its small ones.
CLEANED = {
    "commits": ([], in_each([f"artifacts/{commit}" for commit in COMMITS], "build.log")),
    "short commits": ([], in_each([commit[-7:] for commit in COMMITS], "build.log")),
    "UUIDs": ([], in_each([uuid.UUID(commit[-32:]) for commit in COMMITS], "build.log")),
    "joblib": ([], in_each([f"joblib/main/f/{commit[-32:]}" for commit in COMMITS], "output.pkl", "metadata.json")),
    "tags": ([], [commit[:16] + end for commit in [*COMMITS[:19], "e7f6c011776e8db7"] for end in ("", ".tag")]),
    "a project called k8s-manifests": (gitlab("k8s-manifests"), []),
    "a project called product-catalog": (gitlab("product-catalog"), []),
    "a project called secrets": (gitlab("secrets"), []),
    "a key called node_modules": (gitlab(key="node_modules"), []),
    "bin": (in_each(JOBS, "bin/app"), in_each(JOBS, "build.log")),
    "settings of jobs": (in_each(JOBS, "logs/run.log"), in_each(JOBS, "config.yaml", "metadata.json")),
    "jars": (in_each(JOBS, "app.jar"), in_each(JOBS, "pom.xml")),
    "tarballs": (in_each(JOBS, "app.tgz"), in_each(JOBS, "package.json")),
    "npm": (in_each(["left-pad", "@scope/ui"], "a-1.0.0.tgz", "a-1.1.0.tgz"), in_each(["left-pad", "@scope/ui"], "package.json")),
    "Debian": ([*DEBIAN, "dists/stable/main/binary-amd64/Packages.gz"], ["dists/stable/Release", "dists/stable/InRelease"]),
}
CLEANED_BY_REMEDY = {
    "programs with libraries": (in_each(JOBS, "app", "libapp.so"), []),
    "bundles with manifests": (in_each(JOBS, "dist/app.js", "dist/vendor.js"), in_each(JOBS, "package.json")),
}


class Layouts(Once):
    def fill(self, large, small):
        self.root = self.folder(self.space / self.unique("store"))
        self.write(large, LARGE, age=OLD)
        self.write(small, age=OLD)
        return self.disk_usage()

    def remedies(self, output):
        return [shlex.split(line)[1:] for line in re.findall(r"(?m)^    (leasehold .*)$", output)]

    def test_ordinary_stores_are_cleaned(self):
        for name, layout in CLEANED.items():
            with self.subTest(name):
                before = self.fill(*layout)
                output = self.clean("--ttl", "30d", "--yes")
                self.assertLessEqual(self.disk_usage(), 0.05 * before, output)
                self.assertEqual([], self.remedies(output))

    def test_the_printed_remedy_cleans_the_others_and_keeps_the_users_exclusions(self):
        for name, layout in CLEANED_BY_REMEDY.items():
            with self.subTest(name):
                self.fill(*layout)
                excluded = self.write(["job-3/it's mine"], age=OLD)
                self.run_as_user("find", self.root, "-type", "d", "-exec", "touch", "-d", "40 days ago", "{}", "+")
                output = self.clean("--ttl", "30d", "--exclude", excluded[0], "--yes", "--quiet")
                self.assertRegex(output, "Warning: .* are never cleaned")
                self.assertIn("Nothing is known to make these files again", output)
                (remedy,) = self.remedies(output)
                self.run_as_user(leasehold(), *remedy, "--yes")
                self.assertEqual(["job-3"], os.listdir(self.root), "the package with the excluded file stays whole")
                self.assertEqual(excluded, self.present(excluded))

    def test_in_the_cache_home_the_remedy_names_the_folder(self):
        self.root = self.folder(self.home / ".cache")
        files = self.write(names("plain/f", 10), LARGE, age=OLD)
        excluded = self.write(["plain/keep/f"], age=OLD)
        (remedy,) = self.remedies(self.clean("--exclude", "plain/keep", "--yes"))
        self.assertNotIn("--unit", remedy)
        self.run_as_user(leasehold(), *remedy, "--yes")
        self.assertEqual(excluded, self.present(files + excluded))

    def test_no_remedy_is_offered_beside_credentials_for_sources_or_for_trifles(self):
        for large, small in ((names("blocks/AB/", 20), ["config", "keystore/self"]),
                             (names("figure", 20), ["a.c", "b.c", "Makefile"]),
                             (names("blob", 20), ["app.conf"])):
            self.fill(large, small)
            output = self.clean("--yes")
            self.assertIn("stays because", output)
            self.assertNotIn("--unit", output)

    def test_a_database_is_known_by_its_first_bytes(self):
        for name in (".sqlite", "library"):
            self.fill(names("files/upload", 10), [])
            with as_user():
                database = sqlite3.connect(self.root / name)
                database.execute("create table files (number)")
                database.close()
            os.utime(self.root / name, (1.5, 1.5))
            self.assertRegex(self.clean("--yes"), rf"deleted 0 of 0 (?s:.*)\({name}\)")

    def test_a_small_folder_with_a_digest_as_its_name_goes_whole(self):
        folders = [f"download/url/{commit[:32]}" for commit in COMMITS[:10]]
        self.write(in_each(folders, "url"), age=DAY)
        self.write(in_each(folders, "contents"), LARGE, age=OLD)
        self.clean("--max-size", 5 * LARGE, "--yes")
        left = [sorted(os.listdir(self.root / folder)) for folder in self.present(folders)]
        self.assertEqual([["contents", "url"]] * 4, left)

    def test_under_watch_such_a_folder_is_one_entry_while_it_is_small(self):
        self.watch(ttl="1h")
        folder = COMMITS[0]
        self.wait_known(self.write([f"{folder}/url"]))
        self.write([f"{folder}/contents"])
        self.wait_known([folder])
        self.command("pin", folder)
        files = [f"{folder}/url", f"{folder}/contents", *self.write(names(f"{folder}/part", 8))]
        self.wait_known(files)
        self.command("set", "ttl=1s", "--yes")
        self.wait_gone(self.write(["blob"]))
        self.stay(files, ttls=0.5)


if __name__ == "__main__":
    unittest.main()
