"""Requests past a limit get a quick refusal that names the cause, and many listeners cost in proportion to their number."""

import contextlib
import json
import unittest

from checkups import wait_for_no_fault
from harness import Node, Workspace
from test_disk_faults import processor_seconds

MOST_LINES = 100_000


class OnANode(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def start(self, name="n0"):
        node = self.space.own(Node(self.space, None, name, tls=False, caches=["c:ttl=1h"])).start()
        self.server = self.space.own(node.subscribe("server", kinds=["evict"]))
        self.server.expect("hello")
        node.call("POST", "/v1/caches/c/hit/k")
        return node


class Refusals(OnANode):
    def test_too_many_operations_are_refused_and_none_is_carried_out(self):
        node = self.start()
        node.call("DELETE", "/v1/caches/c/entries/k")
        ack = {"op": "ack", "seq": self.server.expect("evict")["seq"]}
        for body in (f"{json.dumps(ack)}\n" + "stat\n" * MOST_LINES, "x\n" * 1_000_000, [ack] + [1] * MOST_LINES):
            status, problem = node.call("POST", "/v1/ack?name=server", body)
            self.assertEqual((413, "at most 100000 operations are allowed in one request"), (status, problem["detail"]))
        self.assertEqual("evicting", node.entry("c", "k")["state"])
        self.assertEqual(200, node.call("POST", "/v1/ack?name=server", f"{json.dumps(ack)}\n")[0])
        wait_for_no_fault(node)

    def test_too_many_refs_or_labels_get_413(self):
        node = self.start()
        for field, value in (("refs", [str(n) for n in range(20_000)]), ("labels", {str(n): "" for n in range(1_000)})):
            status, problem = node.call("PUT", "/v1/caches/c/entries/k", {field: value})
            self.assertEqual((413, field), (status, problem["field"]))
            self.assertEqual(400, node.call("PUT", "/v1/caches/c/entries/k", {field: 7})[0])

    def test_a_slash_in_the_name_of_a_lock_is_explained(self):
        node = self.start()
        for method in ("GET", "POST", "PUT", "DELETE"):
            self.assertIn("%2F", node.call(method, "/v1/locks/jobs/deploy", {"ttl": "10s"})[1]["detail"])
        self.assertEqual(201, node.call("POST", "/v1/locks/jobs%2Fdeploy", {"ttl": "10s"})[0])


class ManyListeners(OnANode):
    """The measure is CPU time, which a busy machine hardly changes."""

    ASKED = 200

    def seconds_among(self, count):
        """The node's CPU time while `ASKED` of `count` listeners acknowledge a cancel that all have fetched."""
        node = self.start(f"n{count}")
        for first in range(0, count, 100):
            streams = [node.subscribe(f"l{n}", kinds=["pipeline-cancel"]) for n in range(first, first + 100)]
            for stream in streams:
                stream.expect("hello")
                stream.close()
        node.call("POST", "/v1/pipelines/build/cancel", {"by": "test"})

        with contextlib.closing(node.api()) as api:
            for number in range(count):
                status, event = api.call("GET", f"/v1/events?name=l{number}&kinds=pipeline-cancel&wait=1m&ackwait=1h")
                self.assertEqual((200, "build"), (status, event["id"]))
            before = processor_seconds(node)
            for number in range(self.ASKED):
                self.assertEqual(1, api.call("POST", f"/v1/ack?name=l{number}", f"ack {event['seq']}")[1]["acked"])
            spent = processor_seconds(node) - before
        wait_for_no_fault(node)
        node.stop()
        return spent

    def test_the_cost_of_an_answer_does_not_grow_with_the_listeners_that_owe_one(self):
        few, many = self.seconds_among(self.ASKED), self.seconds_among(10 * self.ASKED)
        self.assertLess(many, 2.5 * few)


if __name__ == "__main__":
    unittest.main()
