"""Debian's RubyGems and Bundler install from a source on loopback."""

import gzip
import hashlib
from pathlib import Path

from real_tools.served_case import PROJECTS, InstallerCase, ServedCase, as_tar, below, payload


def gem(project):
    files = below("lib", payload(project) | {f"{project}.rb": b"puts __dir__\n"})
    specification = "\n".join([
        "--- !ruby/object:Gem::Specification", f"name: {project}", "version: !ruby/object:Gem::Version {version: '1.0'}",
        "platform: ruby", "authors: [Test]", "summary: Test", "date: 2020-01-01 00:00:00 Z", "dependencies: []",
        "require_paths: [lib]", "specification_version: 4", "rubygems_version: 3.0.0", f"files: [{', '.join(files)}]", ""])
    return as_tar({"metadata.gz": gzip.compress(specification.encode()), "data.tar.gz": as_tar(files, "gz")}, "")


class RubyGems(ServedCase):
    """Each project requires a gem that the user has installed. Nothing would install it again."""

    profile, own_cleaner = "RubyGems", "gem cleanup"

    def __init__(self, site):
        super().__init__(site)
        self.root, self.installed = site.home / ".local/share/gem", set()
        self.add_secrets("credentials")

    def required(self, project):
        if project not in self.installed:
            [archive] = self.write(self.site.home, {f"{project}-1.0.gem": gem(project)})
            self.run("gem", "install", "--local", "--user-install", "--no-document", archive)
            self.installed.add(project)
        return Path(self.run("ruby", "-e", f"require '{project}'").strip())

    def use(self, project):
        self.required(project)
        return []

    def verify(self, project):
        self.check(project, self.required(project))


class Bundler(InstallerCase):
    profile = "Bundler"

    def __init__(self, site):
        super().__init__(site)
        self.root, versions = site.home / ".bundle", "---\n"
        for project in PROJECTS:
            archive = gem(project)
            info = f"---\n1.0 |checksum:{hashlib.sha256(archive).hexdigest()}\n"
            versions += f"{project} 1.0 {self.serve_list(f'/info/{project}', info)}\n"
            self.serve(f"/gems/{project}-1.0.gem", archive)
        self.serve_list("/versions", versions)
        settings = b'---\nBUNDLE_GLOBAL_GEM_CACHE: "true"\nBUNDLE_EXAMPLE__ORG: "stand-in"\n'
        self.secrets += self.write(self.root, {"config": settings})
        self.add_secrets("plugin/gems/a-1.0/plugins.rb")

    def serve_list(self, path, text):
        """Returns the digest by which Bundler checks it."""
        digest = hashlib.md5(text.encode()).hexdigest()
        self.serve(path, text.encode(), {"ETag": f'"{digest}"'}, is_download=False)
        return digest

    def install(self, project, target):
        self.write(target, {"Gemfile": f"source '{self.url}'\ngem '{project}'\n".encode()})
        self.run("env", "BUNDLE_PATH=vendor", "bundle", "install", folder=target)
        [folder] = target.glob(f"vendor/ruby/*/gems/{project}-1.0/lib")
        return folder


CASES = [RubyGems, Bundler]
