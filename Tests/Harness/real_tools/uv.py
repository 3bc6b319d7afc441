"""uv, with an index on loopback. Each run installs into a new folder."""

import shutil

import pypi
from real_tools import shared_cache
from real_tools.package_case import PackageCase, numbered, payload, write, zipped


class Uv(PackageCase):
    profile = "uv"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.program = pypi.installed(["uv==0.13.*"]) / "bin/uv"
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

    def install(self, names, prefix=(), checks=False):
        self.publish(names)
        target = self.projects / self.site.unique("packages")
        self.run(self.projects, *prefix, self.program, "pip", "install", "--no-config", "--python", pypi.PYTHON,
                 "--default-index", self.registry.url, "--target", target, *names)
        for name in names:
            # Only `verify` reads the files, because reading a hard link changes the access time in the cache.
            self.site.assertEqual(len(payload(name)), len(list((target / name).glob("data/*"))), name)
            if checks:
                self.check_payload(name, target / name)
        shutil.rmtree(target)
        return self.registry.take_downloads()

    def use(self, project):
        return self.install([project])

    def verify(self, project):
        self.install([project], checks=True)

    def job(self, numbers, prefix=()):
        return self.install(numbered(numbers), prefix)


CASES = [Uv]
