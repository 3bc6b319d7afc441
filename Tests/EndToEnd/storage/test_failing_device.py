"""A real block device fails and recovers, below ext4: the kernel then believes in data that is not on the disk, and the node does
not."""

import unittest

from etcd_client import EtcdClient, rpc
from failing_device import FailingDevice
from harness import Node, Workspace, tail, wait_until

BAD = b"this block cannot be written. "


class Recovery(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        try:
            self.device = FailingDevice(self.space)
        except FailingDevice.Unavailable as reason:
            print(f"  skipped: {reason}", flush=True)
            self.skipTest("no block device can be made here")
        self.node = Node(self.space, None, tls=False)
        self.node.data = self.device.folder / "data"
        self.space.own(self.node)

    def start(self):
        self.node.start()
        self.client = EtcdClient(self.node.port)
        self.addCleanup(self.client.close)

    def put(self, key, value=b"value"):
        self.client.ask("Put", rpc.PutRequest(key=key, value=value))

    def contents(self):
        return {pair.key: pair.value for pair in self.client.everything()[1]}

    def test_what_a_failed_sync_left_in_the_cache_is_written_again(self):
        self.start()
        for number in range(20):
            self.put(b"before%d" % number)
        self.device.fail(BAD)
        with self.assertRaises(Exception):
            self.put(b"large", BAD * 2_000)
        wait_until(lambda: not self.node.is_alive, "the end of a node whose disk fails", log=self.node.log)
        self.assertIn("Input/output error", tail(self.node.log))
        self.device.recover()

        # The kernel's cache has the whole batch; the disk does not.
        self.start()
        for number in range(20):
            self.put(b"after%d" % number)
        expected = self.contents()
        self.assertEqual(len({key for key in expected if key != b"large"}), 40)
        self.node.kill()
        self.device.unmount()
        self.device.mount()
        self.start()
        self.assertEqual(self.contents(), expected)


if __name__ == "__main__":
    unittest.main()
