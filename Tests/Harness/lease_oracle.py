"""The lease oracle checks everything observed about a lease's end against the guarantees for clients.

Its input is, in seconds of the client's monotonic clock: when each request on a lease was sent and answered, and all evidence
that a lease was alive or had ended. It knows neither the server's clock nor its implementation.

The choice between the start and the end of a request: a grant or keepalive that was sent at s and answered at e took effect at
some unknown moment x, s ≤ x ≤ e. The server must keep the lease until x + TTL.
 * Never early. Only s + TTL is certain to be no later than x + TTL, so a lease is *owed* until s + TTL, where s is the last
   moment at which an acknowledged grant or keepalive was sent. An end that is known at t happened at or before t; it was early
   if t < s + TTL. (With e + TTL a correct server could be accused, because it may have acted right after s.) Every acknowledged
   renewal counts; the order of sending does not matter, since no renewal can shorten a lease.
 * Late. Only e + TTL is certain to be no earlier than x + TTL. A renewal without an answer may have taken effect until `latest`,
   which a caller that knows of the process's death can provide. A sign of life that was requested at a proves life at or after
   a; it was late if a > e + TTL + `bound` + all outages since. The bound covers the tick (0.1 s), a commit, and an allowance for
   busy machines. An interval longer than `quiet` without an acknowledged write is an outage. It begins when the last write
   before it was sent, because the lease clock is durable only as of the last entry's proposal.
 * An acknowledged keepalive keeps the lease alive for a TTL from s. So if it races with an expiry, only one can win: an end
   known before s + TTL means that both have won.
 * Ended leases stay ended: there is no sign of life that was requested after the end was known; in particular, no keepalive
   succeeds that was sent after its revoke was acknowledged.
 * All keys of a lease are deleted at one revision.
 * The remaining TTL is checked against the same two limits, through any number of restarts. A TimeToLive answered at b with r
   whole seconds left means less than r + 1: at least s + TTL − b is owed, and at most e + TTL − a plus outages is allowed.
 * The list of leases shows the live ones: a listed lease was alive at or after the request, an unlisted one had ended when the
   answer came.

`fast` is the amount by which the server's monotonic clock may run fast (0.05: five percent), for tests that cause this.
"""

import bisect
import itertools
import math
import threading

# The interval at which a server records its lease clock while there are no writes.
IDLE_BEAT_SECONDS = 1.0


class _Renewal:
    __slots__ = ("start", "end", "latest", "is_grant")

    def __init__(self, start, end, latest, is_grant):
        self.start, self.end, self.latest, self.is_grant = start, end, latest, is_grant

    @property
    def name(self):
        return "grant" if self.is_grant else "keepalive"


def _as_of(renewal, moment):
    is_answered = renewal.end is not None and renewal.end <= moment
    return _Renewal(
        renewal.start, renewal.end if is_answered else None, min(renewal.latest, moment), renewal.is_grant)


class _Lease:
    def __init__(self, lease):
        self.id = lease
        self.ttl = None
        self.granted = False
        self.renewals = []      # including those without an answer: their end is None
        self.revokes = []       # (start, end or None)
        self.life = []          # (asked, answered, what)
        self.death = None       # (time when known, evidence): the earliest
        self.revisions = {}     # revision at which keys were deleted: their number
        self.lived_until = None
        self.remaining = []     # (asked, answered, seconds)

    def died(self, at, what):
        if self.death is None or at < self.death[0]:
            self.death = (at, what)


class LeaseOracle:
    def __init__(self, bound=1.0, quiet=0.1, fast=0.0):
        self.bound, self.quiet, self.fast = bound, quiet, fast
        self._lock = threading.Lock()
        self._leases = {}
        self._outages = []
        self._acknowledged = None

    # What happened

    def grant(self, lease, ttl, start, end, latest=math.inf):
        """Records a grant. `end` is None when it was not answered; then it took effect at `latest` or before, or never."""
        with self._lock:
            record = self._lease(lease)
            record.ttl = ttl
            record.granted = record.granted or end is not None
            record.renewals.append(_Renewal(start, end, end if end is not None else latest, True))

    def keepalive(self, lease, ttl, start, end, latest=math.inf):
        """Records a keepalive answered with `ttl` (0: the lease does not exist), or without an answer (`end` is None)."""
        with self._lock:
            record = self._lease(lease)
            if end is not None and ttl == 0:
                record.died(end, "a keepalive was answered with TTL 0")
                return
            record.renewals.append(_Renewal(start, end, end if end is not None else latest, False))
            if end is not None:
                record.life.append((start, end, "a keepalive succeeded"))

    def revoke(self, lease, start, end, found=True):
        """Records a revoke; `end` is None when it was not answered. `found` is false when it was rejected because the lease did
        not exist."""
        with self._lock:
            record = self._lease(lease)
            if end is not None and not found:
                record.died(end, "a revoke did not find it")
                return
            record.revokes.append((start, end))
            if end is not None:
                record.died(end, "its revoke was acknowledged")
                record.life.append((start, end, "a revoke found it"))

    def alive(self, lease, start, end, what):
        with self._lock:
            self._lease(lease).life.append((start, end, what))

    def dead(self, lease, end, what):
        with self._lock:
            self._lease(lease).died(end, what)

    def vanished(self, lease, revision, known, keys, lived_until=None):
        """Keys of the lease were deleted at a revision, but not by a client. This happened at `known` or before, and after
        `lived_until`."""
        with self._lock:
            record = self._lease(lease)
            if lived_until is not None:
                record.lived_until = max(lived_until, record.lived_until or lived_until)
            record.revisions[revision] = record.revisions.get(revision, 0) + keys
            record.died(known, f"its keys vanished at revision {revision}")

    def may_have_ended(self, lease, known):
        """Whether a lease without an observed end may have ended at `known` or before, according to all observations."""
        with self._lock:
            record = self._leases.get(lease)
            if record is None or record.ttl is None or record.revisions:
                return False
            trial = _Lease(lease)
            trial.ttl, trial.renewals, trial.revokes, trial.life = record.ttl, record.renewals, record.revokes, record.life
            trial.died(known, "its keys vanished")
            return not [*self._early(trial), *self._undead(trial)]

    def remaining(self, lease, seconds, start, end):
        """Records a TimeToLive: whole seconds left, -1 for a lease that does not exist."""
        with self._lock:
            record = self._lease(lease)
            if seconds < 0:
                record.died(end, "TimeToLive did not find it")
            else:
                record.life.append((start, end, f"TimeToLive answered {seconds}"))
                record.remaining.append((start, end, seconds))

    def listed(self, leases, start, end):
        """Records a list of all leases."""
        with self._lock:
            listed = set(leases)
            for record in self._leases.values():
                if record.id in listed:
                    record.life.append((start, end, "it was listed"))
                elif record.granted and record.renewals[0].end is not None and record.renewals[0].end <= start:
                    record.died(end, "it was not listed")

    def outage(self, start, end):
        """Records an interval in which no lease clock was running, or in which this could not be observed."""
        with self._lock:
            self._outages.append((start, end))

    def acknowledged(self, start, end):
        """Records an acknowledged write. A load calls this continuously; an interval without calls is an outage."""
        with self._lock:
            last_start, last_end = self._acknowledged or (start, end)
            if end - last_end > self.quiet:
                self._outages.append((last_start, end))
            self._acknowledged = max(start, last_start), max(end, last_end)

    def load_pauses(self):
        """From here on an interval without writes is not an outage."""
        with self._lock:
            self._acknowledged = None

    def load_resumes(self, at):
        """From here on it is an outage again. An idle store's clock is durable as of its last beat."""
        with self._lock:
            self._acknowledged = at - IDLE_BEAT_SECONDS, at

    def _lease(self, lease):
        if lease not in self._leases:
            self._leases[lease] = _Lease(lease)
        return self._leases[lease]

    def as_of(self, moment):
        """An oracle with the knowledge of an earlier moment: requests that were unanswered then may have taken effect until
        then."""
        past = LeaseOracle(self.bound, self.quiet, self.fast)
        with self._lock:
            for record in self._leases.values():
                started = [renewal for renewal in record.renewals if renewal.start <= moment]
                if not started:
                    continue
                known = past._lease(record.id)
                known.ttl = record.ttl
                known.granted = record.granted and started[0].end is not None and started[0].end <= moment
                known.renewals = [_as_of(renewal, moment) for renewal in started]
                known.revokes = [
                    (start, end if end is not None and end <= moment else None) for start, end in record.revokes
                    if start <= moment]
                if record.death is not None and record.death[0] <= moment:
                    known.death = record.death
            past._outages = [(start, min(end, moment)) for start, end in self._outages if start <= moment]
        return past

    # The conclusions

    @property
    def lease_count(self):
        return len(self._leases)

    def counts(self):
        """The number of observations behind the verdict."""
        with self._lock:
            leases = list(self._leases.values())
            return {
                "leases": len(leases), "renewals": sum(len(record.renewals) for record in leases),
                "revokes": sum(len(record.revokes) for record in leases),
                "deaths": sum(record.death is not None for record in leases),
                "expiries": sum(bool(record.revisions) and not record.revokes for record in leases)}

    def check(self):
        """Returns all violations as sentences."""
        with self._lock:
            outages = _Outages(self._outages)
            return [
                f"lease {record.id:x} (TTL {record.ttl} s): {violation}" for record in self._leases.values()
                if record.ttl is not None for violation in self._violations(record, outages)]

    def _violations(self, record, outages):
        yield from self._early(record)
        yield from self._undead(record)
        yield from self._late(record, outages)
        yield from self._remaining_wrong(record, outages)
        if len(record.revisions) > 1:
            yield f"its keys vanished at more than one revision: {sorted(record.revisions)}"

    def _owed(self, record):
        return record.ttl * (1 - self.fast)

    def _early(self, record):
        if record.death is None:
            return
        at, what = record.death
        if any(start <= at for start, _ in record.revokes):
            return
        for renewal in record.renewals:
            if renewal.end is None or at >= renewal.start + self._owed(record):
                continue
            if renewal.start > at:
                continue        # life after the end is covered by the next check
            if renewal.end >= at:
                yield (f"two winners: {what}, {at - renewal.start:.4f} s after a {renewal.name} was sent that was "
                       f"acknowledged")
            else:
                yield f"early: {what}, {at - renewal.start:.4f} s after its last acknowledged {renewal.name} was sent"
            return

    def _undead(self, record):
        if record.death is None:
            return
        at, what = record.death
        for start, _, life in record.life:
            if start > at:
                yield f"it came back: {life}, asked {start - at:.4f} s after {what}"
                return

    def _end(self, record, latest, before):
        """The latest moment until which the lease may live when it is requested at `before`, without outages, and the start of
        the renewal that determines it. `latest`: `_Highest` of the times when renewals took effect, by their starts."""
        effective = latest.before(before)
        if effective is None:
            return None, None
        return min(effective, before), min(effective, before) + record.ttl

    def _late(self, record, outages):
        latest = _Highest((renewal.start, renewal.latest) for renewal in record.renewals)
        seen = list(record.life)
        if record.lived_until is not None:
            seen.append((record.lived_until, record.lived_until, "its keys had not vanished"))
        for start, _, what in seen:
            renewed, end = self._end(record, latest, start)
            if renewed is None:
                continue
            allowed = end + self.bound + outages.within(renewed, start)
            if start > allowed:
                yield (f"late: {what}, {start - renewed:.3f} s after the last renewal that can have reached it "
                       f"({outages.within(renewed, start):.3f} s of outages)")
                return

    def _remaining_wrong(self, record, outages):
        latest = _Highest((renewal.start, renewal.latest) for renewal in record.renewals)
        starts = _Highest((renewal.end, renewal.start) for renewal in record.renewals if renewal.end is not None)
        for asked, answered, seconds in record.remaining:
            if seconds > record.ttl:
                yield f"TimeToLive answered {seconds}"
            # Only renewals that had been answered by then.
            start = starts.before(asked, included=True)
            if start is not None:
                owed = start + self._owed(record) - answered
                if seconds + 1 <= owed:
                    yield f"TTL was lost: TimeToLive answered {seconds}, {owed:.3f} s were owed"
                    return
            renewed, end = self._end(record, latest, answered)
            if renewed is not None:
                most = end - asked + outages.within(renewed, answered) + self.bound
                if seconds > most:
                    yield f"TTL was given away: TimeToLive answered {seconds}, {most:.3f} s can be left"
                    return


class _Highest:
    """The highest value among pairs (moment, value) up to a moment. Efficient, because a lease is renewed and queried thousands
    of times."""

    def __init__(self, pairs):
        pairs = sorted(pairs)
        self._moments = [moment for moment, _ in pairs]
        self._values = list(itertools.accumulate((value for _, value in pairs), max))

    def before(self, moment, included=False):
        find = bisect.bisect_right if included else bisect.bisect_left
        place = find(self._moments, moment)
        return self._values[place - 1] if place else None


class _Outages:
    """Merged intervals with their cumulative duration."""

    def __init__(self, intervals):
        merged = []
        for start, end in sorted(intervals):
            if merged and start <= merged[-1][1]:
                merged[-1][1] = max(merged[-1][1], end)
            else:
                merged.append([start, end])
        self.starts = [start for start, _ in merged]
        self.intervals = merged

    def within(self, start, end):
        """Seconds of outage between two moments."""
        total = 0.0
        for index in range(max(bisect.bisect_right(self.starts, start) - 1, 0), len(self.intervals)):
            begins, ends = self.intervals[index]
            if begins >= end:
                break
            total += max(0.0, min(ends, end) - max(begins, start))
        return total
