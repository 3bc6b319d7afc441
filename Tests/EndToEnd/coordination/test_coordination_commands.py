"""`leasehold elect`, `lock` and `service` on Debian's etcd and on a Leasehold node: together with etcdctl's commands, and with
kills, pauses and partitions. A command that leads continuously writes its fencing token into a file, which shows whether two
ever led at once."""

import json
import os
import random
import re
import signal
import time
import unittest
from pathlib import Path

from harness import Etcd, Node, Sidecar, Workspace, leasehold, run, spawn, wait_until
from stores import Wall

SOAK = "SOAK" in os.environ
# Each renewal waits for the disk, and a late renewal loses the leadership.
TTL, RENEWAL = (3, "1500ms") if SOAK else (6, "500ms")
# How long before the end of the lease the command is asked to end: time for a guard that stands still.
MARGIN = "500ms" if SOAK else "2s"
# The time for a store to notice the end of a lease, and for the next command to start. With --soak it is the limit of the
# acceptance test, on an idle machine.
NOTICE = 1.0 if SOAK else 60.0
# If a leader with this TTL has a successor within minutes, it has released the leadership explicitly.
LONG_TTL = 1_800


class OnServer:
    """Tests on one server, which is created for each class."""

    kind = None

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.server = cls.space.own(cls.kind(cls.space, None, tls=False)).start()

    @classmethod
    def tearDownClass(cls):
        cls.space.close()

    def setUp(self):
        self.name = self.id().split(".")[-1]
        self.endpoint = self.server.endpoint
        self.children = []

    def tearDown(self):
        for child in self.children:
            if child.poll() is None:
                child.send_signal(signal.SIGCONT)
                child.kill()
                child.wait()

    @property
    def environment(self):
        return {**os.environ, "ETCDCTL_ENDPOINTS": self.endpoint, "ETCDCTL_API": "3"}

    def call(self, *arguments, **options):
        return run(leasehold(), *arguments, environment=self.environment, **options)

    def etcdctl(self, *arguments):
        result = self.server.etcdctl(*arguments)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout

    def start(self, *arguments, log="log", **options):
        child = spawn([*arguments], self.space / f"{self.name}-{log}", env=self.environment, **options)
        self.children.append(child)
        return child

    def text(self, log):
        path = self.space / f"{self.name}-{log}"
        return path.read_text() if path.exists() else ""

    # The leader writes its token every tenth of a second, and reports when it is asked to end.

    @property
    def reigns(self):
        return self.space / f"{self.name}-reigns"

    def candidate(self, value, ttl=TTL, patience=""):
        script = (
            f"trap 'echo {value} asked >> {self.space}/{self.name}-asked; {patience or 'exit 5'}' TERM; "
            f"while :; do echo $LEASEHOLD_FENCING_TOKEN {value} $$ >> {self.reigns}; sleep 0.02; done")
        return self.start(
            leasehold(), "elect", "--ttl", f"{ttl}s", "--renewal", RENEWAL, "--margin", MARGIN, self.name, value, "--", "sh", "-c",
            script, log=value)

    def lines(self):
        return [line.split() for line in self.reigns.read_text().splitlines()] if self.reigns.exists() else []

    def leads(self, value):
        lines = self.lines()
        return bool(lines) and lines[-1][1] == value

    def await_leader(self, value, seconds=30):
        begun = time.monotonic()
        wait_until(
            lambda: self.leads(value), f"the leadership of {value}", seconds, log=self.space / f"{self.name}-{value}")
        return time.monotonic() - begun

    def queued(self, count):
        wait_until(
            lambda: len(self.etcdctl("get", "--prefix", f"{self.name}/", "--keys-only").split()) == count,
            f"the queue of {count}")

    def assert_one_at_a_time(self):
        tokens = [int(line[0]) for line in self.lines()]
        self.assertEqual(tokens, sorted(tokens), "a leader wrote after the next one had")


class Interoperation(OnServer):
    def test_etcdctl_and_ours_stand_in_one_election(self):
        theirs = self.start("etcdctl", "elect", self.name, "theirs", log="theirs")
        wait_until(lambda: "theirs\n" in self.text("theirs"), "etcdctl's election")
        listener = self.start(leasehold(), "elect", "--listen", self.name, log="listener")
        ours = self.candidate("ours", ttl=LONG_TTL)
        self.queued(2)
        wait_until(lambda: "theirs\n" in self.text("listener"), "our listener's word of etcdctl")
        self.assertEqual(self.lines(), [])
        theirs.send_signal(signal.SIGINT)
        self.await_leader("ours")
        wait_until(lambda: "ours\n" in self.text("listener"), "our listener's word of ours")
        second = self.start("etcdctl", "elect", self.name, "second", log="second")
        watcher = self.start("etcdctl", "elect", "--listen", self.name, log="watcher")
        self.queued(2)
        wait_until(lambda: "ours\n" in self.text("watcher"), "etcdctl's word of ours")
        ours.send_signal(signal.SIGTERM)
        self.assertEqual(ours.wait(30), 5, "the command's own exit code")
        wait_until(lambda: "second\n" in self.text("second"), "etcdctl's turn", 30)
        wait_until(lambda: "second\n" in self.text("watcher"), "etcdctl's word of it")
        wait_until(lambda: "second\n" in self.text("listener"), "our word of it")
        # Each pair of lines is a key, as created by etcd's library, and its value.
        keys = self.text("listener").splitlines()[::2]
        for key in keys:
            self.assertRegex(key, rf"^{self.name}/[1-9a-f][0-9a-f]*$")
        for child in (second, watcher, listener):
            child.send_signal(signal.SIGINT)

    def test_etcdctl_and_ours_take_turns_with_one_lock(self):
        marks = self.space / f"{self.name}-marks"
        script = f"echo in >> {marks}; sleep 0.1; echo out $ETCD_LOCK_REV >> {marks}"
        children = []
        for number in range(8):
            program = [leasehold(), "lock"] if number % 2 else ["etcdctl", "lock"]
            children.append(self.start(*program, self.name, "--", "sh", "-c", script, log=f"{number}"))
        for child in children:
            self.assertEqual(child.wait(60), 0)
        words = marks.read_text().split("\n")[:-1]
        self.assertEqual([word.split()[0] for word in words], ["in", "out"] * 8)
        # etcdctl leaves no keys behind, and neither does leasehold.
        self.assertEqual(self.etcdctl("get", "--prefix", self.name), "")

    def test_a_command_that_does_not_exist_and_exit_codes(self):
        for command, code in ([["no-such-program"], 127], [["sh", "-c", "exit 9"], 9], [["sh", "-c", "kill -9 $$"], 137]):
            for name in ("lock", "elect"):
                result = self.call(name, self.name, "--", *command)
                self.assertEqual(result.returncode, code, result.stderr)
        result = self.call("service", "register", "--name", "s", "--address", "a", "--", "sh", "-c", "exit 4")
        self.assertEqual(result.returncode, 4, result.stderr)
        for arguments in (
                ["elect"], ["elect", "--listen", "a", "b"], ["elect", "--ttl", "soon", "a"],
                ["elect", "--ttl", "2s", "--renewal", "2s", "a"], ["lock"], ["service", "register", "--name", "x"],
                ["service", "register", "--name", "x", "--address", "y", "--metadata", "z"],
                ["lock", "a", "--cert", "x"], ["lock", "a", "--user", "nobody"]):
            result = self.call(*arguments)
            self.assertEqual(result.returncode, 64, f"{arguments}: {result.stderr}")
            self.assertTrue(result.stderr)
        result = self.call("lock", "a", "--endpoints", "127.0.0.1:1", "--command-timeout", "300ms", "--timeout", "1s")
        self.assertEqual(result.returncode, 75, result.stderr)


class Successions(OnServer):
    def test_killed(self):
        first = self.candidate("first")
        self.await_leader("first")
        second = self.candidate("second")
        self.queued(2)
        first.kill()
        first.wait()
        died = time.monotonic()
        self.await_leader("second", TTL + NOTICE + 1)
        self.assertLess(time.monotonic() - died, TTL + NOTICE)
        self.assert_one_at_a_time()
        pid = int(self.lines()[0][2])
        self.assertFalse(Path(f"/proc/{pid}").exists(), "the command has not outlived its leader")
        second.terminate()
        self.assertEqual(second.wait(10), 5)

    def test_all_of_it_is_killed_but_the_command(self):
        """`pkill -9 leasehold` kills both elect and its guard."""
        first = self.candidate("first", ttl=LONG_TTL)
        self.await_leader("first")
        pid = int(self.lines()[0][2])
        guard = int(Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[1])
        os.kill(first.pid, signal.SIGSTOP)
        os.kill(guard, signal.SIGKILL)
        first.kill()
        wait_until(lambda: not is_running(pid), "the command's end")

    def test_asked_to_end(self):
        first = self.candidate("first", ttl=LONG_TTL)
        self.await_leader("first")
        self.candidate("second", ttl=LONG_TTL)
        self.queued(2)
        first.terminate()
        self.assertEqual(first.wait(10), 5)
        self.await_leader("second")
        self.assert_one_at_a_time()

    def test_a_command_that_ends_by_itself_makes_room(self):
        end = self.space / f"{self.name}-end"
        first = self.start(
            leasehold(), "elect", self.name, "short", "--", "sh", "-c", f"until [ -e {end} ]; do sleep 0.1; done")
        self.queued(1)
        self.candidate("second", ttl=LONG_TTL)
        self.queued(2)
        end.touch()
        self.assertEqual(first.wait(10), 0)
        self.await_leader("second")

    def test_a_waiter_that_is_asked_to_end_leaves_the_queue(self):
        self.candidate("first", ttl=LONG_TTL)
        self.await_leader("first")
        waiter = self.candidate("waiter", ttl=LONG_TTL)
        self.queued(2)
        waiter.terminate()
        self.assertEqual(waiter.wait(30), -signal.SIGTERM, "systemd would take the exit code 143 for a failure")
        self.queued(1)


class Pauses(OnServer):
    def test_the_leader_stands_still_for_longer_than_its_lease(self):
        """The guard ends the command in time, although the leader cannot."""
        first = self.candidate("first")
        self.await_leader("first")
        self.candidate("second")
        self.queued(2)
        first.send_signal(signal.SIGSTOP)
        pid = int(self.lines()[0][2])
        wait_until(lambda: not is_running(pid), "the command's end", TTL + NOTICE)
        self.await_leader("second", TTL + NOTICE)
        first.send_signal(signal.SIGCONT)
        self.assertEqual(first.wait(30), 75)
        self.assert_one_at_a_time()
        self.assertIn("lost", self.text("first"))

    def test_all_of_it_stands_still(self):
        """After a pause the guard first ends the command."""
        first = self.candidate("first")
        self.await_leader("first")
        self.candidate("second")
        self.queued(2)
        pid = int(self.lines()[0][2])
        guard = int(Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[1])
        for process in (pid, guard, first.pid):
            os.kill(process, signal.SIGSTOP)
        self.await_leader("second", TTL + NOTICE + 1)
        # Continue only the guard: otherwise the command might run first and write.
        os.kill(guard, signal.SIGCONT)
        wait_until(lambda: not is_running(pid), "the command's end", 2)
        first.send_signal(signal.SIGCONT)
        self.assertEqual(first.wait(30), 75)
        self.assert_one_at_a_time()

    def test_a_command_that_will_not_end_is_killed_in_time(self):
        first = self.candidate("first", patience=":")
        self.await_leader("first")
        self.candidate("second")
        self.queued(2)
        os.kill(first.pid, signal.SIGSTOP)
        self.await_leader("second", TTL + NOTICE + 1)
        self.assert_one_at_a_time()
        self.assertIn("first asked", self.text("asked"))
        first.send_signal(signal.SIGCONT)
        self.assertEqual(first.wait(30), 75)

    def test_the_leader_is_deposed(self):
        first = self.candidate("first", ttl=LONG_TTL)
        self.await_leader("first")
        self.etcdctl("del", "--prefix", f"{self.name}/")
        self.assertEqual(first.wait(5), 75)


class Absences(OnServer):
    def test_the_store_stands_still(self):
        first = self.candidate("first")
        self.await_leader("first")
        self.server.process.send_signal(signal.SIGSTOP)
        try:
            self.assertEqual(first.wait(TTL + 1 + NOTICE), 75)
            self.assertIn("first asked", self.text("asked"))
        finally:
            self.server.process.send_signal(signal.SIGCONT)
        self.candidate("second")
        self.await_leader("second")
        self.assert_one_at_a_time()

    def test_a_partition_and_a_compaction(self):
        """Soon after the connection is restored the list is correct, whatever was missed."""
        for mode in ("silence", "close"):
            with self.subTest(mode):
                wall = Wall(self.server.port)
                prefix = f"/services/{self.name}-{mode}/"
                try:
                    for name in "abc":
                        self.etcdctl("put", prefix + name, f"{name}:1")
                    watch = self.start(
                        leasehold(), "service", "watch", f"{self.name}-{mode}", "--endpoints", f"127.0.0.1:{wall.port}",
                        log=mode)
                    wait_until(lambda: self.known(mode) == set("abc"), "the first list")
                    getattr(wall, mode)()
                    wait_until(lambda: "! stale" in self.text(mode), "the word that the list is stale")
                    self.etcdctl("put", prefix + "d", "d:1")
                    self.etcdctl("del", prefix + "a")
                    revision = re.search(
                        r'"revision":(\d+)', self.server.etcdctl("del", prefix + "b", "-w", "json").stdout).group(1)
                    self.etcdctl("compact", revision, "--physical")
                    self.assertEqual(self.known(mode), set("abc"))
                    wall.heal()
                    wait_until(lambda: self.known(mode) == set("cd"), "the right list", NOTICE)
                    watch.terminate()
                finally:
                    wall.stop()

    def known(self, log):
        names = set()
        for line in self.text(log).splitlines():
            sign, name = line.split()[:2]
            if sign == "+":
                names.add(name)
            elif sign == "-":
                names.remove(name)
        return names


class Services(OnServer):
    def test_registered_while_it_runs(self):
        self.start(leasehold(), "service", "watch", "--json", self.name, log="watch")
        child = self.start(
            leasehold(), "service", "register", "--name", self.name, "--address", "10.0.0.1:80", "--id", "one", "--ttl",
            "600s", "--metadata", "weight=2", "--metadata", "zone=a=b", "--", "sleep", "600", log="one")
        wait_until(self.listed, "the registration", 30)
        self.assertEqual(
            self.listed(), [{"id": "one", "address": "10.0.0.1:80", "metadata": {"weight": "2", "zone": "a=b"}}])
        table = self.call("service", "ls", self.name).stdout
        self.assertEqual(table.splitlines()[1].split(), ["one", "10.0.0.1:80", "weight=2", "zone=a=b"])
        self.assertIn([self.name, "1"], [line.split() for line in self.call("service", "ls").stdout.splitlines()])
        wait_until(lambda: '"added"' in self.text("watch"), "the watcher's word of it")
        child.terminate()
        self.assertEqual(child.wait(30), -signal.SIGTERM)
        self.assertEqual(self.listed(), [])
        wait_until(lambda: '"removed"' in self.text("watch"), "the watcher's word of the end")
        events = [json.loads(line)["event"] for line in self.text("watch").splitlines()]
        self.assertEqual([event for event in events if event not in ("stale", "fresh")], ["added", "removed"])

    def test_killed_it_is_gone_within_its_ttl(self):
        child = self.start(
            leasehold(), "service", "register", "--name", self.name, "--address", "a:1", "--ttl", "2s", "--", "sleep", "600")
        wait_until(self.listed, "the registration", 30)
        time.sleep(1)
        child.kill()
        died = time.monotonic()
        wait_until(lambda: not self.listed(), "the end of the registration", 30)
        self.assertLess(time.monotonic() - died, 2 + NOTICE)

    def test_it_comes_back_after_the_store_was_away(self):
        self.start(
            leasehold(), "service", "register", "--name", self.name, "--address", "a:1", "--ttl", "2s", "--", "sleep", "600")
        wait_until(self.listed, "the registration", 30)
        self.server.process.send_signal(signal.SIGSTOP)
        time.sleep(3)
        self.server.process.send_signal(signal.SIGCONT)
        lease = json.loads(self.etcdctl("lease", "list", "-w", "json"))
        self.assertTrue(lease)
        wait_until(self.listed, "the registration once more", 30)
        time.sleep(2.5)
        wait_until(self.listed, "its renewal")

    def listed(self):
        result = self.call("service", "ls", "--json", self.name)
        self.assertEqual(result.returncode, 0, result.stderr)
        return [json.loads(line) for line in result.stdout.splitlines()]


class Guard(unittest.TestCase):
    """Tests the process between a leader and its command through its orders on descriptor 3."""

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.mark = self.space / "mark"
        self.writing = None

    def guard(self, script, *orders):
        self.end_orders()
        reading, self.writing = os.pipe()
        self.addCleanup(self.end_orders)
        for order in orders:
            self.order(order)
        words = " ".join([leasehold(), "guard", "server", "3", "10000", "--", "sh", "-c", f'"{script}"'])
        child = spawn(["bash", "-c", f"exec {words} 3<&{reading}"], self.space / "log", pass_fds=(reading,))
        os.close(reading)
        self.addCleanup(lambda: child.poll() is None and (child.kill(), child.wait()))
        return child

    def end_orders(self):
        if self.writing is not None:
            os.close(self.writing)
        self.writing = None

    def order(self, text):
        os.write(self.writing, text if isinstance(text, bytes) else f"{text}\n".encode())

    @staticmethod
    def until(stop, kill):
        now = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
        return f"until {now + int(stop * 1e9)} {now + int(kill * 1e9)}"

    def test_no_command_before_the_first_order_and_none_after_its_time(self):
        child = self.guard(f"echo ran > {self.mark}")
        time.sleep(0.2)
        self.assertFalse(self.mark.exists())
        self.order("free")
        self.assertEqual(child.wait(30), 0)
        self.assertTrue(self.mark.exists())
        self.mark.unlink()
        self.assertEqual(self.guard(f"echo ran > {self.mark}", self.until(-2, -1)).wait(30), 75)
        self.assertFalse(self.mark.exists())

    def test_a_signal_before_it_has_begun(self):
        self.assertEqual(self.guard(f"echo ran > {self.mark}", "free", "signal 15").wait(30), 143)
        self.assertFalse(self.mark.exists())

    def test_deadlines_that_move(self):
        begun = time.monotonic()
        child = self.guard("exec sleep 60", self.until(60, 60))
        # First an earlier end than before, then a later one.
        self.order(self.until(6, 7))
        self.order(self.until(8, 9))
        self.assertEqual(child.wait(60), 75)
        self.assertGreater(time.monotonic() - begun, 7.4)

    def test_what_ignores_being_asked_is_killed_with_all_that_it_has_started(self):
        child = self.guard(
            f"trap '' TERM; (setsid sleep 61 & echo \\$! > {self.mark}); sleep 62", self.until(60, 60))
        wait_until(lambda: self.mark.exists() and self.mark.read_text().strip(), "the grandchild's start")
        grandchild = int(self.mark.read_text())
        self.assertTrue(is_running(grandchild))
        self.order(self.until(0.5, 0.8))
        self.assertEqual(child.wait(30), 75)
        self.assertFalse(is_running(grandchild))

    def test_who_tidies_up_after_a_signal_is_waited_for(self):
        """The shell ends at once, but a process that it has started does not. The end of the guard would let the next leader
        start."""
        tidied = self.space / "tidied"
        script = (
            f"(trap 'sleep 1; touch {tidied}; exit' TERM; echo \\$\\$ > {self.mark}; while :; do sleep 0.1; done); exit 3")
        for reaches_all in (False, True):
            with self.subTest(reaches_all=reaches_all):
                child = self.guard(script, "free")
                wait_until(lambda: self.mark.exists() and self.mark.read_text().strip(), "the command's start")
                if reaches_all:
                    # As from a terminal or systemd: the signal kills the shell before the guard is notified.
                    shell = int(self.mark.read_text())
                    os.kill(shell, signal.SIGTERM)
                    wait_until(lambda: not is_running(shell), "the shell's end")
                self.order("signal 15")
                self.assertEqual(child.wait(10), 143, "the command's own exit code")
                self.assertTrue(tidied.exists())
                tidied.unlink()
                self.mark.unlink()

    def test_a_deadline_ends_the_waiting_after_a_signal(self):
        child = self.guard(
            f"(trap '' TERM; echo \\$\\$ > {self.mark}; sleep 61); exit 3", self.until(60, 60))
        wait_until(lambda: self.mark.exists() and self.mark.read_text().strip(), "the command's start")
        self.order("signal 15")
        shell = int(self.mark.read_text())
        wait_until(lambda: not is_running(shell), "the shell's end")
        self.order(self.until(0.2, 0.4))
        self.assertEqual(child.wait(30), 75)

    def test_the_end_of_its_leader(self):
        child = self.guard("exec sleep 60", self.until(60, 60))
        time.sleep(0.3)
        self.end_orders()
        self.assertEqual(child.wait(30), 75)

    def test_orders_that_are_none(self):
        generator = random.Random(5)
        child = self.guard(f"until [ -e {self.mark} ]; do sleep 0.1; done", "free")
        for _ in range(300):
            noise = bytes(generator.randrange(256) for _ in range(generator.randrange(30))).replace(b"stop", b"")
            self.order(generator.choice([b"until ", b"until 1 ", b"signal ", b"signal x", b"stop", b""]).replace(
                b"stop", b"stopp") + noise.replace(b"\n", b"") + b" z\n")
        self.mark.touch()
        self.assertEqual(child.wait(30), 0, (self.space / "log").read_text())
        # An order without an end time ends the command.
        child = self.guard("exec sleep 60", "free", b"x" * 9_000)
        self.assertEqual(child.wait(30), 75)


class NodesOnEtcd(unittest.TestCase):
    """Sidecars send beats, and each of them shows all nodes."""

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def sidecar(self, name, server, beat="1s"):
        return self.space.own(
            Sidecar(self.space, None, [server.endpoint], name, ["c:ttl=1d"], extra=["--sidecar-beat", beat])).start()

    @staticmethod
    def states(sidecar):
        """The states are empty while the store is slow to answer."""
        status, page = sidecar.call("GET", "/v1/cluster")
        assert status == 200, page
        return {} if page["stale"] else {node["name"]: node["state"] for node in page["nodes"]}

    def test_up_and_down(self):
        server = self.space.own(Etcd(self.space, None, tls=False)).start()
        first, second = self.sidecar("s1", server), self.sidecar("s2", server)
        # If it is down within minutes, it has deregistered.
        third = self.sidecar("s3", server, beat="10m")
        wait_until(lambda: self.states(first) == {"s1": "up", "s2": "up", "s3": "up"}, "three nodes that are up")
        second.kill()
        died = time.monotonic()
        wait_until(lambda: self.states(first).get("s2") == "down", "a node's end", 30)
        # etcd's minimum TTL is two seconds, and this sidecar has a beat of one second.
        self.assertLess(time.monotonic() - died, 2 + 1 + NOTICE)
        third.stop()
        wait_until(lambda: self.states(first).get("s3") == "down", "a node's farewell", 15)

        def rows():
            top = run(leasehold(), "top", "--api", f"unix:{first.api_path}", "--count", "1")
            return [line.split()[:2] for line in top.stdout.split("NODE")[1].splitlines()[1:4]]
        expected = [["s2", "down"], ["s3", "down"], ["s1", "up"]]
        wait_until(lambda: rows() == expected, lambda: f"{expected} in top, which has {rows()},")
        second.start()
        wait_until(lambda: self.states(first).get("s2") == "up", "its return")
        # A sidecar that receives nothing does not judge others.
        server.process.send_signal(signal.SIGSTOP)
        wait_until(lambda: first.call("GET", "/v1/cluster")[1]["stale"], "the word that the store is away")
        server.process.send_signal(signal.SIGCONT)
        wait_until(lambda: not first.call("GET", "/v1/cluster")[1]["stale"], "the word that it is back")
        wait_until(lambda: self.states(first) == {"s1": "up", "s2": "up", "s3": "down"}, "the states")


class NodesOnLeasehold(unittest.TestCase):
    def test_up(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, "n7", tls=False, caches=["c:ttl=1d"], extra=["--sidecar-beat", "1s"])).start()
        wait_until(lambda: NodesOnEtcd.states(node) == {"n7": "up"}, "the node's own beat")
        time.sleep(3)
        wait_until(lambda: NodesOnEtcd.states(node) == {"n7": "up"}, "the next beats")


def is_running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] not in "ZX"
    except (FileNotFoundError, ProcessLookupError):
        return False


class InteroperationOnEtcd(Interoperation, unittest.TestCase):
    kind = Etcd


class InteroperationOnLeasehold(Interoperation, unittest.TestCase):
    kind = Node


class SuccessionsOnEtcd(Successions, unittest.TestCase):
    kind = Etcd


class SuccessionsOnLeasehold(Successions, unittest.TestCase):
    kind = Node


class PausesOnEtcd(Pauses, unittest.TestCase):
    kind = Etcd


class PausesOnLeasehold(Pauses, unittest.TestCase):
    kind = Node


class AbsencesOnEtcd(Absences, unittest.TestCase):
    kind = Etcd


class AbsencesOnLeasehold(Absences, unittest.TestCase):
    kind = Node


class ServicesOnEtcd(Services, unittest.TestCase):
    kind = Etcd


class ServicesOnLeasehold(Services, unittest.TestCase):
    kind = Node


@unittest.skipUnless(SOAK, "only with --soak")
class ManyKills(OnServer):
    """A hundred leaders are killed, paused for long, or asked to end. There are never two leaders, and the next one starts in
    time."""

    def test_rounds(self):
        value = 0
        candidates = {}
        for _ in range(3):
            value += 1
            candidates[f"c{value}"] = self.candidate(f"c{value}")
        slowest = 0
        for number in range(100):
            lines = len(self.lines())
            wait_until(lambda: len(self.lines()) > lines, "a leader", TTL + 2 * NOTICE + 2)
            leader = self.lines()[-1][1]
            kind = number % 3
            begun = time.monotonic()
            candidates[leader].send_signal([signal.SIGKILL, signal.SIGTERM, signal.SIGSTOP][kind])
            wait_until(lambda: self.lines()[-1][1] != leader, "another leader", TTL + NOTICE + 2)
            took = time.monotonic() - begun
            self.assertLess(took, TTL + NOTICE if kind != 1 else 1, f"round {number}")
            slowest = max(slowest, took)
            candidates[leader].send_signal(signal.SIGCONT)
            candidates.pop(leader).wait(10)
            value += 1
            candidates[f"c{value}"] = self.candidate(f"c{value}")
        self.assert_one_at_a_time()
        print(f"  100 reigns on {self.server.program}; the longest time without a leader {slowest:.2f} s")


class ManyKillsOnEtcd(ManyKills, unittest.TestCase):
    kind = Etcd


class ManyKillsOnLeasehold(ManyKills, unittest.TestCase):
    kind = Node
