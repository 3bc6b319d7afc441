"""What an operator sees on the page of a sidecar that has run for weeks: all caches, their history, a fault, and nothing that is
cut off."""

import os
import re
import unittest

from browser import Chromium
from harness import Workspace, leasehold, run, wait_until
from page_checks import CONTRAST, CUT_OFF, OVERFLOW, Opened, texts, turn
from page_scene import GIB, PAST_DAYS, Scene

VIEWS = ["ccache/caches", "ccache/forecast", "bazel/forecast", "ccache/history", "ci/history", "ccache/advice", "ccache/evictions",
         "ccache/health", "ccache/store"]
PHONE = {"width": 390, "height": 844, "phone": True}
# The middles of the columns of entries, and of the names below them.
MIDDLES = """['rect.goes', 'text.name'].map((kind) => Array.from(document.querySelectorAll(`#forecast-chart ${kind}`), (one) => {
  const box = one.getBBox();
  return box.x + box.width / 2;
}))"""


class Glance(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.browser = cls.space.own(Chromium(cls.space))
        cls.scene = Scene(cls.space)
        cls.node = cls.scene.node
        cls.opened = cls.space.own(Opened(cls.space, cls.node))

    def open(self, fragment=None, **options):
        page = self.browser.open(self.opened.url, **options)
        self.addCleanup(page.close)
        self.addCleanup(lambda: self.assertEqual([], page.exceptions + page.complaints))
        page.wait("document.body?.dataset.shown", "the first view")
        if fragment:
            turn(page, fragment)
        return page

    def days(self, cache):
        return self.node.call("GET", f"/v1/caches/{cache}/history")[1]["days"]

    def is_shown(self, page, selector):
        return page.value(f"document.querySelector('{selector}').checkVisibility()")

    def test_the_first_view_has_all_caches(self):
        page = self.open()
        self.assertRegex(texts(page, "#caches-fact")[0], r"^3 caches hold \d+\.\d GiB in 2,587 entries$")
        self.assertEqual(texts(page, "#cache-rows a.cache"), ["bazel", "ccache", "ci"])
        self.assertEqual(texts(page, "#cache-rows td:nth-child(3)"), ["500", "1,988", "99"])
        self.assertEqual(texts(page, "#cache-rows td:nth-child(5)")[2], "101 entries")
        self.assertRegex(" ".join(texts(page, "#cache-rows td:nth-child(6)")), r"^– \d\d % –$", "a hit rate only with misses")

    def test_the_history_has_size_freed_bytes_and_hit_rate(self):
        page = self.open("ccache/history")
        days = self.days("ccache")
        freed, hits, misses = (sum(map(part, days)) for part in (
            lambda day: day["freed"]["bytes"], lambda day: day["hits"], lambda day: day["misses"]))
        self.assertIn(f"holds {days[-1]['live']['bytes'] / GIB:.1f} GiB", texts(page, "#history-fact")[0])
        self.assertIn(f": {freed / GIB:.1f} GiB in", texts(page, "#freed-title")[0])
        self.assertIn(f": {hits / (hits + misses) * 100:.0f} %", texts(page, "#rate-title")[0])
        for chart in ("size", "freed", "rate"):
            self.assertGreater(len(texts(page, f"#{chart}-chart rect")), PAST_DAYS)
        turn(page, "bazel/history")
        self.assertEqual(page.text("#rate-title"), "The hit rate is not known")
        self.assertFalse(self.is_shown(page, "#rate-chart"))

    def test_the_sliders_command_sets_its_ttl(self):
        page = self.open("bazel/forecast")
        page.value("document.querySelector('#ttl').focus()")
        page.press("ArrowRight")
        page.wait("document.querySelector('#ttl-text').innerText === '21 days'", "the next stop of the slider")
        command = texts(page, "#ttl-command code")[0]
        self.assertEqual(command, f"leasehold set ttl=21d --cache bazel --api unix:{self.node.api_path}")
        result = run(leasehold(), *command.split()[1:])
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertEqual(self.node.call("GET", "/v1/caches/bazel")[1]["policy"]["ttl"], "21d")

    def test_a_forecast_of_digests_is_short_and_has_no_prefixes(self):
        page = self.open("ccache/forecast")
        self.assertFalse(self.is_shown(page, "#prefixes-part"))
        self.assertEqual(*(page.value(f"document.querySelector('{one}').clientWidth") for one in ("#forecast-chart", "main")))
        self.assertEqual(len(texts(page, "#next tr")), 10)
        self.assertNotIn("leasehold pin", page.text())
        self.assertLess(page.value("document.body.scrollHeight"), 1_500)
        turn(page, "bazel/forecast")
        self.assertEqual(texts(page, "#prefixes .key"), ["cas/", "ac/"])

    def test_labels_belong_to_their_bars_and_curves(self):
        page = self.open("ccache/forecast")
        steps = texts(page, "#forecast-chart .step")
        self.assertTrue(steps and all(step.startswith("−") for step in steps), steps)
        columns, names = page.value(MIDDLES)
        self.assertGreater(len(names), 5)
        for name in names:
            self.assertLess(min(abs(name - column) for column in columns), 2)
        turn(page, "ccache/advice")
        self.assertEqual(texts(page, "#ages-part .legend span")[:2], ["hits", "evictions"])
        self.assertFalse({"hits", "evictions"} & set(texts(page, "#ages-chart text")))

    def test_the_last_evictions_are_those_of_the_chosen_cache(self):
        page = self.open("ccache/evictions", **PHONE)
        page.value("document.querySelector('#evicted-all').click()")
        self.assertEqual(page.text("#evicted-title"), "Last evictions of ccache")
        self.assertCountEqual(texts(page, "#evicted a.key"), self.scene.keys["ccache"][:12])

    def test_no_view_is_cut_off_or_hard_to_read(self):
        looks = [{**PHONE, "width": 360, "dark": True}, {}]
        if "SOAK" in os.environ:
            looks += [PHONE, {"dark": True}, {"width": 660}, {"width": 920}]
        for options in looks:
            page = self.open(**options)
            page.value("document.querySelectorAll('details').forEach((part) => { part.open = true; })")
            for view in VIEWS:
                with self.subTest(view, **options):
                    turn(page, view)
                    self.check_layout(page)
                    self.assertEqual([], re.findall(r"(?i)\b(?:horizon|owe[ds]|regrets?|floor|which is)\b", page.text()))
            self.assertGreater(len(texts(page, "#options tr")), 3, "the table of other TTLs was looked at")

    def check_layout(self, page):
        self.assertLessEqual(page.value(OVERFLOW), 0)
        self.assertEqual([], page.value(CUT_OFF))
        self.assertEqual([], page.value(CONTRAST))

    def test_when_a_janitor_is_gone_the_page_is_red(self):
        self.scene.janitors["ccache"].close()

        def first_fault():
            findings = self.node.call("GET", "/v1/findings")[1]["findings"]
            return [(finding.get("cache"), finding["topic"]) for finding in findings if finding["mark"] == "fault"][:1]

        wait_until(lambda: first_fault() == [("ccache", "janitor")], "the fault")
        for options in ({**PHONE, "dark": True}, {}):
            page = self.open("ccache/caches", **options)
            page.wait("document.title.startsWith('✗')", "the sign in the title")
            self.assertIn("janitor-ccache is not connected", page.text("#line"))
            red, green, blue = map(int, re.findall(r"\d+", page.value(
                "getComputedStyle(document.querySelector('#line')).backgroundColor")))
            self.assertGreater(red, 3 * max(green, blue))
            self.assertGreater(page.value("document.querySelector('#line').clientHeight"), 70)
            self.assertIn("not connected", texts(page, "#cache-rows tr")[1])
            self.check_layout(page)
        turn(page, "ccache/evictions")
        self.assertIn("not connected", page.text("#evictions-fact"))
        page.value("document.querySelector('#line-more').click()")
        page.wait("document.body.dataset.shown === 'health'", "the view of the checks")
        self.assertIn("start it again", texts(page, "#findings tr")[0])
        self.check_layout(page)


if __name__ == "__main__":
    unittest.main()
