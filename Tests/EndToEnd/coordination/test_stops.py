"""A stop reaches a wrapped command whichever of our processes get it, and no kill leaves a tool beside the next holder.

Without `--soak`, it runs a sample of the table of kills, which TABLE_SEED draws."""

import contextlib
import itertools
import os
import random
import shutil
import signal
import time
import unittest
from collections import namedtuple
from pathlib import Path

from harness import SOAK, leasehold, run, wait_until
from privileges import needs_namespaces
from shell_job import TOOL
from table_seed import table_seed
from test_coordination_commands import is_running
from test_sudo import ENTER
from test_wrapped_commands import COMMANDS, SCRIPT, TIMEOUT, WithNode

# Each one is the parent of the next.
OURS = ("wrapper", "witness", "guard")
SUBSETS = [subset for size in (1, 2, 3) for subset in itertools.combinations(OURS, size)]
GROUP = ("group",)
# `timeout` moves the tool `b` to a process group of its own.
SHAPES = {"script": f"timeout 1h {TOOL} b & {SCRIPT}", "program": f"timeout 1h {TOOL} b & exec {TOOL} a"}
# Longer than the guard waits before it repeats a signal.
DOUBT_SECONDS = 9

Kill = namedtuple("Kill", "shape asked milliseconds killed")
KILLS = [Kill(*cell) for cell in itertools.product(SHAPES, [*SUBSETS, GROUP], (0, 50, 500), [*SUBSETS[:-1], GROUP])]
ALWAYS = [*(Kill("script", GROUP, milliseconds, GROUP) for milliseconds in (0, 50, 500)), Kill("script", (), 0, GROUP)]
KILLS_AT_ONCE = 17


def own_processes(job):
    """The wrapper and its descendants that run the same program, as `start-stop-daemon --exec` selects them."""
    found = []
    for process in job.processes():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if os.path.samefile(f"/proc/{process}/exe", leasehold()):
                found.append(process)
    return found


def probes(job):
    return [one for one in job.processes() if Path(f"/proc/{one}/comm").read_text() == "group-probe\n"]


def targets(job):
    found = dict(zip(OURS, own_processes(job), strict=True))
    return found | {"group": -found["wrapper"]}


def send(number, processes):
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process, number)


class Stopping(WithNode):
    def await_tools(self, jobs, tools="ab"):
        for job, tool in itertools.product(jobs, tools):
            job.await_file(f"{tool}.pid")

    def assert_all_stop(self, jobs, tools="ab"):
        for job in jobs:
            for tool in tools:
                self.assertIn("SIGTERM", job.await_file(f"{tool}.signals", 12), job.folder.name)
            job.finish_tools()
        for job in jobs:
            job.await_file("status")
            self.assertEqual("", job.read("out"), job.folder.name)

    def clean(self):
        folder = self.space / "cache"
        folder.mkdir(exist_ok=True)
        return [leasehold(), "clean", str(folder), "--dry-run", "--"]


class Requests(Stopping):
    def test_sigterm_to_every_subset_of_our_processes(self):
        for command in COMMANDS:
            jobs = {}
            for shape, subset in itertools.product(SHAPES, SUBSETS):
                name = "-".join([command, shape, *subset])
                jobs[self.start(name, self.wrapper([command], name), SHAPES[shape])] = subset
            self.await_tools(jobs)
            for job, subset in jobs.items():
                send(signal.SIGTERM, map(targets(job).get, subset))
            self.assert_all_stop(jobs)

    def test_sigterm_to_every_subset_of_the_processes_of_clean(self):
        parts = [slice(0, 1), slice(1, 2), slice(0, 2)]
        jobs = [self.start(str(number), self.clean(), f"exec {TOOL} a") for number in range(len(parts))]
        self.await_tools(jobs, "a")
        for job, part in zip(jobs, parts):
            send(signal.SIGTERM, own_processes(job)[part])
        self.assert_all_stop(jobs, "a")

    def test_an_earlier_signal_to_the_probe_swallows_no_request(self):
        wrappers = {"lock": self.wrapper(["lock"], "one"), "clean": self.clean()}
        jobs = [self.start(name, words, f"exec {TOOL} a") for name, words in wrappers.items()]
        self.await_tools(jobs, "a")
        for job in jobs:
            send(signal.SIGTERM, wait_until(lambda job=job: probes(job), "the start of the probe"))
        self.assert_steady(lambda: [job.read("a.signals") for job in jobs], ["", ""], DOUBT_SECONDS)
        for job in jobs:
            send(signal.SIGTERM, own_processes(job))
        self.assert_all_stop(jobs, "a")

    def test_a_job_that_waits_for_all_sleep_processes_ends(self):
        # By name as `killall -w` does, and by command line. The brackets keep the script itself from matching.
        script = "pidwait --pgroup 0 'slee[p]'; echo $? >out; pidwait --pgroup 0 --full 'slee[p]'; echo $? >>out"
        wrappers = {command: self.wrapper([command], command) for command in COMMANDS} | {"clean": self.clean()}
        jobs = [self.start(name, words, script) for name, words in wrappers.items()]
        for job in jobs:
            self.assertEqual("0", job.await_file("status", 10))
            self.assertEqual(["1", "1"], job.read("out").split(), "no process matches")
        self.assert_no_lock_and_no_fault()

    @unittest.skipUnless(shutil.which("start-stop-daemon"), "start-stop-daemon is not installed")
    def test_start_stop_daemon_selects_by_the_program(self):
        program = shutil.copy(leasehold(), self.space.path)
        stacks = {"one": ["elect"], "two": ["pipeline", "lock"]}
        jobs = [self.start(name, [word.replace(leasehold(), program) for word in self.wrapper(stack, name)], SHAPES["script"])
                for name, stack in stacks.items()]
        self.await_tools(jobs)
        self.assertEqual(0, run("start-stop-daemon", "--stop", "--exec", program).returncode)
        self.assert_all_stop(jobs)
        self.assertEqual([], self.node.call("GET", "/v1/locks")[1]["locks"])

    def test_a_word_of_the_command_line_selects_no_guard(self):
        for word in ("lock-name", "script-name"):
            job = self.start(word, self.wrapper(["lock"], "lock-name"), f"{SCRIPT} # script-name")
            self.await_tools([job], "a")
            send(signal.SIGTERM, [one for one in job.processes() if word in Path(f"/proc/{one}/cmdline").read_text()])
            self.assert_all_stop([job], "a")

    def test_a_worker_drains_in_both_ways_of_the_manual(self):
        for number, prefix in ((signal.SIGTERM, "env --ignore-signal=TERM"), (signal.SIGUSR1, "")):
            worker = f"trap 'echo yes >draining; wait; exit 0' {number.value}; {prefix} {TOOL} a & wait"
            job = self.start(number.name, self.wrapper(["elect"], "e"), worker)
            self.await_tools([job], "a")
            job.signal(number)
            self.assert_steady(lambda: [job.read(name) for name in ("draining", "a.signals", "status")], ["yes", "", ""])
            job.finish_tools()
            self.assertEqual(("0", "yes"), (job.await_file("status"), job.read("a.finished")))


class Once(Stopping):
    def assert_once(self, jobs, name):
        self.assert_steady(lambda: [job.read("a.signals") for job in jobs], [name] * len(jobs), DOUBT_SECONDS)

    def jobs(self, script, more=(), caller=(), has_terminal=False):
        wrappers = [self.wrapper(["lock"], "one"), self.wrapper(["elect"], "two") + self.wrapper(["lock"], "three"), *more]
        jobs = [self.start(str(number), [*caller, *words], script, has_terminal) for number, words in enumerate(wrappers)]
        self.await_tools(jobs, "a")
        return jobs

    def test_ctrl_c(self):
        jobs = self.jobs(f"exec {TOOL} a", [self.clean()], has_terminal=True)
        for job in jobs:
            job.interrupt()
        self.assert_once(jobs, "SIGINT")

    def test_sigterm_to_the_wrapper(self):
        jobs = self.jobs(f"exec {TOOL} a", [self.clean()])
        for job in jobs:
            job.signal(signal.SIGTERM)
        self.assert_once(jobs, "SIGTERM")

    def test_sigterm_to_the_group_of_a_script(self):
        jobs = self.jobs(SCRIPT)
        for job in jobs:
            job.signal_group(signal.SIGTERM)
        self.assert_once(jobs, "SIGTERM")

    def test_a_signal_to_the_group_of_a_program(self):
        jobs = self.jobs(f"exec {TOOL} a", [self.clean()])
        for job in jobs:
            job.signal_group(signal.SIGTERM)
        self.assert_once(jobs, "SIGTERM")

    def test_sigterm_to_each_process(self):
        jobs = self.jobs(f"exec {TOOL} a")
        for job in jobs:
            job.signal_all(signal.SIGTERM)
        self.assert_once(jobs, "SIGTERM")

    def test_a_timeout_around_it(self):
        jobs = self.jobs(f"exec {TOOL} a", caller=TIMEOUT)
        for job in jobs:
            job.signal(signal.SIGALRM)
        self.assert_once(jobs, "SIGTERM")

    def test_a_script_that_ends_its_own_helpers_goes_on(self):
        script = f"trap '' TERM; kill 0; trap - TERM; exec {TOOL} a"
        self.assert_once(self.jobs(script, [self.clean()]), "")

    def test_sigterm_from_the_manager_of_a_unit(self):
        jobs = self.jobs(f"exec {TOOL} a", caller=["env", "INVOCATION_ID=1", f"MANAGERPID={os.getpid()}"])
        for job in jobs:
            job.signal_all(signal.SIGTERM)
        self.assert_once(jobs, "SIGTERM")


class Kills(Stopping):
    def test_no_tool_works_beside_the_next_holder(self):
        cells = ALWAYS + (KILLS if SOAK else random.Random(table_seed()).sample(KILLS, KILLS_AT_ONCE - len(ALWAYS)))
        cells = list(dict.fromkeys(cells))
        for first in range(0, len(cells), KILLS_AT_ONCE):
            with self.subTest(TABLE_SEED=table_seed(), first=first):
                self.check(cells[first:first + KILLS_AT_ONCE])

    def lock(self, name):
        return [leasehold(), "lock", name, "--ttl=15s", f"--api=unix:{self.node.api_path}", "--"]

    def check(self, cells):
        """The tools never end by themselves. The next holder writes down those that are alive when it starts."""
        names = ["-".join([cell.shape, *cell.asked, str(cell.milliseconds), *cell.killed]) for cell in cells]
        jobs = [self.start(name, self.lock(name), SHAPES[cell.shape]) for name, cell in zip(names, cells)]
        self.await_tools(jobs)
        probe = "ps -o stat=,args= -p {},{} | grep -v ^Z >out; true"
        followers = [self.start(f"after-{name}", self.lock(name), probe.format(job.read("a.pid"), job.read("b.pid")))
                     for name, job in zip(names, jobs)]
        for job, cell, follower in zip(jobs, cells, followers):
            follower.await_file("log")
            processes = targets(job)
            send(signal.SIGTERM, map(processes.get, cell.asked))
            time.sleep(cell.milliseconds / 1_000)
            send(signal.SIGKILL, map(processes.get, cell.killed))
        for job, cell, follower in zip(jobs, cells, followers):
            self.assertEqual(("0", ""), (follower.await_file("status"), follower.read("out")), f"{cell}: {job.read('log')}")
            if cell.killed == GROUP:
                self.assertIn("SIGTERM", job.read("b.signals"), cell)

    def test_an_older_child_of_the_wrapper_is_not_the_commands(self):
        caller = ["sh", "-c", f'{TOOL} b & until [ -s b.pid ]; do sleep 0.05; done; exec "$@"', "-"]
        job = self.start("job", caller + self.wrapper(["lock"], "l"), SCRIPT)
        self.await_tools([job])
        send(signal.SIGKILL, own_processes(job)[1:])
        self.assertEqual("137", job.await_file("status"))
        self.assertEqual([False, True], [is_running(job.read(f"{tool}.pid")) for tool in "ab"])


@needs_namespaces
@unittest.skipUnless(shutil.which("sudo"), "sudo is not installed")
class HiddenByProc(Stopping):
    HIDEPID = ["unshare", "-m", "--propagation", "private", "sh", "-ec", f"mount -t proc -o hidepid=2 proc /proc\n{ENTER}", "-"]
    OTHER_NAMESPACE = ["unshare", "--pid", "--fork", "sh", "-c", '"$@"; true', "-"]

    def setUp(self):
        super().setUp()
        for folder in Path(self.node.api_path).parents:
            if folder.is_relative_to(self.space.path):
                folder.chmod(0o755)
        os.chmod(self.node.api_path, 0o777)

    def jobs(self, command):
        cases = [(self.HIDEPID, f"exec sudo {TOOL} a"), (self.HIDEPID, f"sudo {SCRIPT}"),
                 (self.OTHER_NAMESPACE, f"exec {TOOL} a"), (self.OTHER_NAMESPACE, SCRIPT)]
        jobs = [self.start(str(number), caller + self.wrapper([command], f"n{number}"), script)
                for number, (caller, script) in enumerate(cases)]
        self.await_tools(jobs, "a")
        return jobs

    def test_a_cancel(self):
        jobs = self.jobs("pipeline")
        for number in range(len(jobs)):
            self.node.call("POST", f"/v1/pipelines/n{number}/cancel")
        self.assert_all_stop(jobs, "a")

    def test_sigterm(self):
        jobs = self.jobs("lock")
        for job in jobs:
            send(signal.SIGTERM, own_processes(job)[:1])
        self.assert_all_stop(jobs, "a")

    def test_a_lost_lock_ends_a_tool_that_does_not_want_to(self):
        job = self.start("job", [*self.HIDEPID, *self.wrapper(["lock"], "l"), "sudo"], f"exec {TOOL} a")
        tool = job.await_file("a.pid")
        self.node.etcdctl("del", "--prefix", "l/")
        wait_until(lambda: not is_running(tool), "the tool's end", log=job.log)
        self.assertEqual("75", job.await_file("status"))


if __name__ == "__main__":
    unittest.main()
