"""Tests/stages.bash gives the right verdict, counts repeated attempts, and keeps the logs of a failed or cancelled run."""

import unittest

from harness import REPOSITORY, Workspace, run


class Stages(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def run_stages(self, script, expected_skips=""):
        variables = {"TEST_LOGS": str(self.space / "kept"), "TMPDIR": str(self.space), "TEST_EXPECTED_SKIPS": expected_skips}
        return run("env", "--default-signal", f"--chdir={REPOSITORY}", "bash", "-uo", "pipefail", "-c",
                   f". Tests/stages.bash\n{script}\nfinish", environment=variables)

    def assert_ends(self, done, code, last_lines):
        self.assertEqual((code, last_lines), (done.returncode, done.stdout.splitlines()[-len(last_lines):]), done)

    def kept(self):
        return {path.name: path.read_text() for path in (self.space / "kept").rglob("*.log")}

    def test_a_green_run_counts_repeated_attempts_and_leaves_no_log(self):
        done = self.run_stages(r"""
            printf 'test_a\ta stall\ntest_b\ta stall\n' >>"$TEST_REPEATS"
            suite many echo '3 passed, 0 failed, 0 skipped'""")
        self.assert_ends(done, 0, ["repeated attempts: 2", "3 passed, 0 failed, 0 skipped"])
        self.assertIn("test_b\ta stall", done.stdout)
        self.assertEqual({}, self.kept())

    def test_a_failure_in_the_background_fails_the_run_and_the_output_says_where_its_log_is(self):
        done = self.run_stages("""
            beside bad sh -c 'echo last words; exit 3'
            one good true
            python_join bad""")
        self.assert_ends(done, 1, ["1 passed, 1 failed, 0 skipped"])
        self.assertEqual("last words\n", self.kept()["bad.log"])
        self.assertIn(f"stay in {self.space.path.resolve()}/kept/", done.stdout)

    def test_a_build_without_a_network_ends_the_run_with_that_reason(self):
        done = self.run_stages("""
            needed build sh -c 'echo "fatal: Could not resolve host: git.example"; exit 1'
            one later true""")
        self.assert_ends(done, 1, ["0 passed, 1 failed, 0 skipped"])
        self.assertIn("==== why\nA download has failed because git.example cannot be reached", done.stdout)

    def test_a_cancelled_run_ends_its_stages_and_keeps_their_logs(self):
        # The stage inherits the output as its descriptor 3, so this call returns only when the stage has ended.
        done = self.run_stages("""
            beside long sh -c "echo begun; kill -INT $$; exec sleep 1000" 3>&1
            one_join long""")
        self.assertEqual(130, done.returncode, done)
        self.assertIn("begun\n", self.kept()["long.log"])

    def test_only_a_hosted_runner_may_lack_user_namespaces(self):
        script = r"""
            printf 'no permission to make a user namespace\ttest_a\nonly with --soak\ttest_b\n' >>"$TEST_SKIPS"
            one good true"""
        usual = ".ci/expected-skips.txt"
        self.assert_ends(self.run_stages(script, usual), 1, ["1 passed, 1 failed, 1 skipped"])
        self.assert_ends(self.run_stages(script, f"{usual}:.ci/hosted-skips.txt"), 0, ["1 passed, 0 failed, 2 skipped"])


if __name__ == "__main__":
    unittest.main()
