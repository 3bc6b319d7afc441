"""A cluster from `leasehold cluster init`, and machines that are attached to it."""

import contextlib
import http.client
import json
import os
import re
import shlex
import threading
import time

from harness import Authority, Background, LineClient, UnixHTTP, free_port, leasehold, run, wait_until
from privileges import has_namespaces

MEMBERS = ["m1", "m2", "m3"]
CURL_TIMEOUT = 28


def line_of(message):
    """A pattern for the log lines with this message and any fields."""
    return rf"(?m)leasehold: {message}(?: [\w-]+=.*)?$"


def checked(*arguments):
    done = run(*arguments, timeout=60)
    if done.returncode != 0:
        raise AssertionError(f"{' '.join(map(str, arguments))} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


class Loopback:
    """Each machine has an address of its own on the loopback interface."""

    def __init__(self):
        self._numbers = {}
        # By machine, a command that execs its programs.
        self.prefixes = {}

    def address(self, machine):
        return f"127.0.0.{self._numbers.setdefault(machine, len(self._numbers) + 2)}"

    def on(self, machine):
        return self.prefixes.get(machine, [])


class Namespaces:
    """Each machine is a network namespace, and a further one routes between them."""

    def __init__(self, space):
        self._space, self._machines = space, {}
        self._router = self._namespace("router")
        checked(*self._router, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")

    @staticmethod
    def is_possible():
        probe = "ip link add probe type veth && ip rule add blackhole from 198.18.0.1"
        return has_namespaces() and run("unshare", "--net", "sh", "-c", probe).returncode == 0

    def _namespace(self, name):
        holder = self._space.own(Background(self._space, f"holder-{name}", ["unshare", "--net", "sleep", "infinity"]))
        path = f"/proc/{holder.process.pid}/ns/net"
        wait_until(lambda: os.readlink(path) != os.readlink("/proc/self/ns/net"), "a network namespace")
        return ["nsenter", f"--net={path}"]

    def _machine(self, name):
        if name not in self._machines:
            self.connect(name, self._namespace(name)[1].split("/")[2])
        return self._machines[name]

    def connect(self, name, process):
        """Makes a machine of the network namespace that this process is in."""
        number = len(self._machines) + 1
        inside = ["nsenter", f"--net=/proc/{process}/ns/net"]
        checked(*self._router, "sh", "-ec", f"""
            ip link add to{number} type veth peer name eth netns {process}
            ip address add 198.18.{number}.1/30 dev to{number}
            ip link set to{number} up""")
        checked(*inside, "sh", "-ec", f"""
            ip address add 198.18.{number}.2/30 dev eth
            ip link set eth up
            ip link set lo up
            ip route add default via 198.18.{number}.1""")
        self._machines[name] = (f"198.18.{number}.2", inside)

    def address(self, machine):
        return self._machine(machine)[0]

    def on(self, machine):
        """The beginning of a command that runs there."""
        return self._machine(machine)[1]

    def slow_down(self, machine, kilobits):
        """Limits the machine's link in both directions. Returns whether the kernel can do that."""
        limit = ["root", "tbf", "rate", f"{kilobits}kbit", "burst", "16kb", "latency", "400ms"]
        ends = [(self.on(machine), "eth"), (self._router, f"to{self.address(machine).split('.')[2]}")]
        return all(run(*place, "tc", "qdisc", "add", "dev", device, *limit).returncode == 0 for place, device in ends)

    @contextlib.contextmanager
    def cut(self, machine, others):
        """Packets between the machine and the others disappear without an answer."""
        pairs = [(self.address(machine), self.address(other)) for other in others]
        rules = [f"blackhole from {one} to {two}; ip rule $0 blackhole from {two} to {one}" for one, two in pairs]
        script = "; ".join(f"ip rule $0 {rule}" for rule in rules)
        checked(*self._router, "sh", "-ec", script, "add")
        try:
            yield
        finally:
            checked(*self._router, "sh", "-ec", script, "delete")


class Fleet:
    """`program` runs `cluster init`. A machine's folder stays in the cluster's folder, and so needs no copying."""

    def __init__(self, space, caches, network=None, program=None):
        self.space, self.network, self.folder = space, network or Loopback(), space / "cluster"
        self.authority = Authority(self.folder / "authority")
        self.ports = [free_port() for _ in range(3)]
        self.processes, self._starts = {}, 0
        hosts = [self.network.address(name) for name in MEMBERS]
        checked(program or leasehold(), "cluster", "init", "--dir", self.folder, *hosts, *(f"--cache={cache}" for cache in caches),
                "--ports", ",".join(map(str, self.ports)))

    def cluster(self, *arguments):
        """Runs `leasehold cluster …` on the operator's machine."""
        return checked(*self.network.on("operator"), leasehold(), "cluster", *arguments, "--dir", self.folder)

    def typed(self, command):
        """Runs a line of the manual on the operator's machine, beside the cluster's folder."""
        script = f'leasehold() {{ {shlex.quote(os.path.abspath(leasehold()))} "$@"; }}\n{command}'
        return checked(*self.network.on("operator"), "env", f"--chdir={self.space.path}", "sh", "-c", script)

    def spawn(self, name, program=None):
        is_member = (self.folder / name / "leasehold.yaml").exists()
        command, file = ("node", "leasehold.yaml") if is_member else ("sidecar", "sidecar.yaml")
        self._starts += 1
        self.processes[name] = self.space.own(Background(self.space, f"{name}-{self._starts}", [
            *self.network.on(name), program or leasehold(), command, "--config-file", self.folder / name / file]))
        return self.processes[name]

    def start(self, *names, program=None):
        for process in [self.spawn(name, program) for name in names]:
            wait_until(lambda process=process: re.search(line_of("ready") + "|ready to serve client", process.text()),
                       f"the start of {process.name}", 60, log=process.log)

    def attach(self, name, *flags):
        self.cluster("attach", name, *flags)
        self.start(name)

    def kill(self, name):
        self.processes[name].process.kill()
        self.processes[name].process.wait()

    def member_of(self, sidecar):
        """The member to which the sidecar has attached last."""
        lines = re.findall(line_of("attached"), self.processes[sidecar].text())
        return re.search(r"member=(\w+)", lines[-1])[1]

    def events(self, name):
        return self.folder / name / "events.sock"

    def subscribe(self, name, line):
        """Returns the connection and its `hello`."""
        lines = self.space.own(LineClient(self.events(name)))
        lines.send(line)
        return lines, lines.expect("hello")

    def api(self, sidecar):
        return contextlib.closing(UnixHTTP(self.folder / sidecar / "api.sock"))

    def call(self, sidecar, method, path, body=None):
        """Returns status and JSON from an attached sidecar's socket; (None, None) if it does not answer."""
        with self.api(sidecar) as api:
            try:
                return api.call(method, path, body)
            except (OSError, http.client.HTTPException):
                return None, None

    def tls(self, holder="client"):
        folder = self.folder / holder
        return ["--cacert", folder / "ca.crt", "--cert", folder / "client.crt", "--key", folder / "client.key"]

    def url(self, member, port=2):
        """`port`: 0 for etcd's clients, 2 for the sidecar's API."""
        return f"https://{self.network.address(member)}:{self.ports[port]}"

    def curl(self, member, method, path, body=None, holder="client", port=2, headers=()):
        """Returns status and text from a member; status 0 if it does not answer."""
        done = run(*self.network.on("operator"), "curl", "-s", "-w", "\n%{http_code}", "-X", method, *self.tls(holder),
                   *(() if body is None else ("--data-binary", body)), *headers, self.url(member, port) + path)
        text, _, status = done.stdout.rpartition("\n")
        return int(status), text

    def doctor(self, sidecar):
        return run(leasehold(), "doctor", "--api", f"unix:{self.folder / sidecar / 'api.sock'}").stdout


class Repeater(threading.Thread):
    """Calls `step` again and again until it is stopped. `longest_pause` shows whether this process has stood still."""

    def __init__(self, space, step, seconds):
        super().__init__(daemon=True)
        self._step, self._seconds, self._ends = step, seconds, threading.Event()
        self.longest_pause, self.failure = 0.0, None
        space.own(self).start()

    def run(self):
        try:
            while True:
                self._step()
                begun = time.monotonic()
                if self._ends.wait(self._seconds):
                    return
                self.longest_pause = max(self.longest_pause, time.monotonic() - begun - self._seconds)
        except Exception as failure:  # `finish` raises it in the test's thread.
            self.failure = failure

    def stop(self):
        self._ends.set()
        self.join()

    def finish(self):
        self.stop()
        if self.failure:
            raise self.failure


class Subscriber(Repeater):
    """Acknowledges every event, and connects again whenever its connection ends."""

    def __init__(self, space, path, line):
        self._path, self._line, self._lines = path, line, None
        self.events, self.connections = [], 0
        super().__init__(space, self._serve, 0.01)

    def _serve(self):
        try:
            if not self._lines or self._lines.is_closed:
                self._close()
                self._lines = LineClient(self._path)
                self._lines.send(self._line)
            self._lines.receive(0.2)
            while self._lines.lines:
                self._take(self._lines.lines.pop(0))
        except OSError:
            self._close()
            self._ends.wait(0.1)

    def _take(self, message):
        if message["t"] == "hello":
            self.connections += 1
        elif "seq" in message and message["t"] not in ("ok", "err"):
            self.events.append(message)
            self._lines.send(json.dumps({"op": "ack", "seq": message["seq"]}))

    def _close(self):
        if self._lines:
            self._lines.close()
        self._lines = None

    def stop(self):
        super().stop()
        self._close()

    def of_kind(self, *kinds):
        return [event for event in list(self.events) if event["t"] in kinds]


class Poller(Repeater):
    """A subscriber over HTTP that gives up each poll after a second, and takes its time before the next one."""

    def __init__(self, space, prefix, url, name, kinds):
        self._curl, self._url, self._name = [*prefix, "curl", "-fs"], url, name
        self._poll = f"{url}/v1/events?name={name}&kinds={kinds}&ackwait=20s"
        self.events, self.given_up = [], 0
        checked(*self._curl, f"{self._poll}&from=now&limit=1")
        super().__init__(space, self._serve, 0.7)

    def _serve(self):
        done = run(*self._curl, "--max-time", "1", f"{self._poll}&wait=40s")
        if done.returncode == CURL_TIMEOUT:
            self.given_up += 1
        events = [json.loads(line) for line in done.stdout.split("\n")[:-1] if '"seq"' in line]
        if events:
            self.events += events
            run(*self._curl, f"{self._url}/v1/ack?name={self._name}", "-d", " ".join(["ack", *(str(one["seq"]) for one in events)]))

    def of_kind(self, *kinds):
        return [event for event in list(self.events) if event["t"] in kinds]
