"""The subscriber that docs/reference/events.md prints, run word for word."""

import contextlib
import signal
import sqlite3
import sys
import unittest

from harness import Background, Node, Workspace, wait_until
from task_pages import fenced

# More than a subscriber's default of unanswered events.
CANCELS = 300


class OwnSubscriber(unittest.TestCase):
    def test_it_deletes_what_is_evicted_also_after_many_cancels(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, tls=False, caches=["c:ttl=1h"]).start())
        store = sqlite3.connect(space / "blobs.db", timeout=60, isolation_level=None)
        self.addCleanup(store.close)
        (script,) = fenced("docs/reference/events.md", "Delete what is evicted", "python")
        subscriber = space.own(Background(
            space, "subscriber", [sys.executable, "-c", script, node.events_path, "c", space / "blobs.db"]))

        def position():
            return next(iter(node.call("GET", "/v1/subscribers")[1]["subscribers"]), {})

        wait_until(lambda: position().get("connected"), "the subscription", log=subscriber.log)
        store.execute("INSERT INTO blobs (key) VALUES ('used'), ('unused')")
        keys = [f"revived/{number}" for number in range(CANCELS)]
        self.assertEqual(200, node.call("POST", "/v1/caches/c/hits", "\n".join(["used", "unused", *keys]))[0])
        subscriber.signal(signal.SIGSTOP)
        try:
            with contextlib.closing(node.api()) as api:
                for key in keys:
                    self.assertEqual(202, api.call("DELETE", f"/v1/caches/c/entries/{key}")[0])
            self.assertEqual(200, node.call("POST", "/v1/caches/c/hits", "\n".join(keys))[0])
        finally:
            subscriber.signal(signal.SIGCONT)
        self.assertEqual(202, node.call("DELETE", "/v1/caches/c/entries/unused")[0])
        wait_until(lambda: position()["acked"] > 2 * CANCELS, "the answers to all events", 60, log=subscriber.log)
        self.assertEqual([("used",)], store.execute("SELECT key FROM blobs").fetchall())
        wait_until(lambda: node.entry("c", "unused") is None, "the end of the entry", log=subscriber.log)


if __name__ == "__main__":
    unittest.main()
