"""Files as saved on other systems: byte-order marks, UTF-16, Latin-1, CR LF. Each is accepted, or rejected with the advice to
save it as UTF-8."""

import json
import os
import subprocess
import unittest

from harness import PKI, Node, Workspace, free_port, leasehold, one_line, run, wait_until
from processes import run_to_end

MARK = b"\xef\xbb\xbf"
TOKEN = "0123456789abcdef"
REFUSAL = "line 1: the text is not UTF-8, or has a zero byte: save it as UTF-8"
WIDE = ("utf-16", "utf-16-le", "utf-16-be")


class Texts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.node = cls.space.own(Node(cls.space, None, tls=False, caches=["c:ttl=1h,register=on-hit", "json:ttl=1h"])).start()

    @classmethod
    def tearDownClass(cls):
        cls.space.close()

    def file(self, name, content):
        path = self.space / name
        path.write_bytes(content)
        return path

    def hit(self, content, cache="c"):
        """Runs `leasehold hit -`, which reads bytes."""
        return run_to_end(
            [leasehold(), "hit", "-", "--cache", cache, "--api", f"unix:{self.node.api_path}"], input=content,
            capture_output=True, timeout=60)

    def keys(self):
        entries = self.node.call("GET", "/v1/caches/c/entries")[1]["entries"]
        return {entry.get("key") or "base64:" + entry["key64"] for entry in entries}

    def test_lists_of_keys(self):
        """Lists as written by PowerShell, and by `find .` with arbitrary names."""
        folder = self.space / "names"
        for name in (b"ab/cd", b"ab/f\xfcr", b"{odd"):
            path = os.path.join(os.fsencode(folder), name)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            open(path, "w").close()
        found = subprocess.run(["find", ".", "-type", "f"], cwd=folder, capture_output=True, check=True).stdout
        self.assertEqual(self.hit(found).returncode, 0)
        self.assertEqual(self.keys(), {"ab/cd", "{odd", "base64:YWIvZvxy"})
        marked = MARK + b"ab/cd\r\n./ab/cd\r\n"
        self.assertIn(b"2 hits", self.hit(marked).stdout)
        curl = ["curl", "-s", "--unix-socket", self.node.api_path, "--data-binary", "@-", "http://s/v1/caches/c/hits"]
        answer = subprocess.run(curl, input=marked, capture_output=True, timeout=60).stdout
        self.assertEqual(json.loads(answer)["registered"], 0, answer)
        self.assertEqual(self.keys(), {"ab/cd", "{odd", "base64:YWIvZvxy"})
        for encoding in WIDE:
            wide = "ab/cd\r\nef\r\n".encode(encoding)
            refused = self.hit(wide)
            self.assertEqual(refused.returncode, 64)
            self.assertIn(f"Error: standard input: {REFUSAL}", one_line(refused.stderr.decode()))
            answer = subprocess.run(curl, input=wide, capture_output=True, timeout=60).stdout
            self.assertIn(REFUSAL, json.loads(answer)["detail"])
        self.assertEqual(0, self.hit(b"e\rf\r").returncode)
        self.assertEqual(self.keys(), {"ab/cd", "{odd", "base64:YWIvZvxy", "e", "f"})

    def test_json_bodies(self):
        for path, body in (
                ("/v1/caches/json", b'{"emit-rate":100}'), ("/v1/caches/json/entries/k", b'{"size":7}'),
                ("/v1/confirmations/one", b'{"timeout":"1h"}')):
            for content, statuses in ((MARK + body + b"\r\n", ("200", "201")), (body.decode().encode("utf-16"), ("400",))):
                upload = self.file("body.json", content)
                answer = run("curl", "-s", "-X", "PUT", "--unix-socket", self.node.api_path, "--data-binary", f"@{upload}",
                             "-w", "\n%{http_code}", f"http://s{path}").stdout
                self.assertIn(answer.splitlines()[-1], statuses, (path, answer))

    def refused_start(self, *flags):
        result = run(leasehold(), "node", *flags)
        self.assertNotEqual(result.returncode, 0)
        return one_line(result.stderr)

    def test_a_config_file(self):
        node = Node(self.space, None, name="configured", tls=False)
        text = (f"# für alle\r\nname: configured\r\ndata-dir: {self.space}/configured\r\n"
                f"listen-client-urls: {node.endpoint}\r\nadvertise-client-urls: {node.endpoint}\r\n")
        path = self.file("node.yaml", MARK + text.encode())
        node.extra = ["--config-file", path]
        self.space.own(node.start())
        for encoding in (*WIDE, "latin-1"):
            path.write_bytes(text.encode(encoding))
            self.assertIn(f"cannot read the config file {path}: {REFUSAL}", self.refused_start("--config-file", path))
        path.unlink()
        self.assertIn(f"{path}: No such file or directory", self.refused_start("--config-file", path))

    def test_token_files(self):
        tokens = self.file("tokens", MARK + f"# the farm\r\n{TOKEN}  für alle\r\n".encode())
        node = Node(self.space, None, name="guarded", tls=False)
        api = f"127.0.0.1:{free_port()}"
        node.extra = ["--cache", "c:ttl=1h", "--sidecar-api", api, "--sidecar-token-file", tokens]
        self.space.own(node.start())
        hit = [leasehold(), "hit", "k", "--cache", "c", "--api", api, "--token-file", tokens]
        wait_until(lambda: run(*hit).returncode == 0, lambda: f"a hit ({run(*hit).stderr})", log=node.log)
        for encoding in (*WIDE, "latin-1"):
            tokens.write_bytes(f"{TOKEN}  für alle".encode(encoding))
            self.assertIn(f"the token file {tokens}, {REFUSAL}", one_line(run(*hit).stderr))
            self.assertIn(
                f"the token file {tokens}, {REFUSAL}",
                self.refused_start("--cache", "c", "--sidecar-api", api, "--sidecar-token-file", tokens))

    def test_a_bundle_of_authorities(self):
        """libcrypto silently ignores a certificate after a byte-order mark. `openssl pkcs12` writes names in Latin-1."""
        pki, other = PKI(self.space / "pki"), PKI(self.space / "other")
        attributes = b"Bag Attributes\n    friendlyName: B\xfcro\n"
        bundle = self.file("bundle.pem", attributes + b"".join(MARK + p.authority.read_bytes() for p in (pki, other)))
        node = Node(self.space, pki, name="secure")
        api = f"127.0.0.1:{free_port()}"
        node.extra = [
            "--cache", "c:ttl=1h", "--sidecar-api", api, "--sidecar-cert-file", pki.certificate("node"),
            "--sidecar-key-file", pki.key("node"), "--sidecar-trusted-ca-file", bundle]
        self.space.own(node.start())
        for user in (pki, other):
            hit = [leasehold(), "hit", "k", "--cache", "c", "--api", f"https://{api}", "--cacert", bundle, "--cert",
                   user.certificate("operator"), "--key", user.key("operator")]
            wait_until(lambda: run(*hit).returncode == 0, lambda: f"a hit ({run(*hit).stderr})", log=node.log)


if __name__ == "__main__":
    unittest.main()
