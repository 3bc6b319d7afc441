"""CI jobs with real tools and changing dependencies, whose cache is saved and restored by tar: `leasehold clean --ttl 0 -- COMMAND`
keeps it near the size of a fresh one, and no job downloads or builds more for it. Five jobs, or thirty with --soak."""

import shutil
import unittest

import real_tools
from folder_site import Folder
from harness import SOAK, leasehold
from real_tools.npm import NpmCache
from real_tools.uv import Uv

JOBS = 30 if SOAK else 5
# They run only with --soak.
SLOW_CASES = (NpmCache,)


class Jobs:
    def save(self, archive):
        self.run_as_user("tar", "--posix", "--ignore-failed-read", "-cPf", archive, *self.tool.job_roots)

    def restore(self, archive):
        self.run_as_user("sh", "-c", 'chmod -Rf u+w "$@"; rm -rf "$@"', "sh", *self.tool.job_roots)
        self.run_as_user("tar", "-xPf", archive)

    def size(self):
        return int(self.run_as_user("du", "-sc", *self.tool.job_roots).stdout.split()[-2])

    def series(self, jobs, prefix=()):
        """Returns the work of each job, and the size of the cache in the end. Each job replaces one dependency."""
        self.restore("settings.tar")
        work = []
        for job in jobs:
            work.append(sorted(self.tool.job([0, 1, 2, job + 3, job + 4], prefix)))
            self.save("cache.tar")
            self.restore("cache.tar")
        return work, self.size()

    def test_the_cache_stays_small_and_no_job_does_more(self):
        self.tool = self.case(self)
        self.save("settings.tar")
        # The ordinary user may not be able to reach the program by its path.
        program = shutil.copy(leasehold(), self.space.path)
        (usual, grown), (_, fresh) = self.series(range(JOBS)), self.series([JOBS - 1])
        work, size = self.series(range(JOBS), [program, "clean", *self.tool.job_roots, "--ttl", "0", "--"])
        self.assertEqual(usual, work)
        self.assertTrue(size <= 1.2 * fresh < grown, f"{size} kB with cleaning, {grown} without, {fresh} when fresh")


for one in real_tools.cases():
    if "job" in vars(one) and (SOAK or one not in SLOW_CASES):
        globals()[f"{one.__name__}Jobs"] = type(f"{one.__name__}Jobs", (Jobs, Folder), {"case": one, "__module__": __name__})


class Pointers(Folder):
    """Only the content goes here, as it may under a size limit. These tools fail if a file still refers to it."""

    def evict_all(self, tool, folder):
        self.root = tool.root
        self.watch("--cache", "c", "--data-dir", self.space / "s/leasehold" / tool.root.name, ttl="1h")
        self.command("evict", self.root / folder)
        self.wait(lambda: not any(key.startswith(folder) for key in self.known()), "the deletion")

    def test_npm_installs_after_a_list_of_versions_has_gone(self):
        tool = NpmCache(self)
        tool.install("first", ["hot"])
        self.evict_all(tool, "_cacache/content-v2")
        self.assertEqual([], [path for path in (tool.root / "_cacache/index-v5").rglob("*") if path.is_file()])
        tool.install("second", ["hot"])

    def test_uv_installs_a_wheel_by_its_url_after_its_archive_has_gone(self):
        def install(target):
            tool.run(tool.projects, tool.program, "pip", "install", "--no-config", "--python", "/usr/bin/python3", "--target",
                     target, f"{tool.registry.url}/hot-1.0-py3-none-any.whl")

        tool = Uv(self)
        tool.publish(["hot"])
        install("first")
        self.evict_all(tool, "archive-v0")
        install("second")
        tool.check_payload("hot", tool.projects / "second/hot")


if __name__ == "__main__":
    unittest.main()
