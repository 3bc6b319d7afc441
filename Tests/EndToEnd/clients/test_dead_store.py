"""A store that is down costs ccache's compilations one short wait in all, and is used again when it is back."""

import threading

from harness import run, wait_until
from test_compiler_caches import HELPER_TIMES, Compilers
from web_mocks import Mock


class DeadStore(Compilers):
    caches = ["ccache:ttl=1h"]

    def check(self, name, setting, failure):
        """`failure`: a status, or None for a server that does not answer."""
        is_back = threading.Event()
        self.addCleanup(is_back.set)

        def answer(request):
            if is_back.is_set():
                return 200 if request.command == "PUT" else 404, {}, ""
            if failure:
                return failure, {}, ""
            is_back.wait()

        def blob_requests():
            return [method for method, path, _ in store.requests if "leasehold-probe" not in path]

        store = Mock(self.space, answer)
        storage = f"{setting.format(store.url)} helper=ccache-storage-leasehold {HELPER_TIMES} @api=unix:{self.node.api_path}"
        keys = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "CCACHE_REMOTE_ONLY": "1"}
        self.addCleanup(run, self.ccache, "--stop-storage-helpers", environment=self.environment("end", storage))
        for _ in range(4):
            self.compile(name, storage, **keys)
        self.assertEqual(blob_requests(), ["GET"])
        is_back.set()
        wait_until(lambda: self.compile(name, storage, **keys) == 0 and "PUT" in blob_requests(), "an upload", 60, interval=0.5)

    def test_a_silent_bucket(self):
        self.check("silent-bucket", "s3://builds/ccache @endpoint={}", None)

    def test_an_overloaded_bucket(self):
        self.check("overloaded-bucket", "s3://builds/ccache @endpoint={}", 503)

    def test_a_silent_server_with_the_attributes_of_ccaches_own_storage(self):
        self.check("silent-server", "{}/cache keep-alive=false connect-timeout=200 operation-timeout=5000", None)
