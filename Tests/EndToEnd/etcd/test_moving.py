"""Follows the manual's section on moving from etcd and back: its commands, as they are, on a machine without other servers."""

import os
import unittest

from harness import Workspace, leasehold, run, spawn, tail, wait_until
from privileges import needs_namespaces
from task_pages import blocks

KEYS = 50


@needs_namespaces
class Moving(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        (self.space / "bin").mkdir()
        (self.space / "bin/leasehold").symlink_to(leasehold())
        self.log = self.space / "log"
        self.servers = []
        # The page uses etcd's own ports.
        holder = spawn(["unshare", "--net", "sh", "-c", "ip link set lo up && exec sleep infinity"], self.log)
        self.addCleanup(holder.wait)
        self.addCleanup(holder.kill)
        self.inside = ["nsenter", "--net", "--target", str(holder.pid), "env", "ETCDCTL_API=3", "ETCDCTL_DIAL_TIMEOUT=60s",
                       "ETCDCTL_COMMAND_TIMEOUT=60s", f"PATH={self.space}/bin:{os.environ['PATH']}", "sh", "-c"]
        outside, network = os.readlink("/proc/self/ns/net"), f"/proc/{holder.pid}/ns/net"
        wait_until(lambda: os.readlink(network) != outside, "a network of its own", log=self.log)
        wait_until(lambda: "UP" in self.shell("ip link show lo").stdout, "the network", log=self.log)

    def shell(self, command):
        return run(*self.inside, f"cd {self.space} && {command}")

    def ask(self, command):
        done = self.shell(command)
        self.assertEqual(done.returncode, 0, f"{command}: {done.stderr}")
        return done.stdout

    def serve(self, command, port=2379):
        """Starts a command that does not end."""
        server = spawn([*self.inside, f"cd {self.space} && exec {command.split('#')[0]}"], self.log)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        wait_until(lambda: self.shell(f"etcdctl --endpoints 127.0.0.1:{port} endpoint health").returncode == 0,
                   command, 30, log=self.log)
        return server

    def fill(self):
        for number in range(KEYS):
            self.ask(f"etcdctl put k{number} v{number}")
        self.ask("etcdctl role add reader")

    def count(self, port=2379):
        return int(self.ask(
            f"etcdctl --endpoints 127.0.0.1:{port} get '' --prefix --limit 1 --write-out fields | grep Count").split()[-1])

    def move(self, server, commands):
        """Runs the commands of one direction: a snapshot, its restore, and the new server."""
        save, restore, serve = commands.strip().splitlines()
        self.ask(save)
        server.terminate()
        server.wait()
        self.ask(restore)
        server = self.serve(serve)
        self.assertEqual(self.count(), KEYS, tail(self.log))
        self.assertEqual(self.ask("etcdctl get k7"), "k7\nv7\n")
        self.assertEqual(self.ask("etcdctl role list"), "reader\n")
        return server

    def test_the_commands_of_the_manual(self):
        there, back, mirror, compare = blocks("docs/reference/etcd.md", "From etcd and back")[0]
        server = self.serve("etcd --data-dir first")
        self.fill()
        server = self.move(server, there)
        self.move(server, back)

        # While clients write.
        new, copy = mirror.strip().splitlines()
        self.ask("rm -r data")
        self.serve(new, 3379)
        self.serve(copy)
        wait_until(lambda: self.count(3379) == KEYS, "a copy of all keys")
        # In this order: then the copy has both when it has the new key.
        self.ask("etcdctl del k0 && etcdctl put new 1")
        wait_until(lambda: self.shell("etcdctl --endpoints 127.0.0.1:3379 get new").stdout == "new\n1\n", "the new key")
        old, ours = (self.ask(line) for line in compare.strip().splitlines())
        self.assertEqual((old, ours), (f'"Count" : {KEYS}\n',) * 2)


if __name__ == "__main__":
    unittest.main()
