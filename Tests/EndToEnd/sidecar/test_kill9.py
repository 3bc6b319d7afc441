"""SIGKILL at random moments under load: no answered request is lost, no entry ends early, and none lives on for long.

Thousands of entries are registered while the process is killed repeatedly. Half of them are long-lived ("long"), half expire
during the test ("short"), and a few hundred of both are hit continuously ("hot"). One subscriber acknowledges every second
eviction and leaves the others unacknowledged. A model records the answers, and after each restart:
* every entry whose registration was answered exists, unless the acknowledgement of its eviction was sent;
* no entry exists whose acknowledgement was answered with `ok`;
* every eviction that was received but not acknowledged is delivered again with its sequence number;
* no eviction came before the entry's TTL had passed since its last answered hit, by this process's monotonic clock;
* remaining TTLs have continued: they are not shorter than the elapsed time explains, and longer by at most the outage + 1 s.

The seed of the moments is printed; KILL9_SEED repeats them. A killed process loses no page cache: power failures are covered by
the tests with the simulated disk.
"""

import collections
import contextlib
import http.client
import json
import os
import random
import threading
import time
import unittest

from harness import PKI, Node, Workspace, total, wait_until

SOAK = "SOAK" in os.environ
ROUNDS = int(os.environ.get("KILL9_ROUNDS", "40" if SOAK else "9"))
ENTRIES = 10_000 if SOAK else 4_000
SHORT_TTL_SECONDS = (3, 50) if SOAK else (3, 20)
HOT = 400
HOT_TTL_SECONDS = 6
WINDOW_SECONDS = 1.0
LONG_TTL_SECONDS = 3_600
CACHE = "/v1/caches/c"
NETWORK = (OSError, http.client.HTTPException, ValueError)


class Entry:
    """This process's knowledge of a key; times are on its monotonic clock."""

    __slots__ = ("key", "ttl", "hit_at", "seq", "acknowledgement", "deleted")

    def __init__(self, key, ttl):
        self.key, self.ttl = key, ttl
        self.deleted = False          # deletion requested, whatever its TTL
        self.hit_at = None            # time when the last answered registration or hit was sent
        self.seq = None               # the eviction's sequence number, once delivered
        self.acknowledgement = None   # None, "sent", "ok"


class Model:
    def __init__(self, random):
        self.lock = threading.Lock()
        self.random = random
        self.waiting = [Entry(f"long/{n}", LONG_TTL_SECONDS) for n in range(ENTRIES // 2)]
        self.waiting += [Entry(f"short/{n}", random.randint(*SHORT_TTL_SECONDS)) for n in range(ENTRIES // 2)]
        random.shuffle(self.waiting)
        self.cold = {}        # registered, answered, never hit again
        self.hot = {f"hot/{n}": Entry(f"hot/{n}", HOT_TTL_SECONDS) for n in range(HOT)}
        self.limbo = set()    # registrations without an answer: their events are ignored
        self.early = []
        self.renamed = 0

    def evicted(self, event, received):
        """Records a delivered eviction. Returns whether to acknowledge it."""
        key, seq = event["key"], event["seq"]
        with self.lock:
            entry = self.cold.get(key) or self.hot.get(key)
            if entry is None or entry.hit_at is None:
                return True
            # A hot entry may have been hit again since the eviction was decided; the lists check its lives.
            if key in self.cold:
                if event["why"] == "expired" and received < entry.hit_at + entry.ttl and entry.seq is None:
                    self.early.append(f"{key}: {received - entry.hit_at:.3f} s after its last hit, TTL {entry.ttl} s")
                if entry.seq not in (None, seq):
                    self.early.append(f"{key}: evicted under {entry.seq} and under {seq}, without a hit between")
                entry.seq = seq
                if is_acknowledged(key):
                    entry.acknowledgement = entry.acknowledgement or "sent"
                    return True
                return False
            return True

    def owed(self):
        with self.lock:
            return {entry.seq: entry.key for entry in self.cold.values()
                    if entry.seq is not None and entry.acknowledgement is None}


def is_acknowledged(key):
    """The evictions of every second entry are acknowledged."""
    return int(key.rsplit("/", 1)[1].split("-")[0]) % 2 == 0


class Subscriber(threading.Thread):
    """Reads the stream, records evictions in the model, and acknowledges half of them. Ends with the connection."""

    def __init__(self, node, model):
        super().__init__(daemon=True)
        self.model = model
        self.lines = node.subscribe("keeper", inflight=65536, batch=500, ackwait="1h")
        self.seen = set()
        self.sent = collections.deque()     # keys of unanswered acknowledgements, in order
        self.failures = []
        self.start()

    def run(self):
        with contextlib.suppress(*NETWORK):
            while not self.lines.is_closed:
                self.lines.receive(1.0)
                received = time.monotonic()
                lines, self.lines.lines = self.lines.lines, []
                for line in lines:
                    self.take(line, received)

    def take(self, line, received):
        kind = line["t"]
        if kind == "evict":
            events = line.get("items", [line])
            wanted = [event for event in events if self.model.evicted(event, received)]
            self.seen |= {event["seq"] for event in events}
            if wanted:
                self.sent.append([event["key"] for event in wanted])
                self.lines.send({"op": "ack", "seqs": [event["seq"] for event in wanted]})
        elif kind == "cancel":
            self.sent.append([])
            self.lines.send({"op": "ack", "seqs": [line["seq"]]})
        elif kind == "ok":
            keys = self.sent.popleft()
            with self.model.lock:
                for key in keys:
                    if key in self.model.cold:
                        self.model.cold[key].acknowledgement = "ok"
        elif kind == "err":
            keys = self.sent.popleft()
            # A hot entry was revived, so its acknowledgement is correctly rejected as stale.
            cold = [key for key in keys if key in self.model.cold]
            if line["code"] != "stale" or (cold and len(cold) == len(keys)):
                self.failures.append(f"{line} for {keys[:3]}")
        elif kind == "gap":
            self.failures.append(f"{line}")

    def stop(self):
        self.lines.stop()


class Load(threading.Thread):
    """Registers waiting entries and hits the hot ones until the process dies or `stop` is called."""

    def __init__(self, node, model, seed):
        super().__init__(daemon=True)
        self.node, self.model = node, model
        self.random = random.Random(seed)
        self.stopping = threading.Event()
        self.hits = 0
        self.start()

    def run(self):
        with contextlib.suppress(*NETWORK), contextlib.closing(self.node.api()) as api:
            while not self.stopping.is_set():
                self.register(api)
                self.hit(api)
                self.stopping.wait(0.02)

    def register(self, api):
        with self.model.lock:
            batch = [self.model.waiting.pop() for _ in range(min(20, len(self.model.waiting)))]
        if not batch:
            return
        sent = time.monotonic()
        answered = False
        try:
            body = "".join(json.dumps({"key": entry.key, "ttl": f"{entry.ttl}s"}) + "\n" for entry in batch)
            status, answer = api.call("POST", f"{CACHE}/hits", body)
            answered = status == 200 and answer["registered"] == len(batch)
            if status == 200 and not answered:
                raise AssertionError(f"a new key was known: {answer}")
        finally:
            with self.model.lock:
                for entry in batch:
                    if answered:
                        entry.hit_at = sent
                        self.model.cold[entry.key] = entry
                    else:
                        # It is unknown whether this key exists, so another key takes its place.
                        self.model.limbo.add(entry.key)
                        self.model.renamed += 1
                        self.model.waiting.append(Entry(f"{entry.key.split('-')[0]}-{self.model.renamed}", entry.ttl))

    def hit(self, api):
        keys = self.random.sample(sorted(self.model.hot), 60)
        sent = time.monotonic()
        body = "".join(json.dumps({"key": key, "ttl": f"{HOT_TTL_SECONDS}s"}) + "\n" for key in keys)
        status, answer = api.call("POST", f"{CACHE}/hits", body)
        if status == 503:
            return                  # The machine stood still. Nobody knows which hits count.
        if status != 200:
            raise AssertionError(f"{status} {answer}")
        refused = set(answer["evicting"])
        with self.model.lock:
            for key in keys:
                if key not in refused:
                    self.model.hot[key].hit_at = max(sent, self.model.hot[key].hit_at or 0)
        self.hits += len(keys)

    def stop(self):
        self.stopping.set()
        self.join(20)


class Kill9(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.seed = int(os.environ.get("KILL9_SEED", random.SystemRandom().randrange(1 << 32)))
        print(f"  kill -9: {ROUNDS} rounds, KILL9_SEED={cls.seed}", flush=True)
        cls.random = random.Random(cls.seed)
        cls.node = cls.space.own(
            Node(cls.space, PKI(cls.space / "pki"),
                 caches=[f"c:ttl={LONG_TTL_SECONDS}s,window=1s,jitter=0,register=on-hit",
                         "still:ttl=1h,window=10m,jitter=0,register=on-hit"]))

    def test_kills_again_and_again(self):
        model = Model(self.random)
        node = self.node.start()
        still = [f"still/{n}" for n in range(50)]
        self.assertEqual(node.call("POST", "/v1/caches/still/hits", "\n".join(still) + "\n")[1]["registered"], 50)
        killed_at, subscriber, before = None, None, self.remaining(node)
        hits = 0
        for round in range(ROUNDS + 1):
            if round > 0:
                before = self.check(node, model, subscriber, before, killed_at, slack=1.0)
            if round == ROUNDS:
                break
            subscriber = Subscriber(node, model)
            loads = [Load(node, model, self.random.random()) for _ in range(2)]
            time.sleep(self.random.uniform(0.2, 3.5))   # a random moment, under load
            before = self.remaining(node)
            time.sleep(self.random.uniform(0.0, 0.3))
            killed_at = self.mark(node, round)
            time.sleep(self.random.uniform(0.0, 0.03))  # any moment between two writes of the load
            node.kill()
            for load in loads:
                load.join(20)
                hits += load.hits
            subscriber.join(20)
            self.assertFalse(subscriber.failures)
            if round % 4 == 3:      # once more during the recovery
                node.spawn()
                time.sleep(self.random.uniform(0.0, 0.25))
                node.kill()
            node.start()
        owed, done = len(model.owed()), sum(entry.acknowledgement == "ok" for entry in model.cold.values())
        print(f"  kill -9: {hits} hits; after the last round {len(model.cold)} entries, {done} evictions acknowledged, "
              f"{owed} owed, {len(model.limbo)} registrations without answer", flush=True)
        self.finish(node, model)
        self.kill_while_idle(node)

    def mark(self, node, name):
        """Writes a mark and returns the time before the request. The lease clock is durable as of the last write, which may have
        taken long; after this answer it is durable as of the returned time."""
        now = time.monotonic()
        self.assertEqual(node.call("PUT", f"{CACHE}/entries/mark/{name}", {})[0], 201)
        return now

    # -- after a restart

    def check(self, node, model, subscriber, before, killed_at, slack):
        after = self.remaining(node)
        self.check_remaining(before, after, time_down=after["asked"] - killed_at, slack=slack)
        with model.lock:
            known = {
                entry.key: (entry.hit_at + (0 if entry.deleted else entry.ttl), entry.seq, entry.acknowledgement)
                for entry in model.cold.values()}
            hot = {entry.key: entry.hit_at for entry in model.hot.values() if entry.hit_at is not None}
        entries = node.entries("c")
        listed = time.monotonic()
        lost, undead, early, forgotten = [], [], [], []
        for key, (deadline, seq, acknowledgement) in known.items():
            entry = entries.get(key)
            if entry is None and acknowledgement is None:
                lost.append(key)
            if entry is not None and acknowledgement == "ok":
                undead.append(key)
            if listed < deadline and acknowledgement is None and (entry or {}).get("state") != "live":
                early.append((key, entry))
            if seq is not None and acknowledgement is None and (entry or {}).get("seq") != seq:
                forgotten.append((key, seq, entry))
        for key, hit_at in hot.items():
            if listed < hit_at + HOT_TTL_SECONDS and entries.get(key, {}).get("state") != "live":
                early.append((key, f"{listed - hit_at:.2f} s after its last hit", entries.get(key)))
        self.assertFalse(lost[:5], "entries that were answered and are gone")
        self.assertFalse(undead[:5], "entries whose acknowledgement was answered ok")
        self.assertFalse(early[:5], "entries that ended before their TTL")
        self.assertFalse(model.early[:5], "evictions before the TTL")
        self.assertFalse(forgotten[:5], "owed evictions that are not owed any more")
        self.check_owed(node, model)
        return after

    def check_owed(self, node, model):
        """A new connection receives every unacknowledged eviction again, with the same sequence numbers."""
        owed = model.owed()
        reader = Subscriber(node, model)
        try:
            wait_until(lambda: owed.keys() <= reader.seen or reader.failures, "the delivery of all that is owed", 30)
        except AssertionError:
            missing = sorted(owed.keys() - reader.seen)
            raise AssertionError(f"{len(missing)} of {len(owed)} owed evictions did not come: {missing[:5]}…") from None
        finally:
            reader.stop()
            reader.join(5)
        self.assertFalse(reader.failures)

    def remaining(self, node):
        """The remaining TTLs of entries without hits, with the times before and after the request."""
        asked = time.monotonic()
        entries = node.entries("still")
        return {"asked": asked, "answered": time.monotonic(),
                "seconds": {key: entry["remaining"] for key, entry in entries.items()}}

    def check_remaining(self, before, after, time_down, slack):
        least_passed = after["asked"] - before["answered"]
        most_passed = after["answered"] - before["asked"]
        self.assertEqual(len(after["seconds"]), 50)
        for key, was in before["seconds"].items():
            now = after["seconds"][key]
            self.assertGreaterEqual(now, was - most_passed - 0.05, f"{key} has lost TTL")
            self.assertLessEqual(
                now, was - least_passed + time_down + slack, f"{key} was given TTL ({time_down:.2f} s down)")

    # -- the end

    def finish(self, node, model):
        """All entries are evicted and half of them acknowledged. After one more kill, exactly the others are delivered again."""
        with model.lock:
            self.assertTrue(model.cold)
        subscriber = Subscriber(node, model)
        load = Load(node, model, self.random.random())
        wait_until(lambda: not model.waiting, "the registration of all entries", 300)
        wait_until(lambda: len(model.cold) == ENTRIES, "the registration of all entries", 10)
        load.stop()
        long = [key for key in model.cold if key.startswith("long/")]
        with contextlib.closing(node.api(60)) as api:
            for key in long:
                model.cold[key].deleted = True
                self.assertEqual(api.call("DELETE", f"{CACHE}/entries/{key}")[0], 202)
        wait_until(lambda: all(entry.seq for entry in list(model.cold.values())), "the eviction of all entries",
                   SHORT_TTL_SECONDS[1] + 30, 0.1)
        wait_until(lambda: not subscriber.sent, "the answers to all acknowledgements", 20)
        killed_at = self.mark(node, "last")
        before = self.remaining(node)
        node.kill()
        subscriber.join(20)
        self.assertFalse(subscriber.failures)
        node.start()
        self.check(node, model, subscriber, before, killed_at, slack=1.0)
        owed = model.owed()
        evicting = {key for key in node.entries("c", state="evicting") if key in model.cold}
        self.assertEqual(evicting, set(owed.values()))
        self.assertEqual(len(owed), sum(not is_acknowledged(key) for key in model.cold))
        # In the end everything is acknowledged, and no entry is left.
        reader = node.subscribe("keeper", inflight=65536, batch=500, ackwait="1h")
        self.addCleanup(reader.stop)
        head = reader.expect("hello")["head"]
        reader.send(f"ack to {head}")
        reader.expect("ok", seconds=30)
        self.assertFalse({key for key in node.entries("c", state="evicting") if key in model.cold})

    def kill_while_idle(self, node):
        """Without load the log has a record of the lease clock for each 32nd of the time to the nearest deadline. A lease gains
        no more than the time since the last one."""
        def written():
            return total(node.metrics(), "leasehold_log_written_bytes_total")

        self.assertEqual(0, node.etcdctl("lease", "grant", "60").returncode)
        sizes = [written()]

        def is_silent():
            sizes.append(written())
            return sizes[-1] - sizes[-2] < 1_000
        wait_until(is_silent, "silence", 60, 0.5)
        before = self.remaining(node)
        for _ in range(4):
            recorded = time.monotonic()
            size = written()
            wait_until(lambda: written() > size, "the lease clock's next record")
        node.kill()
        node.start()
        after = self.remaining(node)
        self.check_remaining(before, after, time_down=after["asked"] - recorded, slack=1.0)


if __name__ == "__main__":
    unittest.main()
