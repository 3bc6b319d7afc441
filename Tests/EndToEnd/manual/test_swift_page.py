"""The Swift code of the manual is the code that the tests compile and run."""

import textwrap
import unittest

from harness import REPOSITORY
from task_pages import fenced

EXAMPLE = REPOSITORY / "Examples/SwiftCache/Sources/swift-cache"


class SwiftPage(unittest.TestCase):
    def test_the_swift_tests_have_each_block_of_the_page(self):
        compiled = (REPOSITORY / "Tests/Swift/LeaseholdClientTests/ManualExamples.swift").read_text()
        blocks = [
            *fenced("docs/swift-server.md", "Describe your store", "swift"),
            *fenced("docs/swift-server.md", "Report hits and uploads", "swift"),
            *fenced("docs/swift-server.md", "Use the members of a cluster", "swift"),
            *fenced("docs/swift-server.md", "Cancels and confirmations", "swift")]
        self.assertIn("\n".join(blocks), compiled)

    def test_the_swift_tests_have_the_block_of_the_readme(self):
        compiled = (REPOSITORY / "Tests/Swift/LeaseholdClientTests/ReadmeExample.swift").read_text()
        (block,) = fenced("README.md", "In Swift", "swift")
        self.assertIn(textwrap.indent(block, "  "), compiled)

    def test_the_tests_of_the_other_libraries_have_their_blocks(self):
        for target, (block,) in {
                "CoordinationTests": fenced("docs/swift-server.md", "Elections, locks and tasks", "swift"),
                "EtcdClientTests": fenced("docs/swift-server.md", "Keys, leases and watches", "swift")}.items():
            compiled = (REPOSITORY / "Tests/Swift" / target / "ManualExample.swift").read_text()
            # The imports are among those at the top of that file.
            for part in block.split("\n\n"):
                self.assertIn(part, compiled)

    def test_the_example_is_short_enough_to_copy(self):
        self.assertLessEqual(sum(len(path.read_text().splitlines()) for path in EXAMPLE.iterdir()), 175)


if __name__ == "__main__":
    unittest.main()
