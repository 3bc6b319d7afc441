"""The test of the rules for unknown folders: each tool of `test_tools` loses its profile, and its folder is cleaned in each way.
That may free nothing, but the tool must go on working, and no stand-in for a secret may go. If this fails, mend the rule, and
do not add the tool's names to a list. One case each of cargo, Go, uv and npm always runs, the others with --soak."""

import json
import os
import time
import unittest

import real_tools
from folder_site import Folder, as_user
from harness import leasehold, patient, wait_until
from test_tools import SOAK, install

WATCH_TTL_SECONDS = 2

# One for each of four tools.
CASES_OF_CI = ("CargoHome", "GoModules", "NpmProjects", "Uv")


class WithoutProfile:
    """The cases' own flags are left out. With `--unit projects` and no profile, there would be nothing to decide."""

    def setUp(self):
        super().setUp()
        if not self.case.is_in_ci:
            install()
        self.tool = self.case(self)
        self.root = self.tool.root
        self.tool.use("hot")
        self.tool.use("old")
        self.assertIn(self.case.profile, self.preview()["tools"] + self.preview(*self.tool.flags)["tools"])
        self.environment["LEASEHOLD_TEST_WITHOUT_PROFILE"] = self.case.profile

    def preview(self, *flags):
        return json.loads(self.run_as_user(leasehold(), "clean", "--dry-run", "--json", self.root, *flags).stdout)

    def assert_no_harm(self, output):
        self.assertEqual([], [path for path in self.tool.secrets if not os.path.lexists(path)], output)
        try:
            self.tool.verify("old")
            self.tool.verify("hot")
        except Exception as error:
            raise AssertionError(f"the tool is broken after:\n{output}") from error

    def clean_to(self, share):
        """Half of the bytes leave half a package, if anything does."""
        preview = self.preview()
        self.assertNotIn(self.case.profile, preview["tools"])
        done = self.run_as_user(leasehold(), "clean", self.root, "--max-size", int(preview["bytes"] * share), "--yes", check=False)
        self.assertIn(done.returncode, (0, 5), done.stderr)
        return done.stdout

    def clean_after_job(self):
        """The command waits while the test uses the tool, which the kernel reports all the same."""
        end = self.space / "end"
        with as_user():
            os.mkfifo(end)
        job = self.background(leasehold(), "clean", self.root, "--ttl", "0", "--", "sh", "-c", 'echo begun; cat "$0"', end)
        wait_until(lambda: "begun" in job.text(), "the job's start", log=job.log)
        self.tool.use("hot")
        end.write_text("")
        self.assertEqual(0, job.process.wait(patient(60)), job.text())
        return job.text()

    def watch_for_two_ttls(self):
        self.server = self.watcher("--yes", "--cache", "c", ttl=f"{WATCH_TTL_SECONDS}s").start()
        end = time.monotonic() + 2 * WATCH_TTL_SECONDS + 1

        def has_ended():
            # An entry that is used more rarely than the TTL may go, and the tool then fetches it again. If that happens between
            # the tool's `stat` and its `open`, this run fails. Only a profile can prevent that, but the tool must not stay broken.
            try:
                self.tool.use("hot")
            except AssertionError as failure:
                print(f"one run has failed beside the watch: {failure}")
                self.server.stop()
                return True
            return time.monotonic() > end

        wait_until(has_ended, "the end of the watch", 120, interval=0.5, log=self.server.log)
        self.server.stop()
        return self.server.text()

    def test_no_way_of_cleaning_harms_it(self):
        self.assert_no_harm(self.clean_after_job())
        self.assert_no_harm(self.clean_to(0.5))
        if SOAK:
            self.assert_no_harm(self.clean_to(0))
        self.assert_no_harm(self.watch_for_two_ttls())


for one in real_tools.cases():
    if one.__name__ in CASES_OF_CI or SOAK:
        globals()[one.__name__] = type(one.__name__, (WithoutProfile, Folder), {"case": one, "__module__": __name__})

if __name__ == "__main__":
    unittest.main()
