"""What the library LeaseholdClient costs: Examples/SwiftCache beside the same program without leases."""

import contextlib
import re
import subprocess
import sys
import time
from pathlib import Path

import goals

sys.path.append(str(Path(__file__).resolve().parents[1] / "Harness"))

from harness import Background, Node, Workspace, free_port, listens, wait_until

HOT_BLOBS = 10_000
BLOB_BYTES = 4_096
CONNECTIONS = 16
HITS = 10_000_000
ADOPTED_BLOBS = 1_000_000
SLOW_BLOBS = 2_000
DELETION_SECONDS = 600
QUICK_DIVISOR = 20
ADOPTION_SECONDS = 1_800


class Site:
    """A node, and a folder with blobs that have no leases yet."""

    def __init__(self, context, count, size):
        self.programs = Path(context.leasehold).parent
        self.space = Workspace()
        self.keys = [f"{number:040x}" for number in range(count)]
        self.root = self.space / "blobs"
        self.root.mkdir()
        for key in self.keys:
            with open(self.root / f"{key}.cached-blob", "wb") as file:
                file.truncate(size)
        self.node = Node(self.space, None, tls=False, caches=["blobs:ttl=7d"])
        flags = self.node.command()[1:]
        self.node.command = lambda: [context.leasehold, *flags]
        self.space.own(self.node.start())

    def close(self):
        self.space.close()

    def serve(self, program):
        """Returns the port."""
        port = free_port()
        server = self.space.own(Background(self.space, program, [
            self.programs / program, "--root", self.root, "--sidecar", self.node.api_path, "--port", port]))
        wait_until(lambda: listens(port), f"the start of {program}", ADOPTION_SECONDS, log=server.log)
        return port

    def await_leases(self):
        wait_until(lambda: self.node.totals("blobs")["live"] == len(self.keys), "the adoption", ADOPTION_SECONDS, 0.05)

    def rate(self, port, seconds):
        urls = self.space / "urls"
        urls.write_text("".join(f"http://127.0.0.1:{port}/{key}\n" for key in self.keys))
        output = subprocess.check_output(
            ["h2load", "--h1", f"--clients={CONNECTIONS}", f"--duration={seconds * 1000:.0f}ms", f"--input-file={urls}"], text=True)
        if not re.search(r" 0 failed, .* 0 4xx, 0 5xx", output, re.DOTALL):
            raise RuntimeError(f"requests have failed: {output}")
        return float(re.search(r"([\d.]+) req/s", output)[1])


def requests(context):
    with contextlib.closing(Site(context, HOT_BLOBS, BLOB_BYTES)) as site:
        bare = site.serve("bare-cache")
        leased = site.serve("swift-cache")
        site.await_leases()

        def measure():
            # In this order, a machine that slows down steadily favours neither.
            rates = {bare: 0.0, leased: 0.0}
            for port in (bare, leased, leased, bare):
                rates[port] += site.rate(port, context.seconds) / 2
            return [goals.Found(100 * rates[leased] / rates[bare], note=f"{rates[leased]:,.0f} and {rates[bare]:,.0f} a second")]

        return goals.in_rounds(context, measure)[0]


def memory(context, count):
    program = Path(context.leasehold).with_name("hit-flood")
    output = subprocess.check_output([program, f"{context.folder}/absent.sock", str(count)], text=True)
    peaks = [int(line) / 1024 for line in output.splitlines() if line.isdecimal()]
    early = peaks[len(peaks) // 2 - 1]
    return goals.Found(peaks[-1] / early, note=f"{peaks[-1]:.0f} and {early:.0f} MiB")


def adoption(context, count):
    seconds = []
    for blobs in (count, count // 10):
        with contextlib.closing(Site(context, blobs, BLOB_BYTES)) as site:
            begin = time.monotonic()
            site.serve("swift-cache")
            site.await_leases()
            seconds.append(time.monotonic() - begin)
    return goals.Found(seconds[0] / seconds[1], note=f"{seconds[0]:.1f} and {seconds[1]:.1f} s")


def slow_deletions(context):
    with contextlib.closing(Site(context, 0, BLOB_BYTES)) as site:
        command = [site.programs / "hit-flood", site.node.api_path, SLOW_BLOBS, "slow-store"]
        server = site.space.own(Background(site.space, "slow-store", command))

        def await_totals(condition, what):
            wait_until(lambda: condition(site.node.totals("blobs")), what, DELETION_SECONDS, 0.05, log=server.log)

        await_totals(lambda totals: totals["live"] == SLOW_BLOBS, "the adoption")
        status, answer = site.node.call("PUT", "/v1/caches/blobs", {"size": "1KB"})
        if status != 200:
            raise RuntimeError(f"the limit was refused: {answer}")
        await_totals(lambda totals: totals["evicting"], "the first evictions")
        begin = time.monotonic()
        await_totals(lambda totals: not any(totals.values()), "the deletions")
        seconds = time.monotonic() - begin
        return goals.Found(SLOW_BLOBS / seconds, note=f"{SLOW_BLOBS:,} in {seconds:.1f} s")


def run(context):
    divisor = QUICK_DIVISOR if context.quick else 1
    hits = HITS // divisor
    blobs = ADOPTED_BLOBS // divisor
    rows = [
        ("downloads with the library, over those without", ("≥", 95, " %"), requests(context)),
        (f"memory after hits on {hits:,} keys with the node away, over that after half", ("≤", 1.05, " ×"), memory(context, hits)),
        (f"adoption of {blobs:,} blobs, time over that of a tenth", ("≤", 12, " ×"), adoption(context, blobs)),
        ("deletions a second, if each takes 60 ms after a look of 40 ms", ("≥", 100, ""), slow_deletions(context))]
    print("| what | measured | goal | reached |\n|---|---|---|---|")
    for title, limit, found in rows:
        print(goals.Goal(title, goals.Limit(*limit)).row(found))
    print()
