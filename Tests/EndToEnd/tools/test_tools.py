"""The caches of real tools are cleaned while the tools work: the used project neither downloads nor builds, the unused bytes go,
the unused project works when it returns, and secrets stay. cargo, Go, uv and npm always run, the others with --soak."""

import functools
import json
import math
import os
import signal
import time
import unittest

import real_tools
from folder_site import TRASH, Folder, Pace
from harness import REPOSITORY, leasehold, run, tail, wait_until
from preloads import compiled

SOAK = bool(os.environ.get("SOAK"))
# Each of their tests takes up to a minute. Without --soak, only the test by TTL runs.
SLOW_CASES = ("NpmCache", "NpmProjects", "CargoProjects", "CargoTarget")


@functools.cache
def install():
    installer = REPOSITORY / "Config/install-packages"
    # apt refuses to run twice at once.
    done = run("flock", installer, installer, "real-tools", timeout=900)
    assert done.returncode == 0, done.stderr


class Cleaned:
    def setUp(self):
        if self.case.__name__ in SLOW_CASES and self._testMethodName != "test_by_ttl" and not SOAK:
            self.skipTest("it takes long: --soak")
        super().setUp()
        if not self.case.is_in_ci:
            install()
        self.tool = self.case(self)
        self.root = self.tool.root
        self.tool.use("hot")
        begun = time.monotonic()
        self.assertEqual([], self.tool.use("hot"))
        # A use by a link shows only three seconds after the use before.
        self.ttl = math.ceil(6 + 3 * (time.monotonic() - begun))
        used = self.files()
        self.tool.use("old")
        self.unused = {path: file for path, file in self.files().items() if path not in used}
        self.unused_bytes = self.unused_left()
        self.assertGreater(self.unused_bytes, 1 << 20)

    def files(self):
        """The inode and the blocks of each file."""
        lines = run("find", self.root, "-name", TRASH, "-prune", "-o", "-type", "f", "-printf", r"%i %b %p\n").stdout.splitlines()
        return {path: (inode, 512 * int(blocks)) for inode, blocks, path in (line.split(" ", 2) for line in lines)}

    def unused_left(self):
        return sum(size for _, size in {file for path, file in self.unused.items() if os.path.lexists(path)})

    def is_clean(self):
        return self.tool.own_cleaner or self.unused_left() <= self.unused_bytes // 10

    def start(self, *flags, ttl):
        """With no other flags than a user would give."""
        self.server = self.watcher(root=self.root)
        self.server.arguments = [self.root, "--ttl", ttl, "--yes", "--cache", "c", *self.tool.flags, *flags]
        self.server.api_path = self.space / "s/leasehold/c/api.sock"
        return self.server

    def work_until(self, condition):
        def has_ended():
            with self.pace.round():
                work = self.tool.use("hot")
            self.assertFalse(work, f"the used project has needed {work}:\n{tail(self.server.log)}")
            return condition()

        wait_until(has_ended, lambda: f"the end of {self.unused_left()} unused bytes", 6 * self.ttl, interval=1,
                   log=self.server.log)

    def assert_no_harm(self):
        if self.tool.own_cleaner and self.server.process.poll() is None:
            self.wait_for_finding("folder", self.tool.own_cleaner)
        self.server.stop()
        self.assertEqual([], [path for path in self.tool.secrets if not os.path.lexists(path)])
        self.tool.verify("old")
        self.tool.verify("hot")

    def test_by_ttl(self):
        self.pace = Pace(self.ttl - 3)
        self.tool.use("hot")
        self.start(ttl=f"{self.ttl}s").start()
        end = time.monotonic() + 1.5 * self.ttl
        self.work_until(lambda: time.monotonic() > end and self.is_clean())
        self.assert_no_harm()

    def test_by_size(self):
        preview = self.run_as_user(leasehold(), "clean", "--dry-run", "--json", self.root, *self.tool.flags)
        report = json.loads(preview.stdout)
        size = report["bytes"] + self.tool.temporary_bytes
        if self.tool.is_kept_at_first:
            size += sum(group["bytes"] for group in report["kept"])
        limit = size if self.tool.own_cleaner else size - self.unused_bytes * 95 // 100
        self.start(ttl="1h").start()
        self.pace = Pace(math.inf)
        end = time.monotonic() + 4
        self.work_until(lambda: time.monotonic() > end)
        self.tool.use("hot")
        self.command("set", f"size=high={max(1, limit)};low={max(1, limit)}")
        if self.tool.is_kept_at_first:
            # What is kept exceeds the limit by itself, so the limit applies to the rest alone.
            self.work_until(lambda: "cannot be kept" in self.command("doctor", check=False))
        else:
            self.work_until(self.is_clean)
        self.assert_no_harm()

    def is_killed_or_done(self):
        return self.server.process.poll() is not None or (self.server.has_begun() and self.is_clean())

    def test_with_a_kill_after_each_of_the_first_steps(self):
        for step in range(1, 6 if SOAK else 3):
            self.start("--set", "silence=off", ttl="1s")
            self.server.environment = self.environment | {"LD_PRELOAD": str(compiled(self.space, "kill_at_rename")),
                                                          "KILL_AT": str(step)}
            self.server.spawn()
            self.server.process.expect_signals(signal.SIGKILL)
            self.server.wait_for(self.is_killed_or_done, "the kill", 60)
            self.assert_no_harm()


for one in real_tools.cases():
    if one.is_in_ci or SOAK:
        globals()[one.__name__] = type(one.__name__, (Cleaned, Folder), {"case": one, "__module__": __name__})

if __name__ == "__main__":
    unittest.main()
