"""Gradle's local build cache, beside a warm daemon."""

import conda_forge
from build_tools import IDLE_SECONDS
from real_tools import shared_cache
from real_tools.build_case import PROJECTS, BuildCase, payload, write

SCRIPT = """
tasks.register("clean", Delete) { delete "build" }
tasks.register("parts", Copy) {
    from "parts"
    into "build/parts"
    outputs.cacheIf { true }
}
"""


class Gradle(BuildCase):
    profile = "Gradle"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            installation = conda_forge.installed("gradle=9")
        self.root, self.program = site.home / ".gradle", installation / "bin/gradle"
        quick = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
        # Java does not read HOME.
        self.variables |= {"JAVA_HOME": installation / "lib/jvm", "GRADLE_USER_HOME": self.root, "GRADLE_OPTS": quick}
        self.secrets = write(self.root, {
            "gradle.properties": f"org.gradle.jvmargs={quick}\norg.gradle.daemon.idletimeout={IDLE_SECONDS * 1_000}\n",
            "init.d/company.gradle": "// settings\n", "jdks/17/bin/java": "a program"})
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


CASES = [Gradle]
