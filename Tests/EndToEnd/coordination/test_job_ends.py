"""How a job ends: its question, the time that it has to stop, and what a cancel says."""

import re
import signal
import time
import unittest

from called_server import CalledServer
from harness import REPOSITORY, Background, Etcd, Node, Sidecar, Workspace, leasehold, only_in_soak, run, wait_until


class Site(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.count = 0
        self.sidecar = self.space.own(self.make(["--sidecar-callback", f"unix:{self.space}/engine.sock"])).start()
        self.engine = CalledServer(self.space, self.space / "engine.sock")
        self.api = f"--api=unix:{self.sidecar.api_path}"
        wait_until(self.subscribers, "the subscription")

    def subscribers(self):
        return self.sidecar.call("GET", "/v1/subscribers")[1]["subscribers"]

    def make(self, flags):
        return Node(self.space, None, tls=False, caches=["c"], extra=flags)

    def start(self, *words, until):
        self.count += 1
        job = self.space.own(Background(self.space, f"job-{self.count}", [leasehold(), *words]))
        wait_until(lambda: until in job.text(), until, log=job.log)
        return job

    def ask(self, name, *wrapper):
        return self.start(*wrapper, "confirm", "ask", name, self.api, until="Waiting up to")

    def command(self, *words):
        done = run(leasehold(), *words, self.api)
        return done.returncode, done.stdout + done.stderr

    def state(self, name):
        return self.sidecar.call("GET", f"/v1/confirmations/{name}")[1]["state"]

    def stop(self, *jobs, number=signal.SIGTERM):
        for job in jobs:
            job.process.send_signal(number)
        self.assertEqual([-number] * len(jobs), [job.process.wait(30) for job in jobs])

    def decisions(self):
        """All that have come before a cancel that is sent now."""
        self.count += 1
        mark = f"mark-{self.count}"
        self.sidecar.call("POST", f"/v1/pipelines/{mark}/cancel")
        wait_until(lambda: mark in str(self.engine.events("/pipeline-cancel")), "the cancel")
        wait_until(lambda: all(one["acked"] == one["head"] for one in self.subscribers()), "the answers")
        return [(event["id"], event["decision"]) for event in self.engine.events("/confirm-resolved")]


class Questions(Site):
    def test_a_signal_rejects_the_question_once_and_frees_its_id(self):
        for number in (signal.SIGTERM, signal.SIGINT):
            job = self.ask("q")
            self.stop(job, number=number)
            self.assertIn("q is rejected: the job that asked has stopped", job.text())
            self.assertEqual(1, self.command("confirm", "approve", "q")[0])
            self.assertEqual((0, ""), self.command("confirm", "ls", "--json"))
        self.assertEqual([("q", "rejected")] * 2, self.decisions())
        job = self.ask("q")
        self.command("confirm", "approve", "q")
        self.assertEqual(0, job.process.wait(30))
        self.assertEqual(1, self.command("confirm", "ask", "q")[0])

    def test_only_the_last_job_ends_it_even_if_several_stop_at_once(self):
        first, *others = (self.ask("q") for _ in range(4))
        self.stop(first)
        self.assertIn("q stays open", first.text())
        self.assertEqual("open", self.state("q"))
        self.stop(*others)
        self.assertEqual([("q", "rejected")], self.decisions())

    def test_a_question_from_http_stays(self):
        self.assertEqual(201, self.sidecar.call("PUT", "/v1/confirmations/q", {"timeout": "1h"})[0])
        self.stop(self.ask("q"))
        self.assertEqual(("open", []), (self.state("q"), self.decisions()))

    def test_the_rejection_by_a_cancel_keeps_its_record(self):
        job = self.ask("q", "pipeline", "run", self.api, "p", "--", leasehold())
        self.command("pipeline", "cancel", "p", "--by", "ada")
        self.assertEqual(143, job.process.wait(30))
        code, said = self.command("confirm", "ask", "q")
        self.assertEqual((6, True), (code, "rejected by ada" in said), said)
        self.assertEqual([("q", "rejected")], self.decisions())

    def test_the_command_ends_soon_without_a_sidecar(self):
        job = self.ask("q")
        self.sidecar.kill()
        self.stop(job)
        self.assertIn("q may stay open until its timeout", job.text())


class QuestionsOnEtcd(Questions):
    def make(self, flags):
        etcd = self.space.own(Etcd(self.space, None, tls=False)).start()
        return Sidecar(self.space, None, [etcd.endpoint], caches=["c"], extra=flags)


class LongWaits(Site):
    @only_in_soak
    def test_a_waiting_job_prints_a_line_and_counts_but_a_killed_one_does_not(self):
        killed, waiting, stopped = (self.ask("q") for _ in range(3))
        killed.process.kill()
        wait_until(lambda: "Still waiting for: leasehold confirm approve q" in waiting.text(), "the line", 320)
        self.stop(stopped)
        self.assertEqual("open", self.state("q"))
        self.stop(waiting)
        self.assertEqual("rejected", self.state("q"))


class Cancels(Site):
    def job(self, name, kill_after, script, *wrapper):
        return self.start("pipeline", "run", self.api, "--kill-after", kill_after, name, "--", *wrapper, "bash", "-c",
                          f"{script}; echo begun; while sleep 0.2 || true; do :; done", until="begun")

    def test_a_job_may_take_as_long_as_kill_after_at_a_cancel_and_at_a_signal(self):
        slow = 'trap "trap : TERM; sleep 12; echo cleaned; exit" TERM'
        cancelled = self.job("p", "5m", slow, leasehold(), "lock", self.api, "jobs/x", "--")
        signalled = self.job("q", "300", slow)
        self.command("pipeline", "cancel", "p")
        signalled.process.send_signal(signal.SIGTERM)
        for job in (cancelled, signalled):
            self.assertEqual(143, job.process.wait(60))
            self.assertIn("cleaned", job.text())

    def test_a_job_that_does_not_stop_is_killed_then(self):
        job = self.job("p", "1s", 'trap "" TERM')
        begun = time.monotonic()
        self.command("pipeline", "cancel", "p")
        self.assertEqual(143, job.process.wait(60))
        self.assertGreaterEqual(time.monotonic() - begun, 1)
        self.assertIn("killing the processes", job.text())
        for value in ("0", "soon", "2d"):
            done = run(leasehold(), "pipeline", "run", self.api, "--kill-after", value, "q", "--", "true")
            self.assertEqual((64, True), (done.returncode, f"--kill-after '{value}'" in done.stderr))

    def test_a_lost_lock_stops_its_command_whatever_kill_after_is(self):
        job = self.job("p", "1h", 'trap "" TERM', leasehold(), "lock", self.api, "jobs/x", "--")
        self.assertEqual(0, self.sidecar.etcdctl("del", "--prefix", "jobs/x/").returncode)
        self.assertEqual(75, job.process.wait(60))

    def test_the_command_says_that_the_engine_gets_the_cancel(self):
        self.assertEqual((0, "p is cancelled\nThe CI engine gets the cancel, as callback:pipelines@n0.\n"),
                         self.command("pipeline", "cancel", "p"))

    def test_the_manual_lists_the_fields_of_the_three_events(self):
        self.sidecar.call("PUT", "/v1/confirmations/late", {"timeout": "1s", "pipeline": "other"})
        self.sidecar.call("PUT", "/v1/confirmations/q", {"timeout": "1h", "pipeline": "p"})
        self.command("pipeline", "cancel", "p")
        wait_until(lambda: len(self.engine.calls) >= 3, "the events")
        page = (REPOSITORY / "docs/reference/events.md").read_text().split("## Events of a CI engine")[1]
        for _, event in self.engine.calls:
            lines = [line for line in page.splitlines() if line.startswith((f"| `{event['t']}`", "Each has"))]
            self.assertEqual(set(), set(event) - set(re.findall("`(.+?)`", "".join(lines))))


if __name__ == "__main__":
    unittest.main()
