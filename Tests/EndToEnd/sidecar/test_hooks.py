"""Hits as reported by real software: Squid, Varnish and HAProxy in front of an nginx that reports nothing itself."""

import os
import shutil
import signal
import time
import unittest

from harness import PKI, Background, Nginx, Node, Workspace, free_port, patient, run, tail, total, wait_until


class Hooks(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        os.chmod(cls.space.path, 0o755)
        for name in ("squid.log", "varnish.log", "own.log"):
            (cls.space / name).touch()
            os.chmod(cls.space / name, 0o666)
        space = cls.space
        cls.node = space.own(Node(
            space, PKI(space / "pki"), caches=[f"{name}:ttl=1h,window=1s,jitter=0" for name in (
                "squid", "varnish", "haproxy", "haproxy-clf", "haproxy-tls", "own")],
            extra=[
                "--sidecar-strip", "/cache/", "--sidecar-syslog", space / "hits.sock",
                "--sidecar-tail", f"squid={space}/squid.log", "--sidecar-format", "squid=squid",
                "--sidecar-tail", f"varnish={space}/varnish.log", "--sidecar-format", "varnish=varnishncsa",
                "--sidecar-format", "haproxy=haproxy", "--sidecar-format", "haproxy-clf=haproxy",
                "--sidecar-format", "haproxy-tls=haproxy",
                "--sidecar-tail", f"own={space}/own.log", "--sidecar-format", "own={_}|{status}|{method}|{size}|{uri}|{_}",
            ]).start())
        cls.origin = Nginx(space, "off;#")

    def outcome(self, cache, outcome):
        return total(self.node.sidecar_metrics(), "leasehold_hits_total", cache=cache, outcome=outcome)

    def skip_if_it_cannot_run(self, name, process, port, log):
        """Squid drops its privileges. It does not start if that user cannot access the folder, or if the sandbox forbids a
        system call: then the test is skipped. After its first answer every error is a failure."""
        answers = set()

        def comes_up():
            answer = run("curl", "--silent", "--max-time", "5", "--output", "/dev/null", "--write-out", "%{http_code}",
                         f"http://127.0.0.1:{port}/cache/ready").stdout
            answers.add(answer)
            return answer == "404" or process.process.poll() is not None

        try:
            wait_until(comes_up, "its first answer", 30)
        except AssertionError:
            pass
        if "404" not in answers:
            self.skipTest(f"{name} does not serve here (answers {sorted(answers)}): {tail(log, 5)} {tail(process.log, 5)}")

    def use(self, cache, port):
        """An upload, hits, misses and a deletion through the proxy, each of which must reach the sidecar."""
        url = f"http://127.0.0.1:{port}/cache"

        def curl(*arguments):
            result = run("curl", "--silent", "--output", self.space / "answer", "--write-out", "%{http_code}", *arguments)
            return result.stdout

        wait_until(lambda: curl(f"{url}/ready") == "404", f"{cache}'s first answer", 30)
        # 204 if another test has left the file in nginx.
        self.assertIn(curl("--upload-file", __file__, f"{url}/cas/a%20b%25c?x=1"), ("201", "204"))
        wait_until(lambda: self.node.entry(cache, "cas/a%20b%25c"), "the registration of the upload")
        self.assertEqual(curl("--upload-file", __file__, f"{url}/gone"), "201")
        wait_until(lambda: self.node.entry(cache, "gone"), "the registration of the other")
        wait_until(lambda: self.node.entry(cache, "cas/a%20b%25c")["idle"] > 1.2, "the end of the window")
        for arguments in ([], ["--head"], ["--range", "0-9"]):
            self.assertIn(curl(*arguments, f"{url}/cas/a%20b%25c"), ("200", "206"))
        wait_until(lambda: self.outcome(cache, "renewed") >= 1, "the renewal")
        self.assertEqual(curl(f"{url}/never"), "404")
        self.assertEqual(curl("--request", "DELETE", f"{url}/gone"), "204")
        wait_until(lambda: (self.node.entry(cache, "gone") or {}).get("state") != "live", "the eviction")
        self.assertIsNone(self.node.entry(cache, "never"))
        self.assertIsNone(self.node.entry(cache, "ready"))
        self.assertEqual(self.node.entry(cache, "cas/a%20b%25c")["state"], "live")
        metrics = self.node.sidecar_metrics()
        for name in ("lost", "unparsable", "gaps"):
            self.assertEqual(total(metrics, f"leasehold_hook_{name}_total"), 0, name)

    @unittest.skipUnless(shutil.which("squid"), "Squid is not installed")
    def test_squid(self):
        port = free_port()
        folder = self.space / "squid"
        folder.mkdir()
        os.chmod(folder, 0o777)
        # Squid contacts only nginx, sends no pings, and has a table for as many descriptors as it needs here: with the limit of
        # some containers the table would not fit into memory. Its helpers are not installed, and it does not call them.
        (folder / "squid.conf").write_text(f"""
http_port 127.0.0.1:{port} accel defaultsite=cache.local no-vhost
cache_peer 127.0.0.1 parent {self.origin.port} 0 no-query no-digest no-netdb-exchange originserver name=origin
never_direct allow all
http_access allow all
max_filedescriptors 1024
pinger_enable off
unlinkd_program /bin/true
logfile_daemon /bin/true
access_log stdio:{self.space}/squid.log squid
cache_log {folder}/cache.log
cache_store_log none
pid_filename {folder}/pid
coredump_dir {folder}
cache_mem 8 MB
shutdown_lifetime 0 seconds
visible_hostname cache.local
""")
        squid = Background(self.space, "squid-process", ["squid", "-N", "-f", folder / "squid.conf"])
        self.addCleanup(squid.stop)
        self.skip_if_it_cannot_run("Squid", squid, port, folder / "cache.log")
        self.use("squid", port)

    @unittest.skipUnless(shutil.which("varnishncsa"), "Varnish is not installed")
    def test_varnishncsa(self):
        port = free_port()
        folder = self.space / "varnish"
        varnish = Background(self.space, "varnish-process", [
            "varnishd", "-F", "-j", "none", "-n", folder, "-a", f"127.0.0.1:{port}",
            "-b", f"127.0.0.1:{self.origin.port}", "-s", "malloc,20m"])
        self.addCleanup(varnish.stop)
        wait_until(lambda: run("varnishadm", "-n", folder, "status").stdout.startswith("Child in state running"), "Varnish", 30)
        ncsa = Background(self.space, "varnishncsa", ["varnishncsa", "-a", "-n", folder, "-w", self.space / "varnish.log"])
        self.addCleanup(ncsa.stop)
        # varnishncsa reports only requests that come after it has found Varnish's shared memory.
        wait_until(lambda: run("curl", "--silent", f"http://127.0.0.1:{port}/cache/ready") and
                   (self.space / "varnish.log").stat().st_size > 0, "the first line of varnishncsa", 20, 0.2)
        self.use("varnish", port)

    @unittest.skipUnless(shutil.which("haproxy"), "HAProxy is not installed")
    def test_haproxy(self):
        """Its three log formats, sent in three forms of syslog."""
        frontends = {
            "haproxy": ("httplog", "local", free_port()), "haproxy-clf": ("httplog clf", "rfc5424", free_port()),
            "haproxy-tls": ("httpslog", "rfc3164", free_port())}
        (self.space / "haproxy.cfg").write_text("""
defaults
  mode http
  timeout connect 5s
  timeout client 5s
  timeout server 5s
""" + "".join(f"""
frontend {cache}
  bind 127.0.0.1:{port}
  log {self.space}/hits.sock len 8192 format {syslog} local0
  log-tag {cache}
  option {option}
  default_backend origin
""" for cache, (option, syslog, port) in frontends.items()) + f"""
backend origin
  server nginx 127.0.0.1:{self.origin.port}
""")
        haproxy = Background(self.space, "haproxy", ["haproxy", "-f", self.space / "haproxy.cfg"])
        self.addCleanup(haproxy.stop)
        for cache, (_, _, port) in frontends.items():
            with self.subTest(cache):
                self.use(cache, port)

    def test_a_pattern_of_ones_own(self):
        with open(self.space / "own.log", "a") as log:
            log.write("noise before|201|PUT|77|http://h/cache/k%C3%BC?x|behind\n|200|GET|-|/cache/other|\n|404|GET|-|/cache/no|\n")
        wait_until(lambda: self.node.entry("own", "other"), "the hit")
        wait_until(lambda: (self.node.entry("own", "k%C3%BC") or {}).get("size") == 77, "the upload")
        self.assertIsNone(self.node.entry("own", "no"))


class NobodyWaits(unittest.TestCase):
    """A hook never slows the cache: nginx continues to serve while the sidecar is paused, and logs the dropped messages itself."""

    def test_nginx_serves_on_while_the_sidecar_stands_still(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(
            space, PKI(space / "pki"), caches=["c:ttl=1h"],
            extra=["--sidecar-strip", "/cache/", "--sidecar-syslog", space / "hits.sock"]).start())
        nginx = Nginx(space, f"syslog:server=unix:{space}/hits.sock,nohostname,tag=c")
        (nginx.blobs / "cache/blob").write_text("bytes")
        node.process.send_signal(signal.SIGSTOP)
        self.addCleanup(lambda: node.process.send_signal(signal.SIGCONT))
        begun = time.monotonic()
        result = run("curl", "--silent", "--output", "/dev/null", "--write-out", "%{http_code}\n", f"{nginx.url}/blob?[1-1000]")
        self.assertEqual(result.stdout.split(), ["200"] * 1_000)
        self.assertLess(time.monotonic() - begun, patient(10))
        self.assertIn("send() to syslog failed", (space / "nginx/error.log").read_text())
        node.process.send_signal(signal.SIGCONT)
        wait_until(lambda: node.entry("c", "blob"), "the hits that the socket held")
        (nginx.blobs / "cache/next").write_text("bytes")

        def is_heard():
            # The socket may still be full.
            run("curl", "--silent", f"{nginx.url}/next").check_returncode()
            return node.entry("c", "next")

        wait_until(is_heard, "the next hit")


if __name__ == "__main__":
    unittest.main()
