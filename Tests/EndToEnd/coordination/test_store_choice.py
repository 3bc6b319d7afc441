"""What is set up chooses the store of locks, cancels, confirmations and services, and not what answers at the moment."""

import os
import signal
import unittest

from harness import READY, SOAK, Background, Workspace, leasehold, wait_until
from privileges import needs_namespaces

RESTARTS = 10 if SOAK else 1
MEMBER = "unix:cluster/m1/api.sock"
# A machine with its own ports, and without the package.
MACHINE = """ip link set lo up
mkdir etc
cp -L /etc/hosts /etc/passwd /etc/group /etc/ld.so.cache etc
mount --bind etc /etc
mount -t tmpfs run /run
echo made
exec sleep infinity"""


@needs_namespaces
class Machine(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.count = 0
        self.variables = {"HOME": str(self.space), "XDG_STATE_HOME": str(self.space / "state")}
        machine = self.space.own(Background(self.space, "machine", ["unshare", "-mn", "sh", "-ec", MACHINE], cwd=self.space.path))
        self.await_text(machine, "made")
        self.inside = ["nsenter", f"--target={machine.process.pid}", "--mount", "--net", "--wd"]

    def start(self, *words, program=None):
        self.count += 1
        command = [*self.inside, program or os.path.abspath(leasehold()), *words]
        return self.space.own(Background(self.space, f"{self.count}", command, env=os.environ | self.variables))

    def await_text(self, command, text):
        wait_until(lambda: text in command.text(), f"the words {text!r}", log=command.log)
        return command

    def finish(self, command, code=0):
        self.assertEqual(code, command.process.wait(30), command.text())
        return command.text()

    def try_lock(self, *flags, code=0):
        return self.finish(self.start("lock", "deploy", "--timeout=0", *flags, "--", "true"), code)

    def hold(self, *words):
        return self.await_text(self.start(*words, "--", "sh", "-c", "echo running; exec sleep 3600"), "running")

    def start_node(self, *flags):
        self.node_flags = flags
        self.node = self.await_text(self.start("node", *flags), READY)

    def start_member(self, *flags):
        self.finish(self.start("cluster", "init", "localhost", "--cache=blobs", *flags))
        self.start_node("--config-file=cluster/m1/leasehold.yaml")

    def start_package(self, *flags):
        self.finish(self.start("-c", "mkdir /etc/leasehold /run/leasehold; touch /etc/leasehold/leasehold.yaml", program="sh"))
        self.start_node(
            "--data-dir=data", "--cache=c", "--sidecar-api=unix:/run/leasehold/api.sock",
            "--sidecar-events=/run/leasehold/events.sock", *flags)

    def start_watch(self):
        (self.space / "files").mkdir()
        watch = self.start("watch", "files", "--yes")
        wait_until(lambda: self.start("ls", "--cache=files").process.wait(30) == 0, "the watch's start", log=watch.log)

    def start_etcd(self):
        etcd = self.start("--data-dir=throw-away", program="etcd")
        wait_until(lambda: self.start("put", "k", "v", program="etcdctl").process.wait(30) == 0, "etcd's start", log=etcd.log)

    def check_restarts(self):
        holder = self.hold("lock", "deploy", "--ttl=10m")
        for number in range(RESTARTS):
            job = self.hold("pipeline", "run", f"p{number}")
            self.node.stop()
            second = self.start("lock", "deploy", "--", "touch", "overlap")
            service = self.start("service", "register", "--name=s", f"--address=host:{number}")
            question = self.start("confirm", "ask", f"q{number}")
            for command in (second, service, question):
                self.await_text(command, "trying again")
            cancel = self.await_text(self.start("pipeline", "cancel", f"p{number}"), "trying again")
            self.start_node(*self.node_flags)
            # On a busy machine, the start may take longer than a cancel waits. It says so, and is repeated.
            if cancel.process.wait(30) == 69:
                cancel = self.start("pipeline", "cancel", f"p{number}")
            self.finish(cancel)
            self.finish(job, 143)
            self.await_text(second, f"-{holder.process.pid}\n")
            self.await_text(question, "Waiting up to")
            self.finish(self.start("confirm", "approve", f"q{number}"))
            self.finish(question)
            self.await_text(service, "s is registered")
            self.assertIn(f"host:{number}", self.finish(self.start("service", "ls", "s")))
            second.stop()
            service.stop()
        self.assertIsNone(holder.process.poll(), holder.text())
        self.assertFalse((self.space / "overlap").exists())


class Restarts(Machine):
    def test_the_variable_wins_over_a_watch_and_an_etcd(self):
        self.start_watch()
        self.start_etcd()
        self.start_member("--ports=3379,3380,7379")
        self.variables["LEASEHOLD_API"] = MEMBER
        self.check_restarts()
        self.assertEqual("k\nv\n", self.finish(self.start("get", "--prefix", "", program="etcdctl")))

    def test_a_folder_cluster_wins_over_a_watch(self):
        self.start_watch()
        self.assertIn("uses your watch", self.try_lock())
        self.start_member()
        self.check_restarts()

    def test_the_package_wins_over_a_watch(self):
        self.start_watch()
        self.start_package(*(f"--{kind}-client-urls=unix:///run/leasehold/etcd.sock" for kind in ("listen", "advertise")))
        self.check_restarts()


class Ranks(Machine):
    def test_two_stores_get_a_warning(self):
        self.start_etcd()
        self.start_member("--ports=3379,3380,7379")
        self.hold("lock", "deploy", "--ttl=10m", f"--api={MEMBER}")
        self.assertRegex(self.try_lock(), f"uses the store at 127.0.0.1:2379, but .* {MEMBER} .* another store")
        self.variables["LEASEHOLD_API"] = MEMBER
        self.assertRegex(self.try_lock(code=75), "uses LEASEHOLD_API .* another store than 127.0.0.1:2379")
        self.assertNotIn("Warning", self.try_lock("--endpoints=127.0.0.1:2379") + self.try_lock(f"--api={MEMBER}", code=75))
        self.assertIn("--command-timeout is given, so this uses etcd's API", self.try_lock("--command-timeout=1m"))
        self.variables["ETCDCTL_API"] = "3"
        self.try_lock(code=75)
        self.variables["ETCDCTL_DIAL_TIMEOUT"] = "1m"
        self.assertIn("ETCDCTL_DIAL_TIMEOUT is given", self.try_lock())

    def test_one_store_gets_none(self):
        self.start_package("--sidecar-prefix=/other/", "--listen-client-urls=http://localhost:2379")
        wait_until(lambda: self.finish(self.start("get", "--prefix", "/other/nodes/", program="etcdctl")), "the first heartbeat")
        self.assertNotIn("Warning", self.try_lock())
        self.variables["LEASEHOLD_API"] = "unix:/run/leasehold/api.sock"
        self.assertNotIn("Warning", self.try_lock())

    def test_a_member_beside_a_stopped_package_gets_a_warning(self):
        self.start_package()
        self.node.stop()
        self.start_member()
        for said in (self.try_lock(), self.finish(self.start("pipeline", "cancel", "p"))):
            self.assertIn(f"the package's service does not answer, so this uses the node at {MEMBER}", said)

    def test_certificates_serve_both_apis(self):
        self.start_member()
        self.hold("lock", "deploy", "--ttl=10m")
        files = ["--cacert=cluster/client/ca.crt", "--cert=cluster/client/client.crt", "--key=cluster/client/client.key"]
        self.assertRegex(self.try_lock(*files, code=75), "the lock deploy is held by")
        self.finish(self.start("service", "ls", "--prefix=/own/", *files))
        self.variables["LEASEHOLD_API"] = "https://localhost:7379"
        self.assertRegex(self.try_lock(*files, code=75), "the lock deploy is held by")

    def test_silence_is_no_answer_about_tls(self):
        self.start_member()
        self.node.signal(signal.SIGSTOP)
        commands = [self.start(*words, "--", "true") for words in (["lock", "l"], ["elect", "e"], ["pipeline", "run", "p"])]
        for command in commands:
            self.await_text(command, "trying again")
        self.node.signal(signal.SIGCONT)
        for command in commands:
            self.finish(command)


if __name__ == "__main__":
    unittest.main()
