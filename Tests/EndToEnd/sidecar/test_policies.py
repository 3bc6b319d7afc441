"""Policies, forecasts, confirmations and cancelled pipelines on every store: the node in its own process, and Debian's etcd with
one and with three members, whose leader changes meanwhile."""

import concurrent.futures
import contextlib
import itertools
import json
import threading
import time
import unittest

from harness import PKI, SOAK, Workspace, only_in_soak, total, wait_until
from stores import STORES, HostingCluster, SingleEtcd
from test_sidecar import SidecarTest, answered
from verdict import note_repeat


class OnStore(SidecarTest):
    """Run once for each store, by the classes below. Without --soak, a single etcd runs only the tests in
    `everywhere`, and a cluster of three runs none."""

    kind = None
    everywhere = ()

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.store = STORES[cls.kind](cls.space, PKI(cls.space / "pki"))
        cls.node = cls.store.sidecar("n0", cls.caches)
        cls.node.start()

    def setUp(self):
        if self.kind != "embedded" and not SOAK and self._testMethodName not in self.everywhere:
            self.skipTest("the long form")

    def ask(self, *request):
        return answered(self.node, *request)

    def disturb(self):
        """Gives every lease its full TTL again."""
        if self.kind == "etcd3":
            self.store.change_leader()


REFS_TTL = 5


class Rules(OnStore):
    everywhere = ("test_prefix_rules_and_pins", "test_a_referrer_goes_before_what_it_refers_to", "test_size_marks")
    caches = [
        "c:ttl=2s,window=500ms,jitter=0,rules=slow/;ttl=1h|kept/;pin",
        f"refs:ttl={REFS_TTL}s,window=500ms,jitter=0,refs=keep",
        "sized:ttl=1h,jitter=0,size=high=10KiB;low=6KiB;hard=20KiB",
        "young:ttl=1h,jitter=0,size=high=4KiB;low=2KiB;hard=8KiB;min-age=1h",
        "slow:ttl=1s,window=250ms,jitter=0,emit-rate=2",
        "fore:ttl=1h,window=0s,jitter=0",
        "copies:ttl=1h,jitter=0,scope=node",
        "nobody:ttl=1s,window=250ms,jitter=0,unclaimed-after=1s",
    ]

    def put(self, cache, key, status=201, **fields):
        answer = self.ask("PUT", f"/v1/caches/{cache}/entries/{key}", fields)
        self.assertEqual(answer[0], status, answer)

    def is_live(self, cache, key):
        return (self.node.entry(cache, key) or {}).get("state") == "live"

    def test_prefix_rules_and_pins(self):
        self.assertEqual(self.ask("PUT", "/v1/caches/c/pins/pinned")[0], 201)
        self.assertEqual(self.ask("PUT", "/v1/caches/c/pins/many/*")[0], 201)
        for key in ("plain", "slow/1", "kept/1", "pinned", "many/1", "many/2"):
            self.put("c", key)
        self.assertEqual(self.node.entry("c", "slow/1")["ttl"], "1h")
        self.assertTrue(self.node.entry("c", "kept/1")["pinned"])
        self.disturb()
        wait_until(lambda: not self.is_live("c", "plain"), "the eviction of what is not pinned", 20)
        for _ in range(3):
            ended = time.monotonic()
            wait_until(lambda: time.monotonic() > ended + 1.5, "another TTL")
            self.disturb()
        for key in ("slow/1", "kept/1", "pinned", "many/1", "many/2"):
            self.assertTrue(self.is_live("c", key), key)
        # Pins are in the store and survive a restart.
        self.node.kill()
        self.node.start()
        pins = self.node.call("GET", "/v1/caches/c/pins")[1]["pins"]
        self.assertIn({"key": "pinned"}, pins)
        self.assertIn({"prefix": "many/"}, pins)
        self.assertEqual(self.node.call("DELETE", "/v1/caches/c/pins/many/*")[0], 204)
        wait_until(lambda: not self.is_live("c", "many/1"), "the eviction of what is pinned no more", 25)
        self.assertTrue(self.is_live("c", "pinned"))

    def use_an_action(self, action, blob):
        """Uses an entry for longer than the TTL of what it refers to. Returns False if no hit was accepted for a TTL, because
        the machine is that slow: then both may have ended."""
        self.put("refs", blob)
        begun = last = time.monotonic()
        self.put("refs", action, refs=[blob])
        is_over = threading.Event()

        def disturb():
            while not is_over.wait(1):
                self.disturb()

        # A write that coincides with a change of leader has no answer; then the next hit counts.
        answers = (204, 503) if self.kind == "etcd3" else (204,)
        # Concurrently with the hits, because a disturbance may take longer than the entry lives without a hit.
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            disturbance = pool.submit(disturb)
            try:
                while time.monotonic() < begun + 9:
                    sent = time.monotonic()
                    status = self.node.call("POST", f"/v1/caches/refs/hit/{action}")[0]
                    is_kept = self.is_live("refs", blob)
                    if time.monotonic() > last + REFS_TTL:
                        note_repeat("over a TTL between two hits")
                        return False
                    self.assertIn(status, answers)
                    self.assertTrue(is_kept, "never hit, and kept by what refers to it")
                    last = sent if status == 204 else last
                    time.sleep(0.2)
            finally:
                is_over.set()
        disturbance.result()
        return True

    def test_a_referrer_goes_before_what_it_refers_to(self):
        lines = self.subscriber("orderly", cache="refs")
        self.addCleanup(self.forget, "orderly", cache="refs")
        rounds = itertools.count()

        def is_used():
            number = next(rounds)
            return self.use_an_action(f"action{number}", f"blob{number}")

        wait_until(is_used, "a TTL in which the machine goes on", 60)
        number = next(rounds) - 1
        first, second = (lines.expect("evict", key=f"{kind}{number}") for kind in ("action", "blob"))
        self.assertEqual([first["why"], second["why"]], ["expired", "expired"])
        self.assertLess(first["seq"], second["seq"])
        lines.send(f"ack to {second['seq']}")
        lines.expect("ok")
        lines.lines.clear()
        # A deletion also deletes the entries that refer to the deleted one.
        for key in ("blob", "action"):
            self.put("refs", key, refs=["blob"] if key == "action" else [])
        self.evict("refs", "blob")
        first, second = lines.expect("evict"), lines.expect("evict")
        self.assertEqual([(e["key"], e["why"]) for e in (first, second)], [("action", "cascade"), ("blob", "deleted")])
        lines.send(f"ack to {second['seq']}")
        lines.expect("ok")

    def test_size_marks(self):
        for number in range(8):
            self.put("sized", f"s/{number}", size=1024, ttl=f"{number + 1}h")
        self.assertEqual(self.node.totals("sized")["live"], 8)
        # Only the last one exceeds the mark, so that all others are there when the evictions are chosen.
        more = "".join(
            json.dumps({"key": f"s/{number}", "size": 1024, "ttl": f"{number + 1}h"}) + "\n" for number in range(8, 11))
        self.assertEqual(self.node.call("POST", "/v1/caches/sized/hits", more)[1]["registered"], 3)
        wait_until(lambda: self.node.totals("sized")["live"] == 6, "the evictions down to the low mark", 60)
        left = {key for key, entry in self.node.entries("sized").items() if entry["state"] == "live"}
        self.assertEqual(left, {f"s/{number}" for number in range(5, 11)}, "the earliest deadlines go")
        entry = self.node.entry("sized", "s/0")
        self.assertEqual(entry["why"], "size")

    def test_the_hard_mark_takes_young_ones_and_says_so(self):
        for number in range(12):
            self.put("young", f"y/{number}", size=1024, ttl=f"{number + 1}h")
        wait_until(lambda: self.node.totals("young")["live"] == 8, "the evictions down to the hard mark", 15)
        wait_until(lambda: total(self.node.sidecar_metrics(), "leasehold_evictions_total", cache="young", reason="size") == 4,
                   "four evictions for size")

    def test_emit_rate_and_a_hit_that_calls_back(self):
        begun = time.monotonic()
        self.register("slow", *(f"e/{number:02}" for number in range(20)))
        wait_until(lambda: self.node.totals("slow")["evicting"] >= 2, "the first evictions")
        # Two evictions after the first second, and two in each following one.
        evicting = self.node.totals("slow")["evicting"]
        self.assertLessEqual(evicting, 2 * (time.monotonic() - begun))

        def is_called_back():
            """Whether a hit cancels a queued eviction. It may have been carried out meanwhile."""
            waiting = max(self.node.entries("slow", "live"), default="none")
            status = self.node.call("POST", f"/v1/caches/slow/hit/{waiting}")[0]
            return status == 204 and self.node.entry("slow", waiting)["gen"] == 1

        wait_until(is_called_back, "a hit that comes before the eviction")
        wait_until(lambda: self.node.totals("slow")["evicting"] == 20, "all evictions", 60)
        self.assertGreaterEqual(time.monotonic() - begun, 10)

    def test_unclaimed_evictions_are_dropped(self):
        self.register("nobody", "n/1")
        wait_until(lambda: self.node.entry("nobody", "n/1") is None, "the end of an eviction that nobody claims", 20)
        self.assertGreaterEqual(total(self.node.sidecar_metrics(), "leasehold_evictions_unclaimed_dropped_total"), 1)

    def test_a_policy_is_changed_for_good(self):
        status, answer = self.node.call("PUT", "/v1/caches/nobody", {"ttl": "1h", "unclaimed-after": "30d"})
        self.assertEqual((status, answer["policy"]["ttl"], answer["overrides"]["ttl"]), (200, "1h", "1h"))
        self.assertEqual(self.node.call("PUT", "/v1/caches/nobody", answer["policy"])[0], 200, "its own GET is a PUT")
        self.node.kill()
        self.node.start()
        self.assertEqual(self.node.call("GET", "/v1/caches/nobody")[1]["policy"]["ttl"], "1h")
        for body, field in (({"ttl": "soon"}, "ttl"), ({"size": {"high": "1GiB", "low": "2GiB"}}, "size.low"),
                            ({"rules": [{"prefix": "x/"}]}, "rules"), ({"tll": "1h"}, "tll")):
            status, problem = self.node.call("PUT", "/v1/caches/nobody", body)
            self.assertEqual((status, problem["field"]), (400, field), problem)
        self.assertEqual(self.node.call("PUT", "/v1/caches/nobody", {})[1]["policy"]["ttl"], "1s")

    def test_forecasts(self):
        self.put("fore", "f/early", size=10, ttl="30m")
        self.put("fore", "f/ref", size=20, ttl="30m")
        self.put("fore", "f/late", size=30, ttl="20h", refs=["f/ref"])
        with contextlib.closing(self.node.api()) as api:
            lines = [json.loads(line) for line in api.text("GET", "/v1/caches/fore/dry-run?at=+31m").splitlines()]
        self.assertEqual([line["key"] for line in lines[1:] if line["key"].startswith("f/")], ["f/early"])
        self.assertEqual(lines[0]["entries"], len(lines) - 1)
        status, horizon = self.node.call("GET", "/v1/caches/fore/horizon?buckets=4")
        self.assertEqual((status, len(horizon["buckets"])), (200, 4))
        self.assertGreaterEqual(horizon["buckets"][1]["entries"] + horizon["buckets"][2]["entries"], 2)
        self.assertGreaterEqual(horizon["beyond"]["entries"], 1)
        self.assertEqual(self.node.call("GET", "/v1/caches/fore/dry-run?at=soon")[0], 400)

    def test_each_node_has_a_cursor_of_its_own(self):
        lines = self.node.subscribe("copier", cache="copies")
        self.addCleanup(lines.stop)
        lines.expect("hello")
        names = [subscriber["name"] for subscriber in self.node.call("GET", "/v1/subscribers")[1]["subscribers"]]
        self.assertIn("copier@n0", names)
        self.register("copies", "x")
        self.evict("copies", "x")
        seq = lines.expect("evict", key="x")["seq"]
        with contextlib.closing(self.node.api()) as api:
            api.request("POST", "/v1/ack?name=copier", body=f"ack {seq}\n".encode())
            self.assertEqual(json.loads(api.getresponse().read())["t"], "ok")
        self.assertIsNone(self.node.entry("copies", "x"))

    def test_the_description_of_the_api_is_there(self):
        status, document = self.node.call("GET", "/openapi.json")
        self.assertEqual((status, document["openapi"]), (200, "3.1.0"))
        self.assertIn("put", document["paths"]["/v1/caches/{cache}/entries/{key}"])

    def test_labels_and_binary_keys(self):
        self.put("c", "slow/labelled", labels={"job": "x"})
        page = self.node.call("GET", "/v1/caches/c/entries?label=job=x")[1]["entries"]
        self.assertEqual([entry["key"] for entry in page], ["slow/labelled"])
        self.assertEqual(self.node.call("PUT", "/v1/caches/c/entries/?key64=c2xvdy__", {"size": 3})[0], 201)
        self.assertEqual(self.node.call("GET", "/v1/caches/c/entries/?key64=c2xvdy__")[1]["size"], 3)
        self.assertEqual(self.node.call("PUT", "/v1/caches/c/pins/?key64=c2xvdy__")[0], 201)

    def test_batches_with_refs(self):
        body = '{"key":"slow/a"}\n{"key":"slow/b","refs":["slow/a"]}\n'
        self.assertEqual(self.node.call("POST", "/v1/caches/c/hits", body)[1]["registered"], 2)
        self.assertEqual(self.node.entry("c", "slow/b")["refs"], ["slow/a"])


class Engine(OnStore):
    everywhere = ("test_a_cancelled_pipeline_is_told_of_once", "test_approve_races_the_time_out_and_one_of_them_wins")
    caches = ["c:ttl=1h,window=1m,jitter=0"]

    def watcher(self, name):
        # Skip the events that other tests have left in the journal.
        lines = self.subscriber(name, **{"from": "now"})
        self.addCleanup(self.forget, name)
        return lines

    def test_a_cancelled_pipeline_is_told_of_once(self):
        lines = self.watcher("canceller")
        status, answer = self.node.call("POST", "/v1/pipelines/build-812/cancel", {"by": "ada", "note": "wrong branch"})
        self.assertEqual((status, answer["id"]), (202, "build-812"))
        event = lines.expect("pipeline-cancel")
        self.assertEqual((event["id"], event["by"], event["note"], event["seq"]),
                         ("build-812", "ada", "wrong branch", answer["seq"]))
        lines.send(f"ack {event['seq']}")
        lines.expect("ok")
        # Any client's put, while there is no subscriber; on the node only until it is killed.
        lines.stop()
        put = ("put", "/pipelines/cancel/build-813", '{"by":"bob"}')
        if self.kind == "embedded":
            self.assertEqual(self.node.etcdctl(*put).returncode, 0)
            self.node.kill()
            self.node.start()
        else:
            self.node.kill()
            self.store.etcdctl(*put)
        self.store.etcdctl("put", "/pipelines/cancel/build-814", "as a note")
        if self.kind != "embedded":
            self.disturb()
            self.node.start()
        again = self.subscriber("canceller")
        first, second = again.expect("pipeline-cancel"), again.expect("pipeline-cancel")
        self.assertEqual([(e["id"], e["by"], e["note"]) for e in (first, second)],
                         [("build-813", "bob", ""), ("build-814", "", "as a note")])
        again.send(f"ack to {second['seq']}")
        again.expect("ok")
        # A second cancellation of the same pipeline is a new event.
        self.store.etcdctl("put", "/pipelines/cancel/build-813", "again")
        self.assertEqual(again.expect("pipeline-cancel")["note"], "again")
        again.receive(0.5)
        self.assertFalse([line for line in again.lines if line["t"] == "pipeline-cancel"])

    def test_confirmations(self):
        lines = self.watcher("confirmer")
        status, answer = self.node.call("PUT", "/v1/confirmations/deploy-17", {"timeout": "1s"})
        self.assertEqual((status, answer["state"], answer["timeout"]), (201, "open", "1s"))
        event = lines.expect("confirm-timeout", id="deploy-17")
        self.assertEqual(event["after"], "1s")
        self.assertEqual(self.node.call("POST", "/v1/confirmations/deploy-17/approve")[0], 409)
        self.assertEqual(self.node.call("GET", "/v1/confirmations/deploy-17")[1]["state"], "timed-out")
        self.assertEqual(self.node.call("PUT", "/v1/confirmations/deploy-18", {"timeout": "30m"})[0], 201)
        self.assertEqual(self.node.call("PUT", "/v1/confirmations/deploy-18", {"timeout": "30m"})[0], 200)
        self.assertEqual(self.node.call("DELETE", "/v1/confirmations/deploy-18")[0], 409)
        status, answer = self.node.call("POST", "/v1/confirmations/deploy-18/approve", {"by": "ada"})
        self.assertEqual((status, answer["state"], answer["by"]), (200, "approved", "ada"))
        event = lines.expect("confirm-resolved", id="deploy-18")
        self.assertEqual((event["decision"], event["by"]), ("approved", "ada"))
        self.assertEqual(self.node.call("POST", "/v1/confirmations/deploy-18/approve")[0], 200, "as it is")
        self.assertEqual(self.node.call("POST", "/v1/confirmations/deploy-18/reject")[0], 409)
        self.assertEqual(self.node.call("DELETE", "/v1/confirmations/deploy-18")[0], 204)
        self.assertEqual(self.node.call("GET", "/v1/confirmations/deploy-18")[0], 404)
        self.assertEqual(self.node.call("PUT", "/v1/confirmations/x", {"timeout": "0s"})[0], 400)
        # While the node is down: the timeout is pending, and is reported at the next start.
        self.node.call("PUT", "/v1/confirmations/deploy-19", {"timeout": "1s"})
        self.node.kill()
        self.node.start()
        again = self.subscriber("confirmer")
        self.assertEqual(again.expect("confirm-timeout", id="deploy-19")["after"], "1s")

    def test_approve_races_the_time_out_and_one_of_them_wins(self):
        lines, outcomes, answers = self.watcher("racer"), {}, {}
        for number in range(34 if SOAK else 1):
            self.race(lines, f"race-{number}-", 300 if SOAK else 100, outcomes, answers)
        lines.receive(0.5)
        self.take_outcomes(lines, outcomes)
        resolved = {key for key, told in outcomes.items() if "confirm-resolved" in told.values()}
        print(f"  {self.kind}: {len(resolved)} approved, {len(outcomes) - len(resolved)} timed out")
        self.assertEqual({key: told for key, told in outcomes.items() if len(told) != 1}, {}, "told of more than once")
        # A request that coincides with an election or a standstill has no answer, but may have taken effect.
        unknown = {key for key, status in answers.items() if status == 503}
        self.assertLess(len(unknown), len(answers))
        self.assertLessEqual({answers[key] for key in answers.keys() - unknown}, {200, 409})
        self.assertEqual(resolved - unknown, {key for key, status in answers.items() if status == 200})

    def race(self, lines, prefix, count, outcomes, answers):
        """Opens all confirmations at once. When the first timeout is reported, the others are about to expire too."""
        for number in range(count):
            self.assertEqual(self.ask("PUT", f"/v1/confirmations/{prefix}{number}", {"timeout": "1s"})[0], 201)

        def approve(start):
            with contextlib.closing(self.node.api()) as api:
                for number in range(start, count, 4):
                    path = f"/v1/confirmations/{prefix}{number}/approve"
                    answers[f"{prefix}{number}"] = api.call("POST", path)[0]

        before = len(outcomes)
        wait_until(lambda: self.take_outcomes(lines, outcomes) > before, "the first time-out", 20, 0.005)
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(approve, range(4)))
        wait_until(lambda: self.take_outcomes(lines, outcomes) == before + count, "an outcome of each", 90, 0.01)

    @staticmethod
    def take_outcomes(lines, outcomes):
        """Reads and acknowledges new outcomes. Returns the number of confirmations that have one. Each outcome is stored with
        its sequence number: if its acknowledgement was late, it is delivered again with the same number."""
        lines.receive(0.005)
        for line in lines.lines:
            if line["t"] in ("confirm-timeout", "confirm-resolved") and line["id"].startswith("race-"):
                outcomes.setdefault(line["id"], {})[line["seq"]] = line["t"]
                lines.send(f"ack {line['seq']}")
        lines.lines.clear()
        return len(outcomes)


class SeveralSidecars(unittest.TestCase):
    """Two sidecars on one etcd: settings made at one apply to the other, and only the holder of the evictor's office carries out
    time-dependent actions."""

    kind = SingleEtcd
    caches = ["c:ttl=3s,window=1s,jitter=0", "sized:ttl=1h,jitter=0,size=high=10KiB;low=6KiB;hard=20KiB"]

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.store = self.kind(self.space, PKI(self.space / "pki"))
        self.sidecars = [self.store.sidecar(name, self.caches).start() for name in ("s0", "s1")]
        self.holder = wait_until(self.found, "one evictor", 60, 0.1)
        self.other = next(sidecar for sidecar in self.sidecars if sidecar is not self.holder)

    def found(self):
        leaders = [s for s in self.sidecars if total(s.sidecar_metrics(), "leasehold_evictor_leader") == 1]
        return leaders[0] if len(leaders) == 1 else None

    def call(self, sidecar, status, *request):
        answer = answered(sidecar, *request)
        self.assertEqual(answer[0], status, answer)
        return answer[1]

    def test_what_is_set_at_one_counts_at_both(self):
        self.call(self.other, 201, "PUT", "/v1/caches/c/pins/kept/*")
        for key in ("kept/1", "plain"):
            self.call(self.other, 201, "PUT", f"/v1/caches/c/entries/{key}", {})

        def is_kept():
            """A machine may stand still for the blob's TTL before the action refers to it."""
            answered(self.other, "PUT", "/v1/caches/c/entries/blob", {})
            answered(self.holder, "PUT", "/v1/caches/c/entries/action", {"refs": ["blob"], "ttl": "1h"})
            return (self.other.entry("c", "blob") or {}).get("state") == "live"

        wait_until(is_kept, "a blob that something refers to")
        lines = self.other.subscribe("watcher")
        self.addCleanup(lines.stop)
        lines.expect("hello")
        self.call(self.other, 201, "PUT", "/v1/confirmations/soon", {"timeout": "2s"})
        lines.expect("evict", key="plain")
        self.assertEqual(lines.expect("confirm-timeout")["id"], "soon")
        # Eleven entries of 1 KiB, of which the last exceeds the limit: both sidecars know them, and one evicts down to the low
        # mark.
        for number in range(11):
            sidecar = self.sidecars[number % 2]
            self.call(sidecar, 201, "PUT", f"/v1/caches/sized/entries/s{number}", {"size": 1024, "ttl": f"{number + 1}h"})
        wait_until(lambda: len(self.other.entries("sized", "live")) == 6, "the evictions down to the low mark", 30)
        self.call(self.other, 200, "PUT", "/v1/caches/c", {"ttl": "1h"})
        wait_until(lambda: self.holder.call("GET", "/v1/caches/c")[1]["policy"]["ttl"] == "1h", "the policy")
        self.store.etcdctl("put", "/pipelines/cancel/build-1", "stop")
        self.assertEqual(lines.expect("pipeline-cancel")["id"], "build-1")
        # The office moves to the other sidecar, with all pending work.
        self.call(self.other, 201, "PUT", "/v1/confirmations/late", {"timeout": "5s"})
        self.holder.kill()
        if self.kind is HostingCluster:
            # The member may also have been the cluster's leader.
            self.store.cluster.leader()
        self.store.etcdctl("put", "/pipelines/cancel/build-2", "stop")
        self.assertEqual(lines.expect("pipeline-cancel")["id"], "build-2")
        self.assertEqual(lines.expect("confirm-timeout", seconds=40)["id"], "late")
        for key in ("kept/1", "blob", "action"):
            self.assertEqual(self.other.entry("c", key)["state"], "live", key)
        self.assertEqual(len(self.other.entries("sized", "live")), 6)


class SeveralHostingMembers(SeveralSidecars):
    """The sidecars of two members of one Leasehold cluster."""

    kind = HostingCluster


def on_stores(base):
    for kind in ("embedded", "etcd", "etcd3"):
        tests = type(f"{base.__name__}{kind.capitalize()}", (base, unittest.TestCase), {"kind": kind, "__module__": __name__})
        yield only_in_soak(tests) if kind == "etcd3" else tests


RulesEmbedded, RulesEtcd, RulesEtcd3 = on_stores(Rules)
EngineEmbedded, EngineEtcd, EngineEtcd3 = on_stores(Engine)
# Only the generated classes are run.
del OnStore, Rules, Engine, SidecarTest

if __name__ == "__main__":
    unittest.main()
