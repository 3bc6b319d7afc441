"""Subscribers that only listen, names that end by themselves, mistyped options, and the epoch after a restore."""

import contextlib
import shutil
import time
import unittest

from fleet import checked
from harness import PKI, LineClient, Node, Workspace, leasehold, run, wait_until


class Listeners(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(self.space, PKI(self.space / "pki"), tls=False, caches=["c:ttl=1h"])).start()

    def subscribe(self, line):
        lines = self.space.own(LineClient(self.node.events_path))
        lines.send(line)
        return lines, lines.expect("hello")

    def names(self):
        return [one["name"] for one in self.node.call("GET", "/v1/subscribers")[1]["subscribers"]]

    def cancel(self, name):
        self.node.call("POST", f"/v1/pipelines/{name}/cancel", {"by": "test"})

    def test_an_eviction_before_a_cancelled_pipeline_waits_for_the_first_subscriber(self):
        runner, _ = self.subscribe("sub runner kinds=evict")
        for key in ("rescued", "unused"):
            self.node.call("POST", "/v1/caches/c/hits", [key])
            self.node.call("DELETE", f"/v1/caches/c/entries/{key}")
        self.node.call("POST", "/v1/caches/c/entries", [{"key": "rescued"}])
        self.cancel("build")
        runner.send("unsub forget")
        wait_until(lambda: self.node.call("GET", "/v1/status")[1]["journal"]["first"] > 1, "the trimming of the journal")
        store, hello = self.subscribe("sub store")
        self.assertEqual(2, hello["first"])
        store.expect("evict", key="unused")
        store.expect("pipeline-cancel")

    def test_evictions_neither_wait_for_a_listener_nor_take_its_acknowledgement_for_a_deletion(self):
        store, _ = self.subscribe("sub store cache=c")
        runner, _ = self.subscribe("sub runner kinds=pipeline-cancel")
        self.subscribe({"op": "sub", "name": "gone", "kinds": ["confirm-timeout", "service"]})[0].close()
        for key in ("used", "unused"):
            self.node.call("POST", f"/v1/caches/c/hit/{key}")
            self.node.call("DELETE", f"/v1/caches/c/entries/{key}")
        used, unused = (store.expect("evict", key=key)["seq"] for key in ("used", "unused"))
        self.node.call("PUT", "/v1/confirmations/deploy", {"timeout": "1h"})
        self.node.call("POST", "/v1/confirmations/deploy/approve", {"by": "test"})
        self.cancel("build")
        runner.send(f"ack to {runner.expect('pipeline-cancel')['seq']}")
        runner.send(f"ack {used} gone")
        for _ in range(2):
            runner.expect("ok", op="ack")
        self.assertEqual([], runner.lines)
        self.assertEqual(204, self.node.call("POST", "/v1/caches/c/hit/used")[0])
        store.expect("cancel", of=used)
        store.send(f"ack {unused}")
        wait_until(lambda: set(self.node.entries("c")) == {"used"}, "the end of the eviction")
        said = run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}").stdout
        self.assertRegex(said, r"✓ +listeners +2 listeners, 1 connected here")
        self.assertNotRegex(said, "runner|gone")

    def test_a_name_ends_after_it_has_been_away_and_not_while_it_is_connected(self):
        self.subscribe("sub stays kinds=pipeline-cancel expire=1s")
        self.subscribe("sub durable kinds=pipeline-cancel")[0].close()
        lines, _ = self.subscribe("sub leaves expire=3s")
        left = time.monotonic()
        lines.close()
        wait_until(lambda: "leaves" not in self.names(), "the end of the name")
        self.assertGreater(time.monotonic() - left, 3)
        self.assertEqual(["durable", "stays"], self.names())

    def test_a_service_that_registers_over_http_is_up_once_and_goes_down_with_its_ttl(self):
        lines, _ = self.subscribe("sub me kinds=service")
        path = "/v1/services/master/m1"
        statuses = [self.node.call("PUT", path, {"address": address, "ttl": "1h"})[0] for address in ("a:1", "a:1", "b:2")]
        self.assertEqual([201, 204, 204], statuses)
        lines.expect("service", id="m1", event="up")
        self.assertEqual([{"service": "master", "id": "m1", "address": "b:2", "metadata": {}}],
                         self.node.call("GET", "/v1/services")[1]["instances"])
        self.assertIn("b:2", checked(leasehold(), "service", "ls", "master", "--endpoints", self.node.endpoint))
        self.node.call("DELETE", path)
        lines.expect("service", id="m1", event="down")
        self.assertEqual([], lines.lines)
        self.node.call("PUT", "/v1/services/master/m2", {"address": "a:1", "ttl": "2s"})
        wait_until(lambda: self.node.call("GET", "/v1/services")[1]["instances"] == [], "the end of the TTL")

    def test_what_is_mistyped_gets_a_warning_or_an_error(self):
        self.assertNotIn("warnings", self.subscribe("sub right cache=c")[1])
        self.assertIn("no cache is called typo", self.subscribe("sub a cache=typo")[1]["warnings"][0])
        self.assertIn("cahce is unknown", self.subscribe({"op": "sub", "name": "b", "cahce": "c"})[1]["warnings"][0])
        poll = checked("curl", "-si", "--unix-socket", self.node.events_path, "http://s/v1/events?name=c&limit=1&cahce=c")
        self.assertIn("leasehold-warning: the option cahce is unknown", poll)
        for line, said in (("sub d kinds=cancel", "none of evict, pipeline-cancel"),
                           ("sub d expire=soon", "not a valid duration"), ("sub right kinds=service", "forget it first")):
            with contextlib.closing(LineClient(self.node.events_path)) as lines:
                lines.send(line)
                self.assertIn(said, lines.expect("err")["msg"])

    def test_each_restore_has_a_new_epoch_and_keeps_the_positions(self):
        lines, hello = self.subscribe("sub me")
        self.cancel("handled")
        lines.send(f"ack {lines.expect('pipeline-cancel')['seq']}")
        lines.expect("ok")
        snapshot = self.space / "snapshot.db"
        checked(leasehold(), "snapshot", "save", snapshot, "--endpoints", self.node.endpoint)
        epochs = [hello["epoch"]]
        for name in ("first", "second"):
            self.node.stop()
            shutil.rmtree(self.node.data)
            checked(leasehold(), "snapshot", "restore", snapshot, "--name", self.node.name, "--data-dir", self.node.data)
            self.node.start()
            lines, hello = self.subscribe("sub me")
            self.cancel(name)
            self.assertEqual(name, lines.expect("pipeline-cancel")["id"])
            epochs.append(hello["epoch"])
        self.assertEqual(3, len(set(epochs)))
        self.node.stop()
        self.node.start()
        self.assertEqual(epochs[-1], self.subscribe("sub me")[1]["epoch"])


if __name__ == "__main__":
    unittest.main()
