"""The program works in restricted places: without /proc, with a preloaded library, under the unit's rules."""

import os
import signal
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from etcd_client import EtcdClient, rpc
from harness import Node, Workspace, leasehold, run, wait_until
from preloads import compiled
from privileges import require_namespaces

CALLERS = 200
# libdispatch looks at its threads in /proc once a second, and only if tasks are waiting at that moment.
BUSY_SECONDS = 3
BUSY_CALLERS = 8
KEYS_PER_CALL = 2_000


class Sandboxes(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def without_proc(self):
        require_namespaces()
        return ["unshare", "--map-root-user", "--mount", "sh", "-ec", 'mount -t tmpfs none /proc; exec "$@"', "sh"]

    def assert_arguments_count(self, *prefix):
        self.assertRegex(run(*prefix, leasehold(), "--version").stdout, r"^leasehold \S+ \(etcd API")
        done = run(*prefix, leasehold(), "snapshot", "status", self.space / "no such ü")
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("no such ü", done.stderr)

    def test_arguments_count_after_a_library_has_set_a_variable(self):
        self.assert_arguments_count("env", f"LD_PRELOAD={compiled(self.space, 'sets_variable')}")

    def test_arguments_count_without_proc(self):
        self.assert_arguments_count(*self.without_proc())

    def test_a_busy_sidecar_goes_on_without_proc(self):
        node = Node(self.space, None, tls=False, caches=["c:ttl=1h"])
        node.prefix = [*self.without_proc(), "taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))]
        self.space.own(node).start()
        end = time.monotonic() + BUSY_SECONDS

        def register(caller):
            count = 0
            while time.monotonic() < end:
                keys = [f"{caller}/{count + number}" for number in range(KEYS_PER_CALL)]
                self.assertEqual(200, node.call("POST", "/v1/caches/c/hits", keys)[0])
                count += len(keys)
            return count

        with ThreadPoolExecutor(BUSY_CALLERS) as callers:
            registered = sum(callers.map(register, range(BUSY_CALLERS)))
        self.assertEqual(registered, node.totals("c")["live"])

    def test_the_threads_batch_under_the_units_rule_against_realtime(self):
        node = Node(self.space, None, tls=False)
        node.environment = {"LD_PRELOAD": str(compiled(self.space, "restrict_realtime"))}
        self.space.own(node).start()
        client = EtcdClient(node.port)
        self.addCleanup(client.close)
        client.ask("Put", rpc.PutRequest(key=b"k"))
        tasks = Path(f"/proc/{node.process.pid}/task").iterdir()
        threads = {(task / "comm").read_text().strip(): int(task.name) for task in tasks}

        def policies():
            return {os.sched_getscheduler(threads[name]) & ~os.SCHED_RESET_ON_FORK for name in ("raft", "wal")}

        def batches():
            # The requests gather while the node is stopped, so many callers wait at once even on a busy machine.
            node.process.send_signal(signal.SIGSTOP)
            calls = [client.begin("Put", rpc.PutRequest(key=b"k")) for _ in range(CALLERS)]
            node.process.send_signal(signal.SIGCONT)
            for call in calls:
                call.result()
            return policies() == {os.SCHED_BATCH}
        wait_until(batches, "SCHED_BATCH under load", 30, 0)
        wait_until(lambda: policies() == {os.SCHED_OTHER}, "the usual policy after the load")
