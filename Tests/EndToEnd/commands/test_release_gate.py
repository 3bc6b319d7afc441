"""No test is out of reach: each has a quick area, samples change with the commit, and a tag is published only after the soak."""

import os
import tempfile
import unittest
from unittest import mock

import conda_forge
import yaml
from harness import REPOSITORY, run
from table_seed import table_seed

WORKFLOW = REPOSITORY / ".github/workflows/ci.yml"


class ReleaseGate(unittest.TestCase):
    def test_each_swift_test_has_a_quick_area(self):
        lines = (REPOSITORY / "Tests/Swift/areas.txt").read_text().splitlines()
        rows = [line.split() for line in lines if not line.startswith("#")]
        targets = {path.name for path in REPOSITORY.glob("Tests/Swift/*Tests")}
        self.assertEqual(targets, {f"{name}Tests" for row in rows for name in row[1:]})
        areas = {path.parent.name for path in REPOSITORY.glob("Tests/EndToEnd/*/test_*.py")}
        self.assertEqual(areas | {"style"}, {row[0] for row in rows})

    def test_the_seed_of_samples_changes_with_the_commit_unless_it_is_given(self):
        with tempfile.TemporaryDirectory() as folder, mock.patch.dict(os.environ, TABLE_SEED="7"):
            self.assertEqual(7, table_seed(folder))
            del os.environ["TABLE_SEED"]
            git = ["git", "-C", folder, "-c", "user.name=test", "-c", "user.email=test@example.com"]
            run(*git, "init")
            seeds = set()
            for subject in ("one", "two"):
                self.assertEqual(0, run(*git, "commit", "--allow-empty", "--no-gpg-sign", "-m", subject).returncode)
                seeds |= {table_seed(folder), table_seed(folder)}
            self.assertEqual(2, len(seeds))

    def test_a_tag_is_published_only_after_all_tests_and_the_soak(self):
        jobs = yaml.safe_load(WORKFLOW.read_text())["jobs"]
        commands = {step.get("run") for name in jobs["publish"]["needs"] for step in jobs[name]["steps"]}
        self.assertLessEqual({".ci/run", '.ci/run --soak "$PART"'}, commands)

    def test_the_parts_of_the_soak_have_each_area_and_each_test_of_the_package(self):
        lines = (REPOSITORY / "Tests/soak-parts.txt").read_text().splitlines()
        rows = [line.split() for line in lines if line and not line.startswith("#")]
        self.assertCountEqual({row[0] for row in rows}, run(REPOSITORY / "Tests/run", "--soak", "--list").stdout.split())

        def arguments(*kinds):
            return {word for row in rows if row[1] in kinds for word in row[2:]}

        modules = list(REPOSITORY.glob("Tests/EndToEnd/*/test_*.py"))
        areas = arguments("end-to-end", "checked") - {path.stem for path in modules}
        self.assertEqual({path.parent.name for path in modules}, areas)
        self.assertEqual({path.stem for path in REPOSITORY.glob("Tests/Package/test_*.py")}, arguments("package"))

    def test_actionlint_accepts_the_workflow(self):
        done = run(conda_forge.installed("actionlint") / "bin/actionlint", WORKFLOW)
        self.assertEqual((0, ""), (done.returncode, done.stdout))


if __name__ == "__main__":
    unittest.main()
