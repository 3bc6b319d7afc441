"""Debian's Composer installs from a repository on loopback."""

from real_tools.served_case import PROJECTS, InstallerCase, as_json, as_tar, below, payload


class Composer(InstallerCase):
    profile = "Composer"

    def __init__(self, site):
        super().__init__(site)
        # With `COMPOSER_HOME`, the cache lies beside the tokens and the global programs.
        self.root = site.home / ".composer"
        self.variables |= {"COMPOSER_HOME": self.root}
        self.serve_index("/packages.json", {"metadata-url": "/p2/%package%.json"})
        for project in PROJECTS:
            name = f"test/{project}"
            self.serve(f"/{project}.tar.gz", as_tar(below(project, payload(project)), "gz"))
            release = {"name": name, "version": "1.0.0", "dist": {"type": "tar", "url": f"{self.url}/{project}.tar.gz"}}
            self.serve_index(f"/p2/{name}.json", {"packages": {name: [release]}})
        self.secrets += self.write(self.root, {"auth.json": as_json({"bearer": {"example.org": "stand-in"}})})
        self.add_secrets("vendor/bin/program")

    def install(self, project, target):
        self.write(target, {"composer.json": as_json({
            "require": {f"test/{project}": "1.0.0"}, "config": {"secure-http": False},
            "repositories": [{"type": "composer", "url": self.url}, {"packagist.org": False}]})})
        self.run("composer", "update", "--no-interaction", "--no-audit", folder=target)
        return target / "vendor/test" / project


CASES = [Composer]
