"""Each row of the table of clients in docs/nginx.md holds: what a client uses outlives several TTLs, and all else goes.

The clients, nginx with the shipped site, the node and a janitor have a network of their own.
`--soak`: also ccache's current release, Gradle 9 and Bazel 9."""

import math
import os
import re
import shlex
import time
import unittest

import build_tools
import yaml
from harness import REPOSITORY, Background, Workspace, leasehold, run, wait_until
from pypi import installed
from shipped import CONFIG, reported
from steady_use import again_after_a_stall, keep_using
from test_compiler_caches import CCACHE, SCCACHE
from test_shipped_cache import Container

SOAK = "SOAK" in os.environ
# Gradle treats every address but 127.0.0.1 as another machine.
HOST = "127.0.0.2"
LEAST_TTL_SECONDS = 4


def row(client):
    """The settings in the client's row: those that lead it to the cache, and those that make its use visible."""
    (line,) = re.findall(rf"(?m)^\| {client} \|.*", (REPOSITORY / "docs/nginx.md").read_text())
    cells = line.replace("HOST", HOST).split(" | ")[1:3]
    return [re.findall(r"`(.+?)`", cell.replace("\\|", "|")) for cell in cells]


def changed(text, old, new):
    if old not in text:
        raise AssertionError(f"the shipped file no longer has {old}")
    return text.replace(old, new)


class ClientCase(unittest.TestCase):
    """Entries do not expire until `use_until_clean` or `shorten_ttl` is called."""

    # If not, the kernel reports and the node deletes.
    is_reported = True

    def begin(self, policy=None, sidecar=None, locations=""):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        shipped = reported if self.is_reported else lambda name: (CONFIG / name).read_text()
        settings = yaml.safe_load(shipped("leasehold.yaml"))
        settings["sidecar"] |= sidecar or {}
        settings["sidecar"]["caches"]["ccache"] |= {"window": "250ms", "jitter": 0, **(policy or {})}
        server = changed(shipped("nginx-cache.conf"), "listen 127.0.0.1:8080;", f"listen 8080; {locations}\n")
        site = self.site = Container(self.space, yaml.safe_dump(settings), server, megabytes=200)
        # As systemd sets it.
        done = run(*site.inside, "sh", "-c", "echo 512 >/proc/sys/net/unix/max_dgram_qlen")
        if done.returncode != 0:
            self.skipTest(f"the length of the queue cannot be set here: {done.stderr}")
        site.spawn_node()
        site.wait_for_node()
        self.log, self.owners = site.node.log, {}
        if self.is_reported:
            self.log = self.space.own(Background(self.space, "janitor", [
                *site.inside, leasehold(), "janitor", "--cache", "ccache", "--root", self.space / "disk/ccache", "--events",
                site.events_path, "--grace", "1s"])).log

    def stored(self):
        """The time of the write for each key."""
        times = {}
        for key in self.site.files() - {".sccache_check"}:
            try:
                times[key] = (self.site.disk / "ccache" / key).stat().st_mtime_ns
            except FileNotFoundError:
                continue      # deleted since the listing
        return times

    def uploads(self, owner, work, count):
        """The files that `work` adds to the cache, when the sidecar knows them. sccache uploads after it has answered."""
        before = set(self.stored())
        work()

        def added():
            new = {key: written for key, written in self.stored().items() if key not in before}
            return len(new) == count and new.keys() <= self.site.entries("ccache").keys() and new

        files = wait_until(added, lambda: f"{count} entries for {owner} (files: {self.stored().keys() - before})", log=self.log)
        self.owners |= dict.fromkeys(files, owner)
        return files

    def shorten_ttl(self, use):
        """Sets a TTL in which this machine can call `use` several times. Returns it, and when that call began."""
        since = time.monotonic()
        use()
        ttl = max(LEAST_TTL_SECONDS, math.ceil(4 * (time.monotonic() - since)))
        done = self.site.command("set", f"ttl={ttl}s", "--yes")
        self.assertEqual(0, done.returncode, done.stderr)
        return ttl, since

    def use_until_clean(self, use, kept):
        self.assertLess(kept.keys(), self.stored().keys(), "something must go")
        ttl, since = self.shorten_ttl(use)
        keep_using(use, self.stored, kept, ttl, since, self.log, lambda keys: sorted({self.owners.get(key, key) for key in keys}))


class Compilers(ClientCase):
    """Each machine has a source and a local cache of its own."""

    def compile(self, name, *command):
        source = self.space / f"{name}.c"
        if not source.exists():
            source.write_text(f"int {name}(void) {{ return 1; }}\n")
        done = run(
            *self.site.inside, "env", "-i", f"PATH={os.environ['PATH']}", f"HOME={self.space}", f"CCACHE_DIR={self.space}/{name}",
            *command, "gcc", "-c", source, "-o", self.space / f"{name}.o")
        self.assertEqual(0, done.returncode, done.stderr)

    def start_sccache(self):
        (address,), visible = row("sccache")
        self.assertEqual([], visible)
        program = installed([SCCACHE]) / "bin/sccache"
        server = self.space.own(Background(self.space, "sccache", [
            *self.site.inside, "env", "-i", f"PATH={os.environ['PATH']}", f"HOME={self.space}", address, "SCCACHE_START_SERVER=1",
            "SCCACHE_NO_DAEMON=1", program]))
        # Without a server, a command would start one of its own.
        wait_until(lambda: run(*self.site.inside, "ss", "-Hltn", "sport", "4226").stdout, "sccache's server", log=server.log)
        return program

    def ccache_machines(self):
        """The program, the settings, and whether the server sees their use."""
        (writing,), visible = row("ccache 4.7 or later")
        (reading,), (remote_only,) = row("ccache that only reads")
        settings = [
            *((f"{writing} {one}", True) for one in visible), (f"{reading} {remote_only}", True), (writing, False),
            (f"{reading} CCACHE_RESHARE=1", False)]
        programs = ["ccache", *([installed([CCACHE]) / "bin/ccache"] if SOAK else [])]
        return [(program, shlex.split(text), is_seen) for program in programs for text, is_seen in settings]

    @again_after_a_stall
    def test_ccache_and_sccache_keep_what_they_use_with_these_settings_only(self):
        self.begin()
        sccache = self.start_sccache()
        kept = self.uploads("sccache", lambda: self.compile("used", sccache), 1)
        self.uploads("sccache's unused file", lambda: self.compile("unused", sccache), 1)
        uses, writing = [("used", sccache)], row("ccache 4.7 or later")[0]
        for number, (program, settings, is_seen) in enumerate(self.ccache_machines()):
            # A manifest and a result. The local cache has them too.
            files = self.uploads(f"{program} with {settings}", lambda: self.compile(f"machine{number}", *writing, program), 2)
            uses.append((f"machine{number}", *settings, program))
            kept |= files if is_seen else {}
        self.use_until_clean(lambda: [self.compile(*use) for use in uses], kept)


@unittest.skipUnless(SOAK, "like Compilers: --soak")
class CompilersAtAWatchedFolder(Compilers):
    is_reported = False


class Locations(ClientCase):
    """Other ways through nginx to the same files."""

    LOCATIONS = """
  access_log syslog:server=unix:/run/leasehold/hits.sock,nohostname,tag=ccache leasehold;
  location /ro/ { alias /var/cache/leasehold/ccache/; }
  location /unnamed/ { alias /var/cache/leasehold/ccache/; }
  location /mirror/ { alias /var/cache/leasehold/ccache/; access_log off; }
  location ~ ^/cache/(moved/.*) { if ($request_method = GET) { return 307 /mirror/$1; } alias /var/cache/leasehold/ccache/$1;
                                  dav_methods PUT; create_full_put_path on; }"""

    def get(self, path):
        return self.site.status("--location", f"http://{HOST}:8080{path}")

    def setUp(self):
        self.begin(sidecar={"strip": ["ccache=/ro/", "ccache=/cache/"]}, locations=self.LOCATIONS)
        self.uploads("curl", lambda: self.site.upload("{first,second,moved/a,unused}").process.wait(60), 4)

    def test_downloads_below_each_prefix_and_by_a_redirect_are_hits(self):
        site = self.site
        wait_until(lambda: min(entry["idle"] for entry in site.entries("ccache").values()) >= 1, "idle entries")
        begun = time.monotonic()
        paths = ["/cache/moved/absent", "/ro/first", "/cache/second", "/cache/moved/a"]
        self.assertEqual(["404", "200", "200", "200"], [self.get(path) for path in paths])

        def renewed():
            entries = site.entries("ccache")
            return {key for key, entry in entries.items() if entry["idle"] <= time.monotonic() - begun}

        wait_until(lambda: renewed() == {"first", "second", "moved/a"}, lambda: f"three hits ({renewed()})", log=site.node.log)

    def test_the_doctor_warns_of_downloads_with_the_caches_tag_outside_its_prefixes(self):
        self.assertEqual(["200"] * 8, [self.get("/unnamed/first") for _ in range(8)])
        (finding,) = wait_until(
            lambda: [one for one in self.site.findings() if ": 8 (such as /unnamed/" in one["text"]], "the count of all eight")
        self.assertIn(finding["mark"], ("note", "fault"), finding["text"])


@unittest.skipUnless(SOAK, "installs Gradle and takes minutes: --soak")
class Gradle(ClientCase):
    @again_after_a_stall
    def test_entries_in_use_stay_only_without_the_local_cache(self):
        self.begin()
        (flag, _, remote), (no_local,) = row("Gradle")
        gradle = build_tools.Gradle(self.space, self.site.inside)
        files = {}
        for project, settings in {"seen": [remote, no_local], "hidden": [remote], "unused": [remote, no_local]}.items():
            gradle.write(project, *settings)
            files[project] = self.uploads(project, lambda: self.assertEqual(0, gradle.build(project, flag)), gradle.TASKS)

        def use():
            self.assertEqual([gradle.TASKS] * 2, [gradle.build(project, flag) for project in ("seen", "hidden")])

        self.use_until_clean(use, files["seen"])
        gradle.write("hidden", remote, no_local)
        self.assertEqual(0, gradle.build("hidden", flag), "a new machine finds nothing of what was used all the time")


@unittest.skipUnless(SOAK, "installs Bazel and takes minutes: --soak")
class Bazel(ClientCase):
    NO_RETRY = "--experimental_remote_cache_eviction_retries=0"

    def begin_bazel(self, *targets):
        (remote,), _ = row("Bazel")
        self.begin()
        self.bazel = build_tools.Bazel(self.space, self.site.inside, *targets)
        # docs/reference/bazel.md wants this time shorter than the TTL.
        self.flags = [remote, f"--experimental_remote_cache_ttl={LEAST_TTL_SECONDS - 1}s"]

    def build_from_clean(self, target, *flags):
        self.bazel.clean()
        return self.bazel.build(target, *self.flags, *flags)

    def fill(self, target, *flags):
        """Returns the results and the outputs. Bazel also uploads each action and its command, and never asks for those."""
        files = self.uploads(target, lambda: self.build_from_clean(target, *flags), 4 * (self.bazel.PARTS + 1))
        outputs = {*self.bazel.parts(target), self.bazel.key(self.bazel.output(target))}
        return {key: files[key] for key in (*outputs, *(key for key in files if key.startswith("ac/")))}

    def assert_built(self, target, text):
        lines = [*(f"{target}.part{number}" for number in range(self.bazel.PARTS)), text]
        self.assertEqual(lines, self.bazel.output(target).splitlines())

    @again_after_a_stall
    def test_a_build_from_clean_in_each_ttl_keeps_all_unless_it_has_a_disk_cache(self):
        self.begin_bazel("seen", "hidden", "unused")
        disk, actions = f"--disk_cache={self.space}/disk-cache", self.bazel.PARTS + 1
        files = self.fill("seen")
        self.fill("hidden", disk)
        self.fill("unused")

        def use():
            self.assertIn(f"{actions} disk cache hit", self.build_from_clean("hidden", disk))
            self.assertIn(f"{actions} remote cache hit", self.build_from_clean("seen"))

        self.use_until_clean(use, files)
        self.bazel.edit("seen", "second")
        self.bazel.build("seen", *self.flags, self.NO_RETRY)
        self.assert_built("seen", "second")

    def lose_intermediate_outputs(self):
        self.begin_bazel("last")
        self.fill("last")
        self.assertIn("remote cache hit", self.build_from_clean("last"))
        parts = self.bazel.parts("last")
        self.assertLess(parts, self.site.files())
        ttl, _ = self.shorten_ttl(lambda: self.bazel.build("last", *self.flags))

        def are_gone():
            self.bazel.build("last", *self.flags)
            return not parts & self.site.files()

        wait_until(are_gone, "the end of the intermediate outputs", 3 * ttl + 20, log=self.log)
        self.assertEqual(0, self.site.command("set", "ttl=1h").returncode)
        self.bazel.edit("last", "second")

    def test_a_running_server_loses_intermediate_outputs_and_builds_them_again(self):
        self.lose_intermediate_outputs()
        self.assertIn("Lost inputs no longer available remotely", self.bazel.build("last", *self.flags))
        self.assert_built("last", "second")

    def test_a_running_server_without_retries_fails(self):
        self.lose_intermediate_outputs()
        status, said = self.bazel.try_build("last", *self.flags, self.NO_RETRY)
        self.assertNotEqual(0, status, said)
        self.assertRegex(said, r"(?i)failed: .*lost inputs.*last\.part0")


if __name__ == "__main__":
    unittest.main()
