"""Delays and name servers for a fleet on one machine. As a program, this is a name server: ADDRESS [NAME=ADDRESS …]"""

import asyncio
import contextlib
import re
import socket
import struct
import sys
import threading

from fleet import MEMBERS, Namespaces
from harness import Background, free_port, wait_until

DOMAIN = ".fleet.test"
HEADER_BYTES, TYPE_A = 12, 1


class Distance:
    """Moves the ports of a fleet's members, and passes each byte on to them and back after half of a round trip's time."""

    def __init__(self, fleet, round_trip_seconds):
        self._delay = round_trip_seconds / 2
        self._loop = asyncio.new_event_loop()
        self._servers, self._passing = [], set()
        for member in MEMBERS:
            config, address = fleet.folder / member / "leasehold.yaml", fleet.network.address(member)
            for port in fleet.ports[:2]:
                moved = free_port()
                config.write_text(re.sub(rf"(?m)^(listen-.*):{port}\b", rf"\1:{moved}", config.read_text()))
                self._servers.append(self._loop.run_until_complete(asyncio.start_server(
                    lambda *ends, target=(address, moved): self._relay(ends, target), address, port)))
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        fleet.space.own(self)

    async def _relay(self, near, target):
        self._passing.add(asyncio.current_task())
        with contextlib.closing(near[1]), contextlib.suppress(OSError, asyncio.CancelledError):
            far = await asyncio.open_connection(*target)
            with contextlib.closing(far[1]):
                await asyncio.gather(self._pass(near[0], far[1]), self._pass(far[0], near[1]))
        self._passing.discard(asyncio.current_task())

    async def _pass(self, reader, writer):
        def write(data):
            if not writer.is_closing():
                writer.write(data)

        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 16):
                self._loop.call_later(self._delay, write, data)
        await asyncio.sleep(self._delay)
        writer.close()

    async def _end(self):
        for server in self._servers:
            server.close()
        for task in self._passing:
            task.cancel()
        await asyncio.gather(*self._passing, return_exceptions=True)

    def stop(self):
        asyncio.run_coroutine_threadsafe(self._end(), self._loop).result()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()


class NamedHosts:
    """A network for `Fleet` whose machines know the members by name, from two name servers of the test."""

    def __init__(self, space):
        self._network = Namespaces(space)
        self._resolver = space / "resolv.conf"
        records = [f"{member}{DOMAIN}={self._network.address(member)}" for member in MEMBERS]
        self.servers = [
            space.own(Background(space, name, [
                *self._network.on(name), sys.executable, "-B", __file__, self._network.address(name), *records]))
            for name in ("dns1", "dns2")]
        self._resolver.write_text("".join(f"nameserver {self._network.address(name)}\n" for name in ("dns1", "dns2")))
        for server in self.servers:
            wait_until(lambda server=server: "listening" in server.text(), "a name server", log=server.log)

    def address(self, machine):
        return machine + DOMAIN

    def on(self, machine):
        script = f'mount --bind {self._resolver} /etc/resolv.conf && exec "$@"'
        return [*self._network.on(machine), "unshare", "--mount", "sh", "-c", script, "sh"]


def answer(query, records):
    end, labels = HEADER_BYTES, []
    while query[end]:
        labels.append(query[end + 1:end + 1 + query[end]].decode())
        end += 1 + query[end]
    address = records.get(".".join(labels))
    has_record = address is not None and struct.unpack_from("!H", query, end + 1)[0] == TYPE_A
    header = query[:2] + struct.pack("!5H", 0x8180 if address else 0x8183, 1, int(has_record), 0, 0)
    record = struct.pack("!3HIH", 0xC00C, TYPE_A, 1, 0, 4) + socket.inet_aton(address) if has_record else b""
    return header + query[HEADER_BYTES:end + 5] + record


def serve(address, *records):
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind((address, 53))
        print("listening", flush=True)
        while True:
            query, sender = server.recvfrom(512)
            server.sendto(answer(query, dict(record.split("=") for record in records)), sender)


if __name__ == "__main__":
    serve(*sys.argv[1:])
