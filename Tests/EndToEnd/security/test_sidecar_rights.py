"""`leasehold sidecar --user` on a cluster with authentication: the permissions listed in docs/reference/etcd.md suffice for all
of its work."""

import base64
import itertools
import json
import time
import unittest

from harness import ETCDCTL_PATIENCE, PKI, Background, Workspace, leasehold, run, total, wait_until
from stores import SingleEtcd, SingleLeasehold
from test_sidecar_stores import CACHE, TTL, WINDOW, Consumer, Users
from verdict import note_repeat

PASSWORD = "correct horse"
ROOT = f"root:{PASSWORD}"
# At the default cost, a login on a busy machine takes longer than a TTL.
CHEAP_LOGINS = ["--bcrypt-cost", "4"]


class ReturningConsumer(Consumer):
    """A sidecar disconnects its subscribers when its store has been away for some seconds."""

    def connect(self, sidecar):
        self.sidecar = sidecar
        return super().connect(sidecar)

    def take(self, seconds=0.1):
        if self.lines.is_closed and self.sidecar.serves():
            self.subscribe(self.sidecar)
        super().take(seconds)


class Rights:
    """Run once for each server, by the classes below."""

    kind = None

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.store = self.kind(self.space, PKI(self.space / "pki"), CHEAP_LOGINS)
        for command in (
                ["role", "add", "cache"], ["role", "grant-permission", "cache", "readwrite", "/leasehold/", "--prefix"],
                ["role", "grant-permission", "cache", "readwrite", "/pipelines/cancel/", "--prefix"],
                ["role", "grant-permission", "cache", "read", "/services/", "--prefix"],
                ["user", "add", f"sidecar:{PASSWORD}"], ["user", "grant-role", "sidecar", "cache"],
                ["user", "add", ROOT], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
            self.store.etcdctl(*command)
        self.sidecar = self.store.sidecar("s0", [CACHE], ["--user", f"sidecar:{PASSWORD}"]).start()
        self.users = Users()

    def test_a_life_with_a_restart_of_the_store(self):
        consumer = ReturningConsumer(self, "one", self.users).connect(self.sidecar)
        self.addCleanup(consumer.close)
        rounds = itertools.count()

        def is_well():
            """Where leases get their full TTL again, the sidecar must end them."""
            if not self.outlives_a_restart(consumer, next(rounds)):
                note_repeat("no hit was accepted for a TTL")
                return False
            if not self.store.keeps_leases and total(self.sidecar.sidecar_metrics(), "leasehold_sweeper_evictions_total") == 0:
                note_repeat("etcd has ended the leases before this test could renew them")
                return False
            return True

        wait_until(is_well, "a restart that what is used outlives, and nothing else", 90)
        self.refuses_nothing()

    def leave_expiry_to_the_sweeper(self):
        """Renews the leases of the unused entries, because etcd's own expiry would otherwise race with the sweeper."""
        records = json.loads(self.store.etcdctl("--user", ROOT, "get", "--prefix", "/leasehold/", "-w", "json"))["kvs"]
        leases = {record["lease"] for record in records if "lease" in record and b"unused/" in base64.b64decode(record["key"])}
        etcdctl = ["etcdctl", *ETCDCTL_PATIENCE, *self.store.members[0].etcdctl_flags(), "--user", ROOT]
        for lease in leases:
            self.space.own(Background(self.space, "keep-alive", [*etcdctl, "lease", "keep-alive", f"{lease:x}"]))

    def outlives_a_restart(self, consumer, number):
        """Returns False if a used entry was evicted. The consumer checks that no hit had been accepted for a TTL, because a
        machine may be that slow."""
        unused, used = {f"unused/{number}/{n}" for n in range(50)}, {f"used/{number}/{n}" for n in range(5)}
        wait_until(lambda: self.users.try_hit(self.sidecar, *unused, *used), "the registration")
        # Its token is invalid afterwards.
        self.store.members[0].kill()
        self.store.members[0].start()
        if not self.store.keeps_leases:
            self.leave_expiry_to_the_sweeper()
        begun = time.monotonic()

        def is_over():
            self.users.try_hit(self.sidecar, *used)
            consumer.take(0.2)
            return time.monotonic() - begun > TTL + WINDOW and unused <= consumer.keys()

        wait_until(is_over, "the end of what nobody uses", 90)
        is_left = not consumer.keys() & used
        consumer.wait_for(used)
        return is_left

    def test_everything_else_that_it_keeps_in_the_store(self):
        call = self.sidecar.call
        lines = self.sidecar.subscribe("all")
        lines.expect("hello")
        self.assertEqual(call("PUT", "/v1/caches/c", {"emit-rate": 100})[0], 200)
        self.assertEqual(call("PUT", "/v1/caches/c/pins/release/*")[0], 201)
        self.assertEqual(call("PUT", "/v1/caches/c/entries/blob", {"size": 1})[0], 201)
        self.assertEqual(call("PUT", "/v1/caches/c/entries/action", {"refs": ["blob"]})[0], 201)
        self.assertEqual(call("DELETE", "/v1/caches/c/entries/blob")[0], 202)
        self.assertEqual([lines.expect("evict")["key"] for _ in range(2)], ["action", "blob"])
        self.assertEqual(call("POST", "/v1/pipelines/build-1/cancel", {"by": "ada"})[0], 202)
        self.assertEqual(lines.expect("pipeline-cancel")["id"], "build-1")
        self.store.etcdctl("--user", ROOT, "put", "/pipelines/cancel/build-2", "")
        self.assertEqual(lines.expect("pipeline-cancel")["id"], "build-2")
        self.assertEqual(call("PUT", "/v1/confirmations/deploy", {"timeout": "1s"})[0], 201)
        lines.expect("confirm-timeout", id="deploy")
        self.assertEqual(call("GET", "/v1/cluster")[0], 200)
        self.refuses_nothing()

    def test_a_lock_needs_its_name_and_the_list_of_locks_all_keys(self):
        grant = ["--user", ROOT, "role", "grant-permission", "cache"]
        lock = [leasehold(), "lock", "deploy", f"--api=unix:{self.sidecar.api_path}", "--", "true"]
        self.assertIn("permission denied", str(self.sidecar.call("POST", "/v1/locks/deploy", {"ttl": "10s"})))
        self.store.etcdctl(*grant, "readwrite", "deploy/", "--prefix")
        done = run(*lock)
        self.assertEqual(0, done.returncode, done.stderr)
        self.assertIn("permission denied", str(self.sidecar.call("GET", "/v1/locks")))
        self.store.etcdctl(*grant, "read", "", "--prefix")
        self.assertEqual(200, self.sidecar.call("GET", "/v1/locks")[0])

    def refuses_nothing(self):
        self.assertNotIn("permission denied", self.sidecar.log.read_text())
        wait_until(lambda: total(self.sidecar.sidecar_metrics(), "leasehold_evictor_leader") == 1, "the evictor")


class OnEtcd(Rights, unittest.TestCase):
    kind = SingleEtcd


class OnLeasehold(Rights, unittest.TestCase):
    kind = SingleLeasehold


if __name__ == "__main__":
    unittest.main()
