"""Stand-ins for engines that are absent, silent, forbidden, broken or newer: the message is clear, and nothing is deleted."""

import os
import re
import shlex
import subprocess
import time
import unittest

from engine_site import EngineWatch, StandIn, environment
from folder_site import ORDINARY, needs_root
from harness import Background, Workspace, leasehold, only_in_soak, patient, wait_until
from privileges import require_namespaces
from processes import run_to_end

IMAGE = "sha256:" + "a" * 64


class StandIns(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        image = {"Id": IMAGE, "RepoTags": ["a:1"], "RepoDigests": [], "Size": 5_000, "RootFS": {"Layers": ["sha256:1"]}}
        # The answers of the API 1.56, with the containerd image store.
        self.answers = {
            "/_ping": (200, (b"OK",)), "/version": {"Version": "99.0", "ApiVersion": "1.60", "MinAPIVersion": "1.44"},
            "/info": {"DockerRootDir": str(self.space.path), "DriverStatus": [["driver-type", "io.containerd.snapshotter.v1"]]},
            "/images/json": [image], f"/images/{IMAGE}/json": image, f"/images/{IMAGE}": [],
            "/containers/json": [], "/build/prune": {},
            "/system/df": {"ImageUsage": {"TotalSize": 5_000, "Items": [image]}, "BuildCacheUsage": {}}}
        self.engine = self.space.own(StandIn(self.space / "engine.sock", self.answer))

    def answer(self, method, path):
        path = path.removeprefix("/v1.56").split("?")[0]
        if path == "/events" and path not in self.answers:
            return 200, self.engine.silence()
        answer = self.answers[path]
        return (200, answer) if isinstance(answer, (dict, list)) else answer

    def run_command(self, *arguments, prefix=()):
        done = run_to_end([*prefix, leasehold(), *arguments], env=environment(self.space), text=True, capture_output=True,
                          stdin=subprocess.DEVNULL, timeout=patient(60))
        return done.returncode, done.stdout + done.stderr

    def assert_refused(self, code, words, address=None, prefix=(), commands=(["scan"], ["watch", "--yes"])):
        for command in commands:
            with self.subTest(command=command, words=words):
                status, text = self.run_command(*command, "--engine", address or self.engine.address, prefix=prefix)
                self.assertIn(words, text)
                self.assertEqual(code, status)
        self.assertEqual([], self.engine.changes())

    def watch(self):
        arguments = ["--engine", self.engine.address, "--yes", "--ttl=1s", "--set=build-cache=false"]
        data = self.space / "state/leasehold/engine"
        return self.space.own(EngineWatch(self.space / "watch.log", arguments, data, environment(self.space), [])).spawn()

    def test_a_wrong_address_is_explained(self):
        self.assert_refused(69, "the container engine cannot be reached: No such file", f"unix://{self.space}/absent.sock")
        self.assert_refused(64, "write docker, podman or unix:///PATH", "dokcer")

    @needs_root
    def test_a_socket_that_is_not_permitted_is_explained(self):
        os.chmod(self.space / "engine.sock", 0o600)
        self.assert_refused(77, "in the group docker", prefix=ORDINARY)

    def test_a_greeting_that_is_not_an_engines_is_explained(self):
        for answer, code, words in [
            (b"220 mail\r\n", 69, "it is not HTTP"), ((200, (b"<html>",)), 69, "not valid JSON"),
            ({"a": 1}, 69, "it names no version"),
            ((403, {"message": "denied by policy"}), 77, "the container engine answers 403: denied by policy"),
            ({"Version": "17", "ApiVersion": "1.30"}, 69, "API 1.30 is not supported"),
            ({"Version": "99", "ApiVersion": "1.90", "MinAPIVersion": "1.80"}, 69, "API 1.90 is not supported"),
        ]:
            self.answers["/version"] = answer
            self.assert_refused(code, words)

    @only_in_soak
    def test_a_silent_engine_is_explained(self):
        self.answers["/_ping"] = None
        self.assert_refused(69, "has not answered within 10 s", commands=[["watch", "--yes"]])

    def test_nothing_goes_while_a_list_is_nonsense_and_a_newer_engine_is_understood(self):
        self.assertRegex(self.run_command("scan", "--engine", self.engine.address)[1], r"(?s)API 1\.56.*images +1 +4.9 KiB")
        self.answers["/containers/json"] = [{"Id": "a container without an image"}]
        watch = self.watch()
        watch.wait_for(lambda: "its list of containers has something else" in watch.text(), "the message")
        end = time.monotonic() + 3
        wait_until(lambda: self.engine.changes() or time.monotonic() > end, "three TTLs")
        self.assertEqual([], self.engine.changes())
        self.answers["/containers/json"] = []
        watch.wait_for(self.engine.changes, "the removal")
        self.assertEqual(("DELETE", f"/v1.56/images/{IMAGE}"), self.engine.changes()[0])

    @only_in_soak
    def test_the_unit_of_install_watches_the_same_engine(self):
        unit, calls = self.space / "home/.config/systemd/user/leasehold-watch-engine.service", self.space / "calls"
        (self.space / "systemctl").write_text(f'#!/bin/sh\necho "$@" >> {calls}\n')
        (self.space / "systemctl").chmod(0o755)
        variables = environment(self.space) | {"PATH": f"{self.space}:{os.environ['PATH']}"}
        self.answers["/volumes"] = {"Volumes": None}
        flags = ["--engine", self.engine.address, "--yes", "--install", "--volumes=cache-*", "--exclude=a"]
        # Root gets a system unit, which must not reach this machine's own folder of units.
        unit.parent.mkdir(parents=True)
        script = f'mount --bind {unit.parent} /etc/systemd/system; exec "$@"'
        prefix = ["unshare", "--mount", "sh", "-ec", script, "sh"] if os.geteuid() == 0 else []
        if prefix:
            require_namespaces()
        install = self.space.own(Background(self.space, "install", [*prefix, leasehold(), "watch", *flags], env=variables))
        wait_until(lambda: calls.exists() and "enable --now" in calls.read_text(), "the start of the unit", log=install.log)
        command = shlex.split(re.search(r"ExecStart=(.*)", unit.read_text())[1])
        watch = self.space.own(Background(self.space, "unit", command, env=variables))
        self.assertEqual(0, install.process.wait(30), install.text())
        wait_until(lambda: f"watching {self.engine.address}" in watch.text(), "the watch", log=watch.log)
        self.assertNotIn("Changes since the last start", watch.text())
        self.assertLessEqual({"--volumes=cache-*", "--exclude=a"}, set(command))

    @only_in_soak
    def test_nothing_goes_while_the_events_are_nonsense(self):
        self.answers["/events"] = (200, (b"{}\n",))
        watch = self.watch()
        watch.wait_for(lambda: "an event lacks its type or time" in watch.text(), "the message")
        end = time.monotonic() + 3
        wait_until(lambda: self.engine.changes() or time.monotonic() > end, "three TTLs")
        self.assertEqual([], self.engine.changes())
