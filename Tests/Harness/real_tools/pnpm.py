"""pnpm installs from a registry on loopback. The folder to clean is `PNPM_HOME`, which also has programs."""

import conda_forge
from real_tools import shared_cache
from real_tools.served_case import PROJECTS, InstallerCase


class Pnpm(InstallerCase):
    profile = "pnpm"
    packages, place = ["pnpm=10"], ".local/share/pnpm"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.variables["PATH"] = "".join(f"{conda_forge.installed(name)}/bin:" for name in self.packages) + "/usr/bin:/bin"
        self.variables |= {"npm_config_registry": self.url, "npm_config_update_notifier": "false"}
        self.manifests = {project: self.serve_node_package(project) for project in PROJECTS}
        self.root = self.variables["PNPM_HOME"] = site.home / self.place
        self.add_secrets("program", "global/5/package.json", "store/v10/links/shared/index.js")

    def install(self, project, target):
        self.write(target, {"package.json": self.manifests[project]})
        self.run("pnpm", "install", folder=target)
        return target / "node_modules" / project


class PnpmOld(Pnpm):
    """Its store is `v3`, as until pnpm 9. `PNPM_HOME` has another name, and a program was installed in it."""

    packages, place = ["nodejs=14", "pnpm=7"], ".pnpm"

    def __init__(self, site):
        super().__init__(site)
        self.add_secrets("global/5/node_modules/.modules.yaml", "global/5/node_modules/program/index.js")


CASES = [Pnpm, PnpmOld]
