"""What the cases of build folders in a tree of projects share."""

import pypi
from real_tools import shared_cache
from real_tools.build_case import PROJECTS, BuildCase, write


class BuildFolderCase(BuildCase):
    flags = ("--unit", "projects")
    # Patterns of the files in a project that change when the tool has to work.
    outputs = ()

    def __init__(self, site):
        super().__init__(site)
        self.root = self.projects
        for project in PROJECTS:
            self.add_secrets(project, self.sources(project))

    def sources(self, project):
        """The project's files by name."""
        raise NotImplementedError

    def build(self, project):
        raise NotImplementedError

    def add_secrets(self, project, files):
        self.secrets += write(self.root / project, files)

    def write_times(self, project):
        return {(str(path), path.stat().st_mtime_ns) for pattern in self.outputs for path in (self.root / project).glob(pattern)}

    def use(self, project):
        before = self.write_times(project)
        self.build(project)
        after = self.write_times(project)
        self.site.assertTrue(after, f"{project} has no outputs")
        return sorted(path for path, _ in after - before)


class PythonToolCase(BuildFolderCase):
    # What pip installs.
    requirement = None

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.installation = pypi.installed([self.requirement])
        self.variables |= {"PYTHONPATH": self.installation, "PYTHONDONTWRITEBYTECODE": "1"}

    def run_module(self, project, *words):
        return self.run(project, pypi.PYTHON, "-m", *words)
