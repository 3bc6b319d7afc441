"""What people see of a cache: `why`, `advise` and the answers for the page, on the node's own store and on etcd, also after
SIGKILL."""

import datetime
import json
import unittest

from cluster import Cluster
from harness import PKI, Workspace, leasehold, run, total, wait_until
from stores import STORES


class Insight:
    """Run on each store by the classes below."""

    kind = None

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.store = STORES[cls.kind](cls.space, PKI(cls.space / "pki"))
        cls.sidecar = cls.store.sidecar(
            "n0", ["c:ttl=3s,window=500ms,jitter=0", "kept:ttl=7d", "long:ttl=7d", "full:ttl=7d,jitter=0,size=high=1MiB",
                   "counted:ttl=7d", "each:ttl=7d,window=0s"])
        cls.sidecar.start()

    def command(self, name, *arguments, cache="c"):
        return run(leasehold(), name, "--api", f"unix:{self.sidecar.api_path}", "--cache", cache, *arguments)

    def get(self, path):
        status, answer = self.sidecar.call("GET", path)
        self.assertEqual(status, 200, answer)
        return answer

    def put(self, cache, key, **fields):
        status, answer = self.sidecar.call("PUT", f"/v1/caches/{cache}/entries/{key}", fields)
        self.assertEqual(status, 201, answer)

    def subscriber(self, name):
        """Its name is forgotten at the end, so that the evictions of other tests do not wait for it."""
        self.addCleanup(self.forget, name)
        lines = self.sidecar.subscribe(name, cache="c")
        self.addCleanup(lines.stop)
        lines.expect("hello")
        return lines

    def forget(self, name):
        lines = self.sidecar.subscribe(name, cache="c")
        lines.expect("hello")
        lines.send({"op": "unsub", "forget": True})
        lines.expect("ok")
        lines.stop()

    def story(self, key):
        return self.get(f"/v1/caches/c/why/{key}")

    def test_an_entry_has_a_story_after_its_end_and_after_a_crash(self):
        lines = self.subscriber("janitor")
        for cache in ("kept", "c"):
            self.put(cache, "cas/1", size=4096)
            self.put(cache, "ac/1", size=90, refs=["cas/1"])
        told = self.command("why", "cas/1", cache="kept")
        self.assertEqual(told.returncode, 0, told.stderr)
        self.assertRegex(told.stdout, r"^Registered .* UTC, reported over HTTP\.\n")
        self.assertRegex(told.stdout, r"It expires in .* unless it is used\.\nReferred to by ac/1\.\n$")

        gone = {}
        while len(gone) < 2:
            event = lines.expect("evict", seconds=30)
            gone[event["key"]] = event["seq"]
            lines.send({"op": "ack", "seq": event["seq"]})
            lines.expect("ok")
        wait_until(lambda: self.sidecar.entry("c", "cas/1") is None, "the end of the eviction")
        self.check_story(gone["cas/1"])
        # The chronicle is written each second, and before each answer.
        self.sidecar.kill()
        self.sidecar.start()
        self.check_story(gone["cas/1"])

        unknown = self.command("why", "never")
        self.assertEqual(unknown.returncode, 3, unknown.stderr)
        self.assertIn("Nothing is known of this key. The cache's history begins at", unknown.stdout)

    def check_story(self, sequence):
        story = self.story("cas/1")
        self.assertEqual(("gone", "http"), (story["state"], story["registered"]["by"]), story)
        self.assertEqual(("expired", sequence), (story["went"]["why"], story["went"]["seq"]), story)
        self.assertEqual(["janitor"], [one["subscriber"] for one in story["acknowledged"]], story)
        self.assertEqual(["ac/1"], story["referrers"])
        unused = (datetime.datetime.fromisoformat(story["went"]["time"])
                  - datetime.datetime.fromisoformat(story["registered"]["time"])).total_seconds()
        self.assertTrue(3 <= story["went"]["idle"] and abs(story["went"]["idle"] - unused) <= 2, story)
        self.assertRegex(self.command("why", "cas/1").stdout, r"because it had not been used for \d+ seconds")

    def test_the_future_is_known_without_reading_the_cache(self):
        for number in range(30):
            self.put("long", f"a/{number}", size=1000)
        self.put("long", "b/1", size=50_000)
        scans, answers = self.scans(), 0

        def whole_future():
            nonlocal answers
            answers += 1
            return self.whole_future()

        future = wait_until(whole_future, "the count of all entries", 20)
        while answers < 20:
            self.assertEqual(future["live"], whole_future()["live"])
        self.assertEqual({"entries": 31, "bytes": 80_000}, future["live"])
        # A lease lasts for 7 days, an hour, and up to a quarter of the TTL.
        self.assertEqual(86_400, future["width"])
        self.assertEqual([0] * 7, [bin["entries"] for bin in future["bins"][:7]])
        self.assertEqual(31, sum(bin["entries"] for bin in future["bins"]))
        self.assertEqual(["b/", "a/"], [part["prefix"] for part in future["prefixes"]])
        expected = sorted(self.sidecar.entries("long").values(), key=lambda entry: entry["remaining"])
        self.assertEqual([entry["key"] for entry in expected][:5], [entry["key"] for entry in future["next"]][:5])
        # An evictor that is elected reads the caches, but no answer does.
        self.assertLess(self.scans() - scans, answers)

    def scans(self):
        return total(self.sidecar.sidecar_metrics(), "leasehold_scans_total")

    def whole_future(self):
        future = self.get("/v1/caches/long/future")
        return future if future["state"] == "counted" and future["live"]["entries"] == 31 else None

    def test_what_the_size_limit_has_evicted_is_in_no_bin(self):
        lines = [json.dumps({"key": f"ac/{number:04}", "size": 1000, "idle": number * 150}) for number in range(3_000)]
        status, answer = self.sidecar.call("POST", "/v1/caches/full/entries", "\n".join(lines))
        self.assertEqual(status, 200, answer)
        wait_until(lambda: self.get("/v1/caches/full")["bytes"]["live"] <= 1 << 20, "evictions for size", 30)

        def entries():
            return self.get("/v1/caches/full/future"), self.sidecar.entries("full", state="live")

        def is_settled(future, live):
            # An entry without a lease is being evicted.
            return future["live"]["entries"] == len(live) and all("remaining" in entry for entry in live.values())

        future, live = wait_until(lambda: next((pair for pair in [entries()] if is_settled(*pair)), None), "the same count")
        self.assertLess(len(live), 1_100)
        width, expected = future["width"], [0] * len(future["bins"])
        for entry in live.values():
            expected[int(entry["remaining"] // width)] += 1
        # A bin's edge is exact to a sixteenth of its width, in which there are 36 entries.
        for found, count in zip(future["bins"], expected):
            self.assertAlmostEqual(found["entries"], count, delta=2 * 36)
        self.assertEqual(0, future["bins"][0]["entries"])

    def test_the_ages_of_hits_and_evictions_make_an_advice(self):
        lines = self.subscriber("reader")
        self.put("c", "regretted", size=500)
        event = lines.expect("evict", seconds=30, key="regretted")
        lines.send({"op": "term", "seq": event["seq"], "why": "no disk"})
        lines.expect("ok")
        owed = wait_until(lambda: self.debt("reader")["parked_events"], "the parked event")[0]
        self.assertEqual(("regretted", "no disk", 1), (owed["key"], owed["why"], owed["tries"]))
        evictions = self.get("/v1/deliveries")["evictions"]
        self.assertIn(("regretted", "expired", 500), [(one["key"], one["why"], one["size"]) for one in evictions])
        lines.send({"op": "kick"})
        lines.expect("ok")
        lines.send({"op": "ack", "seq": lines.expect("evict", seconds=30)["seq"]})
        lines.expect("ok")
        wait_until(lambda: self.sidecar.entry("c", "regretted") is None, "the end of the eviction")

        self.put("c", "regretted", size=500)
        wait_until(
            lambda: total(self.sidecar.sidecar_metrics(), "leasehold_regret_age_seconds_count", cache="c") >= 1,
            "the regret")
        answer = json.loads(self.command("advise", "--json").stdout)
        self.assertEqual("unknown", answer["verdict"])
        self.assertGreaterEqual(sum(one["evictions"] for one in answer["ages"]), 1)
        self.assertIn("Too little has been observed", self.command("advise").stdout)

    def test_hits_with_a_size_count_within_the_window_and_a_padded_line_gets_a_warning(self):
        def hits(body):
            return self.sidecar.call("POST", "/v1/caches/counted/hits", body.encode())[1]

        self.assertNotIn("warnings", hits('{"key":"k1","size":1000}\n' * 1_001))
        self.assertIn("1,000 hits", self.get("/v1/caches/counted/advice")["text"])
        self.assertRegex(hits("k1\nk1 \n")["warnings"][0], r'part of the key, as in "k1 " \(1 line in all\)')

    def test_a_batch_may_name_one_key_many_times_and_its_last_size_holds(self):
        for sizes in ([7] * 300, range(1, 41)):
            body = "".join(json.dumps({"key": "k", "size": size}) + "\n" for size in sizes)
            status, answer = self.sidecar.call("POST", "/v1/caches/each/hits", body.encode())
            self.assertEqual(200, status, answer)
            self.assertEqual(sizes[-1], self.sidecar.entry("each", "k")["size"])

    def debt(self, name):
        return next(one for one in self.get("/v1/deliveries")["subscribers"] if one["name"] == name)

    def test_an_operator_sees_the_store(self):
        store = self.get("/v1/store")
        self.assertTrue(store["answers"])
        self.assertEqual(self.kind == "embedded", store["inside"])
        if store["inside"]:
            self.assertEqual([("n0", True, 0)], [(one["name"], one["leader"], one["lag"]) for one in store["members"]])
            self.assertEqual(store["leases"], sum(one["leases"] for one in store["leases_due"]))
            self.assertEqual([], store["alarms"])


class Members(unittest.TestCase):
    """What an operator sees of the other members."""

    def test_the_leader_knows_how_far_the_others_are_and_whether_they_are_heard(self):
        space = Workspace()
        self.addCleanup(space.close)
        cluster = Cluster(space, None, 3, tls=False)
        for member in cluster.members.values():
            member.caches = ["c:ttl=7d"]
        cluster.start()

        def seen():
            """The leader, which may be another one than before, what it shows of the members, and what a follower shows."""
            leader = cluster.leader()
            follower = next(member for member in cluster.alive() if member is not leader)
            return leader, follower, *(
                {one["name"]: one for one in member.call("GET", "/v1/store")[1]["members"]} for member in (leader, follower))

        def are_level():
            leader, follower, members, shown = seen()
            are_heard = all(one.get("heard", 9) < 5 for name, one in members.items() if name != leader.name)
            return (are_heard and all(one.get("lag") == 0 for one in members.values())
                    and [name for name, one in shown.items() if one["leader"]] == [leader.name]
                    and [name for name, one in shown.items() if "lag" in one] == [follower.name])

        wait_until(are_level, lambda: f"a leader that knows of no lag ({seen()})")
        _, down, *_ = seen()
        down.kill()
        for number in range(5):
            wait_until(lambda: cluster.etcdctl("put", "k", str(number)).returncode == 0, "a write")

        def is_missed():
            leader, follower, members, _ = seen()
            return (members[down.name].get("lag", 0) >= 5 and members[down.name].get("heard", 9) > 1
                    and members[follower.name].get("lag") == 0)

        wait_until(is_missed, lambda: f"the lag and the silence of the member that is down, and of no other ({seen()})")

    def test_all_members_give_one_advice_whoever_has_had_the_hits(self):
        space = Workspace()
        self.addCleanup(space.close)
        cluster = Cluster(space, None, 3, tls=False)
        for member in cluster.members.values():
            member.caches = ["c:ttl=7d,size=1MB"]
        cluster.start()
        first, second, third = cluster.alive()

        def look_up(member, keys):
            lines = "".join(json.dumps({"key": key, "size": 25_000}) + "\n" for key in keys)
            wait_until(lambda: member.call("POST", "/v1/caches/c/hits", lines)[0] == 200, "an answer to the hits")

        # Two members have ten builds each, which read the same entries and write some that nobody reads.
        for build in range(20):
            look_up((first, second)[build % 2], [f"{build}/{number}" for number in range(10)])
            look_up((first, second)[build % 2], [f"common/{number}" for number in range(10)])

        def advices():
            answers = [member.call("GET", "/v1/caches/c/advice")[1] for member in cluster.alive()]
            return [(one["verdict"], one["text"], [(size["size"], size["misses"]) for size in one["sizes"]]) for one in answers]

        def are_one():
            one, *others = advices()
            return one[0] != "unknown" and others == [one, one] and dict(one[2])[1_000_000] >= 210

        wait_until(are_one, lambda: f"the same advice on all members ({advices()})")
        told = run(leasehold(), "advise", "--api", f"unix:{third.api_path}").stdout
        self.assertRegex(told, r"(?s)^The size limit of 976.6 KiB .*SIZE LIMIT +REBUILDS +MEAN SIZE +PEAK SIZE *\n.* now\n")


class OnNode(Insight, unittest.TestCase):
    kind = "embedded"


class OnEtcd(Insight, unittest.TestCase):
    kind = "etcd"


if __name__ == "__main__":
    unittest.main()
