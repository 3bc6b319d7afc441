"""A CI runner with a real container engine: jobs under constant pressure, the guide, and what the page and `doctor` show."""

import concurrent.futures
import itertools
import json
import os
import pty
import re
import subprocess
import time
from pathlib import Path

import conda_forge
from browser import Chromium
from engine_site import MEGABYTE, EngineSite, environment
from folder_site import NOBODY, ORDINARY
from harness import SOAK, Background, leasehold, only_in_soak, patient, tail
from page_checks import CONTRAST, CUT_OFF, OVERFLOW, texts, turn
from processes import run_to_end
from runner_layouts import RUNNERS, GitHub, Jenkins
from task_pages import blocks

HOLD_SECONDS = 2
# A step that touches no file for longer than `hold`.
SILENT_SECONDS = 2 * HOLD_SECONDS + 1
JOB_MEGABYTES = 6

# The job's container mounts the workspace.
BIND_WORKFLOW = f"""
on: push
jobs:
  build:
    runs-on: container
    defaults: {{run: {{shell: sh}}}}
    steps:
      - run: head -c {JOB_MEGABYTES}m /dev/zero > output && touch started
      - run: sleep {SILENT_SECONDS}
      - run: cat README && test -s output
"""
# The job runs on the machine, and a service of Compose mounts the workspace.
COMPOSE_WORKFLOW = f"""
on: push
jobs:
  test:
    runs-on: machine
    steps:
      - run: $COMPOSE up --detach
      - run: $COMPOSE exec -T app sh -c 'head -c {JOB_MEGABYTES}m /dev/zero > /w/output && touch /w/started'
      - run: sleep {SILENT_SECONDS}
      - run: $COMPOSE exec -T app sh -c 'cat /w/README && test -s /w/output'
      - run: $COMPOSE down --timeout 0
"""


def as_on_a_host(doctor):
    """Leaves out a note that is true where the tests themselves run in a container."""
    return re.sub(r".*/proc hides other containers.*\n.*\n", "", doctor)


class RunnerSite(EngineSite):
    """The runner's user has its home on the engine's disk, and may use the engine."""

    megabytes = 200
    # Who runs `watch`, and who writes in a job's containers.
    watch_user, container_user = ORDINARY, f"{NOBODY}:{NOBODY}"

    def setUp(self):
        super().setUp()
        self.home = self.engine.disk / "home"
        self.engine.shell("sh", "-c", f"install -d -o {NOBODY} -g {NOBODY} {self.home}; chmod 666 {self.engine.socket} "
                          "/run/docker.sock")
        os.chown(self.space.path, NOBODY, NOBODY)
        self.variables = environment(self.space) | {
            "HOME": str(self.home), "PATH": f"{os.path.dirname(leasehold())}:{os.environ['PATH']}"}
        self.engine.make("base", runs=True)

    def as_runner(self, script):
        return self.engine.shell(*ORDINARY, "env", f"HOME={self.home}", "bash", "-ec", script)

    def exists(self, path):
        return self.engine.outside(path).exists()

    def typed(self, line, check=True):
        """What the user of `watch` sees for this line."""
        done = run_to_end(
            [*self.engine.beside, *self.watch_user, "bash", "-ec", line], env=self.variables, cwd="/", text=True,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=patient(60))
        if check:
            self.assertEqual(0, done.returncode, f"{line}\n{done.stdout}")
        return done.stdout

    def start(self, line, **options):
        command = [*self.engine.beside, *self.watch_user, "bash", "-c", f"exec {line}"]
        self.server = self.space.own(Background(self.space, "watch", command, env=self.variables, cwd="/", **options))

    def wait_for_watches(self, count):
        self.wait(lambda: self.server.text().count("watching ") >= count, "the watches")


class Pressure(RunnerSite):
    """The minimum leaves less room than one job needs, so `watch` deletes whatever it may while jobs run."""

    seconds = int(os.environ.get("ENGINE_JOB_SECONDS", "600")) if SOAK else 0

    def job_of(self, runner, job):
        """The runner's own steps are imitated, and its containers are real."""
        mounts = [f"--volume={folder}:{folder}" for folder in runner.mounts(job)]
        run = ["run", "--rm", "--network=none", f"--user={self.container_user}", *mounts, "base", "/bin/sh", "-ec"]
        needs = " ".join(map(str, runner.needs(job)))
        results = runner.workspace(job) / "results"
        self.as_runner(runner.begin(job))
        self.engine(*run, f"mkdir {results}; head -c {JOB_MEGABYTES}m /dev/zero > {results}/output; sleep {SILENT_SECONDS}")
        self.engine(*run, f"cat {needs}; test -s {results}/output")
        self.as_runner(runner.end(job))

    def job_of_act(self, runner, job, workflow):
        """The checkout's process stays in the workspace until the first step has run. Then only a mount shows the job."""
        workspace = runner.workspace(job)
        service = {"image": "job", "command": "sleep 600", "network_mode": "none", "user": self.container_user,
                   "volumes": [f"{workspace}:/w"]}
        files = self.space / job
        files.mkdir()
        (files / "ci.yml").write_text(workflow)
        (files / "compose.yaml").write_text(json.dumps({"services": {"app": service}}))
        self.as_runner(f"""
            {runner.checkout(job)} cd {workspace}
            timeout 300 sh -c 'until test -e started; do sleep 0.1; done' >/dev/null 2>&1 &
            cd /
            {self.act} --bind --directory {workspace} --workflows {files}/ci.yml --pull=false --no-cache-server \
              --platform container=job --platform machine=-self-hosted --container-daemon-socket - \
              --container-options '--user {self.container_user}' --action-cache-path {self.home}/act/{job} \
              --env 'COMPOSE={self.compose} --file {files}/compose.yaml'
            rm -rf {self.home}/act/{job}""")

    def test_no_job_fails_and_the_disk_returns_to_its_hard_mark(self):
        engine = self.engine
        self.act = self.shared(conda_forge.installed("act") / "bin/act")
        self.compose = self.shared(next(conda_forge.installed("docker-compose").glob("**/docker-compose")).resolve())
        engine.build("job", 'FROM base\nRUN ["/bin/sh", "-c", "cp /bin/sh /bin/busybox && /bin/busybox --install -s /bin"]\n')
        runners = [kind(self.home) for kind in RUNNERS]
        self.as_runner("".join(runner.install() + runner.past_job("old", days=3) for runner in runners))
        engine.shell("fallocate", "-l", engine.free_bytes() - 90 * MEGABYTE, engine.disk / "other")
        # What the jobs leave is fresh, and goes only below half of the minimum.
        hard_mark = engine.free_bytes() - (JOB_MEGABYTES - 1) * MEGABYTE
        folders = " ".join(str(runner.folder) for runner in runners)
        self.start(f"leasehold watch --engine docker {folders} --min-free {2 * hard_mark} --set hold={HOLD_SECONDS}s --yes")
        self.wait_for_watches(4)
        self.typed("leasehold pin base:latest job:latest")
        end = time.monotonic() + self.seconds
        for number in itertools.count(1):
            engine.make(f"pulled-{number}", kilobytes=2 << 10)
            with concurrent.futures.ThreadPoolExecutor(5) as pool:
                jobs = [pool.submit(self.job_of, runner, f"job-{number}") for runner in runners]
                for name, workflow in (("bind", BIND_WORKFLOW), ("compose", COMPOSE_WORKFLOW)):
                    jobs.append(pool.submit(self.job_of_act, Jenkins(self.home), f"{name}-{number}", workflow))
            self.assertEqual([], [str(job.exception()) for job in jobs if job.exception()], tail(self.server.log))
            self.wait(lambda: engine.free_bytes() >= hard_mark, lambda: f"the mark: {self.typed('leasehold doctor', check=False)}")
            if time.monotonic() >= end:
                break
        self.assertEqual([], [runner.name for runner in runners if self.exists(runner.workspace("old"))])
        self.assertEqual([], [file for runner in runners for file in runner.own_files() if not self.exists(file)])
        self.wait(lambda: "✗" not in self.typed("leasehold doctor", check=False), "a doctor without a fault")
        print(f"{5 * number} jobs have passed")

    def shared(self, program):
        """The ordinary user may not reach the tests' cache folder."""
        target = Path("/run/bin") / program.name
        self.engine.shell("sh", "-c", f"touch {target} && mount --bind {program} {target}")
        return target


@only_in_soak
class PressureAsRoot(Pressure):
    watch_user, container_user = [], "0:0"


class Guide(RunnerSite):
    def test_the_guide_works_as_written_on_a_disk_without_a_free_byte(self):
        engine, runner = self.engine, GitHub(self.home)
        (scan, watch), _ = blocks("docs/runners.md", "Watch the runner")
        (doctor, ask), (shown,) = blocks("docs/runners.md", "Look at it")
        del self.variables["XDG_STATE_HOME"]
        engine.make("postgres:16")
        self.as_runner(runner.install() + runner.past_job("old", days=5, megabytes=30)
                       + runner.past_job("older", days=6, megabytes=30) + runner.past_job("app", days=1, megabytes=10)
                       + runner.begin("app"))
        engine.shell("sh", "-c", f"cat /dev/zero > {engine.disk}/other", check=False)
        self.assertEqual(0, engine.free_bytes())

        self.assertIn(watch.strip().replace("~", str(self.home)), self.typed(scan))
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.start(watch.strip(), stdin=terminal)
        os.close(terminal)
        self.wait(lambda: "[y/N]" in self.server.text(), "the question")
        self.assertTrue(self.exists(runner.workspace("older")))
        os.write(keyboard, b"y\n")
        self.wait(lambda: self.server.text().count(f"Data and sockets: {self.home}/.local") == 2, "the start with the real data")
        self.wait(lambda: engine.free_bytes() >= 0.2 * self.megabytes * MEGABYTE, "the minimum of free space")
        self.assertEqual(1, self.server.text().count("[y/N]"))
        self.assertEqual([], [file for file in [*runner.needs("app"), *runner.own_files()] if not self.exists(file)])

        self.wait(lambda: self.typed(doctor, check=False).count("✓") == 2, lambda: self.typed(doctor, check=False))
        printed = as_on_a_host(self.typed(doctor))
        self.assertEqual(*(re.sub(r"[\d.]+( [KMG]?i?B)?|/\S+|(?<=It holds).*", "", text) for text in (shown, printed)))
        self.assertRegex(self.typed(ask), r"(?s)_work/app.*postgres:16.*pinned.*a running job needs it")


class DockerExecutor(RunnerSite):
    watch_user = []

    def test_the_command_of_scan_cleans_the_volumes_of_gitlab_and_no_others(self):
        engine = self.engine
        ours = [f"runner-{number:032x}-cache-{number:032x}" for number in (1, 2)]
        others = ["database", "runner-my-cache-data"]
        labels = [f"--label=com.gitlab.gitlab-runner.{label}" for label in ("managed=true", "type=cache")]
        for name in ours + others:
            engine("volume", "create", *(labels if name in ours else []), name)
        engine("run", "--log-driver=local", "--network=none", "base", "/bin/sh", "-c",
               "i=0; while [ $i -lt 40000 ]; do i=$((i+1)); echo $i; done")
        table = self.typed("leasehold scan --engine docker")
        self.assertRegex(table, r"container logs +1 +\d\.\d MiB")
        command = re.search("volumes of GitLab Runner .*(leasehold watch .*)", table)[1]
        self.start(f"{command} --ttl 2s --set window=250ms --set hold=0s --yes")
        self.wait(lambda: sorted(engine("volume", "ls", "--quiet").split()) == others, "the removal of the runner's volumes")


class Disk(RunnerSite):
    megabytes = 256
    watch_user = []

    def test_the_page_doctor_and_the_commands_show_one_disk(self):
        engine, runner = self.engine, GitHub(self.home)
        engine.make("node:20", kilobytes=12 << 10)
        engine.make("postgres:16", kilobytes=8 << 10)
        engine.make("app", kilobytes=1 << 10)
        engine("run", "--name=forgotten", "--network=none", "--volume=results:/v", "base", "/bin/sh", "-c",
               "head -c 20m /dev/zero > /v/big; head -c 6m /dev/zero > /big; head -c 3m /dev/urandom | base64 -w 4000")
        self.as_runner(runner.install() + runner.past_job("docs", days=5, megabytes=15)
                       + runner.past_job("website", days=2, megabytes=9) + runner.past_job("app", days=1, megabytes=30)
                       + runner.begin("app") + f"head -c 5M /dev/zero > {runner.tool('app')}/x64/lib")
        engine.shell("sh", "-c", f"head -c 20M /dev/zero > {engine.disk}/other")
        self.assertRegex(self.typed("leasehold scan --engine docker"), r"container logs +1 +4\.\d MiB")
        self.start(f"leasehold watch --engine docker {runner.folder} --min-free 20% --set hold=0s --yes")
        self.wait_for_watches(2)

        self.assertIn("pinned", self.typed("leasehold pin postgres:16"))
        self.assertIn("the stopped container forgotten uses it", self.typed("leasehold why base:latest"))
        self.assertIn("a running job needs it", self.typed("leasehold why _work/app"))
        self.assertRegex(self.typed("leasehold why typo", check=False), "no watched folder has typo.*--cache")
        self.assertRegex(self.typed("leasehold ls"), r"(?s)^actions-runner:\n.*_work/docs.*\ndocker:\n.*node:20")
        caches = {json.loads(line)["cache"] for line in self.typed("leasehold ls --json").splitlines()}
        self.assertEqual({"actions-runner", "docker"}, caches)

        self.wait(lambda: self.typed("leasehold doctor").count("✓") == 2, lambda: self.typed("leasehold doctor"))
        doctor = as_on_a_host(self.typed("leasehold doctor"))
        self.assertEqual(4, len(doctor.splitlines()), doctor)
        self.assertNotRegex(doctor, "hearing|reports|janitor|leader|kernel")
        for part in (r"54\.\d MiB workspaces", r"20\.\d MiB volumes", r"6\.\d MiB containers", r"4\.\d MiB logs of containers",
                     r"5\.\d MiB caches", "MiB images", "other files"):
            self.assertRegex(doctor, part)
        self.assertNotRegex(self.typed("leasehold doctor --cache docker"), "kernel|folder|/unix:")
        self.check_page()

    def check_page(self):
        opened = self.space.own(Background(self.space, "open", [leasehold(), "open"], env=self.variables))
        url = self.wait(lambda: re.search(r"http://\S+", opened.text()), "the address of the page")[0]
        browser = self.space.own(Chromium(self.space))
        for name, options in (("wide", {}), ("phone", {"width": 390, "phone": True, "dark": True})):
            page = browser.open(url, **options)
            self.assertEqual("disks", page.wait("document.body?.dataset.shown", "the first view"))
            self.assertRegex(page.text("#disks-fact"), r"^[\d.]+\sMiB of 256.0\sMiB are free \(\d+\s%\)$")
            self.assertLessEqual({"workspaces", "images", "volumes", "containers", "logs of containers", "caches", "other files"},
                                 set(texts(page, "#disk-figures td:first-child")))
            going = texts(page, "#disk-next td:last-child")
            self.assertEqual(["_work/docs", "_work/website"], [name for name in going if re.fullmatch(r"_work/\w+", name)])
            self.assertIn("node:20", going)
            reasons = dict(zip(texts(page, "#disk-kept td:nth-child(2)"), texts(page, "#disk-kept td:last-child")))
            self.assertEqual("a running job needs it", reasons["_work/app"])
            self.assertEqual("--volumes does not name it", reasons['the volume "results"'])
            self.assertIn("pinned", reasons["postgres:16"])
            self.assertEqual(set(), set(reasons) & set(going))
            self.assertEqual(([], []), (page.value(CONTRAST), page.value(CUT_OFF)))
            self.assertLessEqual(page.value(OVERFLOW), 0)
            if "PAGE_PICTURES" in os.environ:
                page.picture(f"{os.environ['PAGE_PICTURES']}/disk-{name}.png", whole=True)
            turn(page, "docker/forecast")
            self.assertEqual({"node:20", "app:latest"}, set(texts(page, "#next td:last-child")))
            self.assertEqual([], page.exceptions + page.complaints)
