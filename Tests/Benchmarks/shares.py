"""What a node costs that has a part of a cache's keys: memory and CPU of each, for one node and for several with the same
entries.

  python3 Tests/Benchmarks/shares.py --leasehold PATH [--entries N] [--nodes 1,4]

All nodes read the same access log: every key is uploaded once, and read once after the renewal window. The CPU time is
that of the servers. Wall time says nothing, because all nodes are on this machine."""

import argparse
import hashlib
import os
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "Harness"))

import harness

WINDOW_SECONDS = 20
LINES_PER_WRITE = 10_000
# Anonymous memory counts as stable when it changes by less than this between two looks.
SETTLED_BYTES = 4 << 20
SETTLE_SECONDS = 3
TICKS = os.sysconf("SC_CLK_TCK")


def keys(count):
    """Like those of ccache: a folder and a digest."""
    for number in range(count):
        digest = hashlib.blake2b(str(number).encode(), digest_size=16).hexdigest()
        yield f"{digest[:2]}/{digest[2:]}"


def cpu_seconds(node):
    fields = Path(f"/proc/{node.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICKS


def anonymous_bytes(node):
    lines = Path(f"/proc/{node.process.pid}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) * 1024 for line in lines if line.startswith("Anonymous:"))


def settled(nodes):
    before = [0] * len(nodes)
    while True:
        now = [anonymous_bytes(node) for node in nodes]
        if max(abs(new - old) for new, old in zip(now, before)) < SETTLED_BYTES:
            return now
        before = now
        time.sleep(SETTLE_SECONDS)


class Measurement:
    """`count` nodes with as many entries together as `entries`."""

    def __init__(self, entries, count):
        self.space = harness.Workspace()
        self.log = self.space / "access.log"
        self.log.touch()
        policy = f"c:ttl=1d,window={WINDOW_SECONDS}s"
        self.nodes = [
            self.space.own(harness.Node(
                self.space, None, name=f"n{number}", tls=False, caches=[f"{policy},share={number + 1}/{count}"],
                extra=["--sidecar-tail", f"c={self.log}"]).start(120))
            for number in range(count)]
        try:
            empty = settled(self.nodes)
            self.upload = self.report("PUT 201 4096", entries, "registered")
            self.live = [node.totals("c")["live"] for node in self.nodes]
            self.memory = [now - before for now, before in zip(settled(self.nodes), empty)]
            time.sleep(WINDOW_SECONDS)
            self.renewal = self.report("GET 200 4096", entries, "renewed")
        finally:
            self.space.close()

    def report(self, beginning, entries, outcome):
        """CPU seconds of each node for these lines."""
        before = [cpu_seconds(node) for node in self.nodes]
        batch = []
        with open(self.log, "a") as log:
            for key in keys(entries):
                batch.append(f"{beginning} /{key}\n")
                if len(batch) == LINES_PER_WRITE:
                    log.write("".join(batch))
                    batch = []
            log.write("".join(batch))

        def done():
            return sum(harness.total(
                node.sidecar_metrics(), "leasehold_hits_total", cache="c", outcome=outcome) for node in self.nodes)

        harness.wait_until(lambda: done() >= entries, lambda: f"{entries:,} times {outcome} ({done():,.0f})", 1_800, 1)
        return [cpu_seconds(node) - seconds for node, seconds in zip(self.nodes, before)]


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--leasehold", required=True)
    parser.add_argument("--entries", type=int, default=400_000)
    parser.add_argument("--nodes", default="1,4", help="numbers of nodes, with commas")
    arguments = parser.parse_args()
    os.environ["LEASEHOLD"] = arguments.leasehold
    print("| nodes | entries of each | memory of each, MiB | sum; an entry | CPU s of each: uploads | sum | CPU s of each: "
          "renewing hits | sum |")
    print("|---|---|---|---|---|---|---|---|")
    for count in map(int, arguments.nodes.split(",")):
        it = Measurement(arguments.entries, count)
        memory = sum(it.memory)
        print(f"| {count} | {', '.join(f'{live:,}' for live in it.live)} "
              f"| {', '.join(f'{size / (1 << 20):.0f}' for size in it.memory)} "
              f"| {memory / (1 << 20):.0f} MiB; {memory / arguments.entries:.0f} B "
              f"| {', '.join(f'{seconds:.1f}' for seconds in it.upload)} | {sum(it.upload):.1f} "
              f"| {', '.join(f'{seconds:.1f}' for seconds in it.renewal)} | {sum(it.renewal):.1f} |", flush=True)


if __name__ == "__main__":
    main()
