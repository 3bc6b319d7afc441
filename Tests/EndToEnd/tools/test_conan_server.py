"""With the manual's recipe, a package on a real Conan server stays or goes as a whole."""

import shutil
import socket
import time
import unittest

import pypi
from folder_site import Folder, Pace, Watch
from harness import free_port, only_in_soak, wait_until
from live_paths import live_files
from task_pages import quoted

TTL_SECONDS = 40
RECIPE = """
from conan import ConanFile
from conan.tools.files import copy

class Headers(ConanFile):
    version = "1.0"
    settings = "build_type"
    exports_sources = "a.h"

    def package(self):
        assert copy(self, "a.h", self.source_folder, self.package_folder), "the sources are missing"
"""
SETTINGS = """
[server]
jwt_secret: a secret of this test that is long enough
jwt_expire_minutes: 120
updown_secret: another secret of this test that is long enough
ssl_enabled: False
port: {port}
public_port:
host_name: 127.0.0.1
authorize_timeout: 1800
disk_storage_path: ./data
[write_permissions]
*/*@*/*: demo
[read_permissions]
*/*@*/*: *
[users]
demo: demo
"""
REMOTES = '{{"remotes": [{{"name": "own", "url": "http://127.0.0.1:{port}", "verify_ssl": false}}]}}'


class ConanServer(Folder):
    def install(self, package):
        """Returns the variables with which its program runs. The client and the server have modules of the same name."""
        folder = shutil.copytree(pypi.installed([package]), self.space / self.unique("packages"))
        return {"PYTHONPATH": str(folder), "PATH": f"{folder}/bin:/usr/bin:/bin"}

    def serve(self):
        self.port = free_port()
        self.root = self.folder(self.folder(self.home / ".conan_server") / "data")
        (self.root.parent / "server.conf").write_text(SETTINGS.format(port=self.port))
        server = self.background("conan_server", env=self.environment | self.install("conan-server==2.33.0"))

        def listens():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0

        wait_until(listens, "the server", 60, log=server.log)

    def new_client(self):
        """Returns a function that runs Conan with an empty cache of its own, and with no other remote than the test's."""
        home = self.folder(self.space / self.unique("client"))
        (home / "remotes.json").write_text(REMOTES.format(port=self.port))
        (self.folder(home / "profiles") / "default").write_text("[settings]\nos=Linux\nbuild_type=Release\n")
        variables = self.client_variables | {"CONAN_HOME": str(home), "CONAN_LOGIN_USERNAME": "demo", "CONAN_PASSWORD": "demo"}
        return lambda line: self.run_as_user("conan", *line.split(), environment=variables).stderr

    def files(self, name):
        return {path for path in live_files(self.root / name) if path.suffix != ".lock"}

    @only_in_soak
    def test_used_packages_stay_whole_and_an_idle_one_can_be_uploaded_again(self):
        self.serve()
        self.client_variables = self.install("conan==2.36.0")
        source = self.folder(self.space / "source")
        (source / "conanfile.py").write_text(RECIPE)
        (source / "a.h").write_text("int a;\n")
        author = self.new_client()
        for name in ("installed", "updated", "idle"):
            author(f"create source --name {name}")
        author("upload * --remote own --confirm")
        used = self.files("installed") | self.files("updated")
        self.assertTrue(self.files("idle"))

        recipe = quoted("docs/reference/tools.md", "conan_server", {"~": self.home}).split()[2:]
        flags = ["--yes", "--set", "window=1s", "--set", "jitter=0"]
        self.server = self.space.own(Watch(
            self.space / "watch.log", recipe + flags, self.space / "s/leasehold/data", self.environment))
        self.server.start()
        self.pace = Pace(TTL_SECONDS / 2, time.monotonic())

        def use():
            with self.pace.round():
                self.new_client()("install --requires installed/1.0")
                author("install --requires updated/1.0 --update")

        def set_ttl(ttl):
            self.assertEqual(200, self.server.call("PUT", "/v1/caches/data?apply=now", {"ttl": ttl})[0])

        use()
        set_ttl(f"{TTL_SECONDS}s")
        end = time.monotonic() + 2 * TTL_SECONDS

        def has_outlived_the_idle_package():
            use()
            return time.monotonic() > end and not (self.root / "idle/1.0").exists()

        self.wait(has_outlived_the_idle_package, "the end of the idle package", 4 * TTL_SECONDS)
        set_ttl("7d")
        self.assertEqual(used, self.files("installed") | self.files("updated"))
        author("upload idle/1.0 --remote own --confirm")
        for name in ("installed", "updated", "idle"):
            self.assertIn("a.h", self.new_client()(f"install --requires {name}/1.0 --settings build_type=Debug --build missing"))


if __name__ == "__main__":
    unittest.main()
