"""The seed for samples of tables that are too large for each run. It changes with the commit, so CI reaches all cells in time."""

import os
import shutil
import subprocess
from pathlib import Path

SEED_WITHOUT_GIT = 1
COMMIT_DIGITS = 7


def table_seed(folder=Path(__file__).parent):
    if "TABLE_SEED" in os.environ:
        return int(os.environ["TABLE_SEED"])
    if not shutil.which("git"):
        return SEED_WITHOUT_GIT
    commit = subprocess.run(["git", "-C", folder, "rev-parse", "HEAD"], capture_output=True, text=True)
    return int(commit.stdout[:COMMIT_DIGITS], 16) if commit.returncode == 0 else SEED_WITHOUT_GIT


if __name__ == "__main__":
    print(table_seed())
