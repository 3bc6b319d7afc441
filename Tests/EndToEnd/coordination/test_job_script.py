"""`pipeline run`, called by Examples/job, stops its command at a cancel and at nothing else. Waiting calls leave room for it."""

import os
import signal
import unittest
from pathlib import Path
from urllib.parse import quote

from harness import REPOSITORY, Background, Node, Workspace, leasehold, wait_until

OPEN_FILES = 300


class Job(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(self.space, None, tls=False, caches=["c"]))
        self.node.limits = {"nofile": OPEN_FILES}
        self.node.start()

    def job(self, pipeline, command):
        return self.space.own(Background(
            self.space, "job", [REPOSITORY / "Examples/job", pipeline, "sh", "-c", command], cwd=self.space.path,
            env=os.environ | {"LEASEHOLD_API": str(self.node.api_path), "LEASEHOLD": os.path.abspath(leasehold())}))

    def running(self, pipeline, trap=""):
        (self.space / "child").write_text("")
        job = self.job(pipeline, f"{trap}\nsleep 600 & echo $! >child; wait")
        self.child = wait_until((self.space / "child").read_text, "the start", log=job.log).strip()
        return job

    def cancel(self, pipeline):
        self.assertEqual(202, self.node.call("POST", f"/v1/pipelines/{quote(pipeline, safe='')}/cancel")[0])

    def assert_stopped(self, job, status=143):
        self.assertEqual(status, job.process.wait(20), job.text())
        wait_until(lambda: not Path("/proc", self.child, "cwd").exists(), "the end of the job's child")

    def test_any_id_is_cancelled_however_the_job_takes_the_signal(self):
        for pipeline, trap in (("team/app-12", ""), ("My App 12", "trap '' TERM"), ("äpp#12?", "trap 'exit 0' TERM")):
            job = self.running(pipeline, trap)
            self.cancel(pipeline)
            self.assert_stopped(job)
            self.assertEqual(143, self.job(pipeline, "exit 0").process.wait(20))

    def test_a_job_has_its_own_exit_code(self):
        job = self.job("app#12", "exit 7")
        self.assertEqual((7, ""), (job.process.wait(20), job.text()))

    def test_a_signal_to_the_script_stops_the_job(self):
        for number, status in ((signal.SIGTERM, 143), (signal.SIGINT, -signal.SIGINT)):
            job = self.running("p")
            job.signal(number)
            self.assert_stopped(job, status)

    def test_a_job_does_not_outlive_a_killed_script(self):
        self.running("p").process.kill()
        wait_until(lambda: not Path("/proc", self.child, "cwd").exists(), "the end of the job's child")

    def test_a_cancel_arrives_after_an_outage(self):
        job = self.running("p")
        self.node.kill()
        wait_until(lambda: "cannot ask whether p is cancelled" in job.text(), "the complaint")
        self.node.start()
        self.assertIsNone(job.process.poll())
        self.cancel("p")
        self.assert_stopped(job)

    def test_errors_at_the_start_are_shown_and_end_it(self):
        job = self.job("x" * 5_000, "exit 0")
        self.assertEqual(69, job.process.wait(20))
        self.assertIn("the ID has 1 to", job.text())
        self.node.stop()
        job = self.job("p", "touch started")
        self.assertEqual(69, job.process.wait(60))
        self.assertRegex(job.text(), "the command was not started: no sidecar answers")
        self.assertFalse((self.space / "started").exists())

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
