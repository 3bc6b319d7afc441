"""The sidecar with real software: nginx as a WebDAV build cache, ccache in front of it, the hooks, the janitor, `nc`, `curl`."""

import contextlib
import json
import math
import os
import re
import shutil
import subprocess
import time
import unittest
from pathlib import Path

from harness import PKI, Background, Nginx, Node, Workspace, leasehold, one_line, run, total, wait_until
from verdict import note_repeat


def answered(sidecar, *request):
    """Status and answer of a request, which is sent again while the store does not answer: it may coincide with an election or a
    standstill. Then it may have been carried out twice."""
    answers = []

    def is_answered():
        answers.append(sidecar.call(*request))
        return answers[-1][0] != 503

    wait_until(is_answered, f"an answer to {request}")
    status, answer = answers[-1]
    # What a lost answer had created is known the second time.
    return 201 if status == 200 and len(answers) > 1 else status, answer


class SidecarTest(unittest.TestCase):
    """One node per class, with the class's caches and flags."""

    caches = ()

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.node = cls.space.own(
            Node(cls.space, PKI(cls.space / "pki"), caches=cls.caches, extra=cls.flags(cls.space)).start())

    @classmethod
    def flags(cls, space):
        return []

    def subscriber(self, name, **options):
        lines = self.node.subscribe(name, **options)
        self.addCleanup(lines.stop)
        lines.expect("hello")
        return lines

    def register(self, cache, *keys):
        answer = self.node.call("POST", f"/v1/caches/{cache}/hits", "".join(f"{key}\n" for key in keys))[1]
        self.assertEqual(answer["registered"], len(keys), answer)

    def evict(self, cache, *keys):
        for key in keys:
            self.assertEqual(answered(self.node, "DELETE", f"/v1/caches/{cache}/entries/{key}")[0], 202)

    def forget(self, *names, **options):
        """Ends the subscriptions, so that the evictions of other tests do not wait for them."""
        for name in names:
            lines = self.node.subscribe(name, **options)
            with contextlib.closing(lines):
                lines.expect("hello")
                lines.send({"op": "unsub", "forget": True})
                lines.expect("ok")


WINDOW_SECONDS = 1
# The minimum TTL, and the minimum ratio of the TTL to the duration of a build.
LEAST_TTL_SECONDS, BUILDS_IN_A_TTL = 6, 3


class BuildCache(SidecarTest):
    """Compiles a C program through ccache with nginx as remote storage. nginx reports by syslog, and a janitor deletes files."""

    caches = [f"ccache:ttl=1h,window={WINDOW_SECONDS}s,jitter=0,register=on-hit"]

    @classmethod
    def flags(cls, space):
        return ["--sidecar-syslog", space / "hits.sock", "--sidecar-strip", "/cache/"]

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.nginx = Nginx(cls.space, f"syslog:server=unix:{cls.space}/hits.sock,nohostname")
        cls.janitor = cls.space.own(Background(
            cls.space, "janitor", [
                leasehold(), "janitor", "--cache", "ccache", "--root", cls.nginx.blobs / "cache", "--events",
                cls.node.events_path, "--name", "janitor", "--grace", "0s", "--verbose"]))
        cls.source = cls.space / "program"
        cls.source.mkdir()
        for number in range(8):
            (cls.source / f"part{number}.c").write_text(
                f"#include <stdio.h>\nint part{number}(int x) {{ printf(\"%d\\n\", x); return x + {number}; }}\n")

    def compile(self, is_cold=False):
        """Compiles all parts with an empty local cache, so that everything is read from or written to nginx. With a cold cache,
        waits for the reports of each part: a socket holds ten, and nginx drops what does not fit."""
        local = self.space / "ccache"
        shutil.rmtree(local, ignore_errors=True)
        environment = {
            "CCACHE_DIR": str(local), "CCACHE_REMOTE_ONLY": "1", "CCACHE_NODISABLE": "1",
            "CCACHE_REMOTE_STORAGE": f"{self.nginx.url}|layout=flat|connect-timeout=10000"}
        for path in sorted(self.source.glob("*.c")):
            result = run("ccache", "gcc", "-O1", "-c", path, "-o", path.with_suffix(".o"), environment=environment)
            self.assertEqual(result.returncode, 0, result.stderr)
            if is_cold:
                wait_until(lambda: self.node.totals("ccache")["live"] == len(self.nginx.files()), "the files' registration")
        stats = run("ccache", "--print-stats", environment=environment).stdout
        return sum(int(value) for name, value in re.findall(r"(\w+)\t(\d+)", stats)
                   if name in ("direct_cache_hit", "preprocessed_cache_hit"))

    def upload(self):
        """Compiles with a cold cache. Returns the sizes of the files in nginx, and the seconds."""
        begun = time.monotonic()
        self.assertEqual(self.compile(is_cold=True), 0)
        took = time.monotonic() - begun
        files = {str(path.relative_to(self.nginx.blobs / "cache")): path.stat().st_size for path in self.nginx.files()}
        self.assertGreaterEqual(len(files), 8)
        for key, size in files.items():
            self.assertEqual(self.node.entry("ccache", key)["size"], size, "an upload registers with its size")
        return files, took

    def use(self, ttl):
        """Builds repeatedly for longer than this TTL. Returns the time when the last build began and the longest time for which
        a file was unused; its entry may have ended if that is longer than the TTL."""
        # The policy applies from the next hit on.
        policy = {"ttl": f"{ttl}s", "window": f"{WINDOW_SECONDS}s"}
        self.assertEqual(self.node.call("PUT", "/v1/caches/ccache", policy)[0], 200)
        self.addCleanup(self.node.call, "PUT", "/v1/caches/ccache", {})
        wait_until(lambda: self.idle() > WINDOW_SECONDS, "the end of the window")
        begun = last = time.monotonic()
        hits, pause = [], 0
        while time.monotonic() - begun < ttl + 2.5:
            now = time.monotonic()
            hits.append(self.compile())
            pause, last = max(pause, time.monotonic() - last), now
            wait_until(lambda: time.monotonic() > last + 1.3, "the next build")
        if pause < ttl:
            self.assertEqual(set(hits), {8}, "every part comes from the cache")
        return last, pause

    def acknowledge(self, watcher, events):
        watcher.send(f"ack to {max(event['seq'] for event in events)}")
        watcher.expect("ok")

    def test_hits_renew_and_what_nobody_uses_is_deleted(self):
        watcher = self.subscriber("watcher")
        self.addCleanup(self.forget, "watcher")
        files, took = self.upload()
        ttl = max(LEAST_TTL_SECONDS, math.ceil(BUILDS_IN_A_TTL * took))

        # Used repeatedly for longer than the TTL: the entries are renewed at most once a window and still exist.
        begun = time.monotonic()
        last, pause = self.use(ttl)
        while pause >= ttl:
            # The machine has become that slow. Begin anew, with more time.
            note_repeat(f"{pause:.1f} s between two builds, with a TTL of {ttl} s")
            wait_until(lambda: not self.nginx.files(), "the deletion of all files", 60)
            wait_until(lambda: not watcher.receive(0.1) and len(watcher.events()) >= len(files), "the events")
            self.acknowledge(watcher, watcher.events())
            watcher.lines.clear()
            self.assertEqual(self.node.call("PUT", "/v1/caches/ccache", {})[0], 200)
            files, took = self.upload()
            ttl = math.ceil(max(2 * pause, BUILDS_IN_A_TTL * took))
            last, pause = self.use(ttl)
        self.assertEqual({str(path.relative_to(self.nginx.blobs / "cache")) for path in self.nginx.files()}, set(files))
        while watcher.receive():
            pass
        self.assertFalse(watcher.events())
        metrics = self.node.sidecar_metrics()
        renewals = total(metrics, "leasehold_renewals_total")
        builds = (time.monotonic() - begun) / 1.3 + 1
        self.assertGreaterEqual(renewals, 8)
        self.assertLessEqual(renewals, builds * len(files))
        self.assertEqual(total(metrics, "leasehold_hook_unparsable_total", hook="syslog"), 0)

        # There are no more builds.
        wait_until(lambda: not self.nginx.files(), "the deletion of all files", 60)
        gone = time.monotonic()
        self.assertGreaterEqual(gone - last, ttl, "no file goes before its TTL")
        wait_until(lambda: not watcher.receive(0.1) and len(watcher.events()) >= len(files), "the events")
        events = {event["key"]: event for event in watcher.events()}
        self.assertEqual(set(events), set(files))
        for key, event in events.items():
            self.assertEqual((event["why"], event["cache"], event["size"]), ("expired", "ccache", files[key]))
        self.assertEqual(self.node.totals("ccache")["evicting"], len(files), "the watcher has acknowledged none")
        self.acknowledge(watcher, events.values())
        self.assertEqual(self.node.entries("ccache"), {})
        self.assertIn("8" if len(files) == 8 else str(len(files)), self.janitor.text())

        # A file that returns starts a new life of the same key. Under the long TTL, none expires during the build.
        self.assertEqual(self.node.call("PUT", "/v1/caches/ccache", {})[0], 200)
        self.assertEqual(self.compile(is_cold=True), 0)
        self.assertEqual(self.node.totals("ccache")["live"], len(files))

    def idle(self):
        """Seconds since the last hit on any entry."""
        return min(entry["idle"] for entry in self.node.entries("ccache", "live").values())

    def test_delete_through_nginx_evicts(self):
        watcher = self.subscriber("watcher")
        self.addCleanup(self.forget, "watcher")
        result = run("curl", "--silent", "--fail", "--upload-file", __file__, f"{self.nginx.url}/by-hand")
        self.assertEqual(result.returncode, 0, result.stderr)
        wait_until(lambda: self.node.entry("ccache", "by-hand"), "the registration")
        self.assertEqual(self.node.entry("ccache", "by-hand")["size"], Path(__file__).stat().st_size)
        run("curl", "--silent", "--fail", "--request", "DELETE", f"{self.nginx.url}/by-hand").check_returncode()
        event = watcher.expect("evict", key="by-hand")
        self.assertEqual(event["why"], "deleted", "its time was not over")
        watcher.send(f"ack {event['seq']}")
        # A later subscriber receives events that the janitor has not acknowledged.
        wait_until(lambda: not self.node.entry("ccache", "by-hand"), "the janitor's acknowledgement")
        run("curl", "--silent", f"{self.nginx.url}/never-there")
        self.assertIsNone(self.node.entry("ccache", "never-there"), "a miss registers nothing")


class EventStream(SidecarTest):
    caches = ["c:ttl=1h,window=1m,jitter=0,register=on-hit", "short:ttl=2s,window=1s,jitter=0,register=on-hit"]

    def test_typed_by_hand(self):
        """`printf 'sub me' | nc -U` shows hello and events, and a manually typed `ack` works."""
        typist = Background(
            self.space, "nc", ["nc", "-U", self.node.events_path], stdin=subprocess.PIPE)
        self.addCleanup(typist.stop)
        self.addCleanup(self.forget, "me")

        def type(line):
            typist.process.stdin.write(f"{line}\n".encode())
            typist.process.stdin.flush()

        def lines(kind):
            return [line for line in map(json.loads, typist.text().splitlines()) if line["t"] == kind]

        type("sub me")
        wait_until(lambda: lines("hello"), "hello")
        self.assertEqual((lines("hello")[0]["v"], lines("hello")[0]["node"]), (1, "n0"))
        self.register("c", "typed/1", "typed/2", "typed/3")
        self.evict("c", "typed/1", "typed/2", "typed/3")
        wait_until(lambda: len(lines("evict")) == 3, "three events")
        first, second, third = lines("evict")
        self.assertEqual([first["key"], second["key"], third["key"]], ["typed/1", "typed/2", "typed/3"])
        self.assertEqual([event["why"] for event in lines("evict")], ["deleted"] * 3)
        self.assertEqual([first["seq"] + 1, first["seq"] + 2], [second["seq"], third["seq"]])
        type(f"ack {second['seq']}")
        wait_until(lambda: lines("ok"), "ok")
        self.assertIsNone(self.node.entry("c", "typed/2"))
        self.assertEqual(self.node.entry("c", "typed/1")["state"], "evicting")
        type(f"ack to {third['seq']}")
        wait_until(lambda: len(lines("ok")) == 2, "the second ok")
        self.assertEqual([self.node.entry("c", f"typed/{n}") for n in (1, 3)], [None, None])

    def test_a_pipe_that_ends_is_still_told(self):
        """The documented one-line command: its input ends at once, but its subscription continues."""
        self.addCleanup(self.forget, "piped")
        reader = Background(
            self.space, "nc-piped", ["sh", "-c", f"printf 'sub piped\\n' | exec nc -U '{self.node.events_path}'"])
        self.addCleanup(reader.stop)
        wait_until(lambda: '"hello"' in reader.text(), "hello")
        self.register("short", "piped/1")
        wait_until(lambda: '"evict"' in reader.text(), "the event of an expiry")
        event = next(json.loads(line) for line in reader.text().splitlines() if '"evict"' in line)
        self.assertEqual((event["key"], event["why"], event["gen"], event["try"]), ("piped/1", "expired", 1, 1))
        self.assertGreaterEqual(event["idle"], 2)

    def test_curl_streams_the_same(self):
        self.addCleanup(self.forget, "curl", "lines")
        lines = self.subscriber("lines")
        base = ["curl", "--silent", "--no-buffer", "--unix-socket", self.node.events_path]
        stream = Background(self.space, "curl", [*base, "http://sidecar/v1/events?name=curl"])
        self.addCleanup(stream.stop)
        wait_until(lambda: '"hello"' in stream.text(), "hello")
        self.register("c", "curled/1", "curled/2")
        self.evict("c", "curled/1", "curled/2")
        wait_until(lambda: stream.text().count('"evict"') == 2, "both events")
        ours = [json.loads(line) for line in stream.text().splitlines() if '"evict"' in line]
        theirs = [lines.expect("evict"), lines.expect("evict")]
        self.assertEqual(ours, theirs)
        answer = run(*base, "--data-binary", f"ack to {ours[-1]['seq']}\nstat\nfrobnicate\n",
                     "http://sidecar/v1/ack?name=curl").stdout
        self.assertEqual([json.loads(line)["t"] for line in answer.splitlines()], ["ok", "ok", "err"])
        # A finite poll returns the pending events, or 204 after the wait.
        again = run(*base, "--write-out", "%{http_code}", "http://sidecar/v1/events?name=curl&limit=10&wait=300ms").stdout
        self.assertTrue(again.endswith("204"), again)
        lines.send(f"ack to {ours[-1]['seq']}")
        lines.expect("ok")
        self.assertIsNone(self.node.entry("c", "curled/1"))

    def test_batches(self):
        self.addCleanup(self.forget, "batcher")
        keys = [f"batch/{number:03}" for number in range(100)]
        self.register("c", *keys)
        self.evict("c", *keys)
        lines = self.subscriber("batcher", batch=30)
        wait_until(lambda: not lines.receive(0.1) and len(lines.events()) >= 100, "all events")
        messages = [line for line in lines.lines if line["t"] == "evict"]
        self.assertLessEqual(len(messages), 10)
        self.assertLessEqual(max(len(message["items"]) for message in messages), 30)
        own = [event for event in lines.events() if event["key"].startswith("batch/")]
        self.assertEqual([event["key"] for event in own], keys)
        lines.send({"op": "ack", "seqs": [event["seq"] for event in lines.events()]})
        lines.expect("ok")
        self.assertFalse([key for key in self.node.entries("c", state="evicting") if key.startswith("batch/")])

    def test_a_hit_after_the_eviction_cancels_it(self):
        self.addCleanup(self.forget, "slow")
        lines = self.subscriber("slow")
        self.register("c", "wanted")
        self.evict("c", "wanted")
        event = lines.expect("evict", key="wanted")
        self.assertEqual(self.node.call("POST", "/v1/caches/c/hit/wanted")[0], 204)
        cancel = lines.expect("cancel")
        self.assertEqual((cancel["of"], cancel["key"], cancel["gen"]), (event["seq"], "wanted", event["gen"] + 1))
        entry = self.node.entry("c", "wanted")
        self.assertEqual((entry["state"], entry["gen"]), ("live", event["gen"] + 1))
        lines.send(f"ack {event['seq']}")
        refusal = lines.expect("err")
        self.assertEqual(refusal["code"], "stale")
        self.assertEqual(self.node.entry("c", "wanted")["state"], "live", "a late acknowledgement kills no newer life")
        # Another subscriber has deleted the blob already, so the eviction cannot be cancelled.
        other = self.subscriber("other")
        self.addCleanup(self.forget, "other")
        self.evict("c", "wanted")
        seq = other.expect("evict", key="wanted", gen=2)["seq"]
        other.send(f"ack {seq}")
        other.expect("ok")
        self.assertEqual(self.node.call("POST", "/v1/caches/c/hit/wanted")[0], 410)
        lines.send(f"ack to {seq}")
        lines.expect("ok")
        self.assertIsNone(self.node.entry("c", "wanted"))
        self.assertEqual(self.node.call("POST", "/v1/caches/c/hit/wanted")[0], 201)

    def test_nak_keep_and_redelivery(self):
        self.addCleanup(self.forget, "busy")
        lines = self.subscriber("busy", ackwait="5s")
        self.register("c", "busy/1", "busy/2")
        self.evict("c", "busy/1", "busy/2")
        first, second = lines.expect("evict", key="busy/1"), lines.expect("evict", key="busy/2")
        lines.send(f"nak {first['seq']} 200ms")
        lines.expect("ok")
        self.assertEqual(lines.expect("evict", seq=first["seq"])["try"], 2)
        self.assertEqual(lines.expect("evict", seq=second["seq"])["try"], 2, "nobody answered within ackwait")
        lines.send(f"keep {second['seq']}")
        lines.expect("ok")
        self.assertEqual(self.node.entry("c", "busy/2")["gen"], 2)
        lines.stop()
        again = self.subscriber("busy")
        self.assertGreaterEqual(again.expect("evict", seq=first["seq"])["try"], 1)
        newer = self.subscriber("busy")
        self.assertEqual(again.expect("err")["code"], "fenced")
        newer.send(f"ack {newer.expect('evict', seq=first['seq'])['seq']}")
        newer.expect("ok")


class LogTail(SidecarTest):
    caches = ["tailed:ttl=1h,window=1m,jitter=0,register=on-hit"]

    @classmethod
    def flags(cls, space):
        (space / "access.log").write_text("")
        return ["--sidecar-tail", f"tailed={space}/access.log", "--sidecar-strip", "/cache/"]

    def line(self, key):
        return f"GET 200 - /cache/{key}\n"

    def live(self):
        return {key for key, entry in self.node.entries("tailed").items() if entry["state"] == "live"}

    def test_through_rotation_copytruncate_and_restart(self):
        log = self.space / "access.log"
        expected = set()

        def append(file, *keys):
            expected.update(keys)
            file.write("".join(self.line(key) for key in keys))
            file.flush()

        def arrived():
            wait_until(lambda: expected <= self.live(), f"the arrival of {sorted(expected - self.live())[:5]}")

        # Without a saved position, an existing log is followed from its end at the time when the node became ready.
        with open(log, "a") as file:
            append(file, "plain/1", "plain/2")
            file.write("GET 404 - /cache/miss\nPOST 200 - /cache/post\nGET 200 - /elsewhere/x\nnonsense\n")
            file.write("GET 200 - /cache/half")
            file.flush()
            arrived()
            file.write("-line\n")
            expected.add("half-line")
            file.flush()
            arrived()
            # Renamed while the writer continues for a moment, like nginx until it reopens its log.
            log.rename(self.space / "access.log.1")
            append(file, "late/1")
            with open(log, "a") as fresh:
                append(fresh, "rotated/1")
                append(file, "late/2")
                arrived()
        # copytruncate is detected because the file is shorter than the part that was read.
        with open(log, "a") as file:
            file.write("GET 404 - /cache/miss\n" * 100)
            append(file, "filler")
            arrived()
        shutil.copy(log, self.space / "access.log.2")
        with open(log, "r+") as file:
            file.truncate(0)
        with open(log, "a") as file:
            append(file, "truncated/1")
            arrived()
            # While the node is down, lines are written and the log is rotated: after the restart none is missed.
            self.node.kill()
            append(file, "unheard/1")
            log.rename(self.space / "access.log.3")
            with open(log, "a") as fresh:
                append(fresh, "unheard/2")
        self.node.start()
        arrived()
        self.assertEqual(self.live(), expected, "misses, other methods and other paths mean nothing")


class Commands(SidecarTest):
    """Commands as typed by operators."""

    caches = ["c:ttl=1h,window=1m,jitter=0,register=explicit", "c2:ttl=1h,jitter=0"]

    def type(self, *arguments, code=0):
        result = run(leasehold(), arguments[0], "--api", f"unix:{self.node.api_path}", *arguments[1:])
        self.assertEqual(result.returncode, code, result.stderr)
        return result.stdout if code == 0 else result.stderr

    def test_hit_show_ls_evict(self):
        self.assertIn("no entry", self.type("hit", "--cache", "c", "a key/with spaces", code=3))
        self.assertEqual(self.node.call("PUT", "/v1/caches/c/entries/a%20key/with%20spaces", {"size": 7, "ttl": "2h",
                         "labels": {"job": "x"}, "refs": ["other"]})[0], 201)
        self.assertEqual(self.type("hit", "--cache", "c", "a key/with spaces"), "live\n")
        shown = json.loads(self.type("show", "--json", "--cache", "c", "a key/with spaces"))
        self.assertEqual((shown["key"], shown["size"], shown["ttl"], shown["labels"], shown["refs"]),
                         ("a key/with spaces", 7, "2h", {"job": "x"}, ["other"]))
        self.assertGreater(shown["remaining"], 7_199)
        self.assertRegex(self.type("show", "--cache", "c", "a key/with spaces"), r"(?m)^labels job +x$")
        self.assertRegex(self.type("show", "--cache", "c"), r"(?m)^policy ttl +1h$")
        for number in range(25):
            self.node.call("PUT", f"/v1/caches/c/entries/many/{number:02}", {"size": 81_234})
        listed = self.type("ls", "--cache", "c", "--prefix", "many/").splitlines()
        self.assertEqual(len(listed), 26)
        self.assertEqual(listed[0].split(), ["STATE", "GEN", "LEFT", "IDLE", "SIZE", "KEY"])
        self.assertRegex(listed[1], r"^live +1 +1h +[\d.]+s +79\.3 KiB +many/00$")
        self.assertEqual(len(self.type("ls", "--cache", "c", "--prefix", "many/", "--limit", "3").splitlines()), 4)
        keys = [json.loads(line)["key"] for line in
                self.type("ls", "--cache", "c", "--prefix", "many/", "--json").splitlines()]
        self.assertEqual(keys, [f"many/{number:02}" for number in range(25)])
        self.assertEqual(self.type("evict", "--cache", "c", "many/00", "many/01"), "evicting\nevicting\n")
        self.assertIn("many/00", self.type("ls", "--cache", "c", "--state", "evicting"))
        self.assertNotIn("many/00", self.type("ls", "--cache", "c", "--state", "live"))
        self.assertIn("unknown", self.type("ls", "--cache", "c", "--state", "dead", code=1))
        self.assertIn("configured: c", self.type("ls", "--cache", "d", code=3))
        self.assertIn("many/24", self.type("ls"))

    def test_hits_from_standard_input(self):
        for number in range(3):
            self.node.call("PUT", f"/v1/caches/c/entries/in/{number}", {})
        self.node.call("PUT", "/v1/caches/c/entries/%7Bodd%7D", {})
        keys = "in/0\nin/1\nin/2\n{odd}\n"
        result = run(leasehold(), "hit", "-", "--api", f"unix:{self.node.api_path}", "--cache", "c", input=keys)
        self.assertEqual((result.returncode, result.stdout.splitlines()[-1]),
                         (0, "4 hits: 0 renewed, 4 within the window, 0 registered"), result.stderr)
        result = run(leasehold(), "hit", "-", "--api", f"unix:{self.node.api_path}", "--cache", "c", "--json",
                     input=keys + "in/none\n")
        self.assertEqual(result.returncode, 3)
        self.assertEqual(json.loads(result.stdout)["unknown"], ["in/none"])
        self.assertEqual(self.type("hit", "--cache", "c", "in/0", "in/1"), "live\nlive\n")

    def test_pins_and_dry_run(self):
        for key in ("pins/a", "pins/b", "pins/c*", "kept/a"):
            self.node.call("PUT", f"/v1/caches/c/entries/{key}", {"size": 1_000, "ttl": "10m"})
        self.assertEqual(self.type("pin", "--cache", "c", "pins/a"), "pinned\n")
        self.assertEqual(self.type("pin", "--cache", "c", "kept/*"), "pinned\n")
        self.assertEqual(self.type("pin", "--cache", "c", "--exact", "pins/c*"), "pinned\n")
        self.assertEqual(sorted(self.type("pin", "--cache", "c").splitlines()), ["kept/*", "pins/a", "pins/c*"])
        lines = self.type("dry-run", "--cache", "c", "--at", "+20m").splitlines()
        # Other tests have left evictions that nobody has acknowledged.
        evicting = self.node.totals("c")["evicting"]
        self.assertEqual(lines[1 if evicting else 0].split(), ["LEFT", "SIZE", "WHY", "KEY"])
        self.assertRegex("\n".join(lines), r"(?m)^ *1\dm.* 1000 B +expired +pins/b$")
        self.assertRegex(lines[-1], rf"^{1 + evicting} entries, .* would be evicted by 2")
        self.assertNotIn("kept/a", "\n".join(lines))
        first, *rest = [json.loads(line) for line in self.type("dry-run", "--cache", "c", "--at", "+20m", "--json").splitlines()]
        self.assertEqual(
            (first["entries"], [entry["key"] for entry in rest if entry["state"] == "live"]), (1 + evicting, ["pins/b"]))
        self.assertEqual(self.type("unpin", "--cache", "c", "pins/a"), "unpinned\n")
        self.assertEqual(self.type("unpin", "--cache", "c", "kept/*"), "unpinned\n")
        self.assertIn("no such pin", self.type("unpin", "--cache", "c", "pins/a", code=3))
        self.assertIn("at:", self.type("dry-run", "--cache", "c", "--at", "tomorrow", code=1))

    def test_top(self):
        self.register("c2", "top/1", "top/2")
        table = self.type("top", "--count", "2", "--interval", "0.2").splitlines()
        self.assertEqual(table[0].split()[:3], ["CACHE", "TTL", "LIVE"])
        self.assertRegex("\n".join(table), r"(?m)^c2 +1h +2 ")
        looks = [json.loads(line) for line in self.type("top", "--count", "2", "--interval", "0.2", "--json").splitlines()]
        self.assertEqual([cache["cache"] for cache in looks[1]["status"]["caches"]], ["c", "c2"])

    def test_nobody_answers(self):
        for command in (["hit", "k"], ["ls"], ["show", "k"], ["evict", "k"], ["dry-run"]):
            result = run(leasehold(), command[0], "--api", f"unix:{self.space}/none", "--cache", "c", *command[1:])
            self.assertEqual(result.returncode, 69, command)
            self.assertIn("no sidecar answers", one_line(result.stderr))
        self.assertEqual(run(leasehold(), "ls", "--api", "127.0.0.1", "--cache", "c").returncode, 64)

    def test_a_dry_run_of_the_janitor_deletes_nothing(self):
        root = self.space / "dry"
        root.mkdir()
        (root / "blob").write_text("bytes")
        os.utime(root / "blob", (time.time() - 60,) * 2)
        self.node.call("PUT", "/v1/caches/c/entries/blob", {"size": 5})
        janitor = [leasehold(), "janitor", "--cache", "c", "--root", root, "--events", self.node.events_path]
        self.evict("c", "blob")
        dry = run(*janitor, "--dry-run", "--verbose", timeout=30)
        self.assertEqual(dry.returncode, 0, dry.stderr)
        self.assertIn("blob", dry.stdout)
        self.assertTrue((root / "blob").exists())
        self.assertEqual(self.node.entry("c", "blob")["state"], "evicting")
        wait_until(lambda: self.subscribers() == [], "the end of its name")
        # Next to a working janitor, whose name and files must not be affected.
        working = Background(self.space, "working-janitor", [*janitor, "--grace", "1h"])
        self.addCleanup(self.forget, "janitor-c", cache="c")
        self.addCleanup(working.stop)
        wait_until(lambda: self.node.entry("c", "blob") is None, "the acknowledgement")
        self.assertEqual(run(*janitor, "--dry-run", timeout=30).returncode, 0)
        self.assertIsNone(working.process.poll(), working.text())
        wait_until(lambda: self.subscribers() == ["janitor-c"], "the end of the other name")

    def subscribers(self):
        return [subscriber["name"] for subscriber in self.node.call("GET", "/v1/subscribers")[1]["subscribers"]]


if __name__ == "__main__":
    unittest.main()
