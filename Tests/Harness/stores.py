"""The stores on which a sidecar can run, with one interface: the node in its own process, and Debian's etcd with one and with
three members. Each can lose its leader, change it, and be compacted."""

import contextlib
import json
import socket
import threading

from cluster import Cluster, Member
from harness import Etcd, Node, Sidecar, free_port, wait_until


class EtcdMember(Etcd):
    """One of several members, without TLS between them."""

    def __init__(self, space, pki, name, cluster, tls=True, extra=()):
        super().__init__(space, pki, name, tls, extra)
        self.cluster = cluster
        self.peer_port = free_port()

    @property
    def peer_url(self):
        return f"http://127.0.0.1:{self.peer_port}"

    def command(self):
        return [
            "etcd", *self.client_flags(), "--listen-peer-urls", self.peer_url, "--initial-advertise-peer-urls",
            self.peer_url, "--initial-cluster", self.cluster.initial_cluster, "--log-level", "error", *self.extra]


class Cutter:
    """A TCP relay whose connections can be cut. The sidecar uses its port instead of the member's."""

    def __init__(self, port):
        self.target = port
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.pairs = []
        self.is_fatal = None      # decides whether sent data is what `cut_within` waits for
        self.lock = threading.Lock()
        self.is_stopped = False
        self.acceptance = threading.Thread(target=self._accept, daemon=True)
        self.acceptance.start()

    def _accept(self):
        while not self.is_stopped:
            try:
                client, _ = self.listener.accept()
                server = socket.create_connection(("127.0.0.1", self.target), 5)
            except OSError:
                continue
            with self.lock:
                self.pairs.append((client, server))
            for source, sink in ((client, server), (server, client)):
                threading.Thread(target=self._relay, args=(source, sink, source is server), daemon=True).start()

    def _relay(self, source, sink, is_answer):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if is_answer and self._takes_half(data):
                    sink.sendall(data[:len(data) // 2])
                    self.cut()
                    break
                sink.sendall(data)
        for end in (source, sink):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def _takes_half(self, data):
        """Returns True once for each `cut_within`."""
        with self.lock:
            if self.is_fatal is None or not self.is_fatal(data):
                return False
            self.is_fatal = None
            return True

    def cut_within(self, is_fatal):
        """Forwards only the first half of the next piece from the member for which `is_fatal(bytes)` is true, then cuts every
        connection. `has_cut` reports when that has happened."""
        self.is_fatal = is_fatal

    @property
    def has_cut(self):
        return self.is_fatal is None

    def cut(self):
        """Cuts every connection, regardless of its state."""
        with self.lock:
            pairs, self.pairs = self.pairs, []
        for pair in pairs:
            for end in pair:
                with contextlib.suppress(OSError):
                    end.shutdown(socket.SHUT_RDWR)
        return len(pairs)

    def stop(self):
        """Shuts the listener down first: if a descriptor is closed while a thread accepts on it, the next relay may get the same
        number."""
        self.is_stopped = True
        self.listener.shutdown(socket.SHUT_RDWR)
        self.acceptance.join()
        self.listener.close()
        self.cut()


class Wall(Cutter):
    """A relay that can be closed (existing and new connections fail) or paused (bytes wait)."""

    def __init__(self, port):
        self.is_closed = False
        self.flows = threading.Event()
        self.flows.set()
        super().__init__(port)

    def close(self):
        self.is_closed = True
        self.cut()

    def silence(self):
        self.flows.clear()

    def heal(self):
        self.is_closed = False
        self.flows.set()

    def _relay(self, source, sink, is_answer):
        wall = self

        class Gate:
            def sendall(self, data):
                wall.flows.wait()
                if wall.is_closed:
                    raise OSError("closed")
                sink.sendall(data)

            def shutdown(self, how):
                sink.shutdown(how)

        if wall.is_closed:
            source.close()
        super()._relay(source, Gate(), is_answer)

    def stop(self):
        self.heal()
        super().stop()


class Store:
    """`sidecar(name)` creates a sidecar on this store; `members` are its processes, and `flags` are passed to each of them."""

    keeps_leases = False      # across changes of leader

    def __init__(self, space, pki, flags=()):
        self.space, self.pki, self.flags = space, pki, list(flags)
        self.members = []

    def sidecar(self, name, caches, extra=()):
        return self.space.own(Sidecar(self.space, self.pki, self.endpoints(), name, caches, extra))

    def endpoints(self):
        return [member.endpoint for member in self.members]

    def etcdctl(self, *arguments):
        result = next(member for member in self.members if member.is_alive).etcdctl(*arguments)
        if result.returncode != 0:
            raise AssertionError(f"etcdctl {' '.join(arguments)}: {result.stderr}")
        return result.stdout

    def compact(self):
        """Compacts everything before the current revision."""
        status = json.loads(self.etcdctl("endpoint", "status", "-w", "json"))
        self.etcdctl("compact", str(status[0]["Status"]["header"]["revision"]), "--physical")


class EmbeddedStore(Store):
    keeps_leases = True

    def sidecar(self, name, caches, extra=()):
        node = self.space.own(Node(self.space, self.pki, name, caches=caches, extra=[*self.flags, *extra]))
        self.members = [node]
        return node


class SingleEtcd(Store):
    """In cleartext without a `pki`."""

    def __init__(self, space, pki, flags=()):
        super().__init__(space, pki, flags)
        self.members = [space.own(Etcd(space, pki, tls=pki is not None, extra=self.flags)).start()]

    def lose_leader(self):
        """Kills the member with SIGKILL and restarts it. Its leases get their full TTL again."""
        self.members[0].kill()
        self.members[0].start()

    change_leader = lose_leader


class EtcdCluster(Store):
    def __init__(self, space, pki, flags=()):
        super().__init__(space, pki, flags)
        self.cluster = Cluster(
            space, pki, names=["e0", "e1", "e2"], kind=lambda *place: EtcdMember(*place, extra=self.flags)).start()
        self.members = list(self.cluster.members.values())
        self.cluster.leader()

    def lose_leader(self):
        leader = self.cluster.leader()
        leader.kill()
        self.cluster.leader()
        leader.start()

    def change_leader(self):
        leader = self.cluster.leader()
        other = next(member for member in self.members if member is not leader)
        target = self.cluster.ids()[other.name]

        def has_changed():
            # This fails if an election comes first; then the third member or the old leader may lead.
            leader.etcdctl("move-leader", target)
            return self.cluster.leader() is not leader
        wait_until(has_changed, "the change of leader")


class SingleLeasehold(Store):
    """A node without caches, with a separate `leasehold sidecar`, as on any etcd."""

    keeps_leases = True

    def __init__(self, space, pki, flags=()):
        super().__init__(space, pki, flags)
        self.members = [space.own(Node(space, pki, "l0", extra=self.flags)).start()]


class Host(Member):
    """A member of a cluster whose process has a sidecar, except for the last member."""

    def __init__(self, space, pki, name, cluster, tls=True, caches=(), extra=()):
        super().__init__(space, pki, name, cluster, tls)
        self.caches = [] if name == "m2" else list(caches)
        self.extra = list(extra)

    def start(self, seconds=30):
        return self if self.is_alive else super().start(seconds)


class HostingCluster(Store):
    """Three members of a Leasehold cluster, two of them with sidecars: if any one is killed, a quorum remains."""

    keeps_leases = True

    cluster = None

    def sidecar(self, name, caches):
        if self.cluster is None:
            self.cluster = Cluster(
                self.space, self.pki, 3, kind=lambda *place: Host(*place, caches=caches, extra=self.flags)).start()
            self.members = list(self.cluster.members.values())
        return self.cluster[name.replace("s", "m")]


STORES = {"embedded": EmbeddedStore, "etcd": SingleEtcd, "etcd3": EtcdCluster, "leasehold": SingleLeasehold}
