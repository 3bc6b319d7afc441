"""`lock`, `elect`, `service register` and `pipeline run` treat a command as `flock` and `timeout` do, or the table says why not."""

import signal
import time
import unittest
from collections import namedtuple
from dataclasses import dataclass

from harness import Node, Workspace, leasehold, run, wait_until
from shell_job import TOOL, ShellJob

COMMANDS = {
    "lock": "lock {} --ttl=5m", "elect": "elect {} --ttl=5m", "register": "service register --name=s --address={}",
    "pipeline": "pipeline run {}"}
# The outermost command comes first.
STACKS = [*([name] for name in COMMANDS), ["pipeline", "lock"], ["lock", "pipeline"], ["elect", "register"]]
# A second signal would come within this time.
QUIET_SECONDS = 0.6

FLOCK = ["flock", "--close", "lock-file"]
TIMEOUT = ["timeout", "--kill-after=10m", "1h"]
SCRIPT = f"{TOOL} a; echo next >out"
STARTED = "until [ -s a.pid ]; do sleep 0.05; done"

Difference = namedtuple("Difference", "applies aspect value reason")


def always(_):
    return True


STAYS = Difference(always, "stays", True, "the lock or the job lasts until its tools have cleaned up")
CODE_143 = Difference(lambda stack: stack[0] == "pipeline", "status", "143", "`pipeline run` promises 143 after a stop")


@dataclass
class Row:
    """`outcome` is what happens under `peer`: the signals of the tools `a` and `b`, whether the wrapper `stays` while the tools
    work, and its `status`. What the script writes to the file `out` is compared as it is."""

    peer: list
    script: str
    event: object
    outcome: dict
    differences: tuple = ()
    caller: tuple = ()


def sends(number):
    return lambda job: job.signal(number)


TABLE = {
    "exit code and input": Row(
        FLOCK, "head -n 1 >out; test -t 0 && echo terminal >>out; exit 7", lambda job: job.type(b"typed\n"),
        {"stays": False, "status": "7"}),
    "death by a signal": Row(FLOCK, "kill -KILL $$", None, {"stays": False, "status": "137"}),
    "descriptors and bytes": Row(
        FLOCK, "{ ls /proc/self/fd; echo three >&3; cat three; echo \udcff $ODD; } >out", None, {"stays": False, "status": "0"},
        caller=("env", "ODD=\udcfe", "bash", "-c", 'exec "$@" 3>three 4</dev/null 9>nine', "-")),
    "ignored and blocked signals": Row(
        FLOCK, "exec grep -E '^Sig(Ign|Blk)' /proc/self/status >out", None, {"stays": False, "status": "0"},
        caller=("env", "--ignore-signal=HUP,INT,PIPE,TSTP", "--block-signal=USR2")),
    "Ctrl-C": Row(FLOCK, SCRIPT, ShellJob.interrupt, {"a": "SIGINT", "stays": False, "status": "SIGINT"}, (STAYS,)),
    "Ctrl-C in a loop": Row(
        FLOCK, f"echo deploying >>out; exec {TOOL} a", ShellJob.interrupt, {"a": "SIGINT", "stays": False, "status": "SIGINT"},
        (STAYS,), caller=("bash", "-c", 'for host in 1 2 3; do "$@"; done', "-")),
    "Ctrl-C and another group": Row(
        FLOCK, f"setsid --fork {TOOL} b; until [ -s b.pid ]; do sleep 0.05; done; {SCRIPT}", ShellJob.interrupt,
        {"a": "SIGINT", "b": "", "stays": False, "status": "SIGINT"},
        (STAYS, Difference(always, "b", "SIGINT", "a request to stop is for all that the command has started"))),
    "SIGINT": Row(TIMEOUT, SCRIPT, sends(signal.SIGINT), {"a": "SIGINT", "stays": True, "status": "SIGINT"}),
    "SIGTERM": Row(
        TIMEOUT, SCRIPT, sends(signal.SIGTERM), {"a": "SIGTERM", "stays": False, "status": "SIGTERM"}, (STAYS, CODE_143)),
    "SIGTERM to the group": Row(
        FLOCK, SCRIPT, lambda job: job.signal_group(signal.SIGTERM), {"a": "SIGTERM", "stays": False, "status": "SIGTERM"},
        (STAYS, CODE_143)),
    "SIGTERM to each process": Row(
        FLOCK, f"setsid {TOOL} b & {SCRIPT}", lambda job: job.signal_all(signal.SIGTERM),
        {"a": "SIGTERM", "b": "SIGTERM", "stays": False, "status": "SIGTERM"}, (STAYS, CODE_143)),
    "a timeout around it": Row(
        FLOCK, SCRIPT, sends(signal.SIGALRM), {"a": "SIGTERM", "stays": False, "status": "124"}, (STAYS,), caller=TIMEOUT),
    "nohup": Row(
        FLOCK, SCRIPT, lambda job: job.signal_group(signal.SIGHUP), {"a": "", "stays": True, "status": "0"}, caller=("nohup",)),
    "SIGHUP ends a script": Row(
        TIMEOUT, SCRIPT, sends(signal.SIGHUP), {"a": "SIGHUP", "stays": False, "status": "SIGHUP"},
        (STAYS, CODE_143._replace(applies=lambda stack: "pipeline" in stack))),
    "SIGHUP reloads a server": Row(
        ["timeout", "--foreground", "1h"], f"{TOOL} b & exec {TOOL} a", sends(signal.SIGHUP),
        {"a": "SIGHUP", "b": "", "stays": True, "status": "0"}),
    "SIGUSR1": Row(
        ["timeout", "--foreground", "--signal=USR1", "1h"], f"{TOOL} b & exec {TOOL} a", sends(signal.SIGUSR1),
        {"a": "SIGUSR1", "b": "", "stays": True, "status": "0"}),
    "the wrapper is killed": Row(
        FLOCK, f"{TOOL} a; true", sends(signal.SIGKILL), {"a": "", "stays": False, "status": "SIGKILL"},
        (Difference(always, "a", "SIGTERM", "nothing would renew the lease, or hear of a cancel"),)),
    "success leaves a server": Row(FLOCK, f"{TOOL} a & {STARTED}", None, {"a": "", "stays": False, "status": "0"}),
    "failure leaves a daemon": Row(FLOCK, f"setsid {TOOL} a & {STARTED}; false", None, {"a": "", "stays": False, "status": "1"}),
    "failure leaves an upload": Row(
        FLOCK, f"{TOOL} a & {STARTED}; false", None, {"a": "", "stays": False, "status": "1"},
        (Difference(lambda stack: "lock" in stack, "stays", True, "a child can inherit flock's lock, but not a lease"),)),
}


class WithNode(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(self.space, None, tls=False, caches=["c"])).start()

    def wrapper(self, stack, name):
        return [word for command in stack
                for word in (leasehold(), *COMMANDS[command].format(name).split(), f"--api=unix:{self.node.api_path}", "--")]

    def start(self, name, words, script, has_terminal=False):
        return self.space.own(ShellJob(self.space / name, [*words, "sh", "-c", script], has_terminal))

    def assert_steady(self, observe, expected, quiet_seconds=QUIET_SECONDS):
        wait_until(lambda: observe() == expected, lambda: f"{expected}, instead of {observe()},")
        end = time.monotonic() + quiet_seconds
        wait_until(lambda: observe() != expected or time.monotonic() > end, "the end of the quiet time")
        self.assertEqual(expected, observe())

    def assert_no_lock_and_no_fault(self):
        # A cache without a subscriber or without a use would be a fault of its own.
        self.space.own(self.node.subscribe("server")).expect("hello")
        self.assertEqual(201, self.node.call("POST", "/v1/caches/c/hit/k")[0])
        self.assertEqual([], self.node.call("GET", "/v1/locks")[1]["locks"])
        doctor = run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}")
        self.assertEqual(0, doctor.returncode, doctor.stdout)


class Table:
    has_terminal = None

    def test_each_difference_has_its_reason(self):
        for number, (title, row) in enumerate(TABLE.items()):
            with self.subTest(title):
                self.check(number, row)

    def outcome(self, row, stack):
        outcome = dict(row.outcome)
        for difference in row.differences:
            self.assertTrue(difference.reason)
            self.assertNotEqual(row.outcome[difference.aspect], difference.value)
            if difference.applies(stack):
                outcome[difference.aspect] = difference.value
        return outcome

    def check(self, number, row):
        peer = self.start(f"{number}-peer", [*row.caller, *row.peer], row.script, self.has_terminal)
        expected = {peer: row.outcome}
        for stack in STACKS:
            name = "-".join([str(number), *stack])
            job = self.start(name, [*row.caller, *self.wrapper(stack, name)], row.script, self.has_terminal)
            expected[job] = self.outcome(row, stack)
        tools = [name for name in "ab" if name in row.outcome]
        for job in expected:
            for tool in tools:
                job.await_file(f"{tool}.pid")
        for job in expected if row.event else []:
            row.event(job)

        def unexplained():
            found = []
            for job, outcome in expected.items():
                seen = {"stays": not job.read("status"), **{tool: job.read(f"{tool}.signals") for tool in tools}}
                found += [(job.folder.name, aspect, value) for aspect, value in seen.items() if value != outcome[aspect]]
            return found

        self.assert_steady(unexplained, [])
        for job in expected:
            job.finish_tools()
        for job, outcome in expected.items():
            for tool in tools:
                job.await_file(f"{tool}.finished")
            self.assertEqual(outcome["status"], job.await_file("status"), f"{job.folder.name}: {job.read('log')}")
            self.assertEqual(peer.read("out"), job.read("out"), job.folder.name)


class WithTerminal(Table, WithNode):
    has_terminal = True


class WithoutTerminal(Table, WithNode):
    has_terminal = False


class Stops(WithNode):
    def test_a_cancel_reaches_a_tool_once_and_leaves_it_time(self):
        pipeline = self.wrapper(["pipeline"], "p")
        wrappers = [
            pipeline, pipeline + self.wrapper(["lock"], "inner"), self.wrapper(["lock"], "outer") + pipeline, pipeline + pipeline,
            pipeline + TIMEOUT, [*pipeline, "sh", "-c", '"$@"; true', "-", *self.wrapper(["lock"], "in-script")]]
        jobs = [self.start(str(number), words, SCRIPT) for number, words in enumerate(wrappers)]
        for job in jobs:
            job.await_file("a.pid")
        self.node.call("POST", "/v1/pipelines/p/cancel")
        self.assert_steady(lambda: [(job.read("a.signals"), job.read("status")) for job in jobs], [("SIGTERM", "")] * len(jobs))
        self.assertEqual(3, len(self.node.call("GET", "/v1/locks")[1]["locks"]))
        for job in jobs:
            job.finish_tools()
        for job in jobs:
            self.assertEqual(("143", "yes", ""), (job.await_file("status"), job.read("a.finished"), job.read("out")))
        self.assertEqual([], self.node.call("GET", "/v1/locks")[1]["locks"])

    def test_a_lost_lock_leaves_a_tool_the_margin_and_says_why(self):
        lock = [leasehold(), "lock", "l", "--ttl=60s", "--margin=54s", "--renewal=500ms", f"--api=unix:{self.node.api_path}", "--"]
        job = self.start("job", lock, SCRIPT)
        job.await_file("a.pid")
        self.node.kill()
        self.assert_steady(lambda: (job.read("a.signals"), job.read("status")), ("SIGTERM", ""))
        self.assertIn("stopping the command, because its lease was not renewed in time", job.read("log"))
        job.finish_tools()
        self.assertEqual(("75", "yes"), (job.await_file("status"), job.read("a.finished")))

    def test_the_next_holder_waits_for_what_a_failure_has_left(self):
        first = self.start("first", self.wrapper(["lock"], "l"), f"{TOOL} a & false")
        named = f"waiting up to .* for what it has left: {first.await_file('a.pid')} "
        second = self.start("second", self.wrapper(["lock"], "l"), "test -e ../first/a.finished")
        first.await_file("log")
        second.await_file("log")
        self.assertRegex(first.read("log"), named)
        first.finish_tools()
        self.assertEqual(("1", "0"), (first.await_file("status"), second.await_file("status")))

    def test_make_keeps_its_job_server(self):
        """Each of the two rules ends only when the other one has begun."""
        wrapper = " ".join(self.wrapper(["pipeline", "lock"], "m"))
        (self.space / "Makefile").write_text(
            f"all:\n\t+{wrapper} $(MAKE) one two\none two:\n\ttouch $@.on; until [ -e one.on -a -e two.on ]; do sleep 0.05; done\n")
        self.assertEqual("0", self.start("make", [], "make -C .. -j4").await_file("status"))


if __name__ == "__main__":
    unittest.main()
