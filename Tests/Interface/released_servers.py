"""The interfaces of running servers: HTTP paths and fields, answers to requests, metrics; and the environment of commands."""

import contextlib
import json
import os
import re
import subprocess
import tempfile
from pathlib import Path

from cluster import Cluster
from harness import REPOSITORY, Sidecar, Workspace, leasehold, run, wait_until
from program import fields

PROTOS = REPOSITORY / "Sources" / "Client" / "EtcdAPI" / "Protos"
# The node's paths besides the gateway's, which the program lists.
NODE_PATHS = ["/health", "/livez", "/metrics", "/readyz", "/version"]
# Uses every setting of a policy; entries outlive any test.
CACHE = (
    "c:ttl=12h,window=30m,jitter=10%,register=on-hit,refs=renew,rules=tmp/;ttl=1h|kept/;pin,"
    "size=high=80GiB;low=70GiB;hard=90GiB;min-age=6h,emit-rate=1000,unclaimed-after=30d,scope=group")
# Answers that are covered elsewhere: by `described`, and as messages of the event stream. The fields of the doctor's facts
# depend on recent events.
TOLD_ELSEWHERE = ["/openapi.json", "/v1/events", "/v1/doctor"]
# Separates an item from its answer.
ANSWERS = " answers "


class Servers:
    """Two members, because some metrics concern other members, and sidecars on them."""

    def __init__(self):
        self.space = Workspace()
        self.cluster = Cluster(self.space, None, 2, tls=False)
        for member in self.cluster.members.values():
            member.extra = ["--metrics=extensive"]
        self.node = self.cluster["m0"]
        self.running = [*self.cluster.members.values()]

    def stop(self):
        # The way in which they end does not matter.
        for process in self.running:
            process.kill()
        self.space.close()

    def sidecar(self, name, *extra):
        """Starts a sidecar whose cache is empty. `extra`: flags."""
        endpoints = [member.endpoint for member in self.cluster.members.values()]
        flags = ["--sidecar-prefix", f"/{name}/", *extra]
        sidecar = self.space.own(Sidecar(self.space, None, endpoints, name, [CACHE], flags))
        self.running.append(sidecar.start())
        wait_until(lambda: sidecar.call("GET", "/v1/cluster")[1]["nodes"], "the sidecar's first beat")
        return sidecar

    def expositions(self, sidecar):
        """The `/metrics` output of a node and a sidecar, once the members are connected."""
        def exposition():
            text = self.node.get("/metrics")[1]
            return text if "\netcd_network_peer_round_trip_time_seconds_count{" in text else None

        text = wait_until(exposition, "metrics about the other member")
        with contextlib.closing(sidecar.api()) as api:
            return text, api.text("GET", "/metrics")

    def metrics(self, sidecar):
        return metrics(*self.expositions(sidecar))

    def add_node_paths(self, http):
        def add(path):
            status, body = self.node.get(path)
            if status != 200:
                return
            http[f"node GET {path}"] = ["200"]
            if body.startswith("{"):
                for field, kind in fields(json.loads(body)):
                    http[f"node GET {path}{ANSWERS}{field or 'JSON'}"] = [kind]

        for path in NODE_PATHS:
            add(path)
            for check in re.findall(r"^\[\+\](\w+) ok$", self.node.get(f"{path}?verbose")[1], re.MULTILINE):
                add(f"{path}/{check}")

    def add_variables_of_commands(self, variables):
        """Adds the environment variables of the commands that `elect`, `lock` and `service register` run."""
        commands = {
            "elect": ["elect", "e", "me"], "lock": ["lock", "l"],
            "service register": ["service", "register", "--name", "s", "--address", "127.0.0.1:1"]}
        for name, arguments in commands.items():
            done = run(leasehold(), *arguments, "--endpoints", self.node.endpoint, "--", "env", "--null")
            if done.returncode != 0:
                raise AssertionError(f"leasehold {name} ended with {done.returncode}: {done.stderr}")
            for variable in re.findall(r"(?:^|\0)(LEASEHOLD_\w+)=", done.stdout):
                if variable not in os.environ:
                    variables[f"{name} gives {variable}"] = []


def answers(sidecar, requests):
    """The answers to requests such as `PUT /v1/caches/c/entries/a {"size":1}`, sent one after another. Each field is listed
    where it first occurs."""
    found, known = {}, set()
    with contextlib.closing(sidecar.api()) as api:
        for number, request in enumerate(requests, 1):
            method, target, *body = request.split(" ", 2)
            api.request(method, target, body=body[0].replace("\\n", "\n").encode() if body else None)
            answer = api.getresponse()
            content = answer.read().decode()
            item = f"{number:02} {request}"
            found[item] = [str(answer.status)]
            path = target.partition("?")[0]
            if "json" not in answer.headers.get("content-type", "") or path in TOLD_ELSEWHERE:
                continue
            for line in content.splitlines():
                for field, kind in fields(json.loads(line)):
                    place = (method, path, answer.status, field)
                    if field and place not in known:
                        found[f"{item}{ANSWERS}{field}"] = [kind]
                        known.add(place)
    return found


def asked(items):
    """The requests for these answers, in order."""
    return [item.split(" ", 1)[1] for item in sorted(items) if ANSWERS not in item]


def described(document):
    """Paths, parameters, bodies and answers of `/openapi.json`."""
    found, asked, told = {}, set(), set()
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            name = f"{method.upper()} {path}"
            promises = found[name] = []
            for parameter in operation.get("parameters", []):
                if parameter["in"] == "query":
                    found[f"{name} ?{parameter['name']}"] = [] if parameter["required"] else ["optional"]
            for kind, content in operation.get("requestBody", {}).get("content", {}).items():
                asked.add(schema_name(content["schema"]))
                promises.append(f"takes {schema_name(content['schema'])} as {kind}")
            for status, answer in operation["responses"].items():
                bodies = answer.get("content", {}).items()
                told |= {schema_name(content["schema"]) for _, content in bodies}
                promises += [f"{status} {schema_name(content['schema'])}" for _, content in bodies] or [status]
    schemas = document["components"]["schemas"]
    asked, told = reachable(schemas, asked), reachable(schemas, told)
    for name, schema in schemas.items():
        for field, inner in schema.get("properties", {}).items():
            is_required = field in schema["required"]
            promises = [type_name(inner)]
            # A program that omits a field relies on the field being optional; one that reads a field relies on its presence.
            # Fields used in both directions are described as they are sent, and `answers` covers the returned ones.
            if name in asked:
                promises += [] if is_required else ["optional"]
            elif name in told:
                promises += ["always there"] if is_required else []
            found[f"{name}.{field}"] = promises
    return found


def schema_name(schema):
    return schema["$ref"].rsplit("/", 1)[1]


def type_name(schema):
    if "$ref" in schema:
        return schema_name(schema)
    return f"list of {type_name(schema['items'])}" if schema["type"] == "array" else schema["type"]


def reachable(schemas, names):
    """These schemas and all that they refer to, directly or indirectly."""
    found, waiting = set(), list(names)
    while waiting:
        name = waiting.pop()
        if name not in found:
            found.add(name)
            waiting += re.findall(r'"#/components/schemas/(\w+)"', json.dumps(schemas[name]))
    return found


def metrics(*expositions):
    """The type and labels of every metric."""
    found = {}
    for text in expositions:
        types = dict(re.findall(r"^# TYPE (\S+) (\S+)$", text, re.MULTILINE))
        for name, kind in types.items():
            found.setdefault(name, (kind, set()))
        for sample, labels in re.findall(r"^(\w+)\{(.*)\} \S+$", text, re.MULTILINE):
            name = sample if sample in types else re.sub(r"_(bucket|sum|count)$", "", sample)
            for label in re.findall(r'(\w+)="', labels):
                found[name][1].add(f"by {label}")
    return {name: [kind, *sorted(labels)] for name, (kind, labels) in found.items()}


def grpc_messages():
    """The fields of all gRPC messages; the JSON gateway uses the same names."""
    from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorSet

    def add(message, above):
        name = f"{above}.{message.name}"
        for field in message.field:
            kind = field.type_name.lstrip(".") or FieldDescriptorProto.Type.Name(field.type)[len("TYPE_"):].lower()
            repeated = ["repeated"] if field.label == field.LABEL_REPEATED else []
            found[f"{name}.{field.name}"] = [str(field.number), kind, *repeated]
        for enum in message.enum_type:
            add_enum(enum, name)
        for inner in message.nested_type:
            add(inner, name)

    def add_enum(enum, above):
        for value in enum.value:
            found[f"{above}.{enum.name}.{value.name}"] = [str(value.number)]

    found = {}
    with tempfile.TemporaryDirectory() as folder:
        output = Path(folder) / "all"
        names = sorted(path.name for path in PROTOS.glob("*.proto"))
        subprocess.run(["protoc", f"--descriptor_set_out={output}", f"--proto_path={PROTOS}", *names], check=True)
        files = FileDescriptorSet.FromString(output.read_bytes()).file
    for file in files:
        for message in file.message_type:
            add(message, file.package)
        for enum in file.enum_type:
            add_enum(enum, file.package)
        for service in file.service:
            for method in service.method:
                kinds = [f"takes {method.input_type.lstrip('.')}", f"answers {method.output_type.lstrip('.')}"]
                kinds += ["stream of requests"] if method.client_streaming else []
                kinds += ["stream of answers"] if method.server_streaming else []
                found[f"/{file.package}.{service.name}/{method.name}"] = kinds
    return found
