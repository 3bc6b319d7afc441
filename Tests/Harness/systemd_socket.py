"""The socket on which systemd receives the messages of its services (sd_notify)."""

import queue
import socket
import threading
import time

from harness import patient


class SystemdSocket:
    def __init__(self, space, name="notify", is_abstract=False):
        """An abstract socket has a name and no file."""
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        path = f"{space}/{name}"
        self._address = f"\0{path}" if is_abstract else path
        self.socket.bind(self._address)
        self.environment = {"NOTIFY_SOCKET": f"@{path}" if is_abstract else path}
        self.messages = []
        self._arrived = queue.Queue()
        # Read at once, as systemd does: few messages have room in the socket, and then the service waits.
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()
        space.own(self)

    def _read(self):
        while data := self.socket.recv(65_536):
            self._arrived.put(dict(line.split("=", 1) for line in data.decode().split("\n")))

    def receive(self, seconds=0.0):
        """Returns the next message as {name: value}, or None when none comes in time. Keeps all messages."""
        try:
            self.messages.append(self._arrived.get(timeout=max(seconds, 0.001)))
        except queue.Empty:
            return None
        return self.messages[-1]

    def drain(self):
        """Takes everything that was sent before this call: messages arrive in their order."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as own:
            own.sendto(b"DRAINED=1", self._address)
        while "DRAINED" not in (self.receive(1) or {}):
            pass

    def expect(self, name, value=None, seconds=60):
        """Returns the next message with this name, whose value contains `value`."""
        end = time.monotonic() + patient(seconds)
        while time.monotonic() < end:
            message = self.receive(end - time.monotonic())
            if message and name in message and (value is None or value in message[name]):
                return message
        raise AssertionError(f"no {name}={value or '…'} came; the last messages: {self.messages[-8:]}")

    def stop(self):
        self.socket.shutdown(socket.SHUT_RDWR)      # ends the reader
        self._reader.join()
        self.socket.close()
