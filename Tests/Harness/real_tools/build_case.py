"""What the cases of build tools share."""

import random
import shutil

from folder_site import as_user
from real_tools import Case

PROJECTS = ("hot", "old")


def payload(project):
    """The project's files by name. They cannot be compressed."""
    count, size = (100, 500) if project == "hot" else (4, 1 << 20)
    return {f"part{number}": random.Random(f"{project}{number}").randbytes(size) for number in range(count)}


def joined_payload(project):
    return b"".join(payload(project).values())


def c_program(project, data):
    """The source of a program that contains the file `data`, which has the project's payload, and prints it in hex."""
    return f"""#include <stdio.h>
__asm__(".pushsection .rodata; payload: .incbin \\"{data}\\"; .popsection");
extern const unsigned char payload[] __attribute__((visibility("hidden")));
int main(void) {{ for (int i = 0; i < {len(joined_payload(project))}; i++) printf("%02x", payload[i]); }}
"""


def write(folder, files):
    """Writes texts or bytes as the ordinary user. Returns the paths."""
    with as_user():
        for name, content in files.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return [folder / name for name in files]


class BuildCase(Case):
    """The projects are folders in `projects`. The tools see no variables of the test, which could move their caches."""

    # The Debian package of each program that is needed.
    packages = {}

    def __init__(self, site):
        super().__init__(site)
        for program, package in self.packages.items():
            if not shutil.which(program):
                site.skipTest(f"{program} is missing: install {package}")
        self.projects = site.folder(site.home / "projects")
        self.variables = {
            "PATH": site.environment["PATH"], "HOME": site.home, "USER": "builder", "TMPDIR": site.folder(site.space / "tmp")}

    def run(self, project, *command):
        """Returns all that the command has printed."""
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        done = self.site.run_as_user("env", "-i", "-C", self.projects / project, *variables, *command)
        return done.stdout + done.stderr

    def check_payload(self, project, content):
        self.site.assertTrue(content == joined_payload(project), f"the result of {project} is wrong")

    def check_program(self, project, program):
        self.check_payload(project, bytes.fromhex(self.run(project, program)))
