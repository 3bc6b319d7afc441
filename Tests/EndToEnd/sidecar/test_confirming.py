"""What the node promises a subscriber that confirms its evictions, and that names its cache and its kinds of events."""

import socket
import unittest

from harness import LineClient, Node, Workspace, leasehold, run, wait_until


class Confirming(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(self.space, None, tls=False, caches=["c:ttl=1h", "d:ttl=1h,scope=node"])).start()

    def connect(self):
        return self.space.own(LineClient(self.node.events_path))

    def subscribe(self, options, answer="hello"):
        lines = self.connect()
        lines.send(f"sub {options}")
        lines.expect(answer)
        return lines

    def upload(self, key, cache="c"):
        self.assertEqual(200, self.node.call("POST", f"/v1/caches/{cache}/entries", [{"key": key, "size": 5}])[0])

    def hit(self, key):
        self.assertEqual(200, self.node.call("POST", "/v1/caches/c/hits", [key])[0])

    def evict(self, *keys, cache="c"):
        for key in keys:
            self.upload(key, cache)
            self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/{cache}/entries/{key}")[0])

    def say(self, request):
        return self.node.call("POST", "/v1/ack?name=me", request)[1]

    def test_wip_knows_of_a_cancel_that_is_not_delivered_yet_also_after_a_restart(self):
        lines = self.subscribe("me cache=c inflight=2")
        self.evict("used", "idle")
        lines.expect("evict", seq=2)
        self.hit("used")
        for _ in range(2):
            self.assertEqual(["stale", None, "stale"], [self.say(f"wip {seq}").get("code") for seq in (1, 2, 99)])
            self.assertEqual("err", self.say(f"wip {2**64 - 1}")["t"])
            self.node.kill()
            self.node.start()

    def test_wip_is_answered_as_of_before_the_acknowledgement_that_follows_it(self):
        lines = self.subscribe("me cache=c")
        self.evict("a", "b")
        lines.expect("evict", seq=2)
        lines.send("wip 1\nwip 2\nack 1\nkeep 2\nwip 1")
        self.assertEqual(["wip", "wip", "ack", "keep"], [lines.expect("ok")["op"] for _ in range(4)])
        lines.expect("err", code="stale", seq=1)

    def test_gone_removes_an_entry_after_a_hit_and_never_after_an_upload(self):
        lines = self.subscribe("me cache=c")
        for key, steps in enumerate([[self.hit], [self.upload], [self.hit, self.upload], [self.upload, self.hit]]):
            self.evict(str(key))
            seq = lines.expect("evict", key=str(key))["seq"]
            for step in steps:
                step(str(key))
            self.assertEqual("stale", self.say(f"ack {seq} gone")["code"])
        self.assertEqual({"1", "2", "3"}, set(self.node.entries("c")))

    def test_only_the_first_upload_after_a_cancelled_eviction_costs_a_write(self):
        self.evict("k")
        self.hit("k")
        self.upload("k")
        revision = self.node.status()["header"]["revision"]
        for _ in range(30):
            self.upload("k")
        # The sidecar also writes keys of its own.
        self.assertLess(self.node.status()["header"]["revision"], revision + 8)

    def test_a_cancel_still_asks_for_the_deletion_after_the_journal_was_trimmed(self):
        self.subscribe("me cache=c").close()
        self.evict("first", "bad", "replaced", "last")
        self.hit("bad")
        self.upload("replaced")
        self.say("ack to 4")

        def first():
            lines = self.connect()
            lines.send("sub me cache=c")
            return lines.expect("hello")["first"]

        wait_until(lambda: first() > 1, "the trimming")
        self.node.kill()
        self.node.start()
        lines = self.subscribe("me cache=c")
        self.assertEqual("deleted", lines.expect("cancel", key="bad")["why"])
        self.assertNotIn("why", lines.expect("cancel", key="replaced"))
        self.assertEqual(["ok", "err"], [self.say(f"wip {seq}")["t"] for seq in (5, 6)])
        self.say("ack 2 5 6 gone")
        self.assertEqual({"replaced"}, set(self.node.entries("c")))
        wait_until(lambda: first() == 7, "the trimming of the rest")

    def test_why_tells_of_a_request_to_evict_that_a_hit_has_cancelled(self):
        def story():
            return run(leasehold(), "why", "bad", "--cache", "c", "--api", f"unix:{self.node.api_path}").stdout

        self.subscribe("me cache=c")
        self.evict("bad")
        self.hit("bad")
        wait_until(lambda: "cancelled that eviction" in story(), story)
        self.say("ack 1 2 gone")
        self.assertRegex(story(), "Evicted .* cancelled that eviction.\nIt is no longer in the cache.\n")

    def test_a_cancelled_eviction_does_not_stay_parked(self):
        lines = self.subscribe("me cache=c")
        self.evict("k")
        self.say(f"term {lines.expect('evict')['seq']}")
        self.hit("k")
        self.assertEqual(2, self.say(f"ack {lines.expect('cancel')['seq']}")["acked"])
        self.node.kill()
        self.node.start()
        self.assertEqual(0, self.say("stat")["parked"])
        self.assertNotIn("kick", run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}").stdout)

    def test_a_name_for_all_caches_is_narrowed_only_by_kinds_and_keeps_its_position(self):
        self.subscribe("me").close()
        self.evict("other")
        self.evict("own", cache="d")
        self.node.call("POST", "/v1/pipelines/build/cancel", {"by": "test"})
        self.subscribe("me cache=c", "err")
        self.subscribe("me cache=typo kinds=evict", "err")
        options = "me cache=d kinds=evict,pipeline-cancel"
        self.subscribe(options).close()
        lines = self.subscribe(options)
        lines.send(f"ack to {lines.expect('pipeline-cancel')['seq']}")
        lines.expect("ok")
        self.assertEqual(["own"], [event["key"] for event in lines.events()])
        wait_until(lambda: not self.node.entries("d"), "the end of the eviction")
        self.hit("other")
        self.assertEqual({"other"}, set(self.node.entries("c", "live")))
        self.subscribe("me", "err")

    def test_a_poll_as_a_listener_costs_a_server_neither_its_name_nor_its_evictions(self):
        self.subscribe("me").close()
        self.evict("k")
        self.assertEqual(409, self.node.call("GET", "/v1/events?name=me&kinds=pipeline-cancel&limit=1&wait=0s")[0])
        self.subscribe("me").expect("evict", key="k")

    def test_keep_and_a_later_pin_veto_a_request_to_evict(self):
        def pin(key):
            self.assertEqual(0, run(leasehold(), "pin", key, "--cache=c", f"--api=unix:{self.node.api_path}").returncode)

        self.subscribe("later cache=c").close()
        lines = self.subscribe("me cache=c")
        vetoed = ["kept", "pinned", "hit-and-pinned", "rel/plain", "rel/hit"]
        pin("pinned-before")
        self.evict(*vetoed, "pinned-before")
        self.assertEqual("ok", self.say(f"keep {lines.expect('evict', key='kept')['seq']}")["t"])
        for key in ("hit-and-pinned", "rel/hit", "pinned-before"):
            self.hit(key)
        for key in ("pinned", "hit-and-pinned", "rel/*", "pinned-before", "rel/plain"):
            pin(key)
        self.node.kill()
        self.node.start()
        lines = self.subscribe("later cache=c")
        cancels = [lines.expect("cancel") for _ in range(len(vetoed) + 1)]
        self.assertEqual(["pinned-before"], [event["key"] for event in cancels if "why" in event])
        self.assertLessEqual(set(vetoed), set(self.node.entries("c", "live")))
        # A deletion that was under way still takes its entry along.
        self.say("ack 2 4 gone")
        self.assertNotIn("pinned", self.node.entries("c"))
        self.assertNotIn("rel/plain", self.node.entries("c"))

    def test_of_two_first_subscriptions_of_one_name_to_different_caches_one_is_refused(self):
        for number in range(10):
            connections = {cache: self.connect() for cache in ("c", "e")}
            for cache, lines in connections.items():
                lines.send(f"sub n{number} cache={cache}")
            for lines in connections.values():
                wait_until(lambda lines=lines: lines.receive(1) and lines.lines, "the answer")
            self.assertEqual({None, "nosub"}, {lines.lines[0].get("code") for lines in connections.values()})

    def test_a_last_line_without_its_end_is_answered(self):
        self.evict("k")
        for text, kind, fields in (("sub me", "hello", {}), ("sub me\nstat", "ok", {"op": "stat"}),
                                   ("sub me\nack 1", "err", {"code": "unknown-op"}),
                                   ('sub me\n{"op":"ack","seq":1}', "ok", {"acked": 1})):
            self.assertIn("k", self.node.entries("c"))
            lines = self.connect()
            lines.socket.sendall(text.encode())
            lines.socket.shutdown(socket.SHUT_WR)
            lines.expect(kind, **fields)


if __name__ == "__main__":
    unittest.main()
