"""With one processor, a bucket's janitor, `ccache-storage` and `reapi` do their work."""

import os
import unittest

from harness import Background, Node, Workspace, free_port, leasehold, listens, run, wait_until
from object_store import ObjectStore
from one_processor import OnOneProcessor
from pypi import installed
from remote_cache import CacheClient, RemoteCache, digest
from test_compiler_caches import CCACHE, HELPER_TIMES


class Adapters(OnOneProcessor, unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        caches = ["long:ttl=1h", "short:ttl=2s,subscribers=janitor"]
        self.node = self.space.own(Node(self.space, None, tls=False, caches=caches)).start()
        self.reports = ["--api", f"unix:{self.node.api_path}", "--cache", "long"]

    def start(self, command, *flags, **options):
        return self.space.own(Background(self.space, command, [leasehold(), command, *flags], **options))

    def test_a_janitor_deletes_in_a_bucket(self):
        store = ObjectStore(self.space, "blobs")
        with store.client() as client:
            client.put("blobs", "unused", age=600)
        self.assertTrue((store.folder / "blobs/unused").exists())
        self.assertEqual(201, self.node.call("POST", "/v1/caches/short/hit/unused")[0])
        janitor = self.start(
            "janitor", "--cache", "short", "--name", "janitor", "--s3", "blobs", "--endpoint", store.url,
            "--events", self.node.events_path, env={"PATH": os.environ["PATH"], "HOME": str(self.space), **store.environment})
        wait_until(lambda: not (store.folder / "blobs/unused").exists(), "the deletion", log=janitor.log)

    def test_the_storage_helper_reports_a_compilation(self):
        socket = self.space / "helper.sock"
        helper = self.start("ccache-storage", "--socket", socket, "--root", self.space / "blobs", *self.reports)
        wait_until(socket.exists, "the helper's start", log=helper.log)
        source = self.space / "one.c"
        source.write_text("int one;\n")
        variables = {"CCACHE_DIR": f"{self.space}/local", "CCACHE_REMOTE_STORAGE": f"crsh:{socket} {HELPER_TIMES}"}
        done = run(installed([CCACHE]) / "bin/ccache", "gcc", "-c", source, "-o", self.space / "one.o", environment=variables)
        self.assertEqual(0, done.returncode, done.stderr)
        wait_until(lambda: self.node.entries("long"), "the report", log=helper.log)

    def test_reapi_reports_an_upload(self):
        upstream = self.space.own(RemoteCache())
        port = free_port()
        relay = self.start(
            "reapi", "--upstream", f"grpc://127.0.0.1:{upstream.port}", "--listen", f"127.0.0.1:{port}", *self.reports)
        wait_until(lambda: listens(port), "the start of reapi", log=relay.log)
        self.space.own(CacheClient(f"127.0.0.1:{port}")).write(b"blob")
        wait_until(lambda: self.node.entry("long", f"cas/{digest(b'blob').hash}"), "the report", log=relay.log)
