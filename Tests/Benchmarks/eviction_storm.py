"""All entries of a cache expire together: each is evicted, told to a subscriber and acknowledged, while others put keys."""

import os
import threading
import time

import callbacks
import loads
import prober
import servers
import storm
import tools

CACHE = "weekly"
WINDOW_SECONDS = 1
# Both hits of each entry. A slower machine gets more time.
LEAST_FILL_PER_SECOND = 80_000


class Server(servers.LeaseholdWithSidecar):
    """Has one more cache, whose entries live for `ttl_seconds`."""

    ttl_seconds = 60

    def arguments(self):
        return [*super().arguments(), "--cache",
                f"{CACHE}:ttl={self.ttl_seconds}s,window={WINDOW_SECONDS}s,jitter=0,register=on-hit"]


class Reader(threading.Thread):
    """Reads and acknowledges all events. `samples`: (monotonic seconds, events left)."""

    def __init__(self, server, count):
        super().__init__(daemon=True)
        self.subscriber = callbacks.Subscriber(server, "storm")
        self.count = count
        self.samples = []
        self.problem = None

    def run(self):
        told = 0
        try:
            while told < self.count or self.subscriber.unanswered:
                lines = self.subscriber.lines()
                told += self.subscriber.acknowledge(lines, is_last=told + lines.count(callbacks.SEQUENCE) >= self.count)
                self.samples.append((time.monotonic(), self.count - told))
        except (OSError, SystemExit) as problem:
            self.problem = problem


def measure(server, count, folder):
    begin = time.monotonic()
    loads.register(server, CACHE, count)
    registered = time.monotonic()
    # The second hit gives all entries nearly the same deadline.
    time.sleep(WINDOW_SECONDS + 0.5)
    renewing = time.monotonic()
    loads.register(server, CACHE, count)
    due = renewing + server.ttl_seconds
    if time.monotonic() > min(begin + server.ttl_seconds, due - storm.CALM_SECONDS - 2):
        raise storm.TooSlow(server.ttl_seconds / (time.monotonic() - begin + storm.CALM_SECONDS))
    tools.say(f"storm: {count:,} entries: registered in {registered - begin:.0f} s")
    time.sleep(max(0.0, due - storm.CALM_SECONDS - 1 - time.monotonic()))
    reader = Reader(server, count)
    puts = prober.Prober(server, os.path.join(folder, "evictions.puts"))
    time.sleep(max(0.0, due - time.monotonic()))
    before = server.thread_cpu_seconds()
    reader.start()
    reader.join(storm.PATIENCE_SECONDS)
    cpu = storm.spent(before, server.thread_cpu_seconds())
    taken = puts.stop()
    if reader.problem or reader.is_alive():
        raise SystemExit(f"the evictions have not all come: {reader.problem or reader.samples[-1:]}")
    return storm.Storm(count, due, reader.samples, taken, cpu)


def on_leasehold(context, count):
    def attempt(pace):
        Server.ttl_seconds = int(count / pace + storm.CALM_SECONDS + 15)
        with context.serving(Server, "leasehold with sidecar") as server:
            return measure(server, count, context.folder)

    return storm.patiently("evictions", attempt, LEAST_FILL_PER_SECOND)


def run(context):
    found = on_leasehold(context, context.lease_counts[0])
    print("| cache entries that expire together | number | s until the last is acknowledged | evicted/s | put p99, calm "
          "| put p99 meanwhile | |")
    print("|---|---|---|---|---|---|---|")
    print(f"| evicted, told and acknowledged | {found.count:,} | {found.seconds:.1f} | {found.rate:,.0f} "
          f"| {storm.shown(found.calm_p99_ms)} | {storm.shown(found.p99_ms)} | {storm.ratio(found)} |", flush=True)
    storm.print_cpu([("leasehold", found)])
