"""A crash fails its test, a failed test leaves its logs, and the runner counts repeated attempts."""

import os
import unittest
from unittest import mock

import kept_logs
from harness import READY, REPOSITORY, Workspace, run


class Verdicts(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.logs = self.space / "logs"

    def output_of(self, name, *flags):
        files = {f"TEST_{word.upper()}": str(self.space / word) for word in ("logs", "reasons", "repeats", "skips")}
        done = run(REPOSITORY / "Tests/EndToEnd/run", *flags, f"doomed_cases.{name}", environment=files, timeout=120)
        return done.stdout

    def kept(self, name, reason):
        """Runs a test that must fail for this reason. Returns the text of its logs by name."""
        output = self.output_of(name)
        self.assertEqual(["0 passed, 1 failed, 0 skipped"], output.splitlines()[-1:], output)
        (folder,) = self.logs.glob(f"doomed_cases.{name}-*")
        for text in (output, (self.space / "reasons").read_text()):
            self.assertIn(reason, text)
            self.assertIn(f"its logs are kept in {folder}", text)
        self.assertIn(reason, (folder / kept_logs.FAILURE_FILE).read_text())
        return {log.name: log.read_text() for log in folder.glob("*/*")}

    def test_a_crash_of_a_node_a_sidecar_a_watch_or_a_janitor_fails_its_test_and_leaves_its_log(self):
        for program, log in dict(node="node-n0", sidecar="sidecar-s0", watch="watch-1", janitor="process-1").items():
            with self.subTest(program):
                self.assertTrue(self.kept(f"Crashes.test_{program}", "died of SIGILL")[f"{log}.log"])

    def test_a_crash_of_a_command_fails_a_test_that_ignores_its_status(self):
        self.kept("Crashes.test_command", "died of SIGILL")

    def test_a_crash_of_the_node_of_a_class_fails_the_running_test(self):
        self.assertIn(READY, self.kept("SharedNode.test_node", "died of SIGILL")["node-n0.log"])

    def test_neither_a_restart_nor_another_attempt_hides_a_death(self):
        self.kept("Crashes.test_foreign_kill_before_a_restart", "died of SIGKILL")
        self.kept("Repeats.test_crash_in_the_first_attempt", "died of SIGKILL")

    def test_the_end_of_a_long_log_outlives_its_workspace(self):
        logs = self.kept("LongLog.test_failure_after_the_workspace_has_gone", "on purpose")
        notice, content = logs["long-.log"].splitlines()
        self.assertIn("left out", notice)
        self.assertEqual(kept_logs.MOST_LOG_BYTES, len(content))
        self.assertTrue(content.endswith("the end"))

    def test_requested_deaths_pass_and_leave_no_logs(self):
        output = self.output_of("Repeats.test_requested_deaths")
        self.assertEqual(["repeated attempts: 1", "1 passed, 0 failed, 0 skipped"], output.splitlines()[-2:], output)
        self.assertEqual("doomed_cases.Repeats.test_requested_deaths\ton purpose\n", (self.space / "repeats").read_text())
        self.assertFalse(self.logs.exists())

    def test_the_second_run_of_a_failed_class_counts_nothing_and_replaces_no_logs(self):
        output = self.output_of("Repeats", "--lanes", "2")
        self.assertEqual(["repeated attempts: 2", "1 passed, 1 failed, 0 skipped"], output.splitlines()[-2:], output)
        self.assertEqual(2, len((self.space / "repeats").read_text().splitlines()))
        self.assertEqual(2, len(list(self.logs.glob("doomed_cases.*"))))

    def test_only_the_latest_failures_are_kept_and_other_folders_stay(self):
        (self.logs / "other").mkdir(parents=True)
        with mock.patch.dict(os.environ, TEST_LOGS=str(self.logs)):
            for _ in range(kept_logs.MOST_KEPT_TESTS + 2):
                kept_logs.write(kept_logs.new_folder("test"), "a failure")
        self.assertEqual(kept_logs.MOST_KEPT_TESTS, len(list(self.logs.glob("test-*"))))
        self.assertTrue((self.logs / "other").exists())
