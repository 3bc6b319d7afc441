"""A waiting `lock` names the holder, its timeout counts only that wait, and a restart of the node ends no holder."""

import contextlib
import json
import signal
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import SOAK, Background, Node, Workspace, leasehold, run, wait_until

HOLDERS = 10
# Only an idle machine restarts a node within the default TTL for certain.
RESTARTS, RECORDS, TTL_FLAGS = (20, 20_000, []) if SOAK else (2, 200, ["--ttl=2m", "--renewal=1s"])
WRITERS = 20


class Waits(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(self.space, None, tls=False, caches=["c"])).start()
        self.ways = [f"--api=unix:{self.node.api_path}", f"--endpoints={self.node.endpoint}"]
        self.count = 0

    def start(self, *words, until):
        self.count += 1
        command = self.space.own(Background(self.space, f"lock-{self.count}", [leasehold(), "lock", *words]))
        wait_until(lambda: until in command.text(), f"the words {until!r}", log=command.log)
        return command

    def hold(self, *words):
        return self.start(*words, "--", "sh", "-c", "echo holding; exec sleep 3600", until="holding")

    def refusal(self, *words):
        done = run(leasehold(), "lock", *words, "--", "echo", "ran")
        self.assertEqual((75, ""), (done.returncode, done.stdout), done.stderr)
        return done.stderr

    def locks(self):
        return {lock["name"]: (lock["token"], lock["waiting"]) for lock in self.node.call("GET", "/v1/locks")[1]["locks"]}

    def test_the_holder_is_named(self):
        holder = rf"held by \S+-{self.hold('deploy/staging', '--ttl=5m', self.ways[0]).process.pid}\n"
        self.node.etcdctl("put", "secrets/beef", "hunter2")
        before = self.locks()
        self.assertEqual(["deploy/staging"], list(before))
        for way in self.ways:
            self.assertRegex(self.refusal("deploy/staging", way, "--timeout=0"), f"Error: the lock deploy/staging is {holder}")
            blocked = f"blocked by the lock deploy/staging, which is {holder}"
            said = self.refusal("deploy", way, "--timeout=300ms")
            self.assertRegex(said, f"waiting for the lock deploy, {blocked}")
            self.assertRegex(said, f"timed out after 300ms: the lock deploy is {blocked}")
            self.assertIn("a key below secrets/ that belongs to no lock", self.refusal("secrets", way, "--timeout=0"))
            waiter = self.start("deploy/staging", way, "--ttl=5m", "--", "true", until="the lock deploy/staging, held by")
            waiter.signal(signal.SIGINT)
            self.assertEqual(-signal.SIGINT, waiter.process.wait(20))
            wait_until(lambda: self.locks() == before, "the end of the candidates that have given up")

    def test_a_free_lock_needs_no_time(self):
        for way in self.ways:
            for timeout in ("0", "1ms"):
                done = run(leasehold(), "lock", f"free-{timeout}", way, "--timeout", timeout, "--", "echo", "ran")
                self.assertEqual((0, "ran\n"), (done.returncode, done.stdout), done.stderr)

    def test_a_stop_answers_the_calls_that_wait(self):
        self.node.call("PUT", "/v1/confirmations/q", {"timeout": "1h"})
        callers = []
        for target in ("locks/l?", "pipelines/p?", "confirmations/q?", "events?name=me&"):
            callers.append(self.node.api())
            self.addCleanup(callers[-1].close)
            self.assertEqual(200, callers[-1].call("GET", "/health")[0])
            callers[-1].request("GET", f"/v1/{target}wait=1m")
        wait_until(lambda: '"me"' in json.dumps(self.node.call("GET", "/v1/subscribers")[1]), "the arrival of the last call")
        self.assertEqual(0, self.node.stop())
        self.assertEqual([503] * len(callers), [caller.getresponse().status for caller in callers])

    def write_records(self, writer):
        with contextlib.closing(self.node.api()) as api:
            for number in range(writer, RECORDS // 2, WRITERS):
                self.assertEqual(202, api.call("POST", f"/v1/pipelines/old-{number}/cancel")[0])
                self.assertEqual(201, api.call("PUT", f"/v1/confirmations/old-{number}", {"timeout": "1h"})[0])
                self.assertEqual(200, api.call("POST", f"/v1/confirmations/old-{number}/approve")[0])

    def test_restarts_end_no_holder(self):
        with ThreadPoolExecutor(WRITERS) as writers:
            list(writers.map(self.write_records, range(WRITERS)))
        holders = [self.hold(f"l{number}", self.ways[number % 2], *TTL_FLAGS) for number in range(HOLDERS)]
        before = self.locks()
        longest = 0
        for _ in range(RESTARTS):
            begun = time.monotonic()
            self.node.stop()
            self.node.start()
            longest = max(longest, time.monotonic() - begun)
            # Restarts without a pause would be one long outage.
            self.assertEqual(0, run(leasehold(), "lock", "between", self.ways[0], *TTL_FLAGS, "--", "sleep", "1.5").returncode)
            for holder in holders:
                self.assertIsNone(holder.process.poll(), f"after {longest:.1f} s without the node: {holder.text()}")
        self.assertEqual(before, self.locks())
        findings = json.loads(run(leasehold(), "doctor", "--json", self.ways[0]).stdout)["findings"]
        self.assertEqual([], [one for one in findings if "kind" in one and one["topic"] in ("store", "cluster")])
        print(f"  {RESTARTS} restarts with {RECORDS} records; the longest took {longest:.1f} s")


if __name__ == "__main__":
    unittest.main()
