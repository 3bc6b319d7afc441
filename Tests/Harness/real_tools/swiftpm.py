"""SwiftPM's `.build` in a tree of projects. Each has a C dependency from a local git repository."""

import re

from real_tools.build_case import PROJECTS, BuildCase, c_program, joined_payload, payload, write

HEAD = "// swift-tools-version:5.9\nimport PackageDescription\n"
LIBRARY = HEAD + """let package = Package(
  name: "parts", products: [.library(name: "parts", targets: ["parts"])], targets: [.target(name: "parts")])
"""
APP = HEAD + """let package = Package(
  name: "app", dependencies: [.package(url: "file://%s", from: "1.0.0")],
  targets: [.executableTarget(name: "app", dependencies: ["parts"])])
"""
RELEASE = 'cd "$0"; git init -q; git add .; git -c user.name=test -c user.email=test@example.org commit -qm first; git tag 1.0.0'


class SwiftPM(BuildCase):
    profile = "SwiftPM"
    flags = ("--unit", "projects")
    packages = {"git": "git"}

    def __init__(self, site):
        super().__init__(site)
        self.root = self.projects
        for project in PROJECTS:
            folder, library = self.root / project, site.space / "registry" / project / "parts"
            write(library, payload(project) | {
                "Package.swift": LIBRARY, "Sources/parts/parts.c": "int parts;\n", "Sources/parts/include/parts.h": ""})
            self.secrets += write(folder, {
                "Package.swift": APP % library, "data": joined_payload(project),
                "Sources/app/main.c": c_program(project, folder / "data")})
            self.run(project, "sh", "-ec", RELEASE, library)

    def use(self, project):
        return re.findall(r"(?:Fetching|Creating working copy|Compiling|Linking) .*", self.run(project, "swift", "build"))

    def verify(self, project):
        self.use(project)
        self.check_program(project, ".build/debug/app")
        clone = self.root / project / ".build/checkouts/parts"
        self.check_payload(project, b"".join((clone / name).read_bytes() for name in payload(project)))


CASES = [SwiftPM]
