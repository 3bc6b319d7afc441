"""Examples/SwiftCache, and with it the library LeaseholdClient: the table of subscribers, and ccache builds through kills."""

import contextlib
import http.client
import random
import shutil
import socket
import time
import unittest
import urllib.parse
from pathlib import Path

from cache_clients import Ccache
from cluster import Cluster, Member
from harness import PKI, Background, Node, Workspace, free_port, leasehold, listens, run, wait_until
from shipped_servers import CACHE, Files, Reports
from steady_use import again_after_a_stall, keep_using
from subscriber_kinds import FileServer
from subscriber_rows import SideBySideRows

TTL = 6


def program():
    """The swift-cache that was built together with leasehold."""
    return Path(leasehold()).with_name("swift-cache")


class SwiftCache(FileServer):
    keys_at_once = 16

    def executable(self):
        return [program()]


class Table(SideBySideRows, unittest.TestCase):
    kind = SwiftCache


class Shipped(Reports, Files, unittest.TestCase):
    has_callback = False

    def command(self, replica):
        return [program(), "--root", self.root, "--cache", CACHE, "--name", f"at-{replica.sidecar.name}",
                "--sidecar", replica.sidecar.api_path, "--port", replica.port]


class Site(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.root = self.space / "blobs"
        self.port = free_port()

    def serve(self, *address):
        command = [program(), "--root", self.root, "--port", self.port, *address]
        self.server = self.space.own(Background(self.space, "server", command))
        self.wait(lambda: listens(self.port), "the server's start")

    def wait(self, condition, what):
        wait_until(condition, what, 60, log=self.server.log)

    def files(self, field="st_mtime_ns"):
        found = {}
        for file in self.root.glob("*.cached-blob"):
            with contextlib.suppress(FileNotFoundError):
                found[urllib.parse.unquote(file.stem)] = getattr(file.stat(), field)
        return found


class Builds(Site):
    POLICY = f"blobs:ttl={TTL}s,window=250ms,jitter=0"

    def build_through_kills(self, address, victim):
        """`victim` is killed. A member stays down until the idle blobs have gone."""
        self.serve(*address)
        ccache = Ccache(self.space, f"http://127.0.0.1:{self.port}|connect-timeout=30000|operation-timeout=60000")
        since = time.monotonic()
        ccache.build("used")
        kept = self.files()
        self.assertTrue(kept)
        ccache.build("idle")
        self.wait(lambda: set(victim.entries("blobs")) >= set(self.files()), "the reports")
        victim.kill()
        ccache.fetch("used")
        ccache.build("unreported")
        self.server.process.kill()
        self.server.process.wait()
        self.serve(*address)
        ccache.build("delayed")
        if not isinstance(victim, Member):
            victim.start()
        keep_using(lambda: ccache.fetch("used"), self.files, kept, TTL, since, self.server.log)
        # From here on, a slow machine cannot lose a blob with good reason.
        survivor = victim if victim.is_alive else victim.cluster.alive()[0]
        self.assertEqual(200, survivor.call("PUT", "/v1/caches/blobs", {"ttl": "1h"})[0])
        ccache.fetch("used")
        sizes = self.files("st_size")
        self.assertEqual(set(kept), set(sizes))
        self.wait(lambda: {key: entry["size"] for key, entry in survivor.entries("blobs").items()} == sizes, "the entries")
        self.wait(lambda: survivor.totals("blobs") == {"live": len(sizes), "evicting": 0}, "totals that equal the disk")
        self.wait(lambda: survivor.call("GET", "/v1/caches/blobs")[1]["bytes"]["live"] == sum(sizes.values()), "equal bytes")
        self.assertNotIn(" error ", self.server.text())


class OnANode(Builds):
    @again_after_a_stall
    def test_ccache_keeps_what_it_uses_when_the_node_and_the_server_are_killed(self):
        node = self.space.own(Node(self.space, None, tls=False, caches=[self.POLICY]).start())
        self.build_through_kills(["--sidecar", node.api_path], node)
        self.wait(lambda: run(leasehold(), "doctor", "--api", f"unix:{node.api_path}").returncode == 0, "no fault")
        self.server.stop()
        self.assertEqual(0, self.server.process.returncode)


class MemberWithAPI(Member):
    def __init__(self, *place):
        super().__init__(*place)
        self.caches = [Builds.POLICY]
        self.api_address = f"127.0.0.1:{free_port()}"

    def command(self):
        command = super().command()
        command[command.index("--sidecar-api") + 1] = f"{self.api_address},unix:{self.api_path}"
        return [*command, "--sidecar-cert-file", self.pki.certificate("node"), "--sidecar-key-file", self.pki.key("node"),
                "--sidecar-trusted-ca-file", self.pki.authority]


class OnACluster(Builds):
    @again_after_a_stall
    def test_ccache_keeps_what_it_uses_when_the_leader_and_the_server_are_killed(self):
        pki = PKI(self.space / "pki")
        shutil.copy(pki.certificate("operator"), pki.certificate("client"))
        shutil.copy(pki.key("operator"), pki.key("client"))
        cluster = Cluster(self.space, pki, kind=MemberWithAPI).start()
        leader = cluster.leader()
        others = [member for member in cluster.alive() if member is not leader]
        urls = [f"https://{member.api_address}" for member in (leader, *others)]
        self.build_through_kills(["--client", pki.folder, *urls], leader)


class WithoutLeasehold(Site):
    def setUp(self):
        super().setUp()
        self.serve("--sidecar", self.space / "absent.sock")

    def request(self, method, path, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=300)) as connection:
            connection.request(method, path, body)
            answer = connection.getresponse()
            return answer.status, answer.read()

    def peak_megabytes(self):
        return int(Path(f"/proc/{self.server.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) >> 10

    def test_a_large_blob_is_streamed(self):
        chunks = [random.Random(1).randbytes(1 << 20)] * 128
        before = self.peak_megabytes()
        self.assertEqual(201, self.request("PUT", "/large", iter(chunks))[0])
        self.assertTrue(self.request("GET", "/large") == (200, b"".join(chunks)))
        self.assertLess(self.peak_megabytes() - before, 64)

    def test_an_upload_that_expects_100_continue_does_not_wait(self):
        blob = self.space / "blob"
        blob.write_bytes(random.Random(1).randbytes(2 << 20))
        url = f"http://127.0.0.1:{self.port}/k"
        # curl expects it for more than 1 MiB. The second upload takes the same connection.
        done = run("curl", "--silent", "--expect100-timeout", "600", "--dump-header", "-", "-T", blob, url, "-T", blob, url)
        statuses = [line.split()[1] for line in done.stdout.splitlines() if line.startswith("HTTP/")]
        self.assertEqual(["100", "201", "100", "201"], statuses)
        self.assertTrue(self.request("GET", "/k") == (200, blob.read_bytes()))

    def test_no_key_leads_out_of_the_folder(self):
        keys = ["..", "../out", "a/../../out", ".subscriber", "a\0b", "é", "%"]
        for size, key in enumerate(keys):
            path = f"/{urllib.parse.quote(key)}"
            self.assertEqual(404, self.request("HEAD", path)[0], key)
            self.assertEqual(201, self.request("PUT", path, bytes(size))[0], key)
            self.assertEqual((200, bytes(size)), self.request("GET", path))
        for path in ("/%ff", "/" + "k" * 300, "/" + "k" * 2_000):
            self.assertEqual(400, self.request("PUT", path, b"x")[0], path)
        self.assertEqual(set(keys), set(self.files()))

    def test_an_upload_that_breaks_off_leaves_the_older_blob(self):
        self.request("PUT", "/k", b"older")
        with socket.create_connection(("127.0.0.1", self.port)) as client:
            client.sendall(b"PUT /k HTTP/1.1\r\nhost: h\r\ncontent-length: 100\r\n\r\nhalf")
            self.wait(lambda: list(self.root.glob("*.cached-draft")), "the draft")
        self.wait(lambda: not list(self.root.glob("*.cached-draft")), "the end of the draft")
        self.assertEqual((200, b"older"), self.request("GET", "/k"))

    def test_requests_leave_no_file_open(self):
        self.request("PUT", "/k", b"x")
        for method in ("GET", "HEAD") * 10:
            self.assertEqual(200, self.request(method, "/k")[0])
        self.wait(lambda: "cached-blob" not in run("ls", "-l", f"/proc/{self.server.process.pid}/fd").stdout, "closed files")


if __name__ == "__main__":
    unittest.main()
