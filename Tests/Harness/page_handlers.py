"""The reporter and the handler of docs/cache-server.md as a program. It keeps its blobs in files, and reports a hit for each
argument."""

import sys

from harness import run
from task_pages import fenced, filled

STORE = """
import sys, urllib.parse

class store:
    def delete(key):
        pathlib.Path("ROOT", urllib.parse.quote(key, safe="") + ".cached-blob").unlink(missing_ok=True)

    def list():
        for file in (file for file in pathlib.Path("ROOT").iterdir() if file.suffix == ".cached-blob"):
            with contextlib.suppress(FileNotFoundError):
                yield {"key": urllib.parse.unquote(file.stem), "size": file.stat().st_size}

for key in sys.argv[1:]:
    report(key)
listen()
"""

# A whole server. The uploads and downloads are what the page leaves to its reader.
SERVER = STORE.split("for key in sys.argv")[0].replace("st_size}", 'st_size, "written": file.stat().st_mtime}') + """
import tempfile

class Blobs(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def file(self):
        return pathlib.Path("ROOT", urllib.parse.quote(self.path[1:], safe="") + ".cached-blob")

    def answer(self, status, content=b""):
        self.send_response_only(status)
        self.send_header("Content-Length", len(content))
        self.end_headers()
        self.wfile.write(content)

    def do_GET(self):
        try:
            content = self.file().read_bytes()
        except FileNotFoundError:
            return self.answer(404)
        report(self.path[1:])
        self.answer(200, content)

    def do_PUT(self):
        key = self.path[1:]
        with tempfile.NamedTemporaryFile(dir="ROOT", delete=False) as draft:
            size = draft.write(self.rfile.read(int(self.headers["Content-Length"])))
        with locks[hash(key) % len(locks)]:
            os.replace(draft.name, self.file())
            report(key, size)
        self.answer(201)

socketserver.TCPServer.request_queue_size = socket.SOMAXCONN
threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", PORT), Blobs).serve_forever, daemon=True).start()
listen()
"""


def reporter():
    return fenced("docs/cache-server.md", "Report uploads and hits", "python")[0]


def handler():
    return fenced("docs/cache-server.md", "Write the handler", "python")[0]


def built_with_go(program, source):
    file = program.with_suffix(".go")
    file.write_text(source)
    done = run("go", "build", "-o", program, file, timeout=180, environment={"GOCACHE": str(program.parent / "go-cache")})
    assert done.returncode == 0, done.stderr
    return program


def command(root, socket, api):
    places = {"/run/my-cache/callback.sock": socket, "/run/leasehold/api.sock": api, "ROOT": root}
    file = root.with_name(f"{root.name}-handler")
    file.write_text(filled(reporter() + handler() + STORE, places))
    return [sys.executable, file]


def server_command(root, socket, api, cache, port):
    places = {"/run/my-cache/callback.sock": socket, "/run/leasehold/api.sock": api, "ROOT": root, "PORT": port,
              "/caches/blobs/": f"/caches/{cache}/"}
    return [sys.executable, "-c", filled(reporter() + handler() + SERVER, places)]
