"""Examples/callback-server under real ccache builds, while the server and its sidecar or the cluster's leader are killed."""

import contextlib
import sys
import time
import unittest
import urllib.parse

from cache_clients import Ccache
from cluster import Cluster
from harness import PKI, REPOSITORY, Background, Node, Sidecar, Workspace, free_port, leasehold, run, wait_until
from steady_use import again_after_a_stall, keep_using

TTL_SECONDS = 6
POLICY = "blobs:ttl=1h,window=250ms,jitter=0"
UNUSED_FILES = 200


class Builds:
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.root = self.space / "blobs"
        self.port = free_port()
        self.setting = f"callback=unix:{self.space}/server.sock"
        self.starts = 0

    def serve(self):
        self.starts += 1
        self.server = self.space.own(Background(self.space, f"server-{self.starts}", [
            sys.executable, REPOSITORY / "Examples/callback-server", "--root", self.root, "--port", self.port,
            "--callback", self.space / "server.sock", "--sidecar", self.sidecar.api_path]))
        self.wait(lambda: "serving" in self.server.text(), "the server's start")

    def wait(self, condition, what):
        wait_until(condition, what, 60, log=self.sidecar.log)

    def files(self, field="st_mtime_ns"):
        found = {}
        for file in self.root.glob("*.cached-blob"):
            with contextlib.suppress(FileNotFoundError):
                found[urllib.parse.unquote(file.stem)] = getattr(file.stat(), field)
        return found

    def ask(self, *words):
        return run(leasehold(), *words, "--api", f"unix:{self.sidecar.api_path}")

    def build_through_kills(self, victim):
        """The kills come when the first evictions have arrived. A member stays down."""
        self.root.mkdir()
        for number in range(UNUSED_FILES):
            (self.root / f"unused-{number}.cached-blob").write_text("x")
        unused = self.files()
        self.serve()
        ccache = Ccache(self.space, f"http://127.0.0.1:{self.port}|connect-timeout=30000|operation-timeout=60000")
        ccache.build("used")
        kept = dict(self.files().items() - unused.items())
        self.assertTrue(kept)
        ccache.build("idle")
        self.wait(lambda: set(self.sidecar.entries("blobs")) == set(self.files()), "the reports and the list")
        since = time.monotonic()
        ccache.fetch("used")
        self.assertEqual(0, self.ask("set", f"ttl={TTL_SECONDS}s", "emit-rate=100", "--yes").returncode)

        def use():
            ccache.fetch("used")
            if self.starts > 1 or "POST /evict" not in self.server.text():
                return
            victim.kill()
            ccache.build("unreported")
            self.server.process.kill()
            self.server.process.wait()
            self.serve()
            ccache.fetch("used")
            if victim is self.sidecar:
                victim.start()

        keep_using(use, self.files, kept, TTL_SECONDS, since, self.sidecar.log)
        # From here on, a slow machine cannot lose a blob with good reason.
        self.assertEqual(200, self.sidecar.call("PUT", "/v1/caches/blobs", {"ttl": "1h"})[0])
        ccache.fetch("used")
        self.assertEqual(2, self.starts)
        sizes = self.files("st_size")
        self.assertEqual(set(kept), set(sizes))
        self.wait(lambda: {key: entry["size"] for key, entry in self.sidecar.entries("blobs").items()} == sizes, "the entries")
        self.wait(lambda: self.sidecar.totals("blobs") == {"live": len(sizes), "evicting": 0}, "totals that equal the disk")
        self.wait(lambda: self.sidecar.call("GET", "/v1/caches/blobs")[1]["bytes"]["live"] == sum(sizes.values()), "equal bytes")
        if not victim.is_alive:
            victim.start()
        self.wait(lambda: self.ask("doctor").returncode == 0, lambda: f"no fault in {self.ask('doctor').stdout}")


class OnANode(Builds, unittest.TestCase):
    @again_after_a_stall
    def test_ccache_keeps_what_it_uses_when_the_node_and_the_server_are_killed(self):
        self.sidecar = self.space.own(Node(self.space, None, tls=False, caches=[f"{POLICY},{self.setting}"]).start())
        self.build_through_kills(self.sidecar)


class OnACluster(Builds, unittest.TestCase):
    @again_after_a_stall
    def test_ccache_keeps_what_it_uses_when_the_leader_and_the_server_are_killed(self):
        pki = PKI(self.space / "pki")
        cluster = Cluster(self.space, pki)
        for member in cluster.members.values():
            member.caches = [POLICY]
        leader = cluster.start().leader()
        endpoints = [member.endpoint for member in cluster.alive()]
        self.sidecar = self.space.own(Sidecar(self.space, pki, endpoints, caches=[f"blobs:{self.setting}"]).start())
        self.build_through_kills(leader)


if __name__ == "__main__":
    unittest.main()
