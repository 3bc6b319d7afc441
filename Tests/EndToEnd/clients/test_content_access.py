"""`--sidecar-content` reads a cache that demands TLS and a password, and shows the password nowhere."""

import base64
import json
import unittest
import urllib.parse

from bazel_client import Action
from harness import PKI, Nginx, Node, Workspace, leasehold, run, wait_until

PASSWORD = "hunter/2@"
WRITTEN = urllib.parse.quote(PASSWORD, safe="")


class GuardedNginx(Nginx):
    def __init__(self, space, pki):
        self.pki, self.users = pki, space / "users"
        self.users.write_text(f"ci:{{PLAIN}}{PASSWORD}\n")
        super().__init__(space, "off")

    def configuration(self, access_log):
        return f"""
  server {{
    listen 127.0.0.1:{self.port} ssl;
    ssl_certificate {self.pki.certificate("node")}; ssl_certificate_key {self.pki.key("node")};
    location /cache/ {{ root {self.blobs}; auth_basic cache; auth_basic_user_file {self.users}; }}
  }}"""


class GuardedCache(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def test_tls_and_a_password(self):
        pki = PKI(self.space / "pki")
        nginx = GuardedNginx(self.space, pki)
        place, trust = f"127.0.0.1:{nginx.port}/cache/", f"?cacert={pki.authority}"
        urls = {
            "right": f"https://ci:{WRITTEN}@{place}{trust}", "wrong": f"https://ci:{WRITTEN}x@{place}{trust}",
            "bare": f"https://{place}{trust}", "stranger": f"https://ci:{WRITTEN}@{place}"}
        node = self.space.own(Node(
            self.space, None, tls=False, caches=[f"{name}:refs=bazel" for name in urls],
            extra=["--log-level=debug", *(f"--sidecar-content={name}={url}" for name, url in urls.items())]).start(120))
        action = Action("guarded", [b"output"])
        (nginx.blobs / "cache/ac").mkdir()
        (nginx.blobs / "cache" / action.key).write_bytes(action.result)
        for name in urls:
            self.assertEqual(node.call("PUT", f"/v1/caches/{name}/entries/{action.key}")[0], 201)
        self.assertEqual(wait_until(lambda: node.entry("right", action.key).get("refs"), "the reading"), list(action.blobs))

        def doctor():
            return run(leasehold(), "doctor", "--json", "--api", f"unix:{node.api_path}").stdout

        def faults():
            findings = json.loads(doctor())["findings"]
            found = {one["cache"]: one["text"] for one in findings if (one["topic"], one["mark"]) == ("actions", "fault")}
            return found if len(found) == 3 else None

        found = wait_until(faults, "the findings")
        self.assertIn(f"from https://{place}: the server answers with status 401: correct the user", found["wrong"])
        self.assertIn("status 401: write USER:PASSWORD@", found["bare"])
        self.assertRegex(found["stranger"], "(?i)certificate")
        for text in (doctor(), node.current_log(), json.dumps(node.call("GET", "/v1/caches/wrong")[1])):
            self.assertIn("wrong", text)
            for secret in ("hunter", base64.b64encode(b"ci:hunter").decode()):
                self.assertNotIn(secret, text)

    def test_a_missing_ca_bundle_is_named(self):
        missing = self.space / "missing.pem"
        done = run(
            leasehold(), "check-config", "node", "--cache", "c:refs=bazel", "--sidecar-content",
            f"c=https://ci:{WRITTEN}@127.0.0.1/?cacert={missing}")
        self.assertEqual(done.returncode, 1)
        self.assertIn(f"--sidecar-content of c: cacert: file {missing} does not exist", done.stdout)
        self.assertNotIn("hunter", done.stdout + done.stderr)


if __name__ == "__main__":
    unittest.main()
