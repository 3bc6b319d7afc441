"""Generates the tables of the manual from the program's own descriptions.

A page in docs/reference contains prose and, between two comments, generated tables:
    <!-- table NAME: Tests/Interface/run --pages writes it -->
    <!-- end of NAME -->"""

import collections
import contextlib
import json
import re
import socket

import config_schema
import program
import promises
import released_servers
import shapes
from harness import REPOSITORY, wait_until

FOLDER = REPOSITORY / "docs/reference"
TABLE = re.compile(r"(<!-- table ([a-z-]+): [^\n]*-->\n).*?(<!-- end of \2 -->)", re.DOTALL)
# Groups of settings that are shown separately, without defaults and other names.
SHOWN_AS_REASONS = ["Accepted without effect", "Refused"]
# Errors shared by at least this number of operations are listed only once.
COMMON = 8


def written():
    """The pages with the tables of this program, and the schemas for programs: {path: text}."""
    said = program.tables()
    tables, document = _tables(said)
    shapes.check(document)
    found = {
        REPOSITORY / "Config" / name: _json(value, depth) + "\n"
        for name, value, depth in (("openapi.json", document, 5), ("leasehold.schema.json", config_schema.schema(said), 4))}
    for path in sorted(FOLDER.glob("*.md")):
        text = path.read_text()
        unknown = {name for _, name, _ in TABLE.findall(text)} - tables.keys()
        if unknown:
            raise AssertionError(f"{path.name} asks for tables that nobody makes: {', '.join(sorted(unknown))}")
        found[path] = TABLE.sub(lambda match: f"{match[1]}\n{tables[match[2]]}\n\n{match[3]}", text)
    return found


def _json(value, depth, indent=""):
    """JSON with a line for each member down to this depth, so that a change is one line in a diff."""
    if depth == 0 or not isinstance(value, dict) or not any(isinstance(inner, dict) for inner in value.values()):
        return json.dumps(value, ensure_ascii=False)
    lines = [f"{indent}  {json.dumps(name)}: {_json(inner, depth - 1, indent + '  ')}" for name, inner in value.items()]
    return "{\n" + ",\n".join(lines) + f"\n{indent}}}"


def _tables(said):
    """The tables by name, and the OpenAPI document."""
    servers = released_servers.Servers()
    with contextlib.ExitStack() as stack:
        stack.callback(servers.stop)
        servers.cluster.start()
        lines = servers.space / "lines.sock"
        sidecar = servers.sidecar("manual", "--sidecar-syslog", lines)
        _, document = sidecar.call("GET", "/openapi.json")
        _use(sidecar, lines, said["requests"], servers.space)
        # A client that sends its version.
        done = servers.node.etcdctl("get", "any")
        if done.returncode != 0:
            raise AssertionError(f"etcdctl get: {done.stderr}")
        node_metrics, sidecar_metrics = servers.expositions(sidecar)
    return {
        "commands": _table(["command", "does"], [[f"`leasehold {name}`", text] for name, text in commands().items()]),
        "cache-settings": _cache_settings(said, "A cache"),
        "tools": _table(["tool", "tried with", "holds", "one entry"], [line.split("\t") for line in said["tools"]]),
        "folder-settings": _cache_settings(said, "A cache with a folder"),
        "server-settings": _cache_settings(said, "A cache with a server of yours"),
        "engine-settings": _cache_settings(said, "A cache with a container engine"),
        "node-settings": _settings(said, "node", but=SHOWN_AS_REASONS),
        "sidecar-settings": _settings(said, "sidecar", only=["Process", "Access to the cluster"]),
        "ignored-settings": _reasons(said, "Accepted without effect"),
        "refused-settings": _reasons(said, "Refused"),
        "operations": _operations(document),
        "node-metrics": _metrics(node_metrics),
        "sidecar-metrics": _metrics(sidecar_metrics)}, document


def _use(sidecar, lines, requests, space):
    """Uses the sidecar, because metrics get their labels only with the first value."""
    released_servers.answers(sidecar, requests)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.sendto(b"<190>Dec 21 05:44:18 c: GET 200 1 /seen", str(lines))
    counted = 'leasehold_hook_lines_total{cache="c",hook="syslog",meaning="report"}'
    wait_until(lambda: sidecar.sidecar_metrics().get(counted), "the count of a log line")
    # Keep the connection open: a janitor's report is shown only while it is connected.
    janitor = space.own(sidecar.subscribe("janitor"))
    report = {"cache": "c", "root": "/", "layout": "{key}", "disk": "1", "free": 1, "total": 2, "trash": 0}
    janitor.send({"op": "stat", "janitor": report})
    janitor.expect("ok", op="stat")


def _table(heads, rows):
    head, *lines = ("| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in [heads, *rows])
    return "\n".join([head, "|---" * len(heads) + "|", *lines])


def _cell(text):
    return f"`{text}`" if text else ""


# ---- settings --------------------------------------------------------------------------------------------------------
def _described(said, command):
    """{heading: [(name, text)]}"""
    groups = {}
    for line in said["settings"]:
        owner, title, name, text = line.split("\t")
        if owner == command:
            groups.setdefault(title, []).append((name, text))
    return groups


def _meaning(said, kind, command):
    """{flag: [other names]}, for environment variables or keys of the config file."""
    found = {}
    for item, meaning in promises.parse(said[kind]).items():
        owner, _, name = item.partition(" ")
        if owner == command:
            found.setdefault(meaning[0].removeprefix("means --"), []).append(name)
    return found


def _key(names):
    """Of several keys, prefers the one within a section, which is the usual form in the config files of etcd and Leasehold."""
    return min(names, key=lambda name: ("." not in name, len(name), name))


def _usual_names(flag, command):
    """The variable and the key that follow from the rule in docs/reference/settings.md."""
    prefix = "ETCD" if command == "node" and not flag.startswith("sidecar-") else "LEASEHOLD"
    return f"{prefix}_{flag.upper().replace('-', '_')}", re.sub("^sidecar-", "sidecar.", flag)


def _settings(said, command, only=None, but=()):
    flags = promises.parse(said["flags"])
    variables, keys = _meaning(said, "variables", command), _meaning(said, "yaml", command)
    parts = []
    for title, settings in _described(said, command).items():
        if title in but or (only and title not in only):
            continue
        rows = []
        for name, text in settings:
            default = next(each for each in flags[f"{command} --{name}"] if "default" in each)
            others = [one for one in [*variables.get(name, [])[:1], _key(keys[name])] if one not in _usual_names(name, command)]
            rows.append([
                " ".join(map(_cell, [f"--{name}", *others])),
                _cell("" if default == "no default" else default.removeprefix("default ")), text])
        parts += [f"### {title}", _table(["setting", "default", "meaning"], rows)]
    return "\n\n".join(parts)


def _cache_settings(said, title):
    rows = [
        [f"`{name}`", default, text + ("" if "|" not in kind else " One of " + ", ".join(map(_cell, kind.split("|"))) + ".")]
        for group, name, kind, default, text in (line.split("\t") for line in said["cache-settings"]) if group == title]
    return _table(["setting", "default", "meaning"], rows)


def _reasons(said, title):
    settings = {}
    for name, text in _described(said, "node")[title]:
        settings.setdefault(text, []).append(f"`--{name}`")
    return _table(["settings", "reason"], [[", ".join(names), text] for text, names in settings.items()])


# ---- the HTTP API ----------------------------------------------------------------------------------------------------
def _answers(operation):
    return [
        (status, answer["description"], "".join(f" {_shape(content)}" for content in answer.get("content", {}).values()))
        for status, answer in operation["responses"].items()]


def _common_errors(document):
    """The errors that many operations have, with the same text."""
    counts = collections.Counter(
        (status, text) for methods in document["paths"].values() for operation in methods.values()
        for status, text, _ in _answers(operation) if int(status) >= 400)
    return sorted(answer for answer, count in counts.items() if count >= COMMON)


def _operations(document):
    common = _common_errors(document)
    parts = ["Errors of many operations, which are not repeated below:\n", _table(["status", "meaning"], common) + "\n"]
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            parts.append(f"### `{method.upper()} {path}`\n\n{operation['summary']}\n")
            rows = [
                [f"`?{each['name']}=`", each["description"]] for each in operation.get("parameters", [])
                if each["in"] == "query" and each["name"] != "key64"]
            rows += [
                [f"header `{each['name']}`", each["description"]] for each in operation.get("parameters", [])
                if each["in"] == "header"]
            rows += [
                ["body", _shape(content) + ("" if kind == "application/json" else f" as `{kind}`")]
                for kind, content in operation.get("requestBody", {}).get("content", {}).items()]
            rows += [
                [status, text + names.replace(" `Problem`", "")]
                for status, text, names in _answers(operation) if (status, text) not in common]
            parts.append("".join(f"- {name}: {text}\n" for name, text in rows))
    return "\n".join(parts).rstrip()


def _shape(content):
    return _cell(released_servers.schema_name(content["schema"]))


# ---- metrics ---------------------------------------------------------------------------------------------------------
def _metrics(exposition):
    """`exposition`: the output of `/metrics`."""
    helps = dict(re.findall(r"^# HELP (\S+) (.*)$", exposition, re.MULTILINE))
    kinds = released_servers.metrics(exposition)
    rows = []
    for name, (kind, *labels) in sorted(kinds.items()):
        shown = ",".join(label.removeprefix("by ") for label in labels if label != "by le")
        rows.append([_cell(name + (shown and f"{{{shown}}}")), kind, helps[name]])
    own = [row for row in rows if row[0].startswith("`leasehold_")]
    usual = ", ".join(row[0] for row in rows if row not in own)
    return _table(["metric", "type", "meaning"], own) + (usual and f"\n\nThese have their usual meaning: {usual}.")


def differences():
    """Returns a line for each page whose tables differ from those of this program."""
    found = []
    for path, text in written().items():
        if text != path.read_text():
            lines = set(text.splitlines()) ^ set(path.read_text().splitlines())
            found.append(f"{path.relative_to(REPOSITORY)}: {len(lines)} lines differ, such as: {min(lines)}")
    return found


def policy_settings():
    """The settings that a cache takes."""
    prefix = "sidecar.caches.NAME."
    return [line.removeprefix(prefix) for line in program.tables()["yaml"] if line.startswith(prefix)]


def commands():
    """Every command that users type, such as `pki issue`, with what it does."""
    root = json.loads(program.ask("--experimental-dump-help"))["command"]

    def leaves(command, above):
        inner = [each for each in command.get("subcommands", []) if each.get("shouldDisplay", True)]
        for each in inner:
            if each["commandName"] != "help":
                yield from leaves(each, [*above, each["commandName"]])
        if not inner:
            yield " ".join(above), command["abstract"]

    return dict(leaves(root, []))
