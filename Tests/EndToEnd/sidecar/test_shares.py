"""One cache on several nodes: each has a part of the keys, all read the same log, and one janitor deletes for all."""

import contextlib
import http.client
import json
import os
import signal
import threading
import time
import unittest

from harness import PKI, Background, Node, Workspace, free_port, leasehold, run, total, wait_until
from verdict import note_repeat


def crc32c(data):
    """The checksum by which keys are divided, bit by bit as in its definition."""
    value = 0xFFFFFFFF
    for byte in data:
        value ^= byte
        for _ in range(8):
            value = (value >> 1) ^ (0x82F63B78 if value & 1 else 0)
    return value ^ 0xFFFFFFFF


def share(key, count):
    return crc32c(key.encode()) % count + 1


class Fleet:
    """Nodes that read the same log. Their configuration is in files, so that their shares can change while they run."""

    def __init__(self, space, policy):
        self.space, self.policy = space, policy
        self.log, self.nodes, self.addresses = space / "access.log", [], {}
        self.log.touch()

    def write(self, node, part):
        settings = {
            "name": node.name, "data-dir": str(node.data), "listen-client-urls": node.endpoint,
            "advertise-client-urls": node.endpoint, "sidecar": {
                "api": f"unix:{node.api_path}", "events": str(node.events_path), "tail": [f"c={self.log}"],
                "share": [f"{number}={where}" for number, where in self.addresses.items()],
                "caches": {"c": {**self.policy, "share": part}}}}
        node.file.write_text(json.dumps(settings))

    def add(self, part):
        node = ConfiguredNode(self.space, None, name=f"n{len(self.nodes)}", tls=False, caches=["c"])
        self.nodes.append(self.space.own(node))
        self.write(node, part)
        node.spawn()
        return node

    def reload(self, node, part):
        """Changes the file, and waits until the node uses it."""
        self.write(node, part)
        count = node.log.read_text().count("the configuration was read again")
        node.process.send_signal(signal.SIGHUP)
        wait_until(
            lambda: node.log.read_text().count("the configuration was read again") > count, "the reload", log=node.log)

    def report(self, lines):
        with open(self.log, "a") as log:
            log.write("".join(f"{line}\n" for line in lines))

    def keys(self):
        return [set(node.entries("c", "live")) for node in self.nodes]

    def janitor(self, root, *flags):
        events = [flag for node in self.nodes for flag in ("--events", node.events_path)]
        return Background(self.space, f"janitor-{time.monotonic_ns()}", [
            leasehold(), "janitor", "--cache", "c", "--root", root, "--grace", "0s", *events, *flags])


class ConfiguredNode(Node):
    @property
    def file(self):
        return self.space / f"{self.name}.yaml"

    def command(self):
        return [leasehold(), "node", "--config-file", self.file]


class Shares(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.fleet = Fleet(cls.space, {"ttl": "1h", "window": "1s", "jitter": 0})
        cls.fleet.addresses = {f"{number + 1}/2": f"unix:{cls.space}/n{number}-api.sock" for number in range(2)}
        cls.nodes = [cls.fleet.add(f"{number + 1}/2") for number in range(2)]
        for node in cls.nodes:
            node.wait_ready(120)

    def holds(self, keys):
        """Whether each of these keys is at its node, and only there."""
        found = self.fleet.keys()
        return all((key in found[number]) == (share(key, 2) == number + 1) for key in keys for number in range(2))

    def command(self, name, *arguments, api=(0,), input=None, code=0):
        flags = [flag for number in api for flag in ("--api", f"unix:{self.nodes[number].api_path}")]
        done = run(leasehold(), name, "--cache", "c", *flags, *arguments, input=input)
        self.assertEqual(done.returncode, code, done.stderr + done.stdout)
        return done.stdout if code == 0 else done.stderr

    def test_every_node_takes_its_part_of_one_log(self):
        keys = [f"log/{number}" for number in range(100)]
        self.fleet.report(f"PUT 201 7 /{key}" for key in keys)
        wait_until(lambda: self.holds(keys), "the registrations", log=self.nodes[0].log)
        for number, node in enumerate(self.nodes):
            others = sum(share(key, 2) != number + 1 for key in keys)
            lines = total(node.sidecar_metrics(), "leasehold_hook_lines_total", cache="c", meaning="elsewhere")
            self.assertGreaterEqual(lines, others)
            self.assertIn("for other shares", run(
                leasehold(), "doctor", "--cache", "c", "--api", f"unix:{node.api_path}").stdout)
        self.assertRegex(self.command("show"), r"policy share +1/2\n")

    def test_any_node_takes_a_call(self):
        keys = [f"call/{number}" for number in range(20)]
        foreign = next(key for key in keys if share(key, 2) == 2)
        curl = ["curl", "--silent", "--show-error", "--fail", "--unix-socket", self.nodes[0].api_path]
        for _ in range(2):
            done = run(*curl, "-X", "POST", f"http://s/v1/caches/c/hit/{foreign}")
            self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(self.nodes[1].entry("c", foreign)["state"], "live")
        self.assertIn("20 hits", self.command("hit", "-", input="\n".join(keys)))
        self.assertTrue(self.holds(keys))
        self.assertIn(foreign, self.command("show", foreign))
        self.command("pin", "call/*")
        self.assertTrue(all(node.entry("c", key)["pinned"] for node in self.nodes for key in keys
                            if share(key, 2) == self.nodes.index(node) + 1))

    def test_import_janitor_and_restart(self):
        root = self.space / "files"
        keys = [f"{number % 16:x}/{number}" for number in range(60)]
        for key in keys:
            (root / key).parent.mkdir(parents=True, exist_ok=True)
            (root / key).write_bytes(b"x" * 10)
        self.assertIn("60 files registered", self.command("import", "--root", root, api=(0, 1)))
        self.assertTrue(self.holds(keys))
        janitor = self.fleet.janitor(root)
        self.addCleanup(janitor.stop)
        for node in self.nodes:
            wait_until(lambda: f"{node.events_path}: connected" in janitor.text(), "the connection", log=janitor.log)
        kept, gone = keys[:10], keys[10:]
        self.nodes[1].kill()
        self.command("evict", *(key for key in gone if share(key, 2) == 1))
        # What belongs to the other node has to wait for it, and a call says so.
        waiting = [key for key in gone if share(key, 2) == 2]
        self.assertIn("2/2", self.command("evict", waiting[0], code=69))
        self.nodes[1].start(120)
        self.command("evict", *waiting)
        wait_until(lambda: not any((root / key).exists() for key in gone), "the end of the files", log=janitor.log)
        self.assertTrue(all((root / key).exists() for key in kept))
        wait_until(lambda: all(node.totals("c")["evicting"] == 0 for node in self.nodes), "the acknowledgements")
        janitor.process.send_signal(signal.SIGTERM)
        self.assertEqual(janitor.process.wait(20), 0, janitor.text())

    def test_what_cannot_be_divided_is_refused(self):
        flags = ["check-config", "node", "--sidecar-share"]
        self.assertIn("cannot refer to each other", run(
            leasehold(), *flags, "2/2=n:1", "--cache", "c:share=1/2,refs=keep").stdout)
        self.assertIn("SHARE=ADDRESS", run(leasehold(), *flags, "n:1", "--cache", "c:share=1/2").stdout)
        self.assertIn("3/2", run(leasehold(), *flags, "2/2=n:1", "--cache", "c:share=3/2").stdout)


class SecureShares(unittest.TestCase):
    def test_requests_are_passed_on_by_tls_with_certificate_and_token(self):
        space = Workspace()
        self.addCleanup(space.close)
        pki = PKI(space / "pki")
        (space / "tokens").write_text("a-token-of-the-operator\n")
        access = [
            "--sidecar-cert-file", pki.certificate("node"), "--sidecar-key-file", pki.key("node"),
            "--sidecar-trusted-ca-file", pki.authority, "--sidecar-token-file", space / "tokens"]
        ports = [free_port(), free_port()]
        flags = [flag for number, port in enumerate(ports)
                 for flag in ("--sidecar-share", f"{number + 1}/2=https://127.0.0.1:{port}")]
        for number, port in enumerate(ports):
            space.own(Node(space, pki, name=f"n{number}", extra=[
                "--cache", f"c:ttl=1h,share={number + 1}/2", "--sidecar-api", f"127.0.0.1:{port}", *access, *flags]).start(120))
        keys = [f"key-{number}" for number in range(8)]
        for token in ([], ["--token-file", space / "tokens"]):
            credentials = token or ["--cert", pki.certificate("operator"), "--key", pki.key("operator")]
            done = run(leasehold(), "hit", "--cache", "c", "--api", f"https://127.0.0.1:{ports[0]}", "--cacert",
                       pki.authority, *credentials, *keys)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertEqual(len(done.stdout.splitlines()), len(keys))


class Splitting(unittest.TestCase):
    """The manual's steps by which a cache gets twice as many nodes, while half of its entries are in use."""

    def test_no_use_is_lost_when_shares_are_halved(self):
        for ttl in (5, 10, 20, 40, 80):
            with contextlib.ExitStack() as cleanup:
                slowest = self.halve(ttl, cleanup)
            if slowest <= ttl / 2:
                return
            note_repeat(f"with a TTL of {ttl} s, a use took {slowest:.1f} s")
        self.fail("this machine is too slow for any TTL")

    def halve(self, ttl, cleanup):
        """Returns the longest time between two uses of an entry. If that is near the TTL, entries may have ended, and nothing is
        judged."""
        count = 4 if os.environ.get("SOAK") else 1
        space = Workspace()
        cleanup.callback(space.close)
        fleet = Fleet(space, {"ttl": f"{ttl}s", "window": "500ms", "jitter": 0})
        root = space / "files"
        root.mkdir()
        old = [fleet.add(f"{number + 1}/{count}") for number in range(count)]
        for node in old:
            node.wait_ready(120)
        used, unused = ([f"{kind}-{number}" for number in range(100 * count)] for kind in ("used", "unused"))
        for key in used + unused:
            (root / key).write_bytes(b"x")
            # Older than any use, because the janitor keeps files that are newer.
            os.utime(root / key, (time.time() - 3_600,) * 2)
        fleet.report(f"PUT 201 1 /{key}" for key in used + unused)
        wait_until(lambda: set().union(*fleet.keys()) >= set(used), "the registrations", log=old[0].log)

        # One half is used all the time.
        done, pauses = threading.Event(), []

        def use():
            last = time.monotonic()
            while not done.wait(ttl / 10):
                fleet.report(f"GET 200 1 /{key}" for key in used)
                # A node that stands still hears of no use either.
                for node in list(fleet.nodes):
                    with contextlib.suppress(OSError, http.client.HTTPException):
                        node.call("GET", "/health")
                pauses.append(time.monotonic() - last)
                last = time.monotonic()

        user = threading.Thread(target=use)
        user.start()
        cleanup.callback(user.join)
        cleanup.callback(done.set)
        janitor = fleet.janitor(root)

        # The new nodes, and a janitor that listens to all.
        new = [fleet.add(f"{count + number + 1}/{2 * count}") for number in range(count)]
        for node in new:
            node.wait_ready(120)
        janitor.stop()
        janitor = fleet.janitor(root)
        cleanup.callback(janitor.stop)
        targets = [flag for node in new for flag in ("--to", f"unix:{node.api_path}")]
        for node in old:
            copied = run(leasehold(), "copy", "--cache", "c", "--api", f"unix:{node.api_path}", *targets)
            self.assertEqual(copied.returncode, 0, copied.stderr)
        for number, node in enumerate(old):
            fleet.reload(node, f"{number + 1}/{2 * count}")

        wait_until(lambda: not any((root / key).exists() for key in unused), "the end of the others", log=janitor.log)
        parts = [{key for key in used if share(key, 2 * count) == number + 1} for number in range(2 * count)]
        wait_until(lambda: fleet.keys() == parts, "the division", log=old[0].log)
        # A node that has missed a use evicts the entry within this time.
        end = time.monotonic() + 1.2 * ttl
        wait_until(lambda: time.monotonic() > end, "the time for wrong evictions", 2 * ttl)
        slowest = max(pauses)
        if slowest <= ttl / 2:
            self.assertEqual([key for key in used if not (root / key).exists()], [], janitor.text())
            self.assertEqual(fleet.keys(), parts)
            for node in old:
                self.assertIn("entries that belong to other shares have ended here", node.log.read_text())
        return slowest


if __name__ == "__main__":
    unittest.main()
