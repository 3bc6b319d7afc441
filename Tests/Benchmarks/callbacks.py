"""Evictions as a subscriber receives them: the delay from an entry's deadline to its callback while hits pour in, and how many a
second one connection accepts in batches and acknowledges, until the last acknowledgement is committed."""

import concurrent.futures
import json
import re
import socket
import time

import generators
import loads
import servers
import tables

# Deadlines of the first part: at most this many a second. All entries are registered before the first deadline.
DEADLINES_PER_SECOND = 5_000
REGISTERING_SECONDS = 3.0
KEYS_A_REQUEST = 100
HIT_CONNECTIONS = 64
OWED, QUICK_OWED = 1_000_000, 100_000
INFLIGHT = 65_536
# After this time no more events are expected.
PATIENCE_SECONDS = 120
KEY = re.compile(rb'"key":"due/[0-9a-f]{64}/(\d+)"')
SEQUENCE = b'"seq":'
ANSWER = b'{"t":"ok"'


class Subscriber:
    """Reads whole lines without parsing them, so that this script is not the bottleneck."""

    def __init__(self, server, name, **options):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(PATIENCE_SECONDS)
        self.socket.connect(server.events_path)
        self.rest = b""
        self.unacknowledged = 0
        # Acknowledgements that are not committed yet.
        self.unanswered = 0
        self.say({"op": "sub", "name": name, "batch": 1_000, "inflight": INFLIGHT, **options})

    def say(self, operation):
        self.socket.sendall(json.dumps(operation).encode() + b"\n")

    def lines(self):
        """The received data, up to the last complete line."""
        data = self.socket.recv(1 << 20)
        if not data:
            raise SystemExit("the subscriber's connection was closed")
        whole, _, self.rest = (self.rest + data).rpartition(b"\n")
        self.unanswered -= whole.count(ANSWER)
        return whole

    def acknowledge(self, lines, is_last=False):
        """Returns the number of events in these lines. Acknowledges each time a quarter of the in-flight limit has arrived."""
        count = lines.count(SEQUENCE)
        self.unacknowledged += count
        if count and (is_last or self.unacknowledged >= INFLIGHT // 4):
            last = lines[lines.rfind(SEQUENCE) + len(SEQUENCE):]
            self.say({"op": "ack", "to": int(re.match(rb"\d+", last)[0])})
            self.unacknowledged = 0
            self.unanswered += 1
        return count


# ---- From the deadline to the callback -------------------------------------------------------------------------------

def register_at_pace(server):
    """Registers keys `due/DIGEST/NUMBER`. Returns the time before each request: their leases cannot have begun earlier."""
    sent, begin = [], time.monotonic()
    while time.monotonic() < begin + REGISTERING_SECONDS:
        first = len(sent) * KEYS_A_REQUEST
        keys = b"\n".join(b"due/%s/%d" % (loads.digest(number), number) for number in range(first, first + KEYS_A_REQUEST))
        sent.append(time.monotonic())
        server.ask("POST", "/v1/caches/brief/hits", keys)
        time.sleep(max(0.0, begin + len(sent) * KEYS_A_REQUEST / DEADLINES_PER_SECOND - time.monotonic()))
    return sent


def lateness(server, subscriber):
    """Seconds from each entry's deadline to its callback, ascending."""
    sent = register_at_pace(server)
    late = []
    while len(late) < len(sent) * KEYS_A_REQUEST:
        lines, now = subscriber.lines(), time.monotonic()
        late += [now - sent[int(number) // KEYS_A_REQUEST] for number in KEY.findall(lines)]
        subscriber.acknowledge(lines)
    late = sorted(each - server.BRIEF_TTL_SECONDS - server.BRIEF_WINDOW_SECONDS for each in late)
    if late[0] < -server.BRIEF_WINDOW_SECONDS:
        raise SystemExit(f"an entry went {-late[0]:.3f} s before its deadline")
    return late


def promptness(server):
    loads.register(server, "calm", loads.BATCH_KEYS)
    subscriber = Subscriber(server, "prompt")
    seconds = REGISTERING_SECONDS + server.BRIEF_TTL_SECONDS + server.BRIEF_WINDOW_SECONDS
    paths = [loads.path("calm", number) for number in range(loads.BATCH_KEYS)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        hits = pool.submit(generators.h2load_hits, server.api, paths, seconds, HIT_CONNECTIONS)
        late = lateness(server, subscriber)
        hits = hits.result()
    p50, p99 = (late[int(len(late) * share)] * 1_000 for share in (0.5, 0.99))
    print(f"| deadline to callback, beside {tables.amount(hits.count / hits.seconds)} hits/s "
          f"| {tables.amount(len(late) / REGISTERING_SECONDS)} | {p50:,.0f}; {p99:,.0f}; {late[-1] * 1_000:,.0f} | - |",
          flush=True)


# ---- The backlog of evictions ----------------------------------------------------------------------------------------

def owe(server, count):
    """Creates `count` evictions that wait for a subscriber."""
    loads.register(server, "brief", count)
    deadline = time.monotonic() + PATIENCE_SECONDS
    while server.entries("brief") != {"live": 0, "evicting": count}:
        if time.monotonic() > deadline:
            raise SystemExit(f"{count} evictions ought to be owed, and there are {server.entries('brief')}")
        time.sleep(0.2)


def throughput(server, count):
    owe(server, count)
    before, begin, told = server.cpu_seconds(), time.monotonic(), 0
    subscriber = Subscriber(server, "thorough")
    while told < count or subscriber.unanswered:
        lines = subscriber.lines()
        told += subscriber.acknowledge(lines, is_last=told + lines.count(SEQUENCE) >= count)
    seconds, cpu = time.monotonic() - begin, server.cpu_seconds() - before
    print(f"| {count:,} evictions that are owed, to one subscriber in batches of 1,000 | {tables.amount(count / seconds)} "
          f"| - | {cpu * 1e6 / count:.3g} |", flush=True)


def run(context):
    print("| leasehold's event socket | events/s | ms behind the deadline: p50; p99; most | server CPU ms per 1,000 |")
    print("|---|---|---|---|")
    with context.serving(servers.LeaseholdWithSidecar, "leasehold") as server:
        promptness(server)
    with context.serving(servers.LeaseholdWithSidecar, "leasehold") as server:
        throughput(server, QUICK_OWED if context.quick else OWED)
