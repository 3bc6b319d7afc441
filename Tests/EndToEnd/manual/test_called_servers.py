"""Real servers with a callback: the examples in three languages, and applications on Flask, FastAPI and Django."""

import http.client
import os
import re
import time
import unittest
from urllib.parse import quote, unquote

import page_handlers
import pypi
from harness import REPOSITORY, Background, Node, Workspace, free_port, leasehold, only_in_soak, run, wait_until

DAY_SECONDS = 86_400
TTL_SECONDS = 6
SUFFIX = ".cached-blob"
LONG_LIST_BLOBS = 3_000_000
STORE = f"""
import datetime, os, pathlib, urllib.parse

root = pathlib.Path(os.environ["ROOT"])

def delete(key):
    (root / (urllib.parse.quote(key, safe="") + "{SUFFIX}")).unlink(missing_ok=True)

def listed():
    return [{{"key": urllib.parse.unquote(file.stem), "size": file.stat().st_size,
              "written": datetime.datetime.fromtimestamp(file.stat().st_mtime)}} for file in root.iterdir()]
"""
FLASK = """
import flask

app = flask.Flask(__name__)
app.get("/blobs")(listed)

@app.post("/evict")
def evict():
    delete(flask.request.json["key"])
    return "", 204
"""
FASTAPI = """
import fastapi

app = fastapi.FastAPI()
app.get("/blobs")(listed)

@app.post("/evict")
def evict(event: dict):
    delete(event["key"])
"""
DJANGO = """
import json
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, JsonResponse
from django.urls import path
from django.views.decorators.csrf import csrf_exempt

settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["localhost"], SECRET_KEY="test", MIDDLEWARE=[
    "django.middleware.common.CommonMiddleware", "django.middleware.csrf.CsrfViewMiddleware"])

@csrf_exempt
def evict(request):
    delete(json.loads(request.body)["key"])
    return HttpResponse(status=204)

urlpatterns = [path("blobs", lambda request: JsonResponse(listed(), safe=False)), path("evict", evict)]
app = get_wsgi_application()
"""
LONG_LIST = f"""
import flask

app = flask.Flask(__name__)

@app.get("/blobs")
def blobs():
    return [{{"key": f"{{number:040x}}", "size": 4096}} for number in range({LONG_LIST_BLOBS})]
"""


class Site(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.root = self.space / "blobs"
        self.root.mkdir()
        self.socket = self.space / "server.sock"
        self.port = free_port()
        self.node = self.space.own(Node(
            self.space, None, tls=False, caches=[f"blobs:ttl=7d,callback=unix:{self.socket}"],
            extra=["--quota-backend-bytes", 8 << 30])).start()

    def serve(self, command, **variables):
        self.server = self.space.own(Background(self.space, "server", command, cwd=self.space.path, env=os.environ | variables))

    def stored(self):
        return {unquote(file.stem) for file in self.root.glob(f"*{SUFFIX}")}

    def doctor(self):
        done = run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}")
        return f"{done.returncode} {' '.join(done.stdout.split())}"

    def wait(self, condition, what, seconds=40):
        return wait_until(condition, what, seconds, log=self.server.log)

    def set(self, **settings):
        self.assertEqual(200, self.node.call("PUT", "/v1/caches/blobs", settings)[0])

    def use(self, key):
        self.assertEqual(200, self.node.call("POST", "/v1/caches/blobs/hits", [key])[0])

    def check(self, start, tells_times=True):
        """A limit takes the blob that was written first. Then the idle blobs expire, and the used one stays."""
        for key, days in {"used": 3, "middle/ü": 2, "z-oldest": 9, "new": 1}.items():
            file = self.root / (quote(key, safe="") + SUFFIX)
            file.write_bytes(bytes(1_000))
            os.utime(file, (time.time() - days * DAY_SECONDS,) * 2)
        start()
        self.wait(lambda: set(self.node.entries("blobs")) == self.stored(), "the list")
        self.use("used")
        if tells_times:
            self.set(size="high=3500;low=3500")
            self.wait(lambda: len(self.stored()) == 3, "the limit")
            self.assertEqual({"used", "middle/ü", "new"}, self.stored())
            self.assertNotIn("/blobs", self.doctor())
        else:
            self.wait(lambda: 'a "written" that cannot be read' in self.doctor(), lambda: f"the note in {self.doctor()}")
        done = run(leasehold(), "set", f"ttl={TTL_SECONDS}s", "window=1s", "--yes", "--cache", "blobs", "--api",
                   f"unix:{self.node.api_path}")
        self.assertEqual(0, done.returncode, done.stderr)
        for key in self.stored():
            self.use(key)
        self.wait(lambda: self.use("used") or self.stored() <= {"used"}, lambda: f"the expiry among {self.stored()}")
        self.assertEqual({"used"}, self.stored())
        self.wait(lambda: self.use("used") or re.match("0 .*server.sock; no event waits", self.doctor()), self.doctor)


class Examples:
    def start(self):
        self.serve([*self.command(), "--root", self.root, "--callback", self.socket, "--sidecar", self.node.api_path,
                    "--port", self.port])
        self.wait(lambda: "serving" in self.server.text(), "the start")

    def request(self, method, key, body=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=20)
        self.addCleanup(connection.close)
        connection.request(method, f"/{key}", body)
        answer = connection.getresponse()
        return answer.status, answer.read()

    def use(self, key):
        if key == "used":
            self.assertEqual(200, self.request("GET", key)[0])
            self.wait(lambda: self.node.entry("blobs", key)["idle"] < DAY_SECONDS, "the report of the hit")
        else:
            super().use(key)

    def test_idle_blobs_go_and_used_ones_stay(self):
        self.check(self.start)

    def test_it_serves_without_the_sidecar_and_keeps_its_calls_off_the_port(self):
        self.start()
        self.node.stop()
        self.assertEqual(201, self.request("PUT", "ab/cd", b"hello")[0])
        self.assertEqual((200, b"hello"), self.request("GET", "ab/cd"))
        self.assertEqual(404, self.request("GET", "blobs")[0])
        self.assertIn(self.request("POST", "evict", b'{"key":"ab/cd"}')[0], (405, 501))
        # Only the repeated report can tell of it now.
        self.root.rename(self.space / "away")
        self.node.start()
        self.wait(lambda: (self.node.entry("blobs", "ab/cd") or {}).get("size") == 5, "the report")
        self.wait(lambda: re.search("GET /blobs with the status 500 and the text .*blobs", self.doctor()), self.doctor)


class InPython(Examples, Site):
    def command(self):
        return [pypi.PYTHON, REPOSITORY / "Examples/callback-server"]


class InGo(Examples, Site):
    def command(self):
        return [page_handlers.built_with_go(self.space / "example", (REPOSITORY / "Examples/callback-server.go").read_text())]


class InNode(Examples, Site):
    def command(self):
        return ["node", REPOSITORY / "Examples/callback-server.js"]


class Frameworks(Site):
    def start(self, source, packages, *command):
        (self.space / "application.py").write_text(STORE + source)
        self.serve([pypi.PYTHON, "-m", *command, "application:app"], PYTHONPATH=str(pypi.installed(packages)),
                   ROOT=str(self.root), TZ="UTC")

    def on_gunicorn(self, source, package):
        self.start(source, [package, "gunicorn"], "gunicorn", "--bind", f"unix:{self.socket}")

    @only_in_soak
    def test_flask_on_gunicorn(self):
        self.check(lambda: self.on_gunicorn(FLASK, "flask"))

    @only_in_soak
    def test_fastapi_on_uvicorn(self):
        self.check(lambda: self.start(FASTAPI, ["fastapi", "uvicorn"], "uvicorn", "--uds", self.socket), tells_times=False)

    @only_in_soak
    def test_django_on_gunicorn(self):
        self.check(lambda: self.on_gunicorn(DJANGO, "django"), tells_times=False)

    @only_in_soak
    def test_a_single_worker_survives_a_long_list(self):
        self.on_gunicorn(LONG_LIST, "flask")
        self.wait(lambda: self.node.totals("blobs")["live"] == LONG_LIST_BLOBS, "the leases", 600)
        self.assertEqual(1, self.server.text().count("Booting worker"), self.server.text())
        self.assertNotIn("/blobs", self.doctor())


if __name__ == "__main__":
    unittest.main()
