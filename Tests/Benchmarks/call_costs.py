"""What a callback costs, beside other builds: the node's CPU for an eviction, and calls a second through each kind of sidecar."""

import contextlib
import json
import statistics
import sys
import time
from pathlib import Path

import goals
import servers

sys.path.append(str(Path(__file__).resolve().parents[1] / "Harness"))

import page_handlers
from harness import Background, Etcd, Node, Sidecar, UnixHTTP, Workspace, wait_until

EVICTIONS_FOR_CPU = 60_000
EVICTIONS = (2_000, 20_000)
CANCELS = (300, 3_000)
QUICK_DIVISOR = 10
BATCH_KEYS = 1_000
PATIENCE_SECONDS = 600
POLL_SECONDS = 0.05
# The storage has committed the evictions after this time, so that its work does not count for the calls.
SETTLING_SECONDS = 3
PLACES = ("a node", "an attached sidecar", "a sidecar on etcd")
OWN = "this build"
# Takes SOCKET. It answers each call at once. GET /span tells the number of calls since the last one, and their seconds.
HANDLER = """package main
import ("encoding/json"; "io"; "log"; "net"; "net/http"; "os"; "sync"; "time")

func main() {
    var lock sync.Mutex
    var count int
    var first, last time.Time
    http.HandleFunc("/", func(_ http.ResponseWriter, request *http.Request) {
        io.Copy(io.Discard, request.Body)
        lock.Lock()
        defer lock.Unlock()
        last = time.Now()
        if count == 0 {
            first = last
        }
        count++
    })
    http.HandleFunc("/blobs", func(answer http.ResponseWriter, _ *http.Request) { io.WriteString(answer, "[]") })
    http.HandleFunc("/span", func(answer http.ResponseWriter, _ *http.Request) {
        lock.Lock()
        defer lock.Unlock()
        json.NewEncoder(answer).Encode(map[string]float64{"count": float64(count), "seconds": last.Sub(first).Seconds()})
    })
    socket, err := net.Listen("unix", os.Args[1])
    if err != nil {
        log.Fatal(err)
    }
    log.Fatal(http.Serve(socket, nil))
}
"""


class Site:
    """The events are made while the server is away. Its start is the beginning of a measurement."""

    def __init__(self, build, place, handler):
        self.space = Workspace()
        self.build = build
        self.handler = handler
        self.socket = self.space / "server.sock"
        callback = f"callback=unix:{self.socket};kinds=pipeline-cancel"
        if place == PLACES[0]:
            self.sidecar = self.start(Node(self.space, None, tls=False, caches=[f"blobs:ttl=7d,{callback}"]))
        elif place == PLACES[1]:
            member = self.start(Node(self.space, None, tls=False, caches=["blobs:ttl=7d"]))
            self.sidecar = self.start(Sidecar(self.space, None, [member.endpoint], caches=[f"blobs:{callback}"]))
        else:
            etcd = self.space.own(Etcd(self.space, None, tls=False)).start()
            self.sidecar = self.start(Sidecar(self.space, None, [etcd.endpoint], caches=[f"blobs:ttl=7d,{callback}"]))
        self.wait(self.subscribers, "the subscription")

    def start(self, process):
        command = [self.build, *process.command()[1:]]
        process.command = lambda: command
        return self.space.own(process).start()

    def close(self):
        self.space.close()

    def wait(self, condition, what):
        wait_until(condition, what, PATIENCE_SECONDS, POLL_SECONDS, log=self.sidecar.log)

    def subscribers(self):
        return self.sidecar.call("GET", "/v1/subscribers")[1]["subscribers"]

    def register(self, entries):
        status, answer = self.sidecar.call("POST", "/v1/caches/blobs/entries", entries)
        if status != 200:
            raise RuntimeError(f"the entries were refused: {answer}")

    def evict(self, count):
        for first in range(0, count, BATCH_KEYS):
            numbers = range(first, min(count, first + BATCH_KEYS))
            self.register([{"key": f"{number:040x}", "size": 4_096, "ttl": "1s"} for number in numbers])
        self.wait(lambda: self.sidecar.totals("blobs")["evicting"] == count, "the evictions")

    def cancel(self, count):
        with contextlib.closing(self.sidecar.api()) as api:
            for number in range(count):
                if api.call("POST", f"/v1/pipelines/p{number}/cancel", {})[0] != 202:
                    raise RuntimeError("a cancel was refused")

    def serve(self, count):
        """Returns the calls a second, when the sidecar has all answers."""
        self.space.own(Background(self.space, "handler", [self.handler, self.socket]))
        self.wait(self.socket.exists, "the handler's start")
        self.wait(lambda: all(one["acked"] == one["head"] for one in self.subscribers()) and self.span()["count"] >= count,
                  "the answers")
        return count / self.span()["seconds"]

    def span(self):
        with contextlib.closing(UnixHTTP(self.socket)) as api:
            return json.loads(api.text("GET", "/span"))


def microseconds_of_eviction(build, handler, count, has_refs):
    with contextlib.closing(Site(build, PLACES[0], handler)) as site:
        if has_refs:
            site.register([{"key": "blob"}, {"key": "action", "refs": ["blob"]}])
        site.evict(count)
        time.sleep(SETTLING_SECONDS)
        before = servers.Server.cpu_seconds(site.sidecar)
        site.serve(count)
        return (servers.Server.cpu_seconds(site.sidecar) - before) / count * 1e6


def calls_a_second(build, handler, place, make, count):
    with contextlib.closing(Site(build, place, handler)) as site:
        make(site, count)
        return site.serve(count)


def print_row(context, title, limit, measure):
    """The builds take turns in each round."""
    builds = [context.leasehold, *context.other_builds]
    rounds = [[measure(build) for build in builds] for _ in range(context.rounds)]
    own, *others = map(statistics.median, zip(*rounds))
    ratios = [f"{own / other:.2f} × ({other:,.0f}); goal {limit}" for other in others]
    print(f"| {title} | {' | '.join([f'{own:,.0f}', *ratios])} |", flush=True)


def run(context):
    divisor = QUICK_DIVISOR if context.quick else 1
    print(f"| what | {' | '.join([OWN, *(f'over {build}' for build in context.other_builds)])} |")
    print("|---" * (2 + len(context.other_builds)) + "|")
    with contextlib.closing(Workspace()) as tools:
        handler = page_handlers.built_with_go(tools / "handler", HANDLER)
        for has_refs in (False, True):
            print_row(
                context, f"the node's µs for an eviction{', if another entry has refs' if has_refs else ''}",
                goals.Limit("≤", 0.5, " ×"),
                lambda build, has_refs=has_refs: microseconds_of_eviction(build, handler, EVICTIONS_FOR_CPU // divisor, has_refs))
        for place in PLACES:
            for what, make, counts in (("evictions", Site.evict, EVICTIONS), ("cancels", Site.cancel, CANCELS)):
                for count in (count // divisor for count in counts):
                    print_row(
                        context, f"calls a second for {count:,} {what}, through {place}", goals.Limit("≥", 0.9, " ×"),
                        lambda build, case=(place, make, count): calls_a_second(build, handler, *case))
    print()
