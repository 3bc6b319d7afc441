"""`why` lists what has gone below a prefix, and names the limit, the caller or the other program."""

import json
import os
import pwd
import re
import unittest

from cluster import Cluster
from harness import PKI, Node, Workspace, free_port, leasehold, run, wait_until

USER = f"user {pwd.getpwuid(os.geteuid()).pw_name}"


class Gone(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def start(self, *caches):
        self.node = self.space.own(Node(self.space, None, tls=False, caches=caches).start())

    def command(self, *arguments, code=0):
        done = run(leasehold(), *arguments, "--api", f"unix:{self.node.api_path}", input="")
        self.assertEqual(code, done.returncode, done.stdout + done.stderr)
        return done

    def register(self, keys, **fields):
        self.assertEqual(200, self.node.call("POST", "/v1/caches/c/entries", [{"key": key, **fields} for key in keys])[0])
        return keys

    def listed(self, *arguments):
        return [json.loads(line)["key"] for line in self.command("why", "--json", *arguments).stdout.splitlines()]

    def wait_for_reason(self, key, reason):
        def reasons():
            return [gone["because"] for gone in self.node.call("GET", f"/v1/caches/c/gone?prefix={key}")[1]["entries"]]
        self.assertIn(reason, wait_until(reasons, f"the eviction of {key}", 30)[0])
        self.assertIn(f"because {reason}", self.command("why", key).stdout)

    def test_pages_have_each_eviction_once_and_outlive_a_kill(self):
        self.start("c:subscribers=mine", "other")
        self.node.stop()
        self.node.start()
        old = self.register([f"old/{number}" for number in range(1_100)], ttl="1s")
        wait_until(lambda: len(self.node.entries("c", "evicting")) == len(old), "the expiries", 30)
        self.command("hit", old.pop())
        self.command("pin", "old/1099")
        self.command("evict", *self.register(["old/first", "older", "old/last"]))
        whole = self.listed("old/*", "--limit", "0")
        self.assertEqual((["old/last", "old/first"], sorted(old)), (whole[:2], sorted(whole[2:])))
        page = self.command("why", "old/")
        self.assertRegex(page.stdout, rf"^\S+ \S+ UTC  old/last \(0 B\): {USER} deleted it")
        self.command("evict", *self.register(["old/later"]))
        self.assertEqual(whole[100:200], self.listed("old/", *re.search(r"--before \d+", page.stderr)[0].split()))
        self.node.kill()
        self.node.start()
        self.command("evict", *self.register(["old/after"]))
        self.assertEqual(["old/after", "old/later", *whole], self.listed("old/*", "--limit", "0"))
        self.wait_for_reason("old/last", f"{USER} deleted it")
        self.assertIn("Nothing is known", self.command("why", "odl/*", "--cache", "c", code=3).stdout)
        self.register(["new/a"])
        self.assertIn("Nothing of new/* has been evicted since", self.command("why", "new/").stderr)

    def test_the_limit_of_a_server_is_named(self):
        self.start("c:size=high=1MB;free=15%;free-inodes=5%")
        subscriber = self.space.own(self.node.subscribe("mine", cache="c"))
        subscriber.expect("hello")
        for key, size, short, reason in (
                ("large", 2_000_000, {}, "the cache was above its size limit of 1MB"),
                ("bytes", 900_000, {"free": 1}, "the disk had less than its minimum of 15% free;"),
                ("inodes", 1, {"free_inodes": 4}, "the disk had less than its minimum of 5% free inodes")):
            disk = {"cache": "c", "free": 10**6, "total": 10**6, "free_inodes": 100, "total_inodes": 100}
            self.assertEqual(200, self.node.call("POST", "/v1/ack?name=mine", {"op": "stat", "disk": disk | short})[0])
            self.register([key], size=size, idle=3_600)
            self.wait_for_reason(key, reason)
            subscriber.send(f"ack {subscriber.expect('evict')['seq']}")
            subscriber.expect("ok")
            wait_until(lambda: not self.node.entries("c"), "the acknowledgement")

    def test_a_folder_tells_its_limit_from_another_program(self):
        root = self.space / "root"
        (root / "job").mkdir(parents=True)
        for name, size in (("removed", 1), ("large", 2_000_000), ("kept", 1)):
            (root / "job" / name).write_bytes(b"x" * size)
        self.start(f"c:root={root},unit=uploads")
        wait_until(lambda: len(self.node.entries("c")) == 3, "the adoption")
        (root / "job/removed").unlink()
        self.wait_for_reason("job/removed", "another program deleted it, as reported by the kernel")
        self.command("set", "size=high=1MB;free=1MB")
        self.wait_for_reason("job/large", "the cache was above its size limit of 1MB")
        self.assertEqual(["job/large", "job/removed"], self.listed(f"{root}/job/*"))
        self.assertRegex(self.command("why", "job/").stdout, "(?s)Registered.*UTC  job/large.*UTC  job/removed")
        self.command("doctor")

    def test_each_member_names_the_certificate_and_the_limit(self):
        pki, port = PKI(self.space / "pki"), free_port()
        cluster = Cluster(self.space, pki)
        for member in cluster.members.values():
            member.caches = ["c:size=high=1MB;free=15%,subscribers=mine"]
        self.node = cluster["m0"]
        self.node.extra = [
            "--sidecar-api", f"127.0.0.1:{port},unix:{self.node.api_path}", "--sidecar-cert-file", pki.certificate("node"),
            "--sidecar-key-file", pki.key("node"), "--sidecar-trusted-ca-file", pki.authority]
        cluster.start()
        self.register(["asked"])
        done = run(
            leasehold(), "evict", "asked", "--api", f"127.0.0.1:{port}", "--cacert", pki.authority,
            "--cert", pki.certificate("operator"), "--key", pki.key("operator"))
        self.assertEqual(0, done.returncode, done.stderr)
        self.register(["large"], size=2_000_000)
        for member in cluster.members.values():
            self.node = member
            self.wait_for_reason("asked", "certificate operator deleted it")
            self.wait_for_reason("large", "the cache was above its size limit of 1MB")
        cluster["m0"].stop()
        cluster.leader()
        self.wait_for_reason("asked", "a caller deleted it")


if __name__ == "__main__":
    unittest.main()
