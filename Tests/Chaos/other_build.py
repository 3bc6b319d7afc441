"""Builds the program of another commit in a separate worktree. The program and the worktree are kept for later runs."""

import os
import shutil
import subprocess
from pathlib import Path

import shared  # noqa: F401
from harness import REPOSITORY, run, tail

GIT_SECONDS = 120
# SwiftPM ends its compilers when it is interrupted, so it is interrupted when this program ends, for whatever reason.
BUILD = ["env", "--default-signal=INT", "setpriv", "--pdeathsig", "INT",
         "swift", "build", "--build-system", "native", "-c", "release", "--product", "leasehold"]


def cache_folder():
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "leasehold-builds"


def built(commit, repository=REPOSITORY):
    """The path of `leasehold` built from a commit of a repository."""
    number = _git(repository, "rev-parse", "--verify", f"{commit}^{{commit}}")[:12]
    # Apart from the large worktrees, so that the workflow can keep only the programs.
    program = cache_folder() / "programs" / number / "leasehold"
    if not program.exists():
        compiled = _compiled(number, repository)
        program.parent.mkdir(parents=True, exist_ok=True)
        unfinished = program.with_suffix(".unfinished")
        shutil.copy(compiled, unfinished)
        unfinished.rename(program)
    return program


def _compiled(number, repository):
    folder = cache_folder() / number
    if not (folder / ".git").exists():
        folder.parent.mkdir(parents=True, exist_ok=True)
        # --force, because git still registers worktrees whose folders were deleted.
        _git(repository, "worktree", "add", "--force", "--detach", folder, number)
    # Use the same versions of the dependencies as this repository.
    versions = Path(repository) / "Package.resolved"
    if versions.exists() and not (folder / versions.name).exists():
        shutil.copy(versions, folder)
    log = folder / ".build.log"
    print(f"building {number} in {folder}/.build, which is kept; the first time takes minutes ({log})", flush=True)
    with open(log, "wb") as output:
        # `subprocess.run` would kill SwiftPM on an interrupt, and its compilers would continue.
        code = subprocess.Popen(BUILD, cwd=folder, stdin=subprocess.DEVNULL, stdout=output, stderr=output).wait()
    if code != 0:
        raise SystemExit(f"the build of {number} failed; {log} ends with:\n{tail(log)}")
    return folder / ".build" / "release" / "leasehold"


def _git(repository, *arguments):
    result = run("git", "-C", repository, *arguments, timeout=GIT_SECONDS)
    if result.returncode != 0:
        raise SystemExit(f"git {' '.join(map(str, arguments))}: {result.stderr.strip()}")
    return result.stdout.strip()
