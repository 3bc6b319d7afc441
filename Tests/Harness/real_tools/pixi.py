"""pixi installs a project's environment from a channel on loopback."""

import platform

import conda_forge
from real_tools import shared_cache
from real_tools.conda import Conda
from real_tools.served_case import PROJECTS, InstallerCase


class Pixi(InstallerCase):
    profile, version = "pixi", "0.69"
    publish = Conda.publish

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.program = conda_forge.installed(f"pixi={self.version}") / "bin/pixi"
        self.root, self.platform = site.home / ".cache/rattler", "linux-" + platform.machine().removeprefix("x86_")
        records = {f"{project}-1.0-0.tar.bz2": self.publish(project) for project in PROJECTS}
        for subdir, packages in {"noarch": records, self.platform: {}}.items():
            self.serve_index(f"/channel/{subdir}/repodata.json", {"info": {"subdir": subdir}, "packages": packages})

    def install(self, project, target):
        self.write(target, {"pixi.toml": f"""
            [project]
            name = "uses-{project}"
            channels = ["{self.url}/channel"]
            platforms = ["{self.platform}"]
            [dependencies]
            {project} = "*"
            """.encode()})
        self.run(self.program, "install", folder=target)
        return target / ".pixi/envs/default/share"


CASES = [Pixi]
