"""The page's view of a CI engine, in a real Chromium."""

import base64
import json
import os
import pwd
import unittest

from browser import Chromium
from harness import Background, Nginx, Node, Workspace, free_port, leasehold, run, wait_until
from page_checks import CONTRAST, CUT_OFF, OVERFLOW, Opened, texts, turn
from task_pages import blocks, filled

MARKUP = "<img src=x onerror=alert(1)>"
PHONE = {"width": 390, "height": 844, "phone": True}
PLAN = "\n".join(["Deploy 4.2 to production:", *(f"  ~ update web-{number}" for number in range(8)), MARKUP])
USER = f"user {pwd.getpwuid(os.geteuid()).pw_name}"


class Proxy(Nginx):
    def configuration(self, locations):
        return f"server {{ listen 127.0.0.1:{self.port}; location = /healthz {{ return 204; }}\n{locations}\n}}"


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

    def follow_link(self, url, **headers):
        """Taps a link in a message on another site."""
        page = self.browser.open(f"data:text/html,<a href='{url.replace('#', '%23')}'>link</a>", **PHONE)
        page.ask("Network.setExtraHTTPHeaders", headers=headers)
        self.addCleanup(page.close)
        page.wait("document.readyState === 'complete' && document.links.length", "the message")
        page.follow("a")
        page.wait("document.body?.dataset.shown && !document.querySelector('#line-text').innerText.startsWith('Asking')",
                  "the page")
        return page

    def box(self, page, selector):
        return page.value(f"document.querySelector({json.dumps(selector)}).getBoundingClientRect().toJSON()")

    def click(self, page, selector):
        box = self.box(page, selector)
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
        self.assertEqual(["approved by ada", "rejected by ada", "timed out"], texts(page, "#confirmations .outcome"))
        self.assertEqual([], page.exceptions + page.complaints)

    def test_a_person_follows_a_link_on_a_phone_and_the_record_outlasts_a_restart(self):
        self.ask("another")
        asking = self.ask("team/deploy", "--note", PLAN, "--pipeline", "build-813")
        page = self.follow_link(f"{self.opened.url}&confirm=team/deploy")
        self.assertEqual([PLAN], texts(page, "#confirmations .question"))
        self.assertEqual(PLAN, page.text("#confirmations .lines"))
        self.assertEqual("(2) Leasehold", page.value("document.title"))
        findings = self.node.call("GET", "/v1/findings")[1]["findings"]
        self.assertEqual({"c"}, {one.get("cache") for one in findings if one["mark"] == "fault"})
        self.assertEqual("note", page.value("document.querySelector('#line').className"))
        approve, reject = self.box(page, ".approve"), self.box(page, ".reject")
        self.assertGreaterEqual(min(approve["height"], reject["left"] - approve["right"]), 44)
        self.assertLess(approve["bottom"], PHONE["height"])
        self.assertEqual([0, [], []], [page.value(one) for one in ("document.images.length", CUT_OFF, CONTRAST)])
        self.click(page, ".reject")
        self.assertEqual("decider", page.value("document.activeElement.id"), "a decision needs a name")
        page.type("<b>ada")
        self.click(page, ".approve")
        self.assertEqual(0, asking.process.wait(60))
        self.node.kill()
        self.node.start()
        listed = run(leasehold(), "confirm", "ls", "--all", f"--api=unix:{self.node.api_path}").stdout
        self.assertRegex(listed, f"team/deploy +approved .* <b>ada +{USER} .*Deploy 4.2")
        page = self.follow_link(self.opened.url)
        self.assertEqual([PLAN, "approved by <b>ada", f"sent by {USER}"],
                         texts(page, "#decisions :is(.question, .outcome, .caller)"))
        self.assertEqual("<b>ada", page.value("document.querySelector('#decider').value"))
        turn(page, "c/store")
        self.ask("third")
        page.wait("document.title.startsWith('(2)') && document.querySelector('#waiting').innerText === '2'", "the count")

    def test_the_proxy_of_the_manual_passes_only_the_decisions_of_its_own_page(self):
        (add_user,), (locations,) = blocks("docs/security.md", "Behind a reverse proxy")
        passwords = {"/etc/nginx/leasehold-page.passwords": self.space / "passwords"}
        run("bash", "-ec", filled(add_user, passwords | {"sudo usermod": "true", "sudo ": "", "passwd -6": "passwd -6 secret"}))
        # The site around it may let its own network in without a login.
        site = "satisfy any; allow 127.0.0.1;\n"
        proxy = Proxy(self.space, site + filled(locations, passwords | {"/run/leasehold/api.sock": self.node.api_path}))
        url = f"http://127.0.0.1:{proxy.port}/leasehold/"

        def status(path, *flags, site="same-origin"):
            return run("curl", "-so", "/dev/null", "-w", "%{http_code}", "-H", f"Sec-Fetch-Site: {site}", *flags, url + path).stdout

        page = self.follow_link(f"{url}#confirm=team/deploy", Authorization=f"Basic {base64.b64encode(b'ada:secret').decode()}")
        self.assertIn("not open yet", page.text("#engine-fact"))
        asking = self.ask("team/deploy")
        for site, path in (("cross-site", "confirmations/team%2Fdeploy/reject"), ("same-origin", "pipelines/p/cancel"),
                           ("same-origin", "pipelines/x%2F..%2F..%2Fconfirmations%2Fp/cancel")):
            self.assertEqual("403", status(f"v1/{path}", "-d", "", "-u", "ada:secret", site=site))
        self.assertEqual("403", status("v1/events?name=me&limit=1", "-u", "ada:secret"))
        for login in ([], ["-u", "ada:wrong"]):
            for path in ("", "v1/caches", "v1/confirmations", "v1/confirmations/team%2Fdeploy"):
                self.assertEqual("401", status(path, *login), path)
            for verdict in ("approve", "reject"):
                self.assertEqual("401", status(f"v1/confirmations/team%2Fdeploy/{verdict}", "-d", '{"by":"x"}', *login))
        self.assertEqual("open", self.node.call("GET", "/v1/confirmations/team%2Fdeploy")[1]["state"])
        page.wait("!!document.querySelector('.approve')", "the question")
        self.click(page, "#decider")
        page.type("ada")
        self.click(page, ".approve")
        self.assertEqual(0, asking.process.wait(60))

    def test_a_cache_without_a_folder_has_no_disk_and_the_search_takes_a_prefix(self):
        self.node.call("POST", "/v1/caches/c/hits", ["pr/44/x"])
        page = self.open()
        self.assertNotIn("Disk", page.text("nav"))
        self.click(page, "#key")
        page.type("pr/44")
        page.press("Enter")
        page.wait("document.querySelector('#why-story').innerText === 'pr/44/x'", "the keys with that prefix")

    def test_a_node_without_a_cache_has_the_views_that_need_none(self):
        port = free_port()
        node = Node(self.space, None, tls=False, name="bare")
        node.extra = ["--sidecar-api", f"127.0.0.1:{port}"]
        self.space.own(node.start())
        wait_until(lambda: run("curl", "-fs", f"http://127.0.0.1:{port}/health").returncode == 0, "the API", log=node.log)
        page = self.follow_link(f"http://127.0.0.1:{port}/")
        self.assertEqual("engine", page.value("document.body.dataset.shown"))
        self.assertEqual(["CI engine", "Health", "Store"], page.text("nav").splitlines())
        for view in ("health", "store"):
            turn(page, f"/{view}")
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
