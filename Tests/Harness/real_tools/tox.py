"""The environments of tox and nox. Each project installs a wheel of its own."""

import io
import zipfile

from real_tools.build_case import joined_payload
from real_tools.build_folder_case import PythonToolCase

WHEEL = "lib-1.0-py3-none-any.whl"
PRINT_PAYLOAD = "import lib; print(open(lib.__path__[0] + '/data', 'rb').read().hex())"


def wheel(project):
    result = io.BytesIO()
    with zipfile.ZipFile(result, "w") as archive:
        archive.writestr("lib/__init__.py", "")
        archive.writestr("lib/data", joined_payload(project))
        archive.writestr("lib-1.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: lib\nVersion: 1.0\n")
        archive.writestr("lib-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        archive.writestr("lib-1.0.dist-info/RECORD", "")
    return result.getvalue()


class Tox(PythonToolCase):
    profile = "tox"
    requirement = "tox==4.*"
    folder = ".tox"
    outputs = (".?ox/test/lib/*/site-packages/lib/data",)
    settings = {"tox.ini": f"[testenv:test]\nskip_install = true\ndeps = ./{WHEEL}\ncommands = python -c 'import lib'\n"}

    def __init__(self, site):
        super().__init__(site)
        self.variables |= {
            "PIP_CONFIG_FILE": "/dev/null", "PIP_NO_INDEX": "1", "PIP_DISABLE_PIP_VERSION_CHECK": "1",
            "VIRTUALENV_NO_PERIODIC_UPDATE": "1"}
        self.add_secrets("editable", self.settings | {
            f"{self.folder}/test/pyvenv.cfg": "", f"{self.folder}/test/src/lib/setup.py": "an edited package"})

    def sources(self, project):
        return self.settings | {WHEEL: wheel(project)}

    def build(self, project):
        self.run_module(project, "tox", "-e", "test")

    def verify(self, project):
        self.use(project)
        self.check_payload(project, bytes.fromhex(self.run(project, f"{self.folder}/test/bin/python", "-Ic", PRINT_PAYLOAD)))


class Nox(Tox):
    profile = "nox"
    requirement = "nox==2026.*"
    folder = ".nox"
    settings = {"noxfile.py": f"""import nox
@nox.session
def test(session):
    session.install("./{WHEEL}")
    session.run("python", "-c", "import lib")
"""}

    def build(self, project):
        self.run_module(project, "nox", "-R")


CASES = [Tox, Nox]
