"""The setting `callback`, with a handler in Go: evictions beside a plain HTTP client, long lists, and many caches."""

import contextlib
import os
import re
import subprocess
import sys
import time
from pathlib import Path

import goals
import servers

sys.path.append(str(Path(__file__).resolve().parents[1] / "Harness"))

import page_handlers
from harness import Background, Node, Workspace, wait_until

BLOBS = 100_000
BLOB_BYTES = 4_096
SLOW_BLOBS = 2_000
LISTED_BLOBS = 1_000_000
QUICK_DIVISOR = 10
PATIENCE_SECONDS = 1_800
POLL_SECONDS = 0.05
# The storage commits the new entries within this time. That takes memory of its own, which a list of known blobs does not need.
SETTLING_SECONDS = 15
FEW_CACHES = 10
BLOBS_OF_A_CACHE = 300
# Takes SOCKET and FOLDER. DELAY makes each deletion slower, and LISTED adds blobs that have no files.
HANDLER = """package main
import ("encoding/json"; "fmt"; "log"; "net"; "net/http"; "os"; "strconv"; "strings"; "time")

type blob struct {
    Key  string `json:"key"`
    Size int64  `json:"size"`
}

func main() {
    delay, _ := time.ParseDuration(os.Getenv("DELAY"))
    listed, _ := strconv.Atoi(os.Getenv("LISTED"))
    http.HandleFunc("/evict", func(answer http.ResponseWriter, request *http.Request) {
        var event struct{ Key string }
        json.NewDecoder(request.Body).Decode(&event)
        time.Sleep(delay)
        if err := os.Remove(os.Args[2] + "/" + event.Key + ".cached-blob"); err != nil && !os.IsNotExist(err) {
            answer.WriteHeader(500)
        }
    })
    http.HandleFunc("/blobs", func(answer http.ResponseWriter, _ *http.Request) {
        var blobs []blob
        files, _ := os.ReadDir(os.Args[2])
        for _, file := range files {
            if facts, err := file.Info(); err == nil {
                blobs = append(blobs, blob{strings.TrimSuffix(file.Name(), ".cached-blob"), facts.Size()})
            }
        }
        for number := 0; number < listed; number++ {
            blobs = append(blobs, blob{fmt.Sprintf("%040x", number), 4096})
        }
        json.NewEncoder(answer).Encode(blobs)
    })
    socket, err := net.Listen("unix", os.Args[1])
    if err != nil {
        log.Fatal(err)
    }
    log.Fatal(http.Serve(socket, nil))
}
"""
# Sends the evictions of keys 0 to COUNT - 1 to SOCKET, over as many connections as Leasehold has.
PLAIN_CLIENT = """package main
import ("fmt"; "log"; "net"; "net/http"; "os"; "strconv"; "strings"; "sync")

const connections = 16
const event = `{"t":"evict","seq":%d,"cache":"blobs","key":"%040x","gen":1,"why":"size","size":4096,"idle":1,` +
    `"registered":"2027-01-01T00:00:00Z","used":"2027-01-01T00:00:00Z","try":1}`

func main() {
    count, _ := strconv.Atoi(os.Args[2])
    client := http.Client{Transport: &http.Transport{
        MaxIdleConnsPerHost: connections, Dial: func(_, _ string) (net.Conn, error) { return net.Dial("unix", os.Args[1]) }}}
    var all sync.WaitGroup
    for first := 0; first < connections; first++ {
        all.Add(1)
        go func(first int) {
            for number := first; number < count; number += connections {
                body := strings.NewReader(fmt.Sprintf(event, number, number))
                answer, err := client.Post("http://localhost/evict", "application/json", body)
                if err != nil || answer.StatusCode != 200 {
                    log.Fatal(err, answer)
                }
                answer.Body.Close()
            }
            all.Done()
        }(first)
    }
    all.Wait()
}
"""


class Site:
    def __init__(self, context, caches=("blobs",)):
        self.space = Workspace()
        self.root = self.space / "blobs"
        self.root.mkdir()
        self.socket = self.space / "server.sock"
        self.node = Node(self.space, None, tls=False, caches=[f"{name}:ttl=7d,callback=unix:{self.socket}" for name in caches])
        flags = self.node.command()[1:]
        self.node.command = lambda: [context.leasehold, *flags]
        self.space.own(self.node)
        self.handler = [page_handlers.built_with_go(self.space / "handler", HANDLER), self.socket, self.root]

    def close(self):
        self.space.close()

    def fill(self, count):
        for number in range(count):
            (self.root / f"{number:040x}.cached-blob").write_bytes(bytes(BLOB_BYTES))
        os.sync()

    def serve(self, **variables):
        self.socket.unlink(missing_ok=True)
        server = self.space.own(Background(self.space, "handler", self.handler, env=os.environ | variables))
        wait_until(self.socket.exists, "the handler's start", log=server.log)

    def await_totals(self, condition, what):
        wait_until(lambda: condition(self.node.totals("blobs")), what, PATIENCE_SECONDS, POLL_SECONDS, log=self.node.log)

    def rate(self, count, begin):
        seconds = time.monotonic() - begin
        if any(self.root.iterdir()):
            raise RuntimeError("blobs are left")
        return count / seconds

    def rate_of_plain_client(self, count):
        client = page_handlers.built_with_go(self.space / "client", PLAIN_CLIENT)
        self.fill(count)
        begin = time.monotonic()
        subprocess.run([client, self.socket, str(count)], check=True)
        return self.rate(count, begin)

    def rate_of_leasehold(self, count):
        """From the first eviction until the last entry has gone, so it includes the decisions and the acknowledgements."""
        self.fill(count)
        self.node.start()
        self.await_totals(lambda totals: totals["live"] == count, "the adoption")
        status, answer = self.node.call("PUT", "/v1/caches/blobs", {"size": "1KB"})
        if status != 200:
            raise RuntimeError(f"the limit was refused: {answer}")
        self.await_totals(lambda totals: totals["live"] < count, "the first evictions")
        begin = time.monotonic()
        self.await_totals(lambda totals: not any(totals.values()), "the deletions")
        return self.rate(count, begin)


def beside_plain_client(context, count):
    with contextlib.closing(Site(context)) as site:
        site.serve()
        plain = site.rate_of_plain_client(count)
        own = site.rate_of_leasehold(count)
        return [goals.Found(own / plain, note=f"{own:,.0f} and {plain:,.0f} a second")]


def slow_deletions(context):
    with contextlib.closing(Site(context)) as site:
        site.serve(DELAY="60ms")
        return goals.Found(site.rate_of_leasehold(SLOW_BLOBS))


def listing(context, count):
    """Returns the seconds, and the memory that a list of known blobs takes on top. So the entries themselves do not count."""
    with contextlib.closing(Site(context)) as site:
        site.serve(LISTED=str(count))
        site.node.start()
        begin = time.monotonic()
        site.await_totals(lambda totals: totals["live"] == count, "the adoption")
        seconds = time.monotonic() - begin
        status = Path(f"/proc/{site.node.process.pid}/status")
        samples = []

        def has_last_blob(totals):
            samples.append(int(re.search(r"RssAnon:\s*(\d+)", status.read_text())[1]) / 1_024)
            return totals["live"] > count

        time.sleep(SETTLING_SECONDS)
        site.serve(LISTED=str(count + 1))
        site.await_totals(has_last_blob, "the second list")
        return seconds, max(sample - min(samples[:place + 1]) for place, sample in enumerate(samples))


def cpu_seconds_for(context, cache_count):
    """The node's time from the first registration until each cache has lost its blobs."""
    caches = [f"team{number}" for number in range(cache_count)]
    with contextlib.closing(Site(context, caches)) as site:
        site.serve()
        node = site.node.start()
        wait_until(lambda: sum(one["connected"] for one in node.call("GET", "/v1/subscribers")[1]["subscribers"]) == cache_count,
                   "the subscriptions", log=node.log)
        before = servers.Server.cpu_seconds(node)
        entries = [{"key": f"{number:040x}", "size": BLOB_BYTES, "ttl": "2s"} for number in range(BLOBS_OF_A_CACHE)]
        for cache in caches:
            node.call("POST", f"/v1/caches/{cache}/entries", entries)
        for cache in caches:
            wait_until(lambda cache=cache: not any(node.totals(cache).values()), "the deletions", PATIENCE_SECONDS, 0.5)
        return servers.Server.cpu_seconds(node) - before


def many_caches(context):
    few, many = (cpu_seconds_for(context, count) for count in (FEW_CACHES, 10 * FEW_CACHES))
    return [goals.Found(many / few, note=f"{many:.2f} and {few:.2f} s")]


def run(context):
    divisor = QUICK_DIVISOR if context.quick else 1
    listed = LISTED_BLOBS // divisor
    (ratio,) = goals.in_rounds(context, lambda: beside_plain_client(context, BLOBS // divisor))
    short, _ = listing(context, listed // 10)
    long, mebibytes = listing(context, listed)
    rows = [
        ("evictions a second, over the calls of a plain client", ("≥", 0.8, " ×"), ratio),
        ("evictions a second, if each takes 60 ms", ("≥", 100, ""), slow_deletions(context)),
        (f"list of {listed:,} blobs, time over that of a tenth", ("≤", 12, " ×"),
         goals.Found(long / short, note=f"{long:.1f} and {short:.1f} s")),
        ("rise of the node's memory while it reads that list again", ("≤", 30, " MiB"), goals.Found(mebibytes)),
        (f"CPU for {10 * FEW_CACHES} caches, over that for {FEW_CACHES}", ("≤", 12, " ×"),
         *goals.in_rounds(context, lambda: many_caches(context)))]
    print("| what | measured | goal | reached |\n|---|---|---|---|")
    for title, limit, found in rows:
        print(goals.Goal(title, goals.Limit(*limit)).row(found))
    print()
