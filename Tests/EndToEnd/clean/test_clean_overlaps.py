"""A size limit holds where entries overlap: by hard links, as the archives of uv do, or as units of a build folder."""

import json
import os
import random
import subprocess

from folder_site import ORDINARY
from test_clean import KIB, Once

HOUR = 3_600
SHARED_BYTES = 256 * KIB
SEEDS = 12


class SharedFiles(Once):
    def entries(self, *folders):
        """Directories with one small file each. The first is the oldest."""
        for age, folder in enumerate(reversed(folders), start=1):
            self.write([f"{folder}/own"], age=age * HOUR)

    def share(self, name, owner, *others):
        self.write([f"{owner}/{name}"], SHARED_BYTES, age=20 * HOUR)
        for other in others:
            os.link(self.root / owner / name, self.root / other / name)

    def limit(self, limit_bytes, *flags, code=0):
        """Returns the report of `clean`, which finds the directories older than their files."""
        self.run_as_user("touch", "-d", "30 hours ago", *self.root.iterdir())
        output = self.clean("--unit", "depth=1", "--max-size", limit_bytes, "--json", *flags, code=code)
        return json.loads(output.splitlines()[0])

    def work_in(self, folder):
        process = subprocess.Popen([*ORDINARY, "sh", "-c", "exec <own && echo && exec sleep infinity"], cwd=self.root / folder,
                                   stdout=subprocess.PIPE)
        self.enterContext(process)
        self.addCleanup(process.kill)
        process.stdout.readline()

    def disk_bytes(self, folders):
        paths = [self.root / folder for folder in folders]
        return int(self.run_as_user("du", "-csB1", *paths).stdout.split()[-2]) if paths else 0

    def assert_left(self, folders, limit_bytes):
        preview = self.limit(limit_bytes, "--dry-run")
        real = self.limit(limit_bytes, "--yes")
        self.assertEqual(folders, sorted(os.listdir(self.root)))
        self.assertLessEqual(self.disk_bytes(os.listdir(self.root)), limit_bytes)
        for field in ("deleted_entries", "deleted_bytes"):
            self.assertEqual(preview[field], real[field], field)

    def test_the_files_of_an_oversized_entry_count_while_other_entries_have_them(self):
        self.entries("a", "b", "large")
        self.share("first", "a", "large")
        self.share("second", "b", "large")
        self.assert_left(["b"], 400 * KIB)

    def test_a_file_counts_while_an_entry_that_is_in_use_has_it(self):
        self.entries("a", "b", "c", "d")
        self.share("first", "a", "b")
        self.share("second", "c")
        self.share("third", "d")
        self.work_in("a")
        self.assert_left(["a", "d"], 600 * KIB)

    def test_the_exit_code_tells_that_an_entry_in_use_keeps_the_shared_file(self):
        self.entries("a", "b")
        self.share("first", "a", "b")
        self.work_in("a")
        self.limit(100 * KIB, "--yes", code=5)
        self.assertEqual(["a"], os.listdir(self.root))

    def check_random_links(self, draw):
        folders = list("abcdefgh")
        self.entries(*folders)
        for number in range(12):
            self.share(f"shared{number}", *draw.sample(folders, draw.randint(1, 2)))
        in_use = draw.sample(folders[:4], draw.randint(0, 2))
        for folder in in_use:
            self.work_in(folder)
        limit_bytes = self.disk_bytes(in_use) + draw.randint(1, 4) * SHARED_BYTES
        # An entry that exceeds the limit by itself goes first. Of the others, the most recently used ones stay.
        staying = [folder for folder in folders if self.disk_bytes([folder]) <= limit_bytes]
        while self.disk_bytes(staying) > limit_bytes:
            staying.remove(next(folder for folder in staying if folder not in in_use))
        self.assert_left(staying, limit_bytes)

    def test_with_any_links_no_more_goes_than_the_limit_needs(self):
        for seed in range(SEEDS):
            with self.subTest(seed=seed):
                self.check_random_links(random.Random(seed))
            self.doCleanups()
            self.setUp()


class BuildFolders(Once):
    def test_a_size_limit_takes_units_of_a_build_folder_whose_other_files_have_expired(self):
        self.write(["app/Cargo.toml", "app/target/.rustc_info.json"])
        self.tag("app/target")
        libraries = []
        for number in range(4):
            self.write([f"app/target/debug/.fingerprint/a-{number:016}/stamp"])
            libraries += self.write([f"app/target/debug/deps/liba-{number:016}.rlib"], SHARED_BYTES)
        self.run_as_user("find", self.root, "-depth", "-exec", "touch", "-d", "40 days ago", "{}", "+")
        self.run_as_user("touch", "-d", "5 hours ago", *(self.root / library for library in libraries))
        flags = ["--unit", "projects", "--ttl", "7d", "--max-size", "600KiB"]
        self.assertIn("would delete 2 of 5 entries", self.clean(*flags, "--dry-run"))
        self.clean(*flags, "--yes")
        self.assertEqual(2, len(self.present(libraries)))
