"""The JSON Schema of the config file, from the program's tables of settings."""

import promises

TEXT = {"type": ["string", "number"]}
LIST = {"type": ["string", "array"], "items": TEXT}
# The reader also takes numbers and flags in quotes.
BY_KIND = {
    "flag": {"type": ["boolean", "string"]}, "duration": TEXT, "number": TEXT, "whole number": TEXT,
    "whole number, also below 0": TEXT, "milliseconds": TEXT, "text": {"type": ["string", "number", "array"], "items": TEXT},
    "URLs": LIST, "repeatable text": LIST, "list": LIST}


def mapping(properties, types=("object",)):
    return {"type": list(types), "properties": properties, "additionalProperties": False}


SIZE_PARTS = ["high", "low", "hard", "min-age", "free", "free-inodes"]
RULE = mapping({"prefix": TEXT, "ttl": TEXT, "pin": BY_KIND["flag"]}) | {"required": ["prefix"]}
OF_CACHES = BY_KIND | {
    "text": TEXT, "size": mapping(dict.fromkeys(SIZE_PARTS, TEXT), ["object", "string", "number"]),
    "callback": mapping({"socket": TEXT, "kinds": LIST, "disk": TEXT}, ["object", "string", "null"]),
    "rules": {"type": ["array", "string"], "items": RULE}}


def cache(said):
    properties = {}
    for line in said["cache-settings"]:
        _, name, kind, default, text = line.split("\t")
        words = kind.split("|")
        # YAML 1.1 reads `on` and `off` as flags.
        shape = {"enum": words + ([True, False] if "on" in words else [])} if len(words) > 1 else OF_CACHES[kind]
        properties[name] = {"description": f"{text} Default: {default}.", **shape}
    return mapping(properties, ["object", "null"])


def schema(said):
    """`said`: see `program.tables`."""
    flags = promises.parse(said["flags"])
    helps = {(owner, name): text for owner, _, name, text in (line.split("\t") for line in said["settings"])}
    root = mapping({})
    for item, meaning in sorted(promises.parse(said["yaml"]).items()):
        owner, _, key = item.partition(" ")
        if not key:
            continue
        *sections, last = key.split(".")
        place = root
        for section in sections:
            place = place["properties"].setdefault(section, mapping({}, ["object", "null"]))
        flag = meaning[0].removeprefix("means --")
        if last == "caches":
            shape = {"type": "object", "additionalProperties": {"$ref": "#/$defs/cache"}}
        elif flag == "sidecar-callback" and sections:
            shape = mapping({"socket": TEXT, "kinds": LIST}, ["object", "string", "null"])
        else:
            # A refused setting has no kind. A key without a value counts as absent.
            shape = BY_KIND[flags.get(f"{owner} --{flag}", ["flag"])[0]]
            shape = shape | {"type": [*shape["type"], "null"]}
        place["properties"].setdefault(last, {"description": helps[owner, flag], **shape})
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema", "title": "Settings of a Leasehold node or sidecar", **root,
        "$defs": {"cache": cache(said)}}
