"""Counts the results of unittest for a runner's last line, which Tests/run adds up."""

import os
import sys
import unittest
from dataclasses import astuple, dataclass

from verdict import TextVerdict, Verdict


@dataclass
class Tally:
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    repeats: int = 0

    def __add__(self, other):
        return Tally(*map(sum, zip(astuple(self), astuple(other))))

    def __str__(self):
        return f"{self.passed} passed, {self.failed} failed, {self.skipped} skipped"

    def show(self):
        print(f"repeated attempts: {self.repeats}")
        print(self)

    @property
    def exit_code(self):
        return 1 if self.failed or not self.passed else 0


def tests_in(suite):
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            yield from tests_in(test)
        else:
            yield test


def affected(test, names):
    """The tests for which a result counts. A subtest stands for its test, and a set-up for all tests that it has prevented."""
    name = getattr(test, "test_case", test).id()
    step, _, owner = name.partition(" ")
    if step in ("setUpClass", "setUpModule"):
        return [one for one in names if one.startswith(owner.strip("()") + ".")]
    return [name]


def counted(suite, run):
    """Calls `run(suite)`, which returns unittest's result. Prints each skip, and appends it to the file in TEST_SKIPS."""
    names = {test.id() for test in tests_in(suite)}
    repeats_before = Verdict.repeats
    result = run(suite)
    failed = {name for test, _ in result.failures + result.errors for name in affected(test, names)}
    skipped = {name: reason for test, reason in result.skipped for name in affected(test, names) if name not in failed}
    with open(os.environ.get("TEST_SKIPS", os.devnull), "a", buffering=1) as file:
        for name, reason in skipped.items():
            print(f"skipped: {name}: {reason}")
            file.write(f"{' '.join(reason.split())}\t{name}\n")
    return Tally(len(names - failed - set(skipped)), len(failed), len(skipped), Verdict.repeats - repeats_before)


def run_suite(suite, verbosity):
    """Runs it with unittest's own output, and prints the last line. Returns the exit code."""
    tally = counted(suite, unittest.TextTestRunner(verbosity=verbosity, stream=sys.stdout, resultclass=TextVerdict).run)
    tally.show()
    return tally.exit_code
