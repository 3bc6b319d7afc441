"""Checks that the served OpenAPI document explains every field, and that meanings.txt has no line too many."""

import re

from harness import REPOSITORY

MEANINGS = REPOSITORY / "Sources/Sidecar/SidecarServer/OpenAPI/meanings.txt"
LINE = re.compile(r"(\w+(?:\.(?:[\w-]+|\*))?): +(\S.*)")


def check(document):
    schemas = document["components"]["schemas"]
    meanings = _read()
    problems = [*_missing(schemas), *_unused(schemas, meanings)]
    if problems:
        raise AssertionError("\n  ".join([f"{MEANINGS.name} does not match the schemas of the HTTP API:", *problems]))


def _read():
    """{"Shape", "Shape.field" or "Shape.*": text}"""
    meanings = {}
    for number, line in enumerate(MEANINGS.read_text().splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        match = LINE.fullmatch(line.rstrip())
        if not match:
            raise AssertionError(f"{MEANINGS.name}:{number}: write `Shape: text` or `Shape.field: text`, not: {line}")
        if match[1] in meanings:
            raise AssertionError(f"{MEANINGS.name}:{number}: {match[1]} already has a line")
        meanings[match[1]] = match[2]
    return meanings


def _fields(schema):
    return schema.get("properties", {})


def _sources(meanings, shape):
    """The shapes whose meanings this one repeats."""
    return meanings.get(f"{shape}.*", "").replace(",", " ").split()


def _missing(schemas):
    for shape, schema in schemas.items():
        if "description" not in schema:
            yield f"the shape {shape} has no description"
        for field, inner in _fields(schema).items():
            if "description" not in inner:
                yield f"the field {shape}.{field} has no meaning"


def _unused(schemas, meanings):
    for name in meanings:
        shape, _, field = name.partition(".")
        if shape not in schemas:
            yield f"{name} has a line, but the shape {shape} does not exist"
        elif field == "*":
            yield from (f"{name} names {one}, which is not a shape" for one in _sources(meanings, shape) if one not in schemas)
        elif field and field not in _fields(schemas[shape]):
            yield f"{name} has a meaning, but the field does not exist"
