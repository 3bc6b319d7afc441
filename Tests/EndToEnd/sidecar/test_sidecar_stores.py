"""The sidecar's guarantees on every store: the node in its own process, and Debian's etcd with one and with three members. G1
never early, G2 bounded delay, G3 every eviction is delivered, G4 no entry without a blob, G5 one winner, G7 order, G8 no event
is dropped, G9 cheap hits, G10 correct answers; during kills of sidecars and leaders, changes of leader, compactions and
interrupted watches."""

import contextlib
import http.client
import itertools
import math
import os
import random
import re
import signal
import sys
import tempfile
import time
import unittest
from pathlib import Path

import harness
from harness import PKI, REPOSITORY, Workspace, leasehold, one_line, run, total, wait_until
from stores import STORES, Cutter, EtcdCluster, HostingCluster, SingleEtcd
from test_sidecar import answered
from verdict import note_repeat

sys.path.append(str(REPOSITORY / "Tests" / "Chaos"))

import cache_users
from eviction_promises import Subscriber

SOAK = "SOAK" in os.environ
TTL, WINDOW = 3, 1
# Covers the store clock's step and its ticks, the lease's whole seconds and etcd's half second. With --soak this and the next
# limit are the promised ones, on an idle machine.
BOUND = 5 if SOAK else 30
POLICY = f"ttl={TTL}s,window={WINDOW}s,jitter=0,register=on-hit"
CACHE, RACE = f"c:{POLICY}", f"race:{POLICY}"
# The limit for another sidecar to take over the evictor's office after the holder's death.
TAKEOVER = 10 if SOAK else 40


class Users:
    """Reports hits and records when each key was last certainly hit: the hit was sent and answered with 2xx."""

    def __init__(self):
        self.last_hit = {}
        # The longest possible pause between hits by key, without the time since the last hit.
        self.longest_pause = {}
        self.refused = 0

    def hit(self, sidecar, *keys):
        sent = time.monotonic()
        status, answer = sidecar.call("POST", "/v1/caches/c/hits", "".join(f"{key}\n" for key in keys))
        if status != 200:
            self.refused += 1
            return None
        answered = time.monotonic()
        for key in keys:
            if key not in answer["evicting"]:
                pause = answered - self.last_hit.get(key, sent)
                self.longest_pause[key] = max(pause, self.longest_pause.get(key, 0))
                self.last_hit[key] = sent
        return answer

    def idle(self, key, now):
        """The longest time for which a key may have been unused when the end of its life is reported now. A hit may have started
        its next life since."""
        return max(now - self.last_hit.get(key, 0), self.longest_pause.pop(key, 0))

    def try_hit(self, sidecar, *keys):
        try:
            return self.hit(sidecar, *keys)
        except (OSError, http.client.HTTPException, ValueError):
            self.refused += 1
            return None


class Consumer:
    """A subscriber that checks the received events: their order, and that no eviction is early. Reconnects to its sidecars."""

    def __init__(self, test, name, users, acknowledges=True):
        self.test, self.name, self.users, self.acknowledges = test, name, users, acknowledges
        self.lines = None
        self.told = {}        # (key, gen) -> time
        self.last_seq = 0
        self.idle = []

    def subscribe(self, sidecar):
        self.close()
        self.lines = sidecar.subscribe(self.name, cache="c", inflight=1000, ackwait="2s")

    def connect(self, sidecar):
        self.subscribe(sidecar)
        self.lines.expect("hello")
        return self

    def close(self):
        if self.lines:
            self.lines.stop()
        self.lines = None

    def take(self, seconds=0.1):
        if self.lines is None:
            return
        self.lines.receive(seconds)
        now = time.monotonic()
        acknowledge = []
        for line in self.lines.lines:
            for event in line.get("items", [line]) if line["t"] == "evict" else []:
                self._evict(event, now)
                acknowledge.append(event["seq"])
            if line["t"] == "cancel":
                acknowledge.append(line["seq"])
        self.lines.lines = [line for line in self.lines.lines if line["t"] == "err"]
        if acknowledge and self.acknowledges and not self.lines.is_closed:
            with contextlib.suppress(OSError):
                self.lines.send({"op": "ack", "seqs": acknowledge})

    def _evict(self, event, now):
        life = (event["key"], event["gen"])
        if life not in self.told:
            if event["try"] == 1 and event["seq"] < self.last_seq:
                self.test.fail(f"{event} was first told behind {self.last_seq}")
            self.last_seq = max(self.last_seq, event["seq"])
            self.told[life] = now
            if event["why"] == "expired":
                idle = self.users.idle(event["key"], now)
                self.idle.append(idle)
                if idle < TTL:
                    self.test.fail(f"{event} came after {idle:.3f} s without a hit, before its TTL of {TTL} s")

    def keys(self):
        return {key for key, _ in self.told}

    def wait_for(self, keys, seconds=90, reconnects_to=None):
        def told():
            if reconnects_to and self.lines.is_closed:
                self.subscribe(reconnects_to)
            self.take()
            return keys <= self.keys()

        def missing():
            left = keys - self.keys()
            return f"the evictions: {len(left)} of {len(keys)} are missing, such as {min(left)[:60]}; that"

        wait_until(told, missing, seconds, 0.01)


class RacingUsers(cache_users.CacheUsers):
    """Users of the cache `race` who send requests to any of these sidecars, running or not; two consumers do the same."""

    cache, ttl, window = "race", TTL, WINDOW
    racing = 40
    pause = 0.4

    def __init__(self, space, store, sidecars):
        super().__init__(space, random.random())
        self.sidecars = sidecars
        if not store.keeps_leases:
            # etcd may end the leases up to two seconds late.
            self.race = (-0.4, 2.4)
        self.lead_to(*(sidecar.events_path for sidecar in sidecars))

    def api(self):
        return random.choice(self.sidecars).api_path

    def register(self, sidecar, keys):
        """Registers all keys in one request. Returns whether it was answered: it may coincide with an election."""
        start = time.monotonic()
        status, answer = sidecar.call("POST", f"/v1/caches/{self.cache}/hits", "".join(f"{key}\n" for key in keys))
        if status == 503:
            self.uses += [cache_users.Use(key, start, math.inf, cache_users.UNKNOWN) for key in keys]
            return False
        if (status, answer.get("registered")) != (200, len(keys)):
            raise AssertionError(f"{len(keys)} entries were to be registered: {status} {answer}")
        self.uses += [cache_users.Use(key, start, time.monotonic(), cache_users.NEW) for key in keys]
        return True

    def judge(self, test, troubles=()):
        """Checks that the answers to callers and the events for consumers are consistent, and that there were races."""
        self.drain()
        test.assertEqual(list(self.violations(troubles)), [])
        hits, expiries = self.races_won()
        print(f"{self.summary()}; of the races hits have won {hits}, expiries {expiries}")
        test.assertGreater(min(hits, expiries), 0)


class Sleeper:
    """A subscriber that reads only when `read` is called."""

    def __init__(self, sidecar, name):
        self.sidecar, self.name = sidecar, name
        self.connect()

    def connect(self):
        self.lines = self.sidecar.subscribe(self.name, cache="c", inflight=65_536, batch=100)
        self.lines.expect("hello")

    def read(self, count, seconds):
        """Returns the keys of `count` evictions after acknowledging them. A client that reads nothing for long is disconnected,
        so this reconnects."""
        seen, end = set(), time.monotonic() + seconds
        while len(seen) < count and time.monotonic() < end:
            if self.lines.is_closed:
                self.connect()
            self.lines.receive(1.0)
            events = self.lines.events()
            self.lines.lines.clear()
            seen |= {event["key"] for event in events}
            if events:
                with contextlib.suppress(BrokenPipeError):
                    self.lines.send({"op": "ack", "seqs": [event["seq"] for event in events]})
        return seen


class OnStore:
    """Run once for each store, by the classes below."""

    kind = None
    # The tests that run without --soak: the most difficult ones for each store.
    short = {
        "embedded": {"test_life", "test_who_does_not_read_costs_no_memory_and_loses_nothing"},
        "etcd": {"test_life", "test_kill_9_of_the_sidecar_with_a_compaction_meanwhile",
                 "test_a_hit_that_races_an_expiry_has_one_winner",
                 "test_kill_9_of_a_consumer_in_the_middle_of_a_batch"},
        "etcd3": {"test_leaders_that_change_and_die"},
        "leasehold": {}}

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.pki = PKI(cls.space / "pki")
        cls.store = STORES[cls.kind](cls.space, cls.pki)
        cls.sidecar = cls.store.sidecar("s0", [CACHE, RACE])
        cls.sidecar.start()

    def setUp(self):
        if not SOAK and self._testMethodName not in self.short[self.kind]:
            self.skipTest("the long form")
        self.users = Users()
        self.consumer = Consumer(self, f"c-{self._testMethodName[5:20]}", self.users).connect(self.sidecar)
        self.addCleanup(self.forget, "c", self.consumer.name)
        self.addCleanup(self.consumer.close)
        self.prefix = f"{self._testMethodName[5:12]}-{random.randrange(10 ** 6)}"

    def forget(self, cache, *names):
        """Ends the subscriptions, so that evictions of other tests do not wait for them."""
        for name in names:
            with contextlib.closing(self.sidecar.subscribe(name, cache=cache)) as lines:
                lines.expect("hello")
                lines.send({"op": "unsub", "forget": True})
                lines.expect("ok")

    def names(self, count, kind="k"):
        return [f"{self.prefix}/{kind}{number:03}" for number in range(count)]

    def outlive_a_ttl(self, used, unused):
        """Uses some of these entries for longer than a TTL. Returns False if the machine stood still for a TTL meanwhile, so
        that they may have ended."""
        before = total(self.sidecar.sidecar_metrics(), "leasehold_renewals_total")
        begun = last = time.monotonic()
        registration = self.users.hit(self.sidecar, *used, *unused)
        answers, pauses = [], []
        while time.monotonic() - begun < TTL + WINDOW + 1.5:
            now = time.monotonic()
            answers.append(self.users.hit(self.sidecar, *used))
            pauses.append(time.monotonic() - last)
            last = now
            self.consumer.take(0.05)
        if max(pauses) >= TTL or None in (registration, *answers):
            note_repeat("a hit was refused, or came later than a TTL")
            return False
        spent = time.monotonic() - begun
        self.assertEqual(registration["registered"], len(used) + len(unused))
        for answer in answers:
            self.assertEqual((answer["unknown"], answer["evicting"], answer["registered"]), ([], [], 0))
        self.assertFalse(self.consumer.keys() & set(used), "what is used stays")
        renewals = total(self.sidecar.sidecar_metrics(), "leasehold_renewals_total") - before
        self.assertLessEqual(renewals, len(used) * (spent / WINDOW + 2), "G9: a renewal a window, whatever the hits")
        return True

    def test_life(self):
        rounds = itertools.count()

        def is_long_enough():
            nonlocal used, unused
            number = next(rounds)
            used, unused = self.names(20, f"used{number}-"), self.names(80, f"unused{number}-")
            return self.outlive_a_ttl(used, unused)

        used = unused = None
        wait_until(is_long_enough, "a TTL in which the machine goes on", 60)
        self.consumer.wait_for(set(unused))
        self.assertLess(max(self.consumer.idle), TTL + WINDOW + BOUND, "G2")
        # G4, G5: a hit revives an evicted entry as a new life, and the old life's acknowledgement is rejected.
        late = Consumer(self, self.consumer.name, self.users, acknowledges=False).connect(self.sidecar)
        self.consumer.close()
        key = f"{self.prefix}/back"
        self.assertEqual(self.users.hit(self.sidecar, key)["registered"], 1)
        self.assertEqual(self.sidecar.call("DELETE", f"/v1/caches/c/entries/{key}")[0], 202)
        event = late.lines.expect("evict", key=key)
        self.assertEqual(self.sidecar.call("POST", f"/v1/caches/c/hit/{key}")[0], 204)
        self.users.last_hit[key] = time.monotonic()
        self.assertEqual(late.lines.expect("cancel")["gen"], event["gen"] + 1)
        late.lines.send(f"ack {event['seq']}")
        self.assertEqual(late.lines.expect("err")["code"], "stale")
        self.assertEqual(self.sidecar.entry("c", key)["gen"], 2)
        late.close()
        self.consumer.connect(self.sidecar).wait_for({key, *used})
        self.wait_for_the_last()

    def wait_for_the_last(self):
        """An entry is removed when all subscribers have acknowledged its eviction."""
        wait_until(lambda: not [key for key in self.sidecar.entries("c") if key.startswith(self.prefix)],
                   "the last acknowledgement", 90)

    def test_kill_9_of_the_sidecar_with_a_compaction_meanwhile(self):
        keys = self.names(120)
        self.users.hit(self.sidecar, *keys)
        self.consumer.close()
        self.sidecar.kill()
        if not self.store.keeps_leases:
            # Its leases end while there is no watch, and their events are removed by a compaction.
            time.sleep(TTL + 3)
            self.store.compact()
        self.sidecar.start()
        self.consumer.connect(self.sidecar).wait_for(set(keys))

    def test_leaders_that_change_and_die(self):
        if self.store.keeps_leases:
            self.skipTest("there is one process; the cluster's own tests do it")
        used, rounds = self.names(10, "used"), itertools.count()
        wait_until(lambda: self.sweeps(used, f"k{next(rounds)}/"), "an end of leases that is not etcd's doing", 60)
        self.store.lose_leader()
        self.consumer.wait_for(set(used), reconnects_to=self.sidecar)

    def sweeps(self, used, kind):
        """Whether the sidecar itself has ended leases that get their full TTL again at each change of leader. If the changes
        take too long, etcd ends them."""
        keys = self.names(100, kind)
        swept = total(self.sidecar.sidecar_metrics(), "leasehold_sweeper_evictions_total")
        wait_until(lambda: self.users.try_hit(self.sidecar, *keys, *used), "the registration")
        registered = time.monotonic()
        while time.monotonic() - registered < TTL + WINDOW:
            self.store.change_leader()
            self.users.try_hit(self.sidecar, *used)
            self.consumer.take()
        # The sidecar closes its connections if a change takes some seconds.
        self.consumer.wait_for(set(keys), reconnects_to=self.sidecar)
        return total(self.sidecar.sidecar_metrics(), "leasehold_sweeper_evictions_total") > swept

    def test_a_hit_that_races_an_expiry_has_one_winner(self):
        """G5: whichever side wins, callers and consumers get consistent answers."""
        users = RacingUsers(self.space, self.store, [self.sidecar])
        self.addCleanup(self.forget, "race", "steady", "rough")
        self.addCleanup(users.stop)
        users.start()
        time.sleep(60 if SOAK else 12)
        users.judge(self)

    def test_kill_9_of_a_consumer_in_the_middle_of_a_batch(self):
        """G3: the next process with the same name receives exactly the events that were not acknowledged."""
        address = self.space / "killed"
        address.write_text(str(self.sidecar.events_path))
        process = cache_users.Consumer(self.space, "killed", address, "--cache", "c", "--batch", 100, "--pause", 1)
        self.addCleanup(self.forget, "c", "killed")
        self.addCleanup(process.stop)

        def sequences(kind, since=0):
            return {line["seq"] for line in process.lines()[since:] if line["kind"] == kind}

        process.start()
        wait_until(lambda: any(line["kind"] == "hello" for line in process.lines()), "its subscription")
        # Many events, so that the process can be killed three times before it has finished.
        keys = set(self.names(1_000))
        self.users.hit(self.sidecar, *keys)
        for _ in range(3):
            since = len(process.lines())
            wait_until(lambda: sequences("ok", since) and sequences("evict") - sequences("ack"),
                       "a batch that is acknowledged in part", 90)
            process.kill()
            lines, owed = len(process.lines()), sequences("evict") - sequences("ack")
            process.start()
            wait_until(lambda: owed <= sequences("evict", lines), f"the return of all {len(owed)} that are owed", 90)
        process.kill()
        process.start("--pause", "0")
        # Reconnect: it has not read for long and may have been disconnected.
        self.consumer.connect(self.sidecar).wait_for(keys)
        self.wait_for_the_last()
        self.assertEqual(keys, {line["key"] for line in process.lines() if line["kind"] == "evict"})
        self.assertEqual(Subscriber("killed", process.lines(), False).problems, [])

    def test_who_does_not_read_costs_no_memory_and_loses_nothing(self):
        """G8: of the events for subscribers that do not read, only the first ones are in memory, however many there are."""
        # Many subscribers, so that the entries themselves, which an embedded store keeps in the same process, use little memory
        # in comparison.
        names = [f"sleeper-{number}" for number in range(80)]
        sleepers = [Sleeper(self.sidecar, name) for name in names]
        self.addCleanup(self.forget, "c", *names)
        for sleeper in sleepers:
            self.addCleanup(lambda sleeper=sleeper: sleeper.lines.stop())
        first = self.let_run_out("first", 2_000)
        before = self.anonymous_bytes()
        more = self.let_run_out("more", 20_000 if SOAK else 4_000)
        grown, unread = self.anonymous_bytes() - before, sum(map(len, more)) * len(sleepers)
        print(f"  {unread >> 20} MiB more are unread, and the sidecar has grown by {grown >> 20} MiB")
        self.assertLess(grown, unread / 4)
        for sleeper in sleepers[:3]:
            self.assertEqual(len(sleeper.read(len(first | more), 300)), len(first | more), "nothing is lost")

    def let_run_out(self, kind, count):
        """Registers `count` entries with long keys and waits until an active subscriber has received all evictions. Eighty
        others receive them too, so the duration depends more on the machine than on the sidecar."""
        keys = [f"{self.prefix}/{kind}{number:05}/".ljust(600, "x") for number in range(count)]
        for start in range(0, count, 1_000):
            wait_until(lambda: self.users.try_hit(self.sidecar, *keys[start:start + 1_000]), "the registration", 90)
        # The sidecar closes its connections if this load keeps the store from answering for some seconds.
        self.consumer.wait_for(set(keys), 300, reconnects_to=self.sidecar)
        return set(keys)

    def anonymous_bytes(self):
        status = Path(f"/proc/{self.sidecar.process.pid}/status").read_text()
        return int(re.search(r"RssAnon:\s+(\d+) kB", status)[1]) * 1_024


def stores():
    for kind in STORES:
        yield type(kind.capitalize(), (OnStore, unittest.TestCase), {"kind": kind, "__module__": __name__})


Embedded, Etcd, Etcd3, Leasehold = stores()


class Crowds(unittest.TestCase):
    """Requests that arrive together at one sidecar on etcd, which accepts 1.5 MiB and 128 operations per request."""

    def setUp(self):
        space = Workspace()
        self.addCleanup(space.close)
        self.sidecar = SingleEtcd(space, None).sidecar("s0", [CACHE]).start()

    def test_a_thousand_of_the_longest_keys(self):
        consumer = Consumer(self, "one", Users()).connect(self.sidecar)
        keys = {f"{number:04}/".ljust(1_024, "x") for number in range(1_000)}
        status, answer = self.sidecar.call("POST", "/v1/caches/c/hits", "".join(f"{key}\n" for key in keys))
        self.assertEqual((status, answer.get("registered")), (200, len(keys)), answer)
        consumer.wait_for(keys)
        wait_until(lambda: not self.sidecar.entries("c"), "the last acknowledgement", 90)

    def test_two_uploads_of_an_entry_that_is_being_evicted(self):
        consumer = Consumer(self, "one", Users(), acknowledges=False).connect(self.sidecar)
        self.addCleanup(consumer.close)
        self.assertEqual(self.sidecar.call("POST", "/v1/caches/c/hits", "a\nb\n")[0], 200)
        consumer.wait_for({"a", "b"})
        uploads = "".join(f'{{"key":"{key}","size":7,"ttl":"1h"}}\n' for key in "aba")
        status, answer = self.sidecar.call("POST", "/v1/caches/c/entries", uploads)
        self.assertEqual(status, 200, answer)
        for key in "ab":
            _, entry = self.sidecar.call("GET", f"/v1/caches/c/entries/{key}")
            self.assertEqual((entry["state"], entry["gen"]), ("live", 2))

    def test_a_hundred_new_subscribers(self):
        crowd = [self.sidecar.subscribe(f"new-{number}") for number in range(100)]
        for lines in crowd:
            self.addCleanup(lines.stop)
        for lines in crowd:
            lines.expect("hello")


# Matches a watch response with an event of the type DELETE for a marker of the cache c.
DEAD_MARKER = re.compile(rb"\x08\x01\x12.{1,2}\x0a./leasehold/m/c/", re.DOTALL)


class CutConnections(unittest.TestCase):
    """Connections between the sidecar and its cluster are cut continuously: watches resume, no event is lost, and none is early."""

    def test_nothing_is_lost(self):
        space = Workspace()
        self.addCleanup(space.close)
        store = SingleEtcd(space, PKI(space / "pki"))
        cutter = space.own(Cutter(store.members[0].port))
        store.endpoints = lambda: [f"https://127.0.0.1:{cutter.port}"]
        sidecar = store.sidecar("s0", [CACHE]).start()
        users = Users()
        consumer = Consumer(self, "cut", users).connect(sidecar)
        begun = time.monotonic()
        registered, cuts, number = [], 0, 0
        while (spent := time.monotonic() - begun) < (60 if SOAK else 5) or (
                spent < 60 and (cuts <= 5 or len(registered) <= 20)):
            batch = [f"cut/{number}/{n}" for n in range(10)]
            number += 1
            if users.try_hit(sidecar, *batch):
                registered += batch
            users.try_hit(sidecar, "cut/hot")
            consumer.take(random.uniform(0, 0.5))
            cuts += cutter.cut()
        self.assertGreater(cuts, 5)
        self.assertGreater(len(registered), 20)
        consumer.wait_for(set(registered))
        print(f"  {cuts} connections cut, {users.refused} requests refused, {len(registered)} entries")

    def test_a_watch_is_cut_in_the_middle_of_a_revision(self):
        """The markers of one lease are deleted at one revision. First half of etcd's message arrives, then all of it."""
        space = Workspace()
        self.addCleanup(space.close)
        store = SingleEtcd(space, None)
        cutter = space.own(Cutter(store.members[0].port))
        store.endpoints = lambda: [f"http://127.0.0.1:{cutter.port}"]
        sidecar = store.sidecar("s0", [CACHE]).start()
        users = Users()
        consumer = Consumer(self, "cut", users).connect(sidecar)
        keys = {f"whole/{number:03}" for number in range(900)}
        self.assertEqual(users.hit(sidecar, *keys)["registered"], len(keys))
        cutter.cut_within(lambda data: len(DEAD_MARKER.findall(data)) > 100)
        wait_until(lambda: cutter.has_cut, "the end of a lease", 90)
        consumer.wait_for(keys)
        self.assertEqual(len(consumer.told), len(keys), "each goes once")


class SeveralSidecars(unittest.TestCase):
    """Two sidecars on one cluster; they are killed in turn."""

    kind = SingleEtcd
    # The number of kills, seconds until the restart, and entries that are registered just before each kill.
    deaths = (20, 28, 500) if SOAK else (2, 4, 50)

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.store = self.kind(self.space, PKI(self.space / "pki"))
        self.sidecars = [self.store.sidecar(name, [CACHE, RACE]).start() for name in ("s0", "s1")]

    def leader(self):
        def found():
            leaders = []
            for sidecar in self.sidecars:
                with contextlib.suppress(OSError, http.client.HTTPException):
                    if total(sidecar.sidecar_metrics(), "leasehold_evictor_leader") == 1:
                        leaders.append(sidecar)
            return leaders[0] if len(leaders) == 1 else None

        return wait_until(found, "one evictor", 60, 0.1)

    def test_the_office_goes_on_within_ten_seconds(self):
        first = self.leader()
        other = next(sidecar for sidecar in self.sidecars if sidecar is not first)
        users = Users()
        consumer = Consumer(self, "one", users).connect(other)
        wait_until(lambda: users.try_hit(other, "a", "b"), "the registration")
        first.kill()
        died = time.monotonic()
        wait_until(lambda: total(other.sidecar_metrics(), "leasehold_evictor_leader") == 1, "the takeover", TAKEOVER, 0.1)
        print(f"  taken over after {time.monotonic() - died:.1f} s")
        consumer.wait_for({"a", "b"})
        self.assertEqual(other.call("GET", "/v1/status")[1]["evictor"], True)

    @unittest.skipUnless(SOAK, "the long form")
    def test_an_evictor_that_was_stopped_does_no_harm(self):
        users = Users()
        for _ in range(3):
            holder = self.leader()
            other = next(sidecar for sidecar in self.sidecars if sidecar is not holder)
            consumer = Consumer(self, "watcher", users).connect(other)
            keys = {f"s/{random.randrange(10 ** 9)}" for _ in range(50)}
            users.hit(other, *keys)
            holder.process.send_signal(signal.SIGSTOP)
            end = time.monotonic() + 12
            while time.monotonic() < end:
                users.try_hit(other, "hot")
                consumer.take(0.2)
            holder.process.send_signal(signal.SIGCONT)
            consumer.wait_for(keys)
            users.hit(other, "hot")
            self.assertEqual(len([life for life in consumer.told if life[0] in keys]), 50, "each life goes once")
            self.assertNotIn("hot", consumer.keys())
            consumer.close()

    def register_for_long(self, sidecar, *keys):
        """Registers the keys with a long TTL, so that they do not expire before they are deleted."""
        for key in keys:
            self.assertEqual(answered(sidecar, "PUT", f"/v1/caches/c/entries/{key}", {"ttl": "1h"})[0], 201)

    def test_a_name_that_connects_elsewhere_fences_the_older(self):
        here, there = self.sidecars
        older = here.subscribe("me")
        older.expect("hello")
        self.register_for_long(here, "x", "y")
        self.assertEqual(answered(there, "DELETE", "/v1/caches/c/entries/x")[0], 202)
        event = older.expect("evict", key="x")
        older.send(f"ack {event['seq']}")
        older.expect("ok")
        newer = there.subscribe("me")
        newer.expect("hello")
        self.assertEqual(older.expect("err")["code"], "fenced")
        self.assertEqual(answered(here, "DELETE", "/v1/caches/c/entries/y")[0], 202)
        event = newer.expect("evict")
        self.assertEqual(event["key"], "y", "what was acknowledged there is not told again here")
        newer.send(f"ack {event['seq']}")
        newer.expect("ok")
        wait_until(lambda: there.entry("c", "y") is None and here.entry("c", "x") is None, "both are gone")

    def test_an_eviction_waits_for_subscribers_of_both(self):
        here, there = self.sidecars
        one, other = here.subscribe("one"), there.subscribe("other")
        one.expect("hello"), other.expect("hello")
        self.register_for_long(here, "shared")
        self.assertEqual(answered(here, "DELETE", "/v1/caches/c/entries/shared")[0], 202)
        seq = one.expect("evict")["seq"]
        self.assertEqual(other.expect("evict")["seq"], seq)
        one.send(f"ack {seq}")
        one.expect("ok")
        self.assertEqual(there.entry("c", "shared")["state"], "evicting")
        other.send(f"ack {seq}")
        other.expect("ok")
        wait_until(lambda: here.entry("c", "shared") is None, "the last acknowledgement")

    def test_one_after_the_other_is_killed(self):
        """The remaining sidecar reports every end of a life to all subscribers, and no ended entry was in use."""
        rounds, seconds, count = self.deaths
        users = self.space.own(RacingUsers(self.space, self.store, self.sidecars).start())
        troubles = []
        for number in range(rounds):
            victim, other = self.sidecars[number % 2], self.sidecars[1 - number % 2]
            tries = itertools.count()
            wait_until(lambda: users.register(other, [f"round/{number}/{next(tries)}/{n}" for n in range(count)]),
                       "the registration")
            victim.kill()
            troubles.append((time.monotonic(), time.monotonic() + TAKEOVER))
            time.sleep(seconds)
            victim.start()
        users.judge(self, troubles)


class SeveralSidecarsOnThree(SeveralSidecars):
    kind = EtcdCluster

    @unittest.skipUnless(SOAK, "the long form")
    def test_one_after_the_other_is_killed(self):
        super().test_one_after_the_other_is_killed()

    @unittest.skipUnless(SOAK, "the long form")
    def test_an_eviction_waits_for_subscribers_of_both(self):
        super().test_an_eviction_waits_for_subscribers_of_both()

    @unittest.skipUnless(SOAK, "the long form")
    def test_a_name_that_connects_elsewhere_fences_the_older(self):
        super().test_a_name_that_connects_elsewhere_fences_the_older()


class SeveralHostingMembers(SeveralSidecars):
    """The sidecars of two members of one Leasehold cluster."""

    kind = HostingCluster


class EarlierFormat(unittest.TestCase):
    def test_a_sidecar_starts_on_a_full_etcd_and_raises_the_format_when_there_is_room(self):
        def ask(*words):
            done = etcd.etcdctl(*words)
            self.assertEqual(0, done.returncode, done.stderr)
            return done.stdout.strip()

        space = Workspace()
        self.addCleanup(space.close)
        etcd = space.own(harness.Etcd(space, None, tls=False, extra=["--quota-backend-bytes", str(4 << 20)])).start()
        sidecar = space.own(harness.Sidecar(space, None, [etcd.endpoint], caches=["c:ttl=1h"])).start()
        self.assertEqual("3", ask("get", "--print-value-only", "/leasehold/format"))
        self.assertEqual(201, sidecar.call("POST", "/v1/caches/c/hit/k")[0])
        sidecar.stop()
        ask("del", "/leasehold/format")
        wait_until(lambda: "space exceeded" in etcd.etcdctl("put", "history", input="x" * 500_000).stderr, "the quota")
        sidecar.spawn()
        wait_until(lambda: sidecar.api_path.exists() and sidecar.events_path.exists(), "the second start", log=sidecar.log)
        self.assertEqual("live", sidecar.entry("c", "k")["state"])
        ask("compact", re.search(r'"Revision" : (\d+)', ask("endpoint", "status", "-w", "fields"))[1])
        ask("defrag")
        ask("alarm", "disarm")
        wait_until(lambda: ask("get", "--print-value-only", "/leasehold/format") == "3", "the format", 60)


class Command(unittest.TestCase):
    """The messages of `leasehold sidecar` when it cannot start."""

    def refuse(self, *arguments, environment=None):
        program = os.path.abspath(leasehold())
        with tempfile.TemporaryDirectory() as folder:
            result = run("env", "-C", folder, program, "sidecar", *arguments, timeout=20, environment=environment)
            self.assertEqual(os.listdir(folder), [], "what is refused leaves nothing behind")
        self.assertNotEqual(result.returncode, 0)
        return one_line(result.stderr)

    def test_etcd_has_no_caches_to_attach_to(self):
        space = Workspace()
        self.addCleanup(space.close)
        etcd = space.own(harness.Etcd(space, None, tls=False)).start()
        said = run(leasehold(), "sidecar", "--endpoints", etcd.endpoint, "--data-dir", space / "sidecar")
        self.assertEqual(1, said.returncode)
        self.assertRegex(said.stderr, "no cache is given: .*it is etcd")

    def test_refusals_name_the_setting(self):
        cache = ["--cache", "c:ttl=7d"]
        self.assertIn("--endpoints is missing", self.refuse(*cache))
        self.assertIn("--key is missing", self.refuse("--endpoints", "https://a:1", "--cert", "x", *cache))
        self.assertIn("https endpoints", self.refuse("--endpoints", "a:1", "--cacert", "x", *cache))
        self.assertIn("has no password", self.refuse("--endpoints", "a:1", "--user", "root", *cache))
        self.assertIn("did you mean 'endpoints'", self.refuse("--endpoint", "a:1", *cache))
        self.assertIn("ftp", self.refuse("--endpoints", "ftp://a:1", *cache))
        self.assertIn("--name", self.refuse("--endpoints", "a:1", "--cache", "c:ttl=7d,scope=node"))


if __name__ == "__main__":
    unittest.main()
