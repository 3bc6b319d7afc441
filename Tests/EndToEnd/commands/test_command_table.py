"""Each command that changes something tells its success from no match, a typo, a star and a closing slash."""

import json
import os
import re
import string
import unittest

import command_rows
import coordination_rows
from harness import Background, Node, SidecarPorts, Workspace, free_port, leasehold, patient, run, wait_until
from processes import run_to_end

READERS = {
    "advise", "check-config", "completions", "confirm ls", "doctor", "dry-run", "free-port", "help", "interface", "ls", "manual",
    "open", "pipeline ls", "pipeline show", "pki inspect", "scan", "service ls", "service watch", "show", "snapshot status", "top",
    "verify", "why"}
# They take settings, and nothing to match. See `Variables`.
SERVERS = {"node", "sidecar", "reapi", "ccache-storage"}
BLOB = "0123456789abcdef"


def leaves(command):
    for inner in command["subcommands"]:
        name = inner["commandName"]
        yield from [f"{name} {leaf}" for leaf in leaves(inner)] if inner.get("subcommands") else [name]


def ports():
    return ",".join(str(free_port()) for _ in range(3))


class Site(SidecarPorts):
    """A node from `cluster init`, and a second one without TLS."""

    def __init__(self, space):
        self.space = space
        self.api_path = space / "cluster/m1/api.sock"
        self.events_path = space / "cluster/m1/events.sock"
        for path in (f"files/{BLOB}", "mixed/secret", "mixed/other", f"stale/{BLOB}", f"watched/{BLOB}", f"trashed/{BLOB}"):
            (space / path).parent.mkdir(exist_ok=True)
            (space / path).write_text("blob")
        (space / "empty").mkdir()
        caches = ["blobs", "idle", f"trashed:root={space}/trashed"]
        other = self.other = space.own(Node(space, None, tls=False, caches=caches).start())
        self.values = {
            "OTHER": f"unix:{other.api_path}", "ETCD": f"--endpoints={other.endpoint}", "EVENTS": self.events_path,
            "PORTS": ports()}
        self.environment = os.environ | {
            "XDG_STATE_HOME": str(space / "state"), "LEASEHOLD_API": f"unix:{self.api_path}", "LEASEHOLD_CACHE": "blobs"}
        self.check(f"cluster init 127.0.0.1 --cache blobs --cache idle --ports {ports()}")
        node = self.start("node --config-file cluster/m1/leasehold.yaml")
        wait_until(self.serves, "the node", log=node.log)

    def words(self, line):
        return [leasehold(), *string.Template(line).substitute(self.values).split()]

    def start(self, line):
        return self.space.own(Background(self.space, line.split()[0], self.words(line), cwd=self.space.path, env=self.environment))

    def type(self, line):
        done = run_to_end(
            self.words(line), input="", capture_output=True, text=True, cwd=self.space.path, env=self.environment,
            timeout=patient(60))
        return done.returncode, done.stdout + done.stderr

    def check(self, line):
        code, said = self.type(line)
        assert code == 0, said

    def outcome(self, row, case):
        line = row.line.format(case.typed)
        if case.code is not command_rows.RUNS:
            return self.type(line)
        server = self.start(line)
        wait_until(lambda: re.search(case.says, server.text()), line, log=server.log)
        result = server.process.poll(), server.text()
        server.stop()
        return result


class Table(unittest.TestCase):
    def site(self):
        space = Workspace()
        self.addCleanup(space.close)
        return Site(space)

    def check(self, site, rows):
        for row in rows:
            slips = [case for case in (row.nothing, row.typo, row.star, row.slash) if case]
            for case in [*slips, row.success]:
                with self.subTest(row.line.format(case.typed)):
                    code, said = site.outcome(row, case)
                    self.assertEqual(case.code, code, said)
                    self.assertRegex(said, case.says)
                    if case is row.success:
                        self.assertNotRegex(said, "|".join(["Warning:", "Error:", *(slip.says for slip in slips)]))

    def test_each_command_has_a_row_unless_it_only_reads_or_serves(self):
        commands = set(leaves(json.loads(run(leasehold(), "--experimental-dump-help").stdout)["command"]))
        lines = [row.line for row in command_rows.ROWS + coordination_rows.ROWS]
        self.assertEqual(READERS | SERVERS, {name for name in commands if not any(line.startswith(f"{name} ") for line in lines)})

    def test_caches_folders_and_administration(self):
        site = self.site()
        site.check("hit release/4.2/a release/4.2/b release/4.3/a sdk/a")
        subscriber = site.subscribe("mine", cache="blobs")
        subscriber.expect("hello")
        subscriber.close()
        wait_until(lambda: site.other.entry("trashed", BLOB), "the adoption")
        site.check(f"evict --api $OTHER --cache trashed {BLOB}")
        wait_until(lambda: not site.other.entry("trashed", BLOB), "the deletion")
        self.check(site, command_rows.ROWS)

    def test_an_empty_name_a_key_with_a_star_and_a_folder(self):
        site = self.site()
        self.assertEqual(3, run(leasehold(), "pipeline", "cancel", "", environment=site.environment).returncode)
        site.check("hit u/a u/*")
        self.assertIn("only that entry is evicted", site.type("evict u/*")[1])
        self.assertEqual("live", site.entry("blobs", "u/a")["state"])
        (site.space / "trashed/ab").mkdir()
        wait_until(lambda: site.other.entry("trashed", BLOB), "the adoption")
        self.assertIn("write 'ab/*'", site.type("why --api $OTHER --cache trashed ab")[1])

    def test_ci_engine(self):
        site = self.site()
        for name, fields in (("deploy", {}), ("revert", {}), ("merge", {"pipeline": "login"})):
            self.assertEqual(201, site.call("PUT", f"/v1/confirmations/{name}", {"timeout": "1h", **fields})[0])
        self.check(site, coordination_rows.ROWS)


class Variables(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def remedies(self, names, *arguments):
        done = run(leasehold(), *arguments, environment={f"LEASEHOLD_{name}": "1" for name in names})
        found = re.findall(r"variable LEASEHOLD_(\w+): (.*)", done.stdout + done.stderr)
        return {name: remedy for name, remedy in found if name in names}

    def test_a_node_names_the_right_variable(self):
        right = {
            "LOG_FORMAT": "write ETCD_LOG_FORMAT", "DATA_DIR": "write ETCD_DATA_DIR", "CAHCE": "write LEASEHOLD_CACHE",
            "LISTEN_METRICS_URLS": "write ETCD_LISTEN_METRICS_URLS", "EVENTS": "write LEASEHOLD_SIDECAR_EVENTS",
            "TTL": "ttl is a setting of a cache, as in LEASEHOLD_CACHE=NAME:ttl=VALUE",
            "WEB_PORT": "it has no effect, and --help lists the settings"}
        quiet = ["API", "IMAGE", "LOCK", "KEY", "FENCING_TOKEN", "PIPELINE", "SERVICE_HOST", "PORT", "PEERS_PORT_2380_TCP"]
        self.assertEqual(right, self.remedies([*right, *quiet], "check-config", "node"))
        node = self.space.own(Node(self.space, None, tls=False))
        node.environment = {"LEASEHOLD_LOG_FORMAT": "json"}
        self.assertIn("LEASEHOLD_LOG_FORMAT: write ETCD_LOG_FORMAT", node.start().current_log())

    def test_the_remedy_is_one_that_this_server_reads(self):
        file, absent = self.space / "node.yaml", self.space / "absent"
        file.write_text("name: n\n")
        for arguments, remedy in (
                (["check-config", file], f"log-format into {file}"), (["check-config", "sidecar"], "the flag --log-format"),
                (["watch", absent], "as flags"), (["janitor", "--cache", "c", "--root", absent, "--events", absent], "as flags")):
            self.assertIn(remedy, self.remedies(["LOG_FORMAT"], *arguments)["LOG_FORMAT"])


if __name__ == "__main__":
    unittest.main()
