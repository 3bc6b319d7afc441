"""Random trees with random uses, beside a model: nothing protected or in use goes, and all else goes or is named by `doctor`.

The model knows nothing of the product's rules. The method that builds a part of the tree says what has to become of it."""

import contextlib
import fcntl
import os
import random
import time
import unittest

from folder_site import Folder, Pace, as_user
from harness import run, wait_until

SEEDS = range(1, 11 if os.environ.get("SOAK") else 2)


class Model:
    """Each `part_` method gets a new folder with a few files."""

    def part_unused(self, folder, files):
        self.going += files

    def part_read(self, folder, files):
        self.use(files, self.read)

    def part_touched(self, folder, files):
        self.use(files, lambda key: os.utime(self.root / key))

    def part_installed_by_links(self, folder, files):
        files += self.write([f"{folder}/package/{number}" for number in range(70)])
        script = 'cp -al "$0" "$1"; rm -r "$1"'
        self.uses[files[0]] = lambda _: run("sh", "-c", script, self.root / folder, self.space / "environment")
        self.used += files

    def part_linked_inside(self, folder, files):
        other = self.folder(self.root / self.new_folder()) / "link"
        os.link(self.root / files[0], other)
        self.going += [*files, str(other.relative_to(self.root))]

    def part_linked_outside(self, folder, files):
        for key in files:
            os.link(self.root / key, self.space / self.unique("link"))
        self.named["hard links"] = self.named.get("hard links", []) + files

    def part_with_symbolic_link(self, folder, files):
        target = self.write([f"../{self.unique('outside')}/file"])
        with as_user():
            (self.root / folder / "out").symlink_to((self.root / target[0]).parent)
        self.protected += target
        self.going += files

    def part_checkout(self, folder, files):
        self.protected += files + self.write([f"{folder}/{self.random.choice(['.git', '.hg', '.svn', '.jj', '.bzr'])}/HEAD"])

    def part_excluded(self, folder, files):
        self.flags += ["--exclude", self.spelling(folder)]
        self.protected += files

    def part_with_protected_name(self, folder, files):
        self.protect(files, self.write([f"{folder}/{self.random.choice(['x.keep', 'y.pin'])}"]))

    def part_pinned(self, folder, files):
        self.pins.append(self.spelling(folder))
        self.protected += files

    def part_locked(self, folder, files):
        file = self.enterContext(open(self.root / files[0], "r+"))
        self.random.choice([fcntl.flock, fcntl.lockf])(file, fcntl.LOCK_EX)
        self.protect(files[1:], files[:1])

    def part_closed(self, folder, files):
        inner = self.write([f"{folder}/closed/file"])
        mode, words = self.random.choice([(0o555, "cannot be deleted"), (0o111, "cannot be read")])
        (self.root / folder / "closed").chmod(mode)
        self.addCleanup(run, "chmod", "755", self.root / folder / "closed")
        self.named[words] = self.named.get(words, []) + inner + (files if self.has_directories else [])
        self.going += [] if self.has_directories else files

    def use(self, files, how):
        self.uses[files[0]] = how
        self.used += files if self.has_directories else files[:1]
        self.going += [] if self.has_directories else files[1:]

    def protect(self, neighbours, files):
        self.protected += files
        (self.protected if self.has_directories else self.going).extend(neighbours)

    def spelling(self, folder):
        return self.random.choice([f"{self.root}/{folder}", f"./c/{folder}", f"c/{folder}/", f"{self.root}/../c/{folder}/"])

    def new_folder(self):
        return f"{self.random.choice(['a', 'b c', 'ü'])}/{self.unique('d')}"

    def build(self):
        self.going, self.protected, self.used, self.flags, self.pins, self.uses, self.named = [], [], [], [], [], {}, {}
        parts, self.kinds = sorted(name for name in dir(self) if name.startswith("part_")), {}
        for part in parts + self.random.choices(parts, k=20):
            folder = self.new_folder()
            self.kinds[folder] = part
            files = [f"{folder}/{'deep/' * self.random.randrange(3)}f{number}" for number in range(self.random.randint(1, 4))]
            getattr(self, part)(folder, self.write(files, size=self.random.choice([0, 5, 50_000])))

    def parts_of(self, keys):
        return sorted({self.kinds.get("/".join(key.split("/")[:2]), key) for key in keys})

    def check(self, seed):
        self.random = random.Random(seed)
        self.rely_on_times()
        self.build()
        unit = "depth=2" if self.has_directories else "file"
        self.server = self.watcher("--yes", "--unit", unit, *self.flags, "--exclude", "*.keep", "--exclude", "*.pin", ttl="1h")
        self.server.spawn(cwd=self.space.path).wait_ready()
        for path in self.pins:
            self.command("pin", path)
        self.use_until_the_rest_has_gone()
        staying = self.protected + self.used
        self.assertEqual([], self.parts_of(set(staying) - set(self.present(staying))), f"lost with seed {seed}")
        for words, keys in self.named.items():
            self.wait(lambda: not self.present(keys) or words in self.findings("folder"), f"'{words}' with seed {seed}")

    def use_until_the_rest_has_gone(self):
        self.pace, end = Pace(self.longest_pause), time.monotonic() + 1.5 * self.ttl

        def is_over():
            with self.pace.round():
                for key in self.present(self.random.sample(sorted(self.uses), len(self.uses))):
                    with contextlib.suppress(FileNotFoundError):
                        self.uses[key](key)
            return time.monotonic() > end and not self.present(self.going)

        is_over()
        self.command("set", f"ttl={self.ttl:.0f}s", "--yes")
        wait_until(is_over, lambda: f"the end of {self.parts_of(self.present(self.going))}", 30, interval=0.3, log=self.server.log)

    def test_both_halves_hold(self):
        for seed in [int(os.environ["TREE_SEED"])] if "TREE_SEED" in os.environ else SEEDS:
            self.check(seed)
            self.doCleanups()
            self.setUp()


class Files(Model, Folder):
    has_directories = False


class Directories(Model, Folder):
    has_directories = True


if __name__ == "__main__":
    unittest.main()
