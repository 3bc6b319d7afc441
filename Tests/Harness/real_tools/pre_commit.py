"""pre-commit runs a Python hook from a local repository. The hook's environment has the bytes, and its clone is small."""

from pathlib import Path

import pypi
from real_tools import shared_cache
from real_tools.pip import Pip
from real_tools.served_case import PROJECTS, as_json

# A build backend that needs no other package. It fetches the wheel, so the clone does not have to hold it.
BACKEND = """
import urllib.request
def build_wheel(folder, *_, **__):
    urllib.request.urlretrieve("{url}/{name}", folder + "/{name}")
    return "{name}"
"""


class PreCommit(Pip):
    profile = "pre-commit"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.variables["PYTHONPATH"] = pypi.installed(["pre-commit==4.7.*"])
        self.variables["VIRTUALENV_NO_PERIODIC_UPDATE"] = "1"
        self.root = site.home / ".cache/pre-commit"
        self.secrets = [self.root / "db.db"]
        for project in PROJECTS:
            hooks, entry = site.space / f"hooks-{project}", f"python -I -c 'import {project}; print({project}.__path__[0])'"
            revision = self.commit(hooks, {
                ".pre-commit-hooks.yaml": as_json([{"id": "show", "name": "show", "language": "python", "entry": entry}]),
                "pyproject.toml": b'[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n',
                "backend.py": BACKEND.format(url=self.url, name=f"{project}-1.0-py3-none-any.whl").encode()})
            config = {"repos": [{"repo": str(hooks), "rev": revision, "hooks": [{"id": "show"}]}]}
            self.commit(site.space / project, {".pre-commit-config.yaml": as_json(config)})
        # pre-commit saves unstaged changes in such a file.
        self.add_secrets("patch1700000000-1")

    def commit(self, folder, files):
        self.write(folder, files)
        for words in (["init"], ["add", "."], ["commit", "-m", "first"]):
            self.run("git", "-c", "user.name=test", "-c", "user.email=test@example.com", *words, folder=folder)
        return self.run("git", "rev-parse", "HEAD", folder=folder).strip()

    def run_hook(self, project):
        """Returns the folder of the hook's package."""
        output = self.run(pypi.PYTHON, "-m", "pre_commit", "run", "--all-files", "--verbose", folder=self.site.space / project)
        return Path(output.strip().splitlines()[-1])

    def use(self, project):
        self.run_hook(project)
        return self.downloads()

    def verify(self, project):
        self.check(project, self.run_hook(project))
        self.downloads()


CASES = [PreCommit]
