"""Maven's local repository and its `target`, with a remote repository of files. The packages are build extensions, because
Maven resolves those without any plugin."""

import hashlib
import io
import re
import zipfile
from pathlib import Path

import conda_forge
from real_tools import shared_cache
from real_tools.build_case import PROJECTS, BuildCase, joined_payload, payload, write
from real_tools.build_folder_case import BuildFolderCase

DEBIAN_REPOSITORY = Path("/usr/share/maven-repo")


def coordinates(group, name, version):
    return f"<groupId>{group}</groupId><artifactId>{name}</artifactId><version>{version}</version>"


def pom(content):
    return f"<project><modelVersion>4.0.0</modelVersion>{content}</project>"


def publish(registry, group, name, version, files):
    jar = io.BytesIO()
    with zipfile.ZipFile(jar, "w") as archive:
        for path, content in files.items():
            archive.writestr(path, content)
    for ending, content in {"jar": jar.getvalue(), "pom": pom(coordinates(group, name, version)).encode()}.items():
        path = f"{group.replace('.', '/')}/{name}/{version}/{name}-{version}.{ending}"
        write(registry, {path: content, f"{path}.sha1": hashlib.sha1(content).hexdigest()})


def java_options(site):
    """Java does not read HOME."""
    return f"-Duser.home={site.home} -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"


def settings(registry):
    mirror = f"<mirror><id>files</id><mirrorOf>*</mirrorOf><url>file://{registry}</url></mirror>"
    return f"<settings><mirrors>{mirror}</mirrors></settings>"


class Maven(BuildCase):
    profile = "Maven"
    packages = {"mvn": "maven"}
    program = "mvn"
    # Below the home.
    place, downloads, installations = ".m2", ".m2/repository", ".m2/repository"

    def __init__(self, site):
        super().__init__(site)
        self.root, registry = site.home / self.place, site.space / "registry"
        self.variables["MAVEN_OPTS"] = java_options(site)
        # Maven 3.8 adds this package to each extension.
        publish(registry, "org.codehaus.plexus", "plexus-utils", "1.1", {"empty": ""})
        plugin = ("org.apache.maven.plugins", "maven-resources-plugin", "1.0")
        publish(registry, *plugin, {"empty": ""})
        for project in PROJECTS:
            package = ("org.example", project, "1.0")
            publish(registry, *package, payload(project))
            extensions = "".join(f"<extension>{coordinates(*one)}</extension>" for one in (plugin, package))
            write(self.projects / project, {"pom.xml": pom(
                f"{coordinates('org.example', 'app', '1.0')}<packaging>pom</packaging>"
                f"<build><extensions>{extensions}</extensions></build>")})
        self.secrets = write(site.home, {
            ".m2/settings.xml": settings(registry), ".m2/settings-security.xml": "<settingsSecurity/>",
            ".m2/wrapper/dists/apache-maven/bin/mvn": "a program",
            # As `mvn install` leaves them.
            f"{self.installations}/org/example/own/1.0/_remote.repositories": "own-1.0.jar>=\n",
            f"{self.installations}/org/example/own/1.0/own-1.0.jar": "the only copy",
            # The remote repository has only the pom.
            f"{self.downloads}/org/example/copied/1.0/_remote.repositories": "copied-1.0.pom>files=\n",
            f"{self.downloads}/org/example/copied/1.0/copied-1.0.jar": "the only copy"})

    def use(self, project):
        return re.findall(r"Downloading from \S+ (\S+)", self.run(project, self.program, "--batch-mode", "validate"))

    def verify(self, project):
        self.use(project)
        with zipfile.ZipFile(self.site.home / self.downloads / f"org/example/{project}/1.0/{project}-1.0.jar") as jar:
            self.check_payload(project, b"".join(map(jar.read, jar.namelist())))


class MavenSplitRepository(Maven):
    place, downloads, installations = "local", "local/cached", "local/installed"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.program = conda_forge.installed("maven=3.9") / "bin/mvn"
        self.variables["MAVEN_OPTS"] += (
            f" -Dmaven.repo.local={self.root} -Daether.enhancedLocalRepository.split=true"
            " -Daether.syncContext.named.factory=file-lock -Daether.syncContext.named.nameMapper=file-gav")


class MavenTarget(BuildFolderCase):
    """The plugins are Debian's."""

    profile = "Maven"
    packages = {"mvn": "maven", "javac": "default-jdk-headless"}
    outputs = ("target/classes/App.class",)
    plugins = ("maven-resources-plugin", "maven-compiler-plugin")

    def __init__(self, site):
        needed = {f"org/apache/maven/plugins/{name}": f"lib{name}-java" for name in self.plugins}
        for folder, package in (needed | {"org/junit/junit-bom": "junit5"}).items():
            if not (DEBIAN_REPOSITORY / folder).exists():
                site.skipTest(f"{folder} is missing: install {package}")
        super().__init__(site)
        self.variables["MAVEN_OPTS"] = java_options(site)
        write(site.home, {".m2/settings.xml": settings(DEBIAN_REPOSITORY)})
        self.add_secrets("with-key", {"pom.xml": "", "target/classes/App.class": "", "target/release.keystore": "the only copy"})

    def sources(self, project):
        versions = {name: max((DEBIAN_REPOSITORY / "org/apache/maven/plugins" / name).glob("[0-9]*")).name for name in self.plugins}
        plugins = "".join(f"<plugin>{coordinates('org.apache.maven.plugins', *one)}</plugin>" for one in versions.items())
        return {
            "src/main/java/App.java": "class App {}", "src/main/resources/data": joined_payload(project),
            "pom.xml": pom(
                f"{coordinates('org.example', 'app', '1.0')}<build><plugins>{plugins}</plugins></build>"
                "<properties><maven.compiler.release>11</maven.compiler.release></properties>")}

    def build(self, project):
        self.run(project, "mvn", "--batch-mode", "compile")

    def verify(self, project):
        self.use(project)
        self.check_payload(project, (self.root / project / "target/classes/data").read_bytes())


CASES = [Maven, MavenSplitRepository, MavenTarget]
