"""A cancel stays true and a confirmation is safe, on a node and on etcd."""

import calendar
import contextlib
import json
import signal
import socket
import time
import unittest

from fleet import MEMBERS, Fleet
from harness import PKI, Background, Node, Workspace, wait_until
from preloads import days_ahead, faketime_library
from stores import STORES


def seconds_of(text):
    return calendar.timegm(time.strptime(text, "%Y-%m-%dT%H:%M:%SZ"))


def outlast(seconds):
    end = time.monotonic() + seconds
    wait_until(lambda: time.monotonic() > end, "the end of the timeout", seconds + 1)


class Pipelines:
    """Run once for each store, by the classes below."""

    kind = None

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.store = STORES[cls.kind](cls.space, PKI(cls.space / "pki"))
        cls.node = cls.store.sidecar("n0", ["c:ttl=1h"])
        cls.node.start()

    def listen(self, name):
        lines = self.space.own(self.node.subscribe(name, **{"from": "now"}))
        lines.expect("hello")
        return lines

    def ask(self, status, method, path, body=None):
        answer = self.node.call(method, f"/v1/{path}", body)
        self.assertEqual(status, answer[0], answer)
        return answer[1]

    def cancel(self, pipeline, key):
        with contextlib.closing(self.node.api()) as api:
            api.request("POST", f"/v1/pipelines/{pipeline}/cancel", headers={"Idempotency-Key": key})
            answer = api.getresponse()
            return answer.status, json.loads(answer.read())

    def wait_for_cancel(self, pipeline):
        return self.space.own(Background(self.space, f"wait-{pipeline}-{time.monotonic_ns()}", [
            "curl", "-sf", "--unix-socket", self.node.api_path, f"http://s/v1/pipelines/{pipeline}?wait=7d"]))

    def test_a_cancel_outlasts_a_kill_until_it_is_cleared(self):
        lines = self.listen("outlasts")
        self.assertEqual({"id": "a/1", "cancelled": False}, self.ask(200, "GET", "pipelines/a%2F1"))
        before = int(time.time())
        self.ask(202, "POST", "pipelines/a%2F1/cancel", {"by": "ada", "note": "wrong branch"})
        event = lines.expect("pipeline-cancel", id="a/1")
        self.assertTrue(before <= seconds_of(event["time"]) <= time.time(), event)
        self.node.kill()
        self.node.start()
        self.assertEqual(event, self.listen("outlasts").expect("pipeline-cancel"))
        state = {"id": "a/1", "cancelled": True, "time": event["time"], "by": "ada", "note": "wrong branch"}
        for query in ("", "?wait=7d"):
            self.assertEqual(state, self.ask(200, "GET", f"pipelines/a%2F1{query}"))
        self.assertFalse(self.ask(200, "GET", "pipelines/a")["cancelled"])
        for _ in range(2):
            self.ask(204, "DELETE", "pipelines/a%2F1")
            self.assertFalse(self.ask(200, "GET", "pipelines/a%2F1?wait=10ms")["cancelled"])

    def test_waiting_calls_return_at_a_cancel_through_either_api(self):
        waiting = {name: self.wait_for_cancel(name) for name in ("by-http", "by-etcd", "never")}
        self.assertFalse(self.ask(200, "GET", "pipelines/by-http?wait=300ms")["cancelled"])
        self.ask(202, "POST", "pipelines/by-http/cancel", {"by": "ada"})
        self.store.etcdctl("put", "/pipelines/cancel/by-etcd", '{"by":"bob"}')
        for name, author in (("by-http", "ada"), ("by-etcd", "bob")):
            self.assertEqual(0, waiting[name].process.wait(30))
            self.assertEqual(author, json.loads(waiting[name].text())["by"])
        self.assertIsNone(waiting["never"].process.poll())
        waiting["never"].stop()
        self.ask(204, "DELETE", "pipelines/by-etcd")
        self.assertFalse(self.ask(200, "GET", "pipelines/by-etcd")["cancelled"])
        self.store.etcdctl("put", "/pipelines/cancel/by-etcd", "again")
        self.assertEqual("again", self.ask(200, "GET", "pipelines/by-etcd")["note"])

    def test_a_call_whose_client_has_closed_its_side_ends(self):
        for path, answer in (("pipelines/left?wait=7d", b'"cancelled":false'), ("events?name=left&from=now&wait=5m", b" 204 ")):
            with socket.socket(socket.AF_UNIX) as client:
                client.settimeout(60)
                client.connect(str(self.node.api_path))
                client.sendall(f"GET /v1/{path} HTTP/1.1\r\nhost: s\r\n\r\n".encode())
                client.shutdown(socket.SHUT_WR)
                self.assertIn(answer, client.makefile("rb").read())

    def test_a_repeated_idempotency_key_makes_no_second_event(self):
        first = self.cancel("retried", "one")
        self.assertEqual((202, first), (first[0], self.cancel("retried", "one")))
        self.ask(204, "DELETE", "pipelines/retried")
        self.assertEqual(first, self.cancel("retried", "one"))
        self.assertFalse(self.ask(200, "GET", "pipelines/retried")["cancelled"], "a late retry leaves the re-run alone")
        sequences = [self.cancel("retried", key)[1]["seq"] - first[1]["seq"] for key in ("two", "", "")]
        self.assertEqual([1, 2, 3], sequences)

    def test_wrong_requests_name_their_field(self):
        for query in ("wait=8d", "wait=soon", "wait=", "wait=%ff", "wait=-1s"):
            self.assertEqual("wait", self.ask(400, "GET", f"pipelines/p?{query}")["field"])
        self.assertEqual("id", self.ask(400, "GET", "pipelines/a%00b")["field"])
        self.assertEqual("Idempotency-Key", self.cancel("p", "k" * 1025)[1]["field"])
        self.ask(405, "DELETE", "pipelines/p/cancel")
        for pipeline in (7, "", "a\nb"):
            self.assertEqual("pipeline", self.ask(400, "PUT", "confirmations/c", {"timeout": "1h", "pipeline": pipeline})["field"])

    def test_a_cancel_rejects_the_confirmations_of_its_pipeline(self):
        lines = self.listen("rejects")
        for name, pipeline in (("one", "p1"), ("two", "p1"), ("other", "p10"), ("by-etcd", "p2")):
            self.ask(201, "PUT", f"confirmations/{name}", {"timeout": "1h", "pipeline": pipeline})
        self.assertEqual("p1", self.ask(200, "PUT", "confirmations/two", {"timeout": "2h"})["pipeline"])
        self.assertEqual("pipeline", self.ask(409, "PUT", "confirmations/two", {"timeout": "2h", "pipeline": "p3"})["field"])
        self.ask(202, "POST", "pipelines/p1/cancel", {"by": "ada", "note": "wrong branch"})
        self.assertEqual("rejected", self.ask(201, "PUT", "confirmations/late", {"timeout": "1h", "pipeline": "p1"})["state"])
        self.ask(204, "DELETE", "pipelines/p1")
        for name in ("one", "two", "late"):
            self.ask(409, "POST", f"confirmations/{name}/approve")
            lines.expect("confirm-resolved", id=name, decision="rejected", by="ada", pipeline="p1",
                         note="the pipeline p1 is cancelled: wrong branch")
        self.store.etcdctl("put", "/pipelines/cancel/p2", "")
        lines.expect("confirm-resolved", id="by-etcd", decision="rejected", pipeline="p2")
        self.ask(200, "POST", "confirmations/other/approve")

    def test_the_events_of_two_openings_can_be_told_apart(self):
        lines, openings = self.listen("openings"), []
        for _ in range(2):
            openings.append(self.ask(201, "PUT", "confirmations/g1", {"timeout": "1h"})["opening"])
            self.assertEqual(openings[-1], self.ask(200, "PUT", "confirmations/g1", {"timeout": "1s"})["opening"])
            self.assertIn("time", lines.expect("confirm-timeout", id="g1", opening=openings[-1]))
            self.ask(204, "DELETE", "confirmations/g1")
        self.assertLess(*openings)

    def test_a_downtime_counts_towards_the_timeout(self):
        self.listen("downtime")
        self.ask(201, "PUT", "confirmations/long", {"timeout": "1h"})
        for name in ("approved-late", "extended-late", "ignored"):
            self.ask(201, "PUT", f"confirmations/{name}", {"timeout": "3s"})
        self.node.kill()
        outlast(3)
        self.node.start()
        self.assertIn("timed-out", self.ask(409, "POST", "confirmations/approved-late/approve")["detail"])
        self.ask(409, "PUT", "confirmations/extended-late", {"timeout": "1h"})
        lines = self.listen("downtime")
        for name in ("approved-late", "extended-late", "ignored"):
            lines.expect("confirm-timeout", id=name)
        self.assertLessEqual(self.ask(200, "GET", "confirmations/long")["remaining"], 3597)
        self.ask(200, "POST", "confirmations/long/approve")


class OnANode(Pipelines, unittest.TestCase):
    kind = "embedded"


class OnEtcd(Pipelines, unittest.TestCase):
    kind = "etcd"


class Outages(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    @unittest.skipUnless(faketime_library(), "it needs libfaketime")
    def test_a_clock_that_has_gone_back_during_a_downtime_allows_no_approval(self):
        node = self.space.own(Node(self.space, PKI(self.space / "pki"), caches=["c:ttl=1h"]))
        node.prefix = days_ahead(self.space, 1)
        node.start()
        self.assertEqual(201, node.call("PUT", "/v1/confirmations/gate", {"timeout": "1h"})[0])
        node.stop()
        node.prefix = []
        node.start()
        for method, path, body in (("POST", "gate/approve", None), ("PUT", "gate", {"timeout": "2h"})):
            status, answer = node.call(method, f"/v1/confirmations/{path}", body)
            self.assertEqual(409, status)
            self.assertIn("the clock of this machine differs by at least", answer["detail"])
        self.assertEqual(200, node.call("POST", "/v1/confirmations/gate/reject")[0])

    def test_a_waiting_call_and_a_deadline_outlast_the_loss_of_the_quorum(self):
        fleet = Fleet(self.space, ["c:ttl=1h"])
        fleet.start(*MEMBERS)
        fleet.attach("runner", "--role", "runner", "--temporary")
        waiting = self.space.own(Background(self.space, "curl", [
            "curl", "-fs", "--retry", "999", "--retry-delay", "1", "--retry-all-errors", "--unix-socket",
            fleet.folder / "runner/api.sock", "http://s/v1/pipelines/p?wait=1d"]))
        self.assertIn(settled(fleet, "m1", "PUT", "/v1/confirmations/gate", '{"timeout":"6s"}')[0], (200, 201))
        for name in ("m2", "m3"):
            fleet.processes[name].signal(signal.SIGSTOP)
            self.addCleanup(fleet.processes[name].signal, signal.SIGCONT)
        outlast(6)
        for name in ("m2", "m3"):
            fleet.processes[name].signal(signal.SIGCONT)
        self.assertEqual(409, settled(fleet, "m1", "POST", "/v1/confirmations/gate/approve")[0])
        self.assertIsNone(waiting.process.poll())
        self.assertEqual(202, settled(fleet, "m2", "POST", "/v1/pipelines/p/cancel")[0])
        self.assertEqual(0, waiting.process.wait(30))
        self.assertTrue(json.loads(waiting.text())["cancelled"])


def settled(fleet, member, *request, **options):
    """The first answer of a member that is not a request to try again."""
    def answer():
        status, text = fleet.curl(member, *request, **options)
        return None if status in (0, 503) else (status, text)

    return wait_until(answer, f"an answer to {request}", 60)


if __name__ == "__main__":
    unittest.main()
