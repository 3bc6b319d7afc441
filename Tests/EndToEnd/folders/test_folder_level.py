"""Under steady churn with files of Bazel and Nix, nothing grows while the cache is level. `--soak` takes an hour, or
LEVEL_MINUTES, and prints the curve."""

import contextlib
import itertools
import os
import re
import statistics
import time
import unittest
from pathlib import Path

from gateway_client import GatewayClient
from harness import Node, Workspace, leasehold, run, wait_until
from operated_cache import bazel, nix, put

ROUNDS_PER_SECOND = 5
MOST_GROWTH = 0.05


class Level(unittest.TestCase):
    def begin(self, ttl):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.root = self.space / "c"
        self.root.mkdir()
        cache = f"c:ttl={ttl},root={self.root},unit=uploads,grace=1s"
        flags = ["--auto-compaction-retention", "2m"]
        self.node = self.space.own(Node(self.space, None, tls=False, caches=[cache], extra=flags)).start()
        self.rewritten = list(bazel("rewritten"))[-1]

    def churn(self, number):
        """Uploads a result and a closure, writes one result anew with other outputs, and uses earlier ones."""
        *outputs, (_, result) = bazel(f"again{number}").items()
        put(self.root, bazel(f"new{number}") | nix(f"new{number}") | dict(outputs) | {self.rewritten: result})
        for files in (bazel(f"new{number - 50}"), nix(f"new{number - 100}")):
            with contextlib.suppress(FileNotFoundError):
                (self.root / list(files)[-1]).read_bytes()

    def references(self):
        return [key for key in self.node.etcdctl("get", "", "--from-key", "--keys-only").stdout.split() if "/u/" in key]

    def test_a_result_that_is_written_again_leaves_no_key_of_its_former_references(self):
        """The former outputs never arrive, so no eviction of theirs would find these keys."""
        self.begin("1h")
        for number in range(5):
            files = bazel(f"again{number}")
            put(self.root, {self.rewritten: list(files.values())[-1]})
            wait_until(lambda: list(files)[0] in (self.node.entry("c", self.rewritten) or {}).get("refs", []), "the references")
        self.assertEqual(2, len(self.references()), self.references())

    def sample(self):
        """Anonymous memory in MiB, keys, and the seconds of CPU so far."""
        process = Path(f"/proc/{self.node.process.pid}")
        memory = int(re.search(r"RssAnon:\s*(\d+)", (process / "status").read_text())[1]) / 1_024
        keys = GatewayClient(self.node).ask("/v3/kv/range", {"key": "AA==", "range_end": "AA==", "count_only": True})["count"]
        return memory, int(keys), sum(map(int, (process / "stat").read_text().split()[13:15])) / os.sysconf("SC_CLK_TCK")

    @unittest.skipUnless("SOAK" in os.environ, "takes an hour: --soak")
    def test_the_last_half_hour_adds_less_than_a_twentieth(self):
        minutes = int(os.environ.get("LEVEL_MINUTES", 60))
        self.begin("60s")
        begun, numbers, curve, cpu_before = time.monotonic(), itertools.count(), [], 0.0
        for minute in range(1, minutes + 1):
            for number in itertools.islice(numbers, 60 * ROUNDS_PER_SECOND):
                time.sleep(max(0, begun + number / ROUNDS_PER_SECOND - time.monotonic()))
                self.churn(number)
            memory, keys, cpu = self.sample()
            curve.append((memory, keys, cpu - cpu_before))
            print(f"minute {minute}: {memory:.1f} MiB, {keys} keys, {cpu - cpu_before:.2f} s of CPU", flush=True)
            cpu_before = cpu
        doctor = run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}")
        self.assertEqual(0, doctor.returncode, doctor.stdout)
        wait_until(lambda: not self.references(), lambda: f"the end of {self.references()[:5]}", 300, interval=5)
        span, half = minutes // 6, minutes // 2
        for name, values in zip(("memory", "keys", "CPU time"), zip(*curve)):
            growth = statistics.mean(values[-span:]) / statistics.mean(values[half - span:half]) - 1
            print(f"{name}: {growth:+.1%}", flush=True)
            with self.subTest(name):
                self.assertLess(growth, MOST_GROWTH)


if __name__ == "__main__":
    unittest.main()
