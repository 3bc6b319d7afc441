"""Starts and accesses real programs: a TLS `leasehold node`, etcd as the control, nginx, etcdctl, and their sockets.

Nothing here sleeps for a fixed time: every wait polls a condition and names it when it fails. Every process ends with this one
(PR_SET_PDEATHSIG), every folder is temporary, and every port is unused.
"""

import collections
import contextlib
import functools
import http.client
import itertools
import json
import os
import random
import re
import select
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

import kept_logs
import patience
from gateway_client import GatewayClient
from kept_logs import tail
from live_paths import live_files
from patience import patient
from processes import STOP_SECONDS  # noqa: F401 (for others)
from processes import Crashed, Process, Service, check_ends, kill_all_in, run_to_end

REPOSITORY = Path(__file__).resolve().parents[2]
# Where Config/install-packages unpacks etcd, nginx and the other servers.
SERVERS = REPOSITORY / ".build-servers"


def prefer_servers(folder):
    os.environ["PATH"] = f"{folder}/usr/bin:{folder}/usr/sbin:{os.environ['PATH']}"


prefer_servers(SERVERS)
# An ordinary user's PATH lacks these.
os.environ["PATH"] += ":/usr/sbin:/sbin"


PATIENCE = patience.factor()
SOAK = "SOAK" in os.environ
only_in_soak = unittest.skipUnless(SOAK, "only with --soak")
needs_optimized_program = unittest.skipIf("TEST_UNOPTIMIZED" in os.environ, "it needs the optimized program: Tests/run --all")


def leasehold():
    """The executable under test: $LEASEHOLD, or the release build of this repository."""
    return os.environ.setdefault("LEASEHOLD", str((REPOSITORY / ".build" / "release").resolve() / "leasehold"))


# Ports below the range that the system uses for outgoing connections, which could take a port while its server restarts.
# Excludes the ports that are stored in the data of the released cluster.
RELEASED_PORTS = range(26_800, 26_820)
_PORTS = [port for port in range(10_000, 32_000) if port not in RELEASED_PORTS]
# Each claim holds the UDP port with the same number, which no server here uses. So all processes that run tests know that the
# port is taken, even while no server listens on it.
_claims = collections.deque()
_MOST_CLAIMS = 400


@functools.cache
def _shuffled_ports():
    """Drawn when the first port is needed: the processes of the test classes are forks of one that never needs any."""
    return itertools.cycle(random.sample(_PORTS, len(_PORTS)))


def free_port():
    """A port of this machine that any program can bind, and that no test will be given again for a long time."""
    for port in itertools.islice(_shuffled_ports(), len(_PORTS)):
        claim = socket.socket(type=socket.SOCK_DGRAM)
        # Without SO_REUSEADDR, the probe also fails where an earlier server has left a connection in TIME_WAIT.
        with socket.socket() as probe:
            try:
                claim.bind(("127.0.0.1", port))
                probe.bind(("127.0.0.1", port))
            except OSError:
                claim.close()
                continue
        _claims.append(claim)
        if len(_claims) > _MOST_CLAIMS:
            _claims.popleft().close()
        return port
    raise AssertionError("no port is free")


def listens(port):
    """Whether a server of this machine accepts connections there."""
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 1):
        return True
    return False


def wait_until(condition, what, seconds=20.0, interval=None, log=None):
    """Polls until `condition()` is true and returns its value. On a timeout, the error is "… did not happen" with `what`, or
    with its result if it is a function, followed by the end of `log`. Without an `interval` the pause is as long as the check
    takes, because a check may start a process, and at least a tenth of the time waited so far."""
    seconds = patient(seconds)
    start = time.monotonic()
    end = start + seconds
    while True:
        # Taken before the check, because this process itself may be suspended for long.
        begun = time.monotonic()
        value = condition()
        if value:
            return value
        if begun > end:
            last_words = f"; the end of its log:\n{tail(log)}" if log else ""
            raise AssertionError(f"{what() if callable(what) else what} did not happen within {seconds:g} s{last_words}")
        now = time.monotonic()
        time.sleep(min(max(now - begun, (now - start) / 10, 0.02), 0.25) if interval is None else interval)


# nohup, and shells for background commands, set signals to be ignored. Children would inherit that, but tests use these signals.
# These programs exec the next one. No Python runs between fork and exec, because that can hang in a process with threads.
_OFFSPRING = ["env", "--default-signal", "setpriv", "--pdeathsig", "KILL"]


def spawn(arguments, log, limits=None, env=None, **options):
    """Starts a background process whose output goes to the file `log` and which cannot outlive this process once its program
    runs. `limits`: names as in `prlimit`."""
    beginning = [*_OFFSPRING]
    if limits:
        beginning += ["prlimit", *(f"--{name}={value}:{value}" for name, value in limits.items())]
    environment = dict(os.environ if env is None else env)
    preload = environment.pop("LD_PRELOAD", None)
    if preload:
        beginning += ["env", f"LD_PRELOAD={preload}"]
    kept_logs.add(Path(log))
    with open(log, "ab") as output:
        return Process(
            [*beginning, *(str(argument) for argument in arguments)], log, stdin=options.pop("stdin", subprocess.DEVNULL),
            stdout=options.pop("stdout", output), stderr=output, env=environment, **options)


def run(*arguments, input=None, timeout=30, environment=None):
    """Runs a command to its end. Returns stdout and stderr as text; bytes that are not valid text are escaped."""
    return run_to_end(
        [str(argument) for argument in arguments], input=input, capture_output=True, text=True,
        errors="backslashreplace", timeout=patient(timeout), env={**os.environ, **(environment or {})})


# The message, and the beginning of the backtrace.
FAILED_CHECK = re.compile(
    rb"(?m)^(\S+[.]swift:\d+: (Assertion failed|Precondition failed|Fatal error)|Simultaneous accesses"
    rb"|[*]{3} Signal \d+: Backtracing).*(\n.*){0,40}")


class Workspace:
    """A temporary folder and the processes in it. Paths are short, because a Unix socket's path is limited to 107 bytes."""

    def __init__(self):
        self.path = Path(tempfile.mkdtemp(prefix="lh-"))
        self._exits = contextlib.ExitStack()
        self._exits.callback(shutil.rmtree, self.path, ignore_errors=True)
        kept_logs.open_workspace(self.path)
        self._exits.callback(kept_logs.close_workspace, self.path)
        self._exits.callback(self._report_crashes)
        self._exits.callback(kill_all_in, self.path)

    def _report_crashes(self):
        check_ends()
        # Only a log tells of a crash in a child of a process, or in one that was killed while it wrote its backtrace.
        for log in kept_logs.logs_in(self.path):
            if found := FAILED_CHECK.search(log.read_bytes()):
                raise Crashed(f"{log.name}: {found[0].decode(errors='replace')}")

    def __str__(self):
        return str(self.path)

    def __truediv__(self, name):
        return self.path / name

    def own(self, thing):
        """Stops `thing` (anything with a `stop` method) when the workspace ends, in reverse order."""
        self._exits.callback(thing.stop)
        return thing

    def close(self):
        self._exits.close()


class Authority:
    """The files in the folder of a certificate authority."""

    def __init__(self, folder):
        self.folder = Path(folder)

    @property
    def authority(self):
        return self.folder / "ca.crt"

    def certificate(self, name):
        return self.folder / f"{name}.crt"

    def key(self, name):
        return self.folder / f"{name}.key"


class PKI(Authority):
    """A private CA created by `leasehold pki`, with a certificate for the node and one for an operator."""

    # One that was created before the processes of the test classes were forked. Each takes a copy instead of its first own one;
    # further ones are strangers to it.
    spare = None

    def __init__(self, folder, prefix=()):
        """`prefix`: a command that runs the `leasehold pki` command."""
        super().__init__(folder)
        self.prefix = prefix
        self._contexts = {}
        if PKI.spare and not prefix:
            spare, PKI.spare = PKI.spare, None
            shutil.copytree(spare, self.folder)
            return
        self.make("init")
        self.make("issue", "--name", "node", "--server", "--client", "--host", "127.0.0.1", "--host", "localhost")
        self.make("issue", "--name", "operator", "--client")

    def make(self, *arguments):
        result = run(*self.prefix, leasehold(), "pki", arguments[0], "--dir", self.folder, *arguments[1:])
        if result.returncode != 0:
            raise AssertionError(f"leasehold pki {' '.join(map(str, arguments))}: {result.stderr}")

    def client_context(self, name="operator"):
        """Creates a new context only when the files have changed: reading them takes longer than a request."""
        files = [self.authority, *([self.certificate(name), self.key(name)] if name else [])]
        version = [path.stat().st_mtime_ns for path in files]
        if name not in self._contexts or self._contexts[name][0] != version:
            context = ssl.create_default_context(cafile=str(self.authority))
            if name:
                context.load_cert_chain(*files[1:])
            self._contexts[name] = version, context
        return self._contexts[name][1]


# A login must finish within the first time, a request within the second one. etcdctl's defaults are two and five seconds.
ETCDCTL_PATIENCE = [f"--dial-timeout={patient(10):.0f}s", f"--command-timeout={patient(10):.0f}s"]


class Server(Service):
    """The common parts of a Leasehold node and an etcd member: one TLS client port, configured with etcd's flags."""

    program = "?"

    def __init__(self, space, pki, name="default", tls=True):
        self.space, self.pki, self.name, self.tls = space, pki, name, tls
        self.port = free_port()
        self.data = space / f"{self.program}-{name}"
        self.log = space / f"{self.program}-{name}.log"
        self.process = None
        self.prefix = []          # a command that execs the server
        self.environment = {}     # in addition to this process's own
        self.limits = {}          # as for `spawn`

    @property
    def endpoint(self):
        return f"{'https' if self.tls else 'http'}://127.0.0.1:{self.port}"

    def client_flags(self):
        flags = [
            "--name", self.name, "--data-dir", self.data, "--listen-client-urls", self.endpoint,
            "--advertise-client-urls", self.endpoint]
        if self.tls:
            flags += [
                "--cert-file", self.pki.certificate("node"), "--key-file", self.pki.key("node"), "--client-cert-auth",
                "--trusted-ca-file", self.pki.authority]
        return flags

    def command(self):
        raise NotImplementedError

    def spawn(self):
        """Starts the process without waiting until it is ready."""
        self.process = spawn(
            [*self.prefix, *self.command()], self.log, limits=self.limits, env={**os.environ, **self.environment})
        return self

    def start(self, seconds=30):
        self.spawn()
        self.wait_ready(seconds)
        return self

    def wait_ready(self, seconds=30):
        wait_until(self.is_healthy, f"{self.program}'s health", seconds, log=self.log)

    def is_healthy(self):
        if self.process.poll() is not None:
            raise AssertionError(f"{self.program} ended with {self.process.returncode}:\n{tail(self.log)}")
        try:
            status, body = self.get("/health", timeout=2)
            return status == 200 and json.loads(body)["health"] == "true"
        except (OSError, http.client.HTTPException, ValueError):
            return False

    def get(self, path, timeout=patient(10)):
        """Sends a GET request to the client port. Returns status and body."""
        if self.tls:
            connection = http.client.HTTPSConnection(
                "127.0.0.1", self.port, timeout=timeout, context=self.pki.client_context())
        else:
            connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout)
        with contextlib.closing(connection):
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()

    def metrics(self):
        return parse_metrics(self.get("/metrics")[1])

    def status(self):
        """The data that `etcdctl endpoint status` shows; None when the member does not answer."""
        try:
            code, answer = GatewayClient(self, patient(10)).post("/v3/maintenance/status", {})
        except (OSError, http.client.HTTPException, ValueError):
            return None
        return with_numbers(answer) if code == 200 else None

    def etcdctl_flags(self, user="operator"):
        flags = ["--endpoints", self.endpoint]
        if self.tls:
            flags += ["--cacert", self.pki.authority]
            if user:
                flags += ["--cert", self.pki.certificate(user), "--key", self.pki.key(user)]
        return flags

    def etcdctl(self, *arguments, input=None, timeout=60, user="operator"):
        return run(
            "etcdctl", *ETCDCTL_PATIENCE, *self.etcdctl_flags(user), *arguments, input=input, timeout=timeout,
            environment={"ETCDCTL_API": "3"})


def with_numbers(answer):
    """Converts the gateway's 64-bit numbers, which are JSON strings, to integers."""
    if isinstance(answer, dict):
        return {name: with_numbers(value) for name, value in answer.items()}
    return int(answer) if isinstance(answer, str) and answer.isdigit() else answer


class Etcd(Server):
    """The control: etcd 3.4.23 of Debian 12."""

    program = "etcd"

    def __init__(self, space, pki, name="default", tls=True, extra=()):
        if not shutil.which("etcd"):
            raise unittest.SkipTest(
                "etcd is missing: Config/install-packages unpacks it if this system can verify Debian 12's package")
        super().__init__(space, pki, name, tls)
        self.extra = list(extra)

    def command(self):
        peer = f"http://127.0.0.1:{free_port()}"
        return [
            "etcd", *self.client_flags(), "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
            "--initial-cluster", f"{self.name}={peer}", "--log-level", "error", *self.extra]


class SidecarPorts:
    """A sidecar's API and event socket: `api_path` and `events_path`."""

    def serves(self):
        try:
            with contextlib.closing(self.api(timeout=2)) as api:
                return api.call("GET", "/health")[0] == 200 and self.events_path.exists()
        except (OSError, http.client.HTTPException):
            return False

    def api(self, timeout=patient(60)):
        return UnixHTTP(self.api_path, timeout)

    def call(self, method, path, body=None):
        """Sends one request to the sidecar's API. Returns status and parsed answer."""
        with contextlib.closing(self.api()) as api:
            return api.call(method, path, body)

    def entry(self, cache, key):
        """The entry as shown by the API; None when it does not exist."""
        status, answer = self.call("GET", f"/v1/caches/{cache}/entries/{key}")
        if status == 404:
            return None
        if status != 200:
            raise AssertionError(f"{status} {answer}")
        return answer

    def entries(self, cache, state=None):
        """All entries of a cache by key."""
        found, after = {}, None
        with contextlib.closing(self.api()) as api:
            while True:
                path = f"/v1/caches/{cache}/entries?limit=1000"
                path += f"&state={state}" if state else ""
                path += f"&after={after}" if after else ""
                status, page = api.call("GET", path)
                if status != 200:
                    raise AssertionError(f"{status} {page}")
                found.update((entry["key"], entry) for entry in page["entries"])
                after = page.get("next")
                if after is None:
                    return found

    def totals(self, cache):
        return self.call("GET", f"/v1/caches/{cache}")[1]["entries"]

    def sidecar_metrics(self):
        with contextlib.closing(self.api()) as api:
            return parse_metrics(api.text("GET", "/metrics"))

    def subscribe(self, name, **options):
        lines = LineClient(self.events_path)
        lines.send({"op": "sub", "name": name, **options})
        return lines


READY = "ready to serve client requests"


class Node(Server, SidecarPorts):
    """A `leasehold node`, with the sidecar when `caches` are given ("NAME:ttl=10s,…")."""

    program = "node"

    def __init__(self, space, pki, name="n0", tls=True, caches=(), extra=()):
        super().__init__(space, pki, name, tls)
        self.caches = list(caches)
        self.extra = list(extra)
        self.api_path = space / f"{name}-api.sock"
        self.events_path = space / f"{name}-events.sock"
        self.hits_path = space / f"{name}-hits.sock"
        self._log_start = 0

    def spawn(self):
        self._log_start = self.log.stat().st_size if self.log.exists() else 0
        return super().spawn()

    def command(self):
        command = [leasehold(), "node", *self.client_flags(), *self.extra]
        if self.caches:
            command += ["--sidecar-api", f"unix:{self.api_path}", "--sidecar-events", self.events_path]
            for cache in self.caches:
                command += ["--cache", cache]
        return command

    def is_healthy(self):
        return super().is_healthy() and (not self.caches or self.serves()) and self.is_ready()

    def is_ready(self):
        """Whether all its ports are open. This is read from its log, because the client port opens first."""
        flags = self.process.args
        if "--log-level" in flags and flags[flags.index("--log-level") + 1] == "error" or any(
                str(flag).startswith("--log-outputs") for flag in self.extra):
            return True
        return READY in self.current_log()

    def current_log(self):
        """What the latest process has logged."""
        with open(self.log, errors="replace") as log:
            log.seek(self._log_start)
            return log.read()

    def log_bytes(self):
        """Bytes in use in the log's segments. Segments are filled with zeros in advance, so this counts up to the last byte that
        is not 0."""
        return sum(used_bytes(path) for path in (self.data / "member" / "wal").iterdir() if path.is_file())


class Sidecar(Service, SidecarPorts):
    """`leasehold sidecar` connected to these endpoints of a cluster."""

    def __init__(self, space, pki, endpoints, name="s0", caches=(), extra=()):
        self.space, self.pki, self.endpoints, self.name = space, pki, list(endpoints), name
        self.caches, self.extra = list(caches), list(extra)
        self.log = space / f"sidecar-{name}.log"
        self.api_path = space / f"{name}-api.sock"
        self.events_path = space / f"{name}-events.sock"
        self.environment = {}
        self.prefix = []
        self.process = None

    def command(self):
        command = [
            *self.prefix, leasehold(), "sidecar", "--name", self.name, "--data-dir", self.space / f"sidecar-{self.name}",
            "--endpoints", ",".join(self.endpoints), "--sidecar-api", f"unix:{self.api_path}", "--sidecar-events",
            self.events_path, *self.extra]
        if self.pki:
            command += [
                "--cacert", self.pki.authority, "--cert", self.pki.certificate("operator"), "--key",
                self.pki.key("operator")]
        for cache in self.caches:
            command += ["--cache", cache]
        return command

    def spawn(self):
        self.events_path.unlink(missing_ok=True)
        self.process = spawn(self.command(), self.log, env={**os.environ, **self.environment})
        return self

    def start(self, seconds=30):
        self.spawn()
        wait_until(self.is_healthy, "the sidecar's health", seconds, log=self.log)
        return self

    def is_healthy(self):
        if self.process.poll() is not None:
            raise AssertionError(f"the sidecar ended with {self.process.returncode}:\n{tail(self.log)}")
        return self.serves()


def used_bytes(path, block=1 << 20):
    with open(path, "rb") as file:
        end = file.seek(0, os.SEEK_END)
        while end > 0:
            start = max(0, end - block)
            file.seek(start)
            content = file.read(end - start).rstrip(b"\0")
            if content:
                return start + len(content)
            end = start
    return 0


def parse_metrics(text):
    """Parses Prometheus' text format to {"name{labels}": value}."""
    values = {}
    for line in text.splitlines():
        if line and not line.startswith("#"):
            name, value = line.rsplit(" ", 1)
            values[name] = float(value)
    return values


def total(metrics, name, **labels):
    """The sum of a metric over all samples with these labels."""
    wanted = [f'{label}="{value}"' for label, value in labels.items()]
    return sum(
        value for sample, value in metrics.items()
        if sample.split("{")[0] == name and all(label in sample for label in wanted))


class UnixHTTP(http.client.HTTPConnection):
    """HTTP/1.1 over a Unix socket, kept alive between calls."""

    def __init__(self, path, timeout=patient(15)):
        super().__init__("sidecar", timeout=timeout)
        self._path = str(path)

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self._path)

    def call(self, method, path, body=None):
        """Returns status and parsed JSON (None for an empty answer). A `body` other than text or bytes is sent as JSON."""
        if body is not None and not isinstance(body, (str, bytes)):
            body = json.dumps(body)
        self.request(method, path, body=body.encode() if isinstance(body, str) else body)
        answer = self.getresponse()
        content = answer.read()
        self.content_type = answer.headers.get_content_type()
        return answer.status, json.loads(content) if content else None

    def text(self, method, path):
        self.request(method, path)
        return self.getresponse().read().decode()


class LineClient:
    """A client of the event socket: sends lines, reads JSON lines, and keeps those that no test has read yet."""

    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(str(path))
        self._buffer = b""
        self.lines = []
        self.is_closed = False

    def send(self, line):
        """Sends text unchanged, and any other value as JSON."""
        text = line if isinstance(line, (str, bytes)) else json.dumps(line)
        self.socket.sendall((text.encode() if isinstance(text, str) else text) + b"\n")

    def receive(self, seconds=0.0):
        """Reads the data that arrives within `seconds`, with at least one read. Returns whether there was any."""
        if self.is_closed or not select.select([self.socket], [], [], seconds)[0]:
            return False
        try:
            data = self.socket.recv(1 << 20)
        except ConnectionResetError:
            data = b""
        if not data:
            self.is_closed = True
            return False
        *complete, self._buffer = (self._buffer + data).split(b"\n")
        self.lines += [json.loads(line) for line in complete if line]
        return True

    def expect(self, kind, seconds=60.0, **fields):
        """Returns the first line of this kind with these fields; earlier lines are kept. Also searches in batches."""
        seconds = patient(seconds)
        end = time.monotonic() + seconds
        while True:
            for index, line in enumerate(self.lines):
                if line["t"] == kind and all(line.get(name) == value for name, value in fields.items()):
                    return self.lines.pop(index)
            remaining = end - time.monotonic()
            if not self.receive(max(remaining, 0)) and (remaining <= 0 or self.is_closed):
                what = "closed" if self.is_closed else f"{seconds:g} s passed"
                raise AssertionError(f"no {kind} {fields or ''} came ({what}); there are {self.lines[-5:]}")

    def events(self):
        """The evict events among the received lines, including those in batches. The lines are kept."""
        found = []
        for line in self.lines:
            if line["t"] == "evict":
                found += line.get("items", [line])
        return found

    def stop(self):
        self.socket.close()

    close = stop


# Not longer: some programs end only when they are killed.
BACKGROUND_STOP_SECONDS = 5 * PATIENCE


class Background:
    """A process of another program, which is stopped with the workspace."""

    def __init__(self, space, name, arguments, **options):
        self.log = space / f"{name}.log"
        self.name = name
        self.process = spawn(arguments, self.log, **options)

    def text(self):
        return self.log.read_text(errors="replace")

    def signal(self, number):
        self.process.send_signal(number)

    def stop(self):
        self.process.stop_within(BACKGROUND_STOP_SECONDS)
        for stream in (self.process.stdin, self.process.stdout):
            if stream:
                stream.close()


class Nginx(Background):
    """Stock nginx as a WebDAV build cache under `/cache/…`; each request is logged as configured by `access_log`."""

    def __init__(self, space, access_log):
        self.port = free_port()
        self.blobs = space / "blobs"
        (self.blobs / "cache").mkdir(parents=True)
        folder = space / "nginx"
        folder.mkdir()
        user = "user root;" if os.geteuid() == 0 else ""
        temporary = " ".join(
            f"{kind}_temp_path {folder}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (folder / "nginx.conf").write_text(f"""
daemon off; pid {folder}/pid; error_log {folder}/error.log warn; worker_processes 1; {user}
events {{ }}
http {{
  access_log off; {temporary}
  {self.configuration(access_log)}
}}
""")
        super().__init__(space, "nginx", ["nginx", "-e", folder / "error.log", "-c", folder / "nginx.conf"])
        space.own(self)
        wait_until(self._answers, "nginx's first answer", 10)

    def configuration(self, access_log):
        """What is within `http`."""
        return f"""
  log_format leasehold '$request_method $status $content_length $uri';
  server {{
    listen 127.0.0.1:{self.port};
    location /cache/ {{
      root {self.blobs}; dav_methods PUT DELETE; create_full_put_path on; client_max_body_size 100m;
      access_log {access_log} leasehold;
    }}
  }}"""

    def _answers(self):
        if self.process.poll() is not None:
            raise AssertionError(f"nginx ended with {self.process.returncode}:\n{self.text()}")
        return listens(self.port)

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}/cache"

    def files(self):
        return live_files(self.blobs / "cache")


def one_line(text):
    """The single line of an error message; more or fewer lines are an error."""
    lines = [line for line in text.splitlines() if line.strip()]
    if len(lines) != 1:
        raise AssertionError(f"one line was expected, not {len(lines)}: {text!r}")
    return lines[0]


def masked(text, *patterns):
    for pattern, replacement in patterns:
        text = re.sub(pattern, replacement, text)
    return text


if __name__ == "__main__":
    sys.exit("this is a library; run Tests/run, or: python3 -m unittest in this folder")
