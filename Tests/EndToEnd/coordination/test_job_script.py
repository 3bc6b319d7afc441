"""Examples/job stops its command at a cancel and at nothing else, and waiting calls leave room for that cancel."""

import os
import re
import unittest
from pathlib import Path
from urllib.parse import quote

from harness import REPOSITORY, Background, Node, Workspace, wait_until

OPEN_FILES = 300


class Job(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(self.space, None, tls=False, caches=["c"]))
        self.node.limits = {"nofile": OPEN_FILES}
        self.node.start()

    def job(self, pipeline, command, **seconds):
        script = (REPOSITORY / "Examples/job").read_text()
        for name, value in seconds.items():
            script, count = re.subn(rf"(?m)^{name}_seconds=\d+", f"{name}_seconds={value}", script)
            self.assertEqual(1, count)
        return self.space.own(Background(
            self.space, "job", ["bash", "-c", script, "job", pipeline, "sh", "-c", command], cwd=self.space.path,
            env=os.environ | {"LEASEHOLD_API": f"unix:{self.node.api_path}"}))

    def running(self, pipeline, trap="", **seconds):
        (self.space / "child").write_text("")
        job = self.job(pipeline, f"{trap}\nsleep 600 & echo $! >child; wait", **seconds)
        self.child = wait_until((self.space / "child").read_text, "the start", log=job.log).strip()
        return job

    def cancel(self, pipeline):
        self.assertEqual(202, self.node.call("POST", f"/v1/pipelines/{quote(pipeline, safe='')}/cancel")[0])

    def assert_stopped(self, job):
        self.assertEqual(143, job.process.wait(20), job.text())
        wait_until(lambda: not Path("/proc", self.child, "cwd").exists(), "the end of the job's child")

    def test_any_id_is_cancelled_however_the_job_takes_the_signal(self):
        for pipeline, trap in (("team/app-12", ""), ("My App 12", "trap '' TERM"), ("äpp#12?", "trap 'exit 0' TERM")):
            job = self.running(pipeline, trap, stop=1)
            self.cancel(pipeline)
            self.assert_stopped(job)
            self.assertEqual(143, self.job(pipeline, "exit 0").process.wait(20))

    def test_a_job_outlasts_its_waits_and_has_its_own_exit_code(self):
        job = self.job("app#12", "sleep 3; exit 7", wait=1)
        self.assertEqual((7, ""), (job.process.wait(20), job.text()))

    def test_a_signal_to_the_script_stops_the_job(self):
        job = self.running("p")
        job.process.terminate()
        self.assert_stopped(job)

    def test_a_cancel_arrives_after_an_outage_and_although_the_wait_is_refused(self):
        job = self.running("p", wait=8 * 86_400)
        wait_until(lambda: "up to 7d" in job.text(), "the refusal")
        self.node.kill()
        self.node.start()
        self.assertIsNone(job.process.poll())
        self.cancel("p")
        self.assert_stopped(job)

    def test_errors_at_the_start_are_shown_and_end_it(self):
        job = self.job("x" * 5_000, "exit 0")
        self.assertEqual(69, job.process.wait(20))
        self.assertIn("the ID has 1 to", job.text())
        self.node.stop()
        self.assertEqual(69, self.job("p", "exit 0", start=1).process.wait(20))
        self.assertIn("curl: (7)", job.text())

    def test_waiting_calls_leave_room_for_their_cancel(self):
        callers = [self.node.api() for _ in range(OPEN_FILES)]
        for caller in callers:
            self.addCleanup(caller.close)
            self.assertEqual(200, caller.call("GET", "/v1/pipelines/p")[0])
            caller.request("GET", "/v1/pipelines/p?wait=1h")
        job = self.running("p")
        self.assertEqual(204, self.node.call("GET", "/v1/events?name=me&wait=1ms")[0])
        self.cancel("p")
        self.assert_stopped(job)
        statuses = [caller.getresponse().status for caller in callers]
        self.assertEqual({200, 503}, set(statuses))
        self.assertGreater(statuses.count(200), 100)


if __name__ == "__main__":
    unittest.main()
