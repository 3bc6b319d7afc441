"""The build engine of Examples/BuildEngine: its example as a new user runs it; its leaders killed, ended, paused and
disconnected repeatedly under load; and rare failures. `--soak`: 100 rounds on the node, on a cluster and on Debian's etcd."""

import json
import os
import random
import signal
import socket
import subprocess
import sys
import time
import unittest
from pathlib import Path

from harness import PKI, REPOSITORY, Background, Workspace, free_port, leasehold, patient, wait_until
from stores import EmbeddedStore, HostingCluster, SingleEtcd, Wall
from test_coordination_commands import is_running

SOAK = "SOAK" in os.environ
ROUNDS = 100 if SOAK else 5
LEAD_TTL = 2
# The allowance beyond the lease: the time for the store to notice the end, for the next leader to learn of it, and for the
# former one to stop. With --soak the limits are those of the acceptance test, on an idle machine.
NOTICE = 1.0 if SOAK else 60.0


def engine():
    """The build-engine program that was built together with leasehold."""
    return os.environ.get("BUILD_ENGINE") or str(Path(leasehold()).parent / "build-engine")


class Redis(Background):
    def __init__(self, space):
        self.port = free_port()
        super().__init__(space, "redis", [
            "redis-server", "--port", str(self.port), "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"])
        space.own(self)
        wait_until(self.answers, "Redis", 10)

    def answers(self):
        try:
            return self.call("PING") == "PONG"
        except OSError:
            return False

    def call(self, *words):
        """Opens a connection for each command. Returns the reply as text, number, list or None."""
        with socket.create_connection(("127.0.0.1", self.port), patient(5)) as connection, connection.makefile("rb") as answers:
            parts = [word.encode() if isinstance(word, str) else word for word in words]
            connection.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts))
            return self._read(answers)

    def _read(self, answers):
        line = answers.readline().rstrip()
        kind, rest = line[:1], line[1:]
        if kind == b"+":
            return rest.decode()
        if kind == b":":
            return int(rest)
        if kind == b"$":
            return None if rest == b"-1" else answers.read(int(rest) + 2)[:-2].decode()
        if kind == b"*":
            return [self._read(answers) for _ in range(int(rest))]
        raise AssertionError(line)


class Engine:
    """Schedulers and masters on a store. Each scheduler reaches only the store, through its own relays."""

    def __init__(self, space, kind, ttl=LEAD_TTL):
        self.space, self.ttl = space, ttl
        pki = PKI(space / "pki")
        self.store = kind(space, pki)
        self.sidecar = self.store.sidecar("s0", ["objects:ttl=7d"]).start()
        self.redis = Redis(space)
        self.timeline = space / "timeline"
        self.timeline.touch()
        self.common = [
            "--redis", f"127.0.0.1:{self.redis.port}", "--timeline", self.timeline, "--cacert", pki.authority, "--cert",
            pki.certificate("operator"), "--key", pki.key("operator"), "--api", self.sidecar.api_path]
        self.schedulers, self.masters, self.walls = {}, {}, {}
        self.pushed = 0
        self.starts = 0

    def start(self, name):
        self.starts += 1
        kind = name.split("-")[0]
        if kind == "scheduler":
            if name not in self.walls:
                self.walls[name] = [self.space.own(Wall(member.port)) for member in self.store.members]
            endpoints = [f"https://127.0.0.1:{wall.port}" for wall in self.walls[name]]
        else:
            endpoints = self.store.endpoints()
        process = Background(self.space, f"{name}-{self.starts}", [
            engine(), kind, "--name", name, "--endpoints", ",".join(endpoints), *self.common, "--ttl", str(self.ttl)])
        self.space.own(process)
        (self.schedulers if kind == "scheduler" else self.masters)[name] = process
        return self

    def lines(self):
        return [line.split(" ", 2) for line in self.timeline.read_text().splitlines()]

    def told(self, words):
        return any(words in what for _, _, what in self.lines())

    def leaderships(self):
        """(seconds since the epoch, leader, fencing token), in the order of their beginnings."""
        return [(int(at) / 1000, who, int(what.split()[-1])) for at, who, what in self.lines() if what.startswith("leads, ")]

    def task(self, name, script, pipeline="p"):
        """The script receives the output's name in $0."""
        return json.dumps({
            "id": name, "pipeline": pipeline, "command": ["sh", "-c", script, "{out}"],
            "output": f"{self.space}/out-{name}"})

    def submit(self, *task):
        self.redis.call("LPUSH", "engine:waiting", self.task(*task))

    def push(self, count):
        for _ in range(count):
            self.pushed += 1
            self.submit(f"t{self.pushed}", "sleep 0.0$(($$ % 9)); echo done > $0")

    def done(self):
        return self.redis.call("HLEN", "engine:effects")

    def effect(self, name):
        return self.redis.call("HGET", "engine:effects", name)

    def cancel(self, pipeline):
        status, answer = self.sidecar.call("POST", f"/v1/pipelines/{pipeline}/cancel", {"by": "ada"})
        if status >= 300:
            raise AssertionError(answer)


class Rounds(unittest.TestCase):
    kind = EmbeddedStore
    fates = ["kill", "end", "cut", "stop", "kill"]

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.engine = Engine(self.space, self.kind)
        for number in range(3):
            self.engine.start(f"scheduler-{number}").start(f"master-{number}")
        wait_until(lambda: self.engine.leaderships(), "the first leader", 20)

    def test_leaders_come_and_go(self):
        seed = int(os.environ.get("ENGINE_SEED", random.randrange(1 << 32)))
        print(f"  build engine on {self.kind.__name__}: {ROUNDS} rounds, ENGINE_SEED={seed}")
        chance = random.Random(seed)
        waits = {fate: [] for fate in self.fates}
        for number in range(ROUNDS):
            fate = self.fates[number % len(self.fates)]
            waits[fate].append(self.round(fate, chance))
        for fate, seconds in waits.items():
            print(f"  takeover after {fate}: {min(seconds):.2f} to {max(seconds):.2f} s in {len(seconds)} rounds")
        self.verdict()
        self.assertLess(max(waits["kill"] + waits["cut"]), LEAD_TTL + NOTICE)
        self.assertLess(max(waits["end"]), NOTICE)

    def round(self, fate, chance):
        engine = self.engine
        engine.push(chance.randrange(20, 60))
        time.sleep(chance.uniform(0, 1.5))
        count = len(engine.leaderships())
        _, leader, token = engine.leaderships()[-1]
        process, walls = engine.schedulers[leader], engine.walls[leader]
        began = time.time()
        if fate == "cut":
            # It still reaches Redis and the masters, so only its own clock prevents two leaders.
            part = chance.choice([Wall.close, Wall.silence])
            for wall in walls:
                part(wall)
        else:
            process.signal({"kill": signal.SIGKILL, "end": signal.SIGTERM, "stop": signal.SIGSTOP}[fate])
        if chance.random() < 0.3:
            master = chance.choice(list(engine.masters))
            engine.masters[master].process.kill()
            engine.masters[master].process.wait()
            engine.start(master)
        wait_until(lambda: len(engine.leaderships()) > count, f"a leader after {leader}'s {fate}", LEAD_TTL + 15, 0.02)
        took = engine.leaderships()[count][0] - began
        if fate in ("kill", "end"):
            process.process.wait(15)
            engine.start(leader)
            return took
        if fate == "stop":
            time.sleep(1)
            process.signal(signal.SIGCONT)
        wait_until(
            lambda: engine.told(f"leads no more, token {token}"), f"{leader}'s word that it leads no more", NOTICE, 0.02)
        for wall in walls:
            wall.heal()
        return took

    def verdict(self):
        engine = self.engine
        try:
            wait_until(lambda: engine.done() == engine.pushed, "the end of all tasks", 90, 0.2)
        except AssertionError:
            raise AssertionError(
                f"{engine.done()} of {engine.pushed} tasks are done; {engine.redis.call('LLEN', 'engine:waiting')} wait, "
                f"parked: {engine.redis.call('HGETALL', 'engine:parked-why')}") from None
        applied = engine.redis.call("LRANGE", "engine:applied", "0", "-1")
        self.assertEqual(sorted(applied), sorted({f"t{n}" for n in range(1, engine.pushed + 1)}))
        # A task whose master died may be waiting a second time, although it has been applied.
        wait_until(
            lambda: engine.redis.call("LLEN", "engine:waiting") == 0 and engine.redis.call("KEYS", "engine:processing:*") == [],
            "the end of what was given out again", 20)
        self.assertEqual(engine.redis.call("LLEN", "engine:parked"), 0)
        self.assertEqual([line for line in engine.lines() if "VIOLATION" in line[2]], [])
        runs = sum(what.startswith("works on ") for _, _, what in engine.lines())
        print(f"  {engine.pushed} tasks, each applied once; {runs - engine.pushed} of {runs} runs were second ones")


@unittest.skipUnless(SOAK, "the long form")
class RoundsOnEtcd(Rounds):
    kind = SingleEtcd


@unittest.skipUnless(SOAK, "the long form")
class RoundsOnCluster(Rounds):
    kind = HostingCluster


class RareTroubles(unittest.TestCase):
    """Provokes failures that rarely happen by chance."""

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.engine = Engine(cls.space, EmbeddedStore, ttl=30).start("scheduler-0").start("master-0")
        wait_until(lambda: cls.engine.leaderships() and cls.engine.told("is registered"), "a leader and a master", 60)

    def ask_master(self, **request):
        """Sends a request to a master like the leading scheduler."""
        record = json.loads(self.engine.store.etcdctl("get", "--print-value-only", "/services/master/master-0"))
        host, port = record["address"].split(":")
        with socket.create_connection((host, int(port)), patient(10)) as connection, connection.makefile("rw") as lines:
            print(json.dumps({"token": self.engine.leaderships()[-1][2], **request}), file=lines, flush=True)
            return json.loads(lines.readline())

    def test_a_task_that_a_former_leader_took_when_it_woke(self):
        """The former leader was paused while it waited in BLMOVE, and its tasks had been returned before it continued."""
        self.engine.redis.call("LPUSH", "engine:processing:1-0", self.engine.task("stolen", "echo > $0"))
        wait_until(lambda: self.engine.effect("stolen"), "the task's return", 60)

    def test_a_cancelled_command_takes_along_what_it_has_started(self):
        mark = self.space / "mark"
        self.engine.submit("tree", f"sleep 600 & echo $! > {mark}; wait", "felled")
        wait_until(lambda: mark.exists() and mark.read_text().strip(), "the task's start", 60)
        pid = int(mark.read_text())
        self.assertTrue(is_running(pid))
        self.engine.cancel("felled")
        wait_until(lambda: self.engine.effect("tree") == "cancelled", "the task's end", 60)
        wait_until(lambda: not is_running(pid), "the end of what the command has started", 60)

    def test_a_task_that_reaches_its_master_behind_the_cancellation(self):
        self.engine.cancel("outrun")
        task = json.loads(self.engine.task("late", "echo > $0", "outrun"))
        self.assertEqual(self.ask_master(operation="run", attempt=1, task=task)["outcome"], "done")
        self.assertEqual(self.engine.effect("late"), "cancelled")
        self.assertFalse((self.space / "out-late").exists())

    def test_a_parked_task_has_all_its_attempts_again(self):
        redis, mark = self.engine.redis, self.space / "mended"
        self.engine.submit("broken", f"test -e {mark} && echo > $0")
        wait_until(lambda: redis.call("LLEN", "engine:parked") == 1, "the end of its attempts", 60)
        mark.touch()
        redis.call("LMOVE", "engine:parked", "engine:waiting", "LEFT", "RIGHT")
        wait_until(lambda: self.engine.effect("broken"), "its success", 60)

    def test_redis_refuses_a_part_of_a_transaction(self):
        redis, log = self.engine.redis, self.engine.schedulers["scheduler-0"]
        redis.call("ACL", "SETUSER", "default", "-hdel")
        self.engine.submit("refused", "echo > $0")
        wait_until(lambda: "no permissions" in log.text(), "the refusal", 60)
        redis.call("ACL", "SETUSER", "default", "+hdel")
        wait_until(lambda: redis.call("KEYS", "engine:processing:*") == [], "empty hands", 60)
        self.engine.submit("next", "echo > $0")
        wait_until(lambda: self.engine.effect("next"), "the next task", 60)


class Approvals(unittest.TestCase):
    def test_the_next_leader_learns_of_a_decision_that_came_between_two_leaders(self):
        space = Workspace()
        self.addCleanup(space.close)
        engine = Engine(space, EmbeddedStore).start("scheduler-0").start("master-0")
        for name in ("approve", "reject"):
            engine.redis.call("HSET", "engine:awaiting", name, engine.task(name, "echo > $0"))
        wait_until(lambda: len(engine.sidecar.call("GET", "/v1/confirmations")[1]["confirmations"]) == 2, "the questions", 60)
        engine.schedulers["scheduler-0"].stop()
        for name in ("approve", "reject"):
            self.assertEqual(200, engine.sidecar.call("POST", f"/v1/confirmations/{name}/{name}", {})[0])
        engine.start("scheduler-1")
        wait_until(lambda: engine.effect("approve") and engine.told("reject is rejected"), "both outcomes", 60)
        self.assertIsNone(engine.effect("reject"))


class BesideACache(unittest.TestCase):
    def test_it_neither_acknowledges_nor_delays_an_eviction(self):
        space = Workspace()
        self.addCleanup(space.close)
        engine = Engine(space, EmbeddedStore, ttl=30)
        sidecar = engine.sidecar
        engine.start("scheduler-0").start("master-0")
        self.assertEqual(200, sidecar.call("POST", "/v1/caches/objects/entries", [{"key": "k"}])[0])
        self.assertEqual(202, sidecar.call("DELETE", "/v1/caches/objects/entries/k")[0])
        engine.submit("later", "sleep 600", "after")
        engine.cancel("after")
        wait_until(lambda: engine.effect("later") == "cancelled", "the task's end", 60)
        self.assertEqual(["k"], list(sidecar.entries("objects", "evicting")))
        server = space.own(sidecar.subscribe("server", cache="objects"))
        server.send({"op": "ack", "seq": server.expect("evict", key="k")["seq"]})
        wait_until(lambda: not sidecar.entries("objects"), "the end of the entry", 60)


class Story(unittest.TestCase):
    def test_it_is_told_to_its_end(self):
        self.tell(BUILD_ENGINE=engine())

    @unittest.skipUnless(SOAK, "may have to build the engine first, which takes many minutes")
    def test_it_is_told_by_a_newcomer_who_builds_it(self):
        self.tell()

    def tell(self, **environment):
        inherited = {name: value for name, value in os.environ.items() if name != "BUILD_ENGINE"}
        result = subprocess.run(
            [REPOSITORY / "Examples" / "BuildEngine" / "run"], text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            env={**inherited, "LEASEHOLD": os.path.abspath(leasehold()), **environment},
            timeout=patient(600 if environment else 5_400), stdin=subprocess.DEVNULL)
        self.assertEqual(result.returncode, 0, result.stdout[-4_000:])
        self.assertRegex(result.stdout, r"round two: 24 tasks done by \d+ hits in the cache")
        self.assertRegex(result.stdout, r"57 tasks, each done once")


if __name__ == "__main__":
    sys.exit(unittest.main())
