"""Which node each kind of command asks in each set-up. `ChoiceTests` has all combinations."""

import json
import os
import signal
import unittest
from pathlib import Path

import test_store_choice
from harness import READY, leasehold, patient, run, wait_until

# A cell names the node that gets the command, or has "-" if the command fails or goes on waiting.
# An etcd that is starting has not opened its port, so it looks like one that has stopped.
TABLE = """
set-up                   | show    | janitor | snapshot | pipeline | service | lock
nothing                  | -       | -       | -        | -        | -       | -
folder                   | folder  | folder  | folder   | folder   | folder  | folder
folder starting          | folder  | folder  | folder   | folder   | folder  | folder
folder, package          | folder  | folder  | folder   | package  | package | package
folder starting, package | folder  | folder  | folder   | package  | package | package
folder, package, watch   | watch   | folder  | folder   | package  | package | package
folder stopped, package  | package | package | package  | package  | package | package
package                  | package | package | package  | package  | package | package
package starting         | package | package | package  | package  | package | package
package, watch starting  | watch   | package | package  | package  | package | package
package, etcd            | package | package | -        | package  | -       | -
package, etcd stopped    | package | package | package  | package  | package | package
folder, package stopped  | folder  | folder  | folder   | folder   | folder  | folder
package stopped          | -       | -       | -        | -        | -       | -
package stopped, watch   | watch   | -       | -        | -        | -       | -
watch                    | watch   | -       | -        | watch    | watch   | watch
folder stopped, watch    | watch   | -       | -        | -        | -       | -
watch stopped            | -       | -       | -        | -        | -       | -
folder stopped           | -       | -       | -        | -        | -       | -
folder stopped, port     | port    | -       | -        | port     | port    | -
etcd                     | -       | -       | etcd     | -        | etcd    | etcd
"""
SOCKETS = {"folder": "cluster/m1", "package": "/run/leasehold", "watch": "state/leasehold/blobs", "port": "port-data"}
# The TTL in days tells `show` which node has answered.
DAYS = {"folder": 1, "package": 2, "watch": 3, "port": 4}
FILES = {"folder": ["cluster"], "package": ["/etc/leasehold", "/run/leasehold"], "watch": ["state"], "port": [], "etcd": []}


def rows():
    head, *lines = ([cell.strip() for cell in line.split("|")] for line in TABLE.strip().splitlines())
    return [(line[0], dict(zip(head[1:], line[1:]))) for line in lines]


class Nodes(test_store_choice.Machine):
    """A machine on which each kind of node can be set up, started and stopped. All have a cache called blobs."""

    def setUp(self):
        super().setUp()
        self.running = {}

    def shell(self, script):
        done = run(*self.inside, "bash", "-ec", script)
        self.assertEqual(0, done.returncode, done.stderr)
        return done.stdout

    def hide_sockets(self, folder):
        """Moves them to the subfolder `later`. A link to nothing keeps the node from making each one again."""
        self.shell(f"cd {folder}; mkdir later; for one in *.sock; do ln $one later; ln -s nothing link; mv link $one; done")

    def typed(self, *words):
        return run(*self.inside, os.path.abspath(leasehold()), *words, environment=self.variables)

    def call(self, name, path, *flags):
        if name == "port":
            return run(*self.inside, "curl", "-s", *flags, f"127.0.0.1:7379{path}").stdout
        return run(*self.inside, "curl", "-s", "--unix-socket", f"{SOCKETS[name]}/api.sock", *flags, f"s{path}").stdout

    def launch(self, name):
        if name == "etcd":
            self.running[name] = self.start("--data-dir=throw-away", program="etcd")
            wait_until(lambda: run(*self.inside, "etcdctl", "put", "mark-of-etcd", "").returncode == 0, "etcd's start")
            return
        cache = f"--cache=blobs:ttl={DAYS[name]}d"
        if name == "watch":
            self.shell("mkdir -p blobs")
            words = ["watch", "blobs", "--yes", f"--ttl={DAYS[name]}d"]
        elif name == "folder":
            if not (self.space / "cluster").exists():
                self.finish(self.start("cluster", "init", "localhost", cache))
            words = ["node", "--config-file=cluster/m1/leasehold.yaml"]
        else:
            if name == "package":
                self.shell("mkdir -p /etc/leasehold /run/leasehold; touch /etc/leasehold/leasehold.yaml")
            folder = SOCKETS[name]
            api = "127.0.0.1:7379" if name == "port" else f"unix:{folder}/api.sock"
            store = "http://127.0.0.1:3379" if name == "port" else f"unix://{folder}/etcd.sock"
            words = ["node", f"--data-dir={name}-data", cache, f"--sidecar-api={api}", f"--sidecar-events={folder}/events.sock",
                     f"--listen-client-urls={store}", f"--advertise-client-urls={store}"]
        self.running[name] = self.await_text(self.start(*words), "watching /" if name == "watch" else READY)
        wait_until(lambda: self.call(name, f"/v1/pipelines/mark-of-{name}/cancel", "-fd", ""), f"the API of {name}")

    def stop(self, name):
        if name in self.running:
            self.running.pop(name).stop()


class Table(Nodes):
    def set_up(self, text):
        """Returns the socket folders of the nodes that are starting: their processes run, but their sockets are not there."""
        states = dict((part + " running").split()[:2] for part in text.split(", ") if part != "nothing")
        for name in FILES.keys() - states.keys():
            self.stop(name)
            self.shell(f"rm -rf {' '.join(FILES[name])}")
        for name, state in states.items():
            if name not in self.running:
                self.launch(name)
            if state == "stopped":
                self.stop(name)
        starting = [SOCKETS[name] for name, state in states.items() if state == "starting"]
        for folder in starting:
            self.hide_sockets(folder)
        return starting

    @staticmethod
    def is_settled(command):
        """Whether it has ended, or has said that it waits."""
        return command.process.poll() is not None or any(words in command.text() for words in ("trying again", "; again in"))

    @staticmethod
    def is_pausing(command):
        try:
            return any("nanosleep" in path.read_text() for path in Path(f"/proc/{command.process.pid}/task").glob("*/wchan"))
        except OSError:
            return False

    def reached(self, kind, command, token):
        """The node that shows the command's effect, or None."""
        paths = {"janitor": "/v1/subscribers", "pipeline": "/v1/pipelines", "service": "/v1/services", "lock": "/v1/locks"}
        for name in self.running:
            if kind == "show":
                found = f'"ttl":"{DAYS.get(name)}d"' in command.text()
            elif kind == "snapshot":
                found = (self.space / token).exists() and f"mark-of-{name}".encode() in (self.space / token).read_bytes()
            elif name == "etcd":
                found = token in self.shell("etcdctl get --prefix '' --keys-only")
            else:
                found = token in self.call(name, paths[kind])
            if found:
                return name
        return None

    def check(self, number, text, cells):
        starting = self.set_up(text)
        tokens = {kind: f"{kind}-{number:02}" for kind in cells}
        words = {
            "show": ["--json"], "janitor": ["--cache=blobs", "--exec=cat", "--name", tokens["janitor"]],
            "snapshot": ["save", tokens["snapshot"]], "pipeline": ["cancel", tokens["pipeline"]],
            "service": ["register", "--address=a:1", "--name", tokens["service"]], "lock": [tokens["lock"]]}
        if cells["snapshot"] == "-":
            words["snapshot"].append("--command-timeout=1s")
        commands = {kind: self.start(kind, *words[kind]) for kind in cells}
        for folder in starting:
            for kind in ("show", "snapshot"):
                wait_until(lambda: self.is_settled(commands[kind]) or self.is_pausing(commands[kind]), "the first look")
            self.shell(f"cd {folder}; mv later/* .; rmdir later")
        for kind, command in commands.items():
            wanted = cells[kind]
            if wanted == "-":
                wait_until(lambda: self.is_settled(command), f"the failure of {kind} with {text}", log=command.log)
            else:
                wait_until(lambda: self.reached(kind, command, tokens[kind]), f"{kind} with {text}", log=command.log)
            self.assertEqual(wanted, self.reached(kind, command, tokens[kind]) or "-", f"{kind} with {text}: {command.text()}")
            command.stop()

    def test_each_command_asks_the_node_of_the_table(self):
        for number, (text, cells) in enumerate(rows()):
            self.check(number, text, cells)


class Messages(Nodes):
    def test_set_changes_the_node_of_the_folder_and_names_it(self):
        self.launch("folder")
        self.assertEqual("", self.typed("hit", "a").stderr)
        self.launch("package")
        done = self.typed("set", "ttl=10s", "--cache=blobs", "--yes")
        self.assertRegex(done.stderr, r"\ANote: this uses the node in cluster/m1, and not the package's service.*\n\Z")
        self.assertRegex(done.stdout, "Recently used entries still stay for up to (1h|5[0-9]m)")
        self.assertIn('"ttl":"10s"', self.call("folder", "/v1/caches/blobs"))
        self.assertIn('"ttl":"2d"', self.call("package", "/v1/caches/blobs"))
        self.assertIn("uses the package's service", self.typed("lock", "l", "--", "true").stderr)
        self.variables["LEASEHOLD_API"] = "unix:/run/leasehold/api.sock"
        self.assertEqual("", self.typed("ls").stderr + self.typed("snapshot", "save", "b.db").stderr)
        self.assertIn(b"mark-of-package", (self.space / "b.db").read_bytes())

    def test_a_command_right_after_a_start_does_not_change_the_package(self):
        self.launch("package")
        (self.space / "files").mkdir()
        note = "and not .*the package's service"
        for words, said in ((["watch", "files", "--yes"], note), (["node", "--cache=c"], note),
                            (["node", "--cache=c", "--sidecar-api=127.0.0.1:7379"], "another store than the package's service")):
            server = self.start(*words)
            wait_until(lambda: b"nsenter" not in Path(f"/proc/{server.process.pid}/cmdline").read_bytes(), "the program's start")
            self.assertRegex(self.typed("set", "ttl=20d").stderr, said)
            self.assertIn('"ttl":"2d"', self.call("package", "/v1/caches/blobs"), words)
            server.stop()
        self.assertIn("your watch (stopped)", self.typed("ls").stderr)

    def test_commands_in_the_image_reach_its_node(self):
        self.shell("mount -t tmpfs own /var/lib; mkdir -p /var/lib/leasehold /run/leasehold")
        self.variables["LEASEHOLD_IMAGE"] = "1"
        self.start_node("--cache=blobs")
        self.start("janitor", "--cache=blobs", "--exec=cat")
        for words in (["hit", "a"], ["ls"], ["ls", "--subscribers"], ["why", "a"], ["lock", "l", "--", "true"]):
            done = self.typed(*words)
            self.assertEqual((0, ""), (done.returncode, done.stderr), words)
        wait_until(lambda: self.typed("doctor").returncode == 0, lambda: self.typed("doctor").stdout)
        self.assertNotIn("default.etcd", self.typed("doctor").stdout)

    def test_a_process_that_opens_no_socket_hides_no_node_for_good(self):
        self.launch("package")
        self.launch("folder")
        self.hide_sockets("cluster/m1")
        done = self.typed("show", "--json")
        self.assertIn('"ttl":"2d"', done.stdout, done.stderr)
        self.assertIn("this uses the package's service", done.stderr)
        self.assertIn("and not the node in cluster/m1 (still starting).", done.stderr)

    def test_nodes_that_no_rule_chooses_are_named(self):
        self.start_node("--data-dir=d", "--cache=c", *(f"--{kind}-client-urls=unix:///run/s" for kind in ("listen", "advertise")))
        self.assertIn("give --api unix:d/api.sock", self.typed("ls").stderr)
        self.launch("package")
        self.assertIn("and not the node in d.", self.typed("ls").stderr)
        self.variables["LEASEHOLD_API"] = "unix:d/api.sock"
        self.assertIn("cannot use LEASEHOLD_API", self.typed("snapshot", "save", "b.db").stderr)

    def test_a_node_in_a_container_with_the_same_path_is_not_found(self):
        self.launch("package")
        script = 'ip link set lo up; mount -t tmpfs own "$PWD"; cd "$PWD"; exec "$0" node --cache c'
        self.await_text(self.start("-mn", "sh", "-ec", script, os.path.abspath(leasehold()), program="unshare"), READY)
        self.assertEqual("", self.typed("ls").stderr)

    def test_a_member_that_hangs_gives_way(self):
        self.launch("package")
        self.finish(self.start("cluster", "init", *["localhost"] * 3, "--cache=c"))
        members = [self.start("node", f"--config-file=cluster/m{number}/leasehold.yaml") for number in (1, 2, 3)]
        for member in members:
            self.await_text(member, READY)
            self.addCleanup(member.signal, signal.SIGKILL)
        members[0].signal(signal.SIGSTOP)
        for words in (["show"], ["snapshot", "save", "b.db"]):
            self.assertRegex(self.finish(self.start(*words)), "uses the node in cluster/m[23]")
        for member in members:
            member.signal(signal.SIGSTOP)
        self.assertIn('"ttl":"2d"', self.typed("show", "--json", "--cache=blobs").stdout)

    def test_doctor_checks_all_nodes(self):
        def faults():
            done = self.typed("doctor", "--json")
            found = {finding.get("node") for finding in json.loads(done.stdout)["findings"] if finding["mark"] == "fault"}
            self.assertEqual((1 if found else 0, ""), (done.returncode, done.stderr))
            return found

        for name in ("watch", "folder", "package"):
            self.launch(name)
        # Their caches have no subscriber.
        wait_until(lambda: faults() == {"unix:cluster/m1/api.sock", "unix:/run/leasehold/api.sock"}, faults)
        self.assertRegex(self.typed("doctor").stdout, r"(?ms)\Ayour watch:$.*^the node in cluster/m1:$.*^the package's service")
        self.stop("folder")
        self.stop("package")
        self.assertEqual(set(), faults())
        self.assertIn("the node in cluster/m1 is not running", self.typed("doctor").stdout)
        wanted = "/etc/systemd/system/multi-user.target.wants"
        self.shell(f"mkdir -p /run/systemd/system {wanted}; touch {wanted}/leasehold-node.service")
        self.assertEqual({"unix:/run/leasehold/api.sock"}, faults())

    def test_the_printed_command_starts_a_stopped_node(self):
        self.launch("folder")
        self.stop("folder")
        start = "node --config-file cluster/m1/leasehold.yaml"
        for words in (["ls"], ["doctor"], ["snapshot", "save", "b.db", "--command-timeout=1s"]):
            done = self.typed(*words)
            self.assertEqual(69, done.returncode)
            self.assertIn(f"start it with `leasehold {start}`", done.stderr)
        lock = self.await_text(self.start("lock", "l", "--", "true"), start)
        self.await_text(self.start("janitor", "--cache=blobs", "--exec=cat"), start)
        self.start(*start.split())
        self.assertEqual(0, lock.process.wait(patient(30)))
        wait_until(lambda: "janitor-blobs" in self.call("folder", "/v1/subscribers"), "the janitor's subscription")

    def test_a_folder_that_is_only_called_sidecar_hides_no_watch(self):
        self.launch("watch")
        self.shell("mkdir sidecar; touch sidecar/main.go")
        self.assertIn("uses your watch", self.try_lock())

    def test_a_node_with_a_plain_port_and_a_socket_is_one_node(self):
        self.start_node("--cache=blobs", "--sidecar-api=127.0.0.1:7379,unix:default.etcd/api.sock")
        for words in (["ls"], ["lock", "l", "--", "true"], ["snapshot", "save", "b.db"], ["pipeline", "ls"]):
            done = self.typed(*words)
            self.assertEqual((0, ""), (done.returncode, done.stderr), words)


class Guesses(Nodes):
    def test_each_obvious_word_names_the_right_command(self):
        guesses = {
            "status": "doctor", "STATUS": "doctor", "version": "--version", "serve": "node", "server": "node", "run": "node",
            "list": "ls", "get": "show", "renew k": "hit", "delete k": "evict", "cancel p": "pipeline cancel",
            "approve c": "confirm approve", "init": "cluster init", "backup": "snapshot save",
            "--config f": "node --config-file", "ls --config=f": "node --config-file"}
        for guess, command in guesses.items():
            done = self.typed(*guess.split())
            self.assertEqual(64, done.returncode)
            self.assertIn(f"`leasehold {command}", done.stderr)
            self.assertNotIn("Did you mean", done.stderr)
        self.assertIn("'--config-file'", self.typed("node", "--config", "f").stderr)
        self.assertIn("give --endpoints", self.typed("snapshot", "save", "b.db", "--api", "a").stderr)

    def test_only_a_typo_gets_a_suggestion_by_spelling(self):
        for typo, meant in {"docter": "doctor", "sl": "ls", "snap": "snapshot", "ls --cahce c": "--cache"}.items():
            self.assertIn(f"Did you mean '{meant}'?", self.typed(*typo.split()).stderr)
        for word in ("git", "select", "logs", "edit", "ls --all"):
            self.assertNotIn("Did you mean", self.typed(*word.split()).stderr)

    def test_hit_and_show_explain_their_words_only_on_a_terminal(self):
        self.launch("folder")
        self.assertEqual("registered\nlive\n", self.typed("hit", "k", "k").stdout)
        wait_until(lambda: json.loads(self.typed("show", "--json").stdout)["counted"], "the count")

        def on_terminal(line):
            return self.shell(f"script -qec '{os.path.abspath(leasehold())} {line}' /dev/null </dev/null")

        self.assertEqual("live", json.loads(on_terminal("hit k --json"))["outcome"])
        rows = {"policy when-deaf +keep": "nothing expires", "counted +true": "all entries", "exact +false": "sizes are not known"}
        for row in rows:
            self.assertRegex(self.typed("show").stdout, f"(?m)^{row}$")
        for row, meaning in rows.items():
            self.assertRegex(on_terminal("show"), f"(?m)^{row}: .*{meaning}")
        self.assertIn("its lease is renewed", on_terminal("hit k"))

    def test_beside_a_cluster_folder_the_advice_restores_and_starts_its_member(self):
        def advised(*words, code):
            done = self.typed(*words)
            self.assertEqual(code, done.returncode, done.stderr)
            return done.stderr.partition("`leasehold ")[2].partition("`")[0].split()

        self.assertEqual(["node"], advised("start", code=64))
        self.launch("folder")
        self.finish(self.start("hit", "saved"))
        self.finish(self.start("snapshot", "save", "b.db"))
        self.stop("folder")
        self.assertEqual([], advised("snapshot", "restore", "b.db", "--data-dir=elsewhere", code=0))
        restore = advised("snapshot", "restore", "b.db", code=0)
        self.shell("test -d default.etcd/member; rm -r default.etcd cluster/m1/data")
        self.assertIn("--config-file", restore)
        self.assertEqual([], advised(*restore, code=0))
        self.await_text(self.start(*advised("start", code=64)), READY)
        wait_until(lambda: "saved" in self.typed("ls").stdout, "the restored entry")

    def test_a_node_leads_on(self):
        self.launch("folder")
        version = self.typed("--version").stdout.split()[1]
        self.assertRegex(
            self.running["folder"].text(), rf"(?s)Leasehold {version} .*api=https://127.0.0.1:7379 .*m1/api.sock .*m1/events.sock")
        for path in ("/hit", "/v1", "/v1/caches/blobs/renew/abc"):
            self.assertRegex(self.call("folder", path, "-d", ""), "/v1/caches/CACHE/hit/KEY.*/openapi.json")
        (self.space / "body").write_bytes(bytes(500_000))
        for flags in ([], ["--data-binary", "@body"]):
            self.assertIn("use https://", json.loads(self.call("port", "/health", *flags))["detail"])
        for command in ("lock", "elect"):
            self.await_text(self.start(command, "ls"), "called 'ls', and runs until Ctrl-C. To list locks")
        wait_until(lambda: '"ls"' in self.call("folder", "/v1/locks"), "the lock")


if __name__ == "__main__":
    unittest.main()
