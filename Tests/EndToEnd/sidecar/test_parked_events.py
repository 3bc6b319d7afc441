"""Events that were parked after `nak` come again by themselves. Those of `term` wait for `kick`."""

import unittest

from harness import Node, Workspace, leasehold, run, wait_until

TRIES = 20


class Parked(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(self.space, None, tls=False, caches=["c:ttl=7d"])).start()
        self.node.call("POST", "/v1/caches/c/hits", ["used", "hopeless", "failing"])

    def subscribe(self, ackwait):
        lines = self.space.own(self.node.subscribe("me", cache="c", ackwait=ackwait))
        lines.expect("hello")
        return lines

    def evict(self, lines, key):
        self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/c/entries/{key}")[0])
        return lines.expect("evict", key=key)

    def expect_doctor(self, code, words):
        def doctor():
            self.node.call("POST", "/v1/caches/c/hits", ["used"])
            done = run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}")
            return done.returncode, " ".join(done.stdout.split())

        wait_until(lambda: (said := doctor())[0] == code and words in said[1], lambda: f"`{words}` in {doctor()}")

    def park(self, ackwait):
        lines = self.subscribe(ackwait)
        lines.send(f"term {self.evict(lines, 'hopeless')['seq']} never")
        lines.expect("ok", op="term")
        event = self.evict(lines, "failing")
        while True:
            lines.send(f"nak {event['seq']} 1ms")
            if event["try"] == TRIES:
                break
            event = lines.expect("evict", key="failing")
        self.expect_doctor(1, "2 events, which the sidecar has parked")
        return lines

    def finish(self, lines):
        lines.send(f"ack {lines.expect('evict', 30, key='failing')['seq']} gone")
        self.expect_doctor(1, "1 event, which the sidecar has parked")
        self.assertEqual({"hopeless"}, set(self.node.entries("c", "evicting")))
        lines.send("kick")
        lines.send(f"ack {lines.expect('evict', key='hopeless')['seq']} gone")
        self.expect_doctor(0, "no event waits")

    def test_they_come_when_the_subscriber_and_the_node_have_restarted(self):
        lines = self.park("1h")
        lines.send("unsub")
        lines.expect("ok", op="unsub")
        self.node.stop()
        self.node.start()
        self.finish(self.subscribe("1h"))

    def test_they_come_to_a_subscriber_that_stays_connected(self):
        self.finish(self.park("200ms"))


if __name__ == "__main__":
    unittest.main()
