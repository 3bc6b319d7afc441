"""The API ignores nothing in silence, and a generated client can do the whole job with it."""

import contextlib
import json
import os
import unittest
from pathlib import Path

from checkups import wait_for_no_fault
from harness import Node, Sidecar, Workspace, leasehold, run
from pypi import PYTHON, installed


class AtNode(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.server = self.space.own(Node(self.space, None, tls=False, caches=["c:ttl=1h,rules=kept/;pin=TRUE"]).start())

    def send(self, method, path, body=None, **headers):
        """Returns status, warnings and text."""
        with contextlib.closing(self.server.api()) as api:
            api.request(method, f"/v1/{path}", body, headers)
            answer = api.getresponse()
            return answer.status, answer.headers.get_all("leasehold-warning", []), answer.read().decode()

    def test_unknown_names_keep_the_status_and_get_one_warning(self):
        for method, path, body, expected, word in (
                ("PUT", "confirmations/d", '{"timeout":"1h","pipeline_id":"p"}', 201, "field pipeline_id"),
                ("GET", "confirmations?state=pending", None, 200, "parameter state"),
                ("GET", "pipelines/p?wiat=1s", None, 200, "known are wait"),
                ("POST", "caches/c/hit/a?ttl=1h", None, 201, "parameter ttl"),
                ("POST", "caches/c/hit/a", '{"size":1}', 204, "takes no body"),
                ("GET", "caches/c/entries?pre%0D%0Afix=a", None, 200, "pre??fix"),
                ("GET", "events?name=me&limit=1&cahce=c", None, 204, "cahce"),
                ("POST", "ack?name=me", '{"op":"stat","goen":true}', 200, "field goen")):
            with self.subTest(path):
                status, (warning,), text = self.send(method, path, body, Accept="application/json")
                self.assertEqual(expected, status)
                self.assertIn(word, warning)
                if text:
                    self.assertEqual(1, len(json.loads(text)["warnings"]))
        self.assertEqual((200, []), self.send("GET", "caches/c/entries?key64=YQ")[:2])
        self.assertEqual(400, self.send("POST", "pipelines/p/cancel", '{"who":"ada"}')[0])

    def test_null_means_absent(self):
        for method, path, body, status in (
                ("PUT", "caches/c/entries/a", '{"size":null,"ttl":null,"refs":null,"labels":{"a":null},"idle":null}', 201),
                ("POST", "caches/c/hits", '[{"key":"a","key64":null,"size":null}]', 200),
                ("POST", "pipelines/p/cancel", '{"by":"ada","note":null}', 202),
                ("PUT", "confirmations/d", '{"timeout":"1h","pipeline":null}', 201),
                ("POST", "confirmations/d/approve", "null", 200),
                ("PUT", "services/s/i", '{"address":"a:1","ttl":null,"metadata":null}', 201)):
            self.assertEqual((status, []), self.send(method, path, body)[:2], path)
        self.send("GET", "events?name=me&wait=1m")
        self.assertIn('"acked":1', self.send("POST", "ack?name=me", '{\n"op": "ack",\n"seq": 1,\n"to": null\n}')[2])

    def test_a_library_that_also_accepts_other_types_gets_lines(self):
        self.send("POST", "pipelines/p/cancel")
        text = self.send("GET", "events?name=me&wait=1m", Accept="application/json, text/plain, */*")[2]
        self.assertEqual("pipeline-cancel", json.loads(text)["t"])

    def test_a_wait_for_a_confirmation_ends_with_each_outcome(self):
        for name, method, path, body, state in (
                ("a", "POST", "confirmations/a/approve", None, "approved"), ("b", "POST", "pipelines/b/cancel", None, "rejected"),
                ("c", "PUT", "confirmations/c", '{"timeout":"1s","pipeline":"c"}', "timed-out")):
            self.server.call("PUT", f"/v1/confirmations/{name}", {"timeout": "1h", "pipeline": name})
            with contextlib.closing(self.server.api()) as waiting:
                waiting.request("GET", f"/v1/confirmations/{name}?wait=1h")
                self.assertIn('"state":"open"', self.send("GET", f"confirmations/{name}?wait=300ms")[2])
                self.send(method, path, body)
                self.assertEqual(state, json.load(waiting.getresponse())["state"])
            self.assertIn(state, self.send("GET", f"confirmations/{name}?wait=1h")[2])
        self.assertEqual([404, 400], [self.send("GET", f"confirmations/{path}")[0] for path in ("x?wait=1h", "a?wait=8d")])

    def test_a_command_prints_the_warning(self):
        done = run(leasehold(), "hit", "-", "--api", f"unix:{self.server.api_path}", input="a \n")
        self.assertRegex(done.stderr, 'Warning: a space or a tab .* "a "')

    def test_a_command_warns_of_quoted_keys(self):
        def warnings(lines):
            return run(leasehold(), "hit", "-", "--api", f"unix:{self.server.api_path}", input=lines).stderr

        self.assertIn('quotation marks around a line are part of the key, as in "ab/cd" (3 lines in all)',
                      warnings('''"ab/cd"\n"ab/ef",\n'ab/gh'\n'''))
        self.assertEqual("", warnings('a"b"\n"a"b\n"\n'))
        self.space.own(self.server.subscribe("server")).expect("hello")
        wait_for_no_fault(self.server)


class AtAttachedSidecar(AtNode):
    def setUp(self):
        super().setUp()
        self.server = self.space.own(Sidecar(self.space, None, [self.server.endpoint]).start())


class Generated(unittest.TestCase):
    def test_a_generated_client_registers_hits_receives_and_acknowledges(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, tls=False, caches=["c:ttl=1h"]).start())
        document = json.dumps(node.call("GET", "/openapi.json")[1])
        self.assertEqual(document.count('"integer"'), document.count('"int64"'))
        (space / "openapi.json").write_text(document)
        packages = installed(["openapi-python-client==0.29.1"])
        environment = {"PYTHONPATH": f"{packages}:{space}", "PATH": f"{packages}/bin:{os.environ['PATH']}"}
        done = run(PYTHON, "-m", "openapi_python_client", "generate", "--path", space / "openapi.json", "--meta", "none",
                   "--output-path", space / "sidecar", environment=environment, timeout=120)
        self.assertEqual(0, done.returncode, done.stdout + done.stderr)
        done = run(PYTHON, Path(__file__).with_name("generated_client.py"), node.api_path, environment=environment, timeout=120)
        self.assertEqual(
            ["registered", "1", "2", "evict unused expired 6", "ok 1", "ab/used new", "5 5"], done.stdout.splitlines(), done.stderr)


if __name__ == "__main__":
    unittest.main()
