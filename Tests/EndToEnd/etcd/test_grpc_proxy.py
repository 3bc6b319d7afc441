"""A sidecar and a lock behind `etcd grpc-proxy`, which numbers the watches of a stream by itself."""

import contextlib
import unittest

from checkups import wait_for_no_fault
from harness import Background, Etcd, Sidecar, Workspace, free_port, leasehold, listens, wait_until


class BehindTheProxy(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.etcd = self.space.own(Etcd(self.space, None, tls=False)).start()
        port = free_port()
        self.proxy = f"http://127.0.0.1:{port}"
        self.space.own(Background(self.space, "proxy", [
            "etcd", "grpc-proxy", "start", f"--endpoints={self.etcd.endpoint}", f"--listen-addr=127.0.0.1:{port}",
            f"--data-dir={self.space / 'proxy'}"]))
        wait_until(lambda: listens(port), "the proxy's start")

    def test_only_the_named_pipeline_is_cancelled_and_its_job_is_woken(self):
        sidecar = self.space.own(Sidecar(self.space, None, [self.proxy], caches=["c:ttl=2s,jitter=0"])).start()
        server = self.space.own(sidecar.subscribe("server"))
        server.expect("hello")
        with contextlib.closing(sidecar.api()) as job:
            job.request("GET", "/v1/pipelines/build-1?wait=5m")
            for number in range(5):
                path = f"/v1/confirmations/release-candidate-{number}"
                self.assertEqual(201, sidecar.call("PUT", path, {"timeout": "1h"})[0])
            self.assertEqual(201, sidecar.call("PUT", "/v1/confirmations/brief", {"timeout": "1s"})[0])
            self.assertEqual(202, sidecar.call("POST", "/v1/pipelines/build-1/cancel", {"by": "test"})[0])
            self.assertIn(b'"cancelled"', job.getresponse().read())
        self.assertEqual(201, sidecar.call("POST", "/v1/caches/c/hit/unused")[0])
        server.expect("confirm-timeout", id="brief")
        server.send(f"ack to {server.expect('evict', key='unused')['seq']}")
        cancelled = sidecar.call("GET", "/v1/pipelines")[1]["pipelines"]
        self.assertEqual(["build-1"], [one["id"] for one in cancelled])
        wait_for_no_fault(sidecar)

    def test_a_lock_passes_to_the_next_in_line(self):
        def contend(name):
            script = f"touch {name}; until [ -e end ]; do sleep 0.1; done"
            command = [leasehold(), "lock", "deploy", "--ttl", "1h", "--endpoints", self.proxy, "--", "sh", "-c", script]
            return self.space.own(Background(self.space, name, command, cwd=self.space.path))

        first = contend("first")
        wait_until((self.space / "first").exists, "the first turn")
        second = contend("second")
        wait_until(lambda: len(self.etcd.etcdctl("get", "deploy/", "--prefix", "--keys-only").stdout.split()) == 2, "the queue")
        self.assertFalse((self.space / "second").exists())
        (self.space / "end").touch()
        self.assertEqual([0, 0], [one.process.wait(20) for one in (first, second)], second.text())


if __name__ == "__main__":
    unittest.main()
