"""The tests that each cache server has to pass which the manual prints or the repository ships."""

import base64
import contextlib
import http.client
import os
import re
import signal
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote, unquote

from full_caches import DISK_BYTES, volume
from harness import SOAK, Background, Node, Sidecar, UnixHTTP, Workspace, free_port, leasehold, listens, patient, run, wait_until
from privileges import require_namespaces

CACHE = "team"
SUFFIX = ".cached-blob"
BLOB_BYTES = 1_000
DAY_SECONDS = 86_400
# A server may open the files of all of them.
READS_AT_ONCE = 200
WAITING_REPORTS = 50_000 if SOAK else 2_500
ODD_KEYS = ["", "%FF", "%C3%BC", "a%20b", "%25", "%00", "../out", "a/../../out", "..", ".hidden", "-x", "k" * 243, "k" * 2_000]


class Replica:
    """One process of the server under test."""

    def __init__(self, test, sidecar, prefix=()):
        self.test = test
        self.sidecar = sidecar
        self.prefix = prefix
        self.socket = test.space / f"{sidecar.name}.sock"
        self.port = free_port()

    def spawn(self):
        command = [*self.prefix, *self.test.command(self)]
        return self.test.space.own(Background(self.test.space, f"server-{self.sidecar.name}", command))

    def start(self):
        self.program = self.spawn()
        wait_until(lambda: listens(self.port), "the server's start", 60, log=self.program.log)
        return self

    def connect(self):
        return contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=patient(60)))

    def request(self, method, key, body=None):
        with self.connect() as connection:
            connection.request(method, f"/{key}", body)
            answer = connection.getresponse()
            return answer.status, answer.read()

    def read_all(self, keys):
        """Returns how many have succeeded."""
        return sum(self.read_at_once(keys[start:start + READS_AT_ONCE]) for start in range(0, len(keys), READS_AT_ONCE))

    def read_at_once(self, keys):
        """Sends the requests ahead of their answers, which is much quicker."""
        with socket.create_connection(("127.0.0.1", self.port), patient(60)) as client:
            requests = "".join(f"GET /{key} HTTP/1.1\r\nHost: h\r\n\r\n" for key in keys)
            last = "GET /absent HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"
            client.sendall((requests + last).encode())
            return client.makefile("rb").read().count(b"HTTP/1.1 200 ")


class Site:
    """A subclass has `command(replica)`."""

    has_callback = True

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.root = self.space / "blobs"
        self.root.mkdir()

    def setting(self, name):
        return [f"callback=unix:{self.space}/{name}.sock"] if self.has_callback else []

    def begin(self, *settings, prefix=()):
        cache = f"{CACHE}:{','.join(['ttl=7d', *settings, *self.setting('n0')])}"
        self.node = self.space.own(Node(self.space, None, tls=False, caches=[cache])).start()
        self.server = Replica(self, self.node, prefix).start()
        self.wait_for_subscribers(1)

    def add_replica(self, prefix=()):
        caches = [f"{CACHE}:{setting}" for setting in self.setting("second")]
        sidecar = self.space.own(Sidecar(self.space, None, [self.node.endpoint], "second", caches)).start()
        replica = Replica(self, sidecar, prefix).start()
        self.wait_for_subscribers(2)
        return replica

    def wait(self, condition, what):
        return wait_until(condition, what, 60, log=self.server.program.log)

    def wait_for_subscribers(self, count):
        def connected():
            return sum(one["connected"] for one in self.node.call("GET", "/v1/subscribers")[1]["subscribers"])

        self.wait(lambda: connected() == count, "the subscriptions")

    def stored(self):
        return {unquote(name.removesuffix(SUFFIX)) for name in os.listdir(self.root) if name.endswith(SUFFIX)}

    def drafts(self):
        return [name for name in os.listdir(self.root) if name.endswith("draft")]

    def seed(self, name, count, size, idle_days):
        keys = [f"{name}{number}" for number in range(count)]
        for key in keys:
            (self.root / f"{key}{SUFFIX}").write_bytes(bytes(size))
            os.utime(self.root / f"{key}{SUFFIX}", (time.time() - idle_days * DAY_SECONDS,) * 2)
        return keys

    def evict_all(self):
        """An upload of the last second may veto that, so it is repeated."""
        def is_empty():
            for key in self.node.entries(CACHE, "live"):
                self.node.call("DELETE", f"/v1/caches/{CACHE}/entries/?key64={quote(base64.b64encode(key.encode()), safe='')}")
            return not self.stored()

        self.wait(is_empty, lambda: f"the deletion of {self.stored()}")

    def expect_health(self):
        def doctor():
            return run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}")

        self.wait(lambda: doctor().returncode == 0, lambda: f"no fault in {doctor().stdout}")


class Reports(Site):
    """What depends on the reporter and the handler."""

    def test_a_full_cache_keeps_what_is_used_during_a_restart_behind_many_waiting_reports(self):
        read = self.seed("read", 50, BLOB_BYTES, 6)
        uploaded = self.seed("uploaded", 50, BLOB_BYTES, 5)
        idle = self.seed("idle", 200, BLOB_BYTES, 4)
        others = self.seed("other", WAITING_REPORTS, 1, 3)
        limit = 300 * BLOB_BYTES + WAITING_REPORTS
        self.begin(f"size=high={limit};low={limit - BLOB_BYTES}")
        self.wait(lambda: self.node.totals(CACHE)["live"] == 300 + WAITING_REPORTS, "the list")
        self.node.stop()
        self.assertEqual(WAITING_REPORTS + 50, self.server.read_all(others + read))
        new = [f"new{number}" for number in range(100)]
        for key in uploaded + new:
            self.assertEqual(201, self.server.request("PUT", key, bytes(BLOB_BYTES))[0])
        self.node.start()
        self.wait(lambda: len(self.stored() & set(idle)) <= 100 and not self.node.totals(CACHE)["evicting"],
                  lambda: f"the limit, with {len(self.stored() & set(idle))} idle blobs and {self.node.totals(CACHE)}")
        self.assertEqual(set(), set(read + uploaded + new + others) - self.stored())
        self.expect_health()

    def test_a_requested_eviction_takes_a_blob_that_is_being_read(self):
        self.seed("bad", 1, BLOB_BYTES, 1)
        self.begin()
        self.wait(lambda: self.node.entry(CACHE, "bad0"), "the list")
        self.assertEqual(200, self.server.request("GET", "bad0")[0])
        self.wait(lambda: self.node.entry(CACHE, "bad0")["idle"] < DAY_SECONDS / 2, "the report")
        self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/{CACHE}/entries/bad0")[0])
        self.wait(lambda: not self.stored(), "the deletion")

    def test_a_second_start_fails_and_leaves_the_first_at_work(self):
        self.begin()
        self.assertEqual(201, self.server.request("PUT", "k", b"x")[0])
        second = self.server.spawn().process
        second.expect_signals(signal.SIGILL)
        self.assertNotEqual(0, second.wait(60))
        self.evict_all()
        self.expect_health()

    def test_two_replicas_in_their_own_process_namespaces_never_mix_up_their_uploads(self):
        require_namespaces()
        alone = ["unshare", "--pid", "--kill-child"]
        self.begin(prefix=alone)
        replicas = [self.server, self.add_replica(alone)]
        for replica in replicas:
            self.addCleanup(replica.program.process.kill)
        blobs = {f"k{number}": bytes([number]) * 200_000 for number in range(60)}
        with ThreadPoolExecutor(8) as pool:
            statuses = pool.map(lambda number, key: replicas[number % 2].request("PUT", key, blobs[key])[0], range(60), blobs)
        self.assertEqual([201] * 60, list(statuses))
        self.assertEqual([], [key for key, blob in blobs.items() if self.server.request("GET", key) != (200, blob)])
        self.wait(lambda: set(self.node.entries(CACHE)) == set(blobs), "the reports")
        self.expect_health()


class Calls(Site):
    def call(self, key, why):
        with contextlib.closing(UnixHTTP(self.server.socket)) as api:
            return api.call("POST", "/evict", {"cache": CACHE, "key": key, "why": why})[0]

    def test_a_blob_stays_while_its_report_is_undelivered(self):
        self.seed("read", 3, BLOB_BYTES, 1)
        self.begin()
        self.node.stop()
        self.assertEqual(3, self.server.read_all(["read0", "read1", "read2"]))
        self.server.request("PUT", "uploaded", b"x")
        for why in ("expired", "size"):
            self.assertEqual([409, 409], [self.call("read0", why), self.call("uploaded", why)])
        for key, why in (("read1", "deleted"), ("read2", "cascade")):
            self.assertEqual([2, 409], [self.call(key, why) // 100, self.call("uploaded", why)])
        self.assertEqual({"read0", "uploaded"}, self.stored())
        self.node.start()
        for key in ("read0", "uploaded"):
            self.wait(lambda key=key: self.call(key, "size") != 409, "the end of the veto")
        self.assertEqual(set(), self.stored())


class Files(Site):
    """What depends on the store."""

    has_drafts_during_uploads = True

    @contextlib.contextmanager
    def half_an_upload(self, key):
        with socket.create_connection(("127.0.0.1", self.server.port), patient(60)) as client:
            client.sendall(f"PUT /{key} HTTP/1.1\r\nHost: h\r\nContent-Length: 8\r\n\r\nhalf".encode())
            if self.has_drafts_during_uploads:
                self.wait(self.drafts, "the draft")
            yield client

    def test_a_kill_during_an_upload_leaves_the_older_blob_and_no_draft(self):
        self.begin()
        self.server.request("PUT", "k", b"older")
        with self.half_an_upload("k"):
            self.server.program.process.kill()
            self.server.program.process.wait()
        (self.root / "left.cached-draft").write_text("x")
        (self.root / "notes.draft").write_text("a user's file")
        self.server.start()
        self.wait(lambda: self.drafts() == ["notes.draft"], lambda: f"the end of {self.drafts()}")
        self.assertEqual((200, b"older"), self.server.request("GET", "k"))

    def test_the_start_of_a_replica_spares_an_upload_of_the_other(self):
        self.begin()
        with self.half_an_upload("k") as client:
            second = self.add_replica()
            client.sendall(b"rest")
            self.assertRegex(client.recv(100), b"^HTTP/1.1 201")
        self.assertEqual((200, b"halfrest"), second.request("GET", "k"))

    def test_a_full_disk_refuses_an_upload_and_keeps_the_older_blob(self):
        require_namespaces()
        self.root = volume(self.space, "small")
        self.begin()
        self.server.request("PUT", "k", b"older")
        (self.root / "other").write_bytes(bytes(DISK_BYTES * 7 // 8))
        with contextlib.suppress(ConnectionError):
            self.assertIn(self.server.request("PUT", "k", bytes(DISK_BYTES // 2))[0], (500, 507))
        self.wait(lambda: not self.drafts(), "the end of the draft")
        self.assertEqual((200, b"older"), self.server.request("GET", "k"))
        self.assertEqual(201, self.server.request("PUT", "small", b"x")[0])

    def test_chunked_uploads_and_head(self):
        self.begin()
        with self.server.connect() as connection:
            for method, key, body, expected in (
                    ("HEAD", "k", None, (404, b"")), ("PUT", "k", iter([b"one", b"two" * 100_000]), (201, b"")),
                    ("HEAD", "k", None, (200, b"")), ("GET", "k", None, (200, b"one" + b"two" * 100_000))):
                connection.request(method, f"/{key}", body)
                answer = connection.getresponse()
                self.assertTrue(expected == (answer.status, answer.read()), method)
                if answer.status == 200:
                    self.assertEqual("300003", answer.headers["Content-Length"])
        self.wait(lambda: (self.node.entry(CACHE, "k") or {}).get("size") == 300_003, "the report")

    def test_an_odd_key_is_refused_or_its_blob_can_be_read_and_evicted(self):
        self.begin()
        before = set(os.listdir(self.space.path))
        for key in ODD_KEYS:
            status = self.server.request("PUT", key, b"odd")[0]
            self.assertTrue(re.match("201|40[04]", str(status)), (key, status))
            answer = self.server.request("GET", key)
            self.assertTrue(answer == (200, b"odd") if status == 201 else answer[0] in (400, 404), (key, answer))
        self.assertGreaterEqual(len(self.stored()), 7)
        self.assertEqual(before, set(os.listdir(self.space.path)))
        self.evict_all()
        self.expect_health()
