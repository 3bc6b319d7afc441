"""The folders of CI runners without a container engine: what an entry is, and what a running job keeps."""

import json
import os
import shutil
import time
import unittest

from folder_site import NOBODY, ORDINARY, Folder, needs_root
from harness import leasehold, tail
from live_paths import live_paths
from runner_layouts import RUNNERS, GitHub, GitLab, Jenkins
from silent_server import with_silent_mount

MEGABYTE = 1 << 20


class RunnerSite(Folder):
    kind = GitHub

    def setUp(self):
        super().setUp()
        self.runner = self.kind(self.home)
        self.root = self.runner.folder

    def sh(self, script):
        return self.run_as_user("bash", "-ec", script).stdout

    def missing(self, paths):
        return [str(path) for path in paths if not os.path.exists(path)]

    def wait_for_deletion(self, *paths):
        self.wait(lambda: len(self.missing(paths)) == len(paths), lambda: f"the deletion of {paths}; gone: {self.missing(paths)}")

    def keep_for_ttls(self, paths, ttls=2):
        """Nothing touches these files meanwhile."""
        end = time.monotonic() + ttls * self.ttl
        self.wait(lambda: self.missing(paths) or time.monotonic() > end, "a later time")
        self.assertEqual([], self.missing(paths), tail(self.server.log))

    def doctor(self):
        return self.run_as_user(leasehold(), "doctor", check=False)


@needs_root
class OnDiskThatOthersFill(RunnerSite):
    def test_doctor_offers_nothing_that_would_delete_the_runner(self):
        self.mount("noatime,size=100M", at=self.home)
        self.sh(self.runner.install() + self.runner.past_job("old", 20))
        self.write(["externals/node20/bin/node"], 12 * MEGABYTE)
        self.write(["other"], 72 * MEGABYTE, root=self.home)
        self.watch("--min-free", "20%", ttl="7d")
        self.wait(lambda: "✗" in self.doctor().stdout, "the fault")
        self.assertIn("externals", self.doctor().stdout)
        self.assertNotIn("--unit", self.doctor().stdout + self.server.text())


class OfGitHub(RunnerSite):
    def test_a_silent_job_keeps_its_files_and_the_others_go(self):
        runner = self.runner
        self.sh(runner.install() + runner.past_job("old", days=30) + runner.begin("job"))
        self.watch()
        self.wait_for_deletion(runner.workspace("old"))
        self.keep_for_ttls(runner.needs("job"))
        self.assertIn("a running job needs it", self.command("why", runner.workspace("job")))
        self.assertEqual(0, self.doctor().returncode, self.doctor().stdout)
        self.assertEqual([], self.missing(runner.own_files()))

    def test_a_job_after_the_start_is_an_entry_and_expires(self):
        runner = self.runner
        self.sh(runner.install())
        self.watch(hold="0s")
        for job in ("first", "second"):
            self.sh(runner.begin(job))
            self.keep_for_ttls(runner.needs(job), ttls=1.5 if job == "second" else 0)
            self.sh(runner.end(job))
            self.wait_for_deletion(runner.workspace(job), *runner.needs(job))
        self.assertEqual([], self.missing(runner.own_files()))
        self.assertEqual([], [path for path in live_paths(self.root) if path.match("second?tmp")])

    @needs_root
    def test_hold_keeps_a_workspace_from_a_limit_and_doctor_says_so(self):
        runner = self.runner
        self.mount("relatime,size=20M", at=self.home)
        self.sh(runner.install() + runner.past_job("old", days=2, megabytes=4) + runner.past_job("job", days=2, megabytes=6))
        self.watch("--min-free=40%", ttl="7d", window="1h")
        self.sh(f"cat {runner.workspace('job')}/README")
        self.wait(lambda: "within `hold`" in self.command("why", runner.workspace("job")), "the use")
        self.sh(f"head -c 8M /dev/zero > {self.home}/other")
        self.wait_for_deletion(runner.workspace("old"))
        self.wait_for_finding("folder", "note: ", "is not kept", "that are in use")
        self.sh(f"head -c 3M /dev/zero >> {self.home}/other")
        self.wait_for_finding("folder", "fault", "is not kept", "that are in use")
        self.assertEqual([], self.missing([runner.workspace("job") / "output"]))


class OfGitLab(OfGitHub):
    kind = GitLab


class OfJenkins(OfGitHub):
    kind = Jenkins


class Jobs(RunnerSite):
    def test_a_tool_from_the_cache_stays_for_the_job_that_has_asked_for_it(self):
        runner = self.runner
        self.sh(runner.install() + runner.past_job("old", days=30) + runner.past_job("job", days=30) + runner.begin("job"))
        self.watch(hold="0s")
        self.wait_for_deletion(runner.tool("old"))
        self.keep_for_ttls(runner.needs("job"))

    def test_a_process_shows_a_job_that_has_left_no_mark(self):
        runner = self.runner
        self.sh(runner.install() + runner.past_job("old", days=30) + runner.past_job("job", days=30))
        variables = {"GITHUB_WORKSPACE": str(runner.workspace("job")), "PATH": f"{runner.tool('job')}/x64/bin:/usr/bin:/bin"}
        step = self.background("sh", "-c", "echo begun; exec sleep 600", env=variables)
        self.server = step
        self.wait(lambda: "begun" in step.text(), "the step")
        self.watch(hold="0s")
        self.wait_for_deletion(runner.workspace("old"), runner.tool("old"))
        self.keep_for_ttls(runner.needs("job"))
        step.stop()
        self.wait_for_deletion(*runner.needs("job"))

    def test_a_job_on_a_file_server_that_hangs_does_not_stop_the_rest(self):
        runner, server = self.runner, self.folder(self.space / "server")
        self.sh(runner.install() + runner.past_job("old", days=30) + runner.past_job("job", days=30))
        variables = {"GITHUB_WORKSPACE": str(runner.workspace("job")), "PATH": f"/usr/bin:/bin:{server}/bin"}
        step = self.background("sh", "-c", "echo begun; exec sleep 600", env=variables)
        self.server = step
        self.wait(lambda: "begun" in step.text(), "the step")
        self.watch(hold="0s", prefix=[*with_silent_mount(server), *ORDINARY])
        self.wait_for_finding("folder", "note: ", f"{server} does not answer")
        self.wait_for_deletion(runner.workspace("old"))
        self.assertTrue(runner.workspace("job").exists())

    def test_the_mark_of_a_job_that_was_killed_ends(self):
        runner = GitLab(self.home)
        self.root = runner.folder
        self.sh(runner.install() + runner.begin("killed") + f"find {self.root} -exec touch -d '6 days ago' {{}} +")
        self.watch()
        self.wait_for_deletion(runner.workspace("killed"))

    @needs_root
    def test_a_workspace_with_files_of_root_stays_whole_and_is_named(self):
        runner = self.runner
        jobs = {"modules": 0o755, "closed": 0o700, "sticky": 0o1777}
        self.sh(runner.install() + "".join(runner.past_job(job, days=0, megabytes=2) for job in [*jobs, "empty"]))
        for job, mode in jobs.items():
            folder = runner.workspace(job) / "node_modules"
            folder.mkdir()
            folder.chmod(mode)
            (folder / "big").write_bytes(bytes(MEGABYTE))
        (runner.workspace("empty") / "mount-point").mkdir()
        self.watch(hold="0s")
        self.wait_for_deletion(runner.workspace("empty"))
        self.keep_for_ttls([runner.workspace(job) / "README" for job in jobs])
        self.assertEqual([], self.trash())
        doctor = self.doctor()
        self.assertEqual(1, doctor.returncode)
        self.assertNotIn("✓", doctor.stdout)
        for job, size in (("modules", "3.0"), ("closed", "2.0"), ("sticky", "3.0")):
            self.assertRegex(doctor.stdout, rf"✗.*_work/{job} stays .*another user.* at least {size} MiB\n.*run Leasehold as root")
        self.as_root("chown", "-R", f"{NOBODY}:{NOBODY}", runner.workspace("modules"), runner.workspace("closed"))
        shutil.rmtree(runner.work / "sticky")
        self.wait_for_deletion(runner.workspace("modules"), runner.workspace("closed"))
        self.wait(lambda: self.doctor().returncode == 0, lambda: f"the end of the faults: {self.doctor().stdout}")


class Units(RunnerSite):
    def test_the_users_unit_stands_and_doctor_says_whether_it_fits(self):
        for kind, unit, mark in ((GitHub, "depth=1", "fault"), (GitLab, "depth=1", "fault"), (GitLab, "marker=.git", "note"),
                                 (Jenkins, "depth=1", None)):
            with self.subTest(kind.name, unit=unit):
                runner = kind(self.folder(self.home / self.unique("site")))
                root = runner.work if kind is GitHub else runner.folder
                self.sh(runner.install() + runner.begin("job"))
                shutil.rmtree(self.space / "s", ignore_errors=True)
                self.watch(f"--unit={unit}", root=root, ttl="1h", delete_checkouts="true")
                self.wait_for_finding("folder", "at the last rescan")
                keys = set(self.server.entries(root.name))
                self.assertEqual({1} if unit == "depth=1" else {5}, {len(key.split("/")) for key in keys})
                found = [line for line in self.findings("folder").splitlines() if f"is a folder of {kind.name}" in line]
                self.assertEqual([mark] if mark else [], [line.split(":")[0] for line in found])
                self.server.stop()

    def test_a_wrong_unit_takes_nothing_from_a_running_job(self):
        runner = self.runner
        self.sh(runner.install() + runner.past_job("old", days=30) + runner.begin("job"))
        self.watch("--unit=depth=1", root=runner.work, delete_checkouts="true")
        self.wait_for_deletion(runner.workspace("old"))
        self.keep_for_ttls([*runner.needs("job"), runner.work / "_temp"])

    def test_scan_finds_the_runners_and_clean_leaves_them_to_watch(self):
        runners = [kind(self.home) for kind in RUNNERS]
        self.sh("".join(runner.install() + runner.past_job("old", days=40, megabytes=2) for runner in runners))
        own = self.folder(self.home / "workspace/project/.git").parent
        rows = [json.loads(line) for line in self.run_as_user(leasehold(), "scan", "--json").stdout.splitlines()]
        self.assertNotIn(str(own.parent), [row["place"] for row in rows])
        for runner in runners:
            with self.subTest(runner.name):
                row, = [row for row in rows if row["place"] == str(runner.folder)]
                self.assertEqual(runner.name, row["tool"])
                cache = f" {self.home}/cache" if isinstance(runner, GitLab) else ""
                self.assertEqual(f"leasehold watch {runner.folder}{cache} --min-free 20%", row["command"])
                self.assertGreaterEqual(row["unused_30d"], 2 * MEGABYTE)
                self.assertIn("it belongs to a CI runner", self.run_as_user(leasehold(), "clean", runner.folder, "--yes").stdout)
                self.run_as_user(leasehold(), "clean", "--all", "--yes")
                self.assertEqual([], self.missing([runner.workspace("old") / "output"]))
                self.run_as_user(leasehold(), "clean", runner.folder, "--yes", "--set=delete-checkouts=true")
                self.assertFalse(runner.workspace("old").exists())
                self.assertEqual([], self.missing(runner.own_files()))

    def test_a_job_cleans_its_own_caches_in_the_runners_folder(self):
        runner = self.runner
        self.sh(runner.install() + runner.begin("job"))
        variables = {"GITHUB_WORKSPACE": str(runner.workspace("job"))}
        for cache in (runner.work / "_temp/cache", runner.work / "job/cache"):
            with self.subTest(cache):
                self.write(["old/file"], age=40 * 86_400, root=cache)
                os.utime(cache / "old", (time.time() - 40 * 86_400,) * 2)
                self.run_as_user("sh", "-c", f"{leasehold()} clean {cache} --unit depth=1 --yes; :", environment=variables)
                self.assertEqual([], os.listdir(cache))


if __name__ == "__main__":
    unittest.main()
