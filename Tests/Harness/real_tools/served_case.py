"""What the cases have in common whose registry is a set of files on loopback."""

import base64
import hashlib
import io
import json
import random
import shutil
import tarfile
import zipfile

from folder_site import as_user
from real_tools import Case
from web_mocks import Mock

PROJECTS = ("hot", "old")


def payload(project):
    """The files of this project's package. They cannot be compressed."""
    count, size = (100, 2_000) if project == "hot" else (20, 200_000)
    generator = random.Random(project)
    return {f"{number}.bin": generator.randbytes(size) for number in range(count)}


def below(folder, files):
    return {f"{folder}/{name}": content for name, content in files.items()}


def as_json(value):
    return json.dumps(value).encode()


def as_tar(files, compression):
    result = io.BytesIO()
    with tarfile.open(fileobj=result, mode=f"w:{compression}") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return result.getvalue()


def as_zip(files):
    result = io.BytesIO()
    with zipfile.ZipFile(result, "w") as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return result.getvalue()


class ServedCase(Case):
    def __init__(self, site):
        super().__init__(site)
        self._answers, self._downloads = {}, []
        self.url = Mock(site.space, self._answer).url
        # The tool's whole environment, so that no inherited variable leads it to another cache or registry.
        self.variables = {"HOME": site.home, "PATH": "/usr/bin:/bin", "LANG": "C.UTF-8", "TMPDIR": site.folder(site.space / "tmp")}

    def serve(self, path, content, headers=None, is_download=True):
        self._answers[path] = (200, content, headers or {}, is_download)

    def serve_index(self, path, value):
        self.serve(path, as_json(value), {"Content-Type": "application/json"}, is_download=False)

    def serve_node_package(self, project):
        """Serves the project's package as an npm registry does. Returns the project's `package.json`."""
        manifest, path = {"name": project, "version": "1.0.0"}, f"/{project}/-/{project}-1.0.0.tgz"
        archive = as_tar(below("package", payload(project) | {"package.json": as_json(manifest)}), "gz")
        manifest["dist"] = {
            "tarball": self.url + path, "shasum": hashlib.sha1(archive).hexdigest(),
            "integrity": "sha512-" + base64.b64encode(hashlib.sha512(archive).digest()).decode()}
        self.serve(path, archive)
        self.serve_index(f"/{project}", {"name": project, "dist-tags": {"latest": "1.0.0"}, "versions": {"1.0.0": manifest}})
        return as_json({"name": f"uses-{project}", "private": True, "dependencies": {project: "1.0.0"}})

    def _answer(self, request):
        status, content, headers, is_download = self._answers.get(request.path.partition("?")[0], (404, b"", {}, False))
        if is_download and request.command == "GET":
            self._downloads.append(request.path)
        request.send_response(status)
        for name, value in {"Content-Length": len(content), "Connection": "close", **headers}.items():
            request.send_header(name, value)
        request.end_headers()
        request.wfile.write(b"" if request.command == "HEAD" else content)

    def downloads(self):
        """The downloads since the last call."""
        found, self._downloads = self._downloads, []
        return found

    def run(self, *arguments, folder="."):
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        return self.site.run_as_user("env", "-i", "-C", folder, *variables, *arguments).stdout

    def write(self, folder, files):
        with as_user():
            for name, content in files.items():
                (folder / name).parent.mkdir(parents=True, exist_ok=True)
                (folder / name).write_bytes(content)
        return [folder / name for name in files]

    def add_secrets(self, *names):
        self.secrets += self.write(self.root, dict.fromkeys(names, b"stand-in\n"))

    def check(self, project, folder):
        wrong = [name for name, content in payload(project).items() if (folder / name).read_bytes() != content]
        self.site.assertEqual([], wrong, folder)


class InstallerCase(ServedCase):
    """Each use installs into a fresh folder."""

    def install(self, project, target):
        """Returns the folder below `target` that has the package's files."""
        raise NotImplementedError

    def use(self, project):
        target = self.site.space / self.site.unique("installed")
        # The files are not read, because they may be links to the cache.
        found = {path.name for path in self.install(project, target).glob("*.bin")}
        self.site.assertEqual(set(payload(project)), found)
        shutil.rmtree(target)
        return self.downloads()

    def verify(self, project):
        target = self.site.space / self.site.unique("installed")
        self.check(project, self.install(project, target))
        shutil.rmtree(target)
        self.downloads()
