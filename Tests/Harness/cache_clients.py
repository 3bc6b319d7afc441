"""The five clients of a shared cache. `build(name)` gets a project's results from the cache, or makes and uploads them, with as
few downloads as the tool needs. `fetch(name)` gets them whole on a fresh machine, and fails if that takes a build."""

import hashlib
import json
import os
import shutil

import build_tools
from bazel_client import Action
from harness import REPOSITORY, Background, free_port, listens, run, wait_until
from nix_client import StorePath


def succeed(*command, **options):
    done = run(*command, timeout=120, **options)
    if done.returncode != 0:
        raise AssertionError(f"{command}: {done.stdout}{done.stderr}")
    return done.stdout


def expect(condition, what):
    if not condition:
        raise AssertionError(what)


class MadeUp:
    """Asks for the last of a project's files, and uploads all if that is missing."""

    def __init__(self, server, prefix=""):
        self.server, self.prefix = server, prefix

    def build(self, name):
        files = self.files(name)
        if self.server.request("GET", self.prefix + list(files)[-1])[0] != 200:
            for key, content in files.items():
                self.server.put(self.prefix + key, content)

    def fetch(self, name):
        for key, content in self.files(name).items():
            expect(self.server.request("GET", self.prefix + key) == (200, content), f"{key} is lost")


class MadeUpBazel(MadeUp):
    def files(self, name):
        text = f"{self.prefix}{name}"
        action = Action(text, [f"{text} output".encode()], tree=[f"{text} in a tree".encode()])
        return action.blobs | {action.key: action.result}


class MadeUpNix(MadeUp):
    def files(self, name):
        return StorePath(name, StorePath(f"{name}-lib", StorePath(f"{name}-libc"))).files()


class MadeUpGradle(MadeUp):
    def files(self, name):
        return {hashlib.md5(name.encode()).hexdigest(): name.encode()}


class Compiler:
    def __init__(self, space):
        self.space, self.count = space, 0

    def source(self, name):
        path = self.space / f"{type(self).__name__}-{name}.c"
        if not path.exists():
            path.write_text(f"int {name}(void) {{ return 1; }}\n")
            # ccache does not trust a source of this second.
            os.utime(path, (0, 0))
        return ["gcc", "-c", path, "-o", path.with_suffix(".o")]


class Ccache(Compiler):
    def __init__(self, space, url):
        super().__init__(space)
        self.url = url

    def run(self, *arguments):
        return succeed("ccache", *arguments, environment={
            "CCACHE_DIR": f"{self.space}/ccache-{self.count}", "CCACHE_REMOTE_STORAGE": self.url, "CCACHE_REMOTE_ONLY": "1"})

    def build(self, name):
        self.run(*self.source(name))

    def fetch(self, name):
        self.count += 1
        self.build(name)
        statistics = dict(line.split("\t") for line in self.run("--print-stats").splitlines())
        expect((statistics["cache_miss"], statistics["remote_storage_error"]) == ("0", "0"), f"ccache: {statistics}")


class Sccache(Compiler):
    """It has no local cache beside a remote one."""

    def __init__(self, space, url, program):
        super().__init__(space)
        port = free_port()
        self.command = ["env", f"HOME={space}", f"SCCACHE_WEBDAV_ENDPOINT={url}", f"SCCACHE_SERVER_PORT={port}", "no_proxy=*"]
        self.program = program
        server = space.own(Background(space, "sccache", [*self.command, "SCCACHE_START_SERVER=1", "SCCACHE_NO_DAEMON=1", program]))
        wait_until(lambda: listens(port), "sccache's server", log=server.log)

    def counts(self):
        statistics = json.loads(succeed(*self.command, self.program, "--show-stats", "--stats-format=json"))["stats"]
        return sum(statistics["cache_misses"]["counts"].values()), statistics["cache_writes"]

    def build(self, name):
        succeed(*self.command, self.program, *self.source(name))
        wait_until(lambda: len(set(self.counts())) == 1, "sccache's upload, which follows its answer")

    def fetch(self, name):
        before = self.counts()
        self.build(name)
        expect(self.counts() == before, "sccache has had a miss")


class Gradle:
    def __init__(self, space, url):
        self.gradle = build_tools.Gradle(space, [])
        self.settings = [f"remote(HttpBuildCache) {{ url = '{url}/'; push = true }}", "local { enabled = false }"]

    def build(self, name):
        self.gradle.write(f"gradle-{name}", *self.settings)
        return self.gradle.build(f"gradle-{name}", "--build-cache")

    def fetch(self, name):
        expect(self.build(name) == self.gradle.TASKS, "Gradle has run a task")


class Bazel:
    def __init__(self, space, url):
        self.bazel, self.flag = build_tools.Bazel(space, [], "used", "idle"), f"--remote_cache={url}"

    def build(self, name, *flags):
        self.bazel.clean()
        return self.bazel.build(name, self.flag, *flags)

    def fetch(self, name):
        said = self.build(name, "--remote_download_all")
        expect(f"{self.bazel.PARTS + 1} remote cache hit" in said, said)


class Nix:
    def __init__(self, space, url):
        # apt refuses to run twice at once.
        succeed("flock", REPOSITORY / "Config/install-packages", REPOSITORY / "Config/install-packages", "nix")
        expect(shutil.which("nix"), "nix is missing")
        self.space, self.url, self.count = space, url, 0

    def nix(self, *arguments, machine="builder"):
        home = self.space / f"nix-{machine}"
        return succeed("nix", *arguments, environment={
            "HOME": str(home), "XDG_CACHE_HOME": str(home), "XDG_CONFIG_HOME": str(home), "NIX_CONF_DIR": str(home),
            "no_proxy": "127.0.0.1", "NIX_CONFIG": "experimental-features = nix-command\nsubstituters =\nbuild-users-group =\n"
            f"narinfo-cache-positive-ttl = 0\nstore = {home}/store"}).strip()

    def closure(self, name):
        expression = f'builtins.toFile "libc" "{name}"'
        for path in ("lib", "app"):
            expression = f'builtins.toFile "{path}" "${{{expression}}}"'
        return self.nix("eval", "--raw", "--expr", expression)

    def build(self, name):
        self.nix("copy", "--to", self.url, self.closure(name))

    def fetch(self, name):
        self.count += 1
        self.nix("copy", "--no-check-sigs", "--from", self.url, self.closure(name), machine=self.count)
