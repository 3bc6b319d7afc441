"""A page of another host, in a real Chromium, can neither read nor change a node without client certificates."""

import contextlib
import http.server
import json
import socket
import threading
import unittest

from browser import Chromium
from gateway_client import encoded
from harness import PKI, Node, Workspace, free_port, leasehold, run, wait_until

OTHER, TOOL = "other.example", "tool.example"
RANGE = json.dumps({"key": encoded("secret")})
BROWSER = ["-H", "User-Agent: Mozilla/5.0", "-H", "Accept-Language: en"]
# Each function ends when the browser has the node's answer, and returns what the page can read of it.
ATTEMPTS = """
const attempts = {
  fetch: (url, body) => fetch(url, {method: 'POST', body}).then((answer) => answer.text(), () => ''),
  opaque: (url, body) => fetch(url, {method: 'POST', body, mode: 'no-cors', referrerPolicy: 'no-referrer'})
    .then(() => '', () => ''),
  preflight: (url, body) => fetch(url, {method: 'POST', body, headers: {'content-type': 'application/json'}})
    .then((answer) => answer.text(), () => ''),
  socket: (url, body) => new Promise((done) => {
    const socket = new WebSocket(url.replace('http', 'ws'));
    socket.onopen = () => socket.send(body);
    socket.onmessage = (message) => done(message.data);
    socket.onclose = () => done('');
  }),
  form: (url, body) => new Promise((done) => {
    const frame = document.body.appendChild(Object.assign(document.createElement('iframe'), {name: `f${Math.random()}`}));
    const form = Object.assign(
      document.createElement('form'), {method: 'POST', action: url, enctype: 'text/plain', target: frame.name});
    // The browser puts = between the name and the value.
    form.append(Object.assign(document.createElement('input'), {name: `${body.slice(0, -1)},"rest":"`, value: '"}'}));
    frame.onload = () => done('');
    document.body.appendChild(form).submit();
  }),
};
"""
WAYS = {"fetch", "opaque", "preflight", "socket", "form"}
READABLE_WAYS = {"fetch", "preflight", "socket"}


class EmptyPage(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("content-type", "text/html")
        self.end_headers()
        self.wfile.write(b"<!doctype html><body>a page")

    def log_message(self, *_):
        pass


class PageServer(http.server.ThreadingHTTPServer):
    """At its end, it also closes the connections that a browser has opened in advance."""

    def __init__(self, port):
        self.connections = []
        super().__init__(("127.0.0.1", port), EmptyPage)

    def process_request(self, request, client_address):
        self.connections.append(request)
        super().process_request(request, client_address)

    def server_close(self):
        for connection in self.connections:
            # Most have ended already.
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        super().server_close()


class PlainNode(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def node_with(self, *flags, pki=None):
        return self.space.own(Node(self.space, pki, tls=pki is not None, extra=flags))

    def start(self, node):
        node.start()
        node.etcdctl("put", "secret", "hidden")
        return node


class InChromium(PlainNode):
    def setUp(self):
        super().setUp()
        self.browser = self.space.own(Chromium(self.space, local_names=[OTHER, TOOL]))

    def page_at(self, host, port):
        """A page whose server has gone, so that the port can be the node's next, as after DNS rebinding."""
        with PageServer(port) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            page = self.browser.open(f"http://{host}:{port}/", script=ATTEMPTS)
            page.wait("document.body?.innerText === 'a page'", "the page")
            server.shutdown()
        return page

    def reach(self, page, node, host):
        """The ways by which the page reads the node under this name, and those by which it changes the node."""
        url = f"http://{host}:{node.port}/v3/kv"
        reading = set()
        for way in sorted(WAYS):
            if encoded("hidden") in page.value(f"attempts.{way}('{url}/range', '{RANGE}')"):
                reading.add(way)
            page.value(f"attempts.{way}('{url}/put', '{json.dumps({'key': encoded(f'by/{way}')})}')")
        changing = {key.removeprefix("by/") for key in node.etcdctl("get", "--prefix", "by/", "--keys-only").stdout.split()}
        node.etcdctl("del", "--prefix", "by/")
        return reading, changing

    def check(self, *flags, across_sites, after_rebinding):
        node = self.node_with(*flags)
        foreign, rebound = self.page_at(OTHER, free_port()), self.page_at(OTHER, node.port)
        self.start(node)
        everything, nothing = (READABLE_WAYS, WAYS), (set(), set())
        for host in ("127.0.0.1", "localhost"):
            self.assertEqual(everything if across_sites else nothing, self.reach(foreign, node, host), host)
        self.assertEqual(everything if after_rebinding else nothing, self.reach(rebound, node, OTHER))
        return node

    def test_a_page_of_another_host_neither_reads_nor_changes_the_node(self):
        api = f"127.0.0.1:{free_port()}"
        node = self.check("--cache=gems", f"--sidecar-api={api}", across_sites=False, after_rebinding=False)
        self.assertEqual(1, node.log.read_text().count(f"from=http://{OTHER}"))
        page = self.page_at(OTHER, free_port())
        for way in sorted(WAYS):
            self.assertEqual("", page.value(f"attempts.{way}('http://{api}/v1/pipelines/p/cancel', '{{\"by\":\"x\"}}')"))
        self.assertEqual("", run(leasehold(), "pipeline", "ls", "--json", f"--api={api}").stdout)
        findings = json.loads(run(leasehold(), "doctor", "--json", f"--api={api}").stdout)["findings"]
        self.assertEqual(["note"], [one["mark"] for one in findings if one["topic"] == "port"])
        own = self.browser.open(f"http://localhost:{node.port}/")
        own.wait("document.body?.innerText.includes('A node of Leasehold')", "the node's own page")

    def test_cors_replaces_only_the_check_of_the_origin(self):
        self.check("--cors=*", across_sites=True, after_rebinding=False)

    def test_the_list_of_hosts_replaces_only_the_check_of_the_host(self):
        self.check("--host-whitelist=*", across_sites=False, after_rebinding=True)

    def test_a_list_of_origins_lets_in_only_those(self):
        port = free_port()
        node = self.check(f"--cors=http://{TOOL}:{port}", across_sites=False, after_rebinding=False)
        self.assertEqual((READABLE_WAYS, WAYS), self.reach(self.page_at(TOOL, port), node, "127.0.0.1"))


class WithCurl(PlainNode):
    def status(self, node, host, *flags, path="/v3/kv/range", scheme="http"):
        body = ["-d", RANGE] if path.startswith("/v3") else []
        return run("curl", "-sko", "/dev/null", "-w", "%{http_code}", "--noproxy", "*", "--connect-to", f"::127.0.0.1:{node.port}",
                   *body, *flags, f"{scheme}://{host}:{node.port}{path}").stdout

    def test_programs_may_use_any_name_and_browsers_the_names_of_the_host(self):
        node = self.start(self.node_with("--advertise-client-urls=http://cache.corp.example:2379"))
        agents = ["curl/8.5.0", "Patroni/3.0.2 Python/3.11.2 Linux", "kube-probe/1.30", "Prometheus/2.51.0", "Go-http-client/1.1"]
        for host in ("etcd", "leasehold-0.leasehold.builds.svc.cluster.local", "0.0.0.0"):
            for agent in agents:
                for path in ("/v3/kv/range", "/health", "/readyz", "/metrics", "/version"):
                    self.assertEqual("200", self.status(node, host, "-A", agent, path=path), (host, agent, path))
            self.assertEqual("200", self.status(node, host, "-H", f"Origin: http://{host}:{node.port}"))
            # Deno and Swift's URLSession send a language too, but a browser's POST has an origin.
            self.assertEqual("200", self.status(node, host, *BROWSER))
            self.assertEqual("403", self.status(node, host, *BROWSER, "-H", f"Origin: http://{host}:{node.port}"))
            self.assertEqual("403", self.status(node, host, *BROWSER, path="/metrics"))
        for host in ("localhost", "127.0.0.1", "192.0.2.7", socket.gethostname(), "cache.corp.example"):
            self.assertEqual("200", self.status(node, host, *BROWSER), host)

    def test_tls_proves_the_name_and_only_a_client_certificate_replaces_the_rule(self):
        pki = PKI(self.space / "pki")
        foreign = ["-H", f"Origin: http://{OTHER}", *BROWSER]
        node = self.start(self.node_with(pki=pki))
        certificate = ["--cert", pki.certificate("operator"), "--key", pki.key("operator")]
        self.assertEqual("200", self.status(node, TOOL, *foreign, *certificate, scheme="https"))
        node.stop()
        node.extra = ["--client-cert-auth=false", "--trusted-ca-file="]
        node.start()
        wait_until(lambda: self.status(node, TOOL, *BROWSER, scheme="https") == "200", "an answer without a certificate")
        # In HTTP/2, an answer before the body ends with a reset (RFC 9113, 8.1), for which curl 7.88 may drop that answer.
        self.assertEqual("403", self.status(node, TOOL, *foreign, "--http1.1", scheme="https"))
        self.assertEqual("403", self.status(node, TOOL, *foreign, "--http2", path="/metrics", scheme="https"))


if __name__ == "__main__":
    unittest.main()
