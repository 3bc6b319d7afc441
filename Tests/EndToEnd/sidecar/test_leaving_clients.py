"""Clients that leave while the server stands still, so that their request and their end arrive together."""

import signal
import socket
import unittest

from harness import PKI, Node, Workspace, patient

# SwiftNIO reads again, and so meets the end, if a read has filled its buffer. These are sizes of that buffer.
BUFFER_BYTES = (512, 1024, 2048, 4096)


def requests(size):
    """One request of this size in each protocol."""
    start = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
    unknown_frame = (size - len(start) - 9).to_bytes(3, "big") + b"\x77"
    return {"HTTP/1": b"GET /nothing HTTP/1.1\r\nhost: s\r\nx: ".ljust(size - 4, b"x") + b"\r\n\r\n",
            "HTTP/2": (start + unknown_frame).ljust(size, b"\0"),
            "lines": b"ping".ljust(size - 1) + b"\n"}


class LeavingClients(unittest.TestCase):
    def setUp(self):
        space = Workspace()
        self.addCleanup(space.close)
        self.node = space.own(Node(space, PKI(space / "pki"), tls=False, caches=["c:ttl=1h"])).start()

    def send(self, path, request):
        client = socket.socket(socket.AF_UNIX)
        self.addCleanup(client.close)
        client.settimeout(patient(10))
        client.connect(str(path))
        client.sendall(request)
        return client

    def test_the_server_goes_on_and_answers_a_client_that_has_only_closed_its_side(self):
        for path in (self.node.api_path, self.node.events_path):
            for size in BUFFER_BYTES:
                self.node.process.send_signal(signal.SIGSTOP)
                for request in requests(size).values():
                    self.send(path, request).close()
                waiting = self.send(path, requests(size)["HTTP/1"])
                waiting.shutdown(socket.SHUT_WR)
                self.node.process.send_signal(signal.SIGCONT)
                self.assertIn(b"HTTP/1.1 404", waiting.recv(4096))
        self.assertEqual(0, self.node.stop())
