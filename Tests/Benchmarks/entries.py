"""The sidecar's own job beside Redis: register entries, renew them, and get a callback for each when all expire at once.

Redis does less: it repeats no lost notification, and waits for no acknowledgement.
"""

import contextlib
import dataclasses
import functools
import itertools
import json
import os
import shutil
import statistics
import threading
import time

import eviction_storm
import loads
import redis_peer
import servers
import storm
import tools

CACHE = eviction_storm.CACHE
POLICY = "ttl=12h,window=1s,jitter=0,register=on-hit"
# The sidecar has forgotten its renewals by then, and the allocator has returned their memory.
REST_SECONDS = 11
PROBE_SECONDS = 0.005


@dataclasses.dataclass
class Figures:
    """For one entry, apart from the last four."""
    memory_bytes: float = 0
    register_microseconds: float = 0
    renew_microseconds: float = 0
    expire_microseconds: float = 0
    storm_seconds: float = 0
    busy_storm_seconds: float = None
    hit_p99_ms: float = None
    cancel_p99_ms: float = None


@functools.lru_cache(maxsize=1)
def batches(count):
    return [[loads.digest(number) for number in range(first, min(first + loads.BATCH_KEYS, count))]
            for first in range(0, count, loads.BATCH_KEYS)]


class Node(servers.LeaseholdWithSidecar):
    def arguments(self):
        return [*super().arguments(), "--cache", f"{CACHE}:{POLICY}"]


class Sidecar(Node):
    """It uses the etcd at `endpoint`."""

    endpoint = None

    def arguments(self):
        own = super().arguments()
        return ["sidecar", "--name=s", "--data-dir", os.path.join(self.folder, "data"), "--endpoints", self.endpoint,
                *own[own.index("--sidecar-api"):]]

    def is_ready(self):
        return bool(self.ask("GET", "/v1/caches/busy"))


class Probe(threading.Thread):
    """Repeats one call, and keeps its times."""

    def __init__(self, call):
        super().__init__(daemon=True)
        self.call, self.seconds, self.ends = call, [], threading.Event()
        self.start()

    def run(self):
        for number in itertools.count():
            begun = time.monotonic()
            self.call(number)
            self.seconds.append(time.monotonic() - begun)
            if self.ends.wait(PROBE_SECONDS):
                return

    def p99_ms(self):
        if not self.is_alive():
            raise SystemExit("a call has failed during the evictions")
        self.ends.set()
        self.join()
        return sorted(self.seconds)[len(self.seconds) * 99 // 100] * 1e3


class Leasehold:
    """`processes` are the sidecar's, and that of its etcd."""

    def __init__(self, server, *others):
        self.server, self.processes = server, [server, *others]

    def hit(self, keys):
        self.server.ask("POST", f"/v1/caches/{CACHE}/hits", b"\n".join(keys), loads.REGISTERING_SECONDS)

    register = renew = hit

    def expire_in(self, keys, seconds):
        ttl = f"{(seconds - eviction_storm.WINDOW_SECONDS) * 1e3:.0f}ms"
        lines = "\n".join(json.dumps({"key": key.decode(), "ttl": ttl}) for key in keys)
        self.server.ask("POST", f"/v1/caches/{CACHE}/entries", lines, loads.REGISTERING_SECONDS)

    def await_callbacks(self, count, due, figures=None):
        """With `figures`, a caller hits and cancels meanwhile."""
        reader = eviction_storm.Reader(self.server, count)
        time.sleep(max(0.0, due - time.monotonic()))
        probes = [Probe(self.hit_probe), Probe(self.cancel_probe)] if figures else []
        reader.run()
        reader.subscriber.socket.close()
        if reader.problem:
            raise SystemExit(f"the evictions have not all come: {reader.problem}")
        if figures:
            figures.hit_p99_ms, figures.cancel_p99_ms = (probe.p99_ms() for probe in probes)

    def hit_probe(self, _):
        self.server.ask("POST", "/v1/caches/busy/hit/probe", seconds=storm.PATIENCE_SECONDS)

    def cancel_probe(self, number):
        self.server.ask("POST", f"/v1/pipelines/p{number}/cancel", seconds=storm.PATIENCE_SECONDS)


class Redis:
    def __init__(self, server):
        self.server, self.processes = server, [server]
        self.send([b"CONFIG SET notify-keyspace-events Ex"])

    def send(self, commands):
        self.server.connection.sendall(b"\r\n".join(commands) + b"\r\n")
        answered = 0
        while answered < len(commands):
            data = self.server.connection.recv(1 << 16)
            if not data or b"-" in data:
                raise SystemExit(f"redis says {data[:200]!r}")
            answered += data.count(b"\n")

    def register(self, keys):
        self.send([b"SET %s 1 EX 43200" % key for key in keys])

    def renew(self, keys):
        self.send([b"EXPIRE %s 43200" % key for key in keys])

    def expire_in(self, keys, seconds):
        self.send([b"PEXPIRE %s %d" % (key, seconds * 1e3) for key in keys])

    def await_callbacks(self, count, *_):
        with self.server.connect() as subscriber:
            subscriber.settimeout(storm.PATIENCE_SECONDS)
            subscriber.sendall(b"SUBSCRIBE __keyevent@0__:expired\r\n")
            # Each message begins with the only star in it, and so does the answer to SUBSCRIBE.
            told = -1
            while told < count:
                data = subscriber.recv(1 << 20)
                if not data:
                    raise SystemExit("redis has dropped its subscriber")
                told += data.count(b"*")


def make_due(store, count, pass_seconds):
    """Gives all entries one deadline, waits until a second before it, and returns it."""
    due = time.monotonic() + 2 * pass_seconds + REST_SECONDS
    for keys in batches(count):
        if time.monotonic() > due - 3:
            raise SystemExit("the entries have not all got their deadline in time")
        store.expire_in(keys, due - time.monotonic())
    time.sleep(max(0.0, due - 1 - time.monotonic()))
    return due


def measure(store, count, callers=None):
    """`callers` hit and cancel during the storm ("same"), or during a "second" one: a node slows its evictions down for them."""

    def cpu_microseconds():
        return sum(servers.Server.cpu_seconds(one) for one in store.processes) * 1e6 / count

    def memory_bytes():
        return sum(servers.Server.memory(one)[0] for one in store.processes) / count

    def cost(step):
        before = cpu_microseconds()
        for keys in batches(count):
            step(keys)
        time.sleep(eviction_storm.WINDOW_SECONDS + 0.5)
        return cpu_microseconds() - before

    figures, empty_bytes, begun = Figures(), memory_bytes(), time.monotonic()
    figures.register_microseconds = cost(store.register)
    pass_seconds = time.monotonic() - begun
    figures.renew_microseconds = cost(store.renew)
    time.sleep(REST_SECONDS - eviction_storm.WINDOW_SECONDS - 0.5)
    figures.memory_bytes = memory_bytes() - empty_bytes
    due = make_due(store, count, pass_seconds)
    before = cpu_microseconds()
    store.await_callbacks(count, due, figures if callers == "same" else None)
    figures.storm_seconds = time.monotonic() - due
    figures.expire_microseconds = cpu_microseconds() - before
    if callers == "second":
        due = make_due(store, count, pass_seconds)
        store.await_callbacks(count, due, figures)
        figures.busy_storm_seconds = time.monotonic() - due
    return figures


def on_node(context, count, callers, build=None):
    with context.serving(Node, "node", build=build) as server:
        return measure(Leasehold(server), count, callers)


def on_redis(context, count, number):
    with context.own(redis_peer.Redis(os.path.join(context.folder, f"redis-entries-{count}-{number}"))) as server:
        return measure(Redis(server), count)


def on_etcd(context, count):
    with contextlib.ExitStack() as stack:
        context.etcd = context.etcd or shutil.which("etcd") or tools.etcd()
        etcd = stack.enter_context(context.serving(servers.Etcd, "etcd"))
        Sidecar.endpoint = etcd.url
        return measure(Leasehold(stack.enter_context(context.serving(Sidecar, "sidecar")), etcd), count, "same")


ROWS = [
    (f"anonymous memory for an entry, {REST_SECONDS} s after its renewal", "memory_bytes", "B", "1.7"),
    ("CPU to register", "register_microseconds", "µs", "2"),
    ("CPU to renew", "renew_microseconds", "µs", "1"),
    ("CPU to expire, with the callback and its acknowledgement", "expire_microseconds", "µs", "4"),
    ("all due at once: until the last callback", "storm_seconds", "s", "1.5"),
    ("the same while a caller hits and cancels", "busy_storm_seconds", "s", ""),
    ("p99 of a renewing hit meanwhile", "hit_p99_ms", "ms", ""),
    ("p99 of a cancel meanwhile", "cancel_p99_ms", "ms", "")]


def shown(value, unit):
    if value is None:
        return ""
    return f"{value:,.0f} {unit}" if value >= 10 else f"{value:.1f} {unit}"


def medians(rounds):
    columns = zip(*map(dataclasses.astuple, rounds))
    known = ([value for value in column if value is not None] for column in columns)
    return Figures(*(statistics.median(values) if values else None for values in known))


def compare_builds(context, count):
    """With --against, the other builds take the place of Redis and etcd."""
    builds = [context.leasehold, *context.other_builds]
    rounds = [[on_node(context, count, None, build) for build in builds] for _ in range(context.rounds)]
    columns = list(map(medians, zip(*rounds)))
    print(f"| {count:,} entries | {' | '.join(builds)} |\n|---|{'---|' * len(builds)}")
    for title, name, unit, _ in ROWS:
        cells = [shown(getattr(figures, name), unit) for figures in columns]
        if any(cells):
            print(f"| {title} | {' | '.join(cells)} |")


def run(context):
    most = context.entries or (100_000 if context.quick else 1_000_000)
    if context.other_builds:
        return compare_builds(context, most)
    if not redis_peer.is_there():
        raise SystemExit("redis-server is missing")
    for count in sorted({min(most, 100_000), most}):
        rounds = [(on_node(context, count, None if number else "second"), on_redis(context, count, number))
                  for number in range(context.rounds)]
        own, redis = map(medians, zip(*rounds))
        beside_etcd = on_etcd(context, count)
        print(f"| {count:,} entries | Leasehold | Redis | ratio | goal | the sidecar with its etcd |\n|---|---|---|---|---|---|")
        for title, name, unit, goal in ROWS:
            ours, theirs, third = (getattr(one, name) for one in (own, redis, beside_etcd))
            ratio = f"{ours / theirs:.1f}" if theirs else ""
            print(f"| {title} | {shown(ours, unit)} | {shown(theirs, unit)} | {ratio} | {goal} | {shown(third, unit)} |")
        print(flush=True)
