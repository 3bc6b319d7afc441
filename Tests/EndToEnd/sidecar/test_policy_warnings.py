"""A policy that will not do what it seems to say gets a warning in the log and from `doctor`. Words for no value are valid."""

import signal
import unittest

from cache_servers import ShippedNode
from harness import Workspace, wait_until

DEFAULTS = {
    "silence": "off", "max-silence": "no limit", "size": "no limit", "rules": "none", "emit-rate": "no limit",
    "subscribers": "none", "unclaimed-after": "never"}


class Warnings(unittest.TestCase):
    def start(self, **settings):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        (self.space / "files").mkdir()
        self.node = ShippedNode(self.space, self.space / "files", **settings).start().wait_for_janitor()

    def notes(self):
        return " ".join(one["text"] for one in self.node.findings() if one["mark"] == "note")

    def expect(self, words):
        wait_until(lambda: words in self.node.process.text(), f"{words!r} in the log", log=self.node.log)
        self.assertIn(words, self.notes())

    def test_at_the_start_after_a_reload_and_after_set(self):
        self.start(rules=[{"prefix": "pr/", "ttl": "4h"}, {"prefix": "pr/keep/", "pin": True}])
        self.expect("the rule for pr/keep/ never applies")
        file = self.space / "node.yaml"
        file.write_text(file.read_text().replace("pr/keep/", "release/*"))
        self.node.process.signal(signal.SIGHUP)
        self.expect("covers only keys that have this star")
        self.assertEqual(0, self.node.command("set", "size=100", "rules=pr/keep/;pin|pr/;ttl=4h", "--yes").returncode)
        self.expect("size=100 has no unit")
        self.assertNotIn("the rule for", self.notes())
        self.assertEqual(0, self.node.command("set", "size=500kB", "--yes").returncode)
        self.assertNotIn("has no unit", self.notes())

    def test_the_words_of_the_table_are_accepted(self):
        self.start(**DEFAULTS, share="all keys")
        self.assertNotIn("silence", self.node.call("GET", "/v1/caches/ccache")[1]["policy"])
        self.assertNotIn("none is not connected", str(self.node.findings()))
        self.start()
        done = self.node.command("set", *(f"{name}={value}" for name, value in DEFAULTS.items() if name != "max-silence"), "--yes")
        self.assertEqual(0, done.returncode, done.stderr)
        self.assertNotIn("silence", self.node.call("GET", "/v1/caches/ccache")[1]["policy"])


if __name__ == "__main__":
    unittest.main()
