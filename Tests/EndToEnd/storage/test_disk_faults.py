"""A disk that is full or fails under the real process: the process stops with one clear message, and after a restart on a
healthy disk all acknowledged data is there. When descriptors run out, the process survives and serves again later."""

import os
import resource
import random
import re
import shutil
import socket
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from etcd_client import EtcdClient, rpc
from harness import Node, Workspace, leasehold, run, tail, wait_until
from oracle_run import OracleRun
from preloads import compiled
from privileges import require_namespaces


class FailingDisk(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.seed = random.SystemRandom().randrange(1 << 32)

    def under_load(self, environment=None, data=None):
        """Starts a node with some history, which a recovery must restore."""
        oracle_run = OracleRun(self.space, self.seed, environment=environment, data=data)
        self.addCleanup(oracle_run.stop)
        oracle_run.start()
        wait_until(lambda: oracle_run.ledger.last > 100, "a hundred revisions", 120)
        return oracle_run

    def broken(self, call, error, path, after, bulk=False):
        """Starts a node under load whose disk begins to fail, so that it stops by itself. Returns its last message."""
        armed = self.space / "armed"
        oracle_run = self.under_load({
            "LD_PRELOAD": str(compiled(self.space, "failing_disk")), "FAIL_CALL": call, "FAIL_ERRNO": error,
            "FAIL_PATH": path, "FAIL_AFTER": str(after), "FAIL_ARM": str(armed)})
        armed.touch()
        if bulk:
            oracle_run.load.bulk.set()
        words = self.stops(oracle_run)
        self.recovers(oracle_run)
        return words

    def stops(self, oracle_run):
        wait_until(lambda: not oracle_run.node.is_alive, "the end of a node whose disk fails", 300)
        text = Path(oracle_run.node.log).read_text(errors="replace")
        found = re.findall(r"leasehold stops: .*", text)
        self.assertEqual(len(found), 1, f"one clear message\n{tail(oracle_run.node.log)}")
        return found[0]

    def recovers(self, oracle_run):
        """On a healthy disk all acknowledged data is there."""
        oracle_run.load.bulk.clear()
        oracle_run.node.environment = {}
        oracle_run.node.start()
        oracle_run.observe()
        time.sleep(0.5)
        oracle_run.checkpoint()
        self.assertGreater(oracle_run.ledger.replayed, 100)

    def test_failing_sync_of_the_log(self):
        words = self.broken("fdatasync", "EIO", "/member/wal/", 40)
        self.assertIn("Input/output error", words)
        self.assertIn("/member/wal/", words)

    def test_failing_write_of_the_log(self):
        self.assertIn("Input/output error", self.broken("write", "EIO", ".wal", 25))

    def test_full_disk_on_a_write(self):
        self.assertIn("the disk is full: free some space and start again", self.broken("write", "ENOSPC", ".wal", 25))

    def test_full_disk_when_the_next_segment_is_made(self):
        words = self.broken("write", "ENOSPC", "/member/wal/prepared-", 1, bulk=True)
        self.assertIn("the disk is full: free some space and start again", words)

    def test_failing_sync_of_the_store(self):
        words = self.broken("fdatasync", "EIO", "/member/state/", 1)
        self.assertIn("Input/output error", words)
        self.assertIn("/member/state/", words)

    def test_failing_write_of_the_store(self):
        self.assertIn("Input/output error", self.broken("write", "EIO", "/member/state/", 1))

    def test_a_disk_without_room_for_the_store_costs_nothing_while_the_log_has_some(self):
        """The log keeps the changes that the store could not write: the node continues to serve, also after a kill."""
        armed = self.space / "armed"
        oracle_run = self.under_load({
            "LD_PRELOAD": str(compiled(self.space, "failing_disk")), "FAIL_CALL": "write", "FAIL_ERRNO": "ENOSPC",
            "FAIL_PATH": "/member/state/", "FAIL_AFTER": "1", "FAIL_ARM": str(armed),
            # The store's two head pages have had disk space allocated since the file was created.
            "FAIL_FROM": "8192"})
        armed.touch()

        def warned():
            return Path(oracle_run.node.log).read_text(errors="replace").count("the state cannot be stored")
        wait_until(warned, "a warning", 20)
        oracle_run.checkpoint()
        time.sleep(2)
        self.assertEqual(warned(), 1, "one line for one stretch of refusals")
        oracle_run.node.kill()
        oracle_run.node.start()
        oracle_run.observe()
        oracle_run.checkpoint()
        self.assertTrue(oracle_run.node.is_alive)
        oracle_run.node.kill()
        self.recovers(oracle_run)

    def test_the_doctor_has_a_cross_while_the_state_cannot_be_stored(self):
        def finding():
            done = run(leasehold(), "doctor", "--api", f"unix:{node.api_path}")
            return next((line for line in done.stdout.splitlines() if line.split()[1:2] == ["store"]), "")

        armed = self.space / "armed"
        node = Node(self.space, None, tls=False, caches=["c"])
        node.environment = {
            "LD_PRELOAD": str(compiled(self.space, "failing_disk")), "FAIL_CALL": "write", "FAIL_ERRNO": "ENOSPC",
            "FAIL_PATH": "/member/state/", "FAIL_AFTER": "1", "FAIL_ARM": str(armed), "FAIL_FROM": "8192"}
        self.space.own(node.start())
        self.addCleanup(node.kill)
        self.assertIn("✓", finding())
        armed.touch()
        node.call("POST", "/v1/caches/c/hit/new")
        wait_until(lambda: re.search("✗.*the state cannot be stored", finding()), "a cross", log=node.log)

    def test_full_file_system(self):
        """A real file system: 200 MB of memory, where mounting is permitted."""
        folder = Path(tempfile.mkdtemp(prefix="lh-full-"))
        self.addCleanup(shutil.rmtree, folder, ignore_errors=True)
        require_namespaces()
        mounted = run("mount", "-t", "tmpfs", "-o", "size=200m", "leasehold-test", folder)
        self.assertEqual(0, mounted.returncode, mounted.stderr)
        self.addCleanup(subprocess.run, ["umount", "-l", str(folder)])
        oracle_run = self.under_load(data=folder / "data")
        oracle_run.load.bulk.set()
        words = self.stops(oracle_run)
        self.assertIn("No space left on device", words)
        self.assertIn("the disk is full: free some space and start again", words)
        enlarged = run("mount", "-o", "remount,size=1g", folder)
        self.assertEqual(enlarged.returncode, 0, enlarged.stderr)
        self.recovers(oracle_run)
        oracle_run.stop()
        oracle_run.node.stop()


class Descriptors(unittest.TestCase):
    def test_the_server_survives_when_no_descriptor_is_left(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, tls=False))
        node.start()
        # Lowered only now: a limit that exists at the start is divided so that descriptors never run out.
        _, hard = resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (64, hard))
        client = EtcdClient(node.port)
        self.addCleanup(client.close)
        client.ask("Put", rpc.PutRequest(key=b"before", value=b"1"))
        crowd = []
        for _ in range(150):        # the kernel queues connections that cannot be accepted
            connection = socket.socket()
            connection.setblocking(False)
            connection.connect_ex(("127.0.0.1", node.port))
            crowd.append(connection)
        descriptors = Path(f"/proc/{node.process.pid}/fd")
        wait_until(lambda: len(os.listdir(descriptors)) >= 60, "the last descriptor's use", 10)
        # Connected clients are served all the time.
        end = time.monotonic() + 2
        busy = processor_seconds(node)
        while time.monotonic() < end:
            self.assertEqual(client.ask("Range", rpc.RangeRequest(key=b"before")).kvs[0].value, b"1")
            client.ask("Put", rpc.PutRequest(key=b"during", value=b"2"))
            time.sleep(0.05)
        busy = processor_seconds(node) - busy
        self.assertTrue(node.is_alive, tail(node.log))
        self.assertLess(busy, 1.0, "waiting for a descriptor costs no core")
        for connection in crowd:
            connection.close()
        wait_until(node.is_healthy, "an answer to a new connection", 20)
        with_new = EtcdClient(node.port)
        self.addCleanup(with_new.close)
        self.assertEqual(with_new.ask("Range", rpc.RangeRequest(key=b"during")).kvs[0].value, b"2")


def processor_seconds(node):
    fields = Path(f"/proc/{node.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


if __name__ == "__main__":
    unittest.main()
