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
