"""A callback with a backlog: a call that is dropped, a burst of cancels, and a call that ends elsewhere."""

import threading
import time
import unittest

import test_engine_callback
from harness import leasehold, run
from subscriber_rows import names
from test_callbacks import CALLS_AT_ONCE, Site


class Evictions(Site, unittest.TestCase):
    def test_a_dropped_call_is_repeated_before_the_backlog_and_is_no_fault(self):
        self.start(self.address)
        dropped = []
        is_hurried = threading.Event()

        def drop_one(event):
            if not dropped and len(server.calls) > 3 * CALLS_AT_ONCE:
                dropped.append(event["key"])
                return []
            is_hurried.wait(0.2)
            return 204

        server = self.serve(on_event=drop_one)
        server.socket.listen(2 * CALLS_AT_ONCE)
        self.expect_subscribers(1)
        count = 3_000
        self.post("entries", [{"key": key, "ttl": "1s"} for key in names("k", count)])
        self.wait(lambda: dropped, "the dropped call")

        def is_repeated():
            done = run(leasehold(), "doctor", "--api", f"unix:{self.api_path}")
            self.assertEqual(0, done.returncode, done.stdout)
            return server.keys().count(dropped[0]) == 2

        self.wait(is_repeated, "the second try")
        self.assertLess(len(server.keys()), count // 2)
        is_hurried.set()
        self.expect(seconds=60)

    def test_a_failed_call_whose_event_has_ended_elsewhere_is_no_fault(self):
        self.start(self.address)
        server = self.serve(on_event=lambda event: server.released.wait() and 500)
        self.expect_subscribers(1)
        self.evict("k")
        self.wait(server.keys, "the call")
        (name,) = self.subscribers()
        self.assertEqual(200, self.call("POST", f"/v1/ack?name={name}", {"op": "ack", "seq": server.events()[0]["seq"]})[0])
        server.released.set()
        self.wait(lambda: 'status="500"' in self.metrics_text(), "the failure")
        self.expect()

    def metrics_text(self):
        api = self.api()
        self.addCleanup(api.close)
        return api.text("GET", "/metrics")


class Cancels(test_engine_callback.Site, unittest.TestCase):
    def test_a_burst_uses_all_connections_of_a_quick_engine(self):
        self.start({"callback": self.address})
        self.expect_subscribers(1)
        pipelines = names("p", 300)
        self.cancel(*pipelines)
        running = set()
        counts = []
        is_full = threading.Event()

        def take(event):
            running.add(event["id"])
            counts.append(len(running))
            if len(running) >= CALLS_AT_ONCE:
                is_full.set()
            # An open call may still be connecting, so the last ones are seen together only if they wait for each other.
            if len(running) > CALLS_AT_ONCE // 2:
                is_full.wait(1)
            time.sleep(0.04)
            running.remove(event["id"])
            return 204

        server = self.serve(on_event=take)
        server.keeps_connections = True
        server.socket.listen(2 * CALLS_AT_ONCE)
        self.wait(lambda: len(counts) == len(pipelines), "the calls")
        self.assertEqual(CALLS_AT_ONCE, max(counts))
        self.expect_doctor(0, "server.sock; no event waits")

    def test_an_engine_with_one_worker_that_keeps_its_connection_gets_a_burst_in_order(self):
        self.start({"callback": self.address})
        self.expect_subscribers(1)
        pipelines = names("p", 100)
        self.cancel(*pipelines)
        server = self.serve(on_event=lambda _: time.sleep(0.01) or 204, has_one_worker=True)
        server.keeps_connections = True
        self.wait(lambda: len(server.calls) == len(pipelines), "the calls")
        self.assertEqual(pipelines, [event["id"] for event in server.events("/pipeline-cancel")])
        self.expect_doctor(0, "server.sock; no event waits")


if __name__ == "__main__":
    unittest.main()
