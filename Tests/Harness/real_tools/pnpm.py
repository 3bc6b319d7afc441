"""pnpm installs from a registry on loopback. The folder to clean is `PNPM_HOME`, which also has programs."""

import conda_forge
from real_tools import shared_cache
from real_tools.served_case import PROJECTS, InstallerCase


class Pnpm(InstallerCase):
    profile = "pnpm"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.variables["PATH"] = f"{conda_forge.installed('pnpm=10')}/bin:/usr/bin:/bin"
        self.variables |= {"npm_config_registry": self.url, "npm_config_update_notifier": "false"}
        self.manifests = {project: self.serve_node_package(project) for project in PROJECTS}
        self.root = site.home / ".local/share/pnpm"
        self.add_secrets("program", "global/5/package.json", "store/v10/links/shared/index.js")

    def install(self, project, target):
        self.write(target, {"package.json": self.manifests[project]})
        self.run("pnpm", "install", folder=target)
        return target / "node_modules" / project


CASES = [Pnpm]
