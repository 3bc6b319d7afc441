"""The CPU time until a limit deletes its first store path grows in proportion to the cache.

It needs an idle machine: beside other tests, the largest cache takes about a fifth more CPU time, and the smallest does not."""

import os
import sys
import unittest
from pathlib import Path

from harness import only_in_soak
from test_folder_references import UPLOADS
from test_whole_paths import TTL, Limited, referrer, store_paths


@only_in_soak
class Cost(Limited):
    """TEST_PATHS=1000,3000 chooses other sizes."""

    def processor_seconds(self):
        fields = Path(f"/proc/{self.server.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def seconds_until_first_deletion(self, count):
        self.begin_anew()
        groups = store_paths(count, size=100, links=5)
        self.push(groups)
        limit = self.disk_usage() + 100_000
        self.server = self.watcher("--yes", *UPLOADS, "--max-size", str(limit), ttl=TTL).start(900)
        self.wait_read(referrer(groups[-1]))
        adoption = self.processor_seconds()
        unchanged = (self.root / "nar").stat().st_mtime_ns
        self.write(["other/upload"], size=200_000)
        self.wait(lambda: (self.root / "nar").stat().st_mtime_ns != unchanged, "the first deletion", 900)
        first = self.processor_seconds()
        self.wait_for_limit(0.88 * limit)
        print(f"{count} paths, seconds of CPU: {adoption:.2f} for the adoption, {first:.2f} until the first deletion, "
              f"{self.processor_seconds():.2f} until the last", file=sys.stderr)
        self.assertGreater(len(self.whole(groups)), 0.8 * count)
        return first

    def test_the_time_until_the_first_deletion_grows_with_the_number_of_paths(self):
        counts = [int(count) for count in os.environ.get("TEST_PATHS", "10000,30000,100000").split(",")]
        seconds = [self.seconds_until_first_deletion(count) for count in counts]
        self.assertLessEqual(seconds[-1] / seconds[0], 1.2 * counts[-1] / counts[0], seconds)


if __name__ == "__main__":
    unittest.main()
