"""On a cluster without a cache, an approval says who gave it, and the commands of a CI engine say what they have matched."""

import http.server
import json
import os
import pwd
import threading
import unittest
from urllib.parse import quote

from fleet import MEMBERS, Fleet
from harness import Background, Workspace, leasehold, run, wait_until
from task_pages import blocks

USER = f"user {pwd.getpwuid(os.geteuid()).pw_name}"
BUILD = """#!/bin/sh
trap 'echo the build stops; exit 143' TERM
sleep 600 &
echo building
wait
"""


class Approvals(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.fleet = Fleet(cls.space, [])
        cls.fleet.start(*MEMBERS)
        cls.fleet.attach("ci", "--role", "engine")
        cls.fleet.attach("builder", "--role", "worker")
        (cls.space / "bin").mkdir()
        (cls.space / "bin/leasehold").symlink_to(os.path.abspath(leasehold()))
        cls.started = 0

    def shell(self, machine, script):
        return ["env", f"PATH={self.space / 'bin'}:{os.environ['PATH']}",
                f"LEASEHOLD_API=unix:{self.fleet.folder / machine / 'api.sock'}", "bash", "-c", script]

    def command(self, line, on="m1", code=0):
        done = run(*self.shell(on, f"leasehold {line}"))
        self.assertEqual(code, done.returncode, done.stdout + done.stderr)
        return done

    def start(self, script, on="builder", says="Waiting up to"):
        type(self).started += 1
        job = self.space.own(Background(self.space, f"job-{self.started}", self.shell(on, script)))
        wait_until(lambda: says in job.text(), says, log=job.log)
        return job

    def record(self, name):
        listed = map(json.loads, self.command("confirm ls --all --json", on="m2").stdout.splitlines())
        return next(one for one in listed if one["id"] == name)

    def test_an_id_with_another_question_gets_409(self):
        path = "/v1/confirmations/asked-twice"
        self.assertEqual(201, self.fleet.call("ci", "PUT", path, {"timeout": "1h", "note": "to staging"})[0])
        for machine in ("m2", "ci", "builder"):
            for body in ({"timeout": "1h", "note": "to production"}, {"timeout": "1s", "note": ""}):
                status, answer = self.fleet.call(machine, "PUT", path, body)
                self.assertEqual((409, "note"), (status, answer.get("field")), answer)
            for body in ({"timeout": "1h", "note": "to staging"}, {"timeout": "1h"}):
                self.assertEqual(200, self.fleet.call(machine, "PUT", path, body)[0])
        refusal = self.command("pipeline run other -- leasehold confirm ask asked-twice --note x", code=1).stderr
        self.assertRegex(refusal, r'\A.*another note, "to staging".*\n\Z')
        self.assertEqual(["open", "1h", "to staging"], [self.record("asked-twice")[name] for name in ("state", "timeout", "note")])
        self.command("confirm reject asked-twice")
        wait_until(lambda: run(*self.shell("m1", "leasehold doctor")).returncode == 0, lambda: self.fleet.doctor("m1"))

    def test_doctor_finds_no_fault_and_commands_for_caches_say_that_there_is_none(self):
        for machine in ("m1", "ci", "builder"):
            wait_until(lambda machine=machine: run(*self.shell(machine, "leasehold doctor")).returncode == 0,
                       lambda machine=machine: self.fleet.doctor(machine))
        self.assertIn("has no cache", self.command("ls", code=64).stderr)

    def test_the_record_has_the_question_the_comment_and_the_caller(self):
        tls = f"--api {self.fleet.url('m3')} {' '.join(map(str, self.fleet.tls()))}"
        for name, machine, flags, caller in (
                ("socket", "m1", "", USER), ("tls", "m1", tls, "certificate client"),
                ("attached", "ci", "", f"{USER} via certificate leasehold-engine:ci")):
            job = self.start(f"leasehold confirm ask {name} --note $'Deploy\\n4.2' && leasehold lock jobs/deploy -- echo deployed")
            done = self.command(f"confirm approve {name} --by ada --note fine {flags}", on=machine)
            self.assertEqual((f"{name} is approved by ada: fine", ""), (done.stdout.splitlines()[0], done.stderr))
            self.assertEqual(0, job.process.wait(60), job.text())
            self.assertIn(f"by {caller}.\nThe question was:\n  Deploy\n  4.2\ndeployed", job.text())
            self.assertIn("not recorded", self.command(f"confirm approve {name} --by bob").stderr)
            record = self.record(name)
            self.assertEqual(["Deploy\n4.2", "fine", "fine", "ada", caller],
                             [record[field] for field in ("question", "comment", "note", "by", "caller")])
            self.assertRegex(self.command("confirm ls --all").stdout,
                             rf"{name} +approved +\S+Z +ada +{caller} +fine +Deploy \| 4.2")

    def test_a_refused_second_question_changes_nothing(self):
        first = self.start("leasehold confirm ask twice --note A --timeout 1h")
        for note in ("--note B", "", "--note A --pipeline other"):
            self.command(f"confirm ask twice {note} --timeout 2s", code=1)
            self.assertEqual("1h", self.record("twice")["timeout"])
        self.assertEqual("twice is rejected by ada", self.command("confirm reject twice --by ada").stdout.splitlines()[0])
        self.assertEqual(6, first.process.wait(60))

    def test_a_question_belongs_to_the_pipeline_around_it(self):
        self.start("leasehold pipeline run outer -- leasehold confirm ask inner --note Deploy")
        self.start("leasehold pipeline run outer -- leasehold confirm ask named --pipeline another")
        joined = self.start("leasehold pipeline run third -- leasehold confirm ask named")
        self.assertIn("opened outside of the pipeline third", joined.text())
        self.assertIn("1 open confirmation", self.command("pipeline cancel outer").stdout)
        self.assertEqual(("rejected", "Deploy"), (self.record("inner")["state"], self.record("inner")["question"]))
        self.command("confirm approve named")
        self.assertEqual(0, joined.process.wait(60))

    def test_a_cancel_counts_the_jobs_on_all_machines_and_warns_of_none(self):
        name = "feature/log in#41"
        jobs = [self.start(f"leasehold pipeline run '{name}' -- sleep 600", machine, "") for machine in ("builder", "m2", "m3")]
        waiting = f"/v1/pipelines/{quote(name, safe='')}/waiting"
        all_jobs = {"id": name, "cancelled": False, "jobs": 3, "confirmations": 0, "complete": True, "engines": []}
        wait_until(lambda: self.fleet.call("m1", "GET", waiting)[1] == all_jobs, "the three jobs")
        for wrong in ("feature/log*", "feature/", "faeture/log in#41"):
            done = self.command(f"pipeline cancel '{wrong}'")
            self.assertEqual(f"{wrong} is cancelled\n", done.stdout)
            self.assertIn("Warning: no job or confirmation was waiting", done.stderr)
        done = self.command(f"pipeline cancel '{name}'", on="m2")
        self.assertRegex(done.stdout + done.stderr, r"is cancelled\nIt had (3|at least \d) running jobs?\.\n$")
        self.assertEqual([143] * 3, [job.process.wait(60) for job in jobs])
        self.assertIn("cancelled already", self.command(f"pipeline cancel '{name}'").stderr)
        self.assertEqual("", self.command(f"pipeline clear '{name}'").stderr)
        self.assertIn("no cancel to take back", self.command(f"pipeline clear '{name}'").stderr)

    def test_a_star_and_a_closing_slash_get_a_warning(self):
        for line, code in (("pipeline run {} -- true", 0), ("pipeline cancel {}", 0), ("pipeline clear {}", 0),
                           ("confirm approve {}", 3), ("confirm reject {}", 3), ("lock {} -- true", 0), ("elect {} -- true", 0),
                           ("service ls {}", 0)):
            self.assertIn("Warning: a * is not a pattern", self.command(line.format("'x*'"), code=code).stderr)
            self.assertIn("Warning: a closing /", self.command(line.format("x/"), code=code).stderr)
            self.assertNotIn("exactly", self.command(line.format("x"), code=code).stderr)

    def test_a_worker_is_told_which_locks_it_may_hold(self):
        for line in ("lock deploy -- true", "elect deploy -- true"):
            self.assertIn("begin with jobs/, such as jobs/deploy", self.command(line, on="builder", code=77).stderr)

    def test_the_recipe_tells_an_approver(self):
        messages = []

        class Chat(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                messages.append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
                self.send_response_only(204)
                self.end_headers()

        (recipe,), _ = blocks("docs/ci-engine.md", "Tell an approver")
        with http.server.HTTPServer(("127.0.0.1", 0), Chat) as chat:
            threading.Thread(target=chat.handle_request, daemon=True).start()
            job = self.start(f"CHAT_WEBHOOK=http://127.0.0.1:{chat.server_port}\n{recipe}")
        self.command(f"confirm approve {messages[0]['text'].split('#confirm=')[1]}", on="ci")
        self.assertEqual(0, job.process.wait(60), job.text())
        self.assertIn("deploying", job.text())

    def push(self, branch, number):
        """Gives a run its number, and returns the command of its job, which starts a script as GitHub does."""
        (cancel, job), _ = blocks("docs/ci-engine.md", "Let a push cancel the older run")
        variables = f"export branch={branch} run={number}"
        done = run(*self.shell("ci", f"{variables}\n{cancel}"))
        self.assertEqual(0, done.returncode, done.stderr)
        if not (self.space / "step").exists():
            (self.space / "step").write_text(job)
            (self.space / "build").write_text(BUILD)
            (self.space / "build").chmod(0o755)
        return f"{variables}; cd {self.space}; exec bash -e step"

    def test_the_recipe_lets_a_push_cancel_the_older_run_although_a_run_between_them_is_skipped(self):
        older = self.start(self.push("feature/x", 1), says="building")
        self.push("feature/x", 2)
        newer = self.start(self.push("feature/x", 3), says="building")
        self.assertIn("the build stops", older.text())
        self.assertEqual(143, older.process.wait(60))
        self.assertIsNone(newer.process.poll())
        self.command("pipeline cancel feature/x#3")

    def test_the_recipe_starts_no_older_run_after_a_newer_one(self):
        *older, newest = [self.push("feature/y", number) for number in (1, 2, 3)]
        running = self.start(newest, says="building")
        for job in older:
            done = run(*self.shell("builder", job))
            self.assertIn("cancelled", done.stderr)
            self.assertNotIn("building", done.stdout)
        self.assertIsNone(running.process.poll())
        self.command("pipeline cancel feature/y#3")

    def test_the_recipe_lets_no_branch_block_a_deployment(self):
        self.start(self.push("deploy/fix", 1), says="building")
        self.addCleanup(self.command, "pipeline cancel deploy/fix#1")
        self.assertEqual("deploying\n", self.command("lock jobs/deploy --timeout 0 -- echo deploying", on="builder").stdout)

    def test_the_recipe_stops_the_build_at_a_signal_to_the_shell_of_its_step(self):
        job = self.start(self.push("feature/z", 1), says="building")
        job.process.terminate()
        job.process.wait(60)
        self.assertIn("the build stops", job.text())


class OtherSetUps(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def test_a_restart_adds_the_first_cache(self):
        fleet = Fleet(self.space, [])
        fleet.start(*MEMBERS)
        fleet.attach("builder", "--role", "worker")
        for member in MEMBERS:
            file = fleet.folder / member / "leasehold.yaml"
            file.write_text(file.read_text().replace("# caches:\n  # ", "caches:\n  "))
            fleet.processes[member].stop()
            fleet.start(member)
        wait_until(lambda: fleet.call("builder", "POST", "/v1/caches/blobs/hit/a")[0] in (201, 204), "a hit")


if __name__ == "__main__":
    unittest.main()
