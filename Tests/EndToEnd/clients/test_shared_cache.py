"""All clients share the package's cache, and only its TTL, jitter and limit are changed. What they use stays whole, and all else
goes: behind the package's nginx site, and behind Apache. `--soak`: with real sccache, Gradle, Bazel and Nix."""

import os
import re
import time
import unittest

import cache_clients as clients
from cache_servers import Apache, ShippedNginx, ShippedNode
from harness import Workspace, wait_until
from pypi import installed
from steady_use import again_after_a_stall, keep_using
from test_compiler_caches import SCCACHE

LIMIT_BYTES = 4 << 20
FILLER_BYTES = 256 << 10
# sccache writes the first at its start, and never reads it.
OWN_FILES = {".sccache_check", "nix-cache-info"}
HEX = "0123456789abcdef"
only_in_soak = unittest.skipUnless("SOAK" in os.environ, "takes minutes, and the real clients: --soak")


class SharedCache(unittest.TestCase):
    def begin(self, kind, ttl):
        self.space, self.ttl = Workspace(), ttl
        self.addCleanup(self.space.close)
        root = self.space / "ccache"
        root.mkdir()
        self.server = kind(self.space, root)
        self.made = []
        if kind is Apache:
            self.made = ["ac", "cas", "team/ac", "team/cas", "nar", "nix/nar", "filler", *(a + b for a in HEX for b in HEX)]
            self.server.make_folders(*self.made)
        self.node = ShippedNode(self.space, root, ttl=f"{ttl}s", jitter=0).start().wait_for_janitor()

    def made_up(self):
        server = self.server
        return [
            clients.Ccache(self.space, server.url), clients.MadeUpBazel(server), clients.MadeUpBazel(server, "team/"),
            clients.MadeUpNix(server), clients.MadeUpNix(server, "nix/"), clients.MadeUpGradle(server)]

    def real(self):
        space, url = self.space, self.server.url
        sccache = installed([SCCACHE]) / "bin/sccache"
        all_ = [
            clients.Bazel(space, url), clients.Gradle(space, url), clients.Nix(space, url), clients.Ccache(space, url),
            clients.Sccache(space, url, sccache)]
        # The first builds start daemons, which takes longer than all others.
        for client in all_[:2]:
            client.build("idle")
        return all_

    def stored(self):
        return {key: written for key, written in self.server.files().items() if key not in OWN_FILES}

    def descriptions(self, keys):
        """Bazel also uploads the description of each action, and of its command. No result names them, and no client reads them."""
        actions = {key for key in keys if key.startswith("cas/") and key.replace("cas/", "ac/") in keys}
        commands = [re.search(rb"[0-9a-f]{64}", (self.server.root / key).read_bytes())[0].decode() for key in actions]
        return actions | {f"cas/{digest}" for digest in commands}

    def check(self, all_):
        def build(name):
            for client in all_:
                client.build(name)

        build("idle")
        idle, since = self.stored(), time.monotonic()
        build("used")
        kept = {key: written for key, written in self.stored().items() if key not in idle}
        for key in self.descriptions(kept):
            del kept[key]
        self.assertGreaterEqual(min(len(idle), len(kept)), 2 * len(all_))
        keep_using(lambda: build("used"), self.stored, kept, self.ttl, since, self.node.log)
        self.check_limit(lambda: build("used"), kept)
        for client in all_:
            client.fetch("used")
        self.assertEqual([], [folder for folder in self.made if not (self.server.root / folder).is_dir()])
        doctor = self.node.command("doctor")
        self.assertEqual(0, doctor.returncode, doctor.stdout)

    def check_limit(self, use, kept):
        """The used outputs are the oldest files, and nobody has read them. Twice the limit passes through the cache."""
        done = self.node.command("set", "ttl=7d", f"size={LIMIT_BYTES}")
        self.assertEqual(0, done.returncode, done.stderr)
        for round_ in range(8):
            # The sidecar knows the time of a use to about a second.
            end = time.monotonic() + 0.5
            wait_until(lambda: use() or time.monotonic() > end, "the builds", 120)
            for number in range(4):
                self.server.put(f"filler/{round_}-{number}", bytes(FILLER_BYTES))
        wait_until(lambda: len(self.stored().keys() - kept.keys()) * FILLER_BYTES <= LIMIT_BYTES, "the limit", log=self.node.log)
        self.assertEqual(set(), kept.items() - self.stored().items())
        self.assertIn("filler/7-3", self.stored())


class BehindNginx(SharedCache):
    @again_after_a_stall
    def test_with_ccache_and_made_up_files(self):
        self.begin(ShippedNginx, ttl=4)
        self.check(self.made_up())

    @only_in_soak
    @again_after_a_stall
    def test_with_the_real_clients(self):
        self.begin(ShippedNginx, ttl=40)
        self.check(self.real())


class BehindApache(SharedCache):
    @again_after_a_stall
    def test_with_ccache_and_made_up_files(self):
        self.begin(Apache, ttl=4)
        self.check(self.made_up())

    @only_in_soak
    @again_after_a_stall
    def test_with_the_real_clients(self):
        self.begin(Apache, ttl=40)
        self.check(self.real())


if __name__ == "__main__":
    unittest.main()
