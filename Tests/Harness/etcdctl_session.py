"""Runs steps of etcdctl against one cluster and writes a transcript. IDs, sizes, addresses and times are masked, so that the
transcripts of two servers can be compared line by line."""

import json
import os
import re
import shlex
import signal
import subprocess
import time
from dataclasses import dataclass, field

import etcd_client
from harness import ETCDCTL_PATIENCE, patient, spawn, tail, wait_until

ENVIRONMENT = {"ETCDCTL_API": "3"}
# The output of `-w protobuf` by subcommand: for most answers about leases only the header.
MESSAGES = {
    "get": "RangeResponse", "put": "PutResponse", "del": "DeleteRangeResponse", "txn": "TxnResponse",
    "watch": "WatchResponse", "lease grant": "ResponseHeader", "lease revoke": "LeaseRevokeResponse",
    "lease timetolive": "ResponseHeader", "lease list": "ResponseHeader",
    "lease keep-alive": "ResponseHeader", "member list": "MemberListResponse",
    "member add": "MemberAddResponse", "member remove": "MemberRemoveResponse",
    "member update": "MemberUpdateResponse", "member promote": "MemberPromoteResponse",
    "alarm list": "AlarmResponse", "alarm disarm": "AlarmResponse", "auth enable": "AuthEnableResponse",
    "auth disable": "AuthDisableResponse", **{
        f"{kind} {call}": f"Auth{kind.title()}{''.join(word.title() for word in call.split('-'))}Response"
        for kind, calls in (
            ("user", ("add", "delete", "get", "list", "grant-role", "revoke-role")),
            ("role", ("add", "delete", "get", "list", "grant-permission", "revoke-permission"))) for call in calls},
    "user passwd": "AuthUserChangePasswordResponse"}

IDENTITIES = r"cluster_id|member_id|raft_term|leader|raftIndex|raftTerm|raftAppliedIndex|dbSize|dbSizeInUse|ID|hash"
FIELDS = r"ClusterID|MemberID|RaftTerm|RaftIndex|RaftAppliedIndex|DBSize|ID|Hash|Leader|ElectionTerm"
MASKS = [(re.compile(pattern), replacement) for pattern, replacement in (
    (r"-{2,}", "--"),
    (r"[ \t]+", " "),
    (rf'"({IDENTITIES})": ?\d+', r'"\1":0'),
    (rf'"({FIELDS})" ?: ?\d+', r'"\1" : 0'),
    (r'"version":"3\.[0-9.]+"', '"version":"V"'),
    (r'"Version" : "3\.[0-9.]+"', '"Version" : "V"'),
    (r"\b3\.[45]\.\d+\b", "VERSION"),
    (r"took(?:\"?: ?\"?| = |\s)\"?[\d.]+[mµn]?s\"?", "took T"),
    (r"(\d+m)?\d+(\.\d+)?(ms|µs)\b", "T"),
    (r"remaining\(\d+s\)", "remaining(Ns)"),
    (r'"ttl":\d+,"granted-ttl"', '"ttl":N,"granted-ttl"'),
    (r'"ttl": \d+', '"ttl": N'),
    (r'"TTL" : \d+', '"TTL" : N'),
    (r"\b[\d.]+ [kM]?B\b", "SIZE"),
    # Measurements of `check`, and its verdict about the machine.
    (r"(Compact\w+ with revision) \d+", r"\1 N"),
    (r"^(PASS: |FAIL: |)(Throughput|Slowest request|Stddev|Approximate system memory).*", r"\2"),
    (r"^(PASS|FAIL)$", "VERDICT"),
    # The end of `endpoint status` (term, index, applied index) and of `endpoint hashkv`.
    (r"((?:true|false),? \|? ?)\d+(,? \|? ?)\d+(,? \|? ?)\d+", r"\1N\2N\3N"),
    (r"(<E\d>(?:,| \|) )\d{6,10}\b", r"\1HASH"),
    # Remaining IDs: leases in the keys of locks, and others without a known name. They are random and have no leading zeros,
    # so one in 2,000 has fewer than 14 hexadecimal digits.
    (r"\b(?=[0-9]*[a-f])[0-9a-f]{9,16}\b", "ID"),
    (r"\b[0-9]{12,20}\b", "ID"),
    )]


@dataclass
class Step:
    """One command line of etcdctl as a user would type it. `$NAME` stands for a value that an earlier step has saved, or that
    the script's environment provides (see `Session.names`).

    `input`: standard input. `save`: (name, pattern) of a value to save from the output, taken from the first group.
    `again_while`: a text in the error for which the step is repeated until the error changes. `deviation`: the reason why
    Leasehold's answer differs, and patterns that each side's answer must match."""

    line: str
    input: str = None
    save: tuple = None
    again_while: str = None
    until: str = None
    deviation: object = None
    # The member that is asked, in the order of their names.
    member: int = 0
    # The order of the lines is undefined.
    is_unordered: bool = False
    endpoints: str = None

    @property
    def command_lines(self):
        return [self.line]


@dataclass
class Deviation:
    reason: str
    control: str
    product: str


@dataclass
class While(Step):
    """A command that keeps running. `during` is executed once it is `ready` (a pattern in its output; None: the server counts
    one more watcher). The command is interrupted when its output matches `until` (None: it ends by itself)."""

    during: list = field(default_factory=list)
    ready: str = ""

    @property
    def command_lines(self):
        return [self.line] + [line for step in self.during for line in as_step(step).command_lines]


@dataclass
class Until(Step):
    """A command that is repeated until its output matches `until`. Only the last run is recorded."""


@dataclass
class Do:
    """An action other than an etcdctl command: `action(session)`."""

    action: object
    command_lines = ()


def as_step(step):
    return Step(step) if isinstance(step, str) else step


FORMATS_OPTION = r"(?:-w |--write-out=)(\w+)"


def command_lines(steps):
    """Every command line of these steps, split into words."""
    return [shlex.split(line) for step in steps for line in as_step(step).command_lines]


class Session:
    def __init__(self, side, space):
        """`side`: a `Side` with running servers."""
        self.side, self.space = side, space
        self.transcript = []
        self.saved = {}
        self.names = dict(side.names)
        self.deviations = []

    # -- running

    def perform(self, steps):
        for step in map(as_step, steps):
            if isinstance(step, Do):
                step.action(self)
            elif isinstance(step, While):
                self.run_while(step)
            elif isinstance(step, Until):
                result = []

                def matches():
                    result[:] = [self.etcdctl(step)]
                    return re.search(step.until, result[0].stdout + result[0].stderr)
                try:
                    wait_until(matches, f"'{step.until}' from {step.line}", 60, 0.1)
                except AssertionError as error:
                    last = result[0].stdout + result[0].stderr
                    raise AssertionError(f"{self.side.program}: {error}, it said {last}") from None
                self.note(step, result[0].returncode, result[0].stdout, result[0].stderr)
            else:
                self.run(step)

    def run(self, step):
        done = self.etcdctl(step)
        end = time.monotonic() + patient(20)
        while step.again_while and step.again_while in done.stderr and time.monotonic() < end:
            time.sleep(0.2)
            done = self.etcdctl(step)
        if step.save:
            name, pattern = step.save
            found = re.search(pattern, done.stdout)
            if not found:
                raise AssertionError(f"{self.side.program}: {step.line} said {done.stdout}{done.stderr}, no {pattern}")
            self.remember(name, found[1])
        self.note(step, done.returncode, done.stdout, done.stderr)

    def remember(self, name, value):
        self.saved[name] = value

    def arguments(self, step):
        """etcdctl's command line for this step."""
        words = []
        for word in shlex.split(step.line):
            words.append(self.filled(word))
        if "--endpoints" in step.line or "--discovery-srv" in step.line or step.line.startswith("help"):
            return ["etcdctl", *words]
        endpoints = self.value(step.endpoints) if step.endpoints else self.side.members[step.member].endpoint
        patience = [option for option in ETCDCTL_PATIENCE if option.split("=")[0] not in step.line]
        return ["etcdctl", "--endpoints", endpoints, *patience, *words]

    def value(self, name):
        if name in self.saved:
            return self.saved[name]
        value = self.names[name]
        return str(value() if callable(value) else value)

    def etcdctl(self, step):
        arguments = self.arguments(step)
        return run_raw(arguments, self.filled(step.input or ""))

    def filled(self, text):
        return re.sub(r"\$((?!ETCD)\w+)", lambda match: self.value(match[1]), text)

    def run_while(self, step):
        log = self.space / f"{self.side.program}-while-{len(self.transcript)}.out"
        errors = log.with_suffix(".err")
        for path in (log, errors):
            path.write_text("")
        if step.ready is None:      # an interrupted watcher may still be counted
            wait_until(lambda: self.side.watchers() <= 0, f"{self.side.program}: the end of the watches before")
        watchers = self.side.watchers() if step.ready is None else 0
        with open(log, "wb") as output:
            process = spawn(
                self.arguments(step), errors, stdout=output, stdin=subprocess.PIPE, env={**os.environ, **ENVIRONMENT})
        said = lambda: log.read_bytes().decode("latin-1") + errors.read_text(errors="replace")
        try:
            if step.input:
                process.stdin.write(step.input.encode())
                process.stdin.flush()
            if step.ready is None:
                wait_until(lambda: self.side.watchers() > watchers or process.poll() is not None,
                           f"{self.side.program}: a watch by {step.line}")
            elif step.ready:
                wait_until(lambda: re.search(step.ready, said()), f"{self.side.program}: '{step.ready}' by {step.line}")
            self.perform(step.during)
            if step.until is None:
                code = process.wait(20)
            else:
                wait_until(lambda: re.search(step.until, said()),
                           f"{self.side.program}: '{step.until}' by {step.line}, which said {tail(log)} {tail(errors)}",
                           20)
                process.send_signal(signal.SIGINT)
                process.wait(20)
                code = "stopped"
        finally:
            process.kill()
            process.wait()
            process.stdin.close()
        self.note(step, code, log.read_bytes().decode("latin-1"), errors.read_text(errors="replace"))

    def revision(self):
        """The store's current revision."""
        return str(self.side.client("get", "a")["header"]["revision"])

    # -- writing the transcript

    def note(self, step, code, output, error):
        # etcdctl's client logs retries as JSON; the result is the line that begins with Error.
        errors = [line for line in error.splitlines() if re.match(r"Error|[^{].*(unhealthy|healthy:|Failed|Finished)",
            line)]
        # The exit code of a check depends on the speed of the machine.
        title = f"$ {step.line} → {'?' if step.line.startswith('check perf --load=s') else code}"
        if step.deviation:
            self.deviations.append((step, output + error))
            self.transcript.append(f"{title.split(' → ')[0]}: {step.deviation.reason}")
            return
        printed = self.readable(step, output).splitlines()
        if step.line.startswith("check"):
            printed = [line for line in printed if line]
        lines = printed + [f"! {self.masked(line)}" for line in errors]
        self.transcript += [title, *(sorted(lines) if step.is_unordered else lines)]

    def readable(self, step, output):
        words = shlex.split(step.line)
        if "protobuf" in step.line and output and not output.startswith("protobuf"):
            command = [word for word in words if not word.startswith("-")]
            kind = MESSAGES.get(" ".join(command[:2])) or MESSAGES.get(command[0])
            if kind:
                return self.masked(protobuf_text(kind, output.encode("latin-1")))
        if step.is_unordered and output.startswith(("{", "[")):
            output = json.dumps(sorted_lists(json.loads(output)), indent=0, ensure_ascii=False)
        # Sort the members: the output is in the order of their IDs, which differ between the servers.
        output = re.sub(r'ETCD_INITIAL_CLUSTER="(.*)"', lambda match: str(sorted(match[1].split(","))), output)
        # etcd keeps the keys of a lease in a map, so their order is random.
        output = re.sub(r"attached keys\(\[([^]]*)\]\)",
                        lambda match: f"attached keys({sorted(match[1].split())})", output)
        return self.masked(output)

    def masked(self, text):
        names = {value: name for name, value in self.saved.items() if value}
        for name in self.names:
            if name.isupper():
                names[self.value(name)] = name
        for value in sorted(names, key=len, reverse=True):
            # A small number, such as a revision, also occurs within larger ones and within hexadecimal IDs.
            whole = rf"(?<![\da-f.]){value}(?![\da-f.])"
            mask = f"<{names[value]}>"
            text = re.sub(whole, mask, text) if value.isdigit() else text.replace(value, mask)
            if re.fullmatch(r"[0-9a-f]{8,16}", value):
                text = text.replace(str(int(value, 16)), f"<#{names[value]}>")
        lines = [line for line in map(behind_progress, text.splitlines()) if line is not None]
        for pattern, replacement in MASKS:
            lines = [pattern.sub(replacement, line) for line in lines]
        text = "\n".join(line.rstrip() for line in lines)
        return text


def behind_progress(line):
    """Returns the text after a progress bar; None if there is only the bar. The bar ends without a newline and may be drawn
    again while the next lines are written."""
    if not re.search(r"^ *\d+ / \d+ .*%", line):
        return line
    follows = re.search(r"(Compact|Defragment|PASS|FAIL).*", line)
    return follows and follows[0]


def run_raw(arguments, input):
    """Returns stdout as bytes, for protobuf."""
    done = subprocess.run(
        [str(argument) for argument in arguments], input=input.encode(), capture_output=True, timeout=patient(100),
        env={**os.environ, **ENVIRONMENT})
    is_text = "protobuf" not in arguments
    done.stdout = done.stdout.decode("utf-8" if is_text else "latin-1", errors="replace")
    done.stderr = done.stderr.decode(errors="replace")
    return done


def protobuf_text(kind, data):
    message = getattr(etcd_client.rpc, kind).FromString(data.rstrip(b"\n") if kind == "WatchResponse" else data)
    header = message if kind == "ResponseHeader" else message.header
    if kind == "ResponseHeader" or message.HasField("header"):
        for name in ("cluster_id", "member_id", "raft_term"):
            setattr(header, name, bool(getattr(header, name)))
    return str(message)


def sorted_lists(value):
    if isinstance(value, list):
        return sorted((sorted_lists(item) for item in value), key=sort_key)
    if isinstance(value, dict):
        return {name: sorted_lists(item) for name, item in sorted(value.items())}
    return value


def sort_key(item):
    if isinstance(item, dict):
        return json.dumps({name: item[name] for name in ("name", "Endpoint", "peerURLs") if name in item})
    return str(item)
