"""A server on loopback in front of an S3 store. It refuses the requests that a test chooses, and passes on all others."""

import contextlib
import http.client
import http.server
import threading

from harness import patient


class RefusingStore:
    """`refusal(request)` gives a status and S3's code of the error, or None. `refused` lists method and path of the refusals."""

    def __init__(self, store, refusal):
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Relay)
        self.server.store_port, self.server.refusal = store.port, refusal
        self.refused = self.server.refused = []
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        self.thread = threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True)
        self.thread.start()

    def stop(self):
        self.server.shutdown()
        self.thread.join()
        self.server.server_close()


class Relay(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def relay(self):
        content = self.rfile.read(int(self.headers.get("content-length", 0)))
        if refusal := self.server.refusal(self):
            self.server.refused.append((self.command, self.path))
            body = f"<Error><Code>{refusal[1]}</Code><Message>refused by the test</Message></Error>".encode()
            return self.answer(refusal[0], [], body)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.store_port, timeout=patient(60))) as store:
            store.request(self.command, self.path, content, dict(self.headers))
            answer = store.getresponse()
            self.answer(answer.status, answer.getheaders(), answer.read())

    do_HEAD = do_GET = do_POST = do_DELETE = relay

    def answer(self, status, headers, body):
        headers = {"content-length": len(body), **{name.lower(): value for name, value in headers}, "connection": "close"}
        headers.pop("transfer-encoding", None)
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)
