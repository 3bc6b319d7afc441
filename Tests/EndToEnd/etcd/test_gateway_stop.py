"""A call of the JSON gateway that meets the node's stop gets an error after which etcd's clients try another member."""

import concurrent.futures
import unittest

from gateway_client import GatewayClient, encoded
from harness import Node, Workspace, wait_until

UNAVAILABLE = 14


class Stop(unittest.TestCase):
    def test_a_waiting_call_gets_etcds_code(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, tls=False).start())
        gateway = GatewayClient(node)

        def lock():
            lease = gateway.ask("/v3/lease/grant", {"TTL": 3_600})["ID"]
            return gateway.post("/v3/lock/lock", {"name": encoded("l"), "lease": lease})

        self.assertEqual(200, lock()[0])
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = pool.submit(lock)
            candidates = {"key": encoded("l/"), "range_end": encoded("l0")}
            wait_until(lambda: len(gateway.ask("/v3/kv/range", candidates)["kvs"]) == 2, "the second candidate")
            node.stop()
            status, answer = waiting.result()
        self.assertEqual((503, UNAVAILABLE), (status, answer.get("code")), answer)


if __name__ == "__main__":
    unittest.main()
