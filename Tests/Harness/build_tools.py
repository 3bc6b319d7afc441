"""Small projects for Gradle 9 and Bazel 9 from conda-forge. They need no network.

`inside` is the command that runs a program where the cache is."""

import os

import conda_forge
from bazel_client import hash_of
from harness import run

BUILD_SECONDS = 300
# A daemon ends by itself after this time if its test was killed.
IDLE_SECONDS = 180


class Tool:
    def __init__(self, space, inside, package):
        self.space, self.inside = space, inside
        self.installation = conda_forge.installed(package)
        self.variables = [f"JAVA_HOME={self.installation}/lib/jvm"]
        space.own(self)

    def call(self, folder, program, *arguments):
        """Returns the exit code and all that the program has printed."""
        done = run(
            *self.inside, "env", "-i", "-C", folder, f"PATH={os.environ['PATH']}", f"HOME={self.space}", "USER=builder",
            *self.variables, self.installation / "bin" / program, *arguments, input="", timeout=BUILD_SECONDS)
        return done.returncode, done.stdout + done.stderr

    def succeed(self, *arguments):
        status, said = self.call(*arguments)
        if status != 0:
            raise AssertionError(f"{' '.join(map(str, arguments))} ended with {status}:\n{said[-3_000:]}")
        return said


class Gradle(Tool):
    """One daemon, and one local cache for the projects that have it switched on."""

    TASKS = 3
    SCRIPT = """
@CacheableTask
abstract class Part extends DefaultTask {
    @Input abstract Property<String> getText()
    @OutputFile abstract RegularFileProperty getFile()
    @TaskAction void write() { file.get().asFile.text = text.get() }
}
(1..%d).each { number ->
    tasks.register("part$number", Part) {
        text = "$project.name $number"
        file = layout.buildDirectory.file("part${number}.txt")
    }
}
tasks.register("clean", Delete) { delete layout.buildDirectory }
tasks.register("all") { dependsOn tasks.withType(Part) }
""" % TASKS

    def __init__(self, space, inside):
        super().__init__(space, inside, "gradle=9")
        self.flags = [
            "--gradle-user-home", space / "gradle", "--console=plain", f"-Dorg.gradle.daemon.idletimeout={IDLE_SECONDS * 1_000}"]

    def write(self, project, *build_cache):
        (self.space / project).mkdir(exist_ok=True)
        (self.space / project / "settings.gradle").write_text("\n".join(["buildCache {", *build_cache, "}\n"]))
        (self.space / project / "build.gradle").write_text(self.SCRIPT)

    def build(self, project, *flags):
        """Builds from clean. Returns the number of tasks that came from a cache. `--offline` would switch the remote cache off."""
        return self.succeed(self.space / project, "gradle", *self.flags, *flags, "clean", "all").count("FROM-CACHE")

    def stop(self):
        self.succeed(self.space, "gradle", *self.flags, "--stop")


class Bazel(Tool):
    """One server. Each target joins the outputs of some actions with its own input file. Bazel does not download those outputs."""

    PARTS = 3
    RULES = """
def _joined(ctx):
    parts = [ctx.actions.declare_file("%%s.part%%d" %% (ctx.label.name, number)) for number in range(%d)]
    for part in parts:
        ctx.actions.run_shell(
            outputs = [part], use_default_shell_env = True, command = "echo %%s > %%s" %% (part.basename, part.path))
    inputs, whole = parts + [ctx.file.src], ctx.actions.declare_file(ctx.label.name + ".out")
    ctx.actions.run_shell(
        inputs = inputs, outputs = [whole], use_default_shell_env = True,
        command = "cat %%s > %%s" %% (" ".join([one.path for one in inputs]), whole.path))
    return DefaultInfo(files = depset([whole]))

joined = rule(implementation = _joined, attrs = {"src": attr.label(allow_single_file = True)})
""" % PARTS

    def __init__(self, space, inside, *targets):
        self.folder = space / "workspace"
        self.folder.mkdir()
        super().__init__(space, inside, "bazel=9")
        # For the programs that Bazel unpacks.
        self.variables.append(f"LD_LIBRARY_PATH={self.installation}/lib")
        # conda-forge's `bazel` is a script that adds --batch, so no server would keep running.
        self.start = [
            self.folder, "bazel-real", f"--output_user_root={space}/bazel", "--nosystem_rc", "--nohome_rc",
            f"--max_idle_secs={IDLE_SECONDS}"]
        (self.folder / "MODULE.bazel").touch()
        (self.folder / "rules.bzl").write_text(self.RULES)
        (self.folder / "BUILD").write_text("\n".join([
            'load(":rules.bzl", "joined")', 'platform(name = "here")',
            *(f'joined(name = "{target}", src = "{target}.txt")' for target in targets), ""]))
        for target in targets:
            self.edit(target, "first")
        # Bazel's own tools would fetch modules from a registry, so both are replaced by a folder with nothing in it.
        empty = space / "empty"
        empty.mkdir()
        (empty / "MODULE.bazel").write_text('module(name = "bazel_tools")\n')
        (self.folder / ".bazelrc").write_text(
            f"common --override_repository=bazel_tools={empty} --registry=file://{empty} --curses=no --color=no\n"
            "build --host_platform=//:here --platforms=//:here --spawn_strategy=local --action_env=LD_LIBRARY_PATH\n")

    def edit(self, target, text):
        (self.folder / f"{target}.txt").write_text(f"{text}\n")

    def parts(self, target):
        """The keys of the intermediate outputs."""
        return {self.key(f"{target}.part{number}\n") for number in range(self.PARTS)}

    @staticmethod
    def key(text):
        return f"cas/{hash_of(text.encode())}"

    def output(self, target):
        return (self.folder / f"bazel-bin/{target}.out").read_text()

    def build(self, target, *flags):
        return self.succeed(*self.start, "build", *flags, f"//:{target}")

    def try_build(self, target, *flags):
        return self.call(*self.start, "build", *flags, f"//:{target}")

    def clean(self):
        self.succeed(*self.start, "clean")

    def stop(self):
        self.succeed(*self.start, "shutdown")
        self.succeed(self.space, "/bin/chmod", "-R", "u+w", self.space / "bazel")
