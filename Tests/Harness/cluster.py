"""Several members on one machine: starts them with etcd's flags and mutual TLS, adds and removes members, finds the leader."""

import json

from harness import Node, free_port, wait_until


class Member(Node):
    def __init__(self, space, pki, name, cluster, tls=True):
        super().__init__(space, pki, name, tls)
        self.cluster = cluster
        self.peer_port = free_port()
        self.state = "new"
        self.extra = []

    @property
    def peer_url(self):
        return f"{'https' if self.tls else 'http'}://127.0.0.1:{self.peer_port}"

    def peer_tls_flags(self):
        return [
            "--peer-cert-file", self.pki.certificate("node"), "--peer-key-file", self.pki.key("node"),
            "--peer-client-cert-auth", "--peer-trusted-ca-file", self.pki.authority]

    def command(self):
        flags = [
            "--listen-peer-urls", self.peer_url, "--initial-advertise-peer-urls", self.peer_url,
            "--initial-cluster", self.cluster.initial_cluster, "--initial-cluster-token", "test",
            "--initial-cluster-state", self.state]
        if self.tls:
            flags += self.peer_tls_flags()
        return [*super().command(), *flags, *self.extra]


class Cluster:
    def __init__(self, space, pki, size=3, tls=True, names=None, kind=Member):
        self.space, self.pki, self.tls, self.kind = space, pki, tls, kind
        self.members = {}
        for name in names or [f"m{number}" for number in range(size)]:
            self._make(name)
        self.initial_cluster = self._listing()

    def _make(self, name):
        self.members[name] = self.space.own(self.kind(self.space, self.pki, name, self, self.tls))
        return self.members[name]

    def _listing(self):
        return ",".join(f"{member.name}={member.peer_url}" for member in self.members.values())

    def start(self):
        for member in self.members.values():
            member.spawn()
        for member in self.members.values():
            member.wait_ready()
        return self

    def __getitem__(self, name):
        return self.members[name]

    def alive(self):
        return [member for member in self.members.values() if member.is_alive]

    def etcdctl(self, *arguments, **options):
        """Runs etcdctl on any running member."""
        return self.alive()[0].etcdctl(*arguments, **options)

    def leader(self, seconds=20):
        """The leader that all running members report."""

        def agreed():
            statuses = [member.status() for member in self.alive()]
            leaders = {status and status.get("leader", 0) for status in statuses}
            if len(leaders) != 1 or not all(leaders):
                return None
            leader = leaders.pop()
            return next((m for m, s in zip(self.alive(), statuses) if s["header"]["member_id"] == leader), None)

        return wait_until(agreed, "agreement on a leader", seconds, 0.1)

    def add(self, name, learner=False, peer_port=None):
        """Adds a member through a running one and starts it."""
        member = self._make(name)
        member.peer_port = peer_port or member.peer_port
        self._change("add", name, f"--peer-urls={member.peer_url}", *(["--learner"] if learner else []), done="already exists")
        self.initial_cluster = self._listing()
        member.state = "existing"
        member.spawn()
        return member

    def ids(self):
        """Member IDs by name, from the cluster's list."""
        listed = json.loads(self.etcdctl("member", "list", "-w", "json").stdout)["members"]
        return {member.get("name", ""): f"{member['ID']:x}" for member in listed}

    def remove(self, name):
        self._change("remove", self.ids()[name], done="member not found")
        return self.members.pop(name)

    def _change(self, *arguments, done):
        """Repeats a change of members that was refused because one of them was not heard for a moment, or that nobody answered.
        `done`: the error if the change was made although nobody had answered."""
        was_unanswered = False

        def is_done():
            nonlocal was_unanswered
            result = self.etcdctl("member", *arguments)
            if result.returncode == 0 or was_unanswered and done in result.stderr:
                return True
            is_unanswered = any(words in result.stderr for words in ("timed out", "deadline exceeded"))
            was_unanswered = was_unanswered or is_unanswered
            if not is_unanswered and "unhealthy cluster" not in result.stderr:
                raise AssertionError(f"member {' '.join(arguments)}: {result.stderr}")
            return False

        wait_until(is_done, f"member {' '.join(arguments)}")

    def hashes(self, revision):
        """The HashKV of every running member at one revision."""
        found = {}
        for member in self.alive():
            result = member.etcdctl("endpoint", "hashkv", "-w", "json", f"--rev={revision}")
            found[member.name] = json.loads(result.stdout)[0]["HashKV"]["hash"] if result.returncode == 0 else None
        return found
