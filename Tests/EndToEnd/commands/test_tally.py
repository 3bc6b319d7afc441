"""The last line of a test run counts each test once."""

import contextlib
import io
import os
import tempfile
import unittest
from unittest import mock

from tally import Tally, counted


class Counts(unittest.TestCase):
    def test_subtests_count_as_their_test_and_a_skipped_class_as_all_its_tests(self):
        class Mixed(unittest.TestCase):
            def test_good(self):
                self.assertEqual(1, 1)

            def test_bad(self):
                for number in range(3):
                    with self.subTest(number):
                        self.fail()

        class Impossible(Mixed):
            @classmethod
            def setUpClass(cls):
                raise unittest.SkipTest("no\ndisk")

        suite = unittest.TestSuite(map(unittest.defaultTestLoader.loadTestsFromTestCase, [Mixed, Impossible]))
        with tempfile.NamedTemporaryFile("r") as skips, mock.patch.dict(os.environ, TEST_SKIPS=skips.name):
            with contextlib.redirect_stdout(io.StringIO()):
                tally = counted(suite, lambda tests: tests.run(unittest.TestResult()))
            self.assertEqual(["no disk", "no disk"], [line.split("\t")[0] for line in skips])
        self.assertEqual(Tally(passed=1, failed=1, skipped=2), tally)
