"""A cache without any reports of use: its owner is warned before an entry is lost, and `silence` keeps its entries."""

import unittest

from folder_site import Folder
from harness import PKI, Node, Workspace, wait_until

TTL = 20
POLICY = f"ttl={TTL}s,window=1s,jitter=0"
WARNING = "nobody has reported any use of a cache for long"


class QuietCache(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(
            self.space, PKI(self.space / "pki"), tls=False,
            caches=[f"fading:{POLICY}", f"kept:{POLICY},silence=5s", f"empty:{POLICY}", f"changed:{POLICY}"]).start())

    def quiet(self, cache):
        return self.node.call("GET", f"/v1/caches/{cache}")[1]["hearing"].get("quiet")

    def state(self, cache):
        entry = self.node.entry(cache, "blob")
        return entry and entry["state"]

    def test_a_warning_comes_before_the_loss_and_the_setting_prevents_it(self):
        for cache in ("fading", "kept", "changed"):
            self.assertEqual(201, self.node.call("PUT", f"/v1/caches/{cache}/entries/blob", {"size": 5})[0])
        for cache in ("fading", "changed"):
            wait_until(lambda: self.quiet(cache), f"a warning for {cache}", 2 * TTL)
            self.assertEqual("live", self.state(cache), "the warning comes too late")
        warning = self.quiet("changed")
        self.assertEqual(("silence=10s", 1, 5), (warning["setting"], warning["entries"], warning["bytes"]))
        self.assertEqual(warning["first_loss"], warning["empty"])
        name, value = warning["setting"].split("=")
        self.assertEqual(200, self.node.call("PUT", "/v1/caches/changed", {name: value})[0])
        wait_until(lambda: self.state("fading") != "live", "the loss that was warned of", 3 * TTL)
        # Their leases end at about the same time.
        wait_until(lambda: not self.quiet("changed"), "an end of the warning")
        for cache in ("kept", "changed"):
            self.assertEqual(("live", None), (self.state(cache), self.quiet(cache)), cache)
        self.assertIsNone(self.quiet("empty"))
        lines = [line for line in self.node.log.read_text().splitlines() if WARNING in line]
        self.assertEqual(["changed", "fading"], sorted(
            word.removeprefix("cache=") for line in lines for word in line.split() if word.startswith("cache=")))


class IdleFolder(Folder):
    def test_a_watch_sees_the_uses_itself_and_does_not_ask_for_a_repair(self):
        self.write(["idle"])
        watch = self.watch(ttl="10s")
        self.read("idle")
        self.wait_gone(["idle"], 60)
        self.assertNotIn(WARNING, watch.text())
        self.assertNotIn("✗", self.command("doctor"))


if __name__ == "__main__":
    unittest.main()
