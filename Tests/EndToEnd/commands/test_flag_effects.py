"""The externally visible effects of flags: the log's location, the accepted browsers and hosts, the destination of log lines,
the available metrics, the certificate that members present, the messages about rejected clients, and the detection of ports in
use."""

import http.client
import json
import re
import socket
import time
import unittest

from certificates import serial
from cluster import Cluster, Member
from gateway_client import GatewayClient, encoded
from harness import PKI, Etcd, Node, Workspace, free_port, leasehold, one_line, patient, run, spawn, tail, wait_until


class Case(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def node(self, *extra, name="n0", tls=False, pki=None):
        return self.space.own(Node(self.space, pki, name, tls=tls, extra=extra))


class TheLogsFolder(Case):
    def test_it_is_elsewhere_and_found_again(self):
        wal = self.space / "fast" / "wal"
        node = self.node("--wal-dir", wal)
        node.start()
        self.assertEqual(node.etcdctl("put", "a", "1").stdout, "OK\n")
        self.assertTrue(list(wal.glob("*.wal")))
        self.assertEqual((node.data / "member" / "wal").resolve(), wal.resolve())
        node.kill()
        for extra in (["--wal-dir", wal], []):
            node.extra = extra
            node.start()
            self.assertEqual(node.etcdctl("get", "a", "--print-value-only").stdout, "1\n")
            node.kill()
        done = run(leasehold(), "verify", "--data-dir", node.data)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        refused = run(leasehold(), "node", *map(str, node.client_flags()), "--wal-dir", self.space / "other", timeout=20)
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn(f"is in {wal.resolve()}, not in", one_line(refused.stderr.splitlines()[-1]))
        # As if its disk were not mounted: no new log may be created in its place.
        wal.rename(self.space / "away")
        gone = run(leasehold(), "node", *map(str, node.client_flags()), "--wal-dir", wal, timeout=20)
        self.assertNotEqual(gone.returncode, 0)
        self.assertFalse(wal.exists())
        (self.space / "away").rename(wal)
        node.start()
        self.assertEqual(node.etcdctl("get", "a", "--print-value-only").stdout, "1\n")


class Browsers(Case):
    """Compared with etcd: the same statuses and headers."""

    ORIGIN = "http://tool.example:80"
    REQUESTS = [
        ("GET", "/version", {}), ("GET", "/version", {"Host": "evil.example:2379"}), ("GET", "/version", {"Host": "FOO"}),
        ("GET", "/version", {"Host": "foo:99"}), ("GET", "/health", {"Origin": ORIGIN}),
        ("GET", "/health", {"Origin": "http://other.example:80"}), ("OPTIONS", "/v3/kv/range", {"Origin": ORIGIN}),
        ("OPTIONS", "/v3/kv/range", {"Origin": "http://other.example:80"}), ("OPTIONS", "/nowhere", {}),
        ("OPTIONS", "/version", {"Host": "evil.example"}), ("POST", "/v3/kv/range", {"Origin": ORIGIN}),
        ("POST", "/v3/kv/range", {"Host": "evil.example", "Origin": ORIGIN}),
        ("POST", "/v3/kv/put", {"Host": "evil.example"}),
    ]

    def answers(self, server):
        told = []
        for method, path, headers in self.REQUESTS:
            connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=patient(10))
            body = json.dumps({"key": encoded("k")}) if method == "POST" else None
            connection.request(method, path, body, headers)
            answer = connection.getresponse()
            answer.read()
            names = ("access-control-allow-origin", "access-control-allow-methods", "access-control-allow-headers")
            told.append((method, path, headers, answer.status, [answer.headers[name] for name in names]))
            connection.close()
        return told

    def test_hosts_and_origins_are_etcds(self):
        """Without `--cors`, a port refuses pages that etcd serves: see test_plain_node_in_browser."""
        for number, flags in enumerate((
            ["--cors", "*"], ["--cors", self.ORIGIN], ["--host-whitelist", "foo,127.0.0.1", "--cors", "*"],
            ["--cors", self.ORIGIN, "--host-whitelist", "foo,127.0.0.1"], ["--cors", "*", "--host-whitelist", "*"],
        )):
            etcd = Etcd(self.space, None, name=f"e{number}", tls=False, extra=flags)
            node = self.node(*flags, name=f"n{number}")
            with self.subTest(flags):
                told = [self.answers(self.space.own(server).start()) for server in (etcd, node)]
                self.assertEqual(*told)
            if "--host-whitelist" in flags[:1]:
                wait_until(lambda: "host=evil.example" in node.log.read_text(), "the line")
                self.assertEqual(node.etcdctl("get", "k").stdout, "", "what was refused was not done")
            etcd.stop()
            node.stop()

    def test_with_tls_any_host_is_served(self):
        pki = PKI(self.space / "pki")
        node = self.node("--host-whitelist", "foo", tls=True, pki=pki)
        node.start()
        status, _, _ = GatewayClient(node).request("GET", "/version", headers={"Host": "evil.example"})
        self.assertEqual(status, 200)


class LogLines(Case):
    def test_to_several_places_and_as_json(self):
        file = self.space / "node.log.json"
        file.write_text("kept\n")
        node = self.node("--log-outputs", f"stdout,{file}", "--log-format", "json", "--log-level", "debug")
        output, errors = self.space / "out", self.space / "err"
        with open(output, "wb") as stream:
            node.process = spawn(node.command(), errors, stdout=stream)
        node.wait_ready()
        wait_until(lambda: "ready to serve client requests" in file.read_text(), "readiness")
        # Truncate like logrotate's copytruncate.
        before = file.read_text()
        file.write_text("")
        node.stop()
        self.assertEqual(errors.read_text(), "")
        after = file.read_text()
        first, *lines = (before + after).splitlines()
        self.assertEqual(first, "kept")
        self.assertEqual([line for line in lines if line not in output.read_text().splitlines()], [])
        self.assertIn('"msg":"stopping"', after)
        for line in lines:
            fields = json.loads(line)
            self.assertEqual(list(fields)[:4], ["level", "ts", "logger", "msg"])
            self.assertIn(fields["level"], ("debug", "info", "warn", "error"))

    def test_a_file_that_cannot_be_opened_ends_the_start(self):
        data = self.space / "data"
        done = run(leasehold(), "node", "--data-dir", data, "--log-outputs", self.space / "none" / "x", timeout=20)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("--log-outputs: cannot open", one_line(done.stderr))
        self.assertFalse(data.exists())


class Metrics(Case):
    def test_histograms_of_calls_only_when_extensive_as_in_etcd(self):
        for extra, expected in (([], False), (["--metrics=basic"], False), (["--metrics=extensive"], True)):
            name = f"n{len(extra)}{expected}"
            etcd = Etcd(self.space, None, name=name, tls=False, extra=extra)
            for server in (etcd, self.node(*extra, name=name)):
                self.space.own(server).start()
                server.etcdctl("get", "k")
                text = server.get("/metrics")[1]
                self.assertEqual("grpc_server_handling_seconds_bucket" in text, expected, f"{server.program} {extra}")
                self.assertIn("\ngrpc_server_handled_total{", text)
                server.stop()

    def test_the_revision_of_users(self):
        node = self.node("--bcrypt-cost", "4")
        node.start()
        before = node.metrics()["etcd_debugging_auth_revision"]
        node.etcdctl("role", "add", "r")
        self.assertEqual(node.metrics()["etcd_debugging_auth_revision"], before + 1)

    def test_clients_by_the_version_that_they_state_as_in_etcd(self):
        counted = []
        for server in (Etcd(self.space, None, tls=False), self.node()):
            self.space.own(server).start()
            server.etcdctl("get", "k")
            GatewayClient(server).put("k")
            lines = [line for line in server.get("/metrics")[1].splitlines() if "client_requests_total{" in line]
            counted.append({(*sorted(re.findall(r'(\w+)="(.*?)"', line)), line.split()[-1]) for line in lines})
        self.assertEqual(*counted)
        self.assertEqual(len(counted[0]), 2)


class Divided(Node):
    """Serves HTTP on a separate port; `web` is the node as seen by clients of that port."""

    def __init__(self, space, pki, name):
        super().__init__(space, pki, name, tls=pki is not None)
        self.web = Node(space, pki, name, tls=self.tls)
        self.extra = ["--listen-client-http-urls", self.web.endpoint]

    def get(self, path, timeout=patient(10)):
        return self.web.get(path, timeout)


class PortsForHTTP(Case):
    def test_http_is_served_there_and_grpc_alone_on_the_others(self):
        """This flag exists since etcd 3.5."""
        for pki in (None, PKI(self.space / "pki")):
            node = self.space.own(Divided(self.space, pki, f"n{int(pki is None)}").start())
            self.assertEqual(node.etcdctl("put", "k", "v").stdout, "OK\n")
            for path in ("/health", "/version", "/metrics"):
                self.assertEqual(node.web.get(path)[0], 200)
                self.assertEqual(Node.get(node, path)[0], 404)
            self.assertEqual(GatewayClient(node.web).ask("/v3/kv/range", {"key": encoded("k")})["count"], "1")
            self.assertEqual(GatewayClient(node).request("POST", "/v3/kv/range", {"key": encoded("k")})[0], 404)
            self.assertNotEqual(node.web.etcdctl("get", "k", "--command-timeout=1s").returncode, 0)


class Refusals(Case):
    SECRET = "correct horse"

    def test_who_was_refused_what_and_no_secrets(self):
        node = self.node("--bcrypt-cost", "4")
        node.start()
        for command in (
            "user add root:r", "user add bob:{}", "role add root", "role add small", "user grant-role root root",
            "user grant-role bob small", "role grant-permission small readwrite allowed", "auth enable",
        ):
            words = [self.SECRET.join(("bob:", "")) if word == "bob:{}" else word for word in command.split()]
            done = node.etcdctl(*words)
            self.assertEqual(done.returncode, 0, done.stderr)
        bob = ["--user", f"bob:{self.SECRET}"]
        self.assertEqual(node.etcdctl(*bob, "put", "allowed", "hidden-value").stdout, "OK\n")
        before = len(node.log.read_text())
        gateway = GatewayClient(node)
        expected = []
        for method, user, reason, action in (
            ("KV/Put", "bob", "permission denied", lambda: node.etcdctl(*bob, "put", "forbidden", "hidden-value")),
            ("KV/Range", "bob", "permission denied", lambda: node.etcdctl(*bob, "get", "forbidden")),
            ("Auth/UserList", "bob", "permission denied", lambda: node.etcdctl(*bob, "user", "list")),
            ("Watch/Watch", "bob", "permission denied", lambda: node.etcdctl(*bob, "watch", "forbidden", timeout=20)),
            ("KV/Range", '""', "user name is empty", lambda: gateway.post("/v3/kv/range", {"key": encoded("allowed")})),
            ("KV/Range", '""', "invalid auth token",
             lambda: gateway.post("/v3/kv/range", {"key": encoded("allowed")}, {"Authorization": "stolen-token.1"})),
            ("Auth/Authenticate", "bob", "authentication failed, invalid user ID or password",
             lambda: gateway.post("/v3/auth/authenticate", {"name": "bob", "password": "wrong-password"})),
            ("Auth/Authenticate", r'"x\" user=\\"', "authentication failed, invalid user ID or password",
             lambda: gateway.post("/v3/auth/authenticate", {"name": 'x" user=\\', "password": "wrong-password"})),
            ("Auth/Authenticate", r'"x\u000ay"', "authentication failed, invalid user ID or password",
             lambda: gateway.post("/v3/auth/authenticate", {"name": "x\ny", "password": "wrong-password"})),
        ):
            action()
            expected.append(f'request refused method=/etcdserverpb.{method} reason="etcdserver: {reason}" user={user}')
        wait_until(lambda: node.log.read_text().count("request refused") >= len(expected), "the lines", 10)
        said = node.log.read_text()[before:]
        for line in expected:
            with self.subTest(line):
                self.assertIn(f" warning leasehold: {line}\n", said)
        for secret in (self.SECRET, "wrong-password", "hidden-value", "stolen-token"):
            self.assertNotIn(secret, node.log.read_text())


class TwoCertificates(Member):
    def peer_tls_flags(self):
        server, client = "peer-server", "peer-client"
        return [
            "--peer-cert-file", self.pki.certificate(server), "--peer-key-file", self.pki.key(server),
            "--peer-client-cert-file", self.pki.certificate(client), "--peer-client-key-file", self.pki.key(client),
            "--peer-client-cert-auth", "--peer-trusted-ca-file", self.pki.authority]


class OneCertificate(TwoCertificates):
    def peer_tls_flags(self):
        flags = super().peer_tls_flags()
        return flags[:4] + flags[8:]


class CertificatesOfDiallers(Case):
    def test_members_show_another_certificate_to_those_they_dial(self):
        """The port's certificate is valid only for servers, so members would reject it from a client."""
        pki = PKI(self.space / "pki")
        pki.make("issue", "--name", "peer-server", "--server", "--host", "127.0.0.1")
        pki.make("issue", "--name", "peer-client", "--client", "--host", "127.0.0.1")
        cluster = Cluster(self.space, pki, size=2, kind=TwoCertificates).start()
        cluster.leader()
        self.assertEqual(cluster.etcdctl("put", "a", "1").stdout, "OK\n")
        self.assertNotEqual(serial(pki.certificate("peer-server")), serial(pki.certificate("peer-client")))
        for member in cluster.members.values():
            member.stop()
        without = Cluster(self.space, pki, size=2, kind=OneCertificate, names=["w0", "w1"])
        for member in without.members.values():
            member.spawn()
        wait_until(
            lambda: all("client certificate refused" in tail(member.log, 100) for member in without.members.values()),
            "refusals")


class PortsInUse(Case):
    def test_a_port_in_use_is_found_before_the_state_is_touched(self):
        with socket.socket() as taken:
            taken.bind(("127.0.0.1", 0))
            taken.listen()
            port = taken.getsockname()[1]
            for flags in (
                ["--listen-client-urls", f"http://127.0.0.1:{port}"],
                ["--listen-client-urls", f"http://127.0.0.1:{free_port()}", "--listen-metrics-urls",
                 f"http://127.0.0.1:{port}"],
                ["--listen-client-urls", f"http://127.0.0.1:{free_port()}", "--listen-peer-urls",
                 f"http://127.0.0.1:{port}", "--initial-advertise-peer-urls", f"http://127.0.0.1:{port}"],
            ):
                data = self.space / "data"
                started = time.monotonic()
                done = run(leasehold(), "node", "--data-dir", data, *flags, timeout=20)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(f"cannot listen on 127.0.0.1:{port}: the address is already in use", done.stderr)
                self.assertFalse(data.exists(), "nothing is begun")
                self.assertLess(time.monotonic() - started, patient(10))


if __name__ == "__main__":
    unittest.main()
