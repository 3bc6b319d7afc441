"""One home that real tools have filled: the figures of `scan` and of `clean --all` are those of `du`. Four tools always run,
the others with --soak."""

import json
import unittest

import real_tools
from folder_site import Folder
from harness import leasehold, run
from test_tools import SOAK, install

# One case for each cache at its usual place. Bazel comes last, because its servers are stopped from their projects.
CASES = """Bun Bundler CargoHome Ccache Composer Deno GoModules Gradle Hatch HuggingFace Maven Micromamba NpmCache NuGet Pip
Pipenv Pixi Playwright Pnpm Poetry PreCommit RubyGems Terraform Uv YarnBerry YarnClassic Bazel""".split()
TOLERANCE = 0.05


def disk_usage(*folders):
    total = run("du", "--summarize", "--total", "--block-size=1", *folders).stdout.splitlines()[-1]
    return int(total.split()[0])


class FilledHome(Folder):
    def setUp(self):
        super().setUp()
        self.environment = {name: self.environment[name] for name in ("PATH", "HOME", "XDG_STATE_HOME")}
        if SOAK:
            install()
        cases = {case.__name__: case for case in real_tools.cases()}
        self.tools = [self.filled_by(cases[name]) for name in CASES if SOAK or cases[name].is_in_ci]

    def filled_by(self, case):
        # All tools use the same names. Earlier projects stay in the home, with their hard links into the caches.
        for folder in (self.home / "projects", self.space / "registry"):
            if folder.exists():
                folder.rename(folder.with_name(self.unique(folder.name)))
        tool = case(self)
        tool.use("hot")
        tool.use("old")
        return tool

    def json_lines(self, *arguments):
        done = self.run_as_user(leasehold(), *arguments, "--json", check=False)
        self.assertIn(done.returncode, (0, 5), done.stderr)
        return [json.loads(line) for line in done.stdout.splitlines()]

    def test_scan_adds_up_and_the_disk_gains_what_the_preview_says(self):
        rows = self.json_lines("scan")
        self.assertEqual(set(), {tool.profile for tool in self.tools} - {row.get("tool") for row in rows})
        looked_at = disk_usage(*self.home.glob(".*"), *(tool.root for tool in self.tools))
        scanned = sum(row["bytes"] for row in rows)
        self.assertAlmostEqual(looked_at, scanned, delta=TOLERANCE * looked_at, msg=rows)

        everything = ["clean", "--all", "--max-size", "0"]
        promised = sum(report["deleted_bytes"] for report in self.json_lines(*everything, "--dry-run"))
        before = disk_usage(self.home)
        self.json_lines(*everything, "--yes")
        gained = before - disk_usage(self.home)
        print(f"{len(self.tools)} tools: du {looked_at}, scan {scanned}; promised {promised}, gained {gained}")
        self.assertGreater(gained, looked_at // 4)
        self.assertAlmostEqual(gained, promised, delta=TOLERANCE * gained)
        self.assertEqual([], [path for tool in self.tools for path in tool.secrets if self.is_lost(path)])

    def is_lost(self, secret):
        return not secret.is_relative_to(self.home / "projects") and not secret.exists()


if __name__ == "__main__":
    unittest.main()
