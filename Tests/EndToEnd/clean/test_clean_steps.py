"""`leasehold clean` in CI: around a command as transparent as `env`, and around many steps with `--begin` and `--end`."""

import contextlib
import json
import os
import pty
import re
import select
import signal
import subprocess
import time
import unittest
from pathlib import Path

import conda_forge
import yaml
from folder_site import ORDINARY
from harness import leasehold, patient, run, wait_until
from preloads import days_ahead, faketime_library
from task_pages import fenced
from test_clean import Once

PYTHON = "/usr/bin/python3"
# Prints each signal that arrives until SIGUSR2, which the test sends last.
COUNTER = """
import os, signal
wanted = {signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM}
signal.pthread_sigmask(signal.SIG_BLOCK, wanted)
with open("../seen", "w", buffering=1) as seen:
    print("ready", file=seen)
    while (number := signal.sigwait(wanted)) != signal.SIGUSR2:
        print(number.name, file=seen)
"""


class LikeEnv(Once):
    """Each case runs under `env` and under `clean --`, on a terminal and without, and both must end alike."""

    def setUp(self):
        super().setUp()
        self.write(["a", "b"])
        # A folder in PATH that the user may not enter would turn 127 into 126.
        self.environment["PATH"] = "/usr/bin:/bin"

    def alike(self, scene, expected):
        for has_terminal in (False, True):
            for wrapper in (["env"], [leasehold(), "clean", str(self.root), "--dry-run", "--"]):
                with self.subTest(wrapper=wrapper[0], has_terminal=has_terminal), contextlib.ExitStack() as self.stack:
                    (self.space / "seen").unlink(missing_ok=True)
                    self.has_terminal = has_terminal
                    self.assertEqual(expected, scene(wrapper))

    def start(self, words, **options):
        """Starts it as the leader of a session."""
        outer, inner = pty.openpty()
        self.keyboard = self.stack.enter_context(open(outer, "wb", buffering=0))
        leader = ["setsid", "--ctty"] if self.has_terminal else ["setsid"]
        # Under `nohup`, the tests would pass on that the hang-up is ignored.
        process = subprocess.Popen(
            ["env", "--default-signal=HUP", *leader, *ORDINARY, *words], stdin=inner if self.has_terminal else subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, cwd=self.root, **{"env": self.environment} | options)
        os.close(inner)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        return process

    def result(self, words, **options):
        process = self.start(words, **options)
        output = process.communicate(timeout=patient(30))[0]
        return process.returncode, output

    def seen(self, count):
        path = self.space / "seen"
        return wait_until(lambda: path.exists() and len(lines := path.read_text().split()) > count and lines, "the signals")[1:]

    def test_exit_codes_and_deaths_by_a_signal(self):
        (self.root / "script").write_text("echo ran\n")
        (self.root / "script").chmod(0o755)
        commands = [["sh", "-c", "exit 7"], ["no-such-command"], [""], ["./a"], ["/tmp"], ["./script"], ["sh", "-c", "kill $$"],
                    ["sh", "-c", "kill -9 $$"]]
        self.alike(lambda wrapper: [self.result([*wrapper, *command]) for command in commands], [
            (7, b""), (127, b""), (127, b""), (126, b""), (126, b""), (0, b"ran\n"), (-signal.SIGTERM, b""),
            (-signal.SIGKILL, b"")])

    def test_bytes_that_are_not_text(self):
        command = ["sh", "-c", 'printf "%s|" "$@" "$ODD"', "sh", b"caf\xe9", "", "--", "--ttl"]
        self.alike(lambda wrapper: self.result([*wrapper, *command], env=self.environment | {"ODD": os.fsdecode(b"\xfc")}),
                   (0, b"caf\xe9||--|--ttl|\xfc|"))

    def test_ignored_and_blocked_signals_are_inherited(self):
        def masks(wrapper):
            caller = ["env", "--default-signal", "--ignore-signal=INT,QUIT,PIPE,CHLD", "--block-signal=USR1"]
            status = self.result([*caller, *wrapper, "grep", "^Sig[BI]", "/proc/self/status"])[1]
            # The C library has signals of its own above 31.
            return [int(mask, 16) & 0x7fff_ffff for mask in status.split()[1::2]]

        ignored = sum(1 << number - 1 for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGPIPE, signal.SIGCHLD))
        self.alike(masks, [1 << signal.SIGUSR1 - 1, ignored])

    def test_each_signal_arrives_once_whether_it_was_sent_to_the_process_or_to_its_group(self):
        numbers = [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGALRM]

        def signals(wrapper):
            process = self.start([*wrapper, PYTHON, "-c", COUNTER])
            for count, (send, number) in enumerate((send, number) for number in numbers for send in (os.killpg, os.kill)):
                self.seen(count)
                # The system merges a signal with the same one that a process has not taken yet.
                wait_until(lambda: self.has_no_pending_signal(process), "the delivery")
                send(process.pid, number)
            self.seen(2 * len(numbers))
            process.send_signal(signal.SIGUSR2)
            return process.wait(patient(30)), self.seen(0)

        self.alike(signals, (0, [number.name for number in numbers for _ in range(2)]))

    @staticmethod
    def has_no_pending_signal(process):
        return not int(re.search(r"ShdPnd:\s+(\w+)", Path(f"/proc/{process.pid}/status").read_text())[1], 16)

    def test_ctrl_c_stops_the_script_around_it(self):
        def script(wrapper):
            job = [*wrapper, "sh", "-c", "echo ready; exec sleep 600"]
            process = self.start(["env", "--default-signal", "bash", "-c", '"$@"; echo next', "bash", *job])
            self.assertEqual(b"ready\n", process.stdout.readline())
            if self.has_terminal:
                self.keyboard.write(b"\x03")
            else:
                os.killpg(process.pid, signal.SIGINT)
            return process.wait(patient(30)), process.stdout.read()

        self.alike(script, (-signal.SIGINT, b""))

    def test_the_end_of_the_terminal_and_a_kill_reach_the_command(self):
        def ending(wrapper):
            process = self.start([*wrapper, "sh", "-c", "echo ready; exec sleep 600"])
            self.assertEqual(b"ready\n", process.stdout.readline())
            if self.has_terminal:
                self.keyboard.close()
            else:
                process.kill()
            is_expected = process.wait(patient(30)) == -(signal.SIGHUP if self.has_terminal else signal.SIGKILL)
            # The pipe ends when no process is left.
            return is_expected, bool(select.select([process.stdout], [], [], patient(30))[0])

        self.alike(ending, (True, True))

    def test_a_refused_folder_does_not_stop_the_job(self):
        self.write([".local/bin/tool"], root=self.home)
        said = self.clean(self.home / ".local/bin", self.root / "a", "--ttl", "0", "--", "sh", "-c", ": <a; echo ran",
                          cwd=self.root)
        self.assertRegex(said, r"(?s)^ran\n.*nothing is deleted in \S+/.local/bin: this is a folder of personal files")
        self.assertEqual(["a"], self.present(["a", "b"]))


class Steps(Once):
    def setUp(self):
        super().setUp()
        self.keys = self.write(["a", "b", "c"])
        self.addCleanup(lambda: [os.kill(one, signal.SIGKILL) for one in self.recorders()])

    def step(self, script):
        """A shell of its own, whose output the runner reads to its end."""
        done = self.run_as_user("setsid", "--wait", "bash", "-ec", script, leasehold(), self.root)
        return done.stdout + done.stderr

    def recorders(self):
        return [int(one) for one in run("pgrep", "-f", f"clean {self.space.path}/.* --record").stdout.split()]

    def test_the_uses_of_all_steps_count_and_nothing_stays_running(self):
        self.assertIn("recording", self.step('"$0" clean "$1" --begin; true'))
        self.step('cat "$1/a"')
        self.step('cat "$1/b"; echo >"$1/new"')
        self.assertIn("deleted 1 of 4", self.step('"$0" clean "$1" --end --ttl 0'))
        self.assertEqual(["a", "b", "new"], sorted(os.listdir(self.root)))
        wait_until(lambda: not self.recorders(), "the recorder's end")

    def test_nothing_is_deleted_without_a_begin_after_lost_events_or_without_a_use(self):
        self.assertIn("no --begin", self.clean("--end", "--ttl", "0"))
        self.clean("--begin")
        self.assertIn("used nothing", self.clean("--end", "--ttl", "0"))
        self.clean("--begin")
        count = int(Path("/proc/sys/fs/inotify/max_queued_events").read_text())
        (recorder,) = wait_until(lambda: len(found := self.recorders()) == 1 and found, "one recorder")
        self.step(f'kill -STOP {recorder}; for n in $(seq {2 * count}); do : <"$1/a"; : <"$1/b"; done; kill -CONT {recorder}')
        self.assertIn("dropped events", self.clean("--end", "--ttl", "0"))
        self.assertEqual(self.keys, self.present(self.keys))

    def test_the_flags_of_begin_hold_and_those_of_end_can_only_protect(self):
        self.write(["d"])
        self.clean("--begin", "--exclude", "./b", cwd=self.root)
        self.read("a")
        self.assertIn("give --unit=depth=1 to --begin too", self.clean("--end", "--unit", "depth=1"))
        self.clean("--begin", "--ttl", "0", "--exclude", "./b", cwd=self.root)
        self.read("a")
        self.clean("--end", "--exclude", "c")
        self.assertEqual(self.keys, sorted(os.listdir(self.root)))

    def test_jobs_that_overlap_keep_each_others_entries(self):
        self.clean("--begin")
        self.read("a")
        self.assertIn("another job", self.clean("--begin"))
        self.read("b")
        self.clean("--end", "--ttl", "0")
        self.assertEqual(["a", "b"], self.present(self.keys))

    def test_an_abandoned_job_ends_with_its_runner_its_time_or_its_folder(self):
        runner = self.background(PYTHON, "-uc", "import os, sys, time; os.system(sys.argv[1]); print('next'); time.sleep(600)",
                                 f"{leasehold()} clean {self.root} --begin; true")
        wait_until(lambda: "next" in runner.text() and self.recorders(), "the recorder", log=runner.log)
        runner.process.kill()
        wait_until(lambda: not self.recorders(), "the end with the runner")
        self.clean("--begin", "--timeout", "1s")
        wait_until(lambda: not self.recorders(), "the end of the time")
        self.assertIn("no --begin", self.clean("--end", "--ttl", "0"))
        self.assertEqual(self.keys, self.present(self.keys))
        self.clean("--begin")
        self.root.rename(self.space / "moved")
        wait_until(lambda: not self.recorders(), "the end with the folder")

    def test_a_year_of_jobs_with_holidays_keeps_what_the_jobs_use(self):
        """Lint and test run on each of 26 working days, which pauses of up to two months lie between. They share a cache of Go."""
        if not faketime_library():
            self.skipTest("libfaketime is missing")
        self.write(["README", "trim.txt", "00/.keep", "ff/.keep"])

        def entry(number):
            return f"{number:02x}/{number:064x}-d"

        lint, test, day = entry(1), entry(2), 0
        self.write([lint, test])
        for number, pause in enumerate([1, 1, 3, 1, 4, 1, 16, 1, 1, 30, 60, 1, 60] * 2):
            day += pause
            self.write([entry(16 + number)])
            for used in ([lint, entry(16 + number)], [test]):
                self.run_as_user(*days_ahead(self.space, day), leasehold(), "clean", ".", "--ttl", "3d", "--",
                                 "env", "-i", "cat", *used, cwd=self.root)
            left = self.present([entry(16 + earlier) for earlier in range(number + 1)])
            self.assertLessEqual({entry(16 + recent) for recent in range(max(0, number - 2), number + 1)}, set(left), f"day {day}")
            self.assertLessEqual(len(left), 4, f"day {day}")
        self.assertGreater(day, 355)

    def test_without_a_ttl_an_entry_goes_after_a_week_of_jobs_that_have_not_used_it(self):
        if not faketime_library():
            self.skipTest("libfaketime is missing")
        self.clean("--begin")
        self.read("a")
        self.assertIn("deleted 0 of 3", self.clean("--end"))
        for day in range(1, 9):
            self.run_as_user(*days_ahead(self.space, day), leasehold(), "clean", ".", "--", "env", "-i", "cat", "a", cwd=self.root)
            if day < 7:
                self.assertEqual(self.keys, self.present(self.keys), f"day {day}")
        self.assertEqual(["a"], self.present(self.keys))

    def test_only_a_job_may_have_a_ttl_of_zero(self):
        for zero in ("0", "0s"):
            self.assertIn("is not valid", self.clean("--ttl", zero, "--yes", code=64))
            self.write(["b"])
            self.clean("--ttl", zero, "--", "cat", self.root / "a")
            self.assertEqual(["a"], os.listdir(self.root))


class Guide(Once):
    """Runs the workflows of the guide. The hosted services' own steps are played by the test."""

    def setUp(self):
        super().setUp()
        (self.github,) = fenced("docs/runners.md", "GitHub Actions", "yml")
        (self.gitlab,) = fenced("docs/runners.md", "GitLab CI", "yml")
        self.root = self.folder(self.home / "checkout")
        archive = self.folder(self.space / "package/leasehold")
        (archive / "leasehold").symlink_to(leasehold())
        self.run_as_user("tar", "-czf", "leasehold.tar.gz", "-C", archive.parent, "leasehold")
        self.variables = {"LEASEHOLD_URL": f"file://{self.space}/leasehold.tar.gz", "GOFLAGS": "-mod=mod", "GOPROXY": "off",
                          "PATH": "/usr/bin:/bin", "CI_PROJECT_DIR": str(self.root), "CI_JOB_TIMEOUT": "3600",
                          "RUNNER_TEMP": str(self.folder(self.space / "temp")), "GITHUB_PATH": str(self.space / "path")}

    def shell(self, script):
        added = (self.space / "path").read_text().split() if (self.space / "path").exists() else []
        variables = self.variables | {"PATH": ":".join([*added, self.variables["PATH"]]), "HOME": self.home,
                                     "TMPDIR": self.space.path}
        done = self.run_as_user("env", "-i", *(f"{name}={value}" for name, value in variables.items()), "setsid", "--wait", "bash",
                                "-ec", script, cwd=self.root)
        return done.stdout + done.stderr

    def test_actionlint_accepts_the_workflow(self):
        (self.space / "ci.yml").write_text(self.github)
        done = run(conda_forge.installed("actionlint") / "bin/actionlint", self.space / "ci.yml")
        self.assertEqual((0, ""), (done.returncode, done.stdout))

    def test_github_runs_each_step_in_a_process_of_its_own(self):
        self.shell("go mod init example.org/app; echo 'package app' >app.go; mkdir -p ~/go/pkg/mod; go vet ./...")
        (job,) = yaml.safe_load(self.github)["jobs"].values()
        said = [self.shell(step["run"]) for step in job["steps"] if "run" in step]
        self.assertRegex(said[-1], r"Go in \S+/go-build: deleted 0 of [1-9]")
        self.assertTrue((self.home / ".cache/go-build/.leasehold-uses").exists())

    def test_gitlab_runs_its_lines_in_one_shell(self):
        job = yaml.safe_load(self.gitlab)["test"]
        self.variables |= {name: value.replace("$CI_PROJECT_DIR", str(self.root)) for name, value in job["variables"].items()}
        self.shell("cargo init -q --lib --vcs none --name app; cargo check -q")
        begun = time.time()
        said = self.shell("\n".join(job["before_script"] + job["script"]))
        self.assertRegex(said, r"cargo in \S+/target: deleted 0 of [1-9]")
        self.assertGreater((self.root / "target/.leasehold-uses").stat().st_mtime, begun - 1)
        self.assertEqual("app", json.loads(self.shell("cargo metadata -q --format-version 1"))["packages"][0]["name"])


if __name__ == "__main__":
    unittest.main()
