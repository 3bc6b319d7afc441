"""The caches that mypy, ruff and pytest leave in a project."""

import re

from real_tools.build_case import joined_payload
from real_tools.build_folder_case import PythonToolCase

TEST = """import pathlib, shutil
def test_data(cache):
    folder = cache.mkdir("data")
    if not cache.get("data/is-ready", False):
        shutil.copy("data", folder)
        cache.set("data/is-ready", True)
    assert (folder / "data").read_bytes() == pathlib.Path("data").read_bytes()
"""


class Mypy(PythonToolCase):
    profile = "mypy"
    requirement = "mypy==2.*"
    # SQLite has an index of 32 KiB beside each of the 16 open databases.
    temporary_bytes = 512 << 10

    def sources(self, project):
        return {"pyproject.toml": "", "main.py": "import json\ntext: str = json.dumps(1)\n"}

    def use(self, project):
        return re.findall(r"Metadata (?:not found|abandoned) for (\S+)", self.run_module(project, "mypy", "-v", "main.py"))

    def verify(self, project):
        self.use(project)
        self.site.assertEqual([], self.use(project))


class Ruff(PythonToolCase):
    profile = "ruff"
    requirement = "ruff==0.17.*"

    def sources(self, project):
        """The cache has one small file for each package."""
        return {"pyproject.toml": ""} | {f"p{number}/__init__.py": "" for number in range(100 if project == "hot" else 600)}

    def use(self, project):
        return re.findall(r"Checking: .*/(\w+)/__init__", self.run(project, self.installation / "bin/ruff", "check", "-v", "."))

    verify = Mypy.verify


class Pytest(PythonToolCase):
    profile = "pytest"
    requirement = "pytest==9.*"
    outputs = (".pytest_cache/d/data/data",)

    def sources(self, project):
        return {"pyproject.toml": "", "test_data.py": TEST, "data": joined_payload(project)}

    def build(self, project):
        self.run_module(project, "pytest", "-q")

    verify = build


CASES = [Mypy, Ruff, Pytest]
