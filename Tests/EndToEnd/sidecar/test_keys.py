"""A key is only a key: it changes no policy, keeps its dots, and a bad one does not void the others. Pins scale."""

import concurrent.futures
import contextlib
import json
import os
import unittest
from pathlib import Path

from harness import Node, Workspace, leasehold, only_in_soak, run, wait_until

LONG = "k" * 1_100


class Site(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        (self.space / "root").mkdir()
        caches = ["c:ttl=1h", "d:ttl=1h,register=explicit", f"files:root={self.space / 'root'}"]
        self.node = self.space.own(Node(self.space, None, tls=False, caches=caches).start())

    def send(self, path, body, *options):
        """With curl, which resolves the dots in a path."""
        done = run("curl", "-s", "--unix-socket", self.node.api_path, "--data-binary", "@-", "-w", "%{http_code}", *options,
                   f"http://s/v1/caches/{path}", input=body if isinstance(body, str) else json.dumps(body))
        return int(done.stdout[-3:]), json.loads(done.stdout[:-3])

    def command(self, *arguments, cache="c", text=""):
        return run(leasehold(), *arguments, "--cache", cache, "--api", f"unix:{self.node.api_path}", input=text)

    def live(self, cache="c"):
        return set(self.node.entries(cache, "live"))


class Keys(Site):
    def test_an_upload_is_no_policy(self):
        for path in ("c/entries/..", "c/entries/a/../..", "c"):
            status, problem = self.send(path, {"size": 12}, "-X", "PUT")
            self.assertEqual((400, "size"), (status, problem.get("field")))
        self.assertEqual({}, self.node.call("GET", "/v1/caches/c")[1]["overrides"])
        self.assertEqual(0, self.command("set", "size=1000000").returncode)
        keys = {".", "..", "./", "./x", "x", "a/../..", "{uuid}"}
        self.assertEqual(200, self.send("c/entries", [{"key": key, "size": 12} for key in keys])[0])
        self.assertEqual(keys, self.live())

    def test_a_hit_finds_the_form_that_is_registered(self):
        self.space.own(self.node.subscribe("away", cache="c")).expect("hello")
        keys = ["./dot", "plain", "./both", "both"]
        self.send("c/entries", keys)
        for body, renewed in ((["./dot"], {"./dot"}), ("./dot", {"./dot"}), (["./plain"], {"plain"}), ("./plain", {"plain"}),
                              *((body, {"./both", "both"}) for body in (["./both"], "./both", "both"))):
            self.assertEqual(0, self.command("evict", *keys).returncode)
            self.assertEqual(1, self.send("c/hits", body)[1]["renewed"], body)
            self.assertEqual(renewed, self.live(), body)
        self.send("c/hits", './listed\n{"key":"./named"}')
        self.assertEqual({"both", "./both", "listed", "./named"}, self.live())

    def test_a_hit_or_a_pin_on_either_form_keeps_both(self):
        used = ["plain", "dotted", "named", "pinned", "dot-pinned", "rel/1"]
        self.send("c/entries", [{"key": dot + key, "idle": 1_800} for key in [*used, "idle"] for dot in ("", "./")])
        self.node.kill()
        self.node.start()
        self.assertEqual(204, self.node.call("POST", "/v1/caches/c/hit/plain")[0])
        self.send("c/hits", ["./dotted"])
        self.send("c/entries", [{"key": "result", "refs": ["./named"]}])
        wait_until(lambda: self.node.entry("c", "named")["idle"] < 600, "the renewal through the reference")
        for pin in ("pinned", "./dot-pinned", "rel/*"):
            self.assertEqual(0, self.command("pin", pin).returncode)
        self.assertEqual(0, self.command("set", "ttl=15m", "--yes").returncode)
        wanted = {"result", *used, *(f"./{key}" for key in used)}
        wait_until(lambda: not {"idle", "./idle"} & self.live(), "the end of the idle entries")
        self.assertEqual(wanted, self.live())

    def test_pin_counts_the_other_form_of_its_key(self):
        self.send("c/entries", ["./x", "y", "./rel/1"])
        for pin in ("x", "./y", "rel/*"):
            self.assertIn("covers 1 entry", self.command("pin", pin).stderr)

    def test_a_pin_on_hidden_files_covers_no_other_key(self):
        self.send("c/entries", [".hidden", "x"])
        for pin in (".*", "./other"):
            self.assertEqual(0, self.command("pin", pin).returncode)
        self.assertEqual([True, False], [bool(self.node.entry("c", key).get("pinned")) for key in (".hidden", "x")])

    def test_a_folder_has_one_key_for_a_file(self):
        (self.space / "root/x").write_text("x")
        self.assertEqual(200, self.send("files/entries", [{"key": "./x", "refs": ["./y"]}])[0])
        self.assertEqual({"x"}, self.live("files"))
        self.assertEqual(["y"], self.node.entry("files", "x")["refs"])

    def test_the_good_keys_of_a_batch_count(self):
        many = {"key": "many", "refs": [f"{number:068}" for number in range(3_693)]}
        good = set()
        for call in ("hits", "entries"):
            for bad, wanted in ((LONG, 414), ("", 400), (7, 400), ({"key64": "!"}, 400), (many, 413)):
                first, last = f"a{len(good)}", f"b{len(good)}"
                good |= {first, last}
                status, problem = self.send(f"c/{call}", [first, bad, last])
                self.assertEqual((wanted, good), (status, self.live()))
                self.assertEqual(([2], 2), ([one["line"] for one in problem["refused"]], problem["registered"]))
        self.assertEqual(400, self.send("c/hits", "{uuid}\nlisted")[0])
        self.assertEqual(good | {"listed"}, self.live())
        self.assertEqual(414, self.send("c/hits", LONG)[0])

    def test_a_body_that_is_no_batch_registers_nothing(self):
        for body in ("null", '{\n  "key": "x"\n'):
            self.assertEqual(400, self.send("c/hits", body, "-H", "content-type: application/json")[0])
        self.assertEqual(set(), self.live())

    def test_the_commands_go_on_after_a_bad_key(self):
        for bad, code, said in (("gone", 3, "no entry"), ("gone/*", 3, "no entr"), ("", 1, "key is empty"), (LONG, 1, "longer")):
            self.send("d/entries", ["x", "y"])
            for verb in ("hit", "evict"):
                done = self.command(verb, "x", bad, "y", cache="d")
                self.assertEqual((code, 2), (done.returncode, len(done.stdout.splitlines())), done.stderr)
                self.assertIn(said, done.stderr)
            self.assertEqual(set(), self.live("d"))
        done = self.command("hit", "-", text=f"./\n./a\n{LONG}\nb\n")
        self.assertEqual((1, {"a", "b"}), (done.returncode, self.live()))
        for count in (2, 1_000):
            self.assertIn("zero byte", self.command("hit", "-", text="a\0" * count).stderr)


class Pins(Site):
    def pin(self, cache, numbers, method="PUT", status=201):
        with contextlib.closing(self.node.api()) as api:
            for number in numbers:
                self.assertEqual(status, api.call(method, f"/v1/caches/{cache}/pins/release/{number}")[0])

    def pinned(self):
        return {int(pin["key"].split("/")[1]) for pin in self.node.call("GET", "/v1/caches/c/pins")[1]["pins"]}

    def cpu_seconds(self):
        fields = Path(f"/proc/{self.node.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def test_each_change_holds_at_once_among_others(self):
        def change(number):
            self.pin("c", [number])
            self.assertIn(number, self.pinned())
            if number % 2:
                self.pin("c", [number], "DELETE", 204)
                self.assertNotIn(number, self.pinned())
            if number % 25 == 0:
                self.assertEqual(200, self.node.call("PUT", "/v1/caches/c", {"ttl": f"{number + 1}h"})[0])

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(change, range(200)))
        self.assertEqual(set(range(0, 200, 2)), self.pinned())
        self.send("c/entries", [{"key": f"release/{number}", "ttl": "2s"} for number in range(200)])
        wait_until(lambda: len(self.live()) <= 100, "the expiry of the entries without a pin")
        self.assertEqual({f"release/{number}" for number in range(0, 200, 2)}, self.live())

    @only_in_soak
    def test_ten_times_the_pins_cost_at_most_twenty_times_the_cpu(self):
        start = self.cpu_seconds()
        self.pin("c", range(1_000))
        tenth = self.cpu_seconds() - start
        self.pin("c", range(1_000, 10_000))
        whole = self.cpu_seconds() - start
        print(f"CPU of the node: {tenth:.2f} s for 1,000 pins, {whole:.2f} s for 10,000")
        self.assertEqual(10_000, len(self.pinned()))
        self.assertLessEqual(whole, 20 * tenth)
        self.pin("c", [10_000], status=409)


if __name__ == "__main__":
    unittest.main()
