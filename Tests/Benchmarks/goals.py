"""The goals of the product's performance: one row each, with the measured figures, their limits, and whether they are kept.

The storms, loads and lives of cache entries are those of the other sections and tests. etcd is measured only where a goal
compares with it. Times are medians of all rounds; memory is measured once."""

import json
import math
import operator
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import traceback

import eviction_storm
import footprint
import leases
import loads
import sampling
import servers
import storm
import tables
import tools

# Leases, and then cache entries, that expire together.
STORM = 1_000_000
CACHE_LIFE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../EndToEnd/cache_life")
# All entries of a whole life must be registered before the first one expires. Their TTL allows for this pace.
LEAST_REGISTERED_PER_SECOND, ETCD_LEAST_REGISTERED_PER_SECOND = 40_000, 10_000
SPARE_TTL_SECONDS = 15
LIFE_WINDOW_SECONDS = 2
# All entries are due at nearly the same time, so the last one waits for the others.
LATE_SECONDS = 600
ETCD_LIVES = 200_000
# Batches in progress while the entries are registered whose memory is measured.
SENDERS = 8
# The state file has everything but what a quiet member still writes, such as its lease clock.
STORED_BYTES = 1 << 20
STORE_PATIENCE_SECONDS = 300
# The raft thread's part of a put is so small that it takes more puts than other loads have.
RAFT_LOAD_FACTOR = 4
# A longer reason loses its middle.
REASON_CHARACTERS = 300


class Limit:
    """The bound of one figure. `sign`: "≤" or "≥"."""

    COMPARISONS = {"≤": operator.le, "≥": operator.ge}

    def __init__(self, sign, bound, unit):
        self.sign, self.bound, self.unit = sign, bound, unit

    def __str__(self):
        return f"{self.sign} {self.shown(self.bound)}"

    def shown(self, value):
        return f"{tables.amount(value)}{self.unit}" if math.isfinite(value) else "-"

    def is_kept(self, value):
        return self.COMPARISONS[self.sign](value, self.bound)


class Found:
    """The figures of one goal, in the order of its limits. `note`: what they were computed from."""

    def __init__(self, *figures, note=""):
        self.figures = figures
        self.note = note

    def __str__(self):
        return ", ".join(f"{figure:.3g}" for figure in self.figures) + (f" ({self.note})" if self.note else "")


def median(rounds):
    """Combines what was found for one goal in each round. The note is that of the round in the middle."""
    middle = sorted(rounds, key=lambda found: found.figures)[len(rounds) // 2]
    return Found(*map(statistics.median, zip(*(found.figures for found in rounds))), note=middle.note)


def in_rounds(context, measure):
    """Calls `measure` once a round. Returns the medians of each of its goals."""
    rounds = []
    for number in range(context.rounds):
        rounds.append(measure())
        tools.say(f"round {number + 1}/{context.rounds}: " + "; ".join(map(str, rounds[-1])))
    return [median(of_goal) for of_goal in zip(*rounds)]


class Goal:
    def __init__(self, what, *limits):
        self.what = what
        self.limits = limits

    def row(self, found):
        pairs = list(zip(self.limits, found.figures, strict=True))
        figures = ", ".join(limit.shown(figure) for limit, figure in pairs)
        is_reached = all(limit.is_kept(figure) for limit, figure in pairs)
        return self.cells(figures + (f" ({found.note})" if found.note else ""), "yes" if is_reached else "no")

    def row_without_figures(self, problem):
        return self.cells(f"not measured: {reason(problem)}", "-")

    def cells(self, measured, verdict):
        return f"| {self.what} | {measured} | {', '.join(map(str, self.limits))} | {verdict} |"


def reason(problem):
    """The error as one cell of a table."""
    text = " ".join((str(problem) or repr(problem)).split()).replace("|", "/")
    half = REASON_CHARACTERS // 2
    return text if len(text) <= REASON_CHARACTERS else f"{text[:half]} … {text[-half:]}"


# ---- Storms ----------------------------------------------------------------------------------------------------------

def puts_meanwhile(found):
    return f"{storm.shown(found.p99_ms)}, calm {storm.shown(found.calm_p99_ms)}"


def lease_storm(context, count):
    found = storm.on_leasehold(context, count)
    return [Found(found.slowdown, found.seconds, note=puts_meanwhile(found))]


def entry_storm(context, count):
    found = eviction_storm.on_leasehold(context, count)
    return [Found(found.slowdown, note=puts_meanwhile(found))]


# ---- Lives of cache entries ------------------------------------------------------------------------------------------

def whole_life(context, store, count, least_per_second, *flags):
    """Runs `cache_life` and returns its figures. It finds the etcd of this run under the name `etcd`."""
    folder = tempfile.mkdtemp(dir=context.folder)
    if context.etcd:
        os.symlink(os.path.abspath(shutil.which(context.etcd)), os.path.join(folder, "etcd"))
    environment = {
        **os.environ, "LEASEHOLD": context.leasehold, "TMPDIR": folder, "PATH": f"{folder}:{os.environ['PATH']}"}
    ttl_seconds = count // least_per_second + SPARE_TTL_SECONDS
    done = subprocess.run(
        [CACHE_LIFE, "--json", "--digests", "--store", store, "--entries", str(count), "--ttl", str(ttl_seconds),
         "--window", str(LIFE_WINDOW_SECONDS), "--late", str(LATE_SECONDS), *flags], env=environment,
        capture_output=True, text=True, preexec_fn=servers.die_with_parent)
    tools.say(done.stderr.rstrip())
    if done.returncode != 0:
        raise SystemExit(done.stderr.rpartition("cache_life: ")[2])
    return json.loads(done.stdout)


def embedded_lives(context, count):
    found = whole_life(context, "embedded", count, LEAST_REGISTERED_PER_SECOND)
    register, hit, end = (found["cpu_us"][phase]["sidecar"] for phase in ("register", "hit", "expire, acknowledge"))
    return [Found(found["evicted_per_second"], end), Found(register, hit)]


def lives_on_etcd(context, count):
    found = whole_life(context, "etcd", count, ETCD_LEAST_REGISTERED_PER_SECOND)
    end = found["cpu_us"]["expire, acknowledge"]
    return [Found(found["evicted_per_second"], end["store-0"], note=f"the sidecar's CPU {end['sidecar']:.3g} µs")]


# ---- Memory and restart ----------------------------------------------------------------------------------------------

class ServerWithLastingCache(servers.LeaseholdWithSidecar):
    """Has one more cache, whose entries outlive any measurement."""

    CACHE = "lasting"

    def arguments(self):
        return [*super().arguments(), "--cache", f"{self.CACHE}:ttl=7d,window=1d,jitter=0,register=on-hit"]


def settle(server):
    """Waits until the state file has what was written, and returns the anonymous memory after that."""
    deadline = time.monotonic() + STORE_PATIENCE_SECONDS
    while (left := server.gauges()["leasehold_engine_uncommitted_bytes"]) > STORED_BYTES:
        if time.monotonic() > deadline:
            raise SystemExit(f"{left:,.0f} bytes are not in the state file after {STORE_PATIENCE_SECONDS} s")
        time.sleep(0.5)
    return footprint.settled_memory(server)[0]


def memory_of_entries(context, count):
    with context.serving(ServerWithLastingCache, "leasehold with sidecar") as server:
        empty = settle(server)
        loads.register(server, server.CACHE, count, SENDERS)
        if (entries := server.entries(server.CACHE)) != {"live": count, "evicting": 0}:
            raise SystemExit(f"{count} entries were registered, and there are {entries}")
        used = settle(server) - empty
    return [Found(used / count, note=footprint.size(used))]


def restart(context, count):
    with context.serving(servers.Leasehold, "leasehold") as server:
        leases.fill(server, count, footprint.TTL_SECONDS)
        settle(server)

        def once():
            found = footprint.Restart(server, count)
            return [Found(found.seconds, note=f"{found.cpu_seconds:.1f} s of CPU")]

        return in_rounds(context, once)


# ---- Loads by mutual TLS ---------------------------------------------------------------------------------------------

def certificates(context):
    """The identity of servers that demand a certificate from their clients."""
    if not context.tool:
        raise SystemExit("only etcd's benchmark tool can show a client certificate, and it cannot be built here")
    return servers.Identity(context.leasehold, os.path.join(tempfile.mkdtemp(dir=context.folder), "pki"))


def writes_to_clusters(context):
    identity = certificates(context)
    with context.serving(servers.EtcdCluster, "etcd", identity) as etcd, \
            context.serving(servers.LeaseholdCluster, "leasehold", identity) as leasehold:
        chosen = loads.cluster_writes(context.tool, context.seconds)
        many, to_leader, to_follower, transactions = sampling.measure([etcd, leasehold], chosen, context.rounds).values()
    return [cpu_ratio(*many), cpu_ratio(*transactions), p50_ratios(to_leader, to_follower)]


def cpu_ratio(etcd, own):
    # Milliseconds for 1,000 requests are microseconds for one.
    return Found(etcd.cpu_ms / own.cpu_ms, note=f"etcd {tables.cpu_time(etcd)} µs, ours {tables.cpu_time(own)} µs")


def p50_ratios(*pairs):
    return Found(*(own.p50_ms / etcd.p50_ms for etcd, own in pairs),
                 note="; ".join(f"ours {own.p50_ms:.2f} ms, etcd's {etcd.p50_ms:.2f} ms" for etcd, own in pairs))


class RaftThread(servers.Leasehold):
    """A member whose CPU time is that of its raft thread."""

    def cpu_seconds(self):
        return self.thread_cpu_seconds()["raft"]


def raft_thread(context):
    with context.serving(RaftThread, "leasehold", certificates(context)) as server:
        puts = loads.by_tool(context.tool, context.seconds * RAFT_LOAD_FACTOR)[0]
        (own,), = sampling.measure([server], [puts], context.rounds).values()
    return [Found(own.cpu_ms, note=f"{tables.amount(own.rate)}/s")]


# ---- The section -----------------------------------------------------------------------------------------------------

def parts(context):
    """Pairs: goals that are measured together, and the function that returns what was found for each."""
    divisor = 10 if context.quick else 1
    due, lives_on_peer = STORM // divisor, ETCD_LIVES // divisor
    entries, restarted = context.live_entries, context.restarted_leases
    twice = Limit("≤", 2, " ×")
    members = "three members, mutual TLS"
    return [
        ([Goal(f"put p99 in a storm of {due:,} leases, against calm; time until the storm is over", twice,
               Limit("≤", 10, " s"))],
         lambda: in_rounds(context, lambda: lease_storm(context, due))),
        ([Goal(f"put p99 while {due:,} cache entries are evicted, told and acknowledged, against calm", twice)],
         lambda: in_rounds(context, lambda: entry_storm(context, due))),
        ([Goal(f"whole end of {entries:,} cache entries (deadline, eviction, event, acknowledgement), embedded: rate; CPU "
               "each", Limit("≥", 100_000, "/s"), Limit("≤", 15, " µs")),
          Goal(f"registering {entries:,} cache entries, singly durable, in batches; renewing them: CPU each",
               Limit("≤", 15, " µs"), Limit("≤", 8, " µs"))],
         lambda: in_rounds(context, lambda: embedded_lives(context, entries))),
        ([Goal(f"whole end of {lives_on_peer:,} cache entries on {context.etcd_title}: rate; etcd's own CPU each",
               Limit("≥", 10_000, "/s"), Limit("≤", 60, " µs"))],
         lambda: in_rounds(context, lambda: lives_on_etcd(context, lives_on_peer))),
        ([Goal(f"memory of a live cache entry, embedded, with {entries:,}", Limit("≤", 300, " B"))],
         lambda: memory_of_entries(context, entries)),
        ([Goal(f"put by 1,000 callers, {members}: etcd's CPU over ours", Limit("≥", 10, " ×")),
          Goal(f"transaction of ten puts by 100 callers, {members}: etcd's CPU over ours", Limit("≥", 8, " ×")),
          Goal(f"put p50 of one caller, {members}, to the leader; to a follower: ours over etcd's",
               Limit("≤", 0.7, " ×"), Limit("≤", 0.7, " ×"))],
         lambda: writes_to_clusters(context)),
        ([Goal(f"restart with {restarted:,} leases, to the first linearizable read", Limit("≤", 5, " s"))],
         lambda: restart(context, restarted)),
        ([Goal("CPU of the raft thread a put, one member, 1,000 callers, mutual TLS", Limit("≤", 6, " µs"))],
         lambda: raft_thread(context)),
    ]


class StolenTime:
    """The time in which a virtual machine wanted to run and its host ran something else, from now on. Such pauses take
    milliseconds, so they decide a p99."""

    # Columns of the first line of /proc/stat, without its name.
    BUSY, STOLEN = (0, 1, 2, 5, 6), 7

    def __init__(self):
        self.start = self.ticks()

    @staticmethod
    def ticks():
        with open("/proc/stat") as file:
            return [int(word) for word in file.readline().split()[1:]]

    def __str__(self):
        spent = [after - before for before, after in zip(self.start, self.ticks())]
        wanted = sum(spent[column] for column in self.BUSY) + spent[self.STOLEN]
        return f"{100 * spent[self.STOLEN] / max(wanted, 1):.0f} %"


def run(context):
    print("| what | measured | goal | reached | CPU time stolen by the host |")
    print("|---|---|---|---|---|", flush=True)
    missing = 0
    for goals, measure in parts(context):
        tools.say(f"goals: {goals[0].what}")
        stolen = StolenTime()
        # A failed part must not prevent the results of the others.
        try:
            rows = [goal.row(found) for goal, found in zip(goals, measure(), strict=True)]
        except (Exception, SystemExit) as problem:
            traceback.print_exc(file=sys.stderr)
            rows = [goal.row_without_figures(problem) for goal in goals]
            missing += len(rows)
        print("\n".join(f"{row} {stolen} |" for row in rows), flush=True)
    if missing:
        print()
        raise SystemExit(f"{missing} of the rows")
