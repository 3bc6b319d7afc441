"""Trouble of a callback where people look: in `doctor`, the metrics, the page in a browser, `why` and the log."""

import gzip
import json
import re
import shutil
import signal
import time
import unittest

import jsonschema
from browser import Chromium
from called_server import CalledServer, listing
from harness import REPOSITORY, Node, Sidecar, Workspace, leasehold, run, total, wait_until
from page_checks import Opened, texts, turn
from subscriber_rows import names

KINDS = "kinds=pipeline-cancel"


def answer(status, text="", header=""):
    return [f"HTTP/1.0 {status} X\r\n{header}\r\n{text}".encode()]


class Site(unittest.TestCase):
    """A node with the caches `c` and `d`, and the attached sidecar `east` with the callback of `c`."""

    @classmethod
    def setUpClass(cls):
        cls.shared = Workspace()
        cls.addClassCleanup(cls.shared.close)
        cls.browser = cls.shared.own(Chromium(cls.shared))

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.socket = self.space / "c.sock"
        caches = ["c:ttl=7d", f"d:ttl=7d,callback=unix:{self.space}/d.sock"]
        self.node = self.space.own(Node(self.space, None, tls=False, caches=caches)).start()
        self.other = CalledServer(self.space, self.space / "d.sock")
        self.server = self.serve()
        self.east = self.attach("east")
        for cache in "cd":
            self.node.call("POST", f"/v1/caches/{cache}/hits", ["used"])
        self.opened = self.space.own(Opened(self.space, self.node))
        self.expect_health()

    def attach(self, name):
        caches = [f"c:callback=unix:{self.socket};{KINDS}"]
        return self.space.own(Sidecar(self.space, None, [self.node.endpoint], name, caches)).start()

    def serve(self, **handlers):
        return CalledServer(self.space, self.socket, **handlers)

    def wait(self, condition, what, seconds=40):
        return wait_until(condition, what, seconds, log=self.east.log)

    def command(self, *words):
        done = run(leasehold(), *words, "--api", f"unix:{self.node.api_path}")
        return f"{done.returncode} {' '.join(done.stdout.split())}"

    def evict(self, keys, cache="c"):
        self.node.call("POST", f"/v1/caches/{cache}/hits", keys)
        for key in keys:
            self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/{cache}/entries/{key}")[0])

    def cancel(self, pipelines):
        for pipeline in pipelines:
            self.assertEqual(202, self.node.call("POST", f"/v1/pipelines/{pipeline}/cancel", {"by": "ada"})[0])

    def metric(self, name, **labels):
        return total(self.node.sidecar_metrics(), f"leasehold_callback_{name}", **labels)

    def page_with(self, view, selector, pattern):
        page = self.browser.open(self.opened.url)
        self.addCleanup(page.close)
        page.wait("document.body?.dataset.shown", "the first view")

        def shown():
            turn(page, view)
            return " ".join(texts(page, selector))

        self.wait(lambda: re.search(pattern, shown()), lambda: f"`{pattern}` in {shown()}")
        self.assertEqual([], page.exceptions + page.complaints)
        return page

    def expect(self, pattern, failing):
        """`doctor` and the page say it, and the metrics have so many failing callbacks, all of `c` on `east`."""
        self.wait(lambda: re.match(f"{min(failing, 1)} .*{pattern}", self.command("doctor")),
                  lambda: f"`{pattern}` in {self.command('doctor')}")
        self.wait(lambda: self.metric("failing") == self.metric("failing", cache="c", machine="east") == failing, "the gauge")
        document = json.loads((REPOSITORY / "Config/openapi.json").read_text())
        jsonschema.validate(self.node.call("GET", "/v1/doctor")[1], document | {"$ref": "#/components/schemas/Checkup"})
        return self.page_with("c/health", "main", pattern)

    def expect_health(self):
        def is_well():
            said = self.command("doctor")
            return said.startswith("0") and said.count(".sock; no event waits") == 3

        self.wait(is_well, lambda: f"the health in {self.command('doctor')}")
        self.wait(lambda: self.metric("failing") == 0, "the end of the gauge")


class Calls(Site):
    def test_the_servers_text_is_shown_and_stays_text(self):
        text = "bucket is <img src=x onerror=alert(1)> locked \x1b[2J\nlevel=fake"
        self.server.on_event = lambda event: answer(503, text)
        self.evict(["stuck"])
        self.evict(names("k", 300), "d")
        page = self.expect('status 503 and the text "bucket is <img src=x onerror=alert.1.> locked .*1 eviction waits', 1)
        self.assertEqual([], texts(page, "main img"))
        self.wait(lambda: len(self.other.keys()) == 300 and not self.node.entries("d", "evicting"), "the other cache")
        self.page_with("c/evictions", "#evictions-fact", "^1 eviction waits for callback-c@east")
        self.page_with("c/evictions", "#subscribers", "callback-c@eastcalls fail1")
        self.wait(lambda: re.search(r'waits for callback-c@east, which has made \d+ tries.*503 and the text "bucket is',
                                    self.command("why", "stuck", "--cache", "c")),
                  lambda: self.command("why", "stuck", "--cache", "c"))
        self.assertRegex(self.east.log.read_text(), "bucket is .* level=fake")
        self.assertNotIn("\x1b", self.east.log.read_text() + self.command("doctor"))
        self.assertGreaterEqual(self.metric("calls_total", cache="c", machine="east", kind="evict", status=503), 2)
        self.wait(lambda: self.metric("calls_total", cache="d", kind="evict", status=204) == 300, "the count of the calls")
        self.assertGreater(self.metric("call_seconds_total", cache="d", kind="evict", status=204), 0)
        self.server.on_event = lambda event: answer(301, header="Location: /evict/\r\n")
        self.expect('a redirect to "/evict/", which is not followed', 1)
        self.server = self.serve()
        self.expect_health()

    def test_waiting_cancels_are_counted(self):
        self.server.stop()
        self.cancel(names("p", 40))
        self.expect("no server listens on that socket; 40 cancels wait, the oldest for", 2)
        self.assertEqual(40, self.metric("waiting_events", machine="east"))
        self.page_with("c/engine", "#cancels-title", "40 cancels wait")
        self.server = self.serve()
        self.expect_health()


class Sidecars(Site):
    def test_a_frozen_one(self):
        self.east.process.send_signal(signal.SIGSTOP)
        try:
            self.evict(["k"])
            self.cancel(["p"])
            self.expect("callback-c@east (has been silent|is not connected).*1 eviction waits", 2)
            self.assertRegex(self.command("doctor"), "callback-c:pipelines@east [^→]*1 cancel waits")
        finally:
            self.east.process.send_signal(signal.SIGCONT)
        self.expect_health()

    def test_a_dead_one_and_its_leftover_names(self):
        self.east.kill()
        self.expect("callback-c:pipelines@east is not connected; no event waits", 0)
        self.cancel(["p"])
        self.expect("callback-c:pipelines@east is not connected; 1 cancel waits", 1)
        shutil.rmtree(self.space / "sidecar-east")
        self.east = self.attach("west")
        self.wait(lambda: self.command("doctor").count("@west calls") == 2, "the new names")
        leftovers = set(re.findall(r"leasehold forget ([^`]+)`", self.command("doctor")))
        self.assertEqual({"callback-c@east", "callback-c:pipelines@east"}, leftovers)
        for name in leftovers:
            self.assertEqual(204, self.node.call("DELETE", f"/v1/subscribers/{name}")[0])
        self.expect_health()


class Lists(Site):
    def serve_list(self, blobs):
        self.server = self.serve(on_list=lambda cache: listing([json.dumps(blobs).encode()]))

    def test_what_is_passed_over_is_named_and_costs_no_lease(self):
        now = time.time()
        self.serve_list([
            {"key": "milliseconds", "size": 7, "written": int(now * 1_000)}, None, {"key": "case", "Written": now},
            {"key": "size", "size": "4 KiB"}, {"key": "unset", "cache": "", "size": 4096.0, "etag": "x"},
            {"key": "no-zone", "written": "2026-01-02T03:04:05.500000"}])
        self.expect('"written" in the future.* null in 1 element.* unknown field "Written".* "size" that is not a number'
                    '.* "written" that cannot be read', 0)
        sizes = {key: entry.get("size", 0) for key, entry in self.node.entries("c").items()}
        self.assertEqual({"used": 0, "milliseconds": 7, "case": 0, "size": 0, "unset": 4_096, "no-zone": 0}, sizes)
        self.assertNotIn("etag", self.command("doctor"))
        self.assertIn("in the future", self.east.log.read_text())

    def test_a_list_without_this_caches_blobs(self):
        self.node.call("POST", "/v1/caches/c/entries", [{"key": "k", "size": 1}])
        self.serve_list([{"key": "k", "cache": "Blobs"}])
        self.expect('has no blob of c, only of other caches such as "Blobs"', 0)
        compressed = [b"HTTP/1.0 200 OK\r\nContent-Encoding: gzip\r\n\r\n" + gzip.compress(b"[]")]
        answers = {
            "is empty, although the cache had entries": answer(200), "answered with HTML": answer(200, "<!doctype html>"),
            'compressed with "gzip"': compressed, 'the status 400 and the text "Bad Host"': answer(400, "Bad Host")}
        for words, parts in answers.items():
            self.server = self.serve(on_list=lambda cache, parts=parts: parts)
            self.expect(words, 0)
        self.serve_list(["k"])
        self.wait(lambda: "/blobs" not in self.command("doctor"), "the end of the note")


if __name__ == "__main__":
    unittest.main()
