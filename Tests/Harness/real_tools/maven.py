"""Maven with a repository of files. The packages are build extensions, because Maven resolves those without any plugin."""

import hashlib
import io
import re
import zipfile

from real_tools.build_case import PROJECTS, BuildCase, payload, write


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


class Maven(BuildCase):
    profile = "Maven"
    packages = {"mvn": "maven"}

    def __init__(self, site):
        super().__init__(site)
        self.root, registry = site.home / ".m2", site.space / "registry"
        # Java does not read HOME.
        self.variables["MAVEN_OPTS"] = f"-Duser.home={site.home} -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
        # Maven 3.8 adds this package to each extension.
        publish(registry, "org.codehaus.plexus", "plexus-utils", "1.1", {"empty": ""})
        for project in PROJECTS:
            publish(registry, "org.example", project, "1.0", payload(project))
            write(self.projects / project, {"pom.xml": pom(
                f"{coordinates('org.example', 'app', '1.0')}<packaging>pom</packaging>"
                f"<build><extensions><extension>{coordinates('org.example', project, '1.0')}</extension></extensions></build>")})
        mirror = f"<mirror><id>files</id><mirrorOf>*</mirrorOf><url>file://{registry}</url></mirror>"
        self.secrets = write(self.root, {
            "settings.xml": f"<settings><mirrors>{mirror}</mirrors></settings>", "settings-security.xml": "<settingsSecurity/>",
            "wrapper/dists/apache-maven/bin/mvn": "a program",
            # As `mvn install` leaves them.
            "repository/org/example/own/1.0/_remote.repositories": "own-1.0.jar>=\n",
            "repository/org/example/own/1.0/own-1.0.jar": "the only copy"})

    def use(self, project):
        return re.findall(r"Downloading from \S+ (\S+)", self.run(project, "mvn", "--batch-mode", "validate"))

    def verify(self, project):
        self.use(project)
        with zipfile.ZipFile(self.root / f"repository/org/example/{project}/1.0/{project}-1.0.jar") as jar:
            self.check_payload(project, b"".join(map(jar.read, jar.namelist())))


CASES = [Maven]
