"""A cache of real files with its sidecar and its janitor, for tests in which a day has two seconds."""

import json
import time
import unittest

from harness import PATIENCE, Background, Etcd, Node, Sidecar, Workspace, leasehold, run, wait_until

DAY = 2.0
# The shipped policy at this scale, without the jitter.
POLICY = {"ttl": "14s", "window": "250ms", "jitter": "0", "silence": "2s", "subscribers": "janitor-c"}
# Where tests share the processors, any process may stand still, which makes evictions later.
LATE_DAYS = 0 if PATIENCE == 1 else 10


class Site(unittest.TestCase):
    is_on_etcd = False

    def begin(self, extra=(), folder=None, has_janitor=True, grace="0s", **settings):
        """`folder`: where the files and the node's data are."""
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.root = (folder or self.space) / "cache"
        self.root.mkdir()
        policy = ",".join(f"{name}={value}" for name, value in (POLICY | settings).items() if value)
        if self.is_on_etcd:
            etcd = self.space.own(Etcd(self.space, None, tls=False).start())
            self.server = Sidecar(self.space, None, [etcd.endpoint], caches=[f"c:{policy}"], extra=extra)
        else:
            self.server = Node(self.space, None, tls=False, caches=[f"c:{policy}"], extra=extra)
            self.server.data = (folder or self.space) / "data"
        self.space.own(self.server).start()
        if has_janitor:
            self.start_janitor(grace)
        self.begun = time.monotonic()

    def start_janitor(self, grace="0s"):
        self.janitor = self.space.own(Background(self.space, "janitor", [
            leasehold(), "janitor", "--cache", "c", "--root", self.root, "--events", self.server.events_path, "--grace", grace]))

    @property
    def day(self):
        return (time.monotonic() - self.begun) / DAY

    def upload(self, name, count, size=5):
        keys = [f"{name}{number}" for number in range(count)]
        for key in keys:
            (self.root / key).write_bytes(bytes(size))
        self.assertEqual(200, self.register(keys, size=size))
        return keys

    def register(self, keys, **fields):
        lines = "".join(json.dumps({"key": key, **fields}) + "\n" for key in keys)
        return self.server.call("POST", "/v1/caches/c/entries", lines)[0]

    def use(self, keys):
        status, answer = self.server.call("POST", "/v1/caches/c/hits", "\n".join(keys))
        self.assertLess(status, 300, answer)

    def present(self, keys):
        return [key for key in keys if (self.root / key).exists()]

    def live(self, used, until, what, days, works=lambda day: True):
        """Uses these files on working days until the condition holds, and returns the day."""
        def has_ended():
            if works(self.day):
                self.use(used)
            self.assertEqual(used, self.present(used), "what is used stays")
            return until()

        wait_until(has_ended, what, days * DAY, interval=0.1)
        return self.day

    def command(self, *arguments, **options):
        return run(leasehold(), *arguments, "--api", f"unix:{self.server.api_path}", **options)

    def why(self, key):
        return self.server.call("GET", f"/v1/caches/c/why/{key}")[1]

    def findings(self, topic):
        """What `doctor` says about this topic, as "mark: text → remedy"."""
        found = json.loads(self.command("doctor", "--json").stdout)["findings"]
        return "\n".join(f"{one['mark']}: {one['text']} → {one.get('remedy')}" for one in found if one["topic"] == topic)

    def wait_for_finding(self, topic, *words):
        wait_until(lambda: all(word in self.findings(topic) for word in words), lambda: f"{words} in {self.findings(topic)!r}")
