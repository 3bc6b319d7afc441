"""`refs=bazel`: a client that asks only for the results of actions never loses their outputs. `--soak`: a real Bazel with minimal
downloads builds a project of some hundred actions for 20 minutes, while all that it does not use expires within a minute."""

import json
import os
import pathlib
import random
import shutil
import subprocess
import time
import unittest

from bazel_client import Action, BazelClient
from harness import PKI, Background, Nginx, Node, Workspace, leasehold, run, tail, total, wait_until
from live_paths import live_files
from verdict import note_repeat

TTL = 5
CACHE = f"ttl={TTL}s,window=500ms,jitter=0,refs=bazel"


class MinimalDownloads(unittest.TestCase):
    """The results are read from the folder, or by HTTP from the server whose log reports the hits. The log is a file: a sender of
    datagrams does not wait for a full socket, and a file whose upload nobody reports would stay for ever."""

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        log = cls.space / "access.log"
        cls.nginx = Nginx(cls.space, log)
        cls.root = cls.nginx.blobs / "cache"
        flags = []
        for name in ("web", "quiet"):
            flags += ["--sidecar-content", f"{name}=http://127.0.0.1:{cls.nginx.port}/cache/{name}/"]
        for name in ("folder", "old", "wrong"):
            flags += ["--sidecar-content", f"{name}={cls.root / name}"]
        for name in ("folder", "web", "old", "quiet", "wrong"):
            flags += ["--sidecar-tail", f"{name}={log}", "--sidecar-strip", f"{name}=/cache/{name}/"]
            (cls.root / name).mkdir()
        caches = [f"{name}:{CACHE}" for name in ("folder", "web", "old")]
        caches += ["quiet:ttl=1d,refs=bazel", "wrong:ttl=1h,refs=bazel"]
        cls.node = cls.space.own(Node(cls.space, PKI(cls.space / "pki"), caches=caches, extra=flags).start(120))
        for name in ("folder", "web", "old"):
            cls.space.own(Background(cls.space, f"janitor-{name}", [
                leasehold(), "janitor", "--cache", name, "--root", cls.root / name, "--events", cls.node.events_path,
                "--grace", "1s"]))

    def files(self, name):
        root = self.root / name
        return {str(path.relative_to(root)) for kind in ("ac", "cas") for path in live_files(root / kind)}

    def actions(self, name, count):
        made = [Action(f"{name}{number}", [f"{name} {number} {output}".encode() for output in range(3)])
                for number in range(count)]
        return [*made, Action(f"{name} tree", [], [f"{name} leaf {number}".encode() for number in range(40)])]

    def adopt(self, cache):
        result = run(
            leasehold(), "import", "--api", f"unix:{self.node.api_path}", "--cache", cache, "--root", self.root / cache)
        self.assertEqual(result.returncode, 0, result.stderr)

    def fill(self, actions, used):
        """Fills the cache `old` as if it had existed before the sidecar, and only these results had been used."""
        month = time.time() - 30 * 86_400
        for action in actions:
            for key, content in (*action.blobs.items(), (action.key, action.result)):
                path = self.root / "old" / key
                path.parent.mkdir(exist_ok=True)
                path.write_bytes(content)
                if action not in used or key != action.key:
                    os.utime(path, (month, month))
        self.adopt("old")

    def test_outputs_live_as_long_as_their_action_is_used(self):
        clients = {name: BazelClient(self.nginx.port, f"/cache/{name}") for name in ("folder", "web", "old")}
        used, unused = self.actions("used", 6), self.actions("unused", 6)
        wanted = {key for action in used for key in (action.key, *action.blobs)}
        built = stalled = time.monotonic()
        for name in ("folder", "web"):
            self.assertEqual(clients[name].build(used + unused), [])
        self.fill(used + unused, used)
        has_stalled = False

        def has_lasted():
            """Whether all that is used has stayed for more than two TTLs, and nothing else is left. Only if the machine has
            stood still for a TTL between two builds may something be lost. It is then uploaded again, as by Bazel."""
            nonlocal built, stalled, has_stalled
            begun, losses = time.monotonic(), []
            for name, client in clients.items():
                cached = client.build(used)
                files = self.files(name)
                lost = [action for action in cached if not files.issuperset(action.blobs)]
                for action in lost:
                    client.upload(action)
                if lost or len(cached) < len(used):
                    losses.append(f"{name}: {len(lost)} without outputs, {len(used) - len(cached)} gone")
            now = time.monotonic()
            if now - built > TTL:
                note_repeat(f"{now - built:.1f} s between two builds, with a TTL of {TTL} s")
                stalled, has_stalled = now, True
            built = begun
            # The janitor deletes what was evicted during a stall a moment later.
            if not has_stalled or now > stalled + 2 * TTL:
                self.assertEqual([], losses)
            return now > stalled + 2.5 * TTL and all(self.files(name) == wanted for name in clients)

        def state():
            left = {name: (len(self.files(name) - wanted), len(wanted - self.files(name))) for name in clients}
            return f"the end of what is unused (too many, too few: {left})"

        wait_until(has_lasted, state, 120, interval=0.5)
        for name, client in clients.items():
            self.assertEqual(client.lost_inputs(used), [], name)

    def test_the_sidecars_own_downloads_are_no_hits(self):
        action = Action("quiet", [b"quiet"])
        hour = time.time() - 3_600
        for key, content in (*action.blobs.items(), (action.key, action.result)):
            path = self.root / "quiet" / key
            path.parent.mkdir()
            path.write_bytes(content)
            os.utime(path, (hour, hour))
        self.adopt("quiet")

        def count(name, **labels):
            return total(self.node.sidecar_metrics(), name, cache="quiet", **labels)

        wait_until(lambda: count("leasehold_actions_read_total", outcome="read") == 1, "the reading")
        wait_until(lambda: count("leasehold_hook_lines_total", meaning="report") == 1, "the log's report of it")
        entry = self.node.entry("quiet", action.key)
        self.assertEqual(entry["refs"], list(action.blobs))
        self.assertGreater(entry["idle"], 3_500)

    def test_a_wrong_folder_is_reported(self):
        action = Action("somewhere", [b"else"])
        for key in (*action.blobs, action.key):
            self.assertEqual(self.node.call("PUT", f"/v1/caches/wrong/entries/{key}")[0], 201)

        def finding():
            done = run(leasehold(), "doctor", "--json", "--api", f"unix:{self.node.api_path}", "--cache", "wrong")
            return next(one for one in json.loads(done.stdout)["findings"] if one["topic"] == "actions")

        wait_until(lambda: finding()["mark"] == "fault", "the finding")
        self.assertIn(f"cannot be read from {self.root / 'wrong'}: none of them is there", finding()["text"])
        self.assertEqual(total(self.node.sidecar_metrics(), "leasehold_actions_unread", cache="wrong"), 1)
        self.assertEqual(self.node.entry("wrong", action.key)["state"], "live")

    def test_a_policy_without_the_place_is_refused(self):
        result = run(leasehold(), "check-config", "node", "--cache", "c:refs=bazel")
        self.assertEqual(result.returncode, 1)
        self.assertIn("refs: bazel needs the cache's files: give --sidecar-content c=FOLDER", result.stdout)


@unittest.skipUnless("SOAK" in os.environ, "takes 20 minutes and a real Bazel: --soak")
class RealBazel(unittest.TestCase):
    """Three layers of actions. Each build changes some sources. What depends on them runs again, and needs outputs that this
    Bazel has never downloaded."""

    minutes = float(os.environ.get("BAZEL_MINUTES", 20))
    interval = 30
    parts, groups = 150, 50

    def setUp(self):
        if not shutil.which("bazel"):
            self.skipTest("no bazel: Config/install-packages bazel")
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.workspace = pathlib.Path(str(self.space / "workspace"))
        self.workspace.mkdir()
        self.log = self.space / "bazel.log"
        self.addCleanup(self.end_bazel)
        self.write_project()
        self.build()
        begun = time.monotonic()
        self.build()
        # A minute. On a busy machine it is longer, because a build must not last longer than a lease.
        self.ttl = int(max(60, 4 * (time.monotonic() - begun)))

    def start_cache(self):
        hits = self.space / "hits.sock"
        self.nginx = Nginx(self.space, f"syslog:server=unix:{hits},nohostname,tag=bazel")
        root = self.nginx.blobs / "cache"
        self.node = self.space.own(Node(
            self.space, PKI(self.space / "pki"), caches=[f"bazel:ttl={self.ttl}s,window=5s,refs=bazel"],
            extra=["--sidecar-syslog", hits, "--sidecar-strip", "/cache/", "--sidecar-content", f"bazel={root}"]).start(120))
        self.space.own(Background(self.space, "janitor", [
            leasehold(), "janitor", "--cache", "bazel", "--root", root, "--events", self.node.events_path, "--grace", "30s"]))

    def end_bazel(self):
        self.bazel("shutdown")
        subprocess.run(["chmod", "-R", "u+w", str(self.space / "output")], check=False)

    def bazel(self, *arguments):
        with open(self.log, "w") as log:
            return subprocess.run(
                ["bazel", f"--output_user_root={self.space / 'output'}", "--nohome_rc", "--max_idle_secs=600", *arguments],
                cwd=self.workspace, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT, check=False).returncode

    def build(self, *flags):
        """A build as on another machine: nothing is left of the last one."""
        self.assertEqual(self.bazel("clean"), 0, tail(self.log))
        status = self.bazel("build", *flags, "--spawn_strategy=local", "--curses=no", "--color=no", "//:all")
        self.assertEqual(status, 0, tail(self.log, 40))

    def write_project(self):
        (self.workspace / "WORKSPACE").touch()
        for number in range(self.parts):
            (self.workspace / f"source{number}.txt").write_text(f"{number} as it was first\n")
        (self.workspace / "BUILD").write_text(f"""
[genrule(name = "part%d" % n, srcs = ["source%d.txt" % n], outs = ["part%d.txt" % n], cmd = "cat $< $< > $@")
 for n in range({self.parts})]
[genrule(name = "group%d" % n, srcs = ["part%d.txt" % m for m in range(n, {self.parts}, {self.groups})],
         outs = ["group%d.txt" % n], cmd = "cat $(SRCS) > $@") for n in range({self.groups})]
genrule(name = "all", srcs = ["group%d.txt" % n for n in range({self.groups})], outs = ["all.txt"], cmd = "cat $(SRCS) > $@")
""")

    def test_no_input_is_lost(self):
        self.start_cache()
        random.seed(7)
        begun, builds, added = time.monotonic(), 0, 0
        while time.monotonic() < begun + self.minutes * 60:
            for number in random.sample(range(self.parts), 8):
                (self.workspace / f"source{number}.txt").write_text(f"{number} in build {builds}\n")
            self.build(f"--remote_cache={self.nginx.url}", "--remote_download_minimal", "--remote_timeout=60")
            builds += 1
            added = total(self.node.sidecar_metrics(), "leasehold_hits_total", outcome="registered")
            summary = next((line for line in self.log.read_text().splitlines() if " processes: " in line), "")
            print(f"{time.monotonic() - begun:6.0f} s  build {builds}: {len(self.nginx.files())} of {added:.0f} files; {summary}",
                  flush=True)
            time.sleep(max(0.0, begun + builds * self.interval - time.monotonic()))
        self.assertLess(len(self.nginx.files()), added, "nothing has gone")
        wait_until(lambda: not self.nginx.files(), "the end of all files after the last build", 5 * self.ttl)


if __name__ == "__main__":
    unittest.main()
