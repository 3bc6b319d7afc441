"""A server on a Unix socket that notes Leasehold's calls, and answers them as a test wants."""

import contextlib
import http.server
import json
import socketserver
import threading


class CalledServer(socketserver.ThreadingUnixStreamServer):
    """`on_event(event)` and `on_list(cache)` return a status, or the parts of a raw answer."""

    daemon_threads = True
    # For very many calls: a connection and a thread for each one take most of the time.
    keeps_connections = False

    def __init__(self, space, path, on_event=lambda event: 204, on_list=lambda cache: listing([b"[]"]), has_one_worker=False):
        if has_one_worker:
            self.process_request = lambda *request: socketserver.BaseServer.process_request(self, *request)
        self.on_event = on_event
        self.on_list = on_list
        self.calls = []
        self.listings = 0
        # A handler hangs by waiting for it.
        self.released = threading.Event()
        path.unlink(missing_ok=True)
        super().__init__(str(path), _Handler)
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
        space.own(self)

    def events(self, path="/evict"):
        return [event for target, event in list(self.calls) if target == path]

    def keys(self):
        return [event["key"] for event in self.events()]

    def stop(self):
        self.released.set()
        self.shutdown()
        self.server_close()


def listing(parts):
    yield b"HTTP/1.0 200 OK\r\n\r\n"
    yield from parts


class _Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.calls.append((self.path, event))
        self.answer(self.server.on_event(event))

    def do_GET(self):
        self.answer(self.server.on_list(self.headers["Leasehold-Cache"]))
        self.server.listings += 1

    def answer(self, result):
        if isinstance(result, int) and self.server.keeps_connections:
            self.close_connection = False
            result = [b"HTTP/1.1 %d X\r\nContent-Length: 0\r\n\r\n" % result]
        # Leasehold ends an answer that it cannot use.
        with contextlib.suppress(ConnectionError):
            for part in [b"HTTP/1.0 %d X\r\n\r\n" % result] if isinstance(result, int) else result:
                self.wfile.write(part)
