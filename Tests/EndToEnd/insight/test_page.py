"""The sidecar's page in a real Chromium: it shows what the API says, keys are text whatever they contain, nothing else is asked
or run, and many open pages cost nearly nothing."""

import base64
import json
import os
import secrets
import time
import unittest
from urllib.parse import quote

from browser import Chromium
from harness import Node, Workspace, free_port, leasehold, masked, run, wait_until
from page_checks import CONTRAST, CUT_OFF, OVERFLOW, Opened, texts, turn
from page_scene import register

WEEK = 7 * 86_400
FIRST_VIEW_SECONDS = 1
# The requests before the first view: the page, and what it asks the API. Their time is measured by the long run.
MOST_REQUESTS = 9
ODD_KEYS = [
    "<img src=x onerror=window.hacked=1><script>window.hacked=1</script>", "it's \"quoted\" $HOME `id` \\ !x", "a\nb\tc", "-x",
    "all*", "evil/\u202egpj.exe", "long/" + "x" * 1_000, "שלום/مفتاح", " "]
NOT_TEXT = b"raw/\xff\x00\xfe<b>"
# Records the time from the navigation to the first view, and the requests until then.
STOPWATCH = """new MutationObserver((_, observer) => {
  if (!document.body?.dataset.shown) return;
  window.firstView = performance.now() / 1000;
  window.requestsBefore = 1 + performance.getEntriesByType('resource').length;
  observer.disconnect();
}).observe(document, { subtree: true, childList: true, attributes: true });"""
# A page asks at once when it becomes visible.
ASK_NOW = "document.dispatchEvent(new Event('visibilitychange'))"


class Views(unittest.TestCase):
    """All views, by `leasehold open`."""

    ENTRIES = 3_000

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.browser = cls.space.own(Chromium(cls.space))
        cls.node = cls.space.own(Node(cls.space, None, tls=False, caches=["c:ttl=7d,jitter=0,size=high=80GiB", "fresh:ttl=7d"]))
        cls.node.start()
        register(cls.node, "c", [
            {"key": f"{'ac' if number % 3 else 'cas'}/{number:06x}", "size": 1 + number * 1_000, "idle": number * 200}
            for number in range(cls.ENTRIES)])
        # These go first.
        register(cls.node, "c", [{"key": key, "size": 5, "idle": WEEK - 3_600 - place} for place, key in enumerate(ODD_KEYS)])
        status, answer = cls.node.call("PUT", "/v1/caches/c/entries/?key64=" + cls.key64(), '{"size":5,"idle":600000}')
        if status not in (200, 201):
            raise AssertionError(f"{status} {answer}")
        cls.subscriber = cls.node.subscribe("remover")
        cls.space.own(cls.subscriber)
        cls.subscriber.expect("hello")
        cls.node.call("DELETE", "/v1/caches/c/entries/ac/000001")
        cls.subscriber.expect("evict", key="ac/000001")
        cls.opened = cls.space.own(Opened(cls.space, cls.node))

    @staticmethod
    def key64():
        return base64.urlsafe_b64encode(NOT_TEXT).decode().rstrip("=")

    def open(self, view=None, **options):
        """Opens a page at a view, and checks at the end of the test that it asked nobody else and complained about nothing."""
        page = self.browser.open(self.opened.url, script=STOPWATCH, **options)
        self.addCleanup(page.close)
        self.addCleanup(self.check, page)
        page.wait("document.body?.dataset.shown", "the first view")
        if view:
            self.turn(page, view)
        return page

    def turn(self, page, view, cache="c"):
        turn(page, f"{cache}/{view}")

    def check(self, page):
        own = self.opened.url.split("#")[0]
        self.assertEqual([], [url for url in page.requests if not url.startswith((own, "data:"))])
        self.assertEqual([], page.exceptions + page.complaints)

    def api(self, path):
        status, answer = self.node.call("GET", path)
        self.assertEqual(status, 200, answer)
        return answer

    def test_forecast(self):
        wait_until(lambda: self.api("/v1/caches/c/future")["state"] == "counted", "the count")
        page = self.open("forecast")
        self.assertLessEqual(page.value("window.requestsBefore"), MOST_REQUESTS)
        page.value("document.querySelector('#next-all').click()")

        def is_the_same():
            """The bins move with time, so both must be of the same moment. The page asks again after some seconds."""
            future = self.api(f"/v1/caches/c/future?zone={time.localtime().tm_gmtoff // 60}")
            expected = [bin["entries"] for bin in future["bins"]]
            self.assertEqual(sum(expected) + future["later"]["entries"], future["live"]["entries"])
            shown = [int(text.replace(",", "")) for text in texts(page, "#bins td:nth-child(3)")]
            return shown[:len(expected)] == expected and len(texts(page, "#next tr")) == len(future["next"])

        wait_until(is_the_same, "the API's figures on the page")
        self.assertIn("size limit at 80.0 GiB", " ".join(texts(page, "#forecast-chart text")))
        # The slider, by keyboard: with a shorter TTL a part would have gone.
        page.value("document.querySelector('#ttl').focus()")
        page.press("ArrowLeft")
        page.wait("document.querySelector('#ttl-effect').innerText.includes('would have expired already')", "the slider's effect")

    def test_keys_are_text_and_their_commands_pin_them(self):
        page = self.open("forecast", width=360, phone=True)
        links = texts(page, "#next a.key")
        self.assertIn(ODD_KEYS[0], links)
        self.assertIn(ODD_KEYS[6], links)
        self.assertIn("raw/FF00FE<b>", links)
        self.assertIn("evil/U+202Egpj.exe", links)
        self.assertEqual(page.value("window.hacked ?? document.querySelectorAll('main img, main b, main script').length"), 0)
        self.assertLessEqual(page.value(OVERFLOW), 0)
        self.assertEqual([], page.value(CUT_OFF))

        commands = []
        for target in page.value("Array.from(document.querySelectorAll('#next a.key'), (key) => key.hash.slice(2))"):
            turn(page, target, "why")
            self.assertEqual([], page.value(CUT_OFF))
            commands += texts(page, "#why-command code")
        folder = self.space / "bin"
        folder.mkdir(exist_ok=True)
        (folder / "leasehold").unlink(missing_ok=True)
        (folder / "leasehold").symlink_to(leasehold())
        for command in commands:
            result = run("bash", "-c", command, environment={"PATH": f"{folder}:{os.environ['PATH']}"})
            self.assertEqual(result.returncode, 0, (command, result.stderr))
        pins = self.api("/v1/caches/c/pins")["pins"]
        self.assertEqual({pin.get("key") or pin["key64"] for pin in pins}, {*ODD_KEYS, self.key64()})

    def test_advice_evictions_health_and_store(self):
        # This note comes some seconds after the start. It reaches the page later than `doctor`, because pages share an answer.
        wait_until(lambda: "no subscriber reports a disk" in str(self.api("/v1/findings")), "the note about the disk")
        page = self.open("advice")
        # Both name the time of observation, which goes on.
        texts_of_advice = texts(page, "#advice-fact")[0], self.api("/v1/caches/c/advice")["text"]
        self.assertEqual(*(masked(text, (r"hits in .*?\. A", "hits in TIME. A")) for text in texts_of_advice))
        self.turn(page, "evictions")
        self.assertEqual(texts(page, "#subscribers td:first-child"), ["remover"])
        self.assertIn("1 eviction waits for remover", page.text("#evictions-fact"))
        self.assertIn("ac/000001", texts(page, "#evicted a.key"))
        self.turn(page, "health")
        doctor = run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}", "--json")
        findings = json.loads(doctor.stdout)["findings"]
        shown = {"hearing": "reports", "janitor": "subscriber", "sweeps": "bulk reads"}
        topics = [shown.get(finding["topic"], finding["topic"]) for finding in findings]
        self.assertCountEqual(texts(page, "#findings td:nth-child(3)"), topics)
        self.turn(page, "store")
        self.assertIn(self.node.name, page.text("#members"))

    def test_addresses_lead_to_their_views(self):
        page = self.open()
        for fragment, view in (("/store", "store"), ("c", "forecast"), ("c/why/a", "why"), ("c/why64/_w", "why")):
            turn(page, fragment, view)

    def test_why(self):
        page = self.open()
        page.value("document.querySelector('#key').focus()")
        page.type("ac/000001")
        page.press("Enter")
        page.wait("document.body.dataset.shown === 'why'", "the answer")
        story = self.api("/v1/caches/c/why/" + quote("ac/000001"))["text"]
        self.assertEqual(texts(page, "#why-story li")[0], story[0])

    def test_the_box_finds_a_url_in_another_cache(self):
        page = self.open()
        self.turn(page, "forecast", "fresh")
        page.value("document.querySelector('#key').focus()")
        page.type("http://host:8080/cache/ac/000001")
        page.press("Enter")
        page.wait("document.body.dataset.shown === 'why'", "the answer")
        self.assertEqual(["c", "ac/000001"], [page.value("document.querySelector('#cache').value"), page.text("#why-key")])

    def test_a_new_user_gets_the_one_command(self):
        page = self.open()
        self.turn(page, "forecast", "fresh")
        page.wait("document.querySelectorAll('#notice .command').length", "the command")
        self.assertIn(f"leasehold import --cache fresh --api unix:{self.node.api_path} --root", page.text("#notice code"))

    def test_open_serves_only_its_own_page(self):
        address, token = self.opened.url.split("#token=")

        def ask(*headers, path="v1/caches", method="GET"):
            arguments = [part for header in headers for part in ("-H", header)]
            return run("curl", "-s", "-m", "100", "-o", self.space / "answer", "-w", "%{http_code}", "-X", method, *arguments,
                       f"{address}{path}").stdout

        bearer = f"Authorization: Bearer {token}"
        self.assertEqual(ask(bearer), "200")
        self.assertEqual(ask(), "403")
        self.assertEqual(ask(f"{bearer}x"), "403")
        self.assertEqual(ask(bearer, "Origin: http://evil.example"), "403")
        self.assertEqual(ask(bearer, "Host: evil.example", "Accept-Language: en"), "403")
        self.assertEqual(ask(bearer, path="v1/caches/c", method="PUT"), "405")
        self.assertEqual(ask(bearer, path="v1/events?name=x"), "404")


class Doors(unittest.TestCase):
    """The API on TCP, with tokens."""

    def test_the_page_asks_for_a_token_and_says_when_nobody_answers(self):
        space = Workspace()
        self.addCleanup(space.close)
        browser = space.own(Chromium(space))
        port, token = free_port(), secrets.token_hex(16)
        (space / "tokens").write_text(f"{token}\n")
        node = Node(space, None, tls=False)
        node.extra = ["--cache", "c:ttl=1h", "--sidecar-api", f"127.0.0.1:{port}", "--sidecar-token-file", space / "tokens"]
        space.own(node.start())
        page = browser.open(f"http://127.0.0.1:{port}/")
        page.wait("document.activeElement?.id === 'token'", "the question for a token")
        page.type(token)
        page.press("Enter")
        page.wait("document.body.dataset.shown", "the first view")
        node.stop()
        page.value(ASK_NOW)
        page.wait("document.querySelector('#line').textContent.includes('does not answer')", "the page's complaint")
        node.start()
        page.value(ASK_NOW)
        page.wait("!document.body.dataset.trouble", "the page's recovery", 30)

    def test_the_nodes_own_page_leads_to_the_store(self):
        space = Workspace()
        self.addCleanup(space.close)
        browser = space.own(Chromium(space))
        metrics, port = free_port(), free_port()
        node = space.own(Node(space, None, tls=False, extra=[
            "--listen-metrics-urls", f"http://127.0.0.1:{metrics}", "--cache", "c:ttl=1h", "--sidecar-api", f"127.0.0.1:{port}"]))
        node.start()
        for host, dark in (("127.0.0.1", True), ("localhost", False)):
            with self.subTest(host):
                page = browser.open(f"http://{host}:{metrics}/", width=360, phone=True, dark=dark)
                page.wait("document.querySelectorAll('a[href*=store]').length", "the link to the store")
                self.assertLessEqual(page.value(OVERFLOW), 0)
                self.assertEqual([], page.value(CONTRAST))
                page.follow("a[href*=store]")
                page.wait("document.body?.dataset.shown === 'store'", "the view of the store")
                self.assertIn(node.name, page.text("#members"))
                self.assertEqual([], page.exceptions + page.complaints)


@unittest.skipUnless("SOAK" in os.environ, "a long run")
class Million(unittest.TestCase):
    """A cache of a million entries: the first view within a second, and ten open pages for less than 1 % of a processor."""

    ENTRIES, BATCH, PAGES, SECONDS, MOST_SHARE = 1_000_000, 10_000, 10, 60, 0.01

    def test_first_view_and_costs(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, tls=False, caches=["c:ttl=7d"]).start())
        for start in range(0, self.ENTRIES, self.BATCH):
            register(node, "c", [
                {"key": f"ac/{number:08x}", "size": number, "idle": number * 0.6} for number in range(start, start + self.BATCH)])
        node.stop()
        port = free_port()
        node.extra, node.caches = ["--cache", "c:ttl=7d", "--sidecar-api", f"127.0.0.1:{port}"], []
        node.start()
        browser = space.own(Chromium(space))
        first = browser.open(f"http://127.0.0.1:{port}/", script=STOPWATCH)
        first.wait("document.body?.dataset.shown", "the first view")
        self.assertLess(first.value("window.firstView"), FIRST_VIEW_SECONDS)
        first.close()
        # After its start, the node counts the cache.
        wait_until(lambda: self.idle_share(node, 5) < self.MOST_SHARE, "quiet after the start", 120)
        share_before = self.idle_share(node)
        pages = [browser.open(f"http://127.0.0.1:{port}/") for _ in range(self.PAGES)]
        for page in pages:
            page.wait("document.body?.dataset.shown", "the view")
        asked = [len(page.requests) for page in pages]
        share = self.idle_share(node) - share_before
        for page, before in zip(pages, asked):
            self.assertTrue(page.value("document.visibilityState === 'visible'"))
            self.assertGreater(len(page.requests), before + self.SECONDS / 10, "the page goes on asking")
        print(f"{self.PAGES} pages cost {share:.2%} of a processor")
        self.assertLess(share, self.MOST_SHARE)

    def idle_share(self, node, seconds=SECONDS):
        """The processor time that the node uses in a while, as a share of one processor."""
        def used():
            fields = open(f"/proc/{node.process.pid}/stat").read().rpartition(")")[2].split()
            return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

        before, begun = used(), time.monotonic()
        time.sleep(seconds)
        return (used() - before) / (time.monotonic() - begun)


if __name__ == "__main__":
    unittest.main()
