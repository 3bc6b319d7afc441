"""A container engine of the test's own, kept clean by `leasehold watch`, which runs in the engine's namespaces."""

import contextlib
import http.client
import http.server
import json
import os
import socketserver
import subprocess
import threading
import time

from container_engines import Docker
from folder_site import POLICY, Pace, Watch
from harness import UnixHTTP, Workspace, leasehold, patient, tail, wait_until
from processes import run_to_end
from steady_use import PacedCase
from verdict import note_repeat

TTL = 5
MEGABYTE = 1 << 20


def environment(space):
    """No variable may lead to an engine of the machine."""
    own = ("LEASEHOLD_", "DOCKER_", "CONTAINER_", "XDG_")
    return {name: value for name, value in os.environ.items() if not name.startswith(own)} | {
        "HOME": str(space / "home"), "XDG_STATE_HOME": str(space / "state")}


class EngineWatch(Watch):
    def has_begun(self):
        return "watching unix://" in self.text()


class StandIn(socketserver.ThreadingUnixStreamServer):
    """A socket on which `answer(method, path)` gives (status, body), or bytes to send as they are. With None it stays silent."""

    daemon_threads = True

    def __init__(self, path, answer):
        self.address, self.requests, self.ended = f"unix://{path}", [], threading.Event()
        server = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def handle_any(self):
                server.requests.append((self.command, self.path))
                with contextlib.suppress(OSError):
                    self.send(answer(self.command, self.path))

            def send(self, result):
                if isinstance(result, bytes):
                    self.wfile.write(result)
                elif result:
                    self.wfile.write(f"HTTP/1.0 {result[0]} -\r\n\r\n".encode())
                    body = result[1]
                    for part in [json.dumps(body).encode()] if isinstance(body, (dict, list)) else body:
                        self.wfile.write(part)
                else:
                    server.ended.wait()

            do_GET = do_POST = do_DELETE = handle_any

        super().__init__(str(path), Handler)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def silence(self):
        """A body without an end."""
        yield b""
        self.ended.wait()

    def changes(self):
        return [request for request in self.requests if request[0] != "GET"]

    def stop(self):
        self.ended.set()
        self.shutdown()
        self.server_close()


def relayed(engine, method, path):
    """The engine's answer, for a `StandIn`."""
    connection = UnixHTTP(engine.socket, patient(300))
    connection.request(method, path)
    answer = connection.getresponse()

    def body():
        with contextlib.closing(connection), contextlib.suppress(http.client.IncompleteRead):
            yield from iter(answer.read1, b"")

    return answer.status, body()


class EngineSite(PacedCase):
    """`engine` runs, and `server` is the latest watch."""

    kind = Docker
    megabytes = 256
    file_system = "tmpfs"

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.engine = self.kind(self.space, self.megabytes, self.file_system).start()
        self.server, self.cache = None, self.kind.name

    def watcher(self, *flags, address=None, ttl=f"{TTL}s", **settings):
        policy = [f"--set={name.replace('_', '-')}={value}" for name, value in (POLICY | settings).items()]
        self.server = self.space.own(EngineWatch(
            self.space / "watch.log", ["--engine", address or self.kind.name, "--ttl", ttl, *policy, *flags],
            self.space / "state/leasehold" / self.cache, environment(self.space), self.engine.beside))
        return self.server

    def watch(self, *flags, **options):
        return self.watcher("--yes", *flags, **options).start()

    def command(self, *arguments, check=True):
        done = run_to_end(
            [str(word) for word in [*self.engine.beside, leasehold(), *arguments]], env=environment(self.space), text=True,
            stdin=subprocess.DEVNULL, capture_output=True, timeout=patient(60))
        if check:
            self.assertEqual(0, done.returncode, f"{arguments}:\n{done.stdout}{done.stderr}")
        return done.stdout + done.stderr

    def keys(self):
        return set(self.server.entries(self.cache))

    def wait(self, condition, what, seconds=40):
        return wait_until(condition, what, seconds, interval=0.2, log=self.server.log)

    def wait_for_doctor(self, *words):
        self.wait(lambda: all(word in self.command("doctor", check=False) for word in words),
                  lambda: f"{words} in {self.command('doctor', check=False)}")

    def build(self, *arguments, buildkit):
        """The classic builder fails if any sibling of a step is removed while it reads them, whoever removes it."""
        try:
            return self.engine.build(*arguments, buildkit=buildkit)
        except AssertionError as failure:
            if buildkit or "unable to find image" not in str(failure):
                raise
            note_repeat(failure)
        return self.engine.build(*arguments, buildkit=buildkit)

    def wait_gone(self, *names):
        self.wait(lambda: not self.engine.names() & set(names), lambda: f"the removal of {self.engine.names() & set(names)}")

    @contextlib.contextmanager
    def using(self, use):
        """Calls `use` again and again in the background. If the machine is too busy for that, a failure proves nothing."""
        self.pace = Pace(TTL - 2)
        ended, failures = threading.Event(), []

        def work():
            while not ended.wait(0.3):
                with self.pace.round():
                    try:
                        use()
                    except AssertionError as failure:
                        return failures.append(failure)

        worker = threading.Thread(target=work)
        worker.start()
        try:
            yield
        finally:
            ended.set()
            worker.join()
            self.pace.look_for_stall()
        self.assertEqual([], failures, tail(self.server.log))

    def outlive(self, staying, until):
        """Waits until the condition holds, and for longer than a TTL. These images must stay."""
        end = time.monotonic() + TTL + 2

        def has_ended():
            self.assertLessEqual(set(staying), self.engine.names(), tail(self.server.log))
            return time.monotonic() > end and until()

        self.wait(has_ended, lambda: f"the end of what is unused, among {self.engine.names()}", 60)
