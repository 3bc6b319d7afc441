"""A bucket that is heard only by its server access logs, which come late, twice and in any order. The store is real; the
test writes the logs as Amazon does."""

import itertools
import json
import random
import time
from urllib.parse import quote

from harness import Etcd, Sidecar, leasehold, run, wait_until
from steady_use import Stalled, again_after_a_stall
from test_buckets import BucketCase

TTL, LATE = 4, 5


def record(bucket, operation, key, at, status=200, agent="sdk/1.0"):
    stamp = time.strftime("[%d/%b/%Y:%H:%M:%S +0000]", time.gmtime(at))
    return (f'owner {bucket} {stamp} 192.0.2.3 arn:aws:iam::1:user/ci 3E57 REST.{operation}.OBJECT {quote(quote(key))} '
            f'"{operation} /{quote(key)} HTTP/1.1" {status} - 1 1 7 6 "-" "{agent}" - host= SigV4\n')


class LogCase(BucketCase):
    buckets = ["builds", "logs"]
    numbers = itertools.count()

    def put(self, *keys):
        with self.store.client() as client:
            for key in keys:
                client.put("builds", key, age=3_600)

    def deliver(self, cache, lines):
        name = time.strftime(f"{cache}/%Y-%m-%d-%H-%M-%S-{next(self.numbers):X}", time.gmtime())
        with self.store.client() as client:
            client.put("logs", name, "".join(lines).encode())

    def beat(self, cache):
        """The record of the janitor's own request."""
        self.deliver(cache, [record("builds", "GET", "leasehold-probe", time.time(), 404, "leasehold-janitor")])

    def follow(self, cache):
        return self.janitor(cache, f"builds/{cache}", "--access-log", f"logs/{cache}/")

    def stored(self, cache):
        return {key for key in self.store.keys("builds") if key.startswith(f"{cache}/")}

    def command(self, name, cache, *flags):
        return run(
            leasehold(), name, "--api", f"unix:{self.node.api_path}", "--cache", cache, *flags, environment=self.environment())

    def doctor(self, cache):
        return self.command("doctor", cache).stdout


class LateRecords(LogCase):
    caches = [f"c:ttl={TTL}s,late={LATE}s,window=100ms,jitter=0"]

    @again_after_a_stall
    def test_what_is_used_stays_and_the_rest_goes(self):
        draw, begin = random.Random(43), time.time()
        used, unused = [f"c/used {number}+%41" for number in range(20)], [f"c/unused/{number}" for number in range(20)]
        self.put(*used, *unused)
        records = [(key, "PUT", begin) for key in used + unused]
        records += [(key, "GET", begin + number * (TTL - 1)) for key in used for number in range(1, 100)]
        # A copy of an old record may come at any time. The janitor's looks are in the log, too.
        waiting = [(at + draw.uniform(0, LATE), key, at, record("builds", verb, key, at)) for key, verb, at in records * 2]
        waiting += [
            (begin + number, key, 0, line) for number in range(2, 300, 2) for key in unused[:3] for line in (
                record("builds", "PUT", key, begin), record("builds", "HEAD", key, begin + number, agent="leasehold-janitor"))]
        waiting += [(begin + number, key, 0, record("builds", "DELETE", key, begin)) for number in (3, 12) for key in used]
        janitor, known, beyond_margin = self.follow("c"), dict.fromkeys(used, begin), set()

        def deliver():
            nonlocal waiting
            now = time.time()
            due, waiting = [item for item in waiting if item[0] <= now], [item for item in waiting if item[0] > now]
            draw.shuffle(due)
            self.deliver("c", [line for *_, line in due])
            # If this test has stood still, its records are later than the margin permits.
            beyond_margin.update(key for key in used if time.time() > known[key] + TTL + LATE)
            known.update((key, max(known[key], at)) for _, key, at, _ in sorted(due, key=lambda item: item[2]) if key in known)
            return now - begin

        wait_until(lambda: deliver() > 8, "eight seconds", 60, interval=0.2)
        janitor.process.kill()
        janitor = self.follow("c")
        wait_until(
            lambda: deliver() > 2 * (TTL + LATE) and not self.stored("c") & set(unused), "the end of the unused objects", 90,
            interval=0.2, log=janitor.log)
        if lost := beyond_margin - self.stored("c"):
            raise Stalled(f"the records of {sorted(lost)} have come too late")
        self.assertEqual(self.stored("c"), set(used), janitor.text())
        wait_until(
            lambda: deliver() and not any(key.startswith("unused") for key in self.node.entries("c")),
            "the end of their entries", interval=0.2, log=janitor.log)


class LateRecordsOnEtcd(LateRecords):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.node.stop()
        etcd = cls.space.own(Etcd(cls.space, None, tls=False).start())
        cls.node = cls.space.own(Sidecar(cls.space, None, [etcd.endpoint], caches=cls.caches).start())


class MissingRecords(LogCase):
    caches = ["stopped:ttl=2s,late=2s,jitter=0", "away:ttl=1h,late=5s,jitter=0,window=1s", "bare:ttl=1h", "old:ttl=7d,late=2d"]

    def test_nothing_goes_while_the_log_does_not_arrive(self):
        self.put("stopped/k")
        self.adopt("stopped", "builds/stopped")
        janitor = self.follow("stopped")
        wait_until(lambda: "has no record of the bucket builds" in self.doctor("stopped"), "a cross", log=janitor.log)
        end = time.monotonic() + 6
        while time.monotonic() < end:
            self.assertEqual(self.stored("stopped"), {"stopped/k"})
            time.sleep(0.2)
        wait_until(lambda: self.beat("stopped") or not self.stored("stopped"), "the deletion", 60, interval=0.3, log=janitor.log)
        self.assertIn("the log is current", janitor.text())

    def test_a_janitor_reads_the_log_before_it_deletes(self):
        self.put("away/used", "away/unused")
        for key in ("used", "unused"):
            self.node.call("POST", "/v1/caches/away/entries", json.dumps({"key": key, "size": 1, "idle": 3_604}))
        wait_until(lambda: self.node.totals("away")["evicting"] == 2, "both evictions", 60)
        self.deliver("away", [record("builds", "GET", "away/used", time.time() - 1_800), "<html>\n"])
        janitor = self.follow("away")
        wait_until(lambda: self.beat("away") or self.is_settled("away"), "the answers", interval=0.3, log=janitor.log)
        self.assertEqual(self.stored("away"), {"away/used"})
        self.assertAlmostEqual(self.node.entry("away", "used")["idle"], 1_830, delta=60)
        self.assertRegex(self.doctor("away"), r"not understood: 1 \(such as s3://logs/away/\S+ not a valid record")

    def test_a_policy_without_a_margin_and_logs_inside_the_cache_are_named(self):
        janitor = self.follow("bare")
        wait_until(lambda: "leasehold set late=2d --cache bare" in self.doctor("bare"), "a cross", log=janitor.log)
        inside = self.janitor("bare", "builds", "--access-log", "builds/logs/")
        self.assertEqual(inside.process.wait(30), 64)
        self.assertIn("overlaps with the cache", inside.text())

    def test_old_logs_give_advice_on_the_first_day(self):
        # In 60 days, 100 objects are read daily, and 100 every ten days.
        now, day = time.time(), 86_400
        self.deliver("old", [
            record("builds", "GET", f"old/{every}/{number}", now - ago * day)
            for every in (1, 10) for number in range(100) for ago in range(0, 61, every)])
        done = self.command("advise", "old", "--s3", "builds/old", "--endpoint", self.store.url, "--access-log", "logs/old/")
        self.assertIn("With 10 days instead of 7 days you would have 100 % fewer rebuilds", done.stdout, done.stderr)
        self.assertEqual(self.node.totals("old")["live"], 0)
