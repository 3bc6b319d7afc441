"""The commands `pipeline` and `confirm`, their listings, and what a command says while it reaches nothing."""

import json
import signal
import unittest

from harness import Background, Node, Workspace, free_port, leasehold, patient, run, wait_until

ODD_TEXT = "<b>ünï</b> \"x\" \x1b[31m"


class EngineCommands(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(self.space, None, tls=False, caches=["c"]))
        self.node.start()
        self.api = f"--api=unix:{self.node.api_path}"

    def command(self, *words, code=0):
        done = run(leasehold(), *words, self.api)
        self.assertEqual(code, done.returncode, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def objects(self, *words, code=0):
        return [json.loads(line) for line in self.command(*words, "--json", code=code).splitlines()]

    def ask(self, name, *flags):
        asking = self.space.own(Background(self.space, f"ask-{name}", [leasehold(), "confirm", "ask", name, *flags, self.api]))
        wait_until(lambda: "Waiting up to" in asking.text(), "the question", log=asking.log)
        return asking

    def test_a_pipeline_is_cancelled_shown_listed_and_cleared(self):
        self.assertEqual([{"id": "a/b c", "cancelled": False}], self.objects("pipeline", "show", "a/b c"))
        self.command("pipeline", "cancel", "a/b c", "--by", "ada", "--note", ODD_TEXT)
        shown = self.objects("pipeline", "show", "a/b c", code=6)
        self.assertEqual(("ada", ODD_TEXT), (shown[0]["by"], shown[0]["note"]))
        self.assertEqual(shown, self.objects("pipeline", "ls"))
        self.assertNotIn("\x1b", self.command("pipeline", "ls") + self.command("pipeline", "show", "a/b c", code=6))
        self.command("pipeline", "clear", "a/b c")
        self.assertEqual([], self.objects("pipeline", "ls"))

    def pages(self, name, query):
        listed, after = [], ""
        while after is not None:
            page = self.node.call("GET", f"/v1/{name}?limit=2{query}{after}")[1]
            self.assertLessEqual(len(page[name]), 2)
            listed += [one["id"] for one in page[name]]
            after = f"&after={page['next']}" if "next" in page else None
        return listed

    def test_listings_have_pages(self):
        for name in "ecadb":
            self.node.call("POST", f"/v1/pipelines/{name}/cancel")
            self.node.call("PUT", f"/v1/confirmations/{name}", {"timeout": "1h"})
        self.command("confirm", "reject", "c")
        self.assertEqual(list("abcde"), self.pages("pipelines", ""))
        self.assertEqual(list("bd"), self.pages("pipelines", "&order=recent"))
        self.assertEqual(list("abcde"), self.pages("confirmations", ""))
        self.assertEqual(list("abde"), self.pages("confirmations", "&state=open"))
        self.assertEqual(list("abde"), [one["id"] for one in self.objects("confirm", "ls")])

    def test_ask_exits_by_the_outcome(self):
        approved = self.ask("yes", "--note", ODD_TEXT)
        rejected = self.ask("no")
        cancelled = self.ask("gone", "--pipeline", "p")
        self.assertEqual(ODD_TEXT, self.objects("confirm", "ls")[-1]["note"])
        self.node.kill()
        self.node.start()
        self.assertEqual(ODD_TEXT, self.objects("confirm", "approve", "yes")[0]["note"])
        self.command("confirm", "reject", "no", "--by", "ada", "--note", "not today")
        self.command("pipeline", "cancel", "p")
        self.assertEqual([0, 6, 6], [one.process.wait(20) for one in (approved, rejected, cancelled)])
        self.assertIn("no is rejected by ada: not today", rejected.text())
        self.assertEqual("timed-out", self.objects("confirm", "ask", "late", "--timeout", "1s", code=7)[0]["state"])
        self.command("confirm", "ask", "after-cancel", "--pipeline", "p", code=6)
        self.command("confirm", "approve", "late", code=1)
        self.command("confirm", "approve", "unknown", code=3)

    def test_an_approval_answers_only_its_own_question(self):
        first = self.ask("deploy", "--note", "version 1")
        self.assertIn("another note", self.command("confirm", "ask", "deploy", "--note", "version 2", code=1))
        self.assertEqual("version 1", self.objects("confirm", "ls")[0]["note"])
        self.command("confirm", "approve", "deploy")
        self.assertEqual(0, first.process.wait(20))
        self.assertIn("a new ID", self.command("confirm", "ask", "deploy", "--note", "version 1", code=1))
        self.assertIn("4096", self.command("confirm", "ask", "long", "--note", "x" * 4_097, code=64))

    def test_a_command_that_reaches_nothing_says_why_and_goes_on_when_the_node_is_there(self):
        places = {"sidecar": self.api, "etcd": f"--endpoints={self.node.endpoint}"}
        commands = {"lock": ["lock", "x"], "elect": ["elect", "y"], "register": ["service", "register", "--name=s", "--address=a"]}
        for outage in ("frozen", "dead"):
            if outage == "frozen":
                self.node.process.send_signal(signal.SIGSTOP)
            else:
                self.node.kill()
            waiting = {(name, way): self.space.own(Background(self.space, f"{outage}-{name}-{way}", [
                leasehold(), *words, place, "--", "sleep", "600" if name == "register" else "0"]))
                for name, words in commands.items() for way, place in places.items()}
            for (name, _), one in waiting.items():
                said = "not registered yet, trying again" if name == "register" else "trying again"
                wait_until(lambda one=one, said=said: said in one.text(), f"the complaint of {one.name}", 5, log=one.log)
            if outage == "frozen":
                self.node.process.send_signal(signal.SIGCONT)
            else:
                self.node.start()
            for (name, _), one in waiting.items():
                if name == "register":
                    wait_until(lambda one=one: "s is registered" in one.text(), "the registration", log=one.log)
                    one.stop()
                else:
                    self.assertEqual(0, one.process.wait(60), one.text())

    def test_a_wait_for_nothing_ends_at_its_timeout(self):
        done = run(leasehold(), "lock", "x", "--timeout", "1s", f"--api=127.0.0.1:{free_port()}", "--", "true", timeout=patient(20))
        self.assertEqual(75, done.returncode)
        self.assertIn("Connection refused", done.stderr)


if __name__ == "__main__":
    unittest.main()
