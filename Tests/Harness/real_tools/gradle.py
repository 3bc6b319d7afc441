"""Gradle's local build cache and a project's folders, beside a warm daemon, and the distributions of its wrapper."""

import io
import re
import zipfile

import conda_forge
from build_tools import IDLE_SECONDS
from real_tools import shared_cache
from real_tools.build_case import PROJECTS, BuildCase, joined_payload, payload, write
from real_tools.build_folder_case import BuildFolderCase

SCRIPT = """
tasks.register("clean", Delete) { delete "build" }
tasks.register("parts", Copy) {
    from "parts"
    into "build/parts"
    outputs.cacheIf { true }
}
"""
LAUNCHER = "package org.gradle.launcher; public class GradleMain { public static void main(String[] words) {} }"


def set_up(case):
    """Gives the case a user's home of Gradle, with secrets. Returns the installation."""
    with shared_cache():
        installation = conda_forge.installed("gradle=9")
    home, quick = case.site.home / ".gradle", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
    # Java does not read HOME.
    case.variables |= {"JAVA_HOME": installation / "lib/jvm", "GRADLE_USER_HOME": home, "GRADLE_OPTS": quick}
    case.secrets += write(home, {
        "gradle.properties": f"org.gradle.jvmargs={quick}\norg.gradle.daemon.idletimeout={IDLE_SECONDS * 1_000}\n",
        "init.d/company.gradle": "// settings\n", "jdks/17/bin/java": "a program"})
    return installation


def zipped(files):
    result = io.BytesIO()
    with zipfile.ZipFile(result, "w") as archive:
        for path, content in files.items():
            archive.writestr(path, content)
    return result.getvalue()


class Gradle(BuildCase):
    profile = "Gradle"

    def __init__(self, site):
        super().__init__(site)
        self.root = site.home / ".gradle"
        self.program = set_up(self) / "bin/gradle"
        for project in PROJECTS:
            write(self.projects / project, {"settings.gradle": "", "build.gradle": SCRIPT})
            write(self.projects / project / "parts", payload(project))
        site.space.own(self)

    def use(self, project):
        said = self.run(project, self.program, "--offline", "--build-cache", "--console=plain", "clean", "parts")
        return [] if ":parts FROM-CACHE" in said else ["parts"]

    def verify(self, project):
        self.stop()
        self.use(project)
        parts = self.projects / project / "build/parts"
        self.check_payload(project, b"".join((parts / name).read_bytes() for name in payload(project)))

    def stop(self):
        self.run("hot", self.program, "--stop")


class GradleProjects(BuildFolderCase):
    profile = "Gradle"
    outputs = ("build/libs/app.jar",)

    def __init__(self, site):
        super().__init__(site)
        self.program = set_up(self) / "bin/gradle"
        self.add_secrets("with-key", {
            "build.gradle": "", "build/classes/java/App.class": "", "build/release.keystore": "the only copy",
            ".gradle/buildOutputCleanup/cache.properties": "", ".gradle/gradle.properties": "a token"})
        site.space.own(self)

    def sources(self, project):
        return {
            "settings.gradle": "rootProject.name = 'app'", "build.gradle": "plugins { id 'java' }",
            "src/main/java/App.java": "class App {}", "src/main/resources/data": joined_payload(project)}

    def build(self, project):
        self.run(project, self.program, "--offline", "jar")

    def verify(self, project):
        """The daemon stays, because it remembers the deleted files."""
        self.use(project)
        with zipfile.ZipFile(self.root / project / "build/libs/app.jar") as jar:
            self.check_payload(project, jar.read("data"))

    stop = Gradle.stop


class GradleWrapper(BuildCase):
    """The wrapper is the real one. Each project names a small distribution whose launcher does nothing."""

    profile = "Gradle"

    def __init__(self, site):
        super().__init__(site)
        self.root, installation = site.home / ".gradle", set_up(self)
        self.java = installation / "lib/jvm/bin/java"
        with zipfile.ZipFile(next(installation.rglob("gradle-wrapper-main-*.jar"))) as jar:
            wrapper = jar.read("gradle-wrapper.jar")
        write(self.projects / "launcher", {"GradleMain.java": LAUNCHER})
        self.run("launcher", self.java.with_name("javac"), "GradleMain.java")
        launcher = zipped({"org/gradle/launcher/GradleMain.class": (self.projects / "launcher/GradleMain.class").read_bytes()})
        for project in PROJECTS:
            files = {"": "", "bin/": "", "bin/gradle": "", "lib/": "", "lib/gradle-launcher-1.jar": launcher} | payload(project)
            archive = zipped({f"gradle/{name}": content for name, content in files.items()})
            address = write(site.space / "registry", {f"{project}.zip": archive})[0].as_uri()
            write(self.projects / project / "gradle/wrapper", {
                "gradle-wrapper.jar": wrapper, "gradle-wrapper.properties": f"distributionUrl={address}\n"})
        self.secrets += write(self.root, {"wrapper/dists/edited/1/gradle/init.d/mirror.gradle": "// settings\n"})

    def use(self, project):
        return re.findall(r"Downloading (\S+)", self.run(project, self.java, "-jar", "gradle/wrapper/gradle-wrapper.jar"))

    def verify(self, project):
        self.use(project)
        [folder] = self.root.glob(f"wrapper/dists/{project}/*/gradle")
        self.check_payload(project, b"".join((folder / name).read_bytes() for name in payload(project)))


CASES = [Gradle, GradleProjects, GradleWrapper]
