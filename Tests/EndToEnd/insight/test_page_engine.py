"""The page's view of a CI engine, in a real Chromium."""

import json
import os
import unittest

from browser import Chromium
from harness import Background, Node, Workspace, leasehold, wait_until
from page_checks import CONTRAST, CUT_OFF, OVERFLOW, Opened, texts, turn

MARKUP = "<img src=x onerror=alert(1)>"


class EngineView(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.browser = self.space.own(Chromium(self.space))
        self.node = self.space.own(Node(self.space, None, tls=False, caches=["c"]))
        self.node.start()
        self.opened = self.space.own(Opened(self.space, self.node))

    def command(self, name, *words):
        variables = os.environ | {"LEASEHOLD_API": f"unix:{self.node.api_path}"}
        return self.space.own(Background(self.space, name, [leasehold(), *words], env=variables))

    def ask(self, name, *flags):
        asking = self.command(name.replace("/", "-"), "confirm", "ask", name, *flags)
        wait_until(lambda: "Waiting" in asking.text(), "the question", log=asking.log)
        return asking

    def open(self, **options):
        page = self.browser.open(self.opened.url, **options)
        self.addCleanup(page.close)
        page.wait("document.body?.dataset.shown", "the first view")
        turn(page, "c/engine")
        return page

    def click(self, page, selector):
        box = page.value(f"document.querySelector({json.dumps(selector)}).getBoundingClientRect().toJSON()")
        for kind in ("mousePressed", "mouseReleased"):
            page.ask("Input.dispatchMouseEvent", type=kind, x=box["x"] + 5, y=box["y"] + 5, button="left", clickCount=1)

    def test_a_person_approves_one_and_watches_another_time_out(self):
        approved = self.ask("team/deploy", "--note", MARKUP)
        rejected = self.ask("wipe", "--timeout", "40m")
        late = self.ask("late", "--timeout", "1h")
        page = self.open()
        page.wait("!document.querySelector('#line-text').innerText.startsWith('Asking')", "the line that moves the buttons")
        self.assertEqual(["3 confirmations wait for a decision"], texts(page, "#engine-fact"))
        self.assertIn(MARKUP, texts(page, "#confirmations td"))
        self.click(page, "#decider")
        page.type("ada")
        self.click(page, "[aria-label='Approve team/deploy']")
        page.wait("document.querySelector('#confirmations').innerText.includes('approved')", "the outcome")
        self.assertEqual(0, approved.process.wait(20))
        self.assertIn("approved by ada", approved.text())
        self.click(page, "[aria-label='Reject wipe']")
        self.assertEqual(6, rejected.process.wait(20))
        self.node.call("PUT", "/v1/confirmations/late", {"timeout": "2s"})
        self.assertEqual(7, late.process.wait(20))
        page.wait("document.querySelector('#confirmations').innerText.includes('timed out')", "the timeout")
        self.assertEqual(["approved by ada", "rejected by ada", "timed out"], texts(page, "#confirmations td:last-child"))
        self.assertEqual([], page.exceptions + page.complaints)

    def test_it_shows_cancels_leaders_and_services_as_text_on_every_screen(self):
        self.ask("deploy-" + "x" * 200, "--note", "Deploy 1.4 to production", "--pipeline", "build-813")
        self.node.call("POST", "/v1/pipelines/build-812/cancel", {"by": MARKUP, "note": "wrong branch"})
        self.command("elect", "elect", "scheduler", MARKUP)
        self.command("register", "service", "register", "--name", "worker", "--address", "10.0.0.7:80", "--metadata", f"k={MARKUP}")
        wait_until(lambda: self.node.call("GET", "/v1/locks")[1]["locks"] and self.node.call("GET", "/v1/services")[1]["instances"],
                   "the leader and the service")
        for options in ({}, {"width": 390, "height": 844, "phone": True, "dark": True}):
            page = self.open(**options)
            for table, name in (("cancels", "build-812"), ("locks", "scheduler"), ("services", "worker")):
                self.assertRegex(" ".join(texts(page, f"#{table} td")), f"^{name} .*<img src=x")
            self.assertEqual([0, [], []], [page.value(one) for one in ("document.images.length", CUT_OFF, CONTRAST)])
            self.assertLessEqual(page.value(OVERFLOW), 0)


if __name__ == "__main__":
    unittest.main()
