"""`leasehold import` on a real directory, and on nginx's proxy cache."""

import contextlib
import json
import os
import pty
import signal
import subprocess
import time
import unittest
from pathlib import Path

from harness import PKI, Background, Nginx, Node, Workspace, free_port, leasehold, patient, run, spawn, wait_until
from privileges import require_namespaces
from processes import Process


class Import(unittest.TestCase):
    caches = [
        "c:ttl=1h,window=1m,jitter=0,register=explicit", "old:ttl=20s,window=1s,jitter=0,register=explicit",
        "bazel:ttl=1h,jitter=0", "many:ttl=1h,jitter=0", "other:ttl=1h,jitter=0",
        "slow:ttl=1h,jitter=0", "proxy:ttl=1h,window=1s,jitter=0"]

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        (cls.space / "proxy.log").touch()
        cls.node = cls.space.own(Node(
            cls.space, PKI(cls.space / "pki"), caches=cls.caches,
            extra=["--sidecar-tail", f"proxy={cls.space}/proxy.log"]).start())

    def folder(self, name, files, age=0):
        root = self.space / name
        for path, size in files.items():
            (root / path).parent.mkdir(parents=True, exist_ok=True)
            (root / path).write_bytes(b"x" * size)
            self.age(root / path, age)
        return root

    def age(self, path, seconds):
        os.utime(path, (time.time() - seconds,) * 2)

    def command(self, cache, root, *flags):
        return [leasehold(), "import", "--api", f"unix:{self.node.api_path}", "--cache", cache, "--root", root, *flags]

    def adopt(self, cache, root, *flags, code=0):
        # The tests set the access times themselves, so the file system need not record them.
        if os.statvfs(root.parent).f_flag & os.ST_NOATIME:
            flags = [*flags, "--ignore-times"]
        result = run(*self.command(cache, root, *flags))
        self.assertEqual(result.returncode, code, result.stderr + result.stdout)
        return result.stdout if code == 0 else result.stderr

    def test_files_become_entries_with_their_idle_time(self):
        root = self.folder("plain", {"ab/abcd": 7, "cd/x y%": 9, "ünï": 1}, age=600)
        (root / "link").symlink_to("/etc/passwd")
        (root / "out").symlink_to("/etc")
        os.link(root / "ab/abcd", root / "ab/same")
        before = json.loads(self.adopt("c", root, "--dry-run", "--json").splitlines()[0])
        self.assertEqual((before["key"], before["size"]), ("ab/abcd", 7))
        self.assertEqual(self.node.entries("c"), {})
        said = self.adopt("c", root)
        self.assertIn("4 files registered of 4", said)
        self.assertIn("2 links passed over", said)
        entries = self.node.entries("c")
        self.assertEqual({key: entry["size"] for key, entry in entries.items()},
                         {"ab/abcd": 7, "ab/same": 7, "cd/x y%": 9, "ünï": 1})
        for entry in entries.values():
            self.assertTrue(595 < entry["idle"] < 660, entry)
            self.assertTrue(3_660 - 660 < entry["remaining"] <= 3_660 - 599, entry)

        # Nothing changes the second time. A hit gives a full lease, which an import does not shorten.
        self.assertEqual(self.node.call("POST", "/v1/caches/c/hit/ab/abcd")[0], 204)
        self.assertGreater(self.node.entry("c", "ab/abcd")["remaining"], 3_600)
        summary = json.loads(self.adopt("c", root, "--json"))
        self.assertEqual((summary["registered"], summary["known"], summary["complete"]), (0, 4, True))
        self.assertGreater(self.node.entry("c", "ab/abcd")["remaining"], 3_600)
        self.assertLess(self.node.entry("c", "cd/x%20y%25")["remaining"], 3_061)

    def test_the_first_eviction_does_not_wait_a_whole_ttl(self):
        root = self.folder("aged", {"stale": 3}, age=86_400)
        self.folder("aged", {"fresh": 4})
        lines = self.node.subscribe("janitor-of-old", cache="old")
        self.addCleanup(lines.stop)
        lines.expect("hello")
        begun = time.monotonic()
        self.adopt("old", root)
        event = lines.expect("evict", seconds=19)
        self.assertLess(time.monotonic() - begun, 19, "before the TTL")
        self.assertEqual((event["key"], event["why"], event["size"]), ("stale", "expired", 3))
        self.assertEqual(self.node.entry("old", "fresh")["state"], "live")
        lines.send(f"ack to {event['seq']}")
        lines.expect("ok")

    def test_layouts(self):
        digest = "0123456789abcdef" * 4
        root = self.folder("bazel", {
            f"cas/01/{digest}": 5, f"ac/01/{digest}": 6, "tmp/upload.1": 7, f"cas/ff/{digest}": 8})
        said = self.adopt("bazel", root, "--layout", "bazel-disk")
        self.assertIn("2 not of this layout", said)
        self.assertEqual({key: entry["size"] for key, entry in self.node.entries("bazel").items()},
                         {f"cas/{digest}": 5, f"ac/{digest}": 6})
        self.assertIn("layout", self.adopt("bazel", root, "--layout", "{kee}", code=1))

    def test_other_folders_of_bazel_and_bazel_remote(self):
        digest = "0123456789abcdef" * 4
        root = self.folder("variants", {f"blake3/cas/01/{digest}": 5, f"raw/01/{digest}": 6})

        def tried(layout):
            done = run(
                leasehold(), "import", "--api", f"unix:{self.node.api_path}", "--cache", "bazel", "--root", root, "--dry-run",
                "--layout", layout)
            return {json.loads(line)["key"] for line in done.stdout.splitlines()}, done.stderr

        keys, said = tried("bazel-disk")
        self.assertEqual(keys, {f"blake3/cas/{digest}"})
        self.assertIn("--disable_http_ac_validation keeps results in raw/: give --layout bazel-disk:raw", said)
        self.assertEqual(tried("bazel-disk:raw")[0], {f"blake3/cas/{digest}", f"ac/{digest}"})

    def test_nginx_as_a_caching_proxy(self):
        """Its files are named by digests of their keys, and contain the keys; its log is configured to write the same keys."""
        origin = Nginx(self.space, "off;#")
        (self.space / "blobs/cache/x").write_bytes(b"x" * 1_000)
        (self.space / "blobs/cache/y z").write_bytes(b"y" * 10)
        port, folder = free_port(), self.space / "proxy"
        folder.mkdir()
        temporary = " ".join(
            f"{kind}_temp_path {folder}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (folder / "nginx.conf").write_text(f"""
daemon off; pid {folder}/pid; error_log {folder}/error.log warn; {"user root;" if os.geteuid() == 0 else ""}
events {{ }}
http {{
  access_log off; {temporary}
  proxy_cache_path {folder}/files levels=1:2 keys_zone=z:1m use_temp_path=off;
  log_format leasehold '$request_method $status - /$scheme://$proxy_host$request_uri';
  server {{
    listen 127.0.0.1:{port};
    location / {{
      proxy_pass http://127.0.0.1:{origin.port}; proxy_cache z; proxy_cache_valid 200 1h;
      access_log {self.space}/proxy.log leasehold if=$logged;
    }}
  }}
  map $http_silent $logged {{ "" 1; default 0; }}
}}
""")
        nginx = Background(self.space, "proxy-nginx", ["nginx", "-e", folder / "error.log", "-c", folder / "nginx.conf"])
        self.addCleanup(nginx.stop)
        url = f"http://127.0.0.1:{port}/cache"

        def fetch(path, *flags):
            return run("curl", "--silent", "--output", "/dev/null", "--write-out", "%{http_code}", *flags, f"{url}/{path}").stdout

        wait_until(lambda: fetch("x", "-H", "silent: 1") == "200", "nginx's first answer")
        self.assertEqual(fetch("y%20z", "-H", "silent: 1"), "200")

        def files():
            # The janitor removes emptied folders meanwhile, which `os.walk` permits.
            paths = {Path(parent) / name for parent, _, names in os.walk(folder / "files") for name in names}
            return {path for path in paths if ".leasehold" not in str(path)}

        wait_until(lambda: len(files()) == 2, "two files in the cache")
        for path in files():
            self.age(path, 300)
        self.assertIn("2 files registered of 2", self.adopt("proxy", folder / "files", "--layout", "nginx"))
        key = f"http://127.0.0.1:{origin.port}/cache/x"
        self.assertEqual(set(self.node.entries("proxy")), {key, f"http://127.0.0.1:{origin.port}/cache/y%20z"})
        self.assertGreater(self.node.entry("proxy", key)["idle"], 299)
        self.assertEqual(fetch("x"), "200")
        wait_until(lambda: self.node.entry("proxy", key)["idle"] < 100, "the hit")
        janitor = Background(self.space, "proxy-janitor", [
            leasehold(), "janitor", "--cache", "proxy", "--root", folder / "files", "--layout", "nginx", "--grace", "0s",
            "--events", self.node.events_path])
        self.addCleanup(janitor.stop)
        self.assertEqual(self.node.call("DELETE", f"/v1/caches/proxy/entries/{key}")[0], 202)
        wait_until(lambda: len(files()) == 1, "the deletion of the file")
        self.assertEqual(fetch("x", "-H", "silent: 1"), "200", "a miss for nginx, and no harm")

    def test_an_interrupted_import_goes_on(self):
        root = self.folder("many", {f"{number % 100:02}/{number}": 1 for number in range(3_000)})
        state = self.space / "import-state"
        # Slow, so that this test may stand still before it interrupts.
        flags = ["--rate", "200", "--state", state]
        first = spawn(self.command("many", root, *flags), self.space / "import.log")
        wait_until(lambda: self.node.totals("many")["live"] >= 400, "the first files", 20)
        first.send_signal(signal.SIGKILL)
        first.wait()
        self.assertTrue(state.exists())
        have = self.node.totals("many")["live"]
        self.assertLess(have, 3_000)
        second = json.loads(self.adopt("many", root, "--rate", "0", "--state", state, "--json"))
        self.assertLess(second["files"], 3_000 - have + 1_000, "what was done is not read again")
        self.assertEqual(self.node.totals("many")["live"], 3_000)
        self.assertFalse(state.exists())
        # A saved position belongs to one import.
        third = spawn(self.command("many", root, *flags), self.space / "import.log")
        wait_until(state.exists, "a position")
        third.send_signal(signal.SIGINT)
        self.assertEqual(third.wait(10), 130)
        self.assertIn("interrupted", (self.space / "import.log").read_text())
        self.assertIn("belongs to another import", self.adopt("other", root, "--state", state, code=1))

    def test_the_rate_is_kept_and_a_restart_is_survived(self):
        root = self.folder("slow", {f"{number}": 1 for number in range(600)})
        begun = time.monotonic()
        importing = Background(self.space, "slow-import", self.command("slow", root, "--rate", "150"))
        self.addCleanup(importing.stop)
        wait_until(lambda: self.node.totals("slow")["live"] >= 150, "the first files")
        self.node.stop()
        self.node.start()
        self.assertEqual(importing.process.wait(30), 0, importing.text())
        self.assertGreater(time.monotonic() - begun, 2.5)
        self.assertTrue(set(map(str, range(600))) <= set(self.node.entries("slow")))

    def test_a_terminal_sees_a_bar_and_a_file_lines(self):
        root = self.folder("bar", {f"bar/{number}": 1_000 for number in range(60)})
        terminal, inner = pty.openpty()
        self.addCleanup(os.close, terminal)
        importing = Process(self.command("slow", root, "--rate", "20"), stdin=subprocess.DEVNULL, stdout=inner)
        os.close(inner)
        seen = b""
        with contextlib.suppress(OSError):
            while chunk := os.read(terminal, 4_096):
                seen += chunk
        self.assertEqual(importing.wait(patient(10)), 0)
        text = seen.decode()
        # While a request hangs there is no time to draw the next bar.
        self.assertRegex(
            text, "█+░+ (33 %  20 files, 19.5|66 %  40 files, 39.1) KiB, [0-9.]+/s, [0-9.]+s left")
        self.assertRegex(text, r"60 files registered of 60, 58.6 KiB, in ([2-9]\.\d|\d\d)s")
        self.assertNotIn("█", self.adopt("slow", root))

    def test_where_reads_leave_no_trace_all_files_count_as_used_now(self):
        root = self.space / "noatime"
        root.mkdir()
        mount = ["mount", "-t", "tmpfs", "-o", "noatime", "none", root]
        require_namespaces()
        script = f'{" ".join(map(str, mount))} && touch -d "10 days ago" {root}/old && exec "$@"'
        for flags, days in ([], 0), (["--ignore-times"], 10):
            result = run(
                "unshare", "--mount", "sh", "-c", script, "sh", *self.command("c", root, "--dry-run", "--json", *flags))
            self.assertEqual(json.loads(result.stdout.splitlines()[0])["idle"] // 86_400, days, result.stderr)
            self.assertEqual("mounted with noatime" in result.stderr, not flags)

    def test_clear_errors(self):
        root = self.folder("errors", {"a": 1})
        self.assertIn("no cache is called", self.adopt("nope", root, code=3))
        self.assertIn("No such file", self.adopt("c", self.space / "missing", code=1))
        nobody = run(leasehold(), "import", "--api", f"unix:{self.space}/none", "--cache", "c", "--root", root)
        self.assertEqual(nobody.returncode, 69)
        self.assertIn("no sidecar answers", nobody.stderr)


if __name__ == "__main__":
    unittest.main()
