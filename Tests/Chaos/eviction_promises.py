"""Checks the sidecar's guarantees for evictions against the observations of its callers and subscribers.

Callers report `Use`s of entries, with the times before and after and the answer. Subscribers report the messages that they
received and their answers, in order. The rules:
- never early: an eviction by age arrives at the earliest one TTL after the last accepted use, unless it was cancelled;
- hardly late: the first delivery to a subscriber that is always connected has a bound, except during faults;
- nothing lost: between two lives of a key, and after the last one, each subscriber received and acknowledged an eviction;
- nothing repeated: an eviction whose acknowledgement was confirmed is not delivered to that subscriber again;
- in order: first deliveries have rising sequence numbers, and a number always means the same event;
- one winner: an entry whose eviction all subscribers have acknowledged stays dead until it is registered again; a use that was
  answered "live" after an eviction was delivered has cancelled it; and only cancelled evictions are reported as stale.
"""

import bisect
import collections
import itertools
import math
from dataclasses import dataclass

# Answers to a use.
LIVE, NEW, GONE, DELETED, REFUSED, UNKNOWN = "live", "new", "gone", "deleted", "refused", "unknown"
ACCEPTED = {LIVE, NEW}
# Lines of a subscriber's journal that prove that the sidecar has sent something.
HEARD = {"hello", "hb", "evict", "cancel", "ok", "stale", "refused", "gap"}


@dataclass(frozen=True)
class Use:
    """A hit, a registration or a deletion. `end` is infinite if it is unknown whether or when it took effect."""

    key: str
    start: float
    end: float
    answer: str
    deletes: bool = False


class Uses(list):
    """The uses of one key, sorted by their starts. An hour has thousands of uses and evictions, so a search must read only a few
    of them."""

    def __init__(self, uses):
        super().__init__(sorted(uses, key=lambda use: use.start))
        self._starts = [use.start for use in self]
        self.accepted = [use for use in self if use.answer in ACCEPTED]
        self._accepted = _Latest(self.accepted)
        self._births = _Latest([use for use in self if use.answer in (NEW, UNKNOWN)])

    def since(self, moment):
        """The uses that began after a moment."""
        return itertools.islice(self, bisect.bisect_right(self._starts, moment), None)

    def between(self, after, before):
        return itertools.takewhile(lambda use: use.start < before, self.since(after))

    def accepted_until(self, moment):
        """The latest end of an accepted use that began before a moment."""
        return self._accepted.end_before(moment)

    def may_be_born(self, after, before):
        """Whether a new life may have begun between two moments."""
        return self._births.end_before(before) > after


class _Latest:
    """The latest end of all uses that began before a moment. The uses must be sorted by their starts."""

    def __init__(self, uses):
        self._starts = [use.start for use in uses]
        self._ends = list(itertools.accumulate((use.end for use in uses), max))

    def end_before(self, moment):
        place = bisect.bisect_left(self._starts, moment)
        return self._ends[place - 1] if place else -math.inf


@dataclass
class Eviction:
    """One evict event from a subscriber's view."""

    sequence: int
    key: str
    generation: int
    why: str
    first: float            # time of the first delivery
    asked: float = math.inf     # time of the first acknowledgement
    settled: float = math.inf   # time of its confirmation with ok
    stale: float = math.inf     # time of its rejection as stale


def presence(lines, start, end):
    """Describes a subscriber's connection between two moments, from its journal, as the end of a sentence."""
    connected, subscribed = 0.0, None   # `subscribed`: the start time
    silent, heard = 0.0, start
    refusals = collections.Counter()
    for line in lines:
        kind, at = line["kind"], min(max(line["at"], start), end)
        if kind == "hello":
            subscribed = at if subscribed is None else subscribed
        elif kind == "closed" and subscribed is not None:
            connected, subscribed = connected + at - subscribed, None
        elif kind == "refused" and start <= line["at"] <= end:
            refusals[f"{line['code']}: {line['msg']}"] += 1
        if kind in HEARD:
            silent, heard = max(silent, at - heard), at
    connected += end - subscribed if subscribed is not None else 0.0
    silent = max(silent, end - heard)
    refused = ", ".join(f"refused {count} times ({why})" for why, count in refusals.items()) or "never refused"
    return f"was connected for {connected:.3f} s, {refused}, and heard nothing for up to {silent:.3f} s"


def slow_times(writes, seconds):
    """The intervals of more than `seconds` in which no write was answered within `seconds`: the cluster had no leader, or the
    machine was busy with other work. `writes`: tuples that begin with start and end."""
    quick = sorted(end for start, end, *_ in writes if end - start <= seconds)
    return [(earlier, later) for earlier, later in itertools.pairwise(quick) if later - earlier > seconds]


class Subscriber:
    """The history of one subscriber name, from its journal: dictionaries as written by eviction_consumer.py."""

    def __init__(self, name, lines, is_steady):
        self.name, self.is_steady = name, is_steady
        self.lines = lines
        self.evictions = {}     # sequence number → Eviction
        self.cancels = {}       # sequence number of the eviction → (the cancel's own, generation, key, time)
        self.problems = []
        self.acknowledged = {}  # sequence number → time of the ok
        self.newest = 0
        self.known = set()      # sequence numbers received
        self.epoch = None
        for line in lines:
            getattr(self, f"_{line['kind']}", lambda line: None)(line)

    def _say(self, sentence):
        self.problems.append(f"{self.name}: {sentence}")

    def _hello(self, line):
        if self.epoch not in (None, line["epoch"]):
            self._say(f"the journal's epoch went from {self.epoch} to {line['epoch']}")
        self.epoch = line["epoch"]

    def _gap(self, line):
        self._say(f"a gap was told up to {line['first']}, though this name had a cursor")

    def _came(self, line, what):
        sequence = line["seq"]
        if line["at"] > self.acknowledged.get(sequence, math.inf):
            self._say(f"{what} {sequence} of {line['key']} came again after its acknowledgement was answered")
        if sequence not in self.known and sequence < self.newest:
            self._say(f"{what} {sequence} of {line['key']} came first after {self.newest}")
        self.newest = max(self.newest, sequence)
        self.known.add(sequence)

    def _evict(self, line):
        self._came(line, "eviction")
        made = Eviction(line["seq"], line["key"], line["gen"], line["why"], line["at"])
        known = self.evictions.setdefault(line["seq"], made)
        if (known.key, known.generation, known.why) != (made.key, made.generation, made.why):
            self._say(f"{line['seq']} was {known.key} generation {known.generation} ({known.why}), and is now "
                      f"{made.key} generation {made.generation} ({made.why})")

    def _cancel(self, line):
        self._came(line, "cancel")
        told = line["seq"], line["gen"], line["key"], line["at"]
        known = self.cancels.setdefault(line["of"], told)
        # Two concurrent requests may cancel it twice, both with the same generation.
        if known[1:3] != told[1:3]:
            self._say(f"eviction {line['of']} was called off by {known[:3]} and by {told[:3]}")

    def _ack(self, line):
        if line["seq"] in self.evictions:
            eviction = self.evictions[line["seq"]]
            eviction.asked = min(eviction.asked, line["at"])

    def _ok(self, line):
        self.acknowledged.setdefault(line["seq"], line["at"])
        if line["seq"] in self.evictions:
            eviction = self.evictions[line["seq"]]
            eviction.settled = min(eviction.settled, line["at"])

    def _stale(self, line):
        if line["seq"] in self.evictions:
            self.acknowledged.setdefault(line["seq"], line["at"])
            eviction = self.evictions[line["seq"]]
            eviction.stale = min(eviction.stale, line["at"])

    def by_key(self):
        found = collections.defaultdict(list)
        for sequence in sorted(self.evictions):
            found[self.evictions[sequence].key].append(self.evictions[sequence])
        return found


class Promises:
    """All times are in seconds. `late`: the limit for the part of a delay outside of faults; `troubles`: (start, end) of faults,
    including the time for recovery."""

    def __init__(self, uses, subscribers, ttl, window, late, troubles=()):
        self.subscribers, self.ttl, self.window, self.late = subscribers, ttl, window, late
        self.troubles = sorted(troubles)
        by_key = collections.defaultdict(list)
        for use in uses:
            by_key[use.key].append(use)
        self.uses = {key: Uses(of_key) for key, of_key in by_key.items()}

    def violations(self):
        called_off = {}
        for subscriber in self.subscribers:
            yield from subscriber.problems
            called_off.update(subscriber.cancels)
        everything = [subscriber.by_key() for subscriber in self.subscribers]
        for subscriber, told in zip(self.subscribers, everything):
            for key in sorted(told.keys() - self.uses.keys()):
                yield f"{subscriber.name}: {key} was evicted, which nobody has ever used"
            for key, uses in self.uses.items():
                for eviction in told.get(key, ()):
                    for sentence in self._eviction(subscriber, eviction, uses, called_off):
                        yield f"{subscriber.name}: eviction {eviction.sequence} of {key}: {sentence}"
                for sentence in self._lives(subscriber, told.get(key, ()), uses, called_off):
                    yield f"{subscriber.name}: {key}: {sentence}"
        for key, uses in self.uses.items():
            evictions = [told.get(key, ()) for told in everything]
            yield from (f"{key}: {sentence}" for sentence in self._deaths(uses, evictions))

    # One eviction

    def _eviction(self, subscriber, eviction, uses, called_off):
        cancel = called_off.get(eviction.sequence)
        if cancel and (cancel[1] != eviction.generation + 1 or cancel[2] != eviction.key):
            yield f"it was generation {eviction.generation} and was called off by {cancel[2]} generation {cancel[1]}"
        if eviction.stale < math.inf and not cancel:
            yield "its acknowledgement was refused as stale, and no cancel was ever told"
        if eviction.why == "deleted":
            if not any(use.deletes and use.start < eviction.first for use in uses):
                yield "nobody had asked to delete it"
        elif not cancel:
            yield from self._early(eviction, uses)
        if not cancel:
            yield from self._overruled(eviction, uses)
        if subscriber.is_steady and eviction.why == "expired":
            yield from self._late(subscriber, eviction, uses)

    def _early(self, eviction, uses):
        for use in uses.between(eviction.first - self.ttl, eviction.first):
            if use.answer in ACCEPTED and use.end < eviction.first:
                yield f"early: it came {eviction.first - use.start:.3f} s after a use was accepted ({use.answer})"
                return

    def _overruled(self, eviction, uses):
        """Finds a use that was answered "live" after the eviction was delivered and before any subscriber could have
        acknowledged it."""
        for use in uses.since(eviction.first):
            if uses.may_be_born(eviction.first, use.start):
                return
            if use.answer == LIVE and not uses.may_be_born(eviction.first, use.end):
                yield (f"a use {use.start - eviction.first:.3f} s after it came was answered live, and the eviction "
                       "went on")
                return

    def _late(self, subscriber, eviction, uses):
        accepted = uses.accepted_until(eviction.first)
        # A use without an answer may have renewed the entry at any time.
        if accepted == -math.inf or any(
                use.answer == UNKNOWN for use in uses.between(accepted - self.ttl, eviction.first)):
            return
        due = accepted + self.ttl + self.window
        calm = eviction.first - due - self._troubled(due, eviction.first)
        if calm > self.late:
            yield (f"late: it came {eviction.first - due:.3f} s after TTL and window, {calm:.3f} s of it calm; "
                   f"meanwhile the subscriber {presence(subscriber.lines, due, eviction.first)}")

    def _troubled(self, start, end):
        covered, at = 0.0, start
        for begin, over in self.troubles:
            begin, over = max(begin, at), min(over, end)
            if over > begin:
                covered += over - begin
                at = over
        return covered

    # The lives of a key

    def _lives(self, subscriber, evictions, uses, called_off):
        """Each life that ended, including the last one, must have been reported to this subscriber and acknowledged by it."""
        asked = sorted(eviction.asked for eviction in evictions)
        for earlier, later in self._births(uses):
            place = bisect.bisect_right(asked, earlier.start)
            if place == len(asked) or asked[place] >= later.end:
                yield (f"it was registered anew {later.start - earlier.end:.3f} s after it had been, and this "
                       "subscriber had acknowledged no eviction between")
        if not uses.accepted:
            return
        last = uses.accepted[-1].start
        final = [eviction for eviction in evictions
                 if eviction.sequence not in called_off and self._is_over_after(eviction, last)]
        if not final:
            yield "its last life has ended, and this subscriber has acknowledged no eviction of it"

    @staticmethod
    def _births(uses):
        """Pairs of successive births. Concurrent registrations count as one."""
        earlier = None
        for use in uses:
            if use.answer != NEW:
                continue
            if earlier and use.start > earlier.end:
                yield earlier, use
                earlier = use
            elif earlier is None or use.end < earlier.end:
                earlier = use

    @staticmethod
    def _is_over_after(eviction, moment):
        return eviction.asked > moment and eviction.asked < math.inf

    def _deaths(self, uses, evictions):
        """An entry is dead once all subscribers have acknowledged, and no use is answered "gone" before one of them has.
        `evictions`: one list for each subscriber.
        """
        told = [{eviction.sequence: eviction for eviction in of_one} for of_one in evictions]
        common = set.intersection(*map(set, told)) if told else set()
        for sequence in sorted(common):
            # The entry dies between these two moments; a new life may begin before the last confirmation arrives.
            asked = max(evictions[sequence].asked for evictions in told)
            over = max(evictions[sequence].settled for evictions in told)
            if over == math.inf or any(evictions[sequence].stale < math.inf for evictions in told):
                continue
            for use in uses.since(over):
                if uses.may_be_born(asked, use.start):
                    break
                if use.answer == LIVE and not uses.may_be_born(asked, use.end):
                    yield (f"a use was answered live {use.start - over:.3f} s after everybody had acknowledged its "
                           f"eviction {sequence}")
                    break
        first = min((eviction.asked for of_one in evictions for eviction in of_one), default=math.inf)
        for use in uses:
            if use.answer == GONE and not first < use.end:
                yield "a use was answered gone, and nobody had acknowledged an eviction of it"
