"""Settings and files in the forms that etcd's users have: Debian's etcd and a node start with the same ones, or exit with a
reason that protects data."""

import unittest

from cluster import Cluster
from gateway_client import GatewayClient, encoded
from harness import PKI, Etcd, Node, Workspace, free_port, leasehold, run, wait_until
from test_flags import Launched

# Keys in the sample files of etcd 3.3, 3.4 and later versions, in addition to those of 3.5.
OLDER_KEYS = """
debug: false
log-package-levels:
log-output: [default]
client-transport-security:
  ca-file:
  cert-file:
  auto-tls: false
peer-transport-security:
  ca-file:
  peer-client-cert-auth: false
  trusted-ca-file:
  allowed-cn:
"""
# YAML's notations for numbers and booleans. Helm writes every number from a million on with an exponent.
SCALARS = """
quota-backend-bytes: 8.589934592e+09
snapshot-count: 1e+06
max-request-bytes: 1_572_864
pre-vote: yes
strict-reconfig-check: off
grpc-keepalive-timeout: 2e+10
cors: ~
"""
# Keys of etcd 3.6 and later, which the control ignores.
NEWER_KEYS = """
feature-gates: InitialCorruptCheck=true,StopGRPCServiceOnDefrag=false
listen-curve-preferences: [X25519]
log-rotation-config-json: '{"maxsize": 100}'
socket-options: {reuse-port: false, reuse-address: false}
discovery-config: {client: {endpoints: [], secure: {insecure-transport: true}}, token: ''}
"""
FINDERS = [
    ("--discovery-srv=example.com", None), ("--discovery=https://discovery.example/token", None), ("--proxy=on", None),
    ("--discovery-endpoints=http://discovery.example:2379", None), (None, "ETCD_DISCOVERY_SRV"),
]


class Forms(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def start(self, program, flags, **environment):
        """Starts a server of this program with all the URLs that it needs, except those in the flags."""
        ports = {"CLIENT": free_port(), "PEER": free_port(), "OTHER": free_port()}

        def filled(text):
            for name, port in ports.items():
                text = text.replace(name, f"127.0.0.1:{port}")
            return text

        client = ports["CLIENT"]
        data = self.space / f"data{client}"
        server = Launched(self.space, [*program, "--data-dir", data, *map(filled, flags)], client)
        server.environment = {name: filled(value) for name, value in environment.items()}
        self.space.own(server.start())
        return server

    def on_both(self, flags, **environment):
        return [self.start(program, flags, **environment) for program in (["etcd"], [leasehold(), "node"])]

    def test_lists(self):
        peers = ["--listen-peer-urls=http://PEER", "--initial-advertise-peer-urls", "http://PEER "]
        clients = ["--advertise-client-urls=http://CLIENT"]
        for flags, environment in [
            (["--listen-client-urls=http://CLIENT, http://OTHER", "--initial-cluster=default=http://PEER,"], {}),
            (["--listen-client-urls=HTTP://CLIENT,http://CLIENT", "--initial-cluster=,default=http://PEER"], {}),
            (["--initial-cluster=default=http://PEER "], {"ETCD_LISTEN_CLIENT_URLS": "http://CLIENT\r"}),
            (["--listen-client-urls=http://127.0.0.1:1", "--listen-client-urls=http://CLIENT",
              "--initial-cluster=default=http://PEER"], {}),
        ]:
            with self.subTest(flags=flags, **environment):
                for server in self.on_both([*peers, *clients, *flags], **environment):
                    self.assertEqual(server.etcdctl("put", "k", "v").stdout, "OK\n", server.line[0])
                    server.stop()

    def from_file(self, program, content):
        client, peer = free_port(), free_port()
        file = self.space / f"{client}.yaml"
        file.write_text(
            f"data-dir: {self.space}/data{client}\nlisten-client-urls: http://127.0.0.1:{client}\n"
            f"advertise-client-urls: http://127.0.0.1:{client}\nlisten-peer-urls: http://127.0.0.1:{peer}\n"
            f"initial-advertise-peer-urls: http://127.0.0.1:{peer}\ninitial-cluster: default=http://127.0.0.1:{peer}\n"
            + content)
        return self.space.own(Launched(self.space, [*program, "--config-file", file], client).start())

    def test_files(self):
        for content in (SCALARS, OLDER_KEYS, NEWER_KEYS):
            for program in (["etcd"], [leasehold(), "node"]):
                with self.subTest(content, program=program[0]):
                    server = self.from_file(program, content)
                    if content == SCALARS:
                        self.assertEqual(server.metrics()["etcd_server_quota_backend_bytes"], 8_589_934_592)
                    server.stop()

    def test_a_member_that_is_to_find_others_begins_nothing(self):
        for flag, variable in FINDERS:
            with self.subTest(flag or variable):
                data = self.space / "lost"
                done = run(
                    leasehold(), "node", "--data-dir", data, *([flag] if flag else []),
                    environment={variable: "example.com"} if variable else None, timeout=20)
                self.assertNotEqual(done.returncode, 0)
                self.assertRegex(done.stderr, r"Error: --.* this member would form a cluster by itself: .*\n\Z")
                self.assertFalse(data.exists())

    def test_a_member_that_has_data_goes_on(self):
        node = self.space.own(Node(self.space, None, "default", tls=False)).start()
        self.assertEqual(node.etcdctl("put", "k", "v").stdout, "OK\n")
        node.stop()
        node.extra = ["--discovery-srv=example.com"]
        node.start()
        self.assertIn("k\nv\n", node.etcdctl("get", "k").stdout)
        self.assertIn("--discovery-srv has no effect", node.log.read_text())


class Bytes(unittest.TestCase):
    """JSON as written by encoders of several languages."""

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.clients = [
            GatewayClient(self.space.own(server(self.space, None, tls=False)).start()) for server in (Etcd, Node)]

    def stored(self, client, body):
        """Everything stored after a put with this body, or the status of the error."""
        status = client.request("POST", "/v3/kv/put", body)[0]
        everything = {"key": "AA==", "range_end": "AA=="}
        found = client.ask("/v3/kv/range", everything).get("kvs", [])
        client.ask("/v3/kv/deleterange", everything)
        return [(record["key"], record.get("value")) for record in found] if status == 200 else status

    def test_bytes_are_read_as_etcd_reads_them(self):
        for body in [
            r'{"key":"YQ\u003d\u003d","value":"MQ=="}', r'{"key":"Zm9v","value":"\u002B\/8="}',
            r'{"key":"Zm9v\n","value":"YmFy\r\n"}', r'{"\u006bey":"\u0059Q=="}', '{"key":[102,111,111],"value":[]}',
            '{"key":"foo","value":"bar"}', '{"key":"hello world"}', '{"key":"YQ== "}', '{"key":"YQ="}', '{"key":"YR=="}',
            '{"key":[256]}', '{"key":"YQ==","value":12}', '{"key":"YQ==","other":{"key":"!"}}',
        ]:
            with self.subTest(body):
                etcd, node = (self.stored(client, body) for client in self.clients)
                self.assertEqual(node, etcd)

    def test_what_only_later_releases_take(self):
        """base64 for URLs and without padding: accepted if each bit that was sent belongs to a byte."""
        _, node = self.clients
        self.assertEqual(self.stored(node, '{"key":"_-8=","value":"YQ"}'), [("/+8=", "YQ==")])
        self.assertEqual(self.stored(node, '{"key":"_-8=","value":"YR"}'), 400)

    def test_watches_and_sockets_read_them_too(self):
        _, node = self.clients
        node.put("a=")
        stream = node.stream("/v3/watch", r'{"create_request":{"key":"YT0\u003d","start_revision":"1"}}')
        self.addCleanup(stream.close)
        socket = node.socket("/v3/watch")
        self.addCleanup(socket.close)
        socket.send(r'{"create_request":{"key":"YT0\u003d","start_revision":"1"}}')
        for watch in (stream, socket):
            self.assertTrue(watch.next()["result"]["created"])
            self.assertEqual(watch.next()["result"]["events"][0]["kv"]["key"], encoded("a="))


class Certificates(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.pki = PKI(self.space / "pki")

    def cluster(self, names, *flags):
        cluster = Cluster(self.space, self.pki, names=names)
        for member in cluster.members.values():
            member.extra = list(flags)
        return cluster

    def test_one_of_several_names_of_members_will_do(self):
        for names, flag in [
            (("a", "b"), "--peer-cert-allowed-cn=other,node"),
            (("c", "d"), "--peer-cert-allowed-hostname=other.example, localhost"),
        ]:
            with self.subTest(flag):
                cluster = self.cluster(names, flag).start()
                self.assertEqual(cluster.etcdctl("put", "k", "v").stdout, "OK\n")

    def test_other_members_are_refused(self):
        first, second = self.cluster(("a", "b"), "--peer-cert-allowed-cn=other,another").members.values()
        for member in (first, second):
            member.spawn()
        wait_until(lambda: "of node is valid, but a member's common name must be" in first.log.read_text(), "the refusal")

    def test_a_trusted_certificate_is_an_authority(self):
        trusted = self.space / "trusted.pem"
        done = run("openssl", "x509", "-trustout", "-in", self.pki.authority, "-out", trusted)
        self.assertIn("BEGIN TRUSTED CERTIFICATE", trusted.read_text(), done.stderr)
        for server in (Etcd, Node):
            started = self.space.own(server(self.space, self.pki, extra=["--trusted-ca-file", trusted])).start()
            self.assertEqual(started.etcdctl("put", "k", "v").stdout, "OK\n", started.program)


class Neighbours(unittest.TestCase):
    def test_what_dashboards_and_proxies_ask_for(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, tls=False)).start()
        status, _, text = GatewayClient(node).request("GET", f"http://127.0.0.1:{node.port}/version")
        self.assertEqual((status, "etcdserver" in text), (200, True))
        before = node.metrics()
        for name in ("heartbeat_send_failures_total", "read_indexes_failed_total", "health_failures"):
            self.assertIn(f"etcd_server_{name}", before)
        wait_until(lambda: node.get("/health")[0] == 200, "health")
        self.assertGreater(node.metrics()["etcd_server_health_success"], before["etcd_server_health_success"])


if __name__ == "__main__":
    unittest.main()
