"""The setting `callback`: where it works, what the server gets, and how trouble ends. test_subscriber_table has the races."""

import contextlib
import itertools
import json
import re
import signal
import time
import unittest

from called_server import CalledServer, listing
from harness import Background, Etcd, Node, SidecarPorts, Workspace, free_port, leasehold, only_in_soak, run, wait_until
from privileges import WITHOUT_PRIVILEGES, needs_namespaces
from subscriber_rows import names

CALLS_AT_ONCE = 16
CALL_SECONDS = 60
KINDS = ["pipeline-cancel", "confirm-timeout", "confirm-resolved"]


class Site(SidecarPorts):
    """A process with a config file."""

    program = "node"
    doctor_prefix = ()

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.api_path = self.space / "api.sock"
        self.events_path = self.space / "events.sock"
        self.socket = self.space / "server.sock"
        self.address = f"unix:{self.socket}"
        self.settings = {"data-dir": f"{self.space}/data", **self.store()}

    def store(self):
        return dict.fromkeys(["listen-client-urls", "advertise-client-urls"], f"http://127.0.0.1:{free_port()}")

    def caches(self, callback):
        return {"caches": {"c": {"ttl": "7d", "window": "100ms"} | ({"callback": callback} if callback else {})}}

    def write(self, caches):
        sidecar = {"api": f"unix:{self.api_path}", "events": str(self.events_path), **caches}
        (self.space / "config.yaml").write_text(json.dumps(self.settings | {"sidecar": sidecar}))

    def start(self, callback, prefix=()):
        self.write(self.caches(callback))
        command = [*prefix, *WITHOUT_PRIVILEGES, leasehold(), self.program, "--config-file", self.space / "config.yaml"]
        self.process = self.space.own(Background(self.space, "leasehold", command))
        self.wait(self.serves, "the start")
        self.post("hits", ["used"])

    def reload(self, callback):
        self.write(self.caches(callback))
        self.process.signal(signal.SIGHUP)

    def serve(self, **handlers):
        return CalledServer(self.space, self.socket, **handlers)

    def wait(self, condition, what, seconds=30):
        return wait_until(condition, what, seconds, log=self.process.log)

    def post(self, path, body):
        self.assertEqual(200, self.call("POST", f"/v1/caches/c/{path}", body)[0])

    def evict(self, *keys):
        self.post("hits", keys)
        for key in keys:
            self.assertEqual(202, self.call("DELETE", f"/v1/caches/c/entries/{key}")[0])

    def subscribers(self):
        return {one["name"]: one["connected"] for one in self.call("GET", "/v1/subscribers")[1]["subscribers"]}

    def expect_subscribers(self, count):
        self.wait(lambda: list(self.subscribers().values()) == [True] * count, lambda: f"{count} in {self.subscribers()}")

    def expect_doctor(self, code, pattern, before=lambda: None):
        def doctor():
            before()
            done = run(*self.doctor_prefix, leasehold(), "doctor", "--cache", "c", "--api", f"unix:{self.api_path}")
            return f"{done.returncode} {' '.join(done.stdout.split())}"

        self.wait(lambda: re.match(f"{code} .*{pattern}", doctor()), lambda: f"`{pattern}` in {doctor()}")

    def expect(self, *keys, seconds=30):
        """Only these entries are left, and all is well."""
        wanted = dict.fromkeys(["used", *keys], "live")
        self.wait(lambda: {key: entry["state"] for key, entry in self.entries("c").items()} == wanted,
                  lambda: f"{keys} in {list(self.entries('c'))}", seconds)
        self.expect_doctor(0, "server.sock; no event waits")


class Everywhere(Site):
    def test_a_reload_adds_and_removes_the_callback(self):
        self.start(None)
        self.evict("early")
        self.assertFalse((self.space / "data/callbacks").exists())
        server = self.serve(on_list=lambda cache: listing([b'["listed"]']))
        self.reload({"socket": self.address, "kinds": KINDS})
        self.expect_subscribers(2)
        self.expect("listed")
        self.assertEqual(["early"], server.keys())
        self.call("POST", "/v1/pipelines/p/cancel", {"by": "ada"})
        self.call("PUT", "/v1/confirmations/late", {"timeout": "1s"})
        self.call("PUT", "/v1/confirmations/good", {"timeout": "1h"})
        self.assertEqual(0, run(leasehold(), "confirm", "approve", "good", "--api", f"unix:{self.api_path}").returncode)
        self.wait(lambda: [event["id"] for kind in KINDS for event in server.events(f"/{kind}")] == ["p", "late", "good"],
                  lambda: f"the notices in {server.calls}")
        self.reload(None)
        self.expect_subscribers(0)
        self.reload(self.address)
        self.expect_subscribers(1)
        self.call("POST", "/v1/pipelines/unwanted/cancel", {"by": "ada"})
        self.evict("last")
        self.expect("listed")
        self.assertEqual(1, len(server.events("/pipeline-cancel")))

    @needs_namespaces
    def test_the_name_outlives_the_hosts_name_and_ends_with_the_setting(self):
        def on_host(name):
            return ["unshare", "--uts", "sh", "-c", f'hostname {name} && exec "$@"', "sh"]

        self.start(self.address, on_host("first"))
        server = self.serve()
        self.expect_subscribers(1)
        server.stop()
        self.expect_doctor(1, "no server listens")
        subscribers = self.subscribers()
        self.evict("k")
        self.process.stop()
        self.start(self.address, on_host("second"))
        server = self.serve()
        self.wait(lambda: self.entry("c", "k") is None, "the eviction")
        self.assertEqual((["k"], subscribers), (server.keys(), self.subscribers()))
        disk = {"op": "stat", "disk": {"cache": "c", "free": 500, "total": 1_000}}
        self.assertEqual("ok", self.call("POST", "/v1/ack?name=callback-c", disk)[1].get("t"))
        self.process.stop()
        self.start(None, on_host("third"))
        self.expect_subscribers(0)

    def test_a_referrer_goes_before_its_blob_even_if_its_first_calls_fail(self):
        self.start(self.address)
        self.post("entries", [{"key": "blob"}, {"key": "action", "refs": ["blob"]}])
        server = self.serve(on_event=lambda event: 500 if event["key"] == "action" and event["try"] < 2 else 204)
        self.evict("blob")
        self.expect()
        self.assertEqual(["action", "action", "blob"], server.keys())


class OnANode(Everywhere, unittest.TestCase):
    def test_only_a_unix_socket_is_taken_and_not_through_the_api(self):
        wrong = {
            "http://127.0.0.1:1/": "only a Unix socket", "/run/a.sock": "unix:PATH", "unix:": "name the server's socket",
            "unix:/a;kinds=service": "is none of", "unix:/a;kind=evict": "socket, kinds and disk",
            "unix:/a;disk=": "name the folder", f"unix:/{'a' * 107}": "107 bytes"}
        for callback, words in wrong.items():
            self.write(self.caches(callback))
            done = run(leasehold(), "check-config", "node", "--config-file", self.space / "config.yaml")
            self.assertNotEqual(0, done.returncode)
            self.assertIn(words, done.stdout + done.stderr)
        self.start("none")
        self.assertEqual(400, self.call("PUT", "/v1/caches/c", {"callback": self.address})[0])
        self.assertEqual({}, self.subscribers())


class OnEtcd(Everywhere, unittest.TestCase):
    program = "sidecar"

    def store(self):
        return {"endpoints": self.space.own(Etcd(self.space, None, tls=False).start()).endpoint}


class Attached(Everywhere, unittest.TestCase):
    program = "sidecar"

    def store(self):
        return {"endpoints": self.space.own(Node(self.space, None, tls=False, caches=["c:ttl=7d"]).start()).endpoint}

    def caches(self, callback):
        return {"caches": {"c": {"callback": callback}}} if callback else {}


class Calls(Site, unittest.TestCase):
    def test_409_keeps_a_blob_and_404_is_tried_again_without_holding_up_others(self):
        self.start(self.address)
        statuses = {"kept": 409, "failing": 404}
        self.serve(on_event=lambda event: statuses.get(event["key"], 200))
        self.evict("failing", "kept", *names("k", 40))
        self.wait(lambda: set(self.entries("c", "evicting")) == {"failing"}, "the other evictions")
        self.expect_doctor(1, 'POST /evict for "failing" with the status 404')
        del statuses["failing"]
        self.expect("kept")

    def test_a_full_disk_whose_server_keeps_every_blob_is_a_fault(self):
        self.start(self.address)
        self.serve(on_event=lambda event: 409)
        self.expect_subscribers(1)
        self.post("entries", [{"key": key, "size": 10} for key in ["used", *names("k", 40)]])
        self.assertEqual(200, self.call("PUT", "/v1/caches/c", {"size": {"free": "25%"}})[0])

        def report(free):
            self.call("POST", "/v1/ack?name=callback-c", {"op": "stat", "disk": {"cache": "c", "free": free, "total": 1_000}})

        self.expect_doctor(1, "the server has kept .* by 409", before=lambda: report(0))
        self.expect_doctor(0, "900 B of", before=lambda: report(900))

    def test_doctor_names_a_cancel_that_fails(self):
        self.start(f"{self.address};kinds=pipeline-cancel")
        self.serve(on_event=lambda event: 500)
        self.expect_subscribers(2)
        self.call("POST", "/v1/pipelines/p/cancel", {"by": "ada"})
        self.expect_doctor(1, "POST /pipeline-cancel .*? with the status 500; 1 cancel waits")

    def test_a_cancel_passes_evictions_that_hang(self):
        self.start(f"{self.address};kinds=pipeline-cancel")
        server = self.serve(on_event=lambda event: (event["t"] != "evict" or server.released.wait()) and 204)
        self.expect_subscribers(2)
        self.evict(*names("k", 40))
        self.wait(lambda: len(server.keys()) >= CALLS_AT_ONCE, "the calls")
        self.call("POST", "/v1/pipelines/p/cancel", {"by": "ada"})
        self.wait(lambda: server.events("/pipeline-cancel"), "the cancel")
        self.expect_doctor(1, "has not answered POST /evict")
        self.assertEqual(CALLS_AT_ONCE, len(set(server.keys())))
        server.released.set()
        self.expect()

    @only_in_soak
    def test_keys_that_hang_for_ever_let_the_others_pass(self):
        self.start(self.address)
        server = self.serve(on_event=lambda event: (event["key"] == "good" or server.released.wait()) and 204)
        self.evict(*names("k", CALLS_AT_ONCE), "good")
        self.wait(lambda: self.entry("c", "good") is None, "the eviction", 3 * CALL_SECONDS)
        server.released.set()
        self.expect()

    def test_thousands_of_failing_calls_hold_up_no_others_and_end_with_their_cause(self):
        self.check_failing_calls(4_200)

    @only_in_soak
    def test_more_failing_calls_than_another_subscriber_may_park(self):
        self.check_failing_calls(30_000, keeps_connections=True)

    def check_failing_calls(self, count, keeps_connections=False):
        self.start(self.address)
        self.is_locked = True
        server = self.serve(on_event=lambda event: 500 if self.is_locked and event["key"].startswith("bad") else 204)
        server.keeps_connections = keeps_connections
        self.expect_subscribers(1)
        bad = names("bad", count)
        # Evictions that succeed come between them.
        self.post("entries", [{"key": key, "ttl": "1s"} for name in bad for key in (name, f"fine-{name}")])
        self.wait(lambda: len(set(server.keys())) == 2 * count, lambda: f"more than {len(set(server.keys()))} calls", 120)
        self.evict(*names("good", 100))
        self.wait(lambda: self.totals("c")["evicting"] == len(bad), "the other evictions", 60)
        self.expect_doctor(1, "with the status 500")
        self.is_locked = False
        self.expect(seconds=120)

    def test_a_cancel_gets_a_connection_at_a_server_with_one_worker(self):
        self.start(f"{self.address};kinds=pipeline-cancel")
        server = self.serve(on_event=lambda event: time.sleep(0.2) or 204, has_one_worker=True)
        self.expect_subscribers(2)
        self.post("entries", [{"key": key, "ttl": "1s"} for key in names("k", 2_000)])
        self.wait(lambda: len(server.keys()) > 3, "the calls")
        self.call("POST", "/v1/pipelines/p/cancel", {"by": "ada"})
        self.wait(lambda: server.events("/pipeline-cancel"), "the cancel", 10)

    @only_in_soak
    def test_a_server_with_one_slow_worker_drains(self):
        self.start(self.address)
        server = self.serve(on_event=lambda event: time.sleep(5) or 204, has_one_worker=True)
        server.socket.listen(2_048)
        self.expect_subscribers(1)
        self.evict(*names("k", 30))
        self.expect(seconds=200)
        self.assertLessEqual(len(server.keys()), 30 + 5, "only the first calls may time out")

    def test_doctor_names_each_cause_and_a_new_server_gets_the_eviction(self):
        self.start(self.address)
        self.evict("k")
        self.expect_doctor(1, "there is no such socket")
        self.socket.touch()
        self.expect_doctor(1, "not a stream socket")
        self.serve(on_event=lambda event: [b"hello\r\n"])
        self.expect_doctor(1, "not a valid exchange of HTTP")
        server = self.serve(on_event=lambda event: listing(itertools.repeat(bytes(1 << 16))))
        self.expect_doctor(1, "the answer has more than")
        self.socket.chmod(0)
        self.expect_doctor(1, "no permission for that socket")
        self.socket.chmod(0o600)
        server.stop()
        self.expect_doctor(1, "no server listens")
        self.serve()
        self.expect()


class Lists(Site, unittest.TestCase):
    def serve_list(self, blobs):
        return self.serve(on_list=lambda cache: listing([json.dumps(blobs, indent=1).encode()]))

    def test_a_list_adds_leases_and_neither_renews_nor_removes_one(self):
        self.start(self.address)
        self.post("entries", [{"key": "old", "size": 1, "idle": 86_400}])
        keys = names("k", 2_500)
        self.serve_list(["old", *({"key": key, "size": 2, "written": 0} for key in keys)])
        self.expect("old", *keys)
        self.assertGreaterEqual(self.entry("c", "old")["idle"], 86_400)
        self.assertGreater(self.entry("c", keys[0])["remaining"], 6.9 * 86_400)

    def test_a_size_limit_takes_the_blobs_that_were_written_first(self):
        self.start(self.address)
        ages = {"new": 3_600, "oldest": 300 * 86_400, "middle": 10 * 86_400}
        self.serve_list([{"key": key, "size": 1_000, "written": time.time() - age} for key, age in ages.items()])
        self.post("entries", [{"key": "used", "size": 1}])
        self.expect(*ages)
        self.assertEqual(200, self.call("PUT", "/v1/caches/c", {"size": {"high": "2900", "low": "2500"}})[0])
        self.expect("new", "middle")
        self.expect_doctor(0, "to /v1/ack.name=callback-c every few seconds")

    def test_a_list_that_is_missing_malformed_or_endless_gets_a_note_and_stops_no_eviction(self):
        self.start(self.address)
        answers = {
            "has no route GET /blobs": lambda cache: 404, "with the status 500": lambda cache: 500,
            "element 1 is neither": lambda cache: listing([b"Hello"]),
            "element 1 has more than": lambda cache: listing(itertools.repeat(b" " * 4_096)),
            'element 1 has no text "key"': lambda cache: listing(itertools.repeat(b"{}" * 1_000)),
            "element 2 is cut off": lambda cache: listing([b'["first", {"key":"sec'])}
        for words, answer in answers.items():
            server = self.serve(on_list=answer)
            self.expect_doctor(0, words)
            self.wait(lambda server=server: server.listings, "the end of the answer")
        self.evict("k")
        self.expect("first")

    def test_a_list_that_is_cut_off_is_asked_for_again_soon(self):
        self.start(self.address)
        answers = iter([b'["first", {"key":"sec', b'["first", "second"'])
        self.serve(on_list=lambda cache: listing([next(answers, b'["first", "second", "third"]')]))
        self.expect("first", "second", "third")

    def test_a_long_list_does_not_wait_for_its_leases(self):
        self.start(self.address)
        count = 100_000
        text = b"".join(listing(f'{{"key":"{number}","etag":"{"x" * 150}"}}\n'.encode() for number in range(count)))
        live_at_the_end = []

        def at_once(cache):
            yield text
            live_at_the_end.append(self.totals("c")["live"])

        self.serve(on_list=at_once)
        self.wait(lambda: self.totals("c")["live"] == count + 1, "the leases", 180)
        self.assertLess(live_at_the_end[0], count * 0.8)
        self.assertEqual([], list((self.space / "data").glob("list-*")))

    def test_two_caches_on_one_socket_do_not_get_each_others_blobs(self):
        self.caches = lambda callback: {"caches": dict.fromkeys("cd", {"callback": callback})}
        self.start(self.address)
        self.serve_list([{"cache": "c", "key": "own"}, {"cache": "d", "key": "other"}, "unclear"])
        self.expect("own")
        self.wait(lambda: set(self.entries("d")) == {"other"}, "the second list")
        self.expect_doctor(0, 'element 3 has no "cache"')


class Hits(Site, unittest.TestCase):
    def send(self, body, content_type, path="hits"):
        with contextlib.closing(self.api()) as api:
            api.request("POST", f"/v1/caches/c/{path}", body, {"Content-Type": content_type})
            return api.getresponse().status

    def test_a_json_string_on_a_line_is_its_key_only_under_a_json_type(self):
        self.start(None)
        for content_type in ("application/x-ndjson", "application/jsonl", "application/json; charset=utf-8"):
            self.assertEqual(200, self.send(b'"ab/cd"\r\n "e\\u00fc"\nplain\n', content_type))
        self.assertEqual(200, self.send(b'"registered"\n', "application/x-ndjson", "entries"))
        self.assertEqual(200, self.send(b'"quoted"\n', "text/plain"))
        self.assertEqual(200, self.send(b'{\n  "key": "spread",\n  "size": 4096\n}\n', "application/json", "entries"))
        self.assertEqual({"used", "ab/cd", "eü", "plain", "registered", '"quoted"', "spread"}, set(self.entries("c")))

    def test_one_bad_key_voids_no_batch(self):
        self.start(None)
        self.assertEqual(400, self.send(b'["a", "\xff", {"key": "\\ud800"}, "b"]', "application/json"))
        self.assertEqual(400, self.send(b'"c"\n"open\n"d"\n', "application/x-ndjson"))
        self.assertEqual({"used", "a", "b", "c", "d"}, set(self.entries("c")))


if __name__ == "__main__":
    unittest.main()
