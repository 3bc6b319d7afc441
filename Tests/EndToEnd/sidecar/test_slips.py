"""Nothing large goes by a slip, a pin wins, and the commands find what a user means."""

import gzip
import json
import unittest

from cache_servers import ShippedNginx, ShippedNode
from folder_site import Folder, names, needs_root
from harness import Node, Workspace, leasehold, run, total, wait_until
from terminal import at_terminal

MB = 1_000_000


class OfAServer(unittest.TestCase):
    """A cache without a folder, whose subscriber is away."""

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        caches = ["c:ttl=1h,jitter=0,subscribers=mine", "other"]
        self.node = self.space.own(Node(self.space, None, tls=False, caches=caches).start())

    def words(self, *arguments):
        return [leasehold(), *arguments, "--api", f"unix:{self.node.api_path}", "--cache", "c"]

    def command(self, *arguments, code=0):
        done = run(*self.words(*arguments), input="")
        self.assertEqual(code, done.returncode, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def register(self, keys, **fields):
        self.assertEqual(200, self.node.call("POST", "/v1/caches/c/entries", [{"key": key, **fields} for key in keys])[0])
        return keys

    def keys(self, state):
        return set(self.node.entries("c", state))

    def wait_evicting(self, count):
        wait_until(lambda: len(self.keys("evicting")) == count, lambda: f"{count} evictions, not {self.keys('evicting')}")


class Sizes(OfAServer):
    def test_a_terminal_is_asked_and_a_script_is_told(self):
        self.register(names("k", 10), size=MB)
        code, said = at_terminal(self.words("set", "size=500"), "n")
        self.assertEqual(1, code, said)
        self.assertRegex(said, r"(?s)evicts 10 entries.*\[y/N\].*nothing was changed")
        self.assertEqual({}, self.node.call("GET", "/v1/caches/c")[1]["overrides"])
        self.assertIn("means 500 bytes", said)
        self.assertEqual((0, "c: size=20MB applies to all entries\n"), at_terminal(self.words("set", "size=20MB"), "n"))
        self.assertIn("evicts 3 entries", self.command("set", "size=8MB"))
        self.wait_evicting(3)
        self.assertEqual(0, at_terminal(self.words("set", "size=4MB"), "y")[0])
        self.wait_evicting(7)

    def test_check_config_warns_of_a_tiny_size_without_a_unit(self):
        for size, warns in (("500", True), ("{high: 1GB, free: 20}", True), ("500B", False), ("1000000000", False)):
            (self.space / "node.yaml").write_text(f"sidecar:\n  caches:\n    c:\n      size: {size}\n")
            done = run(leasehold(), "check-config", self.space / "node.yaml")
            self.assertEqual((0, warns), (done.returncode, "has no unit" in done.stdout), done.stdout)


class Pins(OfAServer):
    def test_a_pin_cancels_evictions_for_age_with_what_the_entries_refer_to(self):
        self.register(["part", "other", "gcc/1", "gcc/2"], ttl="1s")
        self.register(["one"], ttl="1s", refs=["part"])
        self.wait_evicting(5)
        self.assertEqual(
            "pinned\npinned\none covers 1 entry now\ngcc/* covers 2 entries now\n", self.command("pin", "one", "gcc/*"))
        self.assertEqual({"other"}, self.keys("evicting"))
        self.assertEqual(["other"], [line.split()[-1] for line in self.command("dry-run").splitlines() if " expired " in line])
        self.assertIn("pinned", self.command("why", "gcc/1").lower())
        self.assertEqual("live", json.loads(self.command("why", "one", "--json"))["state"])

    def test_a_pin_or_a_rule_cancels_evictions_for_size(self):
        self.register(["a", "b"], size=MB)
        self.command("set", "size=1kB")
        self.wait_evicting(2)
        self.command("pin", "a")
        self.assertEqual({"a"}, self.keys("live"))
        self.assertEqual(200, self.node.call("PUT", "/v1/caches/c", {"size": "1kB", "rules": [{"prefix": "b", "pin": True}]})[0])
        self.assertEqual({"a", "b"}, self.keys("live"))

    def test_pin_says_when_it_is_too_late(self):
        quick = self.space.own(self.node.subscribe("quick", cache="c"))
        quick.expect("hello")
        self.command("evict", *self.register(["gcc/1", "gone"]))
        quick.expect("evict", seq=2)
        quick.send("ack 1 2 gone")
        quick.expect("ok", op="ack")
        self.assertIn("gcc/1 is being deleted already", self.command("pin", "gcc/1", code=4))
        self.assertIn("such as gcc/1", self.command("pin", "gcc/*", code=4))
        subscriber = self.node.subscribe("mine")
        self.addCleanup(subscriber.close)
        subscriber.send("ack 1 2")
        self.wait_evicting(0)
        self.assertIn("gone was deleted already", self.command("pin", "gone"))
        self.assertRegex(self.command("pin", "future"), r"^pinned\nWarning: future covers 0 entries now.*\n$")


class Prefixes(OfAServer):
    def test_evict_takes_a_prefix_and_spares_pins(self):
        self.register(["gcc/1", "gcc/2", "gcc/3", "gccx", "star*", "starry"], size=1_000)
        self.command("pin", "gcc/3")
        code, said = at_terminal(self.words("evict", "gcc/*"), "n")
        self.assertEqual((1, set()), (code, self.keys("evicting")))
        self.assertRegex(said, r"(?s)has 2 entries.*\[y/N\]")
        self.assertIn("evicting gcc/1\nevicting gcc/2\n", self.command("evict", "gcc/*"))
        self.command("evict", "star*")
        self.command("evict", "--exact", "gcc*", code=3)
        self.command("evict", "clang/*", code=3)
        self.assertEqual({"gcc/3", "gccx", "starry"}, self.keys("live"))


class BuildLogs(OfAServer):
    def test_why_finds_present_and_past_entries_by_a_url_or_a_digest(self):
        sha, other, base32, nix = "a1" * 32, "b2" * 32, "60ccgd1fkv3lt026gd7ivsdmrarh98noa", "0d71ygfwbmy1xjlbj1v027dfmy9cqavy"
        meant = {
            "http://cache.example:8080/cache/ab/c%20d?x=1": "ab/c d", base32: f"60/{base32[2:]}", f"{sha}/142": f"team/cas/{sha}",
            other: f"b/2/b/{other}", f"/nix/store/{nix}-libffi-3.3": f"nix/{nix}.narinfo", "c3" * 16: "c3" * 16}
        self.register([*meant.values(), "team/ac/stays", "nix/nar/stays"])
        subscriber = self.node.subscribe("mine")
        self.addCleanup(subscriber.close)
        for state in ("live", "gone"):
            for name, key in meant.items():
                words = self.words("why", name, "--json")
                done = run(*(words if name == key else words[:-2]))
                self.assertEqual(0, done.returncode, f"{name}: {done.stderr}")
                self.assertEqual((key, state), (json.loads(done.stdout)["key"], json.loads(done.stdout)["state"]))
            if state == "live":
                self.command("evict", *meant.values())
                subscriber.send(f"ack {' '.join(str(number + 1) for number in range(len(meant)))}")
                self.wait_evicting(0)
        self.assertIn("Nothing is known", self.command("why", "d4" * 32, code=3))

    def test_a_log_gives_a_hit_rate_and_a_compressed_one_is_refused(self):
        lines = b"GET 200 5 /a\nGET 200 5 /a\nHEAD 404 - /b\nPUT 201 5 /b\n"
        for encoding, body, status in (("gzip", gzip.compress(lines), 415), ("identity", lines, 200)):
            connection = self.node.api()
            self.addCleanup(connection.close)
            connection.request("POST", "/v1/caches/c/log", body, {"Content-Encoding": encoding})
            self.assertEqual(status, connection.getresponse().status)
        metrics = self.node.sidecar_metrics()
        self.assertEqual([2, 1], [total(metrics, "leasehold_lookups_total", result=result) for result in ("hit", "miss")])


class OfAFolder(Folder):
    def test_after_a_pin_a_dry_run_no_longer_lists_the_file(self):
        self.watch("--dry-run")
        self.write(["toolchain/gcc", "other"])
        self.wait(lambda: len(self.server.entries("c", "evicting")) == 2, "the evictions of the dry run")
        self.command("pin", "toolchain/*")
        self.assertNotIn("toolchain", self.command("dry-run"))
        self.assertNotIn("Evicted", self.command("why", "toolchain/gcc").splitlines()[0])

    @needs_root
    def test_a_minimum_of_free_space_is_shown_before_it_evicts(self):
        self.mount("relatime,size=20m")
        keys = self.write(names("k", 10), size=1 << 20, age=1_200)
        self.watch(ttl="1h")
        self.wait_known(keys)
        command = [leasehold(), "set", "size=free=70%", "--api", f"unix:{self.server.api_path}"]
        self.wait(lambda: self.server.call("GET", "/v1/caches/c")[1]["janitors"], "a measurement")
        self.assertIn("evicts 6 entries (6.0 MiB)", at_terminal(command, "n")[1])
        self.assertEqual(0, at_terminal(command, "y")[0])
        self.wait(lambda: len(self.present(keys)) == 4, "the deletion of as many")

    def test_undo_finds_the_trash_of_a_node(self):
        server = ShippedNginx(self.space, self.root)
        node = ShippedNode(self.space, self.root).start().wait_for_janitor()
        server.put("ab/cd")
        wait_until(lambda: node.command("evict", "ab/cd").returncode == 0, "the entry")
        wait_until(lambda: f"{self.root}/ab/cd" in node.command("undo").stdout, "the file in the trash")
        self.assertEqual(3, node.command("undo", "--cache", "other").returncode)
        self.assertIn("restored", node.command("undo", "--cache", "ccache", "ab/cd").stdout)
        self.assertEqual((200, b"x"), server.request("GET", "ab/cd"))


if __name__ == "__main__":
    unittest.main()
