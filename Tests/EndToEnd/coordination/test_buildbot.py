"""A real Buildbot, whose master takes the callbacks of a CI engine, and whose build asks for a confirmation."""

import json
import os
import unittest
import urllib.request

import pypi
from harness import Background, Node, Workspace, free_port, leasehold, listens, only_in_soak, run, wait_until
from task_pages import filled

CANCELLED = 6
MASTER = """
import json
from buildbot.plugins import schedulers, steps, util, worker
from twisted.internet import reactor
from twisted.web import resource, server

class Calls(resource.Resource):
    isLeaf = True

    def render_POST(self, request):
        event = json.load(request.content)
        if request.path == b"/pipeline-cancel" and event["id"].isdigit():
            local.master.data.control("stop", {"reason": event["note"]}, ("builds", int(event["id"])))
        return b""

reactor.listenUNIX("SOCKET", server.Site(Calls()))
local = worker.LocalWorker("local")
ask = steps.ShellCommand(command=["PROGRAM", "confirm", "ask", "deploy", "--api=unix:API"], sigtermTime=10)
BuildmasterConfig = {
    "workers": [local], "protocols": {"null": {}}, "buildbotNetUsageData": None, "buildbotURL": "http://127.0.0.1:PORT/",
    "www": {"port": "tcp:PORT:interface=127.0.0.1"}, "db": {"db_url": "sqlite:///state.sqlite"},
    "schedulers": [schedulers.ForceScheduler(name="force", builderNames=["deploy"])],
    "builders": [util.BuilderConfig(name="deploy", workernames=["local"], factory=util.BuildFactory([ask]))]}
"""


@only_in_soak
class Buildbot(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.port = free_port()
        socket = self.space / "engine.sock"
        self.node = self.space.own(
            Node(self.space, None, tls=False, caches=["c"], extra=["--sidecar-callback", f"unix:{socket}"])).start()
        modules = {"PYTHONPATH": str(pypi.installed(["buildbot", "buildbot-worker", "buildbot-www"]))}
        buildbot = [pypi.PYTHON, "-c", "from buildbot.scripts.runner import run; run()"]
        folder = self.space / "master"
        done = run(*buildbot, "create-master", folder, environment=modules, timeout=120)
        self.assertEqual(0, done.returncode, done.stdout + done.stderr)
        places = {"SOCKET": socket, "PROGRAM": leasehold(), "API": self.node.api_path, "PORT": self.port}
        (folder / "master.cfg").write_text(filled(MASTER, places))
        self.space.own(
            Background(self.space, "master", [*buildbot, "start", "--nodaemon", folder], env=os.environ | modules))
        self.wait(lambda: listens(self.port) and self.api("forceschedulers")["forceschedulers"], "the master's start")

    def wait(self, condition, what):
        return wait_until(condition, what, 60, log=self.space / "master/twistd.log")

    def api(self, path, method=None):
        """The buttons of its page call these methods."""
        body = method and json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": {}}).encode()
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}/api/v2/{path}", body, {"Content-Type": "application/json"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
            return json.load(answer)

    def questions(self):
        return self.node.call("GET", "/v1/confirmations?state=open")[1]["confirmations"]

    def build(self):
        self.api("forceschedulers/force", "force")
        self.wait(self.questions, "the question")

    def result(self, number):
        self.wait(lambda: self.api(f"builds/{number}")["builds"][0]["complete"], "the build's end")
        return self.api(f"builds/{number}")["builds"][0]["results"]

    def test_a_cancel_and_its_own_button_stop_a_build_and_leave_no_question(self):
        api = f"--api=unix:{self.node.api_path}"
        self.build()
        done = run(leasehold(), "pipeline", "cancel", "1", api)
        self.assertEqual((True, ""), ("The CI engine gets the cancel" in done.stdout, done.stderr))
        self.assertEqual((CANCELLED, []), (self.result(1), self.questions()))
        self.build()
        self.api("builds/2", "stop")
        self.assertEqual((CANCELLED, []), (self.result(2), self.questions()))
        self.build()
        self.assertEqual(0, run(leasehold(), "confirm", "approve", "deploy", api).returncode)
        self.assertEqual(0, self.result(3))


if __name__ == "__main__":
    unittest.main()
