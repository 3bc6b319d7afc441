"""npm and npx, with a registry on loopback."""

import base64
import hashlib
import json
import shutil

import conda_forge
from live_paths import live_glob
from real_tools import shared_cache
from real_tools.package_case import PROJECTS, PackageCase, numbered, payload, tarred, write


class Npm(PackageCase):
    profile = "npm"

    def __init__(self, site):
        super().__init__(site)
        write(site.home, {".npmrc": f"registry={self.registry.url}\naudit=false\nfund=false\nupdate-notifier=false\n"})

    def package(self, name):
        """Its program prints the package's folder."""
        manifest, path = {"name": name, "version": "1.0.0", "bin": {name: "index.js"}}, f"/{name}/-/{name}-1.0.0.tgz"
        archive = tarred("package/", payload(name) | {
            "package.json": json.dumps(manifest), "index.js": "#!/usr/bin/env node\nconsole.log(__dirname)\n"})
        digest = base64.b64encode(hashlib.sha512(archive).digest()).decode()
        manifest["dist"] = {"tarball": self.registry.url + path, "integrity": f"sha512-{digest}"}
        listing = {"name": name, "dist-tags": {"latest": "1.0.0"}, "versions": {"1.0.0": manifest}}
        return {path: archive, f"/{name}": json.dumps(listing)}

    def make(self, project, names):
        self.publish(names)
        return write(self.projects / project, {
            "package.json": json.dumps({"dependencies": dict.fromkeys(names, "1.0.0")}), ".gitignore": "node_modules\n"})

    def take_archives(self):
        """npx asks for the list of versions in each run, so only archives count as downloads."""
        return [path for path in self.registry.take_downloads() if path.endswith(".tgz")]


class NpmCache(Npm):
    def __init__(self, site):
        super().__init__(site)
        self.root = site.home / ".npm"
        self.job_roots = [self.root]
        self.secrets = write(self.root, {"bin/program": "stand-in"})
        self.publish(PROJECTS)

    def execute(self, project):
        return self.run(self.projects, "npm", "exec", "--yes", project).stdout.strip()

    def use(self, project):
        installed = any(live_glob(self.root, f"_npx/*/node_modules/{project}"))
        self.execute(project)
        return self.take_archives() + ([] if installed else [project])

    def verify(self, project):
        self.check_payload(project, self.root / self.execute(project))
        self.install(project, [project])

    def install(self, project, names, prefix=()):
        self.make(project, names)
        folder = self.projects / project
        self.run(folder, *prefix, "npm", "install")
        for name in names:
            self.check_payload(name, folder / "node_modules" / name)
        shutil.rmtree(folder / "node_modules", ignore_errors=True)
        return self.take_archives()

    def job(self, numbers, prefix=()):
        return self.install("job", numbered(numbers), prefix)


class NpmProjects(Npm):
    """Only `hot` is under version control."""

    flags = ("--unit", "projects")
    # The package of conda-forge that has the installer, unless that is the system's.
    installer, toolchain = ["npm", "install"], None

    def __init__(self, site):
        super().__init__(site)
        if self.toolchain:
            with shared_cache():
                self.variables["PATH"] = f"{conda_forge.installed(self.toolchain)}/bin:/usr/bin:/bin"
        self.root = self.projects
        self.secrets = [path for project in PROJECTS for path in self.make(project, [project])]
        self.commit(self.projects / "hot")

    def use(self, project):
        folder = self.projects / project
        is_installed = (folder / "node_modules").exists()
        if not is_installed:
            self.run(folder, *self.installer)
        self.run(folder, f"node_modules/.bin/{project}")
        return [] if is_installed else [project]

    def verify(self, project):
        self.use(project)
        self.check_payload(project, self.projects / project / "node_modules" / project)


class NpmOldProjects(NpmProjects):
    """npm 6 leaves no file of its own in `node_modules`."""

    is_in_ci, toolchain = False, "nodejs=14"


class BunProjects(NpmProjects):
    """Neither does Bun. It copies here, because hard links to its cache would keep the space."""

    is_in_ci, installer, toolchain = False, ["bun", "install", "--backend=copyfile"], "bun=1.3"

    def __init__(self, site):
        super().__init__(site)
        self.variables["DO_NOT_TRACK"] = "1"


class NpmWorkspaces(Npm):
    """Each project is a workspace. Its package lies in a member's own `node_modules`, because the top has another of that name."""

    is_in_ci = False
    is_kept_at_first = True
    flags = ("--unit", "projects")

    def __init__(self, site):
        super().__init__(site)
        self.root = self.projects
        for project in PROJECTS:
            self.secrets += self.make(f"{project}/packages/member", [project]) + write(self.projects / project, {
                "package.json": json.dumps({"workspaces": ["packages/*"], "dependencies": {project: "file:other"}}),
                "other/package.json": json.dumps({"name": project, "version": "2.0.0"})})

    def use(self, project):
        packages = self.projects / project / "packages/member/node_modules"
        is_installed = packages.exists()
        if not is_installed:
            self.run(self.projects / project, "npm", "install")
        self.run(self.projects, "node", packages / project)
        return [] if is_installed else [project]

    def verify(self, project):
        self.use(project)
        self.check_payload(project, self.projects / project / "packages/member/node_modules" / project)


CASES = [NpmCache, NpmProjects, NpmOldProjects, BunProjects, NpmWorkspaces]
