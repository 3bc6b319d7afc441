"""What current clients of etcd do: compressed requests, streamed ranges, thousands of open and of cancelled calls, certificates
with other kinds of keys, and fields that etcd 3.6 has added."""

import shutil
import unittest

import grpc

from certificates import Forge, handshake
from cluster import Cluster
from etcd_client import OPTIONS, EtcdClient, rpc
from harness import PATIENCE, PKI, Etcd, Node, Workspace, leasehold, run, wait_until

OPEN_CALLS = 2_500


def stream(channel, method, answer):
    return channel.unary_stream(method, rpc.RangeRequest.SerializeToString, answer.FromString)


class Calls(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(self.space, None, tls=False).start())
        self.client = EtcdClient(self.node.port)
        self.addCleanup(self.client.close)

    def channel(self, **options):
        channel = grpc.insecure_channel(f"127.0.0.1:{self.node.port}", options=OPTIONS, **options)
        self.addCleanup(channel.close)
        return channel

    def test_compressed_requests(self):
        for compression in (grpc.Compression.Gzip, grpc.Compression.Deflate):
            client = EtcdClient(self.node.port)
            client.channel = self.channel(compression=compression)
            value = b"value" * 100_000
            client.ask("Put", rpc.PutRequest(key=b"k", value=value))
            self.assertEqual(client.ask("Range", rpc.RangeRequest(key=b"k")).kvs[0].value, value)
            refused = client.call("Put", rpc.PutRequest(key=b"k", value=bytes(50_000_000)))
            self.assertIn("after decompression larger than max 2097152", refused.refusal)

    def test_streamed_ranges(self):
        for start in range(0, 3_000, 100):
            self.client.ask("Txn", rpc.TxnRequest(success=[
                rpc.RequestOp(request_put=rpc.PutRequest(key=b"k%05d" % number, value=b"v" * 1_000))
                for number in range(start, start + 100)]))
        call = stream(self.channel(), "/etcdserverpb.KV/RangeStream", rpc.RangeStreamResponse)
        for options in ({}, {"limit": 7}, {"limit": 2_999}, {"limit": 3_000}, {"keys_only": True}, {"count_only": True},
                        {"revision": 10}, {"serializable": True}, {"key": b"none", "range_end": b""}):
            with self.subTest(**options):
                request = rpc.RangeRequest(**{"key": b"k", "range_end": b"l", **options})
                parts = [part.range_response for part in call(request)]
                merged = rpc.RangeResponse()
                for part in parts:
                    merged.MergeFrom(part)
                self.assertEqual(merged, self.client.ask("Range", request))
                self.assertFalse(any(part.HasField("header") or part.count for part in parts[:-1]))
        self.assertGreater(len(list(call(rpc.RangeRequest(key=b"k", range_end=b"l")))), 5)
        for options, code in (
                ({"revision": 10_000}, grpc.StatusCode.OUT_OF_RANGE), ({"key": b""}, grpc.StatusCode.INVALID_ARGUMENT),
                ({"sort_order": 2}, grpc.StatusCode.UNIMPLEMENTED), ({"min_mod_revision": 2}, grpc.StatusCode.UNIMPLEMENTED)):
            with self.subTest(**options), self.assertRaises(grpc.RpcError) as refused:
                list(call(rpc.RangeRequest(**{"key": b"k", **options})))
            self.assertEqual(refused.exception.code(), code)

    def test_thousands_of_open_and_cancelled_calls(self):
        channel = self.channel()
        watch = channel.stream_stream(
            "/etcdserverpb.Watch/Watch", rpc.WatchRequest.SerializeToString, rpc.WatchResponse.FromString)
        put = channel.unary_unary("/etcdserverpb.KV/Put", rpc.PutRequest.SerializeToString, rpc.PutResponse.FromString)
        request = rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=b"k"))
        calls = [watch(iter([request])) for _ in range(OPEN_CALLS)]
        for call in calls:
            self.assertTrue(next(call).created)
        first = put(rpc.PutRequest(key=b"k"), timeout=30 * PATIENCE).header.revision
        for call in calls[1:]:
            call.cancel()
        second = put(rpc.PutRequest(key=b"k"), timeout=30 * PATIENCE).header.revision
        # The connection is still the same, so the first watch has missed nothing.
        self.assertEqual([next(calls[0]).events[0].kv.mod_revision for _ in range(2)], [first, second])

    def test_newer_fields(self):
        revision = self.client.ask("Put", rpc.PutRequest(key=b"k")).header.revision
        status = self.client.ask("Status", rpc.StatusRequest())
        self.assertEqual((status.storageVersion, status.dbSizeQuota), ("3.5.0", 2 << 30))
        self.assertTrue(status.HasField("downgradeInfo"))
        self.assertFalse(status.downgradeInfo.enabled)
        # etcdctl divides by it.
        self.assertGreater(status.dbSize, 0)
        self.client.ask("Put", rpc.PutRequest(key=b"k"))
        for asked, hashed in ((0, revision + 1), (-1, revision + 1), (revision, revision)):
            self.assertEqual(self.client.ask("HashKV", rpc.HashKVRequest(revision=asked)).hash_revision, hashed)


class Keys(unittest.TestCase):
    """Certificates with P-521 and Ed25519 keys, as client, server and member."""

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.pki = PKI(self.space / "pki")
        self.forge = Forge(self.pki, self.space / "forge")

    def use(self, kind):
        """Gives the node a certificate with this kind of key."""
        certificate, key = self.forge.issue(
            kind, "peer", alternatives="IP:127.0.0.1,DNS:localhost", kind=kind)
        shutil.copy(certificate, self.pki.certificate("node"))
        shutil.copy(key, self.pki.key("node"))
        return certificate, key

    def test_members_and_clients(self):
        for kind in ("P-521", "Ed25519"):
            for version in ("TLS1.2", "TLS1.3"):
                with self.subTest(kind, version=version):
                    identity = self.use(kind)
                    cluster = Cluster(self.space, self.pki, names=[f"{kind}{version}{end}" for end in "ab"])
                    for member in cluster.members.values():
                        member.extra = [f"--tls-max-version={version}"]
                    cluster.start()
                    # An election may come between.
                    wait_until(lambda: cluster.etcdctl("put", "k", "v").stdout == "OK\n", "a write")
                    for member in cluster.members.values():
                        self.assertTrue(handshake(
                            member.port, self.pki.authority, identity, flags=[f"-{version.lower().replace('.', '_')}"]))
                        member.stop()

    def test_our_client_at_an_etcd(self):
        for kind in ("P-521", "Ed25519"):
            with self.subTest(kind):
                certificate, key = self.use(kind)
                etcd = self.space.own(Etcd(self.space, self.pki, kind)).start()
                done = run(
                    leasehold(), "lock", "name", "--endpoints", etcd.endpoint, "--cacert", self.pki.authority, "--cert",
                    certificate, "--key", key, "--", "echo", "held")
                self.assertEqual(done.stdout, "held\n", done.stderr)


if __name__ == "__main__":
    unittest.main()
