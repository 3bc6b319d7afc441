"""conda and micromamba create an environment from a channel on loopback. The folder to clean also has an environment."""

import hashlib
import platform

import conda_forge
from real_tools import shared_cache
from real_tools.served_case import PROJECTS, InstallerCase, as_json, as_tar, below, payload


class Conda(InstallerCase):
    profile = "conda"
    tool, version, place = "conda", "26", ".conda"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.program = conda_forge.installed(f"{self.tool}={self.version}") / "bin" / self.tool
        self.root = site.home / self.place
        # A user who can write to the installation would otherwise have the cache there.
        self.variables |= {
            "CONDA_PKGS_DIRS": self.root / "pkgs", "MAMBA_ROOT_PREFIX": self.root,
            "CONDA_NOTIFY_OUTDATED_CONDA": "false", "CONDA_NUMBER_CHANNEL_NOTICES": "0"}
        # Plugins only make conda start slowly. The default solver is one of them.
        if self.tool == "conda":
            self.variables |= {"CONDA_NO_PLUGINS": "true", "CONDA_SOLVER": "classic"}
        records = {f"{project}-1.0-0.tar.bz2": self.publish(project) for project in PROJECTS}
        for subdir, packages in {"noarch": records, "linux-" + platform.machine().removeprefix("x86_"): {}}.items():
            self.serve_index(f"/channel/{subdir}/repodata.json", {"info": {"subdir": subdir}, "packages": packages})
        self.add_secrets("envs/kept/conda-meta/history", "envs/kept/bin/program", "bin/program")

    def publish(self, project):
        files = below("share", payload(project))
        record = {
            "name": project, "version": "1.0", "build": "0", "build_number": 0, "depends": [], "subdir": "noarch",
            "noarch": "generic"}
        paths = [
            {"_path": name, "path_type": "hardlink", "sha256": hashlib.sha256(content).hexdigest(), "size_in_bytes": len(content)}
            for name, content in files.items()]
        info = {"index.json": as_json(record), "paths.json": as_json({"paths_version": 1, "paths": paths})}
        archive = as_tar(files | below("info", info), "bz2")
        self.serve(f"/channel/noarch/{project}-1.0-0.tar.bz2", archive)
        return record | {name: hashlib.new(name, archive).hexdigest() for name in ("md5", "sha256")} | {"size": len(archive)}

    def install(self, project, target):
        self.run(self.program, "create", "-qy", "-p", target, "--override-channels", "-c", f"{self.url}/channel", project)
        return target / "share"


class Micromamba(Conda):
    tool, version, place = "micromamba", "2.9", ".local/share/mamba"


CASES = [Conda, Micromamba]
