"""A folder of an ordinary user, kept clean by `leasehold watch` or by a node with a separate janitor. TTLs are seconds."""

import contextlib
import ctypes
import json
import os
import pty
import subprocess
import time
import unittest
from urllib.parse import quote

from harness import Background, Node, SidecarPorts, Workspace, leasehold, patient, run, spawn, tail, wait_until
from privileges import require_namespaces
from processes import Service, run_to_end
from steady_use import PacedCase

TTL = 3.0
WINDOW = 0.25
DAY = 86_400
TRASH = ".leasehold-trash"
CACHE_TAG = b"Signature: 8a477f597d28d172789f06886806bc55\n"
POLICY = {"window": f"{WINDOW * 1000:.0f}ms", "jitter": "0"}

IS_ROOT = os.geteuid() == 0
NOBODY = 65_534
# Root runs everything as another user. A change of the user clears the signal for the parent's death, so it is set again.
ORDINARY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", "--pdeathsig", "KILL"] if IS_ROOT else []
needs_root = unittest.skipUnless(IS_ROOT, "only root can mount, or be somebody else")

_libc = ctypes.CDLL(None)


@contextlib.contextmanager
def as_user(user=NOBODY):
    """Files that this thread creates meanwhile belong to that user, and to the group of the ordinary one."""
    if not IS_ROOT:
        yield
        return
    group_before, user_before = _libc.setfsgid(NOBODY), _libc.setfsuid(user)
    try:
        yield
    finally:
        _libc.setfsuid(user_before)
        _libc.setfsgid(group_before)


def names(prefix, count):
    return [f"{prefix}{number}" for number in range(count)]


def state_of(root):
    """Everything below this folder, with all that a change would alter. It opens no file."""
    found = {path: path.lstat() for path in [root, *root.rglob("*")]}
    return {str(path): (one.st_ino, one.st_mode, one.st_size, one.st_mtime_ns, one.st_ctime_ns) for path, one in found.items()}


class Watch(Service, SidecarPorts):
    """`leasehold watch` with these arguments. `data`: where its data is expected."""

    def __init__(self, log, arguments, data, environment, prefix=ORDINARY):
        self.log, self.arguments, self.data, self.environment, self.prefix = log, arguments, data, environment, prefix
        self.api_path, self.events_path = data / "api.sock", data / "events.sock"
        self.program, self.process, self._log_start = leasehold(), None, 0

    def spawn(self, **options):
        self._log_start = self.log.stat().st_size if self.log.exists() else 0
        self.process = spawn([*self.prefix, self.program, "watch", *self.arguments], self.log, env=self.environment, **options)
        return self

    def text(self):
        """What the latest process has printed."""
        return self.log.read_bytes()[self._log_start:].decode(errors="replace")

    def has_begun(self):
        return "watching /" in self.text()

    def wait_for(self, condition, what, seconds=30):
        def holds():
            has_ended = self.process.poll() is not None
            if condition():
                return True
            if has_ended:
                raise AssertionError(f"watch ended with {self.process.returncode} before {what}:\n{tail(self.log)}")

        wait_until(holds, what, seconds, log=self.log)
        return self

    def wait_ready(self, seconds=30):
        return self.wait_for(self.has_begun, "the line that it is watching", seconds)

    def start(self, seconds=30):
        return self.spawn().wait_ready(seconds)

    def refusal(self):
        """Waits until it ends without having begun. Returns its exit code."""
        wait_until(lambda: self.process.poll() is not None or self.has_begun(), "the end of watch", log=self.log)
        if self.has_begun():
            raise AssertionError(f"it has begun:\n{self.text()}")
        return self.process.returncode


class Pace:
    """Knows whether a test has used its files often enough. If it stood still for a TTL, they may go with good reason."""

    def __init__(self, longest_pause, last_use=None):
        self.longest_pause = longest_pause
        self.stalled_at = None
        self._last_begin = last_use or time.monotonic()

    @property
    def stood_still(self):
        return self.stalled_at is not None

    @contextlib.contextmanager
    def round(self):
        """One use of everything."""
        begin = time.monotonic()
        try:
            yield
        finally:
            self.look_for_stall()
        self._last_begin = begin

    def look_for_stall(self):
        now = time.monotonic()
        if now - self._last_begin > self.longest_pause:
            self.stalled_at = now


class Folder(PacedCase):
    """The folder is `root`, its cache is called `c`, and `server` has its sidecar."""

    ttl = TTL
    # The longest pause between two uses that keeps a file for certain.
    longest_pause = TTL - WINDOW

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        if IS_ROOT:
            os.chown(self.space.path, NOBODY, NOBODY)
        self.root, self.home = self.folder(self.space / "c"), self.folder(self.space / "home")
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("LEASEHOLD_")}
        self.environment |= {"HOME": str(self.home), "XDG_STATE_HOME": str(self.space / "s")}
        self.server = None
        self._written, self.pace, self._count = {}, None, 0

    def rely_on_times(self):
        """For tests in which the last look decides. It overlooks a time that is within three seconds of the last known use."""
        self.ttl, self.longest_pause = 5.0, 1.5

    def unique(self, word):
        self._count += 1
        return f"{word}-{self._count}"

    # Files

    def folder(self, path):
        with as_user():
            path.mkdir(parents=True, exist_ok=True)
        return path

    def mount(self, options="noatime", at=None, source=("-t", "tmpfs", "leasehold-test")):
        """Gives the folder a file system of its own. Under `noatime` only the kernel can tell that a file is read."""
        require_namespaces()
        at = self.folder(at or self.root)
        owner = f",uid={NOBODY},gid={NOBODY},mode=755" if "tmpfs" in source else ""
        done = run("mount", "-o", options + owner, *source, at)
        if done.returncode != 0:
            self.skipTest(f"this kernel cannot mount it: {done.stderr.strip()}")
        self.addCleanup(run, "umount", "--lazy", at)

    def disk(self, kind, options="relatime", at=None):
        """Gives the folder a real file system of 320 MiB."""
        require_namespaces()
        image, at = self.space / self.unique("image"), at or self.root
        with open(image, "wb") as file:
            file.truncate(320 << 20)
        self.as_root(f"mkfs.{kind}", "-q", image)
        self.mount(f"loop,{options}", at, source=[image])
        os.chown(at, NOBODY, NOBODY)
        return at

    def overlay(self, lower):
        """Makes the folder an overlay whose layers are on two file systems."""
        self.mount(at=self.space / "top")
        upper, scratch = self.folder(self.space / "top/upper"), self.folder(self.space / "top/scratch")
        self.mount(f"lowerdir={lower},upperdir={upper},workdir={scratch},xino=off,redirect_dir=off", source=["-t", "overlay", "o"])

    def as_root(self, *arguments):
        done = run(*arguments)
        self.assertEqual(0, done.returncode, f"{arguments}:\n{done.stderr}")

    def disk_usage(self):
        """What `du` counts for the files, with the trash."""
        lines = run("find", self.root, "-type", "f", "-printf", r"%i %b\n").stdout.splitlines()
        return sum(512 * int(line.split()[1]) for line in set(lines))

    def write(self, keys, size=5, age=0, root=None, user=NOBODY):
        """Writes these files, with access and modification times of `age` seconds ago. Returns the keys."""
        with as_user(user):
            for key in keys:
                path = (root or self.root) / key
                self._written[key] = time.monotonic()
                # The janitor may remove an empty folder at any time.
                wait_until(lambda: self._has_written(path, size), f"the creation of {path}")
                if age:
                    os.utime(path, (time.time() - age,) * 2)
        return list(keys)

    @staticmethod
    def _has_written(path, size):
        with contextlib.suppress(FileNotFoundError):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(bytes(size))
            return True

    def tag(self, *folders):
        for folder in folders:
            (self.root / self.write([f"{folder}/CACHEDIR.TAG"])[0]).write_bytes(CACHE_TAG)

    def read(self, key):
        (self.root / key).read_bytes()

    def present(self, keys):
        """Those of these files that exist. Asking is not a use."""
        return [key for key in keys if os.path.lexists(self.root / key)]

    def trash(self):
        return [name for name in os.listdir(self.root / TRASH) if not name.startswith(("paths-", "rules-"))]

    # Processes

    def watcher(self, *flags, root=None, ttl=None, grace="0s", prefix=ORDINARY, **settings):
        """A watch that is not started yet. `settings` are for `--set`."""
        root, ttl = root or self.root, ttl or f"{self.ttl:.0f}s"
        policy = [word for name, value in (POLICY | settings).items() for word in ("--set", f"{name.replace('_', '-')}={value}")]
        return self.space.own(Watch(
            self.space / f"{self.unique('watch')}.log", [root, "--ttl", ttl, "--grace", grace, *policy, *flags],
            self.space / "s" / "leasehold" / root.name, self.environment, prefix))

    def watch(self, *flags, **options):
        self.server = self.watcher("--yes", *flags, **options)
        return self.server.start()

    def at_terminal(self, watch, answer):
        """Starts a watch at a terminal, and answers its question."""
        keyboard, inner = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.server = watch.spawn(stdin=inner)
        os.close(inner)
        watch.wait_for(lambda: "[y/N]" in watch.text(), "the question")
        os.write(keyboard, (answer() if callable(answer) else answer).encode())
        return watch

    def node(self, ttl=None, subscriber="janitor-c", **settings):
        """Starts a node with the cache `c`, and without a folder."""
        ttl = ttl or f"{self.ttl:.0f}s"
        policy = ",".join(f"{name}={value}" for name, value in ({"ttl": ttl} | POLICY | settings).items())
        self.server = Node(self.space, None, tls=False, caches=[f"c:{policy},subscribers={subscriber}"])
        self.server.prefix = ORDINARY
        return self.space.own(self.server).start()

    def janitor(self, *flags, grace="0s", environment=None):
        """Starts a separate janitor for the folder."""
        return self.subscriber("--root", self.root, "--grace", grace, *flags, environment=environment)

    def subscriber(self, *flags, environment=None):
        janitor = self.background(
            leasehold(), "janitor", "--cache", "c", "--events", self.server.events_path, *flags,
            env=self.environment | (environment or {}))
        wait_until(lambda: self.subscription().get("connected"), "the janitor's subscription", log=janitor.log)
        return janitor

    def subscription(self):
        subscribers = self.server.call("GET", "/v1/subscribers")[1]["subscribers"]
        return next((one for one in subscribers if one["name"].startswith("janitor")), {})

    def background(self, *arguments, **options):
        options = {"env": self.environment, "cwd": self.space.path} | options
        return self.space.own(Background(self.space, self.unique("process"), [*ORDINARY, *arguments], **options))

    def run_as_user(self, *arguments, prefix=(), environment=None, check=True, cwd=None):
        done = run_to_end(
            [str(word) for word in [*prefix, *ORDINARY, *arguments]], env=self.environment | (environment or {}), text=True,
            errors="backslashreplace", cwd=cwd or self.space.path, stdin=subprocess.DEVNULL, capture_output=True,
            timeout=patient(60))
        if check:
            self.assertEqual(0, done.returncode, f"{arguments}:\n{done.stdout}{done.stderr}")
        return done

    def command(self, *arguments, check=True):
        return self.run_as_user(leasehold(), *arguments, "--api", f"unix:{self.server.api_path}", check=check).stdout

    # The sidecar

    def entry(self, key):
        return self.server.entry("c", quote(os.fsencode(key))) or {}

    def known(self):
        return set(self.server.entries("c"))

    def register(self, keys, **fields):
        lines = "".join(json.dumps({"key": key, **fields}) + "\n" for key in keys)
        self.assertEqual(200, self.server.call("POST", "/v1/caches/c/entries", lines)[0])
        return keys

    def hit(self, key):
        status, answer = self.server.call("POST", f"/v1/caches/c/hit/{quote(key)}")
        # After a long pause it may come too late. The file tells.
        self.assertIn(status, (201, 204, 410), answer)

    def shorten_ttl(self):
        """Ends a set-up under a long TTL: all entries get the test's TTL, counted from their last use."""
        status, answer = self.server.call("PUT", "/v1/caches/c?apply=now", {"ttl": f"{self.ttl:.0f}s"})
        self.assertEqual(200, status, answer)

    def evict(self, key):
        status, answer = self.server.call("DELETE", f"/v1/caches/c/entries/{quote(key)}")
        self.assertEqual(202, status, answer)

    def findings(self, topic):
        """What `doctor` says about this topic, as "mark: text → remedy"."""
        found = json.loads(self.command("doctor", "--json", check=False))["findings"]
        return "\n".join(f"{one['mark']}: {one['text']} → {one.get('remedy')}" for one in found if one["topic"] == topic)

    # Waiting

    def wait(self, condition, what, seconds=20):
        return wait_until(condition, what, seconds, log=self.server.log)

    def wait_for_finding(self, topic, *words):
        wait_until(
            lambda: all(word in self.findings(topic) for word in words), lambda: f"{words} in {self.findings(topic)!r}",
            interval=0.5)

    def wait_known(self, keys):
        """Waits until the entries are exactly these."""
        self.wait(lambda: self.known() == set(keys), lambda: f"a match of {sorted(self.known() ^ set(keys))[:10]}")

    def wait_gone(self, keys, seconds=20):
        self.wait(lambda: not self.present(keys), lambda: f"the deletion of {self.present(keys)[:10]}", seconds)

    def live(self, used, until, what, use=None, seconds=30):
        """Uses these files, by reading or with `use`, until the condition holds. They must stay."""
        pace = self.pace = self.pace or Pace(self.longest_pause, min(self._written[key] for key in used))

        def has_ended():
            with pace.round():
                for key in used:
                    with contextlib.suppress(FileNotFoundError):
                        (use or self.read)(key)
                    self.assert_kept([key])
            return until()

        wait_until(has_ended, what, seconds, interval=0.2, log=self.server.log)
        self.assert_kept(used)

    def assert_kept(self, keys):
        """For files that the uses in `live` must have kept."""
        present = self.present(keys)
        self.pace.look_for_stall()
        if present != keys:
            self.fail(f"{sorted(set(keys) - set(present))} are in use, and have gone:\n{tail(self.server.log)}")

    def rest(self, used, ttls):
        """Does not use these files for a part of a TTL. They must stay."""
        end = time.monotonic() + ttls * self.ttl

        def has_ended():
            self.assert_kept(used)
            return time.monotonic() > end

        self.wait(has_ended, "the end of the rest")

    def outlive(self, used, unused, use=None, ttls=1.5):
        """Uses some files until the others have gone, and for longer than a TTL."""
        end = time.monotonic() + ttls * self.ttl
        self.live(used, lambda: time.monotonic() > end and not self.present(unused),
                  lambda: f"the deletion of {self.present(unused)[:10]}", use)

    def stay(self, keys, ttls=1.5):
        """Checks that these files stay for longer than a TTL, without a use."""
        end = time.monotonic() + ttls * self.ttl

        def has_ended():
            is_over = time.monotonic() > end
            self.assertEqual(keys, self.present(keys), tail(self.server.log))
            return is_over

        self.wait(has_ended, "the end of the TTL", ttls * self.ttl + 20)
