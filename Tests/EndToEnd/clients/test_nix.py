"""`refs=nix`: a client that asks only for a narinfo never loses its nar or its closure. `--soak`: the same with a real Nix."""

import gzip
import hashlib
import json
import lzma
import os
import shutil
import time
import unittest
import urllib.error
import urllib.request

from harness import REPOSITORY, Background, Nginx, Node, Workspace, leasehold, run, wait_until
from verdict import note_repeat


class BinaryCaches(unittest.TestCase):
    """nginx with the cache `folder`, which the sidecar reads from the disk, and `web`, which it reads by its URL."""

    names = ("folder", "web")
    ttl = 4

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        log = self.space / "access.log"
        self.nginx = Nginx(self.space, log)
        self.root = self.nginx.blobs / "cache"
        flags = ["--sidecar-content", f"folder={self.root / 'folder'}", "--sidecar-content", f"web={self.nginx.url}/web/"]
        for name in self.names:
            flags += ["--sidecar-tail", f"{name}={log}", "--sidecar-strip", f"{name}=/cache/{name}/"]
            (self.root / name).mkdir()
        caches = [f"{name}:ttl={self.ttl}s,window=500ms,jitter=0,refs=nix" for name in self.names]
        self.node = self.space.own(Node(self.space, None, tls=False, caches=caches, extra=flags).start(120))
        for name in self.names:
            self.space.own(Background(self.space, f"janitor-{name}", [
                leasehold(), "janitor", "--cache", name, "--root", self.root / name, "--events", self.node.events_path,
                "--grace", "1s"]))
        self.begun = time.monotonic()

    def files(self, name):
        root = self.root / name
        paths = (os.path.relpath(f"{folder}/{file}", root) for folder, _, files in os.walk(root) for file in files)
        return {path for path in paths if not path.startswith(".leasehold")}

    def keep_using(self, use, upload, wanted):
        """Calls `use` until the `wanted` files have stayed for two TTLs and all others are gone. Only if the machine has stood
        still for most of a TTL may something be lost. The test then begins again with `upload`."""
        since, used = time.monotonic(), self.begun
        has_stalled = False

        def has_lasted():
            nonlocal since, used, has_stalled
            begun = time.monotonic()
            use()
            lost = {name: wanted - self.files(name) for name in self.names}
            if time.monotonic() - used > 0.75 * self.ttl:
                since, has_stalled = time.monotonic(), True
            used = begun
            if any(lost.values()):
                self.assertTrue(has_stalled, f"files in use are lost: {lost}")
                note_repeat(f"files in use are lost after a stall: {lost}")
                upload()
                since = time.monotonic()
            return time.monotonic() > since + 2 * self.ttl and all(self.files(name) == wanted for name in self.names)

        wait_until(has_lasted, lambda: f"the end of what is unused ({[self.files(name) for name in self.names]})", 120, 0.3)


class WrittenByHand(BinaryCaches):
    @staticmethod
    def hash(path):
        return hashlib.md5(path.encode()).hexdigest().replace("e", "z")

    def path(self, path, *references, encode=bytes):
        """The files of a store path, in the order in which Nix uploads them."""
        names = " ".join(f"{self.hash(name)}-{name}" for name in references)
        text = f"StorePath: /nix/store/{self.hash(path)}-{path}\nURL: nar/{path}.nar.xz\nReferences: {names}\n"
        return {
            f"team/{self.hash(path)}.ls": b"{}", f"team/nar/{path}.nar.xz": path.encode(),
            f"team/{self.hash(path)}.narinfo": encode(text.encode())}

    def send(self, method, name, key, content=None):
        try:
            urllib.request.urlopen(urllib.request.Request(f"{self.nginx.url}/{name}/{key}", content, method=method), timeout=60)
        except urllib.error.HTTPError as error:
            self.assertEqual((method, error.code), ("HEAD", 404))

    def test_a_closure_lives_as_long_as_its_top_is_used(self):
        used = {
            "team/nix-cache-info": b"StoreDir: /nix/store\n", **self.path("libc", "libc", "elsewhere"),
            **self.path("lib", "libc", encode=gzip.compress), **self.path("app", "app", "lib")}

        def upload(files=used):
            for name in self.names:
                for key, content in files.items():
                    self.send("PUT", name, key, content)

        def use():
            for name in self.names:
                self.send("HEAD", name, f"team/{self.hash('app')}.narinfo")

        upload({**used, **self.path("old-lib", "libc"), **self.path("old-app", "old-lib")})
        self.keep_using(use, upload, set(used))

        # What cannot be read is named.
        for key, content in self.path("packed", encode=lzma.compress).items():
            self.send("PUT", "web", key, content)

        def fault():
            done = run(leasehold(), "doctor", "--json", "--api", f"unix:{self.node.api_path}", "--cache", "web")
            findings = json.loads(done.stdout)["findings"]
            return next((one["text"] for one in findings if (one["topic"], one["mark"]) == ("actions", "fault")), None)

        self.assertIn(
            f"narinfo files of Nix cannot be read from {self.nginx.url}/web/: team/{self.hash('packed')}.narinfo is neither "
            "text nor gzip", wait_until(fault, "the finding"))
        refusal = run(leasehold(), "check-config", "node", "--cache", "c:refs=nix")
        self.assertIn("refs: nix needs the cache's files: give --sidecar-content c=FOLDER", refusal.stdout)


@unittest.skipUnless("SOAK" in os.environ, "takes a minute and a real Nix: --soak")
class RealNix(BinaryCaches):
    """Each `nix copy --to` finds the narinfo files and uploads nothing, so nobody asks for a nar."""

    ttl = 8

    def setUp(self):
        installed = run(REPOSITORY / "Config/install-packages", "nix", timeout=600)
        self.assertTrue(shutil.which("nix"), installed.stderr)
        super().setUp()

    def nix(self, *arguments):
        """All calls are those of one machine, which remembers a narinfo for a second. Returns the output."""
        home = self.space / "home"
        done = run("nix", *arguments, timeout=120, environment={
            "HOME": str(home), "XDG_CACHE_HOME": str(home), "XDG_CONFIG_HOME": str(home), "NIX_CONF_DIR": str(home),
            "no_proxy": "127.0.0.1", "NIX_CONFIG": "experimental-features = nix-command\nsubstituters =\nbuild-users-group =\n"
            f"narinfo-cache-positive-ttl = 1\nstore = {self.space / 'store'}"})
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip()

    def closure(self, name):
        """Adds a chain of three paths to the store. Returns its top."""
        expression = f'builtins.toFile "libc" "{name}"'
        for path in ("lib", "app"):
            expression = f'builtins.toFile "{path}" "${{{expression}}}"'
        return self.nix("eval", "--raw", "--expr", expression)

    def copy(self, path):
        for name in self.names:
            self.nix("copy", "--to", f"{self.nginx.url}/{name}?write-nar-listing=1", path)

    def test_a_path_that_is_pushed_again_and_again_can_be_fetched(self):
        used, unused = self.closure("used"), self.closure("unused")
        self.copy(used)
        wanted = self.files("folder")
        self.assertEqual(len(wanted), 3 * 3 + 1, wanted)
        self.copy(unused)
        self.keep_using(lambda: self.copy(used), lambda: self.copy(used), wanted)
        for name in self.names:
            self.nix("copy", "--no-check-sigs", "--from", f"{self.nginx.url}/{name}", "--to", self.space / name, used)
            self.assertEqual(len(list((self.space / name).glob("nix/store/*-*"))), 3)
        wait_until(lambda: all(self.files(name) == {"nix-cache-info"} for name in self.names), "the end of all paths", 60)


if __name__ == "__main__":
    unittest.main()
