"""The quickstart's progress follows the size of the compiled code, and not the number of SwiftPM's steps."""

import json
import unittest

from harness import REPOSITORY, Workspace, run


class Progress(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def plan(self, inputs, outputs):
        with open(self.space / "release.yaml", "a") as file:
            file.write(f'  "{outputs[0]}":\n    tool: shell\n')
            for field, names in (("inputs", inputs), ("outputs", outputs)):
                file.write(f"    {field}: {json.dumps([str(self.space / name) for name in names])}\n")

    def progress_after(self, *objects):
        for name in objects:
            (self.space / name).touch()
        done = run(REPOSITORY / "Config/helpers/build-progress", self.space, "program")
        self.assertEqual(0, done.returncode, done.stderr)
        return done.stdout.strip()

    def test_many_files_of_c_count_less_than_one_large_module_and_other_products_not_at_all(self):
        self.assertEqual("fetching packages and planning", self.progress_after())
        small = [f"{number}.c.o" for number in range(20)]
        for name in small:
            self.plan([name.removesuffix(".o")], [name])
        for module in ("Large", "OfTests"):
            (self.space / f"{module}.swift").write_text(" " * 300_000)
            self.plan([f"{module}.swift", "Generated.swift"], [f"{module}.o", f"{module}.swiftmodule"])
        self.plan([*small, "Large.o"], ["release/program"])
        self.assertEqual("0 % of the code is compiled", self.progress_after())
        self.assertEqual("25 % of the code is compiled", self.progress_after(*small))
        self.assertEqual("linking", self.progress_after("Large.o"))


if __name__ == "__main__":
    unittest.main()
