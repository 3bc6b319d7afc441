"""What the cases of cargo, Go, npm and uv share: packages of random bytes, and a registry on loopback."""

import http.server
import io
import os
import random
import tarfile
import threading
import zipfile

from folder_site import as_user
from real_tools import Case

PROJECTS = ("hot", "old")


def payload(name):
    """The data files of a package: 100 small ones for `hot…`, 4 MB for `old…`, and 300 kB for a numbered one."""
    count, size = {"hot": (100, 200), "old": (2, 2_000_000)}.get(name[:3], (1, 300_000))
    source = random.Random(name)
    return {f"data/{number:03}": source.randbytes(size) for number in range(count)}


def numbered(numbers):
    return [f"job{number}" for number in sorted(numbers)]


def encoded(files):
    return {path: content.encode() if isinstance(content, str) else content for path, content in files.items()}


def tarred(prefix, files):
    result = io.BytesIO()
    with tarfile.open(fileobj=result, mode="w:gz", compresslevel=1) as archive:
        for path, content in encoded(files).items():
            member = tarfile.TarInfo(prefix + path)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return result.getvalue()


def zipped(prefix, files):
    result = io.BytesIO()
    with zipfile.ZipFile(result, "w") as archive:
        for path, content in files.items():
            archive.writestr(prefix + path, content)
    return result.getvalue()


def write(folder, files):
    """Writes those of these files that differ, as the ordinary user. Returns the paths of all."""
    with as_user():
        for name, content in encoded(files).items():
            path = folder / name
            if not path.exists() or path.read_bytes() != content:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)
    return [folder / name for name in files]


class Handler(http.server.BaseHTTPRequestHandler):
    def do_HEAD(self):
        self.send_response(200 if self.path in self.server.files else 404)
        self.send_header("Content-Length", str(len(self.server.files.get(self.path, b""))))
        self.send_header("Content-Type", "text/html" if self.path.endswith("/") else "application/octet-stream")
        self.send_header("Cache-Control", "public, max-age=86400")
        self.end_headers()

    def do_GET(self):
        if self.path in self.server.files:
            self.server.downloads.append(self.path)
        self.do_HEAD()
        self.wfile.write(self.server.files.get(self.path, b""))

    def log_message(self, *_):
        pass


class Registry(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.files, self.downloads = f"http://127.0.0.1:{self.server_port}", {}, []
        threading.Thread(target=self.serve_forever, args=(0.2,), daemon=True).start()

    def take_downloads(self):
        downloads, self.downloads = self.downloads, []
        return downloads

    def stop(self):
        self.shutdown()
        self.server_close()


class PackageCase(Case):
    """A case with `job_roots`, the folders that CI would save, also has `job(numbers, prefix=())`.

    It runs the tool once after the words of `prefix`, for a project that needs exactly these numbered packages. It returns what
    was downloaded or built."""

    is_in_ci = True

    def __init__(self, site):
        super().__init__(site)
        self.registry = site.space.own(Registry())
        self.projects = site.folder(site.home / "projects")
        self.variables = {"PATH": os.environ["PATH"], "HOME": site.home, "TMPDIR": site.folder(site.space / "tmp")}
        self._published = set()

    def package(self, name):
        """The registry's files for this package, by the paths of their URLs."""
        raise NotImplementedError

    def publish(self, names):
        for name in set(names) - self._published:
            self.registry.files |= encoded(self.package(name))
            self._published.add(name)

    def run(self, folder, *command):
        """Passes only `variables`, so that the developer's own cannot lead the tool to a real cache or registry."""
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        return self.site.run_as_user("env", "-i", "-C", folder, *variables, *command)

    def commit(self, folder):
        identity = ["-c", "user.name=Test", "-c", "user.email=test@example.org"]
        for words in (["init", "-q", "--template="], ["add", "."], [*identity, "commit", "-qm", "Change", "--allow-empty"]):
            self.run(folder, "git", *words)

    def check_payload(self, name, folder):
        wrong = [path for path, content in payload(name).items() if (folder / path).read_bytes() != content]
        self.site.assertEqual([], wrong, folder)
