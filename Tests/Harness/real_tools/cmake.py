"""CMake's build folders in a tree of projects."""

import re

from real_tools.build_case import PROJECTS, BuildCase, c_program, joined_payload, write

LISTS = """cmake_minimum_required(VERSION 3.20)
project(app C)
add_executable(app main.c)
foreach(number RANGE 99)
  file(WRITE ${CMAKE_BINARY_DIR}/generated/${number}.h "")
endforeach()
"""
EMPTY_LISTS = "cmake_minimum_required(VERSION 3.20)\nproject(app NONE)\n"


class CMakeWithNinja(BuildCase):
    profile = "CMake"
    flags = ("--unit", "projects")
    packages = {"cmake": "cmake", "ninja": "ninja-build", "gcc": "gcc"}
    generator = "Ninja"

    def __init__(self, site):
        super().__init__(site)
        self.root = self.projects
        self.variables |= {"CMAKE_GENERATOR": self.generator, "CC": "gcc"}
        for project in PROJECTS:
            folder = self.root / project
            self.secrets += write(folder, {
                "CMakeLists.txt": LISTS, "data": joined_payload(project), "main.c": c_program(project, folder / "data")})
        for project, sources in {"in-source": ".", "around-sources": "code"}.items():
            self.secrets += write(self.root / project / sources, {"CMakeLists.txt": EMPTY_LISTS})
            self.run(project, "cmake", "-S", sources, "-B", ".")

    def use(self, project):
        said = "" if (self.root / project / "build").exists() else self.run(project, "cmake", "-B", "build")
        return re.findall(r"(?:Configuring|Building|Linking) .*", said + self.run(project, "cmake", "--build", "build"))

    def verify(self, project):
        self.use(project)
        self.check_program(project, "build/app")
        self.site.assertEqual(100, len(list((self.root / project / "build/generated").iterdir())))


class CMakeWithMake(CMakeWithNinja):
    packages = {"cmake": "cmake", "make": "make", "gcc": "gcc"}
    generator = "Unix Makefiles"


CASES = [CMakeWithNinja, CMakeWithMake]
