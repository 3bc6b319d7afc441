"""Log lines as written by web servers, proxies, containers and syslog daemons, each followed as a log and sent as a datagram,
and the resulting entries."""

import json
import socket
import unittest

from harness import PKI, Node, Workspace, run, total, wait_until

HASH = "34adacfa4223720ddca3008caf5b97d55af6b8e879fa225e6fe13b3faf981a68"
BLOB = f"cas/{HASH}"
OTHER = HASH[::-1]
TIME = "[21/Dec/2026:05:44:18 +0000]"
DAY = "2026/12/21 00:53:50"
ISO = "2026-12-21T05:44:18.100Z"
HAPROXY = "10.0.0.9:34744 [21/Dec/2026:11:43:27.428] fe~ be/o 0/0/0/0/0 200 93 - - ---- 1/1/0/0/0 0/0"


def common(target, status=200, size=7, method="GET"):
    return f'10.0.0.1 - - {TIME} "{method} {target} HTTP/1.1" {status} {size}'


COMMON = common("/cache/ab/cd")
CADDY = json.dumps({
    "level": "info", "ts": 1797831858.1, "logger": "http.log.access.log0", "msg": "handled request",
    "request": {"remote_ip": "10.0.0.1", "proto": "HTTP/1.1", "method": "GET", "host": "h", "uri": "/cache/ab/cd"},
    "bytes_read": 0, "duration": 0.001, "size": 7, "status": 200})

# The source of the lines, the prefix of the key, the lines, and the entries with their sizes (0: unknown).
ROWS = [
    ("HAProxy, httplog", "/cache/", [f'{HAPROXY} {{curl/8 x}} "GET /cache/ab/cd HTTP/1.1"'], {"ab/cd": 93}),
    ("HAProxy, httpslog", "/cache/", [
        f'{HAPROXY} "GET https://h.example/cache/ab/cd HTTP/2.0" 0/0000000000000000/0/0/0 '
        "-/TLSv1.3/TLS_AES_256_GCM_SHA384"], {"ab/cd": 93}),
    ("HAProxy, httplog clf", "/cache/", [
        f'{COMMON} "" "" 37046 328 "b" "o" "n" 0 0 0 1 1 ---- 1 1 0 0 0 0 0 "" ""'], {"ab/cd": 7}),
    ("HAProxy, lines cut off", "/cache/", [
        f'{HAPROXY} "GET /cache/ab/cd?{"x" * 900}', f'{HAPROXY} "GET /cache/{"x" * 900}'], {"ab/cd": 93}),
    ("bazel-remote, HTTP without times", "/", [f" GET 200       127.0.0.1 /{BLOB}"], {BLOB: 0}),
    ("bazel-remote, gRPC without times", "/", [f"GRPC AC GET {HASH} OK"], {f"ac/{HASH}": 0}),
    ("bazel-remote, --disable_grpc_ac_deps_check", "/", [
        f"{DAY} GRPC AC GET NODEPSCHECK {HASH} OK"], {f"ac/{HASH}": 0}),
    ("bazel-remote, an upload that was not needed", "/", [
        f"{DAY} GRPC BYTESTREAM SKIPPED WRITE: uploads/u/blobs/{HASH}/123"], {BLOB: 123}),
    ("bazel-remote, instance names", "/", [
        f"{DAY}  GET 200 10.0.0.1 /team-a/{BLOB}", f"{DAY}  GET 200 10.0.0.1 /team-b/{BLOB}"], {BLOB: 0}),
    ("bazel-remote in a journal and in a container", "/", [
        f"Dec 21 00:53:50 ci-1 bazel-remote[77]:  GET 200       127.0.0.1 /{BLOB}",
        f"{ISO} stdout F {DAY} GRPC CAS HEAD {OTHER} OK"], {BLOB: 0, f"cas/{OTHER}": 0}),
    ("nginx, the recommended format", "/cache/", [
        "PUT 201 5 /cache/a b\\x22", "GET 200 - /cache/ab/cd", "GET 404 - /cache/no"], {'a b"': 5, "ab/cd": 0}),
    ("two slashes in an address", "/cache/", [common("/cache//9/c/2/9c2f")], {"9/c/2/9c2f": 7}),
    ("dots, escapes and a query in an address", "/cache", [common("//cache/./a/../b%2520?x=/y")], {"b%20": 7}),
    ("a GET tells the size of an upload", "/cache/", [
        common("/cache/k", 201, 0, "PUT"), common("/cache/k", size=5000000)], {"k": 5000000}),
    ("neither 206 nor 304 does", "/cache/", [common("/cache/k", 206), common("/cache/k", 304)], {"k": 0}),
    ("docker's json-file", "/cache/", [
        json.dumps({"log": f'{COMMON} "-" "-"\n', "stream": "stdout", "time": ISO})], {"ab/cd": 7}),
    ("a container of Kubernetes", "/cache/", [f'{ISO} stdout F {COMMON} "-" "-"'], {"ab/cd": 7}),
    ("Caddy", "/cache/", [CADDY], {"ab/cd": 7}),
    ("Caddy in docker's json-file", "/cache/", [json.dumps({"log": f"{CADDY}\n", "stream": "stderr"})], {"ab/cd": 7}),
    ("nginx, escape=json", "/cache/", [json.dumps({
        "request_method": "PUT", "request_uri": "/cache/ab/cd", "status": "201", "content_length": "9",
        "body_bytes_sent": 0})], {"ab/cd": 9}),
    ("Traefik, JSON", "/cache/", [json.dumps({
        "DownstreamContentSize": 7, "DownstreamStatus": 200, "RequestMethod": "GET",
        "RequestPath": "/cache/ab/cd"})], {"ab/cd": 7}),
    ("Traefik, text", "/cache/", [f'{COMMON} "-" "-" 12 "c@docker" "http://10.0.0.2:80" 3ms'], {"ab/cd": 7}),
    ("Apache, vhost_combined", "/cache/", [f'cache.example:443 {COMMON} "-" "ccache/4.10"'], {"ab/cd": 7}),
    ("Envoy", "/cache/", [
        f'[{ISO}] "PUT /cache/ab/cd HTTP/2" 201 - 4096 0 3 2 "-" "-" "id" "h" "10.0.0.2:80"'], {"ab/cd": 4096}),
    ("NginxProxyManager", "/cache/", [
        f'{TIME} - 200 200 - GET https h "/cache/ab/cd" [Client 10.0.0.1] [Length 7] [Gzip -] [Sent-to x] "-" "-"'],
     {"ab/cd": 7}),
    ("Flask's own server, with colours", "/cache/", [
        '127.0.0.1 - - [21/Dec/2026 05:44:18] "\x1b[35m\x1b[1mPUT /cache/ab/cd HTTP/1.1\x1b[0m" 201 -',
        '127.0.0.1 - - [21/Dec/2026 05:44:18] "\x1b[36mGET /cache/ef HTTP/1.1\x1b[0m" 304 -',
        '127.0.0.1 - - [21/Dec/2026 05:44:18] "\x1b[33mGET /cache/no HTTP/1.1\x1b[0m" 404 -'], {"ab/cd": 0, "ef": 0}),
    ("an upload that broke off", "/cache/", [common("/cache/ab/cd", 499, 0, "PUT")], {}),
    ("somebody else's path", "/cache/", [common("/cache2/ab/cd")], {}),
]


class AccessLines(unittest.TestCase):
    """One node; each row has one cache that follows a log and one that receives datagrams."""

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        flags = ["--sidecar-syslog", cls.space / "hits.sock"]
        for number, (_, prefix, _, _) in enumerate(ROWS):
            (cls.space / f"{number}.log").touch()
            flags += ["--sidecar-tail", f"tail-{number}={cls.space}/{number}.log"]
            flags += [part for kind in ("tail", "socket") for part in ("--sidecar-strip", f"{kind}-{number}={prefix}")]
        caches = [f"{kind}-{number}" for number in range(len(ROWS)) for kind in ("tail", "socket")] + ["c"]
        cls.node = cls.space.own(Node(
            cls.space, PKI(cls.space / "pki"), caches=[f"{cache}:ttl=1h" for cache in caches], extra=flags).start())
        cls.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        cls.addClassCleanup(cls.socket.close)
        cls.socket.connect(str(cls.space / "hits.sock"))

    def lines(self, **labels):
        return total(self.node.sidecar_metrics(), "leasehold_hook_lines_total", **labels)

    def sizes(self, cache):
        return {key: entry["size"] for key, entry in self.node.entries(cache).items()}

    def check(self, kind):
        for number, (name, _, lines, expected) in enumerate(ROWS):
            cache = f"{kind}-{number}"
            with self.subTest(name):
                wait_until(lambda: self.lines(cache=cache) == len(lines), f"the reading of all lines of {cache}")
                wait_until(lambda: self.sizes(cache) == expected, lambda: f"{expected} instead of {self.sizes(cache)}")

    def test_followed_as_a_log(self):
        for number, (_, _, lines, _) in enumerate(ROWS):
            with open(self.space / f"{number}.log", "a") as log:
                log.writelines(f"{line}\n" for line in lines)
        self.check("tail")

    def test_sent_as_datagrams(self):
        """nginx does not accept a dash in a tag. Lines without a header belong to the previous tag."""
        for number, (_, _, lines, _) in enumerate(ROWS):
            self.socket.send(f"<190>Dec 21 05:44:18 socket_{number}: ".encode() + "\n".join(lines).encode())
        self.check("socket")

    def test_structured_syslog(self):
        self.socket.send(b"<190>1 2026-12-21T05:44:18.100+00:00 web1 c 77 - - GET 200 - /ab/cd")
        self.socket.send(b'<190>1 2026-12-21T05:44:18.100+00:00 web1 c 77 - [a@1 b="]"][c d="\\""] PUT 201 5 /ef')
        wait_until(lambda: self.sizes("c") == {"ab/cd": 0, "ef": 5}, "the entries of RFC 5424 lines")

    def test_a_tag_that_names_no_cache_is_reported(self):
        self.socket.send(b"<190>Dec 21 05:44:18 other_cache: DELETE 204 - /ab/cd")
        wait_until(lambda: "no cache has this tag" in self.node.log.read_text(), "the warning")
        self.assertIn("other_cache", self.node.log.read_text())
        self.assertEqual(self.lines(cache="", meaning="unreadable"), 1)
        self.assertEqual(self.node.totals("c")["evicting"], 0)

    def test_a_success_without_a_readable_request_is_not_understood(self):
        self.socket.send(f'<190>Dec 21 05:44:18 c: 10.0.0.1 - - {TIME} "**PUT /ab/cd HTTP/1.1**" 201 0'.encode())
        wait_until(lambda: self.lines(cache="c", meaning="unreadable") == 1, "the count of the line")

    def test_patterns(self):
        """Braces that do not start a field are text; errors in a pattern are reported."""
        def refusal(pattern):
            node = Node(self.space, self.node.pki, name="none", caches=["c"], extra=["--sidecar-format", pattern])
            result = run(*node.command())
            self.assertNotEqual(result.returncode, 0)
            return result.stderr + result.stdout
        self.assertIn("no {status}", refusal('{"method":"{method}","uri":"{uri}"}'))
        self.assertIn("no field {sise}", refusal('{"method":"{method}","uri":"{uri}","status":{status},"size":{sise}}'))


class OneCache(unittest.TestCase):
    """With only one cache, lines need not identify it."""

    def test_lines_without_a_tag_and_with_a_pattern_like_json(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, PKI(space / "pki"), caches=["c:ttl=1h"], extra=[
            "--sidecar-syslog", space / "hits.sock",
            "--sidecar-format", '{"verb":"{method}","route":"{uri}","code":{status},{_}}']).start())
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.connect(str(space / "hits.sock"))
            sender.send(b"".join(b'{"verb":"GET","route":"/a%d","code":200,"x":1}\n' % number for number in (1, 2)))
        wait_until(lambda: set(node.entries("c")) == {"a1", "a2"}, "the entries of both lines")


if __name__ == "__main__":
    unittest.main()
