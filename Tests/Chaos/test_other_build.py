"""Tests worktrees of other commits with real git. A script replaces SwiftPM, whose builds take minutes."""

import contextlib
import io
import os
import shutil
import unittest
from unittest import mock

import shared  # noqa: F401
from harness import Workspace, run
from other_build import built, cache_folder

SWIFT = """#!/bin/sh
echo "$@"
[ -e broken ] && echo "no such module" && exit 1
mkdir -p .build/release && cp program .build/release/leasehold
"""


class OtherBuilds(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        tools = self.space / "tools"
        tools.mkdir()
        (tools / "swift").write_text(SWIFT)
        (tools / "swift").chmod(0o755)
        environment = mock.patch.dict(
            os.environ, PATH=f"{tools}:{os.environ['PATH']}", XDG_CACHE_HOME=str(self.space / "cache"))
        environment.start()
        self.addCleanup(environment.stop)
        self.repository = self.space / "repository"
        self.git("init", "--quiet", self.repository, folder=self.space)
        self.commits = [self.commit("program", text) for text in ("first", "second")]

    def git(self, *arguments, folder=None):
        result = run("git", "-C", folder or self.repository, "-c", "user.name=n", "-c", "user.email=e", *arguments)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout.strip()

    def commit(self, name, text):
        (self.repository / name).write_text(text)
        self.git("add", name)
        self.git("commit", "--quiet", "--message", text)
        return self.git("rev-parse", "HEAD")

    def built(self, commit):
        """Returns the program's content and the printed output."""
        with contextlib.redirect_stdout(io.StringIO()) as said:
            program = built(commit, self.repository)
        return program.read_text(), said.getvalue()

    def test_each_commit_has_a_folder_that_stays(self):
        (self.repository / "Package.resolved").write_text("versions")
        for commit, text in ((self.commits[0], "first"), ("HEAD", "second")):
            program, said = self.built(commit)
            self.assertEqual(program, text)
            self.assertIn("/.build, which is kept", said)
        folders = sorted(folder for folder in cache_folder().iterdir() if folder.name != "programs")
        self.assertEqual([folder.name for folder in folders], sorted(commit[:12] for commit in self.commits))
        self.assertEqual({(folder / "Package.resolved").read_text() for folder in folders}, {"versions"})
        self.assertEqual((self.repository / "program").read_text(), "second")

    def test_a_kept_program_needs_neither_its_worktree_nor_another_build(self):
        self.built(self.commits[0])
        shutil.rmtree(self.space / "cache" / "leasehold-builds" / self.commits[0][:12])
        self.assertEqual(self.built(self.commits[0][:7]), ("first", ""))

    def test_a_folder_that_was_removed_is_made_again(self):
        self.built("HEAD")
        shutil.rmtree(self.space / "cache")
        self.assertEqual(self.built("HEAD")[0], "second")

    def test_what_went_wrong_is_said(self):
        with self.assertRaisesRegex(SystemExit, "git rev-parse .*nothing"):
            self.built("nothing")
        self.commit("broken", "third")
        with self.assertRaisesRegex(SystemExit, "build of .* failed; .*build.log ends with:\n(.*\n)*no such module"):
            self.built("HEAD")


if __name__ == "__main__":
    unittest.main()
