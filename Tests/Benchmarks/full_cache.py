"""A cache that is kept full through its callback, under a size and under a disk: beside other builds, and beside Redis."""

import collections
import contextlib
import itertools
import json
import math
import os
import subprocess
import sys
import tempfile
import types
from pathlib import Path

import full_cache_calls
import goals
import redis_peer
import servers
import tools

sys.path.append(str(Path(__file__).resolve().parents[1] / "Harness"))

import page_handlers
from harness import PKI, Background, Node, Workspace, free_port, wait_until

SMALL, LARGE = 100_000, 1_000_000
# A cache beyond that needs more uploads to come to a walk.
UPLOADS_PER_SECOND, FAST_UPLOADS_PER_SECOND = 300, 1_000
BLOB_BYTES = 1_000
MINIMUM_SECONDS = 10
WARM_SECONDS = 15
QUICK_SECONDS = 10
# One walk over the cache serves this part of its entries, so a shorter measurement could miss the walk.
WALK_SHARE = 3 / 32
WALKED_PER_SECOND = 100_000
FILL_SECONDS = 3_600
# A program that exceeds a size would leave the disk overfull.
LIMITS = ("disk", "size")
OWN = "this build"

Figures = collections.namedtuple("Figures", "microseconds failures excess_seconds misses bytes_per_entry")


class Site:
    """A program under the load of FullCache/main.go. A subclass sets `server`, whose cost counts, and calls `start_load`."""

    def __init__(self, title, count, rate):
        self.space = Workspace()
        self.title = title
        self.count = count
        self.rate = rate
        self.disk_bytes = 0

    def close(self):
        self.space.close()

    def start_load(self, program, kind, *addresses):
        self.load = self.start_filter("load", [program, kind, self.count, *addresses])
        self.answer()

    def start_filter(self, name, command):
        """For a program that answers lines, and ends with its input."""
        program = self.space.own(Background(self.space, name, command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.space.own(types.SimpleNamespace(stop=lambda: program.process.communicate(timeout=FILL_SECONDS)))
        return program

    def answer(self):
        line = self.load.process.stdout.readline()
        if not line:
            raise SystemExit(f"the load has ended: {self.load.text()}")
        return json.loads(line)

    def begin(self, seconds, rate):
        print(seconds, rate, self.disk_bytes, file=self.load.process.stdin, flush=True)
        self.cpu_seconds_before = servers.Server.cpu_seconds(self.server)

    def figures(self):
        result = self.answer()
        cpu_seconds = servers.Server.cpu_seconds(self.server) - self.cpu_seconds_before
        # An upload that fails never reaches the program.
        stored = max(1, result["uploads"] - result["failures"])
        return Figures(
            cpu_seconds / stored * 1e6, result["failures"], (result["most_blobs"] - self.count) / self.rate,
            result["misses"] / max(1, result["exact_misses"]), servers.Server.memory(self.server)[0] / self.count)


class FullNode(Site):
    def start(self, build, program):
        self.build = build
        self.pki = PKI(self.space / "pki")
        self.tls_port = free_port()
        socket = self.space / "server.sock"
        self.node = Node(self.space, self.pki, caches=[f"blobs:ttl=7d,callback=unix:{socket}"], extra=[
            "--quota-backend-bytes", 16 << 30, "--sidecar-cert-file", self.pki.certificate("node"),
            "--sidecar-key-file", self.pki.key("node"), "--sidecar-trusted-ca-file", self.pki.authority])
        api = f"unix:{self.node.api_path}"
        command = [build, *(f"127.0.0.1:{self.tls_port},{api}" if flag == api else flag for flag in self.node.command()[1:])]
        self.node.command = lambda: command
        self.server = self.space.own(self.node).start()
        self.start_load(program, "leasehold", self.node.api_path, socket)
        wait_until(lambda: self.node.totals("blobs")["live"] == self.count, "the adoption", FILL_SECONDS, 1, log=self.node.log)

    def limit(self, limit):
        high = self.count * BLOB_BYTES
        minimum = MINIMUM_SECONDS * self.rate * BLOB_BYTES
        # With the default of `low`, an eighth would go at once, and then nothing for a long time.
        size = f"high={high};low={high - self.rate * BLOB_BYTES}" if limit == "size" else f"free={minimum}"
        self.disk_bytes = 0 if limit == "size" else high + minimum * 9 // 8
        status, answer = self.node.call("PUT", "/v1/caches/blobs", {"size": size})
        if status != 200:
            raise SystemExit(f"the limit was refused: {answer}")


class FullRedis(Site):
    def start(self, _, program):
        self.server = self.space.own(redis_peer.Redis(self.space / "redis"))
        self.start_load(program, "redis", f"127.0.0.1:{self.server.port}")
        used = self.server.number("memory", "used_memory")
        self.server.connection.sendall(b"CONFIG SET maxmemory-policy allkeys-lru\r\nCONFIG SET maxmemory %d\r\n" % used)

    def limit(self, _):
        """It has only its memory as a limit."""


def measure(sites, limit, seconds):
    """These sites take their load at the same time, so that a change in the machine's speed meets each of them."""
    for site in sites:
        site.limit(limit)
    # A real cache has its limit before it is full. Then come the first evictions.
    for length, share in ((max(site.count for site in sites) // WALKED_PER_SECOND, 0), (WARM_SECONDS, 1)):
        for site in sites:
            site.begin(length, share * site.rate)
        for site in sites:
            site.answer()
    for site in sites:
        site.begin(seconds, site.rate)
    return [site.figures() for site in sites]


def print_row(site, limit, figures):
    excess = f"{figures.excess_seconds:.1f} s" if limit == "size" and isinstance(site, FullNode) else "-"
    print(f"| {site.title} | {site.count:,} | {limit} | {figures.microseconds:.0f} µs | {figures.failures:,} | {excess} | "
          f"{figures.misses:.3f} | {figures.bytes_per_entry:.0f} B |", flush=True)


def print_goals(found, others, small, large):
    def worst(figure, counts=(small, large), limits=LIMITS):
        return max(getattr(found[OWN, count, limit], figure) for count in counts for limit in limits)

    def ratio(figure, title, count):
        return max(getattr(found[OWN, large, limit], figure) / getattr(found[title, count, limit], figure) for limit in LIMITS)

    most_growth = 1.2 if large <= LARGE else 1.5
    rows = [(f"CPU at {large:,} entries, over that at {small:,}", ("≤", most_growth, " ×"), ratio("microseconds", OWN, small))]
    for other in others:
        for count in (small, large):
            cpu = max(found[OWN, count, limit].microseconds / found[other, count, limit].microseconds for limit in LIMITS)
            rows.append((f"CPU at {count:,} entries, over that of {other}", ("≤", 0.8, " ×"), cpu))
        memory = ratio("bytes_per_entry", other, large)
        rows.append((f"memory at {large:,} entries, over that of {other}", ("≤", 1.1, " ×"), memory))
    rows += [
        ("failed uploads", ("≤", 0, ""), worst("failures")),
        ("most above the size limit, in seconds of uploads", ("≤", 3, " s"), worst("excess_seconds", limits=["size"])),
        ("misses, over those of an exact LRU", ("≤", 1.03, " ×"), worst("misses"))]
    print("\n| what | measured | goal | reached |\n|---|---|---|---|")
    for title, limit, figure in rows:
        print(goals.Goal(title, goals.Limit(*limit)).row(goals.Found(figure)))


def run(context):
    os.environ["LEASEHOLD"] = context.leasehold
    large = context.entries or (SMALL if context.quick else LARGE)
    small = min(SMALL, large // 2)
    is_huge = large > LARGE
    rate = FAST_UPLOADS_PER_SECOND if is_huge else UPLOADS_PER_SECOND
    seconds = QUICK_SECONDS if context.quick else math.ceil(large * WALK_SHARE / rate)
    programs = [(FullNode, OWN, context.leasehold), *((FullNode, build, build) for build in context.other_builds)]
    if redis_peer.is_there() and not is_huge:
        programs.append((FullRedis, "Redis, `allkeys-lru`", None))
    with contextlib.ExitStack() as stack:
        source = Path(__file__).with_name("FullCache").joinpath("main.go").read_text()
        load = page_handlers.built_with_go(Path(stack.enter_context(tempfile.TemporaryDirectory())) / "full-cache", source)
        sites = []
        for (kind, title, build), count in itertools.product(programs, (small, large)):
            tools.say(f"filling {title} with {count:,} entries")
            sites.append(stack.enter_context(contextlib.closing(kind(title, count, rate))))
            sites[-1].start(build, load)
        print(f"{rate:,} uploads and as many reads a second, for {seconds} s under each limit.\n")
        print("| program | entries | limit | CPU for a stored upload and a read | failed uploads | above the limit "
              "| misses, over an exact LRU's | memory for an entry |\n|---|---|---|---|---|---|---|---|")
        found = {}
        for limit in LIMITS:
            for site, figures in zip(sites, measure(sites, limit, seconds)):
                found[site.title, site.count, limit] = figures
                print_row(site, limit, figures)
        print_goals(found, context.other_builds, small, large)
        for site in sites[2:]:
            site.close()
        if not is_huge:
            full_cache_calls.run(sites[:2])
