"""pip installs from an index on loopback."""

import pypi
from real_tools import shared_cache
from real_tools.served_case import PROJECTS, InstallerCase, as_zip, below, payload


def wheel(project):
    info = {
        "METADATA": f"Metadata-Version: 2.1\nName: {project}\nVersion: 1.0\n".encode(), "RECORD": b"",
        "WHEEL": b"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n"}
    return as_zip(below(project, payload(project) | {"__init__.py": b""}) | below(f"{project}-1.0.dist-info", info))


class Pip(InstallerCase):
    profile = "pip"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.program = pypi.installed(["pip==26.*"]) / "pip"
        # Without TLS, pip caches only the answers of a trusted host.
        self.variables |= {
            "PIP_CONFIG_FILE": "/dev/null", "PIP_INDEX_URL": f"{self.url}/simple", "PIP_TRUSTED_HOST": "127.0.0.1",
            "PIP_DISABLE_PIP_VERSION_CHECK": "1"}
        for project in PROJECTS:
            name = f"{project}-1.0-py3-none-any.whl"
            self.serve(f"/{name}", wheel(project), {"Cache-Control": "max-age=86400"})
            page = f'<!DOCTYPE html><a href="/{name}">{name}</a>'.encode()
            self.serve(f"/simple/{project}/", page, {"Content-Type": "text/html"}, is_download=False)
        self.root = site.home / ".cache/pip"
        self.add_secrets("http-v99/unknown")

    def install(self, project, target):
        self.run(pypi.PYTHON, self.program, "install", "--target", target, project)
        return target / project


CASES = [Pip]
