"""What it costs that a node writes the hits within the window behind, in a cache with a limit: beside other builds."""

import contextlib
import json
import os
import statistics
import sys
import time
from pathlib import Path

import servers
import tools

sys.path.append(str(Path(__file__).resolve().parents[1] / "Harness"))

from cluster import Cluster
from gateway_client import GatewayClient
from harness import Workspace, total, wait_until

KEYS = 10_000
KEYS_A_REQUEST = 100
HITS_A_SECOND = 20_000
SECONDS = 300
QUICK_SECONDS = 30
WARM_SECONDS = 10
# The size follows a compaction only with the next commit of the storage, which comes within this time.
SETTLING_SECONDS = 15
SINGLE_HITS = 5_000
PATH = "/v1/caches/blobs"


class Site:
    def __init__(self, build):
        self.space = Workspace()
        cluster = Cluster(self.space, None, tls=False)
        self.members = list(cluster.members.values())
        for member in self.members:
            member.caches = ["blobs:ttl=7d,size=1TB"]
            member.command = lambda usual=member.command: [build, *usual()[1:]]
        cluster.start()
        self.apis = [self.space.own(Connection(member)) for member in self.members]
        self.apis[0].post("entries", json.dumps([{"key": key(number), "size": 4_096} for number in range(KEYS)]))

    def close(self):
        self.space.close()

    def cpu_seconds(self):
        return sum(servers.Server.cpu_seconds(member) for member in self.members)

    def store_bytes(self):
        return max(total(member.metrics(), "etcd_mvcc_db_total_size_in_use_in_bytes") for member in self.members)

    def compacted_bytes(self):
        """The size without the history, which every shipped configuration compacts."""
        gateway = GatewayClient(self.members[0])
        revision = int(gateway.ask("/v3/kv/range", {"key": "AA=="})["header"]["revision"])
        gateway.ask("/v3/kv/compaction", {"revision": revision, "physical": True})
        wait_until(
            lambda: all(total(member.metrics(), "etcd_debugging_mvcc_compact_revision") >= revision for member in self.members),
            "the compaction at all members")
        time.sleep(SETTLING_SECONDS)
        return self.store_bytes()


class Connection:
    def __init__(self, member):
        self.api = member.api()

    def post(self, resource, body=""):
        self.api.request("POST", f"{PATH}/{resource}", body)
        answer = self.api.getresponse()
        text = answer.read()
        if answer.status >= 300:
            raise RuntimeError(f"{resource} was refused: {text}")

    def stop(self):
        self.api.close()


def key(number):
    return f"{number:040x}"


def pour_hits(sites, seconds):
    """All sites take their hits at the same time. Each key has hits at each member."""
    bodies = ["\n".join(map(key, range(first, first + KEYS_A_REQUEST))) for first in range(0, KEYS, KEYS_A_REQUEST)]
    begin = time.monotonic()
    for number in range(seconds * HITS_A_SECOND // KEYS_A_REQUEST):
        time.sleep(max(0.0, begin + number * KEYS_A_REQUEST / HITS_A_SECOND - time.monotonic()))
        for site in sites:
            site.apis[number % len(site.apis)].post("hits", bodies[number % len(bodies)])


def single_hit_microseconds(sites):
    times = [[] for _ in sites]
    for number in range(SINGLE_HITS):
        for site, own in zip(sites, times):
            begin = time.perf_counter()
            site.apis[0].post(f"hit/{key(number)}")
            own.append(time.perf_counter() - begin)
    return [statistics.median(own) * 1e6 for own in times]


def measure(builds, seconds):
    """For each build: the CPU time, the growth of the store with and without its history, and the time of a single hit."""
    with contextlib.ExitStack() as stack:
        sites = [stack.enter_context(contextlib.closing(Site(build))) for build in builds]
        pour_hits(sites, WARM_SECONDS)
        sizes = [site.compacted_bytes() for site in sites]
        times = [site.cpu_seconds() for site in sites]
        pour_hits(sites, seconds)
        figures = list(zip(
            [site.cpu_seconds() - before for site, before in zip(sites, times)],
            [site.store_bytes() - before for site, before in zip(sites, sizes)],
            [site.compacted_bytes() - before for site, before in zip(sites, sizes)],
            single_hit_microseconds(sites)))
    tools.say(f"a round: {figures}")
    return figures


def run(context):
    os.environ["LEASEHOLD"] = context.leasehold
    seconds = QUICK_SECONDS if context.quick else SECONDS
    builds = [context.leasehold, *context.other_builds]
    rounds = [measure(builds, seconds) for _ in range(context.rounds)]
    print(f"Three members take {HITS_A_SECOND:,} hits a second on {KEYS:,} keys, {KEYS_A_REQUEST} in a request, for {seconds} s.\n")
    print("| program | CPU of all members | growth of the store | the same after a compaction | a single hit within its window |")
    print("|---|---|---|---|---|")
    for build, figures in zip(builds, zip(*rounds)):
        cpu, growth, lasting, single = map(statistics.median, zip(*figures))
        print(f"| {build} | {cpu:.1f} s | {growth:,.0f} B | {lasting:,.0f} B | {single:.0f} µs |")
    print()
