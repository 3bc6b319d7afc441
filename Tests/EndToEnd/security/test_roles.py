"""A role holds on the event stream too: subscribers' names, pinned entries, and the commands that the manual allows a role."""

import itertools
import json
import unittest

from fleet import MEMBERS, Fleet, checked
from harness import Background, LineClient, Workspace, free_port, leasehold, run, wait_until

ROLES = ("runner", "engine", "worker")
# The folder with the certificate that has no role.
OPERATOR = "client"
ANSWERS = ["ack to {seq}", "ack {seq}", "ack {seq} gone", "nak {seq} 1h", "wip {seq}", "keep {seq}", "term {seq}", "kick", "stat"]
REQUESTS = [*ANSWERS, "pause", "resume", "unsub", "unsub forget"]


class Roles(unittest.TestCase):
    """Each role has an attached sidecar. `gate` is one without a role, whose API on TCP takes the others' certificates."""

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.fleet = Fleet(cls.space, ["c:ttl=1h", "pins:ttl=1h,refs=keep"])
        cls.fleet.start(*MEMBERS)
        cls.log = cls.space / "access.log"
        cls.log.touch()
        cls.fleet.attach("engine", "--role", "engine")
        cls.fleet.cluster("attach", "runner", "--role", "runner")
        cls.edit("runner", "  # syslog:", f"  tail: pins={cls.log}\n  # syslog:")
        cls.fleet.cluster("attach", "worker", "--role", "worker")
        cls.worker_log = cls.space / "worker.log"
        cls.worker_log.touch()
        cls.edit("worker", "  # syslog:", f"  tail: pins={cls.worker_log}\n  # syslog:")
        cls.fleet.cluster("attach", "gate")
        member = cls.fleet.folder / "m1"
        cls.gate = f"{cls.fleet.network.address('m1')}:{free_port()}"
        cls.edit("gate", "api: unix:${CONFIG_DIR}/api.sock", f"api: {cls.gate}\n  cert-file: {member}/member.crt\n"
                 f"  key-file: {member}/member.key\n  trusted-ca-file: {member}/ca.crt")
        cls.fleet.start("runner", "worker", "gate")

    @classmethod
    def edit(cls, sidecar, old, new):
        file = cls.fleet.folder / sidecar / "sidecar.yaml"
        assert old in file.read_text(), file.read_text()
        file.write_text(file.read_text().replace(old, new))

    def ways(self, role):
        """The arguments of curl, without the path, for each way on which a role reaches the API."""
        return {"a member": [*self.fleet.tls(role), self.fleet.url("m2")],
                "its own sidecar": ["--unix-socket", self.fleet.folder / role / "api.sock", "http://s"],
                "another sidecar": [*self.fleet.tls(role), f"https://{self.gate}"]}

    def curl(self, way, method, path, body=None):
        def answer():
            done = run("curl", "-s", "-w", "\n%{http_code}", "-X", method, *(() if body is None else ("--data-binary", body)),
                       *way[:-1], way[-1] + path)
            text, _, status = done.stdout.rpartition("\n")
            return None if status == "503" else (int(status), text)

        return wait_until(answer, f"an answer to {method} {path}")

    def operate(self, *request):
        return self.curl(self.ways(OPERATOR)["a member"], *request)

    def connect(self, holder):
        lines = LineClient(self.fleet.events("m1" if holder == OPERATOR else holder))
        self.addCleanup(lines.close)
        return lines

    def test_no_request_under_the_name_of_another_role_has_an_effect(self):
        for owner in (*ROLES, OPERATOR):
            name, own = f"of-{owner}", self.connect(owner)
            options = "kinds=pipeline-cancel&from=now"
            own.send(f"sub {name} {options.replace('&', ' ')}")
            own.expect("hello")
            sequence = json.loads(self.operate("POST", f"/v1/pipelines/{name}/cancel")[1])["seq"]
            own.expect("pipeline-cancel", seq=sequence)
            calls = [("POST", f"/v1/ack?name={name}", line.format(seq=sequence)) for line in ANSWERS] + [
                ("GET", f"/v1/events?name={name}&{options}"), ("GET", f"/v1/events?name={name}&{options}&limit=1&wait=1s"),
                ("GET", f"/v1/events?name={name}&cache=c&limit=1"), ("DELETE", f"/v1/subscribers/{name}")]
            for role in set(ROLES) - {owner}:
                for (place, way), call in itertools.product(self.ways(role).items(), calls):
                    with self.subTest(owner=owner, role=role, at=place, call=call):
                        status, text = self.curl(way, *call)
                        self.assertEqual(403, status, text)
                        self.assertIn(f"the subscriber {name} belongs to", text)
                lines = self.connect(role)
                lines.send(f"sub {name} {options.replace('&', ' ')}")
                lines.expect("err", code="forbidden")
                for request in REQUESTS:
                    lines.send(request.format(seq=sequence))
                    lines.expect("err", code="nosub")
            own.send("stat")
            own.expect("ok", op="stat", unacked=1, parked=0, paused=False)
            self.assertEqual([], [line for line in own.lines if line["t"] == "err"])

    def test_a_role_and_the_operator_may_do_everything_with_the_roles_own_name(self):
        for role, other in itertools.permutations(ROLES, 2):
            poll = f"/v1/events?name=own-{role}&kinds=confirm-timeout&limit=1"
            for way in [*self.ways(role).values(), self.ways(OPERATOR)["a member"], self.ways(role)["a member"]]:
                self.assertEqual(204, self.curl(way, "GET", poll)[0])
                self.assertIn('"op":"stat"', self.curl(way, "POST", f"/v1/ack?name=own-{role}", "stat")[1])
            checked(leasehold(), "forget", f"own-{role}", "--api", self.fleet.url("m2"), *self.fleet.tls(role))
            self.assertEqual(204, self.curl(self.ways(other)["a member"], "GET", poll)[0], "a forgotten name is free")
            self.operate("DELETE", f"/v1/subscribers/own-{role}")

    def test_an_engine_is_not_a_janitor(self):
        for way in self.ways("engine").values():
            self.assertEqual(403, self.curl(way, "GET", "/v1/events?name=janitor-c@new&cache=c&limit=1")[0])
        root = self.space / "root"
        root.mkdir()
        for name in ([], ["--name", "cleaner"]):
            done = run(leasehold(), "janitor", "--events", self.fleet.events("engine"), "--cache", "c", "--root", root, *name)
            self.assertNotEqual(0, done.returncode)
            self.assertIn("the role engine may not", done.stderr)

    def state(self, key):
        status, text = self.operate("GET", f"/v1/caches/pins/entries/{key}")
        return json.loads(text)["state"] if status == 200 else None

    def test_no_role_evicts_a_pinned_entry_or_what_it_needs(self):
        protected = ["pinned", "needed", "needed-too"]
        for key, references in (("needed-too", []), ("needed", ["needed-too"]), ("pinned", ["needed"])):
            self.operate("PUT", f"/v1/caches/pins/entries/{key}", json.dumps({"refs": references}))
        self.operate("PUT", "/v1/caches/pins/pins/pinned")

        def report(send):
            """The last line shows that the others have been carried out."""
            self.operate("PUT", "/v1/caches/pins/entries/plain")
            send("".join(f"DELETE 204 - /{key}\n" for key in [*protected, "plain"]))
            wait_until(lambda: self.state("plain") == "evicting", "the eviction of what is not pinned")
            self.assertEqual(["live"] * 3, [self.state(key) for key in protected])

        for way in self.ways("runner").values():
            for key in protected:
                status, text = self.curl(way, "DELETE", f"/v1/caches/pins/entries/{key}")
                self.assertEqual(403, status, text)
            report(lambda lines, way=way: self.curl(way, "POST", "/v1/caches/pins/log", lines))
        report(self.log.write_text)
        report(self.report_as_janitor)
        done = run(leasehold(), "evict", "pinned", "--cache", "pins", "--api", f"unix:{self.fleet.folder}/runner/api.sock")
        self.assertEqual(77, done.returncode, done.stderr)
        self.acknowledge_as_gone()
        self.assertEqual(202, self.operate("DELETE", "/v1/caches/pins/entries/pinned")[0])

    def report_as_janitor(self, lines, role="runner", kind=b"\2", news=b"\2\0\0"):
        """A janitor's request is binary: its version, the kind `report`, and for each key that it was removed."""
        keys = [line.rpartition("/")[2].encode() for line in lines.splitlines()]
        body = self.space / "report"
        body.write_bytes(b"\1" + kind + b"".join(bytes([len(key)]) + key + news for key in keys))
        way = ["--unix-socket", self.fleet.events(role), "http://s"]
        self.assertEqual(200, self.curl(way, "POST", "/v1/folder?cache=pins", f"@{body}")[0])

    def acknowledge_as_gone(self):
        lines = self.connect("runner")
        lines.send("sub late cache=pins from=now")
        lines.expect("hello")
        self.operate("PUT", "/v1/caches/pins/entries/revived")
        self.operate("DELETE", "/v1/caches/pins/entries/revived")
        sequence = lines.expect("evict", key="revived")["seq"]
        self.operate("PUT", "/v1/caches/pins/entries/revived")
        self.operate("PUT", "/v1/caches/pins/pins/revived")
        lines.send(f"ack {sequence} gone")
        lines.expect("err", code="stale")
        self.assertEqual("live", self.state("revived"))

    def test_a_worker_evicts_nothing(self):
        self.operate("PUT", "/v1/caches/pins/entries/theirs")
        deletion = "DELETE 204 - /theirs\n"
        for way in self.ways("worker").values():
            self.assertEqual(403, self.curl(way, "DELETE", "/v1/caches/pins/entries/theirs")[0])
            self.assertEqual(200, self.curl(way, "POST", "/v1/caches/pins/log", deletion)[0])
        self.report_as_janitor(deletion, "worker")
        deleted_for_space = b"\6\1/"
        self.report_as_janitor(deletion, "worker", kind=deleted_for_space, news=b"")
        self.worker_log.write_text(f"{deletion}PUT 201 5 /own\n")
        wait_until(lambda: self.state("own") == "live", "the upload after the deletion")
        self.assertEqual("live", self.state("theirs"))

    def test_workers_cannot_use_each_others_subscribers(self):
        self.fleet.cluster("attach", "second", "--role", "worker")
        poll = "/v1/events?name=first-worker&kinds=confirm-timeout&limit=1"
        self.assertEqual(204, self.curl(self.ways("worker")["another sidecar"], "GET", poll)[0])
        for place in ("a member", "another sidecar"):
            self.assertEqual(403, self.curl(self.ways("second")[place], "GET", poll)[0])

    def test_a_worker_keeps_its_own_folder_small_and_leaves_the_entries(self):
        fleet = Fleet(Workspace(), ["own:ttl=1h,size=100KB"])
        self.addCleanup(fleet.space.close)
        root = fleet.space / "root"
        root.mkdir()
        fleet.start(*MEMBERS)
        fleet.attach("builder", "--role", "worker", "--cache", f"own:root={root}")
        for number in range(40):
            (root / f"blob{number}").write_bytes(bytes(8_000))
            wait_until(lambda number=number: fleet.call("builder", "GET", f"/v1/caches/own/entries/blob{number}")[0] == 200,
                       "the entry", interval=0.02)
        wait_until(lambda: len(list(root.glob("blob*"))) <= 12, "the limit", 60)
        self.assertEqual("live", fleet.call("builder", "GET", "/v1/caches/own/entries/blob0")[1]["state"])

    def test_an_engine_locks_through_each_way(self):
        for role, code in (("engine", 0), ("runner", 77), ("worker", 77)):
            for place in (["--endpoints", self.fleet.url("m1", port=0)], ["--api", self.fleet.url("m1")]):
                done = run(leasehold(), "lock", "deploy", *place, *self.fleet.tls(role), "--", "true")
                self.assertEqual(code, done.returncode, done.stderr)

    def test_an_engine_registers_services_with_the_command_and_every_role_finds_them(self):
        def places(role):
            return [["--endpoints", self.fleet.url("m1", port=0), *self.fleet.tls(role)],
                    ["--api", self.fleet.url("m1"), *self.fleet.tls(role)], ["--api", f"unix:{self.fleet.folder}/{role}/api.sock"]]

        watch = self.space.own(Background(self.space, "watch", [leasehold(), "service", "watch", "master", *places("runner")[0]]))
        for number, (own, reader) in enumerate(zip(places("engine"), places("runner"), strict=True)):
            address = f"10.0.0.{number}:80"
            register = [leasehold(), "service", "register", "--name", "master", "--address", address, "--metadata", "weight=2"]
            running = self.space.own(Background(self.space, f"register-{number}", [*register, "--ttl", "1m", *own]))
            wait_until(lambda: f"+ {address} {address} weight=2" in watch.text(), "the registration", log=running.log)
            for place in (reader, places(OPERATOR)[0]):
                self.assertEqual({"id": address, "address": address, "metadata": {"weight": "2"}},
                                 json.loads(checked(leasehold(), "service", "ls", "master", "--json", *place)))
            self.assertRegex(checked(leasehold(), "service", "ls", *reader), r"master +1")
            running.stop()
            self.assertEqual(0, running.process.returncode, running.text())
            wait_until(lambda: f"- {address}" in watch.text(), "the end of the registration", log=watch.log)
            self.assertEqual(77, run(*register, *reader).returncode)


if __name__ == "__main__":
    unittest.main()
