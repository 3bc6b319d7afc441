"""Yarn 1 and Yarn 4 install from a registry on loopback."""

import conda_forge
from real_tools import shared_cache
from real_tools.served_case import PROJECTS, InstallerCase


class YarnClassic(InstallerCase):
    profile = "Yarn"
    version, place, secret = "1", ".cache/yarn", "v99/unknown"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.variables["PATH"] = f"{conda_forge.installed(f'yarn={self.version}')}/bin:/usr/bin:/bin"
        self.variables |= self.settings()
        self.manifests = {project: self.serve_node_package(project) for project in PROJECTS}
        self.root = site.home / self.place
        self.add_secrets(self.secret)

    def settings(self):
        self.write(self.site.home, {".yarnrc": b"disable-self-update-check true\n"})
        return {"YARN_REGISTRY": self.url}

    def install(self, project, target):
        self.write(target, {"package.json": self.manifests[project]})
        self.run("yarn", "install", folder=target)
        return target / "node_modules" / project


class YarnBerry(YarnClassic):
    version, place, secret = "4", ".yarn", "bin/program"

    def settings(self):
        return {
            "YARN_NPM_REGISTRY_SERVER": self.url, "YARN_UNSAFE_HTTP_WHITELIST": "127.0.0.1", "YARN_ENABLE_TELEMETRY": "0",
            "YARN_NODE_LINKER": "node-modules"}


CASES = [YarnClassic, YarnBerry]
