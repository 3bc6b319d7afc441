"""Locks through a sidecar: they share etcd's queue, and commands never overlap when a sidecar is frozen, cut off or killed."""

import contextlib
import signal
import unittest

from fleet import MEMBERS, Fleet, Namespaces
from harness import Background, Etcd, Node, Sidecar, Workspace, leasehold, run, wait_until

TTL = "3s"
# Ignores SIGTERM, and has a child that does, too. The kernel's lock on a file shows any overlap.
STUBBORN = """trap '' TERM
exec 9>>"$0/inside"
flock -n 9 || touch "$0/overlap"
echo $LEASEHOLD_FENCING_TOKEN >>"$0/tokens"
until [ -e "$0/end-$LEASEHOLD_FENCING_TOKEN" ]; do sleep 0.1; done"""


class Contest(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        (self.space / "tokens").touch()
        self.count = 0

    def contend(self, *place, ttl=TTL):
        self.count += 1
        return self.space.own(Background(self.space, f"lock-{self.count}", [
            leasehold(), "lock", "team/deploy", "--ttl", ttl, *place, "--", "sh", "-c", STUBBORN, self.space.path]))

    def tokens(self):
        return [int(token) for token in (self.space / "tokens").read_text().split()]

    def await_holder(self, number):
        wait_until(lambda: len(self.tokens()) >= number, f"holder number {number}", 60)
        self.assertEqual(sorted(set(self.tokens())), self.tokens())
        self.assertFalse((self.space / "overlap").exists())

    def finish(self, holder):
        (self.space / f"end-{self.tokens()[-1]}").touch()
        self.assertEqual(0, holder.process.wait(20), holder.text())


class OnEachStore(Contest):
    def check(self, server, sidecar):
        by_sidecar, by_etcd = [f"--api=unix:{sidecar.api_path}"], [f"--endpoints={server.endpoint}"]
        holders = []
        for place in (by_sidecar, by_etcd, by_sidecar, by_sidecar):
            holders.append(self.contend(*place, ttl="1m"))
            wait_until(lambda: [lock["waiting"] for lock in sidecar.call("GET", "/v1/locks")[1]["locks"]] == [len(holders) - 1],
                       "the place in the queue", log=holders[-1].log)
        listener = self.space.own(Background(self.space, "listen", [leasehold(), "elect", "--listen", "team/deploy", *by_sidecar]))
        for number, holder in enumerate(holders, 1):
            self.await_holder(number)
            lock = sidecar.call("GET", "/v1/locks/team%2Fdeploy")[1]
            self.assertEqual(self.tokens()[-1], lock["token"])
            self.assertTrue(lock["value"].endswith(f"-{holder.process.pid}"), "the order of arrival")
            wait_until(lambda lock=lock: f"{lock['key']}\n{lock['value']}" in listener.text(), "the news", log=listener.log)
            if holder is not holders[-1]:
                self.finish(holder)
        server.etcdctl("del", lock["key"])
        self.assertEqual(75, holders[-1].process.wait(20))
        self.assertIn("the key was deleted", holders[-1].text())
        self.assertEqual({"locks": [], "complete": True}, sidecar.call("GET", "/v1/locks")[1])
        self.check_that_other_keys_are_out_of_reach(server, sidecar)

    def check_that_other_keys_are_out_of_reach(self, server, sidecar):
        for name in ("/leasehold/r/c", "/services", "/pipelines", "/pipelines/cancel/x"):
            done = run(leasehold(), "lock", name, f"--api=unix:{sidecar.api_path}", "--", "true")
            self.assertIn("have another meaning", done.stderr)
        server.etcdctl("put", "secrets/password", "hunter2")
        self.assertEqual({"name", "token", "revision"}, set(sidecar.call("GET", "/v1/locks/secrets")[1]))
        candidate = sidecar.call("POST", "/v1/locks/own", {"ttl": "1m"})[1]["candidate"]
        self.assertEqual(204, sidecar.call("DELETE", f"/v1/locks/other/{candidate}")[0])
        self.assertEqual(204, sidecar.call("PUT", f"/v1/locks/own/{candidate}")[0], "a lease is reached only through its key")

    def test_on_a_node(self):
        node = self.space.own(Node(self.space, None, tls=False, caches=["c"]))
        node.start()
        self.check(node, node)

    def test_on_an_etcd(self):
        etcd = self.space.own(Etcd(self.space, None, tls=False))
        etcd.start()
        sidecar = self.space.own(Sidecar(self.space, None, [etcd.endpoint], caches=["c"]))
        sidecar.start()
        self.check(etcd, sidecar)


@unittest.skipUnless(Namespaces.is_possible(), "only root can make namespaces")
class OnAttachedMachines(Contest):
    def test_commands_never_overlap(self):
        fleet = Fleet(self.space, ["c"], Namespaces(self.space))
        fleet.start(*MEMBERS)
        for name in ("one", "two"):
            fleet.attach(name, "--role", "engine")

        @contextlib.contextmanager
        def frozen(process):
            process.signal(signal.SIGSTOP)
            yield
            process.signal(signal.SIGCONT)

        @contextlib.contextmanager
        def killed(name):
            fleet.kill(name)
            yield
            fleet.start(name)

        faults = [lambda name, _: frozen(fleet.processes[name]), lambda name, _: fleet.network.cut(name, MEMBERS),
                  lambda name, _: killed(name), lambda _, holder: frozen(holder)]
        for fault in faults:
            before = len(self.tokens())
            holder = self.contend(f"--api=unix:{fleet.folder}/one/api.sock")
            self.await_holder(before + 1)
            successor = self.contend(f"--api=unix:{fleet.folder}/two/api.sock", ttl="1m")
            with fault("one", holder):
                self.await_holder(before + 2)
            self.assertEqual(75, holder.process.wait(20), holder.text())
            self.finish(successor)
        survivor = self.contend(f"--api=unix:{fleet.folder}/two/api.sock", "--renewal", "1s", ttl="1m")
        self.await_holder(2 * len(faults) + 1)
        fleet.kill(fleet.member_of("two"))
        wait_until(lambda: fleet.call("two", "GET", "/v1/locks")[0] == 200, "another member")
        self.finish(survivor)


if __name__ == "__main__":
    unittest.main()
