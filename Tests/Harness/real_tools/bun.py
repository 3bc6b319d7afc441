"""Bun installs from a registry on loopback. The folder to clean also has Bun's programs."""

import conda_forge
from real_tools import shared_cache
from real_tools.served_case import PROJECTS, InstallerCase


class Bun(InstallerCase):
    profile = "Bun"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.program = conda_forge.installed("bun=1.3") / "bin/bun"
        self.root = site.home / ".bun"
        self.variables |= {"NPM_CONFIG_REGISTRY": self.url, "DO_NOT_TRACK": "1"}
        self.manifests = {project: self.serve_node_package(project) for project in PROJECTS}
        self.add_secrets("bin/bun", "install/global/package.json", "install/global/node_modules/program/index.js")

    def install(self, project, target):
        self.write(target, {"package.json": self.manifests[project]})
        self.run(self.program, "install", folder=target)
        return target / "node_modules" / project


CASES = [Bun]
