"""The reporter and the handler that docs/cache-server.md and the README print, run word for word."""

import sys
import unittest

import page_handlers
from harness import Background, Node, Workspace, leasehold, run, wait_until
from subscriber_kinds import Handler
from subscriber_rows import Oracle, names
from task_pages import fenced, filled

MAX_LINES = 55


class PageHandlers(Oracle, unittest.TestCase):
    kind = Handler

    def test_they_report_list_and_delete(self):
        (reporter,) = fenced("docs/cache-server.md", "Report uploads and hits", "python")
        (handler,) = fenced("docs/cache-server.md", "Write the handler", "python")
        lines = (reporter + handler).splitlines()
        self.assertLessEqual(len([line for line in lines if line]), MAX_LINES)
        self.begin()
        idle = self.seed([*names("k", 40), "../x", "ü"])
        self.server.kill()
        self.server.write(["unreported/a"], 10)
        self.server.first_hits = ["hit without a blob"]
        self.server.refuse_deletions(True)
        self.server.start()
        self.wait(lambda: {"hit without a blob", "unreported/a"} <= set(self.node.entries("blobs")), "the hit and the list")
        self.expire([*idle, "hit without a blob"])
        self.wait(lambda: "POST /evict for" in self.ask("doctor").stdout, lambda: f"the fault in {self.ask('doctor').stdout}")
        self.server.refuse_deletions(False)
        self.expect(["unreported/a"])
        self.assertNotIn("/blobs", self.ask("doctor").stdout)

    def test_a_store_that_cannot_list_its_blobs_does_not_pass_for_an_empty_one(self):
        self.begin()
        self.server.kill()
        self.server.folder.rename(self.server.folder.with_name("away"))
        self.server.start()
        self.wait(lambda: "/blobs has failed" in self.ask("doctor").stdout, lambda: f"the note in {self.ask('doctor').stdout}")


class Changed(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.socket = self.space / "server.sock"
        self.node = self.space.own(Node(self.space, None, tls=False, caches=[f"blobs:ttl=7d,callback=unix:{self.socket}"]))

    def start(self, rest):
        source = filled(page_handlers.reporter(), {"/run/leasehold/api.sock": self.node.api_path}) + rest
        return self.space.own(Background(self.space, "server", [sys.executable, "-u", "-c", source]))

    def test_reports_do_not_wait_for_a_sidecar_that_starts_late(self):
        server = self.start("""
for number in range(2500):
    report(f"k{number}", number + 1)
report("k0")
print("served")
time.sleep(600)""")
        wait_until(lambda: "served" in server.text(), "the end of the requests", log=server.log)
        self.node.start()
        wait_until(lambda: self.node.totals("blobs")["live"] == 2_500, "the reports", log=server.log)
        self.assertEqual([1, 2_500], [self.node.entry("blobs", key)["size"] for key in ("k0", "k2499")])

    def test_a_handler_may_answer_409_and_use_send_error(self):
        self.node.start()
        answer = 'return self.send_error(409 if event["key"] == "kept" else 503, "locked")'
        (usual,) = (line.strip() for line in page_handlers.handler().splitlines() if "send_response(evict(" in line)
        changes = {usual: answer, "store.list()": "[]", "/run/my-cache/callback.sock": self.socket}
        server = self.start(filled(page_handlers.handler(), changes) + "listen()")
        for key in ("kept", "failing"):
            self.node.call("PUT", f"/v1/caches/blobs/entries/{key}")
            self.node.call("DELETE", f"/v1/caches/blobs/entries/{key}")
        wait_until(lambda: self.node.entry("blobs", "kept")["state"] == "live", "the veto", log=server.log)
        wait_until(lambda: "the status 503" in " ".join(run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}")
                                                        .stdout.split()), "the fault", log=server.log)
        self.assertNotIn("Traceback", server.text())


if __name__ == "__main__":
    unittest.main()
