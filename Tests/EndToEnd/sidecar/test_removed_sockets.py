"""A process listens again on each Unix socket that is removed, and leaves another process's socket alone."""

import contextlib
import json
import shutil
import socket
import stat
import unittest

from fleet import MEMBERS
from fleet_site import FleetSite
from harness import PKI, Node, UnixHTTP, Workspace, leasehold, run, wait_until


class SharedFolder(unittest.TestCase):
    """The node has all its sockets in one folder."""

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.pki = PKI(self.space / "pki")
        self.folder = self.space / "run"
        self.folder.mkdir()
        self.paths = [self.folder / f"{name}.sock" for name in ("api", "events", "hits", "etcd")]
        node = self.node = Node(self.space, self.pki, caches=["c:ttl=1h"])
        node.api_path, node.events_path, node.hits_path, self.etcd_path = self.paths
        node.extra = ["--sidecar-syslog", node.hits_path, "--sidecar-socket-mode", "0640",
                      "--listen-client-urls", f"{node.endpoint},unix://{self.etcd_path}"]
        self.space.own(node.start())
        self.space.own(node.subscribe("server", cache="c")).expect("hello")
        self.modes = self.present_modes()

    def present_modes(self):
        return [stat.filemode(path.stat().st_mode) for path in self.paths]

    def faults(self):
        done = run(leasehold(), "doctor", "--json", "--api", f"unix:{self.node.api_path}")
        return [one["text"] for one in json.loads(done.stdout)["findings"] if one["mark"] == "fault"]

    def expect_all_to_work(self, key):
        wait_until(lambda: all(path.is_socket() for path in self.paths), "the return of the sockets", 10, log=self.node.log)
        self.assertEqual(self.modes, self.present_modes())
        self.assertIn(self.node.call("POST", f"/v1/caches/c/hit/{key}")[0], (201, 204))
        with contextlib.closing(self.node.subscribe(key, cache="c")) as lines:
            lines.expect("hello")
        self.assertEqual(0, run(leasehold(), "forget", key, "--api", f"unix:{self.node.api_path}").returncode)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.sendto(f"<190>Nov 23 05:44:18 c: PUT 201 7 /logged-{key}".encode(), str(self.node.hits_path))
        wait_until(lambda: self.node.entry("c", f"logged-{key}"), "the entry from syslog", log=self.node.log)
        with contextlib.closing(UnixHTTP(self.etcd_path)) as etcd:
            self.assertEqual(200, etcd.call("GET", "/version")[0])
        wait_until(lambda: not self.faults(), lambda: f"the end of {self.faults()}")

    def test_all_sockets_return_each_time_and_go_at_the_stop(self):
        for path in self.paths:
            path.unlink()
        self.expect_all_to_work("first")
        self.assertIn("a socket was removed, and has been made again", self.node.current_log())
        shutil.rmtree(self.folder)
        wait_until(lambda: "a socket is missing" in self.node.current_log(), "the line about the folder", log=self.node.log)
        self.folder.mkdir()
        self.expect_all_to_work("second")
        self.folder.rename(self.space / "former")
        self.folder.mkdir()
        self.expect_all_to_work("third")
        self.node.stop()
        self.assertEqual([], list(self.folder.iterdir()))

    def take(self, path, kind):
        """Puts a socket of the test in its place. Returns the inode."""
        other = self.enterContext(socket.socket(socket.AF_UNIX, kind))
        other.bind(str(self.space / "other"))
        if kind == socket.SOCK_STREAM:
            other.listen()
        return (self.space / "other").rename(path).stat().st_ino

    def test_the_socket_of_another_process_stays_and_is_a_fault(self):
        kinds = {self.node.events_path: socket.SOCK_STREAM, self.node.hits_path: socket.SOCK_DGRAM}

        def take_both():
            inodes = {path: self.take(path, kind) for path, kind in kinds.items()}
            wait_until(lambda: all(any(str(path) in text for text in self.faults()) for path in kinds),
                       lambda: f"both faults in {self.faults()}", 10)
            return inodes

        self.assertEqual(take_both(), {path: path.stat().st_ino for path in kinds})
        for path in kinds:
            path.unlink()
        self.expect_all_to_work("k")
        inodes = take_both()
        self.node.stop()
        self.assertEqual(inodes, {path: path.stat().st_ino for path in self.folder.iterdir()})


class Machines(FleetSite):
    def test_a_member_and_an_attached_sidecar_listen_again(self):
        self.form()
        self.fleet.start(*MEMBERS)
        self.attach("server")
        paths = [self.socket(place).with_name(name) for place in ("m1", "server") for name in ("api.sock", "events.sock")]
        for path in paths:
            path.unlink()
        wait_until(lambda: all(path.is_socket() for path in paths), "the return of the sockets", 10)
        self.space.own(self.fleet.subscribe("m1", {"op": "sub", "name": "server", "cache": "c"})[0])
        self.hit("server", "k")
        self.expect_faults(["m1", "server"])


if __name__ == "__main__":
    unittest.main()
