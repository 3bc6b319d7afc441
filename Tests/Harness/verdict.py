"""A result for unittest that fails a test for a crash, keeps a failed test's logs, and records repeated attempts."""

import os
import sys
import traceback
import unittest

import kept_logs
from processes import Crashed, check_ends

# The number of lines shown of a failure's reason, from its beginning and its end.
MOST_REASON_LINES = 60
MOST_REPEAT_CHARACTERS = 300


def write_reason(test, text):
    """Appends the reason of a test's failure to the file in TEST_REASONS."""
    path = os.environ.get("TEST_REASONS")
    if not path:
        return
    lines = text.splitlines()
    if len(lines) > MOST_REASON_LINES:
        first = MOST_REASON_LINES // 2
        last = MOST_REASON_LINES - first - 1
        lines = [*lines[:first], f"… {len(lines) - first - last} lines are left out …", *lines[-last:]]
    with open(path, "a") as file:
        file.write("\n".join([f"failed: {test}", *(f"    {line}" for line in lines)]) + "\n")


def note_repeat(reason):
    """Says that the running test begins anew, or repeats a step, and appends that to the file in TEST_REPEATS."""
    name = Verdict.running.id() if Verdict.running else "a set-up"
    line = " ".join(str(reason).split())[:MOST_REPEAT_CHARACTERS]
    Verdict.repeats += 1
    print(f"{name} begins anew: {reason}", flush=True)
    with open(os.environ.get("TEST_REPEATS") or os.devnull, "a") as file:
        file.write(f"{name}\t{line}\n")


class Verdict(unittest.TestResult):
    # The test that runs in this process, and the number of all repeated attempts in it.
    running = None
    repeats = 0

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self._folder = None
        self._traces = []

    def startTest(self, test):
        super().startTest(test)
        Verdict.running = test

    def stopTest(self, test):
        # The servers of a whole class have no workspace that ends with the test.
        try:
            check_ends()
        except Crashed:
            self.addFailure(test, sys.exc_info())
        self._finish()
        Verdict.running = None
        super().stopTest(test)

    def addFailure(self, test, err):
        super().addFailure(test, err)
        self._note_failure("FAIL", test, err)

    def addError(self, test, err):
        super().addError(test, err)
        self._note_failure("ERROR", test, err)

    def addSubTest(self, test, subtest, err):
        super().addSubTest(test, subtest, err)
        if err is not None:
            self._note_failure("FAIL" if issubclass(err[0], test.failureException) else "ERROR", subtest, err)

    def show_failure(self, trace, whereabouts):
        print(f"{trace}{whereabouts}\n", flush=True)

    def _note_failure(self, kind, test, err):
        _, trace = (self.errors if kind == "ERROR" else self.failures)[-1]
        self._traces.append(f"---- {kind} {test.id()}\n{trace}")
        try:
            if self._folder is None:
                self._folder = kept_logs.new_folder((Verdict.running or test).id())
                # The run may be cancelled before this test has ended.
                kept_logs.write(self._folder, self._traces[-1])
            whereabouts = f"its logs are kept in {self._folder}"
        except OSError as error:
            whereabouts = f"its logs cannot be kept: {error}"
        self.show_failure(self._traces[-1], whereabouts)
        write_reason(test.id(), "".join(traceback.format_exception_only(*err[:2])) + whereabouts)
        # The set-up or the end of a class fails outside of any test.
        if Verdict.running is None:
            self._finish()

    def _finish(self):
        if self._folder:
            try:
                kept_logs.write(self._folder, "\n".join(self._traces))
            except OSError as error:
                print(f"the logs in {self._folder} are incomplete: {error}", flush=True)
        kept_logs.forget_closed_workspaces()
        self._folder = None
        self._traces = []


class TextVerdict(Verdict, unittest.TextTestResult):
    def show_failure(self, trace, whereabouts):
        """unittest prints the traces at the end."""
        self.stream.writeln(whereabouts)
