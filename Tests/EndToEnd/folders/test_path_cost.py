"""The CPU time until a limit deletes its first store path grows in proportion to the cache.

One large cache is compared with ten small ones that have as many paths together. Both sides are written at the same time, and
then measured at the same time, so that they meet the same conditions. The speed of a virtual machine can change by half within
minutes, and the kernel may drop files from the page cache that have waited longer than others."""

import os
import statistics
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import only_in_soak
from test_folder_references import UPLOADS
from test_whole_paths import TTL, Limited, referrer, store_paths

# The variable TEST_PATHS chooses another size of the small caches.
SMALL_PATHS = int(os.environ.get("TEST_PATHS", 10_000))
SIZE_FACTOR = 10
MOST_TIME_FACTOR = 12


class Cache(Limited):
    """A folder of store paths with a watch of its own. It ends with `test`."""

    def __init__(self, test, count):
        super().__init__()
        self.addCleanup = test.addCleanup
        self.setUp()
        self.groups = store_paths(count, size=100, links=5)

    def fill(self):
        self.push(self.groups)
        self.limit = self.disk_usage() + 100_000

    def processor_seconds(self):
        fields = Path(f"/proc/{self.server.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def measure(self):
        self.server = self.watcher("--yes", *UPLOADS, "--max-size", str(self.limit), ttl=TTL).start(900)
        self.wait_read(referrer(self.groups[-1]))
        self.adoption_seconds = self.processor_seconds()
        unchanged = (self.root / "nar").stat().st_mtime_ns
        self.write(["other/upload"], size=200_000)
        self.wait(lambda: (self.root / "nar").stat().st_mtime_ns != unchanged, "the first deletion", 900)
        self.first_deletion_seconds = self.processor_seconds()

    def finish(self):
        self.wait_for_limit(0.88 * self.limit)
        print(f"{len(self.groups)} paths, seconds of CPU: {self.adoption_seconds:.2f} for the adoption, "
              f"{self.first_deletion_seconds:.2f} until the first deletion, {self.processor_seconds():.2f} until the last",
              file=sys.stderr)
        self.assertGreater(len(self.whole(self.groups)), 0.8 * len(self.groups))
        self.server.stop()


@only_in_soak
class Cost(unittest.TestCase):
    def test_the_time_until_the_first_deletion_grows_with_the_number_of_paths(self):
        large = Cache(self, SIZE_FACTOR * SMALL_PATHS)
        small = [Cache(self, SMALL_PATHS) for _ in range(SIZE_FACTOR)]
        # A watch dies with the thread that has started it, so the thread lives through all steps.
        with ThreadPoolExecutor(1) as beside:
            for step in (Cache.fill, Cache.measure, Cache.finish):
                of_large = beside.submit(step, large)
                for cache in small:
                    step(cache)
                of_large.result()
        factor = large.first_deletion_seconds / statistics.fmean(cache.first_deletion_seconds for cache in small)
        print(f"{SIZE_FACTOR} times the paths take {factor:.1f} times the CPU time", file=sys.stderr)
        self.assertLessEqual(factor, MOST_TIME_FACTOR)


if __name__ == "__main__":
    unittest.main()
