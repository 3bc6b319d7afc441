"""The folders of package mirrors lose what can be fetched again, and stay valid. `--soak`: with a real devpi and a real Nix."""

import contextlib
import gzip
import hashlib
import os
import re
import shutil
import sqlite3
import struct
import time
import unittest
import urllib.parse
import urllib.request

import pypi
from folder_site import DAY, as_user
from harness import REPOSITORY, free_port, leasehold, run, wait_until
from live_paths import live_files
from real_tools import shared_cache
from real_tools.pip import wheel
from real_tools.served_case import ServedCase
from test_clean import Once

SOAK = bool(os.environ.get("SOAK"))
OLD = 60 * DAY


class Mirror(Once):
    def put(self, files):
        """Returns the names."""
        for name in self.write(list(files)):
            (self.root / name).write_bytes(files[name])
            os.utime(self.root / name, (time.time() - OLD,) * 2)
        return list(files)

    def age(self):
        self.run_as_user("find", self.root, "-depth", "-exec", "touch", "-h", "-d", "60 days ago", "{}", "+")

    def clean_below(self, folder, *flags):
        return self.run_as_user(leasehold(), "clean", self.root / folder, "--yes", *flags).stdout


def devpi_steps(value):
    """A value as devpi stores it."""
    if isinstance(value, dict):
        return b"J" + b"".join(devpi_steps(name) + devpi_steps(item) + b"P" for name, item in value.items())
    if isinstance(value, list):
        items = b"".join(devpi_steps(number) + devpi_steps(item) + b"P" for number, item in enumerate(value))
        return b"K" + struct.pack("!i", len(value)) + items
    if isinstance(value, tuple):
        return b"".join(map(devpi_steps, value)) + b"@" + struct.pack("!i", len(value))
    if isinstance(value, int):
        return b"F" + struct.pack("!i", value)
    return b"N" + struct.pack("!i", len(value)) + value.encode()


class Devpi(Mirror):
    """`root/pypi` was a mirror once, and has uploads now."""

    def setUp(self):
        super().setUp()
        self.own = self.put(dict.fromkeys([".nodeinfo", ".serverversion", ".event_serial"], b"1"))
        self.own += self.put({self.file(index): b"upload" for index in ("root/pypi", "team/dev", "unknown/pypi")})
        self.newest = self.file("team/public", "newest-1.0.whl")
        self.own += self.put({self.newest: b"copy", "+files/team/public/notes": b"text", ".sqlite": b""})
        self.mirrored = self.put(dict.fromkeys(
            [self.file("team/public", "a.whl"), "+files/team/public/+e/https_example.org/b.whl"], b"copy"))
        self.write_database()
        self.age()

    @staticmethod
    def file(index, name="lib-1.0.tar.gz"):
        return f"+files/{index}/+f/012/3456789abcdef/{name}"

    def write_database(self):
        """Small pages make trees of several levels, and rows that fill several pages."""
        changes = [(f"user{number}", {}) for number in range(2_000)]
        changes[0] = ("root", {"pypi": "mirror"})
        changes[700] = ("team", {"dev": "stage", "public": "mirror"})
        changes[1_500] = ("root", {"pypi": "stage"})
        with as_user(), contextlib.closing(sqlite3.connect(self.root / ".sqlite")) as database, database:
            database.executescript("""
                PRAGMA page_size = 512;
                CREATE TABLE changelog (serial INTEGER PRIMARY KEY, data BLOB NOT NULL);
                CREATE TABLE kv (key TEXT NOT NULL PRIMARY KEY, keyname TEXT, serial INTEGER)""")
            for serial, (user, types) in enumerate(changes):
                indexes = {name: {"title": "mirror" * 300, "type": kind} for name, kind in types.items()}
                renames = [f"{self.newest}-0123abcd-tmp"] if serial == len(changes) - 1 else []
                change = ({f"{user}/.config": ("USER", -1, {"indexes": indexes})}, renames)
                database.execute("INSERT INTO changelog VALUES (?, ?)", (serial, devpi_steps(change) + b"Q"))
                database.execute("REPLACE INTO kv VALUES (?, 'USER', ?)", (f"{user}/.config", serial))

    def test_only_the_files_of_mirrors_go_whichever_folder_is_named(self):
        for folder in (".", "+files", "+files/team", "+files/team/public"):
            self.put(dict.fromkeys(self.mirrored, b"copy"))
            self.clean_below(folder)
            self.assertEqual(self.own, self.present(self.own + self.mirrored), folder)
        for folder in ("+files/root/pypi", "+files/team/dev/+f", "+files/team/dev/+f/012/3456789abcdef"):
            self.clean_below(folder, "--unit", "file")
            self.assertEqual(self.own, self.present(self.own), folder)

    def test_a_damaged_database_keeps_everything(self):
        content = (self.root / ".sqlite").read_bytes()
        for damaged in (content[:2_000], content[:512] + b"\xff" * len(content), content[:18] + b"\2\2" + content[20:]):
            self.put({".sqlite": damaged})
            self.assertIn("devpi has no record", self.clean("--yes"))
            self.assertEqual(self.own + self.mirrored, self.present(self.own + self.mirrored))

    def test_watch_keeps_what_is_requested(self):
        used, unused = self.mirrored
        self.read(used)
        self.watch()
        self.outlive([used], [unused])
        self.assertEqual(self.own, self.present(self.own))


@unittest.skipUnless(SOAK, "downloads devpi: --soak")
class RealDevpi(Mirror):
    def setUp(self):
        super().setUp()
        with shared_cache():
            self.programs = pypi.installed(["devpi-server==6.22.*", "devpi-client==7.*"])
        self.upstream = ServedCase(self)
        self.upstream.variables["PYTHONPATH"] = self.programs
        self.url = f"http://127.0.0.1:{free_port()}"
        for project in ("hot", "old", "new"):
            name, content = f"{project}-1.0-py3-none-any.whl", wheel(project)
            digest = f"#sha256={hashlib.sha256(content).hexdigest()}" if project == "old" else ""
            self.upstream.serve(f"/{name}", content)
            page = f'<a href="/{name}{digest}">{name}</a>'.encode()
            self.upstream.serve(f"/simple/{project}/", page, {"Content-Type": "text/html"}, is_download=False)
        index = b'<a href="hot/">hot</a><a href="old/">old</a><a href="new/">new</a>'
        self.upstream.serve("/simple/", index, {"Content-Type": "text/html"}, is_download=False)

    def devpi(self, program, *arguments):
        return self.upstream.run(pypi.PYTHON, self.programs / "bin" / program, *arguments, folder=self.home)

    @contextlib.contextmanager
    def serving(self):
        server = self.background(
            "env", "-i", f"PYTHONPATH={self.programs}", pypi.PYTHON, self.programs / "bin/devpi-server", "--serverdir",
            self.root, "--listen", self.url.removeprefix("http://"))
        wait_until(lambda: "Serving on" in server.text() or server.process.poll() is not None, "the start", 120)
        self.assertIsNone(server.process.poll(), server.text())
        yield
        server.process.terminate()
        server.process.wait()

    def fetch(self, index, project):
        """Returns what the server has downloaded for it."""
        page = f"{self.url}/{index}/+simple/{project}/"
        link = re.search(r'href="([^"]+\.whl)', urllib.request.urlopen(page, timeout=60).read().decode())[1]
        self.assertGreater(len(urllib.request.urlopen(urllib.parse.urljoin(page, link), timeout=60).read()), 100_000)
        return self.upstream.downloads()

    def wheels(self):
        wheels = [path for path in live_files(self.root) if path.suffix == ".whl"]
        return sorted(f"{path.parts[-5 if '+f' in path.parts else -4]}/{path.name[:3]}" for path in wheels)

    def test_the_server_fetches_again_what_has_gone_and_serves_its_uploads(self):
        self.devpi("devpi-init", "--serverdir", self.root, "--no-root-pypi")
        [upload] = self.upstream.write(self.home, {"own-1.0-py3-none-any.whl": wheel("own")})
        with self.serving():
            self.devpi("devpi", "use", self.url)
            self.devpi("devpi", "login", "root", "--password", "")
            self.devpi("devpi", "index", "-c", "public", "type=mirror", f"mirror_url={self.upstream.url}/simple/")
            self.devpi("devpi", "index", "-c", "pypi")
            self.devpi("devpi", "upload", "--index", "root/pypi", upload)
            for project in ("old", "hot", "new"):
                self.assertEqual(1, len(self.fetch("root/public", project)))
                wait_until(lambda: f"public/{project}" in self.wheels(), "the stored file")
            self.age()
            self.assertEqual([], self.fetch("root/public", "hot"))
            self.clean("--yes")
            self.assertEqual(["public/hot", "public/new", "pypi/own"], self.wheels())
            self.assertEqual(1, len(self.fetch("root/public", "old")))
            wait_until(lambda: "public/old" in self.wheels(), "the stored file")
        self.age()
        self.clean_below("+files")
        # The server does not start without the file of its last change.
        self.assertEqual(["public/new", "pypi/own"], self.wheels())
        with self.serving():
            self.assertEqual([], self.fetch("root/pypi", "own"))
            self.assertEqual(1, len(self.fetch("root/public", "hot")))


def narinfo(name):
    return hashlib.md5(name.encode()).hexdigest().replace("e", "z") + ".narinfo"


class Nix(Mirror):
    """`app` and `old` need `libc`, each through a library. `twin` has the archive of `lib`."""

    NEEDS = {"libc": ["libc"], "lib": ["libc"], "app": ["lib"], "old-lib": ["libc"], "old": ["old-lib"], "twin": []}
    ARCHIVES = {name: f"nar/{name.replace('twin', 'lib')}.nar.xz" for name in NEEDS}
    CLOSURE = ["libc", "lib", "app"]

    def fill(self, folder=""):
        files = {"nix-cache-info": b"StoreDir: /nix/store\n"}
        for name, needs in self.NEEDS.items():
            references = " ".join(narinfo(other).replace(".narinfo", f"-{other}") for other in needs)
            files[self.ARCHIVES[name]] = bytes(100_000)
            files[narinfo(name)] = f"URL: {self.ARCHIVES[name]}\nReferences: {references}\n".encode()
        return self.put({folder + name: content for name, content in files.items()})

    def paths(self, folder=""):
        """The store paths that the cache offers. Fails unless it can deliver them."""
        offered = [name for name in self.NEEDS if self.present([folder + narinfo(name)])]
        needed = [folder + file for name in offered for file in (self.ARCHIVES[name], *map(narinfo, self.NEEDS[name]))]
        self.assertEqual(needed, self.present(needed))
        return offered

    def test_a_read_of_a_narinfo_keeps_its_closure(self):
        self.fill()
        self.read(narinfo("app"))
        preview = self.clean("--dry-run")
        result = self.clean("--yes")
        self.assertEqual(self.CLOSURE, self.paths())
        self.assertEqual(3, len(os.listdir(self.root / "nar")))
        self.assertEqual(*(re.search(r"\d+ of \d+ entries \(.*?\)", text)[0] for text in (preview, result)))

    def test_a_size_limit_takes_the_tops_first(self):
        self.fill()
        self.read(narinfo("app"))
        for limit, left in (("350KB", self.CLOSURE), ("250KB", ["libc", "lib"]), ("150KB", ["libc"]), ("1", [])):
            self.clean("--ttl", "365d", "--max-size", limit, "--yes")
            self.assertEqual(left, [name for name in self.paths() if name != "twin"], limit)

    def test_archives_stay_if_their_narinfo_cannot_go_or_cannot_be_read(self):
        files = self.fill()
        self.assertIn("a larger entry of Nix", self.clean_below("nar"))
        self.put({narinfo("packed"): gzip.compress(b"URL: nar/old.nar.xz\n")})
        self.assertIn("cannot be read as text", self.clean("--yes"))
        self.assertEqual(files, self.present(files))
        (self.root / narinfo("packed")).unlink()
        self.clean("--exclude", narinfo("app"), "--yes")
        self.assertEqual(self.CLOSURE, self.paths())

    def watch_with_reads(self, folder):
        self.fill(folder)
        top = folder + narinfo("app")
        self.read(top)
        self.watch()
        self.outlive([top], [folder + self.ARCHIVES["old-lib"], folder + narinfo("twin")], ttls=2.5)
        self.assertEqual(self.CLOSURE, self.paths(folder))

    def test_watch_follows_the_references(self):
        self.watch_with_reads("")

    def test_watch_follows_them_in_a_subfolder(self):
        self.watch_with_reads("team/")


@unittest.skipUnless(SOAK, "needs a real Nix: --soak")
class RealNix(Mirror):
    def nix(self, *arguments):
        settings = f"experimental-features = nix-command\nsubstituters =\nstore = {self.home}/store"
        variables = {"NIX_CONFIG": settings, "PATH": "/usr/bin", "TMPDIR": str(self.home)}
        return self.run_as_user("nix", *arguments, environment=variables).stdout

    def test_what_is_left_can_be_fetched_and_the_rest_pushed_again(self):
        installer = REPOSITORY / "Config/install-packages"
        installed = run("flock", installer, installer, "nix", timeout=600)
        self.assertTrue(shutil.which("nix"), installed.stderr)
        cache = f"file://{self.root}"
        used, unused = (
            self.nix("eval", "--raw", "--expr", f'builtins.toFile "{name}" "{name} ${{builtins.toFile "libc" "text"}}"')
            for name in ("used", "unused"))
        self.nix("copy", "--to", cache, used, unused)
        self.age()
        self.read(os.path.basename(used).replace("-used", ".narinfo"))
        self.clean("--yes")
        self.assertEqual(2, len(os.listdir(self.root / "nar")))
        self.nix("copy", "--no-check-sigs", "--from", cache, "--to", self.home / "first", used)
        self.nix("copy", "--to", cache, unused)
        self.nix("copy", "--no-check-sigs", "--from", cache, "--to", self.home / "second", unused)


class OnlyProtected(Mirror):
    def test_verdaccio_keeps_its_database_and_its_packages(self):
        files = self.write([".verdaccio-db.json", "own/package.json", "own/own-1.0.0.tgz"], age=OLD)
        for flags in ([], ["--unit", "file"]):
            self.assertNotIn("--unit file", self.clean("--yes", *flags))
            self.assertEqual(files, self.present(files))

    def test_athens_names_the_flag_that_deletes_whole_versions(self):
        used, unused = (
            self.put({f"example.org/lib/{version}/{name}": bytes(1 << 20) for name in ("go.mod", "source.zip", f"{version}.info")})
            for version in ("v1.1.0", "v1.0.0"))
        self.age()
        self.read(used[0])
        self.assertIn("--unit marker=source.zip", self.clean("--yes"))
        self.assertEqual(used + unused, self.present(used + unused))
        self.clean("--unit", "marker=source.zip", "--yes")
        self.assertEqual(used, self.present(used + unused))


if __name__ == "__main__":
    unittest.main()
