"""`callback` directly below `sidecar`: a CI engine gets its calls without a cache."""

import json
import re
import signal
import sys
import unittest

import test_callbacks
from called_server import CalledServer
from fleet import MEMBERS, Fleet
from harness import Background, Etcd, Node, Sidecar, Workspace, leasehold, run, total, wait_until
from subscriber_rows import names
from task_pages import fenced, filled

MAX_ENGINE_LINES = 15


class Site(test_callbacks.Site):
    def caches(self, settings):
        return settings

    def post(self, path, body):
        """There is no cache."""

    def cancel(self, *pipelines):
        for pipeline in pipelines:
            self.assertEqual(202, self.call("POST", f"/v1/pipelines/{pipeline}/cancel", {"by": "ada"})[0])

    def expect_doctor(self, code, pattern):
        def doctor():
            done = run(leasehold(), "doctor", "--api", f"unix:{self.api_path}")
            return f"{done.returncode} {' '.join(done.stdout.split())}"

        self.wait(lambda: re.match(f"{code} .*{pattern}", doctor()), lambda: f"`{pattern}` in {doctor()}")

    def expect_calls(self, server, ids):
        self.wait(lambda: len(server.calls) >= len(ids), lambda: f"{ids} in {server.calls}")
        self.assertEqual(ids, [event["id"] for _, event in server.calls])


class Everywhere(Site):
    def test_it_gets_all_kinds_and_after_an_outage_the_oldest_first(self):
        self.start({"callback": self.address})
        self.expect_subscribers(1)
        self.expect_doctor(1, "there is no such socket; no event waits")
        pipelines = names("p", 40)
        self.cancel(*pipelines)
        self.expect_doctor(1, "40 cancels wait, the oldest for")
        self.call("PUT", "/v1/confirmations/good", {"timeout": "1h"})
        self.assertEqual(0, run(leasehold(), "confirm", "approve", "good", "--api", f"unix:{self.api_path}").returncode)
        self.call("PUT", "/v1/confirmations/late", {"timeout": "1s"})
        self.expect_doctor(1, "40 cancels and 2 confirmations wait")
        server = self.serve(has_one_worker=True)
        self.expect_calls(server, [*pipelines, "good", "late"])
        self.assertEqual(["/pipeline-cancel", "/confirm-resolved", "/confirm-timeout"], [path for path, _ in server.calls[-3:]])
        self.expect_doctor(0, "server.sock; no event waits")
        self.assertEqual(0, server.listings)

        self.reload({"callback": {"socket": self.address, "kinds": "confirm-timeout, confirm-resolved"}})
        self.wait(lambda: "sidecar-callback" in self.process.text(), "the reload")
        self.reload({})
        self.expect_subscribers(0)


class OnANode(Everywhere, unittest.TestCase):
    def test_wrong_settings_name_their_cause(self):
        wrong = {
            "only a Unix socket": {"callback": "http://127.0.0.1:1/"},
            "belong to a cache": {"callback": {"socket": self.address, "disk": "/srv"}},
            "evictions and": {"callback": {"socket": self.address, "kinds": ["evict"]}},
            "abstract socket": {"callback": "unix:@engine"},
            "a prefix after the socket": {"caches": {"c": {"callback": "unix:/a.sock:/hooks"}}},
            "share, callback": {"caches": {"c": {"Callback": self.address}}},
            "kinds=pipeline-cancel+": {"caches": {"c": {"callback": "unix:/a.sock;kinds=pipeline-cancel,confirm-timeout"}}}}
        for words, settings in wrong.items():
            self.write(settings)
            done = run(leasehold(), "check-config", "node", "--config-file", self.space / "config.yaml")
            self.assertNotEqual(0, done.returncode)
            self.assertIn(words, done.stdout + done.stderr)

    def test_one_socket_gets_each_event_once(self):
        own = {"callback": f"{self.address};kinds=pipeline-cancel"}
        self.start({"callback": self.address, "caches": {"c": own, "d": own}})
        server = self.serve()
        self.expect_subscribers(5)
        self.cancel("first", "last")
        self.wait(lambda: all(one["acked"] == one["head"] for one in self.call("GET", "/v1/subscribers")[1]["subscribers"]),
                  "the answers")
        self.assertEqual(["first", "last"], sorted(event["id"] for _, event in server.calls))

    def test_waiting_events_reach_both_servers_after_a_socket_is_split(self):
        shared = {"callback": f"{self.address};kinds=pipeline-cancel"}
        self.start({"caches": {"c": shared, "d": shared}})
        self.expect_subscribers(2)
        self.cancel("both")
        self.process.stop()
        self.start({"caches": {"c": {"callback": f"unix:{self.space}/c.sock;kinds=pipeline-cancel"}, "d": shared}})
        for server in (self.serve(), CalledServer(self.space, self.space / "c.sock")):
            self.expect_calls(server, ["both"])

    def test_waiting_events_follow_a_setting_that_moves(self):
        self.start({"caches": {
            "c": {"callback": f"unix:{self.space}/c.sock;kinds=pipeline-cancel"},
            "d": {"callback": f"unix:{self.space}/d.sock;kinds=pipeline-cancel+confirm-timeout"}}})
        self.expect_subscribers(2)
        self.cancel("both")
        self.call("PUT", "/v1/confirmations/only-d", {"timeout": "1s"})
        self.expect_doctor(1, "1 cancel and 1 confirmation wait")
        self.process.stop()
        self.start({"callback": self.address})
        self.expect_subscribers(3)
        # They also wait through a restart.
        self.process.stop()
        self.start({"callback": self.address})
        self.expect_subscribers(3)
        self.cancel("new")
        server = self.serve(has_one_worker=True)
        self.expect_subscribers(1)
        self.expect_calls(server, ["both", "only-d", "new"])
        self.expect_doctor(0, "callback:pipelines@.* no event waits")


class OnEtcd(Everywhere, unittest.TestCase):
    program = "sidecar"

    def store(self):
        self.etcd = self.space.own(Etcd(self.space, None, tls=False).start())
        return {"endpoints": self.etcd.endpoint}

    def test_it_does_not_decide_about_the_entries_of_other_sidecars(self):
        self.start({"callback": self.address})
        other = self.space.own(Sidecar(self.space, None, [self.etcd.endpoint], caches=["c:ttl=7d"])).start()
        other.call("POST", "/v1/caches/c/hits", ["k"])
        self.wait(lambda: self.process.process.poll() is not None, "the end of the sidecar")
        self.assertIn("give it the same caches", self.process.text())


class Attached(Everywhere, unittest.TestCase):
    program = "sidecar"

    def store(self):
        extra = ["--sidecar-api", f"unix:{self.space}/member.sock"]
        self.member = self.space.own(Node(self.space, None, tls=False, caches=[], extra=extra).start())
        return {"endpoints": self.member.endpoint}


class AsPrinted(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.fleet = Fleet(self.space, [])
        self.engines = []

    def start_engine(self):
        (source,) = fenced("docs/ci-engine.md", "Get calls for cancels and timeouts", "python")
        self.assertLessEqual(len([line for line in source.splitlines() if line]), MAX_ENGINE_LINES)
        source = filled(source, {"/run/my-engine": self.space.path})
        self.engines.append(self.space.own(Background(self.space, f"engine-{len(self.engines)}", [sys.executable, "-c", source])))

    def received(self):
        return {line for engine in self.engines for line in engine.text().splitlines() if line.startswith("/")}

    def leader(self):
        return next(one["name"] for one in json.loads(self.fleet.curl(MEMBERS[0], "GET", "/v1/store")[1])["members"]
                    if one["leader"])

    def send(self, name):
        """A cancel and a timeout, by way of a sidecar that is never killed."""
        wait_until(lambda: self.fleet.call("other", "POST", f"/v1/pipelines/{name}/cancel", {"by": "ada"})[0] == 202, "a cancel")
        wait_until(lambda: self.fleet.call("other", "PUT", f"/v1/confirmations/{name}", {"timeout": "1s"})[0] in (200, 201),
                   "a question")
        return {f"/pipeline-cancel {name}", f"/confirm-timeout {name}"}

    def test_it_gets_everything_through_kills_of_itself_its_sidecar_and_the_leader(self):
        refused = run(leasehold(), "cluster", "attach", "ci", "--role", "engine", "--cache", "jobs:callback=unix:/a.sock",
                      "--dir", self.fleet.folder)
        self.assertIn("directly below `sidecar`", refused.stderr)
        self.fleet.start(*MEMBERS)
        self.fleet.attach("other", "--role", "engine")
        self.fleet.cluster("attach", "ci", "--role", "engine")
        (setting,) = fenced("docs/ci-engine.md", "Get calls for cancels and timeouts", "yaml")
        with open(self.fleet.folder / "ci/sidecar.yaml", "a") as file:
            file.write(filled(setting, {"sidecar:\n": "", "/run/my-engine": self.space.path}))
        self.fleet.start("ci")
        self.start_engine()
        wait_until(lambda: "engine.sock; no event waits" in " ".join(self.fleet.doctor("ci").split()), "the subscription")
        wanted = self.send("calm")
        self.engines[-1].process.send_signal(signal.SIGKILL)
        wanted |= self.send("without-engine")
        self.start_engine()
        self.fleet.kill("ci")
        wanted |= self.send("without-sidecar")
        self.fleet.start("ci")
        wanted |= self.send("before-election")
        leader = self.leader()
        self.fleet.kill(leader)
        wanted |= self.send("without-leader")
        wait_until(lambda: self.received() == wanted, lambda: f"{wanted - self.received()}", 90)
        self.fleet.start(leader)
        doctor = [leasehold(), "doctor", "--api", f"unix:{self.fleet.folder}/ci/api.sock"]
        wait_until(lambda: run(*doctor).returncode == 0, lambda: f"the health in {run(*doctor).stdout}", 60)


class ManyFailures(Site, unittest.TestCase):
    def test_a_cancel_passes_thousands_of_failing_timeouts(self):
        self.start({"callback": self.address})
        server = CalledServer(self.space, self.socket, on_event=lambda event: 204 if event["t"] == "pipeline-cancel" else 500)
        self.expect_subscribers(1)
        ids = set(names("q", 4_200))
        api = self.api()
        self.addCleanup(api.close)
        for name in ids:
            self.assertEqual(201, api.call("PUT", f"/v1/confirmations/{name}", {"timeout": "1s"})[0])
        self.wait(lambda: {event["id"] for event in server.events("/confirm-timeout")} == ids, "the first tries", 120)
        self.cancel("p")
        self.wait(lambda: total(self.sidecar_metrics(), "leasehold_callback_calls_total", kind="pipeline-cancel", status=204),
                  "the cancel")
        self.expect_doctor(1, "with the status 500; 4,200 confirmations wait")


if __name__ == "__main__":
    unittest.main()
