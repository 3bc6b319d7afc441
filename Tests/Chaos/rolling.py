"""A cluster under load whose members are replaced one by one, and the complaints of its clients and its cache."""

import time
import types

import shared
from agreement import hash_violations, list_violations
from cache_load import CacheLoad
from etcd_client import rpc
from eviction_promises import UNKNOWN
from harness import wait_until
from members import Cluster
from observers import PartWatcher
from retrying_clients import Clients

# The duration of the load before each replacement and after the last one.
LOAD_SECONDS = 2.0
SERVED_SECONDS = 30.0
LED_SECONDS = 20.0
WATCHED_SECONDS = 20.0


class Rolling:
    """`arguments`: the common options of `acceptance`. With a cache, one member has a sidecar."""

    def __init__(self, server, network_kind, arguments, has_cache=False):
        self.space, self.seed = shared.workspace(), arguments.seed
        self.cluster = self.space.own(Cluster(
            self.space, server, network_kind, arguments.members, arguments.tls, election_ms=arguments.election_ms))
        self.cache = self.space.own(CacheLoad(self.cluster, self.seed)) if has_cache else None
        self.cluster.start()
        # A compaction at "infinity" prevents it from starting further back than necessary.
        self.watcher = PartWatcher(
            self.cluster, types.SimpleNamespace(compacted=1 << 60), self.seed, b"roll/", b"roll0")
        self.watcher.start()
        self.clients = Clients(self.cluster, self.seed)
        if self.cache:
            self.cache.start()
        self.absences = []      # (start, end): the sidecar's member was down
        self.violations = []

    def replace(self, member, program=None):
        """Replaces a member like an operator: SIGTERM, start with the same flags on the same data, wait until it serves.
        `program` is another executable to use from then on. Returns a description."""
        time.sleep(LOAD_SECONDS)
        start = time.monotonic()
        member.terminate()
        ended = time.monotonic()
        member.start(program)
        wait_until(lambda: self.cluster.serves(member), f"an answer of {member}", SERVED_SECONDS, log=member.log)
        served = time.monotonic()
        if self.cache and member is self.cache.host:
            self.absences.append((start, served))
        return (f"{member}: ended within {ended - start:.2f} s, served {served - ended:.2f} s later "
                f"({start:.3f} … {served:.3f}); {len(self.clients.failures)} failures")

    def lead(self, member):
        """Transfers the leadership to a member."""
        def leads():
            return self.cluster.leader() is member or (self.cluster.move_leader(member) and False)

        time.sleep(LOAD_SECONDS)
        start = time.monotonic()
        wait_until(leads, f"the lead of {member}", LED_SECONDS, 0.1)
        return f"{member}: leads after {time.monotonic() - start:.2f} s; {len(self.clients.failures)} failures"

    def finish(self):
        """Ends the load and returns the violations as sentences."""
        time.sleep(LOAD_SECONDS)
        self.clients.stop()
        try:
            for sentence in self._judge():
                self.violations.append(sentence)
        except AssertionError as problem:
            self.violations.append(str(problem))
        return self.violations

    def _judge(self):
        last = max(self.clients.revisions, default=1)
        try:
            wait_until(
                lambda: self.watcher.has_come_to(last), f"the watch's arrival at revision {last}", WATCHED_SECONDS)
        except AssertionError as problem:
            yield str(problem)
        self.watcher.stop()
        yield from self.clients.check(self.watcher)
        if self.cache:
            self.cache.drain()
            yield from self.cache.violations(self.absences)
            # A stopped sidecar accepts no connections, and every accepted request must be answered.
            for use in self.cache.uses:
                if use.answer == UNKNOWN:
                    yield f"the sidecar left a request for {use.key} without an answer at {use.start:.3f}"
        newest = self.cluster.ask("Range", rpc.RangeRequest(key=b"roll/")).header.revision
        yield from hash_violations(self.cluster, newest)
        yield from list_violations(self.cluster)

    def summary(self):
        clients = self.clients
        return (f"{clients.counts['requests']} requests, {clients.counts['retries']} tried again, "
                f"{len(clients.failures)} failures, {len(clients.cut_off)} writes cut off and not judged, "
                f"{len(self.watcher.watches)} watches" + (f"\n{self.cache.summary()}" if self.cache else ""))
