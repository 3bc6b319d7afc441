"""`leasehold sidecar` attached to a cluster: its sockets, hooks and folders, and what its certificate may do."""

import itertools
import json
import os
import signal
import socket
import time
import unittest

from called_server import CalledServer
from etcd_client import grpc
from fleet import MEMBERS, Fleet, Repeater, Subscriber, checked
from harness import (
    Background, LineClient, UnixHTTP, Workspace, leasehold, needs_optimized_program, parse_metrics, run, total, wait_until)
from steady_use import Stalled, again_after_a_stall
from task_pages import quoted

# The time for which a sidecar looks for another member, less the interval of the member's beats.
HOLD_SECONDS = 3.5
# Longer than a sidecar waits for a beat, and far shorter than a member waits for the answer.
PAUSE_SECONDS = 3
PAUSES = 3
# A member that is held up for this long may really miss its beat.
SLOW_MEMBER_SECONDS = 1


class Attached(unittest.TestCase):
    caches = ("c:ttl=1h",)

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.fleet = Fleet(self.space, self.caches)
        self.fleet.start(*MEMBERS)

    def hit(self, sidecar, key, cache="c"):
        """The status of the first answer that is not a request to try again."""
        return wait_until(lambda: {self.fleet.call(sidecar, "POST", f"/v1/caches/{cache}/hit/{key}")[0]} - {503}, "a hit").pop()

    def state(self, key, cache="c"):
        status, text = self.fleet.curl("m1", "GET", f"/v1/caches/{cache}/entries/{key}")
        return json.loads(text)["state"] if status == 200 else None

    def edit(self, sidecar, old, new):
        file = self.fleet.folder / sidecar / "sidecar.yaml"
        file.write_text(file.read_text().replace(old, new))


class Hits(Attached):
    def coalesced(self):
        api = UnixHTTP(self.fleet.folder / "a/api.sock")
        self.addCleanup(api.close)
        return total(parse_metrics(api.text("GET", "/metrics")), "leasehold_hits_total", outcome="coalesced")

    def test_a_hit_within_its_window_stays_local_until_the_entry_is_evicted_elsewhere(self):
        self.fleet.attach("a")
        self.assertEqual(201, self.hit("a", "k"))
        wait_until(lambda: self.hit("a", "k") == 204 and self.coalesced() > 0, "a coalesced hit")
        lines, _ = self.fleet.subscribe("a", "sub store cache=c")
        other = next(name for name in MEMBERS if name != self.fleet.member_of("a"))
        self.assertEqual(202, self.fleet.curl(other, "DELETE", "/v1/caches/c/entries/k")[0])
        eviction = lines.expect("evict", key="k")
        wait_until(lambda: self.hit("a", "k") == 204 and self.state("k") == "live", "the revival by a hit")
        lines.expect("cancel", of=eviction["seq"])
        self.assertEqual(404, self.hit("a", "k", cache="typo"))

    def check_large_batch(self, entries, outcome):
        """After a stall, the batch fails, or the next member renews what the former one has registered."""
        status, answer = self.fleet.call("a", "POST", "/v1/caches/c/hits", entries)
        if status == 200 and answer[outcome] == len(entries):
            return
        if 'reason="the sidecar does not answer' in self.fleet.processes["a"].text():
            raise Stalled("the sidecar has parsed the batch for so long that its member gave it up")
        if any("the peer has fallen silent" in self.fleet.processes[name].text() for name in MEMBERS):
            raise Stalled("a member has stood still for so long that the other members gave it up too")
        self.fail(f"{len(entries)} entries are not {outcome}: {status} {answer}")

    def test_lists_of_keys_are_renewed_or_refused_at_a_member_and_at_a_sidecar(self):
        self.fleet.attach("a")
        socket_path = self.fleet.folder / "a/api.sock"
        for place, target in enumerate((["--unix-socket", socket_path, "http://s"], [*self.fleet.tls(), self.fleet.url("m1")])):
            def post(body, *flags, target=target):
                return checked("curl", "-s", "--data-binary", body, *flags, *target[:-1], f"{target[-1]}/v1/caches/c/hits")

            self.assertIn('"registered":3', post(f'\ufeff [\n "x{place}", "y{place}",\r\n {{"key": "z{place}"}}\n]'))
            self.assertEqual(["live"] * 3, [self.state(f"{key}{place}") for key in "xyz"])
            self.assertIn('"registered":1', post(f"[not json {place}"))
            for body in ('["x", "y"', "[1]", '[["x"]]', '{"keys": ["x"]}', "['x']"):
                self.assertIn('"status":400', post(body), body)
            self.assertIn('"registered":1', post(f'"quoted{place}"', "-H", "content-type: application/json"))
            self.assertEqual("live", self.state(f"quoted{place}"))

    @needs_optimized_program
    @again_after_a_stall
    def test_a_list_of_megabytes_is_registered_and_renewed(self):
        self.fleet.attach("a")
        many = [f"{number:0900}" for number in range(3_000)]
        self.check_large_batch(many, "registered")
        sized = [{"key": key, "size": 7} for key in many]
        self.check_large_batch(sized, "renewed")

    def test_syslog_and_a_followed_log_report_to_the_caches_of_the_cluster(self):
        log = self.space / "access.log"
        self.fleet.cluster("attach", "a")
        self.edit("a", "  # syslog:", f"  tail: c={log}\n  syslog:")
        self.fleet.start("a")
        wait_until(lambda: f"{log} on a: the file does not exist" in self.fleet.doctor("a"), lambda: self.fleet.doctor("a"))
        log.write_text("PUT 201 5 /logged\n")
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.sendto(b"<190>Jan  1 00:00:00 c: PUT 201 5 /sent", str(self.fleet.folder / "a/hits.sock"))
        wait_until(lambda: self.state("logged") == self.state("sent") == "live", "both registrations")

    def test_a_cache_that_the_cluster_lacks_is_named(self):
        done = run(leasehold(), "sidecar", "--endpoints", self.fleet.url("m1", port=0), *self.fleet.tls(),
                   "--data-dir", self.space / "own", "--sidecar-tail", "typo=/var/log/access.log")
        self.assertEqual(1, done.returncode)
        self.assertIn("the cluster has no cache typo, only c", done.stderr)


class Pauses(Attached):
    @again_after_a_stall
    def test_a_sidecar_that_has_stood_still_stays_with_its_member(self):
        self.fleet.attach("a")
        sidecar = self.fleet.processes["a"]
        member = self.fleet.member_of("a")
        served_at = [time.monotonic()]

        def probe():
            if self.fleet.curl(member, "GET", "/health", port=0)[0] == 200:
                served_at.append(time.monotonic())

        probes = Repeater(self.space, probe, 0.2)
        self.addCleanup(sidecar.signal, signal.SIGCONT)
        for number in range(PAUSES):
            sidecar.signal(signal.SIGSTOP)
            end = time.monotonic() + PAUSE_SECONDS
            wait_until(lambda: time.monotonic() > end, "the end of the pause")
            sidecar.signal(signal.SIGCONT)
            self.assertIn(self.hit("a", f"k{number}"), (201, 204))
        probes.finish()
        longest = max(later - earlier for earlier, later in itertools.pairwise([*served_at, time.monotonic()]))
        has_left = "the connection to the member is lost" in sidecar.text()
        if has_left and longest > SLOW_MEMBER_SECONDS:
            raise Stalled(f"the sidecar has left a member that did not serve for {longest:.1f} s")
        self.assertFalse(has_left, sidecar.text())


class Subscribers(Attached):
    def cancel(self, member, name):
        wait_until(lambda: self.fleet.curl(member, "POST", f"/v1/pipelines/{name}/cancel", "{}")[0] // 100 == 2, "a cancel")

    @again_after_a_stall
    def test_connections_and_positions_outlast_the_death_of_the_member(self):
        self.fleet.attach("a")
        lines, _ = self.fleet.subscribe("a", "sub socket")
        stream = self.space.own(Background(self.space, "curl", [
            "curl", "-sN", "--unix-socket", self.fleet.events("a"), "http://s/v1/events?name=http"]))
        wait_until(lambda: "hello" in stream.text(), "the stream's beginning")
        member = self.fleet.member_of("a")
        self.cancel(member, "first")
        lines.send(f"ack {lines.expect('pipeline-cancel', id='first')['seq']}")
        lines.expect("ok", op="ack")
        killed = time.monotonic()
        self.fleet.kill(member)
        lines.send("stat")
        self.cancel(next(name for name in MEMBERS if name != member), "second")
        wait_until(lambda: lines.receive(0.1) and any(line.get("id") == "second" for line in lines.lines) or lines.is_closed,
                   "the next event")
        took = time.monotonic() - killed
        has_given_up = lines.is_closed or any(line["t"] == "err" for line in lines.lines)
        if has_given_up and took >= HOLD_SECONDS:
            raise Stalled(f"the other members have needed {took:.1f} s to take over")
        self.assertEqual(["pipeline-cancel"], [line["t"] for line in lines.lines if line["t"] not in ("ok", "hb")])
        lines.expect("ok", op="stat")
        wait_until(lambda: "second" in stream.text(), "the event in the stream")
        self.assertEqual(1, stream.text().count("hello"))

    def test_without_a_quorum_every_kind_of_subscriber_is_told_and_no_hit_succeeds(self):
        self.fleet.attach("a")
        self.hit("a", "k")
        sockets = [self.fleet.subscribe(place, f"sub at-{place}")[0] for place in ("m1", "a")]

        def ask(place, query):
            return self.space.own(Background(self.space, f"{place}-{query}", [
                "curl", "-sN", "--unix-socket", self.fleet.events(place), f"http://s/v1/events?name={place}{query}"]))

        streams = [ask(place, "-stream") for place in ("m1", "a")]
        polls = [ask(place, "-poll&wait=5m") for place in ("m1", "a")]
        wait_until(lambda: self.fleet.curl("m1", "GET", "/v1/subscribers")[1].count('"name"') == 6, "all subscriptions")
        wait_until(lambda: all("hello" in stream.text() for stream in streams), "both streams")
        for name in ("m2", "m3"):
            self.fleet.processes[name].signal(signal.SIGSTOP)
            self.addCleanup(self.fleet.processes[name].signal, signal.SIGCONT)
        for lines in sockets:
            lines.expect("err", 10, code="unavailable")
            wait_until(lambda lines=lines: not lines.receive(0.1) and lines.is_closed, "the end of the connection")
        for curl in streams + polls:
            curl.process.wait(10)
            self.assertIn('"unavailable"' if curl in streams else '"status":503', curl.text())
        late = self.space.own(LineClient(self.fleet.events("m1")))
        late.send("sub late")
        late.expect("err", 5, code="unavailable")
        self.assertEqual(503, self.fleet.call("a", "POST", "/v1/caches/c/hit/k")[0])
        listed = run(leasehold(), "ls", "--api", f"unix:{self.fleet.folder}/a/api.sock")
        self.assertIn("reaches no member with a leader", listed.stderr)
        for name in ("m2", "m3"):
            self.fleet.processes[name].signal(signal.SIGCONT)
        self.assertEqual(204, self.hit("a", "k"))


class Absence(Attached):
    caches = ("c:ttl=5s",)

    @again_after_a_stall
    def test_expiry_waits_for_a_killed_sidecar_until_it_is_removed_but_not_for_a_temporary_one(self):
        evictions = Subscriber(self.space, self.fleet.events("m1"), "sub store cache=c")
        self.fleet.attach("runner", "--temporary")
        self.fleet.attach("server")
        use = Repeater(self.space, lambda: [self.hit(name, name) for name in ("runner", "server")], 0.2)
        wait_until(lambda: "attached:server" in checked(
            "etcdctl", *self.fleet.tls(), "--endpoints", self.fleet.url("m1", port=0), "get", "--prefix", "--keys-only",
            "/leasehold/q/"), "the record of hearing")
        use.finish()
        for name in ("runner", "server"):
            self.fleet.kill(name)
        end = time.monotonic() + 12
        wait_until(lambda: time.monotonic() > end, "more than two TTLs")
        if evictions.events and use.longest_pause >= 0.5:
            raise Stalled(f"{use.longest_pause:.1f} s between two hits; {evictions.events}")
        self.assertEqual([], evictions.events)
        said = run(leasehold(), "doctor", "--api", self.fleet.url("m1"), *self.fleet.tls()).stdout
        self.assertIn("`leasehold cluster remove server` ends the wait", " ".join(said.split()))
        self.assertNotIn("runner", said)
        self.assertIn("Nothing waits for server", self.fleet.cluster("remove", "server"))
        wait_until(lambda: {event["key"] for event in evictions.events} == {"runner", "server"}, "both evictions", 60)


class Roots(Attached):
    def test_two_machines_keep_their_own_folders_of_one_cache(self):
        for name in ("a", "b"):
            root = self.space / f"root-{name}"
            root.mkdir()
            for key in (f"only-{name}", "both"):
                (root / key).write_text(key)
            self.fleet.attach(name, "--cache", f"c:root={root}")
            wait_until(lambda name=name: self.state(f"only-{name}") == "live", "the adoption")
            wait_until(lambda name=name: f"janitor-c@{name} is connected" in self.fleet.doctor(name),
                       lambda: self.fleet.doctor("a"))
        self.assertEqual(["live"] * 3, [self.state(key) for key in ("only-a", "only-b", "both")])
        self.fleet.call("a", "DELETE", "/v1/caches/c/entries/both")
        wait_until(lambda: self.state("both") is None, "the end of the eviction")
        self.assertEqual(["only-a", "only-b"], sorted(path.name for path in self.space.path.glob("root-*/[!.]*")))

    def test_a_new_root_does_not_take_the_blobs_of_a_cache_server_on_another_machine_for_gone(self):
        self.fleet.attach("a")
        self.fleet.subscribe("a", "sub server")
        for key in ("first", "second"):
            self.hit("a", key)
        root = self.space / "root-b"
        root.mkdir()
        (root / "only-b").write_text("b")
        self.fleet.attach("b", "--cache", f"c:root={root}")
        wait_until(lambda: "2 entries without a file" in self.fleet.doctor("b"), lambda: self.fleet.doctor("b"))
        self.assertEqual(["live"] * 3, [self.state(key) for key in ("first", "second", "only-b")])

    def test_why_does_not_name_a_subscriber_that_came_after_the_eviction(self):
        self.fleet.attach("a")
        lines, _ = self.fleet.subscribe("a", "sub server")
        self.hit("a", "first")
        self.fleet.call("a", "DELETE", "/v1/caches/c/entries/first")
        lines.send(f"ack {lines.expect('evict', key='first')['seq']}")
        lines.expect("ok", op="ack")
        self.fleet.subscribe("a", "sub latecomer from=now")
        story = "\n".join(self.fleet.call("a", "GET", "/v1/caches/c/why/first")[1]["text"])
        self.assertIn("server acknowledged", story)
        self.assertNotIn("latecomer", story)


class Rights(Attached):
    def etcdctl(self, holder, *arguments):
        return run("etcdctl", *self.fleet.tls(holder), "--endpoints", self.fleet.url("m1", port=0), *arguments)

    def test_a_role_allows_its_own_calls_and_nothing_else_on_any_port(self):
        reports = [("POST", "/v1/caches/c/hit/k", None), ("POST", "/v1/caches/c/hits", "k"),
                   ("PUT", "/v1/caches/c/entries/k", '{"size":1}')]
        engine = [("POST", "/v1/pipelines/p/cancel", "{}"), ("PUT", "/v1/confirmations/c", '{"timeout":"1h"}'),
                  ("DELETE", "/v1/pipelines/p", None)]
        reads = [("GET", "/v1/status", None), ("GET", "/v1/pipelines/p?wait=1ms", None)]
        others = [("PUT", "/v1/caches/c", '{"ttl":"1s"}'), ("PUT", "/v1/caches/c/entries/k", '{"\\u0074tl":"1s"}'),
                  ("POST", "/v1/caches/c/hits", '[{"key":"k","ttl":"1s"}]'),
                  ("POST", "/v1/caches/c/entries", '{"key":"k","ttl":"1s"}'),
                  ("PUT", "/v1/caches/c/pins/k", None), ("DELETE", "/v1/subscribers/me", None)]
        self.fleet.subscribe("m1", "sub me")
        for role, allowed, refused in (("runner", reports + reads, engine + others), ("engine", engine + reads, reports + others)):
            self.fleet.attach(role, "--role", role)
            for call in allowed + refused:
                for status in (self.fleet.curl("m1", *call, holder=role)[0], self.fleet.call(role, *call)[0]):
                    self.assertEqual(call in refused, status == 403, (role, call, status))
                    self.assertLess(status, 500, (role, call))
            for arguments in (["put", "/leasehold/x", "1"], ["get", "x"], ["lease", "grant", "5"],
                              ["member", "add", "x", "--peer-urls=https://127.0.0.9:1"]):
                self.assertIn(f"the role {role} may not", self.etcdctl(role, *arguments).stderr)
            self.assertEqual(403, self.fleet.curl("m1", "POST", "/v3/kv/put", '{"key":"YQ=="}', holder=role, port=0)[0])
            lines, _ = self.fleet.subscribe(role, f"sub {role}")
            self.assertIn("may not set a TTL", self.fleet.curl("m1", "POST", f"/v1/ack?name={role}", "keep 1 1s", holder=role)[1])
            lines.send("keep 1 1s")
            self.assertIn("may not set a TTL", lines.expect("err")["msg"])
        self.assertEqual(0, self.etcdctl("client", "put", "x", "1").returncode)

    def test_a_revocation_takes_effect_without_a_restart_and_outlasts_a_renewal(self):
        self.fleet.attach("a")
        said = checked(leasehold(), "pki", "revoke", "--dir", self.fleet.folder / "authority",
                       "--cert", self.fleet.folder / "a/client.crt")
        self.assertIn("m1, m2, m3", said)
        wait_until(lambda: self.fleet.call("a", "POST", "/v1/caches/c/hit/k")[0] == 503, "the end of the session")
        self.assertIn("a is revoked, and stays so", self.fleet.typed(quoted("docs/cluster.md", "cluster renew$")))
        self.assertEqual(0, self.fleet.curl("m1", "GET", "/v1/status", holder="a")[0])
        self.assertEqual(200, self.fleet.curl("m1", "GET", "/v1/status")[0])

    def test_with_users_a_sidecar_needs_the_permission_for_the_prefix(self):
        for command in ("user add root:secret", "user add builder:secret", "role add sidecars", "user grant-role builder sidecars",
                        "auth enable"):
            self.assertEqual(0, self.etcdctl("client", *command.split()).returncode, command)
        self.fleet.cluster("attach", "a", "--role", "runner")
        self.edit("a", "cacert:", "user: builder:secret\ncacert:")
        refused = self.fleet.spawn("a")
        self.assertEqual(1, refused.process.wait(30))
        self.assertIn("permission denied", refused.text())
        permission = ["--user", "root:secret", "role", "grant-permission", "sidecars", "readwrite", "/leasehold/", "--prefix"]
        self.assertEqual(0, self.etcdctl("client", *permission).returncode)
        self.fleet.start("a")
        self.assertEqual(201, self.hit("a", "k"))
        self.assertEqual(0, self.etcdctl("client", "--user", "root:secret", "user", "delete", "builder").returncode)
        wait_until(lambda: self.fleet.call("a", "POST", "/v1/caches/c/hit/k")[0] == 503, "the end of the session")


class Members(Attached):
    def names(self):
        return sorted(member["name"] for member in json.loads(self.fleet.curl("m2", "GET", "/v1/store")[1])["members"])

    def test_a_member_is_added_and_another_one_is_removed_without_a_pause_of_expiry(self):
        self.fleet.cluster("attach", "a")
        file = self.fleet.folder / "m1/leasehold.yaml"
        file.write_text(file.read_text() + "log-level: info    # the user's own line\n")
        said = self.fleet.typed(quoted("docs/cluster.md", "leasehold cluster add", {"10.0.0.4": self.fleet.network.address("m4")}))
        self.assertIn("leasehold node --config-file cluster/m4/leasehold.yaml", said)
        self.assertIn("the user's own line", (self.fleet.folder / "m4/leasehold.yaml").read_text())
        self.fleet.start("m4")
        self.assertEqual([*MEMBERS, "m4"], self.names())
        self.assertEqual(1, len(list(self.fleet.folder.glob("m4/data*/member/IDENTITY"))))
        self.fleet.typed(quoted("docs/cluster.md", "cluster remove m2", {"m2": "m1"}))
        self.fleet.processes["m1"].process.wait(30)
        self.assertEqual(["m2", "m3", "m4"], self.names())
        hearers = checked("etcdctl", *self.fleet.tls(), "--endpoints", self.fleet.url("m2", port=0),
                          "get", "--prefix", "--keys-only", "/leasehold/q/")
        self.assertIn("/m2@", hearers)
        self.assertNotIn("/m1@", hearers)
        endpoints = ",".join(self.fleet.url(name, port=0) for name in self.names())
        self.assertIn(endpoints, (self.fleet.folder / "a/sidecar.yaml").read_text())
        self.assertIn(self.fleet.url("m2").removeprefix("https://"), self.fleet.curl("m2", "GET", "/v1/cluster")[1])
        self.assertIn("has no member typo", run(leasehold(), "cluster", "remove", "typo", "--dir", self.fleet.folder).stderr)


class OldSidecars(unittest.TestCase):
    def test_a_sidecar_before_the_last_release_is_refused_with_the_step_to_take(self):
        def texts(*parts):
            return b"".join(bytes([len(part)]) + part for part in parts)

        space = Workspace()
        self.addCleanup(space.close)
        fleet = Fleet(space, ["c:ttl=1h"])
        fleet.start(*MEMBERS)
        files = [(fleet.folder / "client" / name).read_bytes() for name in ("ca.crt", "client.key", "client.crt")]
        channel = grpc.secure_channel(fleet.url("m1", port=0).removeprefix("https://"), grpc.ssl_channel_credentials(*files))
        self.addCleanup(channel.close)
        hello = b"\0" + texts(b"old", b"/leasehold/") + b"\0\0\1"
        for process, release in ((b"", "a release before 0.12"), (texts(b"1", b"0.11.0"), "release 0.11.0")):
            with self.assertRaises(grpc.RpcError) as raised:
                list(channel.stream_stream("/leasehold.Attachment/Session")(iter([hello + process]), timeout=30))
            self.assertEqual(grpc.StatusCode.INVALID_ARGUMENT, raised.exception.code())
            self.assertEqual(f"old runs {release}. Upgrade it to 0.12 first, or stop all processes and upgrade them together.",
                             raised.exception.details())


@unittest.skipUnless(os.environ.get("LEASEHOLD_RELEASED"), "it needs the program of a release, which `Tests/run --soak` builds")
class Upgrade(unittest.TestCase):
    def test_a_cluster_of_a_release_is_upgraded_member_by_member_with_its_subscribers_connected(self):
        space, released = Workspace(), os.environ["LEASEHOLD_RELEASED"]
        self.addCleanup(space.close)
        fleet = Fleet(space, ["c:ttl=5s"], program=released)
        fleet.start(*MEMBERS, program=released)
        subscribers = [Subscriber(space, fleet.events(name), f"sub at-{name}") for name in MEMBERS]
        wait_until(lambda: all(one.connections for one in subscribers), "the subscriptions")
        for name in MEMBERS:
            fleet.processes[name].stop()
            fleet.start(name)
            if name == "m1":
                # The released members must go on with what only the new one writes.
                fleet.attach("a")
                subscribers.append(Subscriber(space, fleet.events("a"), "sub listener kinds=pipeline-cancel expire=1h"))
                wait_until(lambda: subscribers[-1].connections, "the listener")
            wait_until(lambda name=name: fleet.call("a", "POST", f"/v1/caches/c/hit/{name}")[0] in (201, 204), "a hit")
            wait_until(lambda name=name: fleet.curl("m3", "POST", f"/v1/pipelines/{name}/cancel", "{}")[0] // 100 == 2, "a cancel")
            for kind, field, receivers in (("pipeline-cancel", "id", subscribers), ("evict", "key", subscribers[:3])):
                for one in receivers:
                    wait_until(lambda: name in [event[field] for event in one.of_kind(kind)], f"{kind} of {name}", 60)
        fleet.cluster("attach", "b", "--role", "engine")
        fleet.start("b", program=released)
        wait_until(lambda: fleet.call("b", "POST", "/v1/pipelines/b/cancel", {})[0] == 202, "a cancel at a released sidecar")
        # With a role, a command attaches too, and tells no release.
        checked(released, "lock", "l", *fleet.tls("b"), "--endpoints", fleet.url("m1", port=0), "--", "true")
        self.assertIn("Copy the new ca.crl from the folders of m1, m2, m3", checked(
            leasehold(), "pki", "revoke", "--dir", fleet.folder / "authority", "--cert", fleet.folder / "a/client.crt"))
        fleet.kill("m2")
        fleet.cluster("replace", "m2")
        fleet.start("m2")

    def test_callbacks_at_attached_sidecars_of_both_releases_lose_no_event(self):
        space, released = Workspace(), os.environ["LEASEHOLD_RELEASED"]
        self.addCleanup(space.close)
        fleet = Fleet(space, ["c:ttl=7d"], program=released)
        fleet.start(*MEMBERS, program=released)
        servers = {name: CalledServer(space, space / f"{name}.sock") for name in ("old", "new", "late")}
        for name in servers:
            fleet.cluster("attach", name, f"--cache=c:callback=unix:{space}/{name}.sock;kinds=pipeline-cancel")
            fleet.start(name, program=None if name == "new" else released)
        wait_until(lambda: all(server.listings for server in servers.values()), "the subscriptions")
        wait_until(lambda: len(fleet.call("new", "GET", "/v1/subscribers")[1]["subscribers"]) == 2 * len(servers), "the engines")
        # Its calls wait under the release, and arrive after its own upgrade.
        servers["late"].stop()
        numbers, cancelled, evicted = itertools.count(), [], []

        def work():
            name = f"n{next(numbers)}"
            if fleet.call("new", "POST", f"/v1/pipelines/{name}/cancel", {})[0] == 202:
                cancelled.append(name)
            entries = [{"key": f"{name}-blob"}, {"key": f"{name}-action", "refs": [f"{name}-blob"]}]
            is_registered = fleet.call("old", "POST", "/v1/caches/c/entries", entries)[0] == 200
            if is_registered and fleet.call("old", "DELETE", f"/v1/caches/c/entries/{name}-blob")[0] == 202:
                evicted.append(name)

        def wait_for_work():
            goal = len(evicted) + 5
            wait_until(lambda: len(evicted) >= goal, "further events", 60)

        load = Repeater(space, work, 0.05)
        for name in [*MEMBERS, "late"]:
            wait_for_work()
            fleet.processes[name].stop()
            fleet.start(name)
        wait_for_work()
        load.finish()
        servers["late"] = CalledServer(space, space / "late.sock")
        for name, server in servers.items():
            wait_until(lambda server=server: {event["id"] for event in server.events("/pipeline-cancel")} >= set(cancelled)
                       and set(server.keys()) >= {f"{one}-blob" for one in evicted}, f"the calls at {name}", 90)
            keys = server.keys()
            self.assertEqual([], [one for one in evicted if keys.index(f"{one}-action") > keys.index(f"{one}-blob")], name)
        wait_until(lambda: "✗" not in fleet.doctor("new"), lambda: f"the health in {fleet.doctor('new')}", 60)


if __name__ == "__main__":
    unittest.main()
