"""The program's description of itself: commands, flags, variables, config keys, the event stream."""

import itertools
import json
import re

from harness import leasehold, run

# Fields of the event stream's messages whose texts are keywords defined by Leasehold.
WORDS = {"why", "event", "decision", "code", "caps"}
# Flags that every command has.
EVERYWHERE = [["--help"], ["--version"]]


def ask(*arguments):
    done = run(leasehold(), *arguments)
    if done.returncode != 0:
        raise AssertionError(f"leasehold {' '.join(arguments)} ended with {done.returncode}: {done.stderr}")
    return done.stdout


def tables():
    """The output of `leasehold interface`: {name of a list: [lines]}."""
    found = {}
    for line in ask("interface").splitlines():
        name, text = line.split("\t", 1)
        found.setdefault(name, []).append(text.rstrip())
    return found


def add_commands(lists):
    """Adds flags and arguments of every command that `--help` shows, and the variables that their help mentions."""
    def add(command, above):
        name = " ".join([*above, command["commandName"]])
        flags[name or "leasehold"] = ["command"]
        positions = itertools.count(1)
        for argument in command.get("arguments", []):
            names = [("--" if each["kind"] == "long" else "-") + each["name"] for each in argument.get("names", [])]
            # The settings of `node` and `sidecar` are in separate tables.
            is_known = argument["parsingStrategy"] == "allRemainingInput" or (name and names[-1:] in EVERYWHERE)
            if is_known or not argument["shouldDisplay"]:
                continue
            for each in names or [f"argument {next(positions)}"]:
                flags[f"{name} {each}".strip()] = promises_of(argument)
            for variable in re.findall(r"\$([A-Z][A-Z_]+)", argument.get("abstract", "")):
                variables[f"{name} {variable}"] = [f"means {names[0]}"]
        for inner in command.get("subcommands", []):
            if inner.get("shouldDisplay", True):
                add(inner, [name] if name else [])

    flags, variables = lists["flags"], lists["variables"]
    root = json.loads(ask("--experimental-dump-help"))["command"]
    add(root | {"commandName": ""}, [])


def promises_of(argument):
    if argument["kind"] == "flag":
        return ["flag"]
    promises = ["text"]
    if argument["isRepeating"]:
        promises.append("repeatable")
    if argument["isOptional"]:
        promises += ["optional", f"default {argument['defaultValue']}" if "defaultValue" in argument else "no default"]
    return promises


def fields(value, path=""):
    """Yields (path, type) for everything in a JSON value."""
    if isinstance(value, dict):
        yield path, "object"
        for name, inner in value.items():
            yield from fields(inner, f"{path}.{name}" if path else name)
    elif isinstance(value, list):
        yield path, "list"
        for inner in value:
            yield from fields(inner, f"{path}[]")
    else:
        yield path, {bool: "true or false", str: "text", type(None): "nothing"}.get(type(value), "number")


def messages(printed):
    """The fields of the event stream's messages, and the keywords that some of them contain."""
    found = {}
    for line in printed:
        message = json.loads(line)
        kind = f"tell {message.pop('t')}"
        found[kind] = {}
        for path, type_name in fields(message):
            found.setdefault(f"{kind} {path}".rstrip(), {})[type_name] = None
        for path in WORDS & message.keys():
            found[f"{kind} {path}"] |= dict.fromkeys(as_list(message[path]))
    return {item: list(promises) for item, promises in found.items()}


def as_list(value):
    return value if isinstance(value, list) else [value]
