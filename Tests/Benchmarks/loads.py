"""The measured loads. Every load runs on one server for some seconds and returns the number of requests that it made."""

import concurrent.futures
import hashlib
import os

import generators
import leases as leases_with_keys
import pipelined
import redis_peer
import servers
import tables
import tools
from generators import field, frame

KEY = b"benchmark/key-0001"
VALUE = b"v" * 64
LEASE = 7_000_001
LEASE_SECONDS = 86_400

BATCH_KEYS = 1_000
# While millions of keys are registered, an answer may have to wait until the server has stored earlier ones.
REGISTERING_SECONDS = 300
# Half of the hits per second that one core should handle as single requests.
HALF_LOAD = 25_000

# Arguments for etcd's tool.
PUT = ["put", "--key-size=16", "--val-size=64", "--key-space-size=100000"]
TRANSACTION = ["txn-put", "--key-size=16", "--val-size=64", "--key-space-size=100000", "--txn-ops=10"]


class Load:
    def __init__(self, name, run):
        self.name = name
        self.run = run


def prepare(server):
    """Creates the key that is read and the lease that is kept alive."""
    server.call("/etcdserverpb.Lease/LeaseGrant", field(1, LEASE_SECONDS) + field(2, LEASE))
    server.call("/etcdserverpb.KV/Put", field(1, KEY) + field(2, VALUE))


# ---- Against etcd ----------------------------------------------------------------------------------------------------

def against_etcd(tool, seconds, tls):
    """`tool`: etcd's benchmark, or None. h2load cannot present a client certificate, so the tool is required with TLS."""
    loads = []
    if tool:
        loads += by_tool(tool, seconds)
        if tls:
            return loads + reads_by_tool(tool, seconds)
    else:
        put = frame(field(1, KEY) + field(2, VALUE))
        loads.append(grpc("put, 1,000 callers (h2load)", "/etcdserverpb.KV/Put", put, seconds, 10, 100, 5))
        loads.append(grpc("put, 1 caller (h2load)", "/etcdserverpb.KV/Put", put, seconds, 1, 1, 5))
    return loads + by_h2load(seconds)


def tool_load(tool, name, connections, callers, total, arguments, at=lambda server: server):
    """`at`: selects the member of a cluster that gets the load; the default is all of them."""
    return Load(name, lambda server: generators.benchmark(
        tool, at(server), connections, callers, max(1, int(total)), arguments))


def by_tool(tool, seconds):
    # The tool needs a number of requests: roughly what etcd handles in this time.
    return [
        tool_load(tool, "put, 1,000 callers", 100, 1_000, 17_000 * seconds, PUT),
        tool_load(tool, "put, 1 caller", 1, 1, 2_000 * seconds, PUT),
        tool_load(tool, "txn of 10 puts, 100 callers", 10, 100, 4_000 * seconds, TRANSACTION),
    ]


def reads_by_tool(tool, seconds):
    def load(name, consistency):
        return tool_load(tool, name, 100, 1_000, 8_000 * seconds,
                         ["range", KEY.decode(), f"--consistency={consistency}"])

    return [load("range, linearizable", "l"), load("range, serializable", "s")]


def grpc(name, method, body, seconds, connections, streams, least_answer_bytes, messages=1):
    return Load(name, lambda server: generators.h2load_grpc(
        server, method, body, seconds, connections, streams, least_answer_bytes, messages))


def by_h2load(seconds, connections=8, pipelined_connections=2, pipelined_keepalives=1_000):
    answer = len(VALUE)
    keepalive = frame(field(1, LEASE))
    return [
        grpc("range, linearizable", "/etcdserverpb.KV/Range", frame(field(1, KEY)), seconds, connections, 100, answer),
        grpc("range, serializable", "/etcdserverpb.KV/Range", frame(field(1, KEY) + field(7, 1)), seconds, connections,
             100, answer),
        grpc("lease grant", "/etcdserverpb.Lease/LeaseGrant", frame(field(1, LEASE_SECONDS)), seconds, connections, 100,
             10),
        grpc("keepalive, a stream each", "/etcdserverpb.Lease/LeaseKeepAlive", keepalive, seconds, connections, 100,
             10),
        grpc(f"keepalive, {pipelined_connections * 10} streams, pipelined", "/etcdserverpb.Lease/LeaseKeepAlive",
             keepalive * pipelined_keepalives, seconds, pipelined_connections, 10, 10 * pipelined_keepalives,
             messages=pipelined_keepalives),
    ]


# ---- Many callers ----------------------------------------------------------------------------------------------------

def callers(tool, seconds):
    """The same puts from more and more callers: the throughput of neither server may drop."""
    if not tool:
        return []

    def load(number):
        # At least five puts per caller; otherwise the start of the callers would dominate.
        total = max(int(17_000 * seconds), 5 * number)
        return Load(f"put, {number:,} callers on 100 connections", lambda server: generators.benchmark(
            tool, server, 100, number, total, PUT, may_refuse=True))

    return [load(number) for number in (100, 1_000, 10_000)]


# ---- Three members ---------------------------------------------------------------------------------------------------

# An etcd follower forwards each keepalive to the leader individually. Calls in progress at the end do not count, so they must be
# short, or their work would be missing.
CLUSTER_PIPELINED_KEEPALIVES = 50


def cluster_writes(tool, seconds):
    """The connections are distributed evenly among the members. A single caller has one connection, first to the leader, then to
    another member."""
    return [
        tool_load(tool, "put, 1,000 callers", 100, 1_000, 12_000 * seconds, PUT),
        tool_load(tool, "put, 1 caller, to the leader", 1, 1, 1_000 * seconds, PUT, servers.Cluster.leader),
        tool_load(tool, "put, 1 caller, to a follower", 1, 1, 1_000 * seconds, PUT, servers.Cluster.follower),
        tool_load(tool, "txn of 10 puts, 100 callers", 12, 100, 2_000 * seconds, TRANSACTION),
    ]


def cluster(tool, seconds, tls):
    loads = cluster_writes(tool, seconds) if tool else []
    if tool and tls:
        return [
            *loads, *reads_by_tool(tool, seconds),
            # Each caller is granted a lease first, so there are few callers.
            tool_load(tool, "keepalive, a stream each, 100 callers", 12, 100, 5_000 * seconds, ["lease-keepalive"]),
        ]
    return loads + by_h2load(seconds, 9, 3, CLUSTER_PIPELINED_KEEPALIVES)


# ---- Leases by the thousand ------------------------------------------------------------------------------------------

# The number of leases that etcd can create in a few seconds.
ETCD_LIVE_LEASES = 20_000
FRESH_LEASES = 100_000_000


def prepare_leases(server, own_count):
    """Creates the leases that will be renewed."""
    server.live_leases = ETCD_LIVE_LEASES if server.name == "etcd" else own_count
    tools.say(f"{server.name}: {server.live_leases:,} leases")
    leases_with_keys.fill(server, server.live_leases, LEASE_SECONDS)
    server.next_lease = FRESH_LEASES


def leases(seconds, own_count):
    """`count` is in leases. "Own means": each server is used in its most efficient way."""
    def grant_and_put(fill, per_second):
        def run(server):
            count = max(1_000, int(per_second[server.name] * seconds))
            elapsed = fill(server, count, LEASE_SECONDS, server.next_lease)
            server.next_lease += count
            return generators.Outcome(count, elapsed)
        return run

    def renew(server):
        own = server.name != "etcd"
        renewing = leases_with_keys.renew_leasehold if own else leases_with_keys.renew_etcd
        done, batch = renewing(server, server.live_leases, seconds)
        return generators.Outcome(done.count * batch, done.seconds)

    some = b"".join(frame(field(1, leases_with_keys.FIRST_LEASE + number)) for number in range(1_000))
    return [
        Load("grant and put, own means (etcd: two calls a lease; ours: 1,000 leases a call)",
             grant_and_put(leases_with_keys.fill, {"etcd": 4_000, "leasehold": 120_000})),
        Load("grant and put, etcd's two calls on both",
             grant_and_put(leases_with_keys.fill_etcd, {"etcd": 4_000, "leasehold": 20_000})),
        Load(f"renew random ones, own means (etcd: keepalives on 20 streams, any of {ETCD_LIVE_LEASES:,}; ours: 1,000 a "
             f"call, any of {own_count:,}, durable)", renew),
        grpc("keepalive of 1,000 leases, 20 streams, pipelined (h2load)", "/etcdserverpb.Lease/LeaseKeepAlive", some,
             seconds, 2, 10, 10_000, messages=1_000),
    ]


def print_redis_renewals(context):
    if not redis_peer.is_there():
        return
    keys = 100_000 if context.quick else 1_000_000
    print("\n| the same with Redis (not durable) | rate; CPU ms per 1,000 |")
    print("|---|---|")
    with context.own(redis_peer.Redis(os.path.join(context.folder, "redis-renewals"))) as redis:
        tools.say(f"{redis.title}: {keys:,} keys")
        elapsed = redis.fill_for_a_day(keys)
        print(f"| {redis.title}: SET with a TTL, pipelined | {tables.amount(keys / elapsed)}/s |")
        for name, depth in (("unpipelined", 1), ("16 pipelined", 16)):
            rate, cpu = redis.renewals(keys, context.seconds, depth)
            print(f"| {redis.title}: EXPIRE, 50 connections, {name} | {tables.amount(rate)}/s; {cpu * 1e6:.3g} |")


# ---- Leasehold alone: the hook ---------------------------------------------------------------------------------------

def hits(seconds):
    """`count` is in hits. In the renewing loads most hits must actually renew; otherwise another case would be measured."""
    return [
        *single_hits(seconds),
        Load("hit, coalesced, one a request, 16 pipelined", lambda s: single_pipelined(s, seconds)),
        Load("hit, coalesced, 1,000 a request", lambda s: batches(s, "calm", seconds, connections=4)),
        Load("hit that renews, one a request", lambda s: renewing(s, lambda: single_renewing(s, seconds))),
        Load("hit that renews, 1,000 a request",
             lambda s: renewing(s, lambda: batches(s, "busy", seconds, connections=8))),
    ]


def single_hits(seconds, where=""):
    return [
        Load(f"hit, coalesced, one a request{where} (h2load, 64 connections)", lambda s: single_coalesced(s, seconds)),
        Load(f"the same{where} at {HALF_LOAD:,} a second on 16 connections", lambda s: single_paced(s, seconds)),
    ]


def digest(number):
    """A key as caches have them. It costs more than a consecutive number, because each lands in another place of the index."""
    return hashlib.sha256(b"%d" % number).hexdigest().encode()


def path(cache, number):
    return f"/v1/caches/{cache}/hit/{digest(number).decode()}"


def register(server, cache, count, senders=1):
    """Sends every key's first hit, which registers it. `senders`: the number of batches in progress."""
    def send(first):
        keys = b"\n".join(digest(n) for n in range(first, min(first + BATCH_KEYS, count)))
        server.ask("POST", f"/v1/caches/{cache}/hits", keys, REGISTERING_SECONDS)

    with concurrent.futures.ThreadPoolExecutor(senders) as pool:
        # Reading the results raises the first error and cancels what has not been sent.
        for _ in pool.map(send, range(0, count, BATCH_KEYS)):
            pass


def single_coalesced(server, seconds):
    return generators.h2load_hits(server.api, [path("calm", n) for n in range(1_000)], seconds, 64)


def single_paced(server, seconds):
    return generators.h2load_paced_hits(server.api, [path("calm", n) for n in range(1_000)], HALF_LOAD, seconds, 16)


def single_pipelined(server, seconds):
    requests = [[pipelined.post(path("calm", n)) for n in range(first, first + 64)] for first in range(0, 1_024, 64)]
    return generators.Outcome(*pipelined.run(server.api, requests, 16, seconds))


def single_renewing(server, seconds):
    requests = [[pipelined.post(path("busy", n)) for n in range(first, first + 64)] for first in range(0, 16_384, 64)]
    return generators.Outcome(*pipelined.run(server.api, requests, 2, seconds))


def batches(server, cache, seconds, connections):
    def body(first):
        return b"\n".join(digest(n) for n in range(first, first + BATCH_KEYS))

    requests = [[pipelined.post(f"/v1/caches/{cache}/hits", body(number * BATCH_KEYS))]
                for number in range(connections)]
    answers, elapsed = pipelined.run(server.api, requests, 1, seconds)
    return generators.Outcome(answers * BATCH_KEYS, elapsed)


def renewing(server, run):
    before = server.metric("leasehold_renewals_total")
    outcome = run()
    renewals = server.metric("leasehold_renewals_total") - before
    if renewals < 0.9 * outcome.count:
        raise SystemExit(f"only {renewals:.0f} of {outcome.count} hits renewed: the renewal window is too long")
    return outcome
