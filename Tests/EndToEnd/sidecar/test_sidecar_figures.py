"""Well-formed requests with numbers, durations and texts at the limits of what can be written: each gets an answer, never an
internal error, and the node survives. The requests are random; the seed is printed when a test fails."""

import contextlib
import json
import os
import random
import time
import unittest
from urllib.parse import quote

from harness import PKI, Node, Workspace, tail

SECONDS = 300 if "SOAK" in os.environ else 12
# The minimum number, however slow the machine is.
LEAST_REQUESTS = 200
NUMBERS = [0, 1, 5, -1, 2**53, 2**62, 2**63 - 1, -2**63, 2**64, 10**30, 0.5, 1e-300, 1e308, -1e308]
TIMES = ["1s", "2s", "10s", "1h", "3650d", "3651d", "0s", "1ms", f"{2**63 - 1}ms", "106751991167d", "1h1h1h", "-1s", "", "x"]
TEXTS = ["a", "b", "k/1", "*", "p*", "", "\0", "é", "%", "/", "..", "a" * 1024, "a" * 1025]
MOMENTS = ["9999-12-31T23:59:59Z", "0000-01-01T00:00:00Z", "2026-02-31T25:61:61Z"]
MARKS = ["high=1", f"high={2**63 - 1}", "high=1;low=1;hard=1;min-age=3650d", "high=8388607TiB;low=1", "high=0", "low=1"]
SETTINGS = {
    "ttl": TIMES, "window": TIMES, "unclaimed-after": TIMES, "size": MARKS, "jitter": ["0", "100%", "0..100%", "101", "-1"],
    "emit-rate": ["1", "1000000", "1000001", "0", 100], "refs": ["renew", "keep"], "register": ["on-hit", "explicit"],
    "rules": ["a;ttl=1s", "a;pin|b;ttl=3650d", "%41;pin"]}


class Requests:
    def __init__(self, draw):
        self.draw = draw

    def some(self, choices, share=0.3):
        """Returns {name: value} for a random selection of these names."""
        return {name: self.draw.choice(values) for name, values in choices.items() if self.draw.random() < share}

    def registration(self):
        wanted = self.some({"size": NUMBERS, "ttl": TIMES, "idle": NUMBERS, "label": TEXTS, "refs": [1, 2, 3]}, 0.5)
        if "label" in wanted:
            wanted["labels"] = {wanted["label"]: wanted.pop("label")}
        if "refs" in wanted:
            wanted["refs"] = [self.draw.choice(TEXTS) for _ in range(wanted["refs"])]
        return wanted

    def lines(self, *makers):
        return "\n".join(self.draw.choice(makers)() for _ in range(4))

    def acknowledgement(self):
        number, wait = self.draw.choice([1, 2, 3, 9, 2**63 - 1, 2**64 - 1, 0]), self.draw.choice(TIMES)
        return self.draw.choice([
            f"ack {number}", f"ack to {number}", f"ack {number} gone", f"nak {number} {wait}", f"wip {number}",
            f"keep {number} {wait}", f"term {number}", "kick", "stat"])

    def next(self):
        choose, cache = self.draw.choice, "/v1/caches/c"
        key = quote(choose(TEXTS) or "a", safe="")
        plain, full = lambda: choose("abc"), lambda: json.dumps({"key": choose(TEXTS), **self.registration()})
        count = choose([1, 24, 1000, 100_000, 2**63, -1])
        return choose([
            *[("PUT", f"{cache}/entries/{key}", json.dumps(self.registration()))] * 4,
            *[("POST", f"{cache}/hits", self.lines(plain, full))] * 2,
            *[("POST", "/v1/ack?name=n", self.lines(self.acknowledgement))] * 2,
            ("POST", f"{cache}/entries", self.lines(full)),
            ("DELETE", f"{cache}/entries/{key}", None),
            ("GET", f"{cache}/entries?limit={count}&after={quote(choose(TEXTS))}", None),
            ("GET", f"{cache}/dry-run?limit={count}&at={quote('+' + choose(TIMES))}", None),
            ("GET", f"{cache}/dry-run?at={choose(MOMENTS)}", None),
            ("GET", f"{cache}/horizon?buckets={count}", None),
            ("PUT", cache, json.dumps(self.some(SETTINGS))),
            (choose(["PUT", "DELETE"]), f"{cache}/pins/{key}", None),
            ("PUT", f"/v1/confirmations/{plain()}", json.dumps({"timeout": choose(TIMES)})),
            ("GET", f"/v1/events?name=n&wait=1ms&limit={count}&inflight={count}&ackwait={choose(TIMES)}", None)])


class Figures(unittest.TestCase):
    def test_no_figure_ends_the_node(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, PKI(space / "pki"), caches=["c:ttl=2s,window=1s,jitter=0"]).start())
        seed = int(os.environ.get("FIGURES_SEED", random.SystemRandom().randrange(1 << 32)))
        requests, end, answers, unanswered = Requests(random.Random(seed)), time.monotonic() + SECONDS, 0, 0
        while time.monotonic() < end or answers < LEAST_REQUESTS:
            method, path, body = requests.next()
            told = f"FIGURES_SEED={seed}, request {answers}: {method} {path[:200]} {(body or '')[:400]}"
            try:
                with contextlib.closing(node.api()) as api:
                    api.request(method, path, body=body and body.encode())
                    status = api.getresponse().status
            except OSError as error:
                self.fail(f"{told}: {error!r}\n{tail(node.log)}")
            # 503: the store did not answer in time, because the machine stood still.
            unanswered += status == 503
            self.assertTrue(status < 500 or status == 503, f"{status} {told}")
            answers += 1
        self.assertLess(unanswered, answers / 10)
        self.assertTrue(node.is_alive)


if __name__ == "__main__":
    unittest.main()
