"""Users of a build cache, subscribers of its evictions, and the check that all answers to them are consistent.

The TTL is a few seconds, so that entries are registered, renewed, evicted and revived all the time:
- hot keys are hit repeatedly and should never be evicted;
- racing keys are hit at about the moment at which their lease expires;
- cold keys are registered once.
The consumer "steady" is always connected; "rough" rejects some items, disconnects and is killed in the middle of its work.
"""

import functools
import http.client
import json
import math
import random
import sys
import threading
import time
from pathlib import Path

import shared  # noqa: F401
from eviction_promises import DELETED, GONE, LIVE, NEW, REFUSED, UNKNOWN, Promises, Subscriber, Use
from harness import PATIENCE, UnixHTTP, spawn, wait_until

THREADS = 3
PAUSE_SECONDS = 0.06
CALL_SECONDS = 4.0
ROUGH_LIFE_SECONDS = (1.0, 8.0)
# The limit for first deliveries to a connected consumer, without faults. They need about five commits and read barriers in a
# row, each of which takes a third of a second on an overloaded machine.
LATE_SECONDS = 10.0 * PATIENCE
# The delay that a fault may cause after its end: an election, and the consumer's reconnection to a socket that was gone.
RECOVERY_SECONDS = 5.0 * PATIENCE
DRAINED_SECONDS = 60.0
SUBSCRIBED_SECONDS = 20.0
# The time between two readings of a cursor. A sidecar commits the events that it skips after a second.
CURSOR_SECONDS = 2.0
# Options of a consumer that only acknowledges.
CALM = ("--nak", "0", "--leave", "0", "--pause", "0")
ANSWERS = {204: LIVE, 200: LIVE, 201: NEW, 410: GONE, 202: DELETED, 404: REFUSED}


class Consumer:
    """One consumer name, in a series of processes; the journal outlives them."""

    def __init__(self, space, name, address, *options):
        self.name, self.journal = name, space / f"consumer-{name}.journal"
        self.log = space / f"consumer-{name}.log"
        self.script = [
            sys.executable, "-B", Path(__file__).resolve().parent / "eviction_consumer.py", name, address, self.journal]
        self.options = [str(option) for option in options]
        self.process = None
        self.kills = 0

    def start(self, *options):
        """`options`: override the consumer's own for this process."""
        self.process = spawn([*self.script, *self.options, *options], self.log)
        return self

    def kill(self):
        if self.process:
            self.kills += self.process.poll() is None
            self.process.kill()
            self.process.wait()

    stop = kill

    def lines(self):
        if not self.journal.exists():
            return []
        # A kill can truncate only the last line.
        return [json.loads(line) for line in self.journal.read_bytes().split(b"\n")[:-1]]


class CacheUsers:
    """A subclass provides the location of the sidecars: `api()`, and `lead_to` for the consumers."""

    cache, ttl, window = "chaos", 3.0, 0.5
    hot, racing = 8, 12
    # Racing keys are hit within this interval around the end of the lease, in seconds.
    race = (-0.4, 0.4)
    # The pause before each answer of a consumer: hits that arrive meanwhile cancel evictions.
    pause = 0.0

    def __init__(self, space, seed):
        self.random = random.Random(seed)
        self.address = space / "sidecar"
        self.uses = []
        self.failures = []
        options = ["--cache", self.cache, "--pause", self.pause]
        self.steady = Consumer(space, "steady", self.address, *options)
        self.rough = Consumer(space, "rough", self.address, *options, "--nak", 0.15, "--leave", 2.0)
        self.cold = 0
        self.races = {}         # racing key → the time of its next hit
        self.names = {}         # hot or racing key → the key that replaces it
        self.lock = threading.Lock()
        self._stopping = threading.Event()
        self._threads = []

    def api(self):
        """The socket to use now."""
        raise NotImplementedError

    def lead_to(self, *sockets):
        """Sets the sockets to which consumers connect from now on; they try any of these."""
        fresh = self.address.with_suffix(".new")
        fresh.write_text("\n".join(map(str, sockets)))
        fresh.rename(self.address)

    # Running

    def works(self):
        return [self._use] * THREADS + [self._torment]

    def start(self):
        # An eviction is delivered only to consumers that subscribed before it was settled.
        for consumer in (self.steady, self.rough):
            consumer.start()
        for consumer in (self.steady, self.rough):
            self._wait_for_hello(consumer)
        for work in self.works():
            thread = threading.Thread(target=self._run, args=(work, random.Random(self.random.random())), daemon=True)
            self._threads.append(thread)
            thread.start()
        return self

    def _run(self, work, random):
        try:
            work(random)
        except Exception as problem:
            self.failures.append(f"{work.__name__}: {problem!r}")

    def _torment(self, random):
        """Kills the rough consumer at random moments and restarts it."""
        while not self._stopping.wait(random.uniform(*ROUGH_LIFE_SECONDS)):
            self.rough.kill()
            time.sleep(random.uniform(0, 1.0))
            self.rough.start()

    def _use(self, random):
        while not self._stopping.wait(random.expovariate(1 / PAUSE_SECONDS)):
            self.ask(*self._choose(random))

    def _choose(self, random):
        """Returns (method, path below the cache, key)."""
        kind = random.random()
        if kind < 0.5:
            key = self._name(f"hot/{random.randrange(self.hot)}")
        elif kind < 0.85 and (racing := self._due()):
            key = racing
        else:
            with self.lock:
                self.cold += 1
                key = f"cold/{self.cold}" if random.random() < 0.7 else f"cold/{random.randint(1, self.cold)}"
        if kind > 0.97:
            return "DELETE", f"entries/{key}", key
        if random.random() < 0.15:
            return "PUT", f"entries/{key}", key
        return "POST", f"hit/{key}", key

    def _due(self):
        now = time.monotonic()
        with self.lock:
            for number in range(self.racing):
                key = self._name(f"race/{number}")
                if self.races.get(key, 0) <= now:
                    self.races[key] = now + self.ttl + self.window + self.random.uniform(*self.race)
                    return key
        return None

    def _name(self, key):
        return self.names.get(key, key)

    def ask(self, method, path, key):
        connection = UnixHTTP(self.api(), CALL_SECONDS)
        try:
            connection.connect()
        except OSError:
            return                  # never sent
        start, deletes = time.monotonic(), method == "DELETE"
        try:
            status, answer = connection.call(
                method, f"/v1/caches/{self.cache}/{path}", {"size": 1} if method == "PUT" else None)
        except (OSError, http.client.HTTPException, ValueError):
            status, answer = 504, None
        finally:
            connection.close()
        if status in ANSWERS:
            self.uses.append(Use(key, start, time.monotonic(), ANSWERS[status], deletes))
        elif status in (500, 503, 504):
            self._lose(Use(key, start, math.inf, UNKNOWN, deletes))
        else:
            self.failures.append(f"{method} {path}: {status} {answer}")

    def _lose(self, use):
        """A use without an answer makes later results of its key ambiguous, so another key replaces it."""
        self.uses.append(use)
        self.names[use.key.rstrip("~")] = use.key + "~"

    # The end

    def drain(self):
        """Stops all uses and waits until every entry has been evicted and acknowledged, so that nothing is outstanding."""
        self._stopping.set()
        for thread in self._threads:
            thread.join(CALL_SECONDS * 3)
        self.rough.kill()
        self.rough.start(*CALM)
        self.left = "no answer"
        try:
            wait_until(self._is_empty, "the end of all evictions", DRAINED_SECONDS, 0.2)
        except AssertionError as problem:
            raise AssertionError(f"{problem}; there are {self.left}") from None
        for consumer in (self.steady, self.rough):
            wait_until(functools.partial(self._is_at_head, consumer), f"the cursor of {consumer.name} at the journal's head",
                       DRAINED_SECONDS, CURSOR_SECONDS)

    def _is_at_head(self, consumer):
        """Restarts a consumer to read its cursor. The cursor may still lag: it is committed after the removal of the entries,
        and passes cancelled evictions even later. But it must include what the sidecar has confirmed."""
        consumer.kill()
        lines = consumer.lines()
        consumer.start(*CALM)
        hello = self._wait_for_hello(consumer, len(lines))
        if any(line["kind"] == "ok" and line["seq"] == hello["acked"] + 1 for line in lines):
            self.failures.append(f"{consumer.name}: its cursor is at {hello['acked']}, although the next event was confirmed")
        return hello["acked"] == hello["head"]

    @staticmethod
    def _wait_for_hello(consumer, since=0):
        """`since`: the number of older lines in the consumer's journal."""
        return wait_until(lambda: next((line for line in consumer.lines()[since:] if line["kind"] == "hello"), None),
                          f"the subscription of {consumer.name}", SUBSCRIBED_SECONDS, 0.1)

    def _is_empty(self):
        connection = UnixHTTP(self.api(), CALL_SECONDS)
        try:
            status, answer = connection.call("GET", f"/v1/caches/{self.cache}/entries?limit=10")
        except (OSError, http.client.HTTPException, ValueError):
            return False
        finally:
            connection.close()
        self.left = answer
        return status == 200 and not answer["entries"]

    def violations(self, troubles=()):
        yield from self.failures
        self.told = [Subscriber(consumer.name, consumer.lines(), consumer is self.steady)
                     for consumer in (self.steady, self.rough)]
        recovered = [(start, end + RECOVERY_SECONDS) for start, end in troubles]
        yield from Promises(
            self.uses, self.told, self.ttl, self.window, LATE_SECONDS, recovered).violations()

    def races_won(self):
        """(by hits, by expiries): racing keys that a hit found alive, and delivered evictions of racing keys that no hit
        cancelled. Call it after `violations`."""
        steady = self.told[0]
        return (sum(use.answer == LIVE and use.key.startswith("race/") for use in self.uses),
                sum(eviction.key.startswith("race/") and eviction.sequence not in steady.cancels
                    for eviction in steady.evictions.values()))

    def stop(self):
        self._stopping.set()
        for thread in self._threads:
            thread.join(CALL_SECONDS)
        self.steady.kill()
        self.rough.kill()

    def summary(self):
        answers = {}
        for use in self.uses:
            answers[use.answer] = answers.get(use.answer, 0) + 1
        told = ", ".join(
            f"{subscriber.name} {len(subscriber.evictions)} and {len(subscriber.cancels)} called off"
            for subscriber in getattr(self, "told", ()))
        return (f"  cache: {', '.join(f'{count} {name}' for name, count in sorted(answers.items()))}; evictions: "
                f"{told or 'not counted'}; rough was killed {self.rough.kills} times")
