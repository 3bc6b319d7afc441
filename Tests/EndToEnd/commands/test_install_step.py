"""Config/install-packages finds what is missing on the systems that people have, and the scripts stop on other systems."""

import os
import re
import shutil
import unittest

from harness import REPOSITORY, Workspace, free_port, run
from privileges import needs_namespaces

INSTALL = REPOSITORY / "Config/install-packages"
# The header and the library of each package.
LIBRARIES = {
    "libssl-dev": ("openssl/evp.h", "crypto"), "libcrypt-dev": ("crypt.h", "crypt"), "liblmdb-dev": ("lmdb.h", "lmdb"),
    "libmimalloc-dev": ("mimalloc.h", "mimalloc"), "libnghttp2-dev": ("nghttp2/nghttp2.h", "nghttp2"),
    "zlib1g-dev": ("zlib.h", "z"), "libyaml-dev": ("yaml.h", "yaml")}
TOOLS = "bash env dirname uname mktemp rm cat id ln find ld pkg-config clang"
needs_apt = unittest.skipUnless(shutil.which("apt-get") and os.geteuid() == 0, "needs apt and root")


class InstallStep(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.programs = self.space / "bin"
        self.programs.mkdir()
        # Without apt, the script only names what is missing.
        self.offer(*TOOLS.split())

    def offer(self, *names):
        for name in names:
            (self.programs / name).symlink_to(shutil.which(name))

    def missing(self, change, purpose="build"):
        """The packages that the script asks for after this change, which only the script sees."""
        layers = self.space / "layers"
        layers.mkdir(exist_ok=True)
        script = f"""mount -t tmpfs layers {layers}
            mkdir {layers}/upper {layers}/work
            mount -t overlay usr -o lowerdir=/usr,upperdir={layers}/upper,workdir={layers}/work /usr
            {change}
            PATH={self.programs} exec {INSTALL} {purpose}"""
        done = run("unshare", "--mount", "bash", "-ec", script, timeout=120)
        named = re.search("run this again: (.*)", done.stderr)
        self.assertEqual(69 if named else 0, done.returncode, done.stderr)
        return named[1].split() if named else []

    def test_the_table_has_each_library_that_the_build_links(self):
        maps = "".join(path.read_text() for path in REPOSITORY.glob("Sources/C/*/module.modulemap"))
        self.assertEqual(set(re.findall(r'link "(\w+)"', maps)), {library for _, library in LIBRARIES.values()})

    @needs_namespaces
    def test_a_namesake_of_a_header_is_not_the_library(self):
        self.assertEqual([], self.missing("true"))
        namesakes = "\n".join(
            f"install -D /dev/null /usr/include/other/{header}; rm -f /usr/include/{header}" for header, _ in LIBRARIES.values())
        unlinked = "\n".join(f"rm -f /usr/lib/*/lib{library}.{{so,a}}" for _, library in LIBRARIES.values())
        self.assertEqual(list(LIBRARIES), self.missing(f"{namesakes}\n{unlinked}"))
        self.assertEqual(list(LIBRARIES), self.missing(unlinked))
        # The build declares mimalloc's functions itself.
        self.assertEqual([name for name in LIBRARIES if name != "libmimalloc-dev"], self.missing(namesakes))
        self.assertEqual(["libyaml-dev"], self.missing(": >/usr/include/yaml.h"))

    @needs_namespaces
    def test_a_system_without_apt_needs_no_keys_of_debian(self):
        missing = self.missing("rm -rf /usr/share/keyrings", "main-tests")
        self.assertIn("ccache", missing)
        self.assertNotIn("debian-archive-keyring", missing)

    def own_apt(self, sources):
        """The environment in which apt has only these sources, and installs nothing. The folder `apt/good` offers mypy."""
        self.offer("apt-get", "dpkg")
        apt = self.space / "apt"
        for folder in ("lists/partial", "archives/partial", "good", "apt.conf.d", "sources.list.d", "preferences.d"):
            (apt / folder).mkdir(parents=True)
        (apt / "status").touch()
        (apt / "good/Packages").write_text("Package: mypy\nVersion: 1\nArchitecture: all\nFilename: mypy.deb\nSize: 1\n")
        (apt / "sources.list").write_text(sources)
        folders = "".join(f'Dir::{name} "{apt}";\n' for name in ("Etc", "State", "Cache", "Log"))
        (apt / "config").write_text(f'{folders}Dir::State::status "{apt}/status";\nAPT::Get::Simulate "true";\n')
        return {"PATH": str(self.programs), "APT_CONFIG": str(apt / "config")}

    @needs_apt
    def test_a_missing_network_gets_one_sentence(self):
        environment = self.own_apt(f"deb [trusted=yes] http://127.0.0.1:{free_port()} ./\n")
        done = run(INSTALL, "mypy", environment=environment | {"no_proxy": "127.0.0.1"})
        self.assertEqual(69, done.returncode)
        self.assertRegex(done.stderr, r"\A(note: these .*\n)?A download has failed because 127.0.0.1 cannot be reached: .*\n\Z")

    @needs_apt
    def test_a_broken_source_stops_only_its_own_packages(self):
        environment = self.own_apt(f"deb file:{self.space}/apt/gone ./\ndeb [trusted=yes] file:{self.space}/apt/good ./\n")
        done = run(INSTALL, "mypy", environment=environment)
        self.assertEqual(0, done.returncode, done.stderr)
        self.assertIn("could not update all of its sources", done.stderr)
        self.assertEqual(69, run(INSTALL, "eslint", environment=environment).returncode)

    def test_another_system_gets_the_command_for_a_container(self):
        uname = self.programs / "uname"
        uname.unlink()
        uname.write_text("#!/bin/sh\necho Darwin\n")
        uname.chmod(0o755)
        for command in ("Examples/quickstart", "Tests/run --all", "Config/package", "Config/compile", "Config/install-packages"):
            script, *words = command.split()
            done = run(REPOSITORY / script, *words, environment={"PATH": str(self.programs)})
            self.assertEqual((69, ""), (done.returncode, done.stdout), done.stderr)
            self.assertRegex(done.stderr, r"\ALeasehold .* only on Linux.*\n\n  docker run -it .* swift:6.3-bookworm ")
            self.assertIn(f" /source/Config/helpers/container-shell\n\nThere, run {command} and ", done.stderr)


if __name__ == "__main__":
    unittest.main()
