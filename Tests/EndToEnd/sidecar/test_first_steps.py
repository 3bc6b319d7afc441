"""A server's first steps: the import says what it would evict, a pin protects, and the recipes of the manual work."""

import json
import os
import re
import time
import unittest

from harness import Node, Workspace, leasehold, run, wait_until
from task_pages import blocks, fenced
from terminal import at_terminal

DAY = 86_400


class FirstSteps(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.root = self.space / "blobs"

    def start(self, *caches):
        self.cache = caches[0].partition(":")[0]
        self.node = self.space.own(Node(self.space, None, tls=False, caches=caches).start())
        self.space.own(self.node.subscribe("mine")).expect("hello")

    def words(self, *arguments):
        return [leasehold(), *arguments, "--api", f"unix:{self.node.api_path}", "--cache", self.cache]

    def command(self, *arguments):
        done = run(*self.words(*arguments), input="")
        self.assertEqual(0, done.returncode, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def paste(self, block):
        block = block.replace("/run/leasehold/api.sock", str(self.node.api_path)).replace("/srv/blobs", str(self.root))
        block = f'leasehold() {{ {leasehold()} "$@"; }}\n' + block.replace("sudo ", "")
        done = run("sh", "-ec", block, environment={"LEASEHOLD_API": f"unix:{self.node.api_path}"})
        self.assertEqual(0, done.returncode, done.stderr)
        return done.stdout + done.stderr

    def write(self, ages):
        """Returns the arguments of an import of these files, whose ages are in days."""
        for key, days in ages.items():
            (self.root / key).parent.mkdir(parents=True, exist_ok=True)
            (self.root / key).write_bytes(b"x" * 1_000)
            os.utime(self.root / key, (time.time() - days * DAY,) * 2)
        return "import", "--root", self.root, "--unit", "uploads", "--ignore-times"

    def wait_evicting(self, count):
        wait_until(lambda: len(self.node.entries(self.cache, "evicting")) == count, f"{count} evictions", 40)

    def test_the_dry_run_gives_what_goes_with_jitter_rules_pins_and_known_entries(self):
        self.start("blobs:ttl=7d,rules=slow/;ttl=30d")
        ages = {f"old/{number}": number % 20 + 0.5 for number in range(200)}
        arguments = self.write(ages | {"slow/a": 19, "kept/a": 19, "used": 19})
        self.command("pin", "kept/")
        self.command("hit", "used")
        said = self.command(*arguments, "--dry-run")
        at_once, soon = map(int, re.findall(r"(?m)^(\d+) files .* would (?:be evicted at once|follow)", said))
        self.assertEqual(130, at_once + soon)
        code, said = at_terminal(self.words(*arguments), "n")
        self.assertRegex(said, rf"(?s)^{at_once} files .*\[y/N\].*nothing was imported")
        self.assertEqual((1, {"used"}), (code, set(self.node.entries("blobs"))))
        self.assertEqual(0, at_terminal(self.words(*arguments), "y")[0])
        self.wait_evicting(at_once)
        self.assertNotIn("[y/N]", at_terminal(self.words(*arguments), "n")[1], "nothing more would go")
        self.command("doctor")

    def test_doctor_does_not_take_an_import_for_a_report(self):
        self.start("blobs")
        self.command("hit", "used")
        wait_until(lambda: self.node.entry("blobs", "used")["idle"] > 8, "some seconds", 20)
        self.command(*self.write({"a": 0}))
        wait_until(lambda: self.node.entry("blobs", "a")["idle"] > 2, "some seconds", 20)
        self.assertGreater(self.node.sidecar_metrics()['leasehold_cache_heard_seconds{cache="blobs"}'], 8)
        self.assertIn("ago, from a server or a command", self.command("doctor"))

    def test_the_dry_run_gives_what_a_size_limit_takes(self):
        self.start("blobs:ttl=7d,size=16kB")
        arguments = self.write({str(number): number / 10 for number in range(30)})
        self.assertIn("would evict up to 16 entries", self.command(*arguments, "--dry-run"))
        self.assertEqual(0, at_terminal(self.words(*arguments, "--yes"), "n")[0])
        self.wait_evicting(16)
        self.node.stop()
        self.assertIn("Warning: how much would be evicted is not known", self.command(*arguments, "--dry-run"))

    def test_the_import_names_the_unit_that_takes_every_file(self):
        self.start("blobs")
        keys = ["job17/package-lock.json", "app.conf", "after/backup", "stats", "tmp/a.lock", "src/.git/HEAD", "ab" * 20]
        arguments = self.write(dict.fromkeys(keys, 0))
        self.assertRegex(self.command("import", "--root", self.root), "left out.*give --unit uploads\n")
        self.assertRegex(self.command(*arguments, "--dry-run"), r"up to 7 files.*\n0 files .* evicted at once")
        self.assertNotIn("left out", self.command(*arguments))
        self.assertEqual(set(keys), set(self.node.entries("blobs")))

    def test_a_pin_with_a_closing_slash_protects_and_one_of_a_url_names_the_key(self):
        self.start("blobs:ttl=2s")
        self.node.call("PUT", "/v1/caches/blobs/pins/release/4.2/")
        self.assertIn("covers only this one key", self.command("pin"))
        self.command("pin", "release/4.2/")
        self.command("hit", "release/4.2/a.tgz", "release/4.20")
        self.assertIn("its key is release/4.20", self.command("pin", "https://cache.example/release/4.20"))
        self.wait_evicting(1)
        self.assertTrue(self.node.entry("blobs", "release/4.2/a.tgz")["pinned"])
        done = run(*self.words("pin", "--json", "--exact", "sdk/"))
        self.assertEqual({"key": "sdk/", "outcome": "pinned"}, json.loads(done.stdout))
        self.assertIn("protects nothing", done.stderr)

    def test_a_ttl_for_one_upload(self):
        self.start("ccache")
        (body,) = fenced("docs/expiry.md", "A TTL for one upload", "json")
        self.assertEqual(200, self.node.call("POST", "/v1/caches/ccache/entries", json.loads(body))[0])
        (recipe,), _ = blocks("docs/expiry.md", "A TTL for one upload")
        self.assertIn("pr/41.tgz", self.paste(recipe))
        self.command("set", "ttl=30d")
        self.assertEqual("2h", self.node.entry("ccache", "pr/41.tgz")["ttl"])

    def test_a_quota_for_each_team(self):
        (recipe,) = fenced("docs/space.md", "A quota for each team", "yaml")
        node = self.node = self.space.own(Node(self.space, None, tls=False, caches=["web"]))
        self.cache = "web"
        (self.space / "node.yaml").write_text(
            f"data-dir: {self.space}/data\nlisten-client-urls: {node.endpoint}\nadvertise-client-urls: {node.endpoint}\n"
            f"{recipe}  api: unix:{node.api_path}\n  events: {node.events_path}\n")
        node.command = lambda: [leasehold(), "node", "--config-file", self.space / "node.yaml"]
        self.space.own(node.start().subscribe("mine")).expect("hello")
        for team in ("mobile", "web"):
            node.call("POST", f"/v1/caches/{team}/entries", [{"key": key, "size": 150 * 10**9} for key in "ab"])
        self.wait_evicting(1)
        self.assertEqual({"a", "b"}, set(node.entries("mobile", "live")))


if __name__ == "__main__":
    unittest.main()
