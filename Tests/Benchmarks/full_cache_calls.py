"""How long calls take on two full caches under a size limit, through each interface. The caches take turns."""

import http.client
import itertools
import json
import statistics
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "Harness"))

import harness

# By call. The library reports in the background, so its hits and uploads come in batches, which count until the node has them.
REPEATS = {"hit": 200, "upload": 200, "cancel": 200, "ls": 9}
BATCH_REPEATS = 5
BATCH_KEYS = 2_000
LISTED_ENTRIES = 1_000
LOAD_SECONDS = 5


def key_of(number):
    """As in FullCache/main.go."""
    mixed = number * 0x9E3779B97F4A7C15 % 2**64
    return f"{mixed:016x}{mixed ^ 2**64 - 1:016x}{mixed >> 7:016x}{number:016x}"


class Caller:
    """`calls` has a function for each interface and call."""

    def __init__(self, site):
        self.site = site
        self.old_keys = map(key_of, range(site.count - 1, 0, -1))
        self.names = (f"call{number}" for number in itertools.count())
        pki = site.pki
        attached = site.space.own(harness.Sidecar(site.space, pki, [site.node.endpoint], "attached")).start()
        self.library = site.start_filter("library", [Path(site.build).with_name("hit-flood"), site.node.api_path, 0, "lines"])
        tls = http.client.HTTPSConnection("127.0.0.1", site.tls_port, context=pki.client_context())
        certificates = ["--cacert", pki.authority, "--cert", pki.certificate("operator"), "--key", pki.key("operator")]
        self.calls = {
            "the socket": self.over_http(site.node.api(), f"unix:{site.node.api_path}"),
            "TLS": self.over_http(tls, f"https://127.0.0.1:{site.tls_port}", *certificates),
            "an attached sidecar": self.over_http(attached.api(), f"unix:{attached.api_path}"),
            "the Swift library": {
                "hit": lambda: self.report("hit", self.old_keys), "upload": lambda: self.report("upload", self.names),
                "cancel": lambda: self.ask_library("cancel", next(self.names))}}

    def over_http(self, connection, *api):
        def post(path, body):
            connection.request("POST", path, json.dumps(body))
            answer = connection.getresponse()
            text = answer.read()
            if answer.status >= 300:
                raise SystemExit(f"{path}: {text}")

        def list_entries():
            done = harness.run(self.site.build, "ls", "--cache", "blobs", "--limit", LISTED_ENTRIES, "--api", *api)
            if done.returncode != 0:
                raise SystemExit(done.stderr)

        return {
            "hit": lambda: post("/v1/caches/blobs/hits", [next(self.old_keys)]),
            "upload": lambda: post("/v1/caches/blobs/entries", [{"key": next(self.names), "size": 1}]),
            "cancel": lambda: post(f"/v1/pipelines/{next(self.names)}/cancel", {"by": "ada"}), "ls": list_entries}

    def ask_library(self, *words):
        print(*words, file=self.library.process.stdin, flush=True)
        if not self.library.process.stdout.readline():
            raise SystemExit(self.library.text())

    def report(self, call, keys):
        keys = list(itertools.islice(keys, BATCH_KEYS))
        self.ask_library(call, *keys)
        harness.wait_until(lambda: (self.site.node.entry("blobs", keys[-1]) or {}).get("idle", 60) < 60, "the report", 60, 0.002)


def cell(callers, interface, call):
    if call not in callers[0].calls[interface]:
        return "-"
    is_batch = "library" in interface and call != "cancel"
    times = [[] for _ in callers]
    for caller in callers:
        caller.site.begin(LOAD_SECONDS, caller.site.rate)
    for _ in range(BATCH_REPEATS if is_batch else REPEATS[call]):
        for caller, own in zip(callers, times):
            begin = time.monotonic()
            caller.calls[interface][call]()
            own.append((time.monotonic() - begin) / (BATCH_KEYS if is_batch else 1))
    for caller in callers:
        caller.site.answer()
    return " and ".join(f"{statistics.median(own) * 1e3:.3g}" for own in times) + " ms"


def run(sites):
    for site in sites:
        site.limit("size")
    callers = [Caller(site) for site in sites]
    counts = " and ".join(f"{site.count:,}" for site in sites)
    print(f"\n| at {counts} entries | hit | upload | cancel | `ls --limit {LISTED_ENTRIES}` |\n|---|---|---|---|---|")
    for interface in callers[0].calls:
        print(f"| {interface} |", " | ".join(cell(callers, interface, call) for call in REPEATS), "|", flush=True)
    print()
