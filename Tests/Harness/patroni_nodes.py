"""Debian's Patroni nodes, each with its own PostgreSQL, using the JSON gateway of Leasehold members over mutual TLS.

PostgreSQL refuses to run as root. In that case both run as the user `nobody`, in folders that this user can access."""

import contextlib
import http.client
import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

from gateway_client import GatewayClient, decoded, encoded
from harness import Background, Workspace, free_port, run, tail, wait_until

SCOPE = "batman"
# In seconds. Patroni requires loop_wait + 2 * retry_timeout <= ttl. It gives up the lead when the store or this machine stands
# still for retry_timeout.
TTL, LOOP_WAIT, RETRY_TIMEOUT = 19, 1, 9
USER = 65_534


def prefix():
    """The folder `usr` with Patroni and PostgreSQL."""
    return Path(shutil.which("patroni")).parents[1]


def programs():
    """The program folder of the newest PostgreSQL; None without one."""
    return max(prefix().glob("lib/postgresql/*/bin"), key=lambda path: int(path.parent.name), default=None)


def is_installed():
    return shutil.which("patroni") is not None and programs() is not None


def with_modules(program):
    """The command for a program of Patroni, whose modules Python does not find by itself."""
    return ["env", f"PYTHONPATH={prefix()}/lib/python3/dist-packages", program]


class OpenWorkspace(Workspace):
    """A folder that PostgreSQL's user can access, regardless of TMPDIR."""

    def __init__(self):
        if os.geteuid() != 0:
            super().__init__()
            return
        before, tempfile.tempdir = tempfile.tempdir, "/tmp"
        try:
            super().__init__()
        finally:
            tempfile.tempdir = before
        self.path.chmod(0o711)


def as_postgres(arguments):
    """The parent-death signal is cleared when the user changes, so it is set again."""
    if os.geteuid() != 0:
        return list(arguments)
    return ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "--pdeathsig", "KILL", *arguments]


class Guard:
    """Ends PostgreSQL servers, which survive when their Patroni is killed. Runs at the end, and also when this process is
    killed, because the guard reads from it."""

    def __init__(self, folder):
        script = 'read -r _; for f in "$0"/*/postmaster.pid; do read -r pid <"$f" && kill -KILL "$pid"; done'
        self.process = subprocess.Popen(
            ["sh", "-c", script, str(folder)], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL, start_new_session=True)

    def stop(self):
        self.process.stdin.close()
        self.process.wait()


class PatroniNode:
    """One Patroni and its PostgreSQL server, which may outlive it."""

    def __init__(self, group, name):
        self.group, self.name = group, name
        self.port, self.api_port = free_port(), free_port()
        self.data = group.folder / name
        self.configuration = group.folder / f"{name}.json"
        self.background = None
        # JSON is valid YAML.
        self.configuration.write_text(json.dumps(self.settings(), indent=1))

    def settings(self):
        parameters = {
            "unix_socket_directories": str(self.group.folder), "shared_buffers": "8MB", "fsync": "off",
            "max_connections": 20, "max_wal_senders": 4, "max_replication_slots": 4, "wal_keep_size": "64MB"}
        return {
            "scope": SCOPE, "name": self.name,
            "restapi": {"listen": f"127.0.0.1:{self.api_port}", "connect_address": f"127.0.0.1:{self.api_port}"},
            "etcd3": self.group.store_settings(),
            "bootstrap": {
                "dcs": {
                    "ttl": TTL, "loop_wait": LOOP_WAIT, "retry_timeout": RETRY_TIMEOUT,
                    "maximum_lag_on_failover": 1 << 26,
                    # A leader whose PostgreSQL has crashed releases the leadership at once.
                    "primary_start_timeout": 0,
                    "postgresql": {"use_pg_rewind": True, "use_slots": True}},
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "no-sync"],
                "pg_hba": ["local all all trust", "host all all 127.0.0.1/32 trust",
                    "host replication all 127.0.0.1/32 trust"]},
            "postgresql": {
                "listen": f"127.0.0.1:{self.port}", "connect_address": f"127.0.0.1:{self.port}",
                "data_dir": str(self.data), "bin_dir": str(programs()), "basebackup": {"checkpoint": "fast"},
                "pgpass": str(self.group.folder / f"{self.name}.pgpass"),
                "authentication": {
                    "superuser": {"username": "postgres", "password": "s"},
                    "replication": {"username": "replicator", "password": "r"},
                    "rewind": {"username": "rewinder", "password": "w"}},
                "parameters": parameters}}

    def start(self):
        arguments = as_postgres([*with_modules("patroni"), str(self.configuration)])
        self.background = Background(self.group.space, f"patroni-{self.name}", arguments, cwd=str(self.group.folder))
        return self

    @property
    def log(self):
        return self.background.log

    def kill(self):
        """Kills only Patroni, with SIGKILL."""
        self.background.process.kill()
        self.background.process.wait()

    def postmaster(self):
        return int((self.data / "postmaster.pid").read_text().split()[0])

    def kill_postgres(self):
        """Kills the PostgreSQL server with SIGKILL; its child processes notice and exit."""
        os.kill(self.postmaster(), signal.SIGKILL)

    def stop(self):
        """Stops Patroni like an operator, which also stops PostgreSQL."""
        self.background.process.terminate()
        self.background.process.wait(30)
        return self.background.process.returncode

    def close(self):
        if self.background:
            self.background.stop()

    # -- the node's state

    def ask(self, path):
        """Status and answer of Patroni's API; None when there is no answer."""
        connection = http.client.HTTPConnection("127.0.0.1", self.api_port, timeout=30)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.status, json.loads(answer.read() or b"{}")
        except (OSError, http.client.HTTPException, ValueError):
            return None, {}
        finally:
            connection.close()

    def is_primary(self):
        """Whether it holds the leader's key and its server accepts writes."""
        return self.ask("/primary")[0] == 200 and self.sql("select pg_is_in_recovery()") == "f"

    def is_replica(self):
        return self.ask("/replica")[0] == 200

    def role(self):
        """The role of its PostgreSQL server, regardless of the leader's key."""
        return self.ask("/patroni")[1].get("role")

    def sql(self, statement):
        """The output of psql; None when the server rejects the statement."""
        done = run(programs() / "psql", "-h", "127.0.0.1", "-p", self.port, "-U", "postgres", "-Atqc", statement, timeout=20)
        return done.stdout.strip() if done.returncode == 0 else None


class PatroniGroup:
    """Two nodes with Leasehold members; everything ends with `space`."""

    def __init__(self, space, members):
        self.space, self.members = space, members
        self.folder = space / "pg"
        self.folder.mkdir(mode=0o700)
        pki = members[0].pki
        for name in ("ca.crt", "operator.crt", "operator.key"):
            shutil.copy(pki.folder / name, self.folder)
        self.nodes = [PatroniNode(self, name) for name in ("a", "b")]
        if os.geteuid() == 0:
            for path in (self.folder, *self.folder.iterdir()):
                shutil.chown(path, USER, USER)
        space.own(Guard(self.folder))
        space.own(self)

    def store_settings(self):
        return {
            "protocol": "https", "hosts": [f"127.0.0.1:{member.port}" for member in self.members],
            "cacert": str(self.folder / "ca.crt"), "cert": str(self.folder / "operator.crt"),
            "key": str(self.folder / "operator.key")}

    def stop(self):
        for node in self.nodes:
            node.close()

    def start(self):
        for node in self.nodes:
            node.start()
        return self

    def other(self, node):
        return next(other for other in self.nodes if other is not node)

    # -- the store's data

    def _ask(self, path, body):
        """The answer of a member. During an election there is none."""
        answers = []

        def is_answered():
            with contextlib.suppress(OSError, http.client.HTTPException, ValueError):
                answers.append(GatewayClient(next(member for member in self.members if member.is_alive)).post(path, body))
            return answers and answers[-1][0] == 200

        wait_until(is_answered, lambda: f"an answer to {path} ({answers[-1:]})")
        return answers[-1][1]

    def _leader_record(self):
        found = self._ask("/v3/kv/range", {"key": encoded(f"/service/{SCOPE}/leader"), "serializable": True})
        return found["kvs"][0] if found.get("kvs") else None

    def leader_key(self):
        """The holder of the leader's key; None when there is none."""
        record = self._leader_record()
        return record and decoded(record["value"])

    def seconds_left(self):
        """The remaining TTL of the leader's key in whole seconds."""
        return int(self._ask("/v3/lease/timetolive", {"ID": self._leader_record()["lease"]}).get("TTL", 0))

    def primary(self):
        """The node that leads now; None while there is none."""
        leading = [node for node in self.nodes if node.is_primary()]
        return leading[0] if len(leading) == 1 else None

    def settled(self, seconds=180):
        """Waits until one node leads and the other follows it. Returns both, the leader first."""

        def look():
            primary = self.primary()
            if primary is None or not self.other(primary).is_replica():
                return None
            followers = primary.ask("/patroni")[1].get("replication", [])
            return primary if any(follower["state"] == "streaming" for follower in followers) else None

        primary = self.wait(look, "a leader with a replica that follows it", seconds)
        return primary, self.other(primary)

    def wait(self, condition, what, seconds):
        try:
            # A look starts psql, and has Patroni ask its server.
            return wait_until(condition, what, seconds, 0.25)
        except AssertionError as error:
            logs = "\n".join(f"-- {node.name}\n{tail(node.log, 12)}" for node in self.nodes if node.background)
            raise AssertionError(f"{error}\n{logs}") from None

    def taken_over(self, by, since, seconds):
        """Returns the seconds from `since` until `by` held the leader's key."""
        self.wait(lambda: self.leader_key() == by.name, f"{by.name}'s taking the lead", seconds)
        return time.monotonic() - since

    def patronictl(self, *arguments, until):
        """Asks again until it has an effect: Patroni refuses a request when a node does not answer within two seconds."""
        said = []

        def is_done():
            done = run(*with_modules("patronictl"), "-c", self.nodes[0].configuration, *arguments, timeout=60)
            said[:] = [done.stdout + done.stderr]
            return until()

        self.wait(is_done, lambda: f"the effect of patronictl {arguments} ({said[0]})", 60)
