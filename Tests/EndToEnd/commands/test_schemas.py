"""A JSON Schema validator agrees with the program: on its answers and messages, and on config files."""

import contextlib
import json
import re
import unittest

import jsonschema
import yaml

from harness import REPOSITORY, Node, Workspace, leasehold, run

DOCUMENT = json.loads((REPOSITORY / "Config/openapi.json").read_text())
SETTINGS = jsonschema.Draft202012Validator(json.loads((REPOSITORY / "Config/leasehold.schema.json").read_text()))


def validator(schema):
    return jsonschema.Draft202012Validator(schema | {"components": DOCUMENT["components"]})


def examples(kind):
    lines = run(leasehold(), "interface").stdout.splitlines()
    return [line.removeprefix(f"{kind}\t") for line in lines if line.startswith(f"{kind}\t")]


def operation(method, target):
    for path, methods in DOCUMENT["paths"].items():
        pattern = re.sub(r"\{\w+\}", "[^/]+", re.sub(r"\{(key|pin)\}", ".*", path))
        if method.lower() in methods and re.fullmatch(pattern, target.partition("?")[0]):
            return methods[method.lower()]
    raise AssertionError(f"{method} {target} is not described")


class Schemas(unittest.TestCase):
    def test_every_answer_to_the_examples_fits(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, tls=False, caches=["c:ttl=1h,size=high=1GB;free=1%;free-inodes=1%"]).start())
        self.assertTrue(DOCUMENT == node.call("GET", "/openapi.json")[1], "the served document differs from Config/openapi.json")
        count = 0
        with contextlib.closing(node.api()) as api:
            for request in examples("requests"):
                method, target, body = request.split(" ", 2)
                api.request(method, target, body=body.replace("\\n", "\n").encode() or None)
                answer = api.getresponse()
                lines = answer.read().decode().splitlines()
                forms = operation(method, target)["responses"][str(answer.status)].get("content", {})
                kind = answer.headers.get_content_type()
                self.assertIsNone(answer.headers["leasehold-warning"], request)
                for line in lines if "json" in kind else []:
                    with self.subTest(request):
                        validator(forms[kind]["schema"]).validate(json.loads(line))
                    count += 1
        self.assertGreater(count, 40)

    def test_every_message_fits_one_kind(self):
        message = validator({"$ref": "#/components/schemas/Message"})
        messages = [json.loads(line) for line in examples("messages")]
        self.assertGreater(len(messages), 25)
        for each in messages:
            message.validate(each)
        eviction = next(each for each in messages if each["t"] == "evict")
        self.assertFalse(message.is_valid(eviction | {"why": "bored"}))
        self.assertFalse(message.is_valid({"t": "evict", "seq": 1}))

    def test_the_shipped_settings_and_those_of_the_manual_fit(self):
        SETTINGS.check_schema(SETTINGS.schema)
        texts = [(REPOSITORY / "Config" / name).read_text() for name in ("leasehold.yaml", "node.yaml", "sidecar.yaml")]
        for page in (REPOSITORY / "docs").rglob("*.md"):
            texts += re.findall(r"```yaml\n(.*?)```", page.read_text(), re.DOTALL)
        self.assertGreater(len(texts), 7)
        for text in texts:
            SETTINGS.validate(yaml.safe_load(text))

    def test_typos_do_not_fit(self):
        for text in ("data-dri: x", "sidecar: {apy: x}", "sidecar: {caches: {c: {tll: 3d}}}", "caches: {c: {refs: basel}}",
                     "caches: {c: {size: {hihg: 1GB}}}", "caches: {c: {rules: [{ttl: 1h}]}}"):
            self.assertFalse(SETTINGS.is_valid(yaml.safe_load(text)), text)


if __name__ == "__main__":
    unittest.main()
