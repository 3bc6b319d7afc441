"""OpenTofu inside a script saves its state and releases its state lock after a cancel, after Ctrl-C and after a lost lock."""

import signal
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from conda_forge import installed
from harness import Node, Workspace, leasehold, only_in_soak
from shell_job import ShellJob

CONFIGURATION = """
terraform {
  backend "http" {}
}
resource "terraform_data" "slow" {
  provisioner "local-exec" { command = "echo yes >applying; exec sleep 600" }
}
"""


class StateServer(BaseHTTPRequestHandler):
    """OpenTofu's HTTP backend with an empty state. Unlike the lock on a local file, its lock would outlast a kill."""

    def answer(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.methods.append(self.command)
        self.send_response(404 if self.command == "GET" else 200)
        self.end_headers()

    do_GET = do_POST = do_LOCK = do_UNLOCK = answer

    def log_message(self, *_):
        pass


@only_in_soak
class OpenTofu(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(Node(self.space, None, tls=False, caches=["c"])).start()
        self.backend = ThreadingHTTPServer(("127.0.0.1", 0), StateServer)
        self.backend.methods = []
        threading.Thread(target=self.backend.serve_forever, daemon=True).start()
        self.addCleanup(self.backend.server_close)
        self.addCleanup(self.backend.shutdown)
        self.pipeline = [leasehold(), "pipeline", "run", "p", f"--api=unix:{self.node.api_path}", "--"]
        self.lock = [leasehold(), "lock", "prod", f"--api=unix:{self.node.api_path}", "--"]

    def check(self, wrapper, stop, status):
        tofu = installed("opentofu") / "bin/tofu"
        (self.space / "main.tf").write_text(CONFIGURATION)
        address = f"http://127.0.0.1:{self.backend.server_port}/state"
        environment = {f"TF_HTTP_{kind}ADDRESS": address for kind in ("", "LOCK_", "UNLOCK_")} | {"HOME": str(self.space)}
        script = f"{tofu} init; {tofu} apply -auto-approve; echo yes >deployed"
        job = self.space.own(ShellJob(self.space.path, [*wrapper, "sh", "-c", script], True, environment))
        job.await_file("applying")
        self.assertIn("LOCK", self.backend.methods)
        self.backend.methods.clear()
        stop(job)
        self.assertEqual(status, job.await_file("status"), job.read("log"))
        self.assertEqual(["POST", "UNLOCK"], self.backend.methods[-2:], job.read("log"))
        self.assertNotIn("Two interrupts", job.read("log"))
        self.assertEqual("", job.read("deployed"))

    def cancel(self, _):
        self.node.call("POST", "/v1/pipelines/p/cancel")

    def test_a_cancel(self):
        self.check(self.pipeline, self.cancel, "143")

    def test_a_cancel_with_a_lock_inside(self):
        self.check(self.pipeline + self.lock, self.cancel, "143")

    def test_ctrl_c(self):
        self.check(self.pipeline + self.lock, ShellJob.interrupt, "SIGINT")

    def test_sigterm_to_the_group(self):
        self.check(self.pipeline + self.lock, lambda job: job.signal_group(signal.SIGTERM), "143")

    def test_a_lock_that_cannot_be_renewed(self):
        self.check(self.lock, lambda _: self.node.kill(), "75")

    def test_a_lock_that_is_deleted(self):
        self.check(self.lock, lambda _: self.node.etcdctl("del", "--prefix", "prod/"), "75")


if __name__ == "__main__":
    unittest.main()
