"""Transfers snapshot files from Leasehold to etcd, from etcd to Leasehold, and back."""

import hashlib
import os
import shutil
import unittest

from etcd_client import EtcdClient, rpc
from harness import ETCDCTL_PATIENCE, Etcd, Node, Workspace, leasehold, run, wait_until

PASSWORD = "correct horse"
LEASE, OTHER_LEASE = 77, 78
TTL = 3_600
CHEAP = ["--bcrypt-cost", "4"]
KEYS = 1_000_000 if "SOAK" in os.environ else 3_000
FILE_SECONDS = 300


def put(key, value, lease=0):
    return rpc.RequestOp(request_put=rpc.PutRequest(key=key, value=value, lease=lease))


class EtcdSnapshots(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def client(self, server):
        client = EtcdClient(server.port)
        self.addCleanup(client.close)
        return client

    def start(self, kind, data=None):
        """Starts a server with an empty state, or with the data directory `data`."""
        server = kind(self.space, None, data.name if data else kind.program, tls=False, extra=CHEAP)
        if data:
            server.data = data
        return self.space.own(server.start(FILE_SECONDS))

    def fill(self, server):
        """Creates history with a compaction in it, large values, keys with leases, a deletion, users and roles."""
        client = self.client(server)
        for lease in (LEASE, OTHER_LEASE):
            client.ask("LeaseGrant", rpc.LeaseGrantRequest(ID=lease, TTL=TTL))
        for start in range(0, KEYS, 100):
            client.ask("Txn", rpc.TxnRequest(success=[
                put(b"k%05d" % number, b"v%d" % number, LEASE if number % 10 == 0 else 0)
                for number in range(start, start + 100)]))
        client.ask("DeleteRange", rpc.DeleteRangeRequest(key=b"k00100", range_end=b"k00200"))
        revision = client.ask("Put", rpc.PutRequest(key=b"large", value=bytes(range(256)) * 2_000)).header.revision
        client.ask("Compact", rpc.CompactionRequest(revision=revision, physical=True))
        client.ask("Txn", rpc.TxnRequest(success=[put(b"k00150", b"back", OTHER_LEASE), put(b"k00010", b"free")]))
        client.ask("DeleteRange", rpc.DeleteRangeRequest(key=b"k00999"))
        client.ask("RoleAdd", rpc.AuthRoleAddRequest(name="root"))
        client.ask("RoleAdd", rpc.AuthRoleAddRequest(name="reader"))
        permission = rpc.AuthRoleGrantPermissionRequest(name="reader")
        permission.perm.permType, permission.perm.key, permission.perm.range_end = 0, b"k000", b"k001"
        client.ask("RoleGrantPermission", permission)
        for user, role in (("root", "root"), ("alice", "reader")):
            client.ask("UserAdd", rpc.AuthUserAddRequest(name=user, password=PASSWORD))
            client.ask("UserGrantRole", rpc.AuthUserGrantRoleRequest(user=user, role=role))

    def check_contents(self, server, expected):
        found = self.contents(server)
        for name, value in expected.items():
            self.assertTrue(found[name] == value, name)

    def contents(self, server):
        """All data that a client can see, except the header's IDs and time-dependent values."""
        client = self.client(server)
        revision, pairs = client.everything()
        before = client.ask("Range", rpc.RangeRequest(key=b"k00999", revision=revision - 1)).kvs
        leases = {}
        for lease in (LEASE, OTHER_LEASE):
            left = client.ask("LeaseTimeToLive", rpc.LeaseTimeToLiveRequest(ID=lease, keys=True))
            self.assertGreater(left.TTL, TTL / 2)
            leases[lease] = left.grantedTTL, sorted(left.keys)
        # Some versions list the permissions of the root role, others do not.
        roles = {name: name != "root" and list(client.ask("RoleGet", rpc.AuthRoleGetRequest(role=name)).perm)
                 for name in client.ask("RoleList", rpc.AuthRoleListRequest()).roles}
        users = {name: list(client.ask("UserGet", rpc.AuthUserGetRequest(name=name)).roles)
                 for name in client.ask("UserList", rpc.AuthUserListRequest()).users}
        return {"revision": revision, "pairs": pairs, "before": list(before), "leases": leases, "roles": roles,
                "users": users}

    def etcdctl(self, server, *arguments, user="root", password=PASSWORD):
        return run("etcdctl", *ETCDCTL_PATIENCE, "--endpoints", server.endpoint, "--user", f"{user}:{password}", *arguments,
                   environment={"ETCDCTL_API": "3"})

    def check_users(self, server):
        self.assertEqual(server.etcdctl("auth", "enable").returncode, 0)
        self.assertIn("k00020", self.etcdctl(server, "get", "k00020", user="alice").stdout)
        self.assertIn("permission denied", self.etcdctl(server, "put", "k00020", "x", user="alice").stderr)
        self.assertIn("invalid user ID or password", self.etcdctl(
            server, "get", "k00020", user="alice", password="wrong").stderr)
        self.assertEqual(self.etcdctl(server, "put", "new", "x").returncode, 0)

    def save(self, server, name):
        done = server.etcdctl("snapshot", "save", self.space / name, f"--command-timeout={FILE_SECONDS}s", timeout=FILE_SECONDS)
        self.assertEqual(done.returncode, 0, done.stderr)
        return self.space / name

    def restore(self, program, file, name, *options):
        data = self.space / name
        done = run(*program, "snapshot", "restore", file, "--data-dir", data, "--name", name, "--initial-cluster",
                   f"{name}=http://localhost:2380", *options, timeout=FILE_SECONDS, environment={"ETCDCTL_API": "3"})
        self.assertEqual(done.returncode, 0, done.stderr)
        return data

    def test_an_etcd_starts_from_our_snapshot_and_we_from_that_etcds(self):
        node = self.start(Node)
        self.fill(node)
        expected = self.contents(node)
        file = self.save(node, "ours")
        status = run("etcdctl", "snapshot", "status", file, environment={"ETCDCTL_API": "3"})
        self.assertEqual(status.returncode, 0, status.stderr)
        self.assertIn(f", {expected['revision']}, ", status.stdout)
        node.stop()
        etcd = self.start(Etcd, self.restore(["etcdctl"], file, "there"))
        self.check_contents(etcd, expected)

        file = self.save(etcd, "theirs")
        again = self.start(Node, self.restore([leasehold()], file, "back", "--bump-revision", "0"))
        self.check_contents(again, expected)
        self.check_users(etcd)
        self.check_users(again)

    def test_we_save_the_snapshot_of_an_etcd(self):
        etcd = self.start(Etcd)
        self.client(etcd).ask("Put", rpc.PutRequest(key=b"k"))
        done = run(leasehold(), "snapshot", "save", self.space / "theirs", "--endpoints", etcd.endpoint)
        self.assertIn("saved 1 keys and 0 leases at revision 2", done.stdout, done.stderr)

    def test_a_key_whose_lease_is_missing_stays_as_in_etcd(self):
        etcd = self.start(Etcd)
        client = self.client(etcd)
        missing, other = 0x1122334455667701, 0x1122334455667702
        for lease in (LEASE, missing):
            client.ask("LeaseGrant", rpc.LeaseGrantRequest(ID=lease, TTL=TTL))
        client.ask("Txn", rpc.TxnRequest(success=[put(b"stranded", b"1", missing), put(b"moved", b"1", missing)]))
        client.ask("Put", rpc.PutRequest(key=b"moved", lease=LEASE))
        file = self.save(etcd, "theirs")
        # The lease gets another ID in its bucket, where the ID is both the key and the first field of the value.
        old, new = (
            lease.to_bytes(8, "big") + rpc.LeaseRevokeRequest(ID=lease).SerializeToString()
            for lease in (missing, other))
        pages = file.read_bytes()[:-32]
        self.assertIn(old, pages)
        pages = pages.replace(old, new)
        file.write_bytes(pages + hashlib.sha256(pages).digest())

        done = run(leasehold(), "snapshot", "restore", file, "--data-dir", self.space / "ours", "--name", "ours")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(done.stderr, "warning: keys whose lease is missing .*: 1, the first is .?stranded")
        pairs = self.client(self.start(Node, self.space / "ours")).everything()[1]
        self.assertEqual({pair.key: pair.lease for pair in pairs}, {b"stranded": 0, b"moved": LEASE})
        theirs = self.client(self.start(Etcd, self.restore(["etcdctl"], file, "there"))).everything()[1]
        self.assertEqual([pair.key for pair in theirs], [pair.key for pair in pairs])

    def test_we_start_from_an_etcds_snapshot_and_from_its_own_database(self):
        etcd = self.start(Etcd)
        self.fill(etcd)
        expected = self.contents(etcd)
        file = self.save(etcd, "theirs")
        etcd.stop()
        shutil.copy(etcd.data / "member/snap/db", self.space / "db")
        refused = run(leasehold(), "snapshot", "restore", self.space / "db", "--data-dir", self.space / "never")
        self.assertEqual(refused.returncode, 1)
        self.assertIn("--skip-hash-check", refused.stderr)
        for name, options in (("snapshot", []), ("database", ["--skip-hash-check"])):
            source = file if name == "snapshot" else self.space / "db"
            node = self.start(Node, self.restore([leasehold()], source, name, "--bump-revision", "0", *options))
            self.check_contents(node, expected)
            self.check_users(node)
            self.assertEqual(node.stop(), 0)

    def test_what_only_we_know_survives_our_own_tools(self):
        """The exact end of a lease survives, although etcd's format has no field for it."""
        node = self.start(Node)
        client = self.client(node)
        client.ask("LeaseGrant", rpc.LeaseGrantRequest(ID=LEASE, TTL=600))
        ask = rpc.LeaseTimeToLiveRequest(ID=LEASE)
        wait_until(lambda: client.ask("LeaseTimeToLive", ask).TTL < 598, "two seconds of the lease")
        # The state's clock is that of its last change.
        client.ask("Put", rpc.PutRequest(key=b"k"))
        file = self.save(node, "file")
        node.stop()
        restored = self.start(Node, self.restore([leasehold()], file, "restored"))
        self.assertLess(self.client(restored).ask("LeaseTimeToLive", ask).TTL, 598)


if __name__ == "__main__":
    unittest.main()
