"""Each project has a virtual environment, imports one module from it, and makes it again if it has gone."""

from pathlib import Path

from pypi import PYTHON
from real_tools.pip import Pip


class VirtualEnvironments(Pip):
    profile = "virtual environments"
    place = ".virtualenvs"

    def __init__(self, site):
        super().__init__(site)
        self.root, self.secrets = site.home / self.place, []
        for name, source in {"project": "main.py", "editable": "src/package/setup.py"}.items():
            self.run(PYTHON, "-m", "venv", "--without-pip", self.root / name)
            self.add_secrets(f"{name}/{source}")
            self.secrets.append(self.root / name / "pyvenv.cfg")

    def imported(self, project):
        """The folder of the project's package."""
        python = self.root / project / "bin/python"
        if not (self.root / project).exists():
            self.run(PYTHON, "-m", "venv", "--without-pip", self.root / project)
            self.run(python, self.program, "install", "--no-cache-dir", project)
        return Path(self.run(python, "-I", "-c", f"import {project}; print({project}.__path__[0])").strip())

    def use(self, project):
        self.imported(project)
        return self.downloads()

    def verify(self, project):
        self.check(project, self.imported(project))
        self.site.assertTrue((self.root / project / "bin/activate").exists())
        self.downloads()


CASES = [VirtualEnvironments]
