"""Poetry, pipenv and hatch keep an environment for each project outside of it, and fill it from an index on loopback."""

import hashlib
from pathlib import Path

import pypi
from live_paths import live_glob
from real_tools import shared_cache
from real_tools.pip import wheel
from real_tools.served_case import PROJECTS, ServedCase


class PythonProjects(ServedCase):
    requirement, place = None, None
    # The tool's words that install a project's packages, unless `run` does so by itself.
    install_words = ()

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.packages = pypi.installed([self.requirement])
        self.root, self.index = site.home / self.place, f"{self.url}/simple"
        self.variables |= {
            "PYTHONPATH": self.packages, "PIP_CONFIG_FILE": "/dev/null", "PIP_INDEX_URL": self.index,
            "PIP_DISABLE_PIP_VERSION_CHECK": "1", "VIRTUALENV_NO_PERIODIC_UPDATE": "1",
            "PYTHON_KEYRING_BACKEND": "keyring.backends.null.Keyring"}
        for project in PROJECTS:
            name, content = f"{project}-1.0-py3-none-any.whl", wheel(project)
            self.serve(f"/{name}", content, {"Cache-Control": "max-age=86400"})
            page = f'<!DOCTYPE html><a href="/{name}#sha256={hashlib.sha256(content).hexdigest()}">{name}</a>'
            self.serve(f"/simple/{project}/", page.encode(), {"Content-Type": "text/html"}, is_download=False)
            self.write(site.home / f"uses-{project}", {name: text.encode() for name, text in self.manifests(project).items()})

    def manifests(self, project):
        raise NotImplementedError

    def environments(self, project):
        raise NotImplementedError

    def call(self, project, *words):
        return self.run(pypi.PYTHON, "-m", self.profile.lower(), *words, folder=self.site.home / f"uses-{project}")

    def imported(self, project):
        """The folder of the project's package."""
        # After a deletion, the manual says to install. A `run` that comes first makes an empty environment.
        is_installed = any(any(live_glob(one, f"lib/*/site-packages/{project}*")) for one in self.environments(project))
        if self.install_words and not is_installed:
            self.call(project, *self.install_words)
        return Path(self.call(project, "run", "python", "-Ic", f"import {project}; print({project}.__path__[0])").splitlines()[-1])

    def use(self, project):
        before = self.environments(project)
        self.imported(project)
        return self.downloads() + [str(path) for path in self.environments(project) - before]

    def verify(self, project):
        self.check(project, self.imported(project))
        self.downloads()


class Poetry(PythonProjects):
    profile, requirement, place, install_words = "Poetry", "poetry==2.*", ".cache/pypoetry", ["install"]

    def __init__(self, site):
        super().__init__(site)
        # Otherwise Poetry breaks off a download when it sees that the index serves no ranges.
        self.variables |= {"POETRY_SOLVER_LAZY_WHEEL": "false"}
        self.add_secrets("virtualenvs/editable-AAAAAAAA-py3.11/pyvenv.cfg", "virtualenvs/editable-AAAAAAAA-py3.11/src/a/setup.py")
        self.secrets += self.write(self.root, {"virtualenvs/envs.toml": b'[other-AAAAAAAA]\nminor = "3.11"\npatch = "3.11.2"\n'})

    def manifests(self, project):
        return {"pyproject.toml": f"""
            [tool.poetry]
            name = "uses-{project}"
            package-mode = false
            dependencies = {{python = "*", {project} = "1.0"}}
            source = [{{name = "local", url = "{self.index}"}}]
            """}

    def environments(self, project):
        return set(self.root.glob(f"virtualenvs/uses-{project}-*"))


class Pipenv(PythonProjects):
    profile, requirement, place, install_words = "pipenv", "pipenv==2026.*", ".local/share/virtualenvs", ["install"]

    def __init__(self, site):
        super().__init__(site)
        self.add_secrets(*(f"editable-AAAAAAAA/{name}" for name in ("pyvenv.cfg", ".project", "src/a/setup.py")))

    def manifests(self, project):
        return {"Pipfile": f"""
            source = [{{name = "local", url = "{self.index}", verify_ssl = false}}]
            [packages]
            {project} = "==1.0"
            """}

    def environments(self, project):
        return set(self.root.glob(f"uses-{project}-*"))


class Hatch(PythonProjects):
    profile, requirement, place = "hatch", "hatch==1.*", ".local/share/hatch"

    def __init__(self, site):
        super().__init__(site)
        self.add_secrets("pythons/3.12/python/bin/python3", "env/virtual/.pythons/3.12/python/bin/python3")

    def manifests(self, project):
        return {"pyproject.toml": f"""
            project = {{name = "uses-{project}", version = "1.0"}}
            tool.hatch.envs.default = {{skip-install = true, dependencies = ["{project}"]}}
            """}

    def environments(self, project):
        return set(live_glob(self.root, f"env/virtual/uses-{project}/*/*"))


CASES = [Poetry, Pipenv, Hatch]
