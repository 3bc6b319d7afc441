"""Examples/dispatch on attached machines with roles, while its leading scheduler, a worker and a member are killed."""

import collections
import os
import unittest
from pathlib import Path

from fleet import MEMBERS, Fleet
from harness import REPOSITORY, Background, Workspace, free_port, leasehold, wait_until
from test_build_engine import Redis

TASKS_PER_STEP = 8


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

    def start(self, name, machine, wrapper, *arguments):
        variables = {"LEASEHOLD_API": f"unix:{self.fleet.folder}/{machine}/api.sock",
                     "REDIS_URL": f"redis://127.0.0.1:{self.redis.port}",
                     "PATH": f"{Path(leasehold()).absolute().parent}:{os.environ['PATH']}"}
        command = [leasehold(), *wrapper, "--", REPOSITORY / "Examples/dispatch", *arguments]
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
