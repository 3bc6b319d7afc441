"""Examples/dispatch on attached machines with roles, with tasks that fail or take long, and while its processes are killed."""

import collections
import os
import socket
import unittest
from pathlib import Path

from fleet import MEMBERS, Fleet
from harness import REPOSITORY, SOAK, Background, Workspace, free_port, leasehold, patient, wait_until
from task_pages import filled
from test_build_engine import Redis

TASKS_PER_STEP = 8
LONG_TASK_SECONDS = 70 if SOAK else 7
# Each task is a Python statement.
REAL_WORK = """redis("redis.call('RPUSH', 'starts', ARGV[1])", task)
        exec(task)"""


class Dispatch(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.redis = Redis(self.space)
        self.fleet = Fleet(self.space, ["c"])
        self.fleet.start(*MEMBERS)
        self.fleet.attach("ci", "--role", "engine")
        self.fleet.attach("builder", "--role", "worker")
        self.tasks = []
        self.example = REPOSITORY / "Examples/dispatch"

    def start(self, name, machine, wrapper, *arguments, redis_port=None):
        variables = {"LEASEHOLD_API": f"unix:{self.fleet.folder}/{machine}/api.sock",
                     "REDIS_URL": f"redis://127.0.0.1:{redis_port or self.redis.port}",
                     "PATH": f"{Path(leasehold()).absolute().parent}:{os.environ['PATH']}"}
        command = [leasehold(), *wrapper, "--", self.example, *arguments]
        return self.space.own(Background(self.space, name, command, env=os.environ | variables))

    def results(self):
        return [line.split(" was done by ") for line in self.redis.call("LRANGE", "results", "0", "-1")]

    def add_tasks(self):
        """Returns while some of them are running."""
        new = [f"task {len(self.tasks) + number}" for number in range(TASKS_PER_STEP)]
        self.tasks += new
        self.redis.call("RPUSH", "tasks", *new)
        wait_until(lambda: self.redis.call("LLEN", "running") > 0, "a running task", 60, interval=0.02)

    def await_results(self):
        def is_done():
            return self.redis.call("EVAL", "return redis.call('EXISTS', 'tasks', 'running')", "0") == 0

        wait_until(is_done, lambda: f"the end of all tasks: {self.results()}", 90)
        self.assertEqual(sorted(self.tasks), sorted(task for task, _ in self.results()))

    def start_with_real_work(self, *tasks, frozen_seconds=600):
        text = filled(self.example.read_text(), {"time.sleep(WORK_SECONDS)  # Put the real work here.": REAL_WORK})
        text = filled(text, {"FROZEN_SECONDS = 60": f"FROZEN_SECONDS = {frozen_seconds}"})
        self.example = self.space / "dispatch"
        self.example.write_text(text)
        self.example.chmod(0o755)
        self.redis.call("RPUSH", "tasks", *tasks)
        self.start("scheduler", "ci", ["elect", "scheduler"], "scheduler")

    def start_worker(self, redis_port=None):
        address = f"127.0.0.1:{free_port()}"
        self.start(f"worker-{address}", "builder", ["service", "register", "--name=worker", f"--address={address}", "--ttl=10m"],
                   "worker", address, redis_port=redis_port)
        return address

    def outcome(self):
        """The results and the number of starts of each task, when none is left."""
        wait_until(lambda: self.redis.call("EXISTS", "tasks", "running") == 0, "the end of all tasks", LONG_TASK_SECONDS + 60)
        return self.redis.call("LRANGE", "results", "0", "-1"), collections.Counter(self.redis.call("LRANGE", "starts", "0", "-1"))

    def test_no_task_is_repeated_without_end(self):
        long = f"time.sleep({LONG_TASK_SECONDS})"
        failing = "1 / 0"
        unanswered = "sys.exit()"
        self.start_with_real_work(long, failing, unanswered, "pass")
        worker = self.start_worker()
        results, starts = self.outcome()
        self.assertEqual({long: 1, failing: 1, unanswered: 5, "pass": 1}, starts)
        self.assertCountEqual([
            f"{long} was done by {worker}", f"{failing} has failed at {worker}: division by zero",
            f"{unanswered} has failed: it has lost 5 workers", f"pass was done by {worker}"], results)

    def test_an_interrupted_task_does_not_wait_behind_the_queue(self):
        interrupted = "redis(\"return redis.call('INCR', 'tries')\") == '1' and sys.exit()"
        others = [f"time.sleep(0.5) or {number}" for number in range(TASKS_PER_STEP)]
        self.start_with_real_work(interrupted, *others)
        self.start_worker()
        self.assertEqual(2, self.outcome()[1][interrupted])
        self.assertNotIn(interrupted, self.redis.call("LRANGE", "starts", "-2", "-1"))

    def test_a_worker_without_redis_gets_no_task(self):
        self.start_with_real_work("pass")
        log = self.space / f"worker-{self.start_worker(redis_port=free_port())}.log"
        wait_until(lambda: log.read_text().count("Connection refused") > 12, "more attempts than a task has", 60)
        worker = self.start_worker()
        self.assertEqual(([f"pass was done by {worker}"], {"pass": 1}), self.outcome())

    def give_a_task_to_a_silent_worker(self, **settings):
        """Returns the process that registers it."""
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        silent.settimeout(patient(60))
        registration = self.space.own(Background(self.space, "registration", [
            leasehold(), "service", "register", "--name=worker", f"--address=127.0.0.1:{silent.getsockname()[1]}",
            f"--api=unix:{self.fleet.folder}/builder/api.sock", "--", "sleep", "infinity"]))
        self.start_with_real_work("pass", **settings)
        while (connection := self.enterContext(silent.accept()[0])).recv(4096).startswith(b"GET"):
            connection.sendall(b"HTTP/1.0 200 OK\r\ncontent-length: 1\r\n\r\n0")
        return registration

    def test_a_task_leaves_a_frozen_worker_that_stays_registered(self):
        self.give_a_task_to_a_silent_worker(frozen_seconds=5)
        worker = self.start_worker()
        self.assertEqual(([f"pass was done by {worker}"], {"pass": 1}), self.outcome())

    def test_a_task_leaves_a_silent_worker_when_its_registration_ends(self):
        self.give_a_task_to_a_silent_worker().stop()
        worker = self.start_worker()
        self.assertEqual(([f"pass was done by {worker}"], {"pass": 1}), self.outcome())

    def test_each_effect_happens_exactly_once(self):
        addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]
        workers = [self.start(f"worker-{address}", "builder", ["service", "register", "--name=worker", f"--address={address}"],
                              "worker", address) for address in addresses]
        schedulers = [self.start(f"scheduler-{number}", "ci", ["elect", "scheduler", "--ttl=10s", "--renewal=1s"], "scheduler")
                      for number in range(3)]
        wait_until(lambda: len(self.fleet.call("ci", "GET", "/v1/services")[1]["instances"]) == len(workers), "the workers")
        self.add_tasks()
        self.await_results()
        self.assertGreater(len(collections.Counter(worker for _, worker in self.results())), 1, "the load is spread")

        self.add_tasks()
        [one for one in schedulers if "leading" in one.text() and one.process.poll() is None][0].process.kill()
        self.await_results()
        self.assertGreater(sum("leading" in one.text() for one in schedulers), 1)

        self.add_tasks()
        workers[0].process.kill()
        self.await_results()

        self.add_tasks()
        self.fleet.kill(self.fleet.member_of("ci"))
        self.add_tasks()
        self.await_results()


if __name__ == "__main__":
    unittest.main()
