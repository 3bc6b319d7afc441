"""uv, with an index on loopback. Each run installs into a new folder."""

import re
import shutil

import pypi
from real_tools import shared_cache
from real_tools.package_case import PackageCase, numbered, payload, tarred, write, zipped

BACKEND = """import glob, shutil
def build_wheel(folder, config_settings=None, metadata_directory=None):
    return shutil.copy(glob.glob("*.whl")[0], folder).rpartition("/")[2]
"""


class Uv(PackageCase):
    profile = "uv"
    version = "0.13.*"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.program = pypi.installed([f"uv=={self.version}"]) / "bin/uv"
        self.root = site.home / ".cache/uv"
        self.job_roots = [self.root]
        self.secrets = write(self.root, {"archive-v99/unknown/file": "stand-in"})

    def package(self, name):
        info, wheel = f"{name}-1.0.dist-info", f"{name}-1.0-py3-none-any.whl"
        metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: 1.0\n"
        files = {f"{name}/{path}": content for path, content in payload(name).items()}
        files |= {f"{info}/METADATA": metadata, f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n"}
        files[f"{info}/RECORD"] = "".join(f"{path},,\n" for path in [*files, f"{info}/RECORD"])
        return {f"/{name}/": f'<a href="/{wheel}" data-core-metadata="true">{wheel}</a>', f"/{wheel}": zipped("", files),
                f"/{wheel}.metadata": metadata}

    def requirement(self, name):
        return name

    def install(self, names, prefix=(), checks=False):
        self.publish(names)
        target = self.projects / self.site.unique("packages")
        done = self.run(self.projects, *prefix, self.program, "pip", "install", "--no-config", "--python", pypi.PYTHON,
                        "--default-index", self.registry.url, "--target", target, *map(self.requirement, names))
        for name in names:
            # Only `verify` reads the files, because reading a hard link changes the access time in the cache.
            self.site.assertEqual(len(payload(name)), len(list((target / name).glob("data/*"))), name)
            if checks:
                self.check_payload(name, target / name)
        shutil.rmtree(target)
        return self.registry.take_downloads() + re.findall(r"Built \S+", done.stderr)

    def use(self, project):
        return self.install([project])

    def verify(self, project):
        self.install([project], checks=True)

    def job(self, numbers, prefix=()):
        return self.install(numbered(numbers), prefix)


class UvShared(Uv):
    """Its archives share their files with `files-v0`, by hard links."""

    is_in_ci, version = False, "0.14.*"


class UvOld(Uv):
    """All its folders but the archives have other numbers, and it has no lock for the whole cache."""

    is_in_ci, version = False, "0.4.30"


class UvSources(Uv):
    """Each project builds one package from git, and one from an archive's URL."""

    is_in_ci = False

    def __init__(self, site):
        super().__init__(site)
        self.urls = {}

    def package(self, name):
        wheel = f"{name}-1.0-py3-none-any.whl"
        files = {wheel: super().package(name)[f"/{wheel}"], "backend.py": BACKEND, "pyproject.toml": (
            f'[project]\nname = "{name}"\nversion = "1.0"\n'
            '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n')}
        if not name.endswith("_git"):
            self.urls[name] = f"{self.registry.url}/{name}-1.0.tar.gz"
            return {f"/{name}-1.0.tar.gz": tarred(f"{name}-1.0/", files)}
        repository = self.site.space / name
        write(repository, files)
        self.commit(repository)
        self.urls[name] = f"git+file://{repository}@" + self.run(repository, "git", "rev-parse", "HEAD").stdout.strip()
        return {}

    def requirement(self, name):
        return f"{name} @ {self.urls[name]}"

    def use(self, project):
        return self.install([f"{project}_git", f"{project}_url"])

    def verify(self, project):
        self.install([f"{project}_git", f"{project}_url"], checks=True)


class UvOldSources(UvSources):
    version = "0.9.5"


CASES = [Uv, UvShared, UvOld, UvSources, UvOldSources]
