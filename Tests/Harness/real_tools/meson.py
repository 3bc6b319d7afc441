"""Meson's build folders in a tree of projects."""

from real_tools.build_case import c_program, joined_payload
from real_tools.build_folder_case import PythonToolCase


class Meson(PythonToolCase):
    profile = "Meson"
    requirement = "meson==1.13.*"
    packages = {"ninja": "ninja-build", "gcc": "gcc"}
    outputs = ("build/app",)

    def __init__(self, site):
        super().__init__(site)
        self.variables["CC"] = "gcc"
        self.add_secrets("into-notes", {"meson.build": "project('app')\n", "notes/chapter1.tex": "the only copy"})
        self.run("into-notes", self.installation / "bin/meson", "setup", "notes")

    def sources(self, project):
        return {
            "meson.build": "project('app', 'c')\nexecutable('app', 'main.c')\n", "data": joined_payload(project),
            "main.c": c_program(project, self.root / project / "data")}

    def build(self, project):
        if not (self.root / project / "build").exists():
            self.run(project, self.installation / "bin/meson", "setup", "build")
        self.run(project, "ninja", "-C", "build")

    def verify(self, project):
        self.use(project)
        self.check_program(project, "build/app")


CASES = [Meson]
