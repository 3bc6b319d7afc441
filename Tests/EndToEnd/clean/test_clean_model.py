"""Random trees of caches, projects and stores beside a model, with random limits: the preview has the entries and the bytes of the
real run, the disk gains these bytes, and the fate of a path does not depend on the root.

The model knows nothing of the product's rules. The method that builds a part of the tree says what may become of it."""

import hashlib
import json
import os
import random
import unittest

from folder_site import DAY
from harness import leasehold
from test_clean import KIB, Once
from test_folder_model import SEEDS

# A seed costs half a second.
SEEDS_OF_EACH = 4


class Trees(Once):
    """Each `part_` method fills a new folder in the cache home. It returns True if that is plain only when the user names it."""

    def part_shards(self, folder):
        self.kept += self.files(f"{folder}/{name[:2]}/{name}" for name in self.digests(12))
        return True

    def part_tagged_shards(self, folder):
        self.may_go += self.files(f"{folder}/{name[:2]}/{name}" for name in self.digests(12))
        self.tag(folder)
        self.kept.append(f"{folder}/CACHEDIR.TAG")

    def part_shards_with_links(self, folder):
        first, second, third, *_ = files = self.files(f"{folder}/{name[:2]}/{name}" for name in self.digests(8))
        os.link(self.root / first, self.space / self.unique("outside"))
        twin = f"{os.path.dirname(third)}/{self.digests(1)[0]}"
        os.link(self.root / second, self.root / twin)
        self.tag(folder)
        self.kept += [first, f"{folder}/CACHEDIR.TAG"]
        self.may_go += [*files[1:], twin]

    def part_tagged(self, folder):
        self.may_go += self.files([f"{folder}/CACHEDIR.TAG", f"{folder}/a.data", f"{folder}/a.meta"], is_old=True)
        self.tag(folder)
        self.make_old(folder)

    def part_environment(self, folder):
        self.kept += self.files([f"{folder}/settings.toml", f"{folder}/history"])
        self.may_go += self.files([f"{folder}/envs/a/pyvenv.cfg", f"{folder}/envs/a/lib/a.py", f"{folder}/envs/a/lib/b.so"])
        os.link(self.root / folder / "envs/a/lib/b.so", self.space / self.unique("outside"))
        self.make_old(f"{folder}/envs/a")
        return True

    def part_target(self, folder):
        self.kept += self.files([f"{folder}/Cargo.toml", f"{folder}/src/main.rs", f"{folder}/data"])
        target, crate = f"{folder}/target", self.digests(1)[0][:16]
        self.may_go += self.files([f"{target}/.rustc_info.json", f"{target}/CACHEDIR.TAG", f"{target}/debug/deps/a-{crate}",
                                   f"{target}/debug/.fingerprint/a-{crate}/stamp"])
        os.link(self.root / target / f"debug/deps/a-{crate}", self.root / target / "debug/a")
        self.may_go.append(f"{target}/debug/a")
        self.tag(target)
        self.make_old(target)

    def part_go(self, folder):
        self.kept += self.files([f"{folder}/README", f"{folder}/trim.txt", f"{folder}/fuzz/input"])
        self.may_go += self.files(f"{folder}/{shard}/{name}-d" for shard in ("00", "ff") for name in self.digests(3))

    def part_backup(self, folder):
        self.kept += self.files([f"{folder}/config", f"{folder}/index/1", f"{folder}/locks/1"])
        self.kept += self.files(f"{folder}/packs/{name[:2]}/{name}" for name in self.digests(8))

    def part_sources(self, folder):
        self.kept += self.files([f"{folder}/main.c", f"{folder}/util.c", f"{folder}/figure.pdf"])

    def part_package(self, folder):
        self.kept += self.files([f"{folder}/a-1.0.dist-info/RECORD", *(f"{folder}/a/{number}" for number in range(5))])
        return True

    def part_unknown(self, folder):
        self.kept += self.files(f"{folder}/{'deep/' * self.random.randrange(3)}f{number}" for number in range(5))
        return True

    def digests(self, count):
        return [hashlib.sha256(self.random.randbytes(8)).hexdigest() for _ in range(count)]

    def files(self, paths, is_old=False):
        ages = [40] if is_old else [1, 3, 20, 40]
        return [self.write([path], self.random.choice([0, 5, 20 * KIB]), age=self.random.choice(ages) * DAY)[0] for path in paths]

    def make_old(self, folder):
        if self.random.random() < 0.7:
            self.run_as_user("find", self.root / folder, "-depth", "-exec", "touch", "-d", "40 days ago", "{}", "+")

    def build(self):
        self.root = self.folder(self.home / ".cache")
        self.kept, self.may_go, self.parts = [], [], {}
        parts = sorted(name for name in dir(self) if name.startswith("part_"))
        for part in parts + self.random.choices(parts, k=5):
            folder = self.unique(self.random.choice(["a", "b c", "ü"]))
            self.parts[folder] = bool(getattr(self, part)(folder))

    def report(self, root, *flags):
        done = self.run_as_user(leasehold(), "clean", root, "--json", *flags, check=False)
        self.assertIn(done.returncode, (0, 5), done.stderr)
        report = json.loads(done.stdout)
        deletions = {item["path"]: item["bytes"] for item in report["list"] if item["action"] == "delete"}
        self.assertEqual((report["deleted_entries"], report["deleted_bytes"]), (len(deletions), sum(deletions.values())))
        self.assertLessEqual(report["deleted_bytes"], report["bytes"])
        self.total_bytes = report["bytes"]
        return deletions

    def blocks(self):
        """The bytes of all files of the workspace, each once, and of all its folders."""
        found = [path.lstat() for path in self.space.path.rglob("*")]
        files = {status.st_ino: 512 * status.st_blocks for status in found if status.st_mode & 0o100000}
        return sum(files.values()), sum(512 * status.st_blocks for status in found if not status.st_mode & 0o100000)

    def has_link_outside(self, path, root):
        status = os.lstat(path)
        inside = sum(other.lstat().st_ino == status.st_ino for other in root.rglob("*"))
        return os.path.isfile(path) and inside < status.st_nlink

    def check_roots(self):
        """A root never goes itself, so a folder that goes whole has no deletions of its own."""
        outer = set(self.report(self.root, "--dry-run"))
        for folder, needs_name in self.parts.items():
            root = self.root / folder
            for inner_root in [root, *(path for path in root.iterdir() if path.is_dir())]:
                inner = set(self.report(inner_root, "--dry-run"))
                from_outside = {path for path in outer if path.startswith(f"{inner_root}/")}
                if str(inner_root) in outer:
                    continue
                # A file stays if it has a link outside of the root, because its deletion would free nothing.
                from_outside -= {path for path in from_outside - inner if self.has_link_outside(path, inner_root)}
                self.assertLessEqual(from_outside, inner, inner_root)
                if not needs_name and inner_root == root or inner_root.name == "packs":
                    self.assertEqual(from_outside, inner, inner_root)

    def check_run(self):
        flags = self.random.choice([[], ["--ttl", "2d"], ["--max-size", "100KiB"], ["--ttl", "30d", "--max-size", "200KiB"]])
        preview = self.report(self.root, "--dry-run", *flags)
        self.assertGreater(len(preview), 0)
        previewed_total = self.total_bytes
        files_before, folders_before = self.blocks()
        self.assertEqual(preview, self.report(self.root, "--yes", *flags), flags)
        self.assertEqual(previewed_total, self.total_bytes, flags)
        files_after, folders_after = self.blocks()
        # The folders that become empty go too, and are not counted.
        gain = files_before - files_after
        self.assertTrue(gain <= sum(preview.values()) <= gain + folders_before - folders_after, flags)
        self.assertEqual(self.kept, self.present(self.kept))
        named = [path for path in self.may_go if any(f"{self.root}/{path}/".startswith(f"{entry}/") for entry in preview)]
        gone = set(self.may_go) - set(self.present(self.may_go))
        # A unit in a build folder is named by its key, and not by its paths.
        self.assertEqual(set(named), {path for path in gone if path in named or "/target/debug/" not in path})

    def test_the_preview_is_the_plan_from_any_root(self):
        first = int(os.environ.get("TREE_SEED", 1))
        for seed in range(first, first + (1 if "TREE_SEED" in os.environ else SEEDS_OF_EACH * len(SEEDS))):
            with self.subTest(seed=seed):
                self.random = random.Random(seed)
                self.build()
                if seed % SEEDS_OF_EACH == first % SEEDS_OF_EACH:
                    self.check_roots()
                self.check_run()
            self.doCleanups()
            self.setUp()


if __name__ == "__main__":
    unittest.main()
