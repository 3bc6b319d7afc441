"""The handlers that docs/cache-server.md and the README print, run word for word."""

import unittest

import page_handlers
from subscriber_kinds import Handler
from subscriber_rows import Oracle, names
from task_pages import fenced

MAX_HANDLER_LINES = 15


class PageHandlers(Oracle, unittest.TestCase):
    def check(self, language, blocks):
        handler, _ = blocks
        self.assertLessEqual(len(handler.splitlines()), MAX_HANDLER_LINES)
        self.kind = type("Printed", (Handler,), {"language": language})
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

    def test_python(self):
        self.check("python", fenced("docs/cache-server.md", "Write the handler", "python"))

    def test_go(self):
        self.check("go", fenced("docs/cache-server.md", "Write the handler", "go"))

    def test_node(self):
        self.check("js", fenced("docs/cache-server.md", "Write the handler", "js"))

    def test_a_store_that_cannot_list_its_blobs_does_not_pass_for_an_empty_one(self):
        self.kind = Handler
        self.begin()
        self.server.kill()
        self.server.folder.rename(self.server.folder.with_name("away"))
        self.server.start()
        self.wait(lambda: "/blobs" in self.ask("doctor").stdout, lambda: f"the note in {self.ask('doctor').stdout}")

    def test_the_readme_shows_a_part_of_the_handler(self):
        (shown,) = fenced("README.md", "Hits and callbacks", "python")
        self.assertIn(shown, page_handlers.printed("python")[0])


if __name__ == "__main__":
    unittest.main()
