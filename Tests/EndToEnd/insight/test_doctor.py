"""`leasehold doctor` as a user runs it: on a cache that was just attached, during faults, and over every kind of connection."""

import json
import os
import re
import shutil
import time
import unittest

from certificates import Forge
from harness import (
    PKI, Background, Node, Sidecar, Workspace, free_port, leasehold, one_line, patient, run, spawn, tail, wait_until)

NOBODY = 65534
# The command waits 2 s for the store's answer; everything else is available at once.
ANSWER_SECONDS = 8


class Doctor(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.pki = PKI(cls.space / "pki")
        end = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 10 * 86_400))
        cls.short = Forge(cls.pki, cls.space / "forge").issue("short", end=end)
        (cls.space / "tokens").write_text("0123456789abcdef0123\n")
        cls.log = cls.space / "access.log"
        cls.log.touch()
        cls.root = cls.space / "files"
        (cls.root / "ab").mkdir(parents=True)
        (cls.root / "ab" / "cd").write_text("x")
        cls.node = cls.space.own(Node(
            cls.space, cls.pki, caches=["c:ttl=1h,jitter=0,register=on-hit"],
            extra=["--sidecar-tail", f"c={cls.log}", "--sidecar-strip", "/cache/"]).start())

    def doctor(self, *flags, api=None, prefix=(), environment=None):
        begun = time.monotonic()
        done = run(
            *prefix, leasehold(), "doctor", *flags,
            environment={"LEASEHOLD_API": api or f"unix:{self.node.api_path}", **(environment or {})})
        self.seconds = time.monotonic() - begun
        return done

    def findings(self, *flags, **options):
        """The findings that report a problem, by topic; of several the last one."""
        answer = json.loads(self.doctor("--json", *flags, **options).stdout)
        self.assertEqual(answer["well"], not any(finding["mark"] == "fault" for finding in answer["findings"]))
        return {finding["topic"]: finding for finding in answer["findings"] if finding["mark"] != "well"}

    def text(self, topic, field="text"):
        """Of the present finding; empty while there is none."""
        return self.findings().get(topic, {}).get(field) or ""

    def patient_doctor(self, *flags):
        """Asks again if the store did not answer within the command's two seconds."""
        return wait_until(
            lambda: next((done for done in [self.doctor(*flags)] if not re.search("✗ +store", done.stdout)), None), "the store")

    def janitor(self, root):
        janitor = Background(self.space, f"janitor-{time.monotonic_ns()}", [
            leasehold(), "janitor", "--cache", "c", "--root", root, "--events", self.node.events_path, "--grace", "0s"])
        self.addCleanup(janitor.stop)
        return janitor

    def test_a_cache_from_its_first_minute_on(self):
        done = self.patient_doctor()
        self.assertEqual(1, done.returncode, done.stdout + done.stderr)
        self.assertRegex(done.stdout, r"✗ +c +reports +no use of this cache has ever been reported")
        self.assertRegex(done.stdout, rf"→ fetch something .*{self.log}")
        self.assertRegex(done.stdout, r"✗ +c +subscriber +no subscriber deletes what is evicted")
        self.assertIn(f"leasehold janitor --cache c --root FOLDER --events {self.node.events_path}", done.stdout)
        self.assertRegex(done.stdout, r"✓ +store")

        # One line with another prefix is sufficient for the diagnosis.
        with open(self.log, "a") as log:
            log.write("GET 200 1 /ccache/ab/cd\n")
        wait_until(
            lambda: "--sidecar-strip /ccache/" in self.text("hearing", "remedy"), "the advice to strip /ccache/")
        with open(self.log, "a") as log:
            log.write("GET 200 1 /cache/ab/cd\n")
        wait_until(lambda: "hearing" not in self.findings(), "the first report")

        janitor = self.janitor(self.root)
        wait_until(lambda: "janitor" not in self.findings(), "the janitor", log=janitor.log)
        done = self.patient_doctor("--cache", "c")
        self.assertEqual(0, done.returncode, done.stdout)
        self.assertRegex(done.stdout, r"✓ +c +reports +ab/cd was used .* ago, says ")
        self.assertRegex(done.stdout, r"✓ +c +disk +.* free")
        janitor.stop()
        wait_until(lambda: "janitor-c is not connected" in self.text("janitor"), "the janitor's end")
        self.assertEqual(204, self.node.call("POST", "/v1/caches/c/hit/ab/cd")[0])
        self.assertEqual(202, self.node.call("DELETE", "/v1/caches/c/entries/ab/cd")[0])
        wait_until(
            lambda: "1 eviction waits for " in self.text("janitor"), "the eviction that is owed")

    def test_a_port_without_certificates_and_users_is_noted(self):
        self.assertNotIn("port", self.findings())
        node = Node(self.space, None, "open", tls=False, caches=["c:ttl=1h"], extra=["--bcrypt-cost", "4"])
        self.space.own(node).start()
        finding = self.findings(api=f"unix:{node.api_path}")["port"]
        self.assertEqual(finding["mark"], "note")
        self.assertIn(node.endpoint, finding["text"])
        for command in (("user", "add", "root:secret"), ("user", "grant-role", "root", "root"), ("auth", "enable")):
            self.assertEqual(node.etcdctl(*command).returncode, 0)
        self.assertNotIn("port", self.findings(api=f"unix:{node.api_path}"))

    def test_who_may_not_ask_hears_whom_to_join(self):
        self.addCleanup(self.space.path.chmod, 0o700)
        socket = self.node.api_path
        if os.geteuid() != 0:
            socket.chmod(0)
            self.addCleanup(socket.chmod, 0o660)
            done = self.doctor()
        else:
            prefix = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
            done = self.doctor(prefix=prefix)
            self.assertIn(f"{self.space.path} belongs to root:root, mode 0700", done.stderr)
            self.space.path.chmod(0o755)
            shutil.chown(socket, group="adm")
            done = self.doctor(prefix=prefix)
            self.assertIn("has to join the group adm", done.stderr)
        self.assertEqual(77, done.returncode, done.stderr)
        self.assertIn("permission denied", one_line(done.stderr))

    def test_nobody_there_and_no_such_cache(self):
        done = self.doctor(api=f"unix:{self.space}/nothing.sock")
        self.assertEqual(69, done.returncode)
        self.assertIn("no sidecar answers", one_line(done.stderr))
        self.assertIn("no such socket", done.stderr)
        self.assertEqual(3, self.doctor("--cache", "other").returncode)

    def test_over_tcp_with_tls_and_a_token(self):
        port, tokens = free_port(), self.space / "tokens"
        sidecar = Sidecar(self.space, self.pki, [self.node.endpoint], name="tcp", caches=["c"], extra=[
            "--sidecar-cert-file", self.pki.certificate("node"), "--sidecar-key-file", self.pki.key("node"),
            "--sidecar-token-file", tokens, "--sidecar-prefix", "/tcp/"])
        command = sidecar.command()
        command[command.index("--sidecar-api") + 1] = f"127.0.0.1:{port}"
        process = spawn(command, sidecar.log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        flags = ["--json", "--cacert", self.pki.authority]
        api = f"https://127.0.0.1:{port}"
        environment = {"LEASEHOLD_TOKEN_FILE": str(tokens)}
        wait_until(
            lambda: self.doctor(*flags, api=api, environment=environment).stdout, "an answer over TCP", log=sidecar.log)
        # The certificate that the command presents expires soon.
        short = ["--cacert", self.pki.authority, "--cert", self.short[0], "--key", self.short[1]]
        found = self.findings(*short, api=api, environment=environment)["certificate"]
        self.assertIn(str(self.short[0]), found["text"])
        self.assertIn("expires in 9d", found["text"])
        self.assertEqual(77, self.doctor(*flags, api=api).returncode, "without the token")

    def test_a_store_that_is_away(self):
        store = Node(self.space, self.pki, name="store").start()
        sidecar = Sidecar(self.space, self.pki, [store.endpoint], name="alone", caches=["c"])
        self.addCleanup(sidecar.kill)
        sidecar.start()
        api = f"unix:{sidecar.api_path}"
        wait_until(lambda: "store" not in self.findings(api=api), "a store that answers")
        store.kill()
        found = self.findings(api=api)["store"]
        self.assertEqual("fault", found["mark"])
        self.assertIn("does not answer", found["text"])
        self.assertLess(self.seconds, patient(ANSWER_SECONDS))

    def test_top_waits_for_a_node_that_restarts(self):
        node = Node(self.space, self.pki, name="again", caches=["c:ttl=1h"], extra=["--sidecar-tail", "c=/nothing.log"])
        self.space.own(node.start())
        top = Background(self.space, "top", [
            leasehold(), "top", "--api", f"unix:{node.api_path}", "--interval", "0.1"])
        self.addCleanup(top.stop)
        wait_until(lambda: "c is not tracked: /nothing.log: the file does not exist" in top.text(), "the first look")
        node.stop()
        wait_until(lambda: "waiting: " in top.text(), "the wait", log=top.log)
        looks = top.text().count("SUBSCRIBER") + top.text().count("no subscribers")
        node.start()
        wait_until(
            lambda: top.text().count("SUBSCRIBER") + top.text().count("no subscribers") > looks, "another look",
            log=top.log)
        self.assertIsNone(top.process.poll(), tail(top.log))
        shown = run(leasehold(), "show", "--api", f"unix:{node.api_path}", "--cache", "c").stdout
        self.assertRegex(shown, r"reports +missing")
        self.assertRegex(shown, r"reports faults reason +the file does not exist")
        self.assertNotRegex(shown, "hearing|window_keys")


if __name__ == "__main__":
    unittest.main()
