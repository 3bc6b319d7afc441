"""A report that the sidecar refuses holds back no other report of a separate janitor."""

import contextlib
import select
import socket
import socketserver
import threading
import unittest

from folder_site import Folder, names
from harness import leasehold

REFUSED = "refused"


class Relay(socketserver.ThreadingUnixStreamServer):
    """Stands before the event socket, and damages each request that names `REFUSED`, so that the sidecar answers 400."""

    daemon_threads = True

    def __init__(self, path, target):
        super().__init__(str(path), None)
        path.chmod(0o666)
        self.target = target
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request, client_address):
        key = REFUSED.encode()
        with contextlib.suppress(ConnectionError), socket.socket(socket.AF_UNIX) as sidecar:
            sidecar.connect(str(self.target))
            while True:
                source = select.select([request, sidecar], [], [])[0][0]
                data = source.recv(1 << 20)
                if not data:
                    return
                if source is sidecar:
                    request.sendall(data)
                else:
                    # The key's length now exceeds that of the request.
                    sidecar.sendall(data.replace(bytes([len(key)]) + key, b"\xff" + key))

    def stop(self):
        self.shutdown()
        self.server_close()


class RefusedReports(Folder):
    def test_all_other_files_get_their_leases_and_the_log_names_the_one(self):
        self.node(ttl="1h")
        keys = self.register(self.write(["known"])) + self.write(names("a", 20) + names("z", 20))
        self.write([REFUSED])
        self.space.own(Relay(self.space / "relay.sock", self.server.events_path))
        janitor = self.background(
            leasehold(), "janitor", "--cache", "c", "--events", self.space / "relay.sock", "--root", self.root,
            "--adopt-every", "1s")
        self.wait_known(keys)
        self.wait_known(keys + self.write(["later"]))
        self.assertEqual(1, janitor.text().count(f"has refused the report about {REFUSED}"), janitor.text())
        self.assertEqual([REFUSED], self.present([REFUSED]))
        self.command("doctor")


if __name__ == "__main__":
    unittest.main()
