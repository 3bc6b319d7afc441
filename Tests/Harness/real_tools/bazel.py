"""Bazel's output bases and its repository cache. Only `hot` has a server that keeps running."""

import hashlib
import io
import re
import zipfile

import conda_forge
from build_tools import IDLE_SECONDS
from real_tools import shared_cache
from real_tools.build_case import PROJECTS, BuildCase, payload, write

RULES = """
def _archive(ctx):
    print("did: fetch")
    ctx.download_and_extract(ctx.attr.url, sha256 = ctx.attr.sha256)

archive = repository_rule(implementation = _archive, attrs = {"url": attr.string(), "sha256": attr.string()})

def _joined(ctx):
    whole = ctx.actions.declare_file("whole")
    ctx.actions.run_shell(
        inputs = ctx.files.srcs, outputs = [whole], use_default_shell_env = True,
        command = "cat %s > %s" % (" ".join([one.path for one in ctx.files.srcs]), whole.path))
    return DefaultInfo(files = depset([whole]))

joined = rule(implementation = _joined, attrs = {"srcs": attr.label_list()})
"""
BUILD = """
load(":rules.bzl", "joined")
platform(name = "here")
joined(name = "app", srcs = ["@parts"])
"""


def archive_of(files):
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        archive.writestr("BUILD", f'filegroup(name = "parts", srcs = {list(files)}, visibility = ["//visibility:public"])')
        for name, data in files.items():
            archive.writestr(name, data)
    return content.getvalue()


class Bazel(BuildCase):
    profile = "Bazel"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            installation = conda_forge.installed("bazel=9")
        self.root, registry = site.home / ".cache/bazel", site.space / "registry"
        self.variables |= {"JAVA_HOME": installation / "lib/jvm", "LD_LIBRARY_PATH": installation / "lib"}
        # conda-forge's `bazel` is a script that adds --batch.
        self.start = [
            installation / "bin/bazel-real", "--nosystem_rc", f"--max_idle_secs={IDLE_SECONDS}",
            "--host_jvm_args=-XX:TieredStopAtLevel=1"]
        # Bazel's own tools would fetch modules from the internet.
        write(registry, {"tools/MODULE.bazel": 'module(name = "bazel_tools")\n'})
        write(site.home, {".bazelrc": (
            f"common --override_repository=bazel_tools={registry}/tools --registry=file://{registry} --curses=no --color=no\n"
            "build --host_platform=//:here --platforms=//:here --spawn_strategy=local --action_env=LD_LIBRARY_PATH\n")})
        for project in PROJECTS:
            content = archive_of(payload(project))
            path, = write(registry, {f"{project}.zip": content})
            write(self.projects / project, {"rules.bzl": RULES, "BUILD": BUILD, "MODULE.bazel": (
                'archive = use_repo_rule("//:rules.bzl", "archive")\n'
                f'archive(name = "parts", url = "file://{path}", sha256 = "{hashlib.sha256(content).hexdigest()}")\n')})
        self.secrets = write(self.root, {"_bazel_builder/notes.txt": "not from Bazel"})
        site.space.own(self)

    def use(self, project):
        said = self.run(project, *self.start, *(["--batch"] if project == "old" else []), "build", "//:app")
        return re.findall(r"Extracting Bazel installation|did: fetch|\d+ local", said)

    def verify(self, project):
        self.run(project, *self.start, "shutdown")
        self.use(project)
        self.check_payload(project, (self.projects / project / "bazel-bin/whole").read_bytes())

    def stop(self):
        self.run("hot", *self.start, "shutdown")
        self.run("hot", "chmod", "-R", "u+w", self.root)


CASES = [Bazel]
