"""Access to the sidecar's API: modes of sockets, bearer tokens, client certificates, and early rejections."""

import contextlib
import http.client
import os
import secrets
import socket
import ssl
import stat
import time
import unittest

from harness import PKI, Node, Workspace, free_port, leasehold, one_line, run, tail, wait_until


class Access(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.pki = PKI(self.space / "pki")
        self.port = free_port()
        self.token = secrets.token_hex(32)
        self.tokens = self.space / "tokens"
        self.tokens.write_text(f"# who builds\n{self.token}  the farm\n")

    def start(self, *flags, api=None, limits=None):
        """Starts a node whose API is on TCP. The harness cannot wait for it, because it uses the Unix socket."""
        node = Node(self.space, self.pki)
        node.extra = ["--cache", "c:ttl=1h", "--sidecar-api", api or f"127.0.0.1:{self.port}", "--sidecar-events",
                      node.events_path, *flags]
        if limits:
            node.limits = limits
        self.space.own(node.start())
        wait_until(self.listens if api is None else node.events_path.exists, "the sidecar")
        return node

    def listens(self):
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", self.port), 10):
            return True

    def tls(self):
        return ["--sidecar-cert-file", self.pki.certificate("node"), "--sidecar-key-file", self.pki.key("node")]

    def ask(self, path="/v1/caches/c", token=None, context=None, method="GET"):
        connection = (
            http.client.HTTPSConnection("127.0.0.1", self.port, timeout=100, context=context) if context
            else http.client.HTTPConnection("127.0.0.1", self.port, timeout=100))
        with contextlib.closing(connection):
            connection.request(method, path, headers={"authorization": f"Bearer {token}"} if token else {})
            answer = connection.getresponse()
            self.challenge = answer.headers.get("www-authenticate")
            return answer.status, answer.read().decode()

    def type(self, *arguments):
        return run(leasehold(), *arguments, "--cache", "c")

    def test_bearer_tokens(self):
        node = self.start("--sidecar-token-file", self.tokens)
        self.assertEqual(self.ask()[0], 401)
        self.assertEqual(self.challenge, "Bearer")
        self.assertEqual(self.ask(token=self.token[:-1])[0], 401)
        self.assertEqual(self.ask(token=self.token)[0], 200)
        for path in ("/metrics", "/v1/status", "/v1/events?name=x&limit=1&wait=1ms", "/v1/subscribers"):
            self.assertEqual(self.ask(path)[0], 401, path)
        self.assertEqual(self.ask("/v1/caches/c/hit/k", method="POST")[0], 401)
        self.assertEqual(self.ask("/health")[0], 200)
        at = ["--api", f"127.0.0.1:{self.port}"]
        refused = self.type("hit", "k", *at)
        self.assertEqual((refused.returncode, refused.stdout), (77, ""))
        self.assertIn("bearer token", one_line(refused.stderr))
        self.assertEqual(self.type("hit", "k", *at, "--token-file", self.tokens).stdout, "registered\n")

        # Replaces the token at run time; an invalid file changes nothing.
        fresh = secrets.token_hex(32)
        self.tokens.write_text(f"{fresh}\n")
        wait_until(lambda: self.ask(token=fresh)[0] == 200, "the new token's force")
        self.assertEqual(self.ask(token=self.token)[0], 401)
        self.tokens.write_text("short\n")
        wait_until(lambda: "cannot be used" in node.log.read_text(), "the complaint")
        self.assertEqual(self.ask(token=fresh)[0], 200)
        log = node.log.read_text()
        for secret in (self.token, fresh, "short"):
            self.assertNotIn(secret, log, tail(node.log))

    def test_client_certificates(self):
        self.start(*self.tls(), "--sidecar-trusted-ca-file", self.pki.authority)
        self.assertEqual(self.ask(context=self.pki.client_context())[0], 200)
        with self.assertRaises((ssl.SSLError, OSError, http.client.HTTPException)):
            self.ask(context=self.pki.client_context(None))
        at = ["--api", f"https://127.0.0.1:{self.port}", "--cacert", self.pki.authority]
        own = ["--cert", self.pki.certificate("operator"), "--key", self.pki.key("operator")]
        self.assertEqual(self.type("hit", "k", *at, *own).stdout, "registered\n")
        self.assertEqual(self.type("hit", "k", *at).returncode, 69)
        # A server that the client does not trust receives no request.
        other = PKI(self.space / "other")
        stranger = self.type("hit", "k", "--api", f"https://127.0.0.1:{self.port}", "--cacert", other.authority, *own)
        self.assertEqual(stranger.returncode, 69, stranger.stderr)

    def test_certificates_or_tokens(self):
        self.start(*self.tls(), "--sidecar-trusted-ca-file", self.pki.authority, "--sidecar-token-file", self.tokens)
        bare = self.pki.client_context(None)
        self.assertEqual(self.ask(context=self.pki.client_context())[0], 200)
        self.assertEqual(self.ask(context=bare)[0], 401)
        self.assertEqual(self.ask(context=bare, token=self.token)[0], 200)
        answer = self.type("show", "--json", "--api", f"https://127.0.0.1:{self.port}", "--cacert", self.pki.authority,
                           "--token-file", self.tokens)
        self.assertIn('"ttl":"1h"', answer.stdout)

    def test_what_is_refused_at_start(self):
        def refusal(*flags):
            node = Node(self.space, self.pki, name="refused")
            result = run(*node.command(), "--cache", "c", *flags)
            self.assertNotEqual(result.returncode, 0)
            return one_line(result.stderr)

        everywhere = ["--sidecar-api", f"0.0.0.0:{self.port}"]
        self.assertIn("needs TLS", refusal(*everywhere))
        self.assertIn("needs TLS", refusal(*everywhere, "--sidecar-token-file", self.tokens))
        self.assertIn("so clients must prove who they are", refusal(*everywhere, *self.tls()))
        self.tokens.write_text("hunter2\n")
        short = refusal(*everywhere, *self.tls(), "--sidecar-token-file", self.tokens)
        self.assertIn("line 1", short)
        self.assertNotIn("hunter2", short)
        self.assertIn("cannot read the token file", refusal("--sidecar-token-file", "/nowhere", "--sidecar-api", "127.0.0.1:1"))
        self.assertIn("is none of auto", refusal("--sidecar-format", "apache"))
        self.assertIn("no --cache is called 'd'", refusal("--sidecar-format", "d=squid"))

    def test_modes_of_sockets(self):
        api = self.space / "api.sock"
        node = self.start("--sidecar-syslog", self.space / "hits.sock", api=f"unix:{api}")
        for path in (api, node.events_path, self.space / "hits.sock"):
            wait_until(lambda: path.exists() and stat.S_IMODE(os.stat(path).st_mode) == 0o660, f"{path} with its mode")
        node.stop()
        node.extra += ["--sidecar-socket-mode", "0600"]
        node.start()
        for path in (api, node.events_path, self.space / "hits.sock"):
            wait_until(lambda: path.exists() and stat.S_IMODE(os.stat(path).st_mode) == 0o600, f"{path} with its mode")

    def test_connections_and_bodies_have_limits(self):
        self.start(limits={"nofile": 400})
        crowd = []
        try:
            for _ in range(330):
                crowd.append(socket.create_connection(("127.0.0.1", self.port)))

            def turned_away():
                count = 0
                for member in crowd:
                    member.setblocking(False)
                    with contextlib.suppress(BlockingIOError, ConnectionResetError):
                        count += member.recv(1) == b""
                return count

            wait_until(lambda: turned_away() > 0, "the end of those beyond the limit")
        finally:
            for member in crowd:
                member.close()
        wait_until(lambda: self.answers(), "an answer when the crowd has gone")
        body = b"k\n" * (5 << 20)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=100)) as connection:
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                connection.request("POST", "/v1/caches/c/hits", body=body)
            self.assertEqual(connection.getresponse().status, 413)

    def answers(self):
        with contextlib.suppress(OSError, http.client.HTTPException):
            return self.ask("/health")[0] == 200
        time.sleep(0.05)
        return False


if __name__ == "__main__":
    unittest.main()
