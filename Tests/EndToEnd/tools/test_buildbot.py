"""A real Buildbot, which has no profile, builds more than its disk holds, with the flags of the runner guide."""

import contextlib
import json
import re
import shutil
import unittest
import urllib.request

import pypi
from folder_site import Folder, needs_root
from harness import REPOSITORY, free_port, only_in_soak, wait_until

PROJECTS = 10
MASTER = """
from buildbot.plugins import schedulers, steps, util, worker
factory = util.BuildFactory([
    steps.Git(repourl="{source}"),
    steps.ShellCommand(command="head -c 15M /dev/zero >output"),
    steps.MasterShellCommand(command="sleep 3"),
    steps.ShellCommand(command="test -s output -a -d .git"),
])
names = [f"p{{number}}" for number in range({projects})]
BuildmasterConfig = dict(
    buildbotNetUsageData=None, workers=[worker.Worker("w", "secret")],
    protocols=dict(pb=dict(port="tcp:{worker_port}:interface=127.0.0.1")), www=dict(port="tcp:{web_port}:interface=127.0.0.1"),
    builders=[util.BuilderConfig(name=name, workernames=["w"], factory=factory) for name in names],
    schedulers=[schedulers.ForceScheduler(name=name, builderNames=[name]) for name in names])
"""


@needs_root
class Buildbot(Folder):
    @only_in_soak
    def test_no_build_fails_on_a_small_disk(self):
        packages = shutil.copytree(pypi.installed([f"buildbot{part}==4.3.0" for part in ("", "-worker", "-www")]), self.space / "p")
        self.environment |= {"PYTHONPATH": str(packages), "PATH": f"{packages}/bin:/usr/bin:/bin"}
        worker_port = free_port()
        web_port = free_port()
        self.mount("relatime,size=90M")
        self.run_as_user("sh", "-ec", f"""
            git init source; git -C source -c user.name=a -c user.email=a@example.org commit --allow-empty -m first
            buildbot create-master master; buildbot-worker create-worker c 127.0.0.1:{worker_port} w secret""")
        (self.space / "master/master.cfg").write_text(
            MASTER.format(source=self.space / "source", projects=PROJECTS, worker_port=worker_port, web_port=web_port))
        flags = re.search(r"`(--unit marker=[^`]*)`", (REPOSITORY / "docs/runners.md").read_text())[1].split()
        # The disk turns over in half a minute, so `hold` is shortened in proportion.
        # A build writes 15 MiB at once, and docs/space.md asks for a minimum of twice that.
        self.watch(*flags, "--min-free=40%", ttl="7d", grace="2m", hold="6s")
        master = self.background("buildbot", "start", "--nodaemon", "master")

        def ask(path, body=None):
            request = urllib.request.Request(
                f"http://127.0.0.1:{web_port}/api/v2/{path}", body and json.dumps(body).encode(),
                {"Content-Type": "application/json"})
            with contextlib.suppress(OSError):
                return json.load(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request))

        wait_until(lambda: ask("forceschedulers/p0"), "the master", 60, log=master.log)
        self.background("buildbot-worker", "start", "--nodaemon", "c")
        for count, project in enumerate([*range(PROJECTS), 0], 1):
            ask(f"forceschedulers/p{project}", {"jsonrpc": "2.0", "id": 1, "method": "force", "params": {}})
            wait_until(lambda: len(ask("builds?complete=true")["builds"]) == count, "the build", 60, interval=0.3, log=master.log)
        self.assertEqual({0}, {build["results"] for build in ask("builds")["builds"]})
        self.assertEqual(["buildbot.tac"], self.present(["buildbot.tac", "p1/build"]))
        self.wait(lambda: "✗" not in self.command("doctor", check=False), "a healthy disk")


if __name__ == "__main__":
    unittest.main()
