"""The subscribers that Leasehold ships or prints, each with its store, for the rows of subscriber_rows.py.

With the variable SUBSCRIBERS_FROM, the scripts and the guide come from that checkout, such as an older release. JANITOR
names the program of that release."""

import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import sqlite3
import sys
import time
import urllib.parse
from pathlib import Path

import page_handlers
from harness import REPOSITORY, Background, Sidecar, free_port, leasehold, listens, run, wait_until
from preloads import compiled
from privileges import WITHOUT_PRIVILEGES, on_own_disk
from task_pages import EARLIER, fenced, section

SOURCE = Path(os.environ.get("SUBSCRIBERS_FROM", REPOSITORY))
OLD_SECONDS = 86_400
DISK_MEGABYTES = 10
DISK_BYTES = DISK_MEGABYTES << 20


class Kind:
    """A subclass has `command`, and works on the store without a report: `write`, `age`, `stored` and `refuse_deletions`."""

    # Whether it finds uploads that were not reported.
    sees_its_store = True
    # Whether it keeps such an upload from an earlier eviction.
    compares_times = True
    # How many blobs one deletion may take.
    keys_at_once = 1
    # What the first server adds to the flag of its cache.
    settings = ""

    def __init__(self, space, node, cache, name):
        self.space, self.node, self.cache, self.name = space, node, cache, name
        self.folder = space / name
        self.folder.mkdir()
        self.gate = space / f"{name}-gate"
        self.prefix = []
        self.other_bytes = 0

    @property
    def subscriber(self):
        return self.name

    def spawn(self):
        preload = ["env", f"LD_PRELOAD={compiled(self.space, 'held_unlink')}", f"HELD_UNLINK={self.gate}"]
        self.program = self.space.own(Background(
            self.space, self.name, [*self.prefix, *WITHOUT_PRIVILEGES, *preload, *self.command()]))

    def start(self):
        self.spawn()
        wait_until(lambda: self.position().get("connected"), "the subscription", log=self.program.log)
        return self

    def position(self):
        positions = self.node.call("GET", "/v1/subscribers")[1]["subscribers"]
        return next((one for one in positions if one["name"] == self.subscriber), {})

    def has_answered_all(self):
        return self.node.call("POST", f"/v1/ack?name={self.subscriber}", "stat")[1]["lag"] == 0

    def kill(self):
        self.program.process.kill()
        self.program.process.wait()

    def report(self, path, body):
        status, answer = self.node.call("POST", f"/v1/caches/{self.cache}/{path}", body)
        assert status == 200, answer
        return answer

    def register(self, keys, **fields):
        sizes = self.stored()
        self.report("entries", [{"key": key, "size": sizes[key], **fields} for key in keys])

    def upload(self, keys):
        """Returns the keys that the store has accepted."""
        self.write(keys, 10)
        self.register(keys)
        return keys

    def read(self, keys):
        self.report("hits", keys)

    @contextlib.contextmanager
    def stopped(self):
        self.program.signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.program.signal(signal.SIGCONT)

    @contextlib.contextmanager
    def slow_deletions(self):
        """Gives a function that says whether a deletion waits."""
        self.gate.mkdir()
        try:
            yield (self.gate / "waiting").exists
        finally:
            shutil.rmtree(self.gate.rename(self.space / "opened"))

    def use_small_disk(self):
        """Call it before `start`. Unless the subscriber measures its disk, `free_bytes` stands in for its server."""

    def leave_free(self, share):
        self.other_bytes = int(DISK_BYTES * (1 - share)) - sum(self.stored().values())

    def free_bytes(self):
        free = DISK_BYTES - self.other_bytes - sum(self.stored().values())
        disk = {"cache": self.cache, "free": free, "total": DISK_BYTES}
        answer = self.node.call("POST", f"/v1/ack?name={self.subscriber}", {"op": "stat", "disk": disk})[1]
        assert answer["t"] == "ok", answer
        return free


class Guide(Kind):
    def command(self):
        (script,) = fenced("docs/reference/events.md", "Delete what is evicted", "python")
        name = [] if self.name == "mine" else [self.name]
        return [sys.executable, "-c", script, self.node.events_path, self.cache, self.folder / "blobs.db", *name]

    @staticmethod
    def pasted(commands, node):
        """Runs commands of the page after its function `sql`, for blobs.db in the working directory."""
        function = re.search(r"(?m)^sql\(\).*", section(EARLIER, "Report uploads and hits"))[0]
        script = re.sub(r"(?<=--unix-socket )\S+", str(node.api_path), f"{function}\n{commands}")
        return ["bash", "-ec", script.replace("sudo ", "")]

    @contextlib.contextmanager
    def database(self):
        with contextlib.closing(sqlite3.connect(self.folder / "blobs.db", timeout=60)) as database, database:
            yield database

    def write(self, keys, size):
        with self.database() as database:
            database.executemany("REPLACE INTO blobs (key, data) VALUES (?, zeroblob(?))", [[key, size] for key in keys])

    def age(self, keys):
        with self.database() as database:
            database.executemany(
                f"UPDATE blobs SET written = datetime('now', '-{OLD_SECONDS} seconds') WHERE key = ?", [[key] for key in keys])

    def stored(self):
        with self.database() as database:
            return dict(database.execute("SELECT key, length(data) FROM blobs"))

    def refuse_deletions(self, refuses):
        with self.database() as database:
            trigger = "CREATE TRIGGER refusal BEFORE DELETE ON blobs BEGIN SELECT json('not JSON'); END"
            database.execute(trigger if refuses else "DROP TRIGGER refusal")


class RedisConsumer(Kind):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.port = free_port()
        self.space.own(Background(self.space, f"{self.name}-redis", [
            "redis-server", "--port", self.port, "--bind", "127.0.0.1", "--save", "", "--maxmemory-policy", "allkeys-lru"]))
        wait_until(lambda: listens(self.port), "the start of Redis")

    def command(self):
        return ["env", f"XDG_STATE_HOME={self.folder}",
                sys.executable, SOURCE / "Examples/redis-consumer", "--events", self.node.events_path, "--api", self.node.api_path,
                "--cache", self.cache, "--redis", f"127.0.0.1:{self.port}", "--name", self.name]

    def redis(self, *words):
        done = run("redis-cli", "-e", "-p", self.port, *words)
        assert done.returncode == 0, done
        return done.stdout

    def for_each(self, keys, statement):
        self.redis("EVAL", f"for _, key in ipairs(KEYS) do {statement} end", len(keys), *(f"blob:{key}" for key in keys))

    def write(self, keys, size):
        self.for_each(keys, f"redis.call('SET', key, string.rep('x', {size}))")
        # Otherwise the memory that a value takes depends on earlier commands.
        self.age(keys, 0)

    def age(self, keys, seconds=OLD_SECONDS):
        self.for_each(keys, f"redis.call('RESTORE', key, 0, redis.call('DUMP', key), 'REPLACE', 'IDLETIME', {seconds})")

    def read(self, keys):
        self.for_each(keys, "redis.call('GET', key)")
        super().read(keys)

    def stored(self):
        return json.loads(self.redis("EVAL_RO", """
            local sizes = {}
            for _, key in ipairs(redis.call('KEYS', 'blob:*')) do sizes[key:sub(6)] = redis.call('MEMORY', 'USAGE', key) end
            return cjson.encode(sizes)""", 0))

    def refuse_deletions(self, refuses):
        self.redis("ACL", "SETUSER", "default", "-unlink" if refuses else "+unlink")

    @contextlib.contextmanager
    def slow_deletions(self):
        self.redis("CLIENT", "PAUSE", 600_000, "WRITE")
        try:
            yield lambda: "flags=b" in self.redis("CLIENT", "LIST")
        finally:
            self.redis("CLIENT", "UNPAUSE")


class Files(Kind):
    SUFFIX = ".cached-blob"

    @property
    def root(self):
        """The folder as the program sees it."""
        return Path(f"/proc/{self.program.process.pid}/root{self.folder}") if self.prefix else self.folder

    def file(self, key):
        return self.root / (urllib.parse.quote(key, safe="") + self.SUFFIX)

    def write(self, keys, size):
        # A server that lists its blobs meanwhile must not find a part of one.
        draft = self.root / "draft"
        for key in keys:
            draft.write_bytes(bytes(size))
            draft.replace(self.file(key))

    def age(self, keys):
        for key in keys:
            os.utime(self.file(key), (time.time() - OLD_SECONDS,) * 2)

    def stored(self):
        sizes = {}
        for file in self.root.glob(f"*{self.SUFFIX}"):
            with contextlib.suppress(FileNotFoundError):
                sizes[urllib.parse.unquote(file.name.removesuffix(self.SUFFIX))] = file.stat().st_size
        return sizes

    def refuse_deletions(self, refuses):
        self.root.chmod(0o500 if refuses else 0o700)


class ExecJanitor(Files):
    sees_its_store = False
    compares_times = False
    keys_at_once = 1_000

    def command(self):
        script = f"""if True:
            import pathlib, sys, urllib.parse
            for key in sys.stdin.buffer.read().split(bytes(1))[:-1]:
                pathlib.Path("{self.folder}", urllib.parse.quote(key, safe="") + "{self.SUFFIX}").unlink(missing_ok=True)"""
        return [os.environ.get("JANITOR", leasehold()), "janitor", "--cache", self.cache, "--events", self.node.events_path,
                "--name", self.name, "--null", "--exec", f"{sys.executable} -S -c '{script}'"]


class Handler(Files):
    """A handler of docs/cache-server.md, which only deletes. A second server gets an attached sidecar."""

    settings = ",callback=unix:{space}/mine.sock"
    compares_times = False
    keys_at_once = 16

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.socket = self.space / f"{self.name}.sock"
        self.first_hits = []
        self.caller = self.node
        if self.name != "mine":
            flag = f"{self.cache}:callback=unix:{self.socket}"
            self.caller = self.space.own(Sidecar(self.space, None, [self.node.endpoint], caches=[flag]).start())
        self.executable = page_handlers.command(self.folder, self.socket, self.caller.api_path)

    @property
    def subscriber(self):
        return f"callback-{self.cache}@{self.caller.name}"

    def command(self):
        return [*self.executable, *self.first_hits]

    def spawn(self):
        self.socket.unlink(missing_ok=True)
        super().spawn()
        wait_until(self.socket.exists, "the server's start", log=self.program.log)

    @contextlib.contextmanager
    def stopped(self):
        """A call to a stopped server has begun, and a use during a call is too late. So these evictions take all calls, and the
        later ones form a backlog."""
        keys = [f"ahead-at-{self.name}-{number}" for number in range(self.keys_at_once)]
        self.report("entries", [{"key": key} for key in keys])
        with super().stopped():
            for key in keys:
                assert self.node.call("DELETE", f"/v1/caches/{self.cache}/entries/{key}")[0] == 202
            yield


class FileServer(Files):
    """Examples/cache-server. Another server with its flags, URLs and files needs only its own `executable`."""

    def executable(self):
        return [sys.executable, SOURCE / "Examples/cache-server"]

    def command(self):
        return [*self.executable(), "--sidecar", self.node.api_path, "--cache", self.cache, "--name", self.name,
                "--port", self.port, "--root", self.folder]

    def spawn(self):
        self.port = free_port()
        super().spawn()
        wait_until(lambda: listens(self.port), "the server's start", log=self.program.log)

    def request(self, method, key, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method, f"/{key}", body)
            return connection.getresponse().status

    def upload(self, keys):
        sendable = [key for key in keys if key == urllib.parse.quote(key, safe="/*$();'") and not key.startswith("/")]
        statuses = {key: self.request("PUT", key, bytes(10)) for key in sendable}
        assert set(statuses.values()) <= {201, 400}, statuses
        accepted = [key for key, status in statuses.items() if status == 201]
        wait_until(lambda: set(accepted) <= set(self.node.entries(self.cache, "live")), "the reports", log=self.program.log)
        return accepted

    def read(self, keys):
        assert {self.request("GET", key) for key in keys} <= {200, 404}

    def use_small_disk(self):
        self.prefix = on_own_disk(self.folder, DISK_MEGABYTES)

    def leave_free(self, share):
        (self.root / "other").write_bytes(bytes(self.free_bytes() - int(DISK_BYTES * share)))

    def free_bytes(self):
        return shutil.disk_usage(self.root).free
