"""Web pages and the sidecar's API on TCP: a browser sends there whatever a page requests, with the page's origin. curl sends the
requests of browsers and of programs."""

import json
import socket
import unittest

from harness import PKI, Node, Workspace, free_port, leasehold, run, tail, wait_until

FIREFOX = ["Accept-Language: en-US,en;q=0.5", "User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101"]
PROMETHEUS = ["User-Agent: Prometheus/2.51.0", "Accept: application/openmetrics-text;version=1.0.0,text/plain;q=0.5"]
FOREIGN = ["Origin: http://evil.example", "Sec-Fetch-Site: cross-site", "Origin: null"]


class Pages(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.port = free_port()

    def start(self, *flags, pki=None):
        node = self.node = Node(self.space, pki, tls=pki is not None)
        node.extra = ["--cache", "c:ttl=1h", "--sidecar-api", f"127.0.0.1:{self.port}", *flags]
        self.space.own(node.start())
        wait_until(lambda: self.ask("/health", scheme="https" if pki else "http")[0] == 200, "the sidecar", log=node.log)
        return node

    def ask(self, path, *headers, method="GET", host="127.0.0.1", scheme="http", flags=()):
        """Returns status and body. `host` always resolves to this machine."""
        arguments = ["-s", "-k", "-m", "100", "-X", method, "--resolve", f"{host}:{self.port}:127.0.0.1", *flags]
        for header in headers:
            arguments += ["-H", header]
        answer = run("curl", *arguments, "-w", "\n%{http_code}", f"{scheme}://{host}:{self.port}{path}").stdout
        body, _, status = answer.rpartition("\n")
        return int(status), body

    def refusal(self, path, *headers, **options):
        status, body = self.ask(path, *headers, **options)
        self.assertEqual(status, 403, (path, headers, body))
        return json.loads(body)["detail"]

    def test_a_page_of_others_changes_and_reads_nothing(self):
        node = self.start()
        self.assertEqual(self.ask("/v1/caches/c/hit/k", method="POST")[0], 201)
        for mark in FOREIGN:
            for method, path in (
                    ("POST", "/v1/pipelines/build-1/cancel"), ("DELETE", "/v1/caches/c/entries/k"),
                    ("POST", "/v1/caches/c/hit/other"), ("PUT", "/v1/caches/c"), ("GET", "/v1/caches/c/entries"),
                    ("GET", "/v1/events?name=evil"), ("POST", "/v1/ack?name=evil"), ("GET", "/metrics"),
                    ("GET", "/v1/status"), ("GET", "/openapi.json"), ("OPTIONS", "/v1/caches/c")):
                with self.subTest(mark, path=path):
                    self.assertIn("--sidecar-cors", self.refusal(path, mark, *FIREFOX, method=method))
        handshake = ["Upgrade: websocket", "Connection: Upgrade", "Sec-WebSocket-Version: 13",
                     "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="]
        self.refusal("/v1/events?name=evil", FOREIGN[0], *FIREFOX, *handshake)
        entries = json.loads(self.ask("/v1/caches/c/entries")[1])["entries"]
        self.assertEqual([(entry["key"], entry["state"]) for entry in entries], [("k", "live")])
        self.assertEqual(json.loads(self.ask("/v1/subscribers")[1])["subscribers"], [])
        # One message per origin, not per request.
        self.assertEqual(node.log.read_text().count("from=http://evil.example"), 1, tail(node.log))

    def test_a_link_from_elsewhere_opens_only_the_page(self):
        self.start()
        link = [*FIREFOX, "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document"]
        self.assertEqual(200, self.ask("/", *link)[0])
        self.refusal("/v1/events?name=evil", *link)
        self.refusal("/", *link, host="evil.example")
        self.refusal("/", *link[:-1], "Sec-Fetch-Dest: iframe")

    def test_a_name_that_a_page_has_pointed_here(self):
        self.start()
        for headers in (FIREFOX, [*FIREFOX, f"Origin: http://evil.example:{self.port}"], FIREFOX[:1], FIREFOX[1:]):
            detail = self.refusal("/v1/caches/c/entries", *headers, host="evil.example")
            self.assertIn("--sidecar-host-whitelist evil.example", detail)

    def test_a_write_without_an_origin_comes_from_a_program(self):
        self.start()
        deno = ["Accept-Language: *", "User-Agent: Deno/2.9.0"]
        swift = ["Accept-Language: en-US", "User-Agent: server (unknown version) curl/7.88.1"]
        for key, headers in (("deno", deno), ("swift", swift), ("powershell", FIREFOX[1:])):
            self.assertEqual(201, self.ask(f"/v1/caches/c/hit/{key}", *headers, method="POST", host="leasehold")[0])
        for origin in (f"http://evil.example:{self.port}", "null"):
            self.refusal("/v1/caches/c/hit/page", *FIREFOX, f"Origin: {origin}", method="POST", host="evil.example")
        entries = json.loads(self.ask("/v1/caches/c/entries")[1])["entries"]
        self.assertEqual({"deno", "swift", "powershell"}, {entry["key"] for entry in entries})
        self.assertEqual(204, self.ask("/v1/events?name=server&wait=1ms")[0])
        doctor = run(leasehold(), "doctor", "--api", f"127.0.0.1:{self.port}")
        self.assertEqual(0, doctor.returncode, doctor.stdout)

    def test_programs_and_pages_of_this_machine_notice_nothing(self):
        self.start()
        own = socket.gethostname()
        for host in ("127.0.0.1", "localhost", own, "leasehold.builds.svc.cluster.local"):
            with self.subTest(host):
                self.assertEqual(self.ask("/metrics", *PROMETHEUS, host=host)[0], 200)
                self.assertEqual(self.ask("/v1/caches/c/hit/k", method="POST", host=host)[0] // 100, 2)
                # As client libraries for WebSockets do.
                origin = f"Origin: http://{host}:{self.port}"
                self.assertEqual(self.ask("/v1/events?name=x&limit=1&wait=1ms", origin, host=host)[0], 204)
        for host in ("127.0.0.1", "localhost", own):
            self.assertEqual(self.ask("/v1/status", *FIREFOX, "Sec-Fetch-Site: none", host=host)[0], 200, host)
        tool = [*FIREFOX, "Origin: http://localhost:3000", "Sec-Fetch-Site: same-site"]
        self.assertEqual(self.ask("/v1/caches/c/hit/k", *tool, method="POST", host="localhost")[0], 204)
        self.assertEqual(self.ask("/v1/caches/c", method="OPTIONS")[0], 405)

    def test_settings_let_others_in(self):
        """Permits other origins and hosts by flags, variables and a file."""
        tool = "https://tool.example"
        environment = {"LEASEHOLD_SIDECAR_CORS": tool, "LEASEHOLD_SIDECAR_HOST_WHITELIST": "cache.example"}
        file = self.space / "node.yaml"
        ways = {
            "flags": (["--sidecar-cors", tool, "--sidecar-host-whitelist", "cache.example"], {}),
            "variables": ([], environment),
            "file": (["--config-file", file], {}),
        }
        for way, (flags, variables) in ways.items():
            with self.subTest(way):
                self.port = free_port()
                node = Node(self.space, None, name=way, tls=False)
                api = f"127.0.0.1:{self.port}"
                file.write_text(json.dumps({
                    "data-dir": str(self.space / "file-data"), "listen-client-urls": node.endpoint,
                    "advertise-client-urls": node.endpoint,
                    "sidecar": {"api": api, "cors": [tool], "host-whitelist": ["cache.example"], "caches": {"c": {}}}}))
                node.extra = flags if way == "file" else ["--cache", "c", "--sidecar-api", api, *flags]
                node.environment = variables
                self.space.own(node.start())
                wait_until(lambda: self.ask("/health")[0] == 200, "the sidecar", log=node.log)
                headers = self.ask("/v1/status", f"Origin: {tool}", *FIREFOX, flags=["-i"])[1].lower()
                self.assertIn(f"access-control-allow-origin: {tool}\n", headers)
                self.assertEqual(self.ask("/v1/caches/c", f"Origin: {tool}", method="OPTIONS")[0], 200)
                self.assertEqual(self.ask("/v1/status", *FIREFOX, host="cache.example")[0], 200)
                self.refusal("/v1/status", "Origin: https://other.example")
                self.refusal("/v1/status", *FIREFOX, host="other.example")
                node.stop()

    def test_over_tls_a_name_is_proven_and_an_origin_is_not(self):
        pki = PKI(self.space / "pki")
        token = self.space / "tokens"
        token.write_text("0123456789abcdef\n")
        self.start("--sidecar-cert-file", pki.certificate("node"), "--sidecar-key-file", pki.key("node"),
                   "--sidecar-token-file", token, pki=pki)
        known = "Authorization: Bearer 0123456789abcdef"
        self.assertEqual(self.ask("/v1/status", known, *FIREFOX, host="cache.example", scheme="https")[0], 200)
        self.refusal("/v1/status", known, *FIREFOX, FOREIGN[0], scheme="https")


if __name__ == "__main__":
    unittest.main()
