"""Servers on loopback that play what a real store cannot be made to do, and an HTTP proxy."""

import http.server
import select
import socket
import ssl
import threading

EMPTY_LISTING = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"


class Mock:
    """`answer` takes a request, with its `body`, and returns status, headers and body; or None if it has answered itself."""

    def __init__(self, space, answer, identity=None, listener=None):
        """`identity`: the certificate and the key for TLS. `listener`: a socket to serve instead of a free port."""
        self.requests = requests = []

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def serve(self):
                self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                requests.append((self.command, self.path, self.headers))
                result = answer(self)
                if result is None:
                    self.close_connection = True
                    return
                status, headers, body = result
                self.send_response_only(status)
                for name, value in {"Date": self.date_time_string(), "Content-Length": len(body.encode()), **headers}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(b"" if self.command == "HEAD" else body.encode())

            do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = do_CONNECT = serve

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        if listener:
            self.server.socket.close()
            self.server.socket, self.server.server_address = listener, listener.getsockname()
        if identity:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*identity)
            self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        self.port = self.server.server_address[1]
        self.url = f"{'https' if identity else 'http'}://127.0.0.1:{self.port}"
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()
        space.own(self)

    def stop(self):
        self.server.shutdown()
        self.server.server_close()


def tunnel(request, port):
    """Answers CONNECT with a tunnel to this port of loopback, whatever host was asked for."""
    with socket.create_connection(("127.0.0.1", port)) as server:
        request.wfile.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
        peers = {server: request.connection, request.connection: server}
        try:
            while data := (source := select.select(list(peers), [], [])[0][0]).recv(65_536):
                peers[source].sendall(data)
        except ConnectionError:
            # A program that ends does not close its connections in order.
            return
