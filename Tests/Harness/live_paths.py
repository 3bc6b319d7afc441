"""Lists a folder while a janitor deletes in it. Before Python 3.12, `Path.glob` fails if a folder goes meanwhile."""

import glob
import os
from pathlib import Path


def live_glob(root, pattern):
    return [Path(root, name) for name in glob.glob(pattern, root_dir=root)]


def live_paths(root):
    """All files and folders below `root`, without the trash."""
    paths = (Path(folder, name) for folder, folders, files in os.walk(root) for name in folders + files)
    return [path for path in paths if ".leasehold-trash" not in path.parts]


def live_files(root):
    return [path for path in live_paths(root) if path.is_file()]
