"""The sizes and times that logs, batches and lists report."""

import json
import time
import unittest

from called_server import CalledServer, listing
from fleet import MEMBERS, Fleet
from harness import Node, Workspace, leasehold, run, wait_until

MEGA = 1_000_000


class Site(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def start(self, on_list=lambda cache: listing([b"[]"])):
        self.server = CalledServer(self.space, self.space / "server.sock", on_list=on_list)
        cache = f"c:ttl=1d,callback=unix:{self.space}/server.sock"
        self.node = self.space.own(Node(self.space, None, tls=False, caches=[cache])).start()
        self.call = self.node.call
        self.api_path = self.node.api_path

    def ask(self, method, path, body=None):
        status, answer = self.call(method, f"/v1/caches/c{path}", body)
        self.assertIn(status, (200, 201, 202, 204), answer)
        return answer

    def log(self, *requests):
        self.ask("POST", "/log", "".join(
            f'10.0.0.1 - - [21/Dec/2026:05:44:18 +0000] "{method} /{key} HTTP/1.1" {status} {size} "-" "curl"\n'
            for method, key, status, size in requests))

    def sizes(self):
        return {entry["key"]: entry["size"] for entry in self.ask("GET", "/entries")["entries"]}

    def doctor(self):
        return run(leasehold(), "doctor", "--api", f"unix:{self.api_path}")

    def expect_health(self):
        wait_until(lambda: self.doctor().returncode == 0, lambda: f"health in {self.doctor().stdout}")

    def check_downloads(self):
        steps = [
            (("PUT", 201, 25), 0), (("GET", 200, 4 * MEGA), 4 * MEGA), (("GET", 200, 30 * MEGA), 30 * MEGA),
            (("GET", 200, 5), 30 * MEGA), (("PUT", 204, 25), 30 * MEGA), (("GET", 200, 1_000), 1_000),
            (("GET", 200, 5), 1_000), (("PUT", 204, 25), 1_000), (("GET", 200, 20 * MEGA), 20 * MEGA)]
        for (method, status, size), expected in steps:
            self.log((method, "a", status, size))
            self.assertEqual(expected, self.sizes()["a"], (method, size))
        self.log(("PUT", "b", 201, 25), ("GET", "b", 200, 4 * MEGA), ("GET", "b", 200, 30 * MEGA), ("GET", "b", 200, 5))
        self.assertEqual(30 * MEGA, self.sizes()["b"])
        self.ask("PUT", "", {"size": "40MB"})
        wait_until(lambda: self.server.keys() == ["a"], "the eviction for the limit")
        self.expect_health()


class OnANode(Site):
    def test_a_later_download_corrects_a_size(self):
        self.start()
        self.check_downloads()

    def test_impossible_sizes_in_a_log_do_not_stop_the_limit(self):
        self.start()
        self.ask("POST", "/entries", [{"key": f"k{number}", "size": 10, "idle": 500 - number} for number in range(200)])
        self.log(*[("GET", f"huge{number}", 200, 10**18 - 1) for number in range(10)])
        self.assertEqual(2_000, self.ask("GET", "")["bytes"]["live"])
        self.ask("PUT", "", {"size": {"high": "1995", "low": "1990"}})
        wait_until(lambda: self.server.keys() == ["k0"], "the eviction for the limit")
        self.assertTrue(self.node.sidecar_metrics())
        self.expect_health()

    def test_many_sizes_of_one_key_cost_few_commits(self):
        self.start()
        before = self.node.status()["header"]["revision"]
        answer = self.ask("POST", "/entries", [{"key": "k", "size": size} for size in range(1, 501)])
        self.assertEqual((1, 499), (answer["registered"], answer["known"]))
        self.assertEqual({"k": 500}, self.sizes())
        self.assertLess(self.node.status()["header"]["revision"] - before, 100)
        self.ask("POST", "/entries", [{"key": "other", "size": size, "idle": 0} for size in range(1, 101)])
        self.assertEqual({"k": 500, "other": 100}, self.sizes())
        self.expect_health()

    def test_written_in_the_forms_of_java_and_as_seconds_in_a_string(self):
        hour = time.time() // 3_600 * 3_600

        def text(hours, form):
            return time.strftime(form, time.gmtime(hour - hours * 3_600))

        written = {
            "z1": text(5, "%Y-%m-%dT%H:%MZ"), "z2": text(4 + 8, "%Y-%m-%dT%H:%M-08:00[America/Los_Angeles]"),
            "z3": text(3, "%Y-%m-%dT%H:%M:%S.5Z[UTC]"), "z4": str(int(hour) - 2 * 3_600), "kept": hour - 3_600}
        blobs = json.dumps([{"key": key, "size": 10, "written": at} for key, at in written.items()]).encode()
        self.start(lambda cache: listing([blobs]))
        wait_until(lambda: len(self.sizes()) == len(written), "the list")
        self.ask("PUT", "", {"size": {"high": "15", "low": "10"}})
        wait_until(lambda: len(self.sizes()) == 1, "the evictions for the limit")
        self.assertEqual(["kept"], list(self.sizes()))
        self.ask("POST", "/hits", ["kept"])
        self.expect_health()
        self.assertNotIn("written", self.doctor().stdout)


class AtAnAttachedSidecar(Site):
    def test_a_later_download_corrects_a_size(self):
        self.server = CalledServer(self.space, self.space / "server.sock")
        fleet = Fleet(self.space, ["c:ttl=1d"])
        fleet.cluster("attach", "server")
        with open(fleet.folder / "server/sidecar.yaml", "a") as config:
            config.write(f'  caches: {{c: {{callback: "unix:{self.space}/server.sock"}}}}\n')
        fleet.start(*MEMBERS)
        fleet.start("server")
        self.call = lambda *request: fleet.call("server", *request)
        self.api_path = fleet.folder / "server/api.sock"
        self.check_downloads()


if __name__ == "__main__":
    unittest.main()
