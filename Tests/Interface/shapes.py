"""Adds the meanings in shapes.txt to the OpenAPI document that the program serves, for Config/openapi.json."""

import re
from pathlib import Path

MEANINGS = Path(__file__).with_name("shapes.txt")
LINE = re.compile(r"(\w+(?:\.(?:[\w-]+|\*))?): +(\S.*)")


def describe(document):
    """Gives each schema of the document, and each of its fields, a `description`."""
    schemas = document["components"]["schemas"]
    meanings = _read()
    problems = [*_missing(schemas, meanings), *_unused(schemas, meanings)]
    if problems:
        raise AssertionError("\n  ".join([f"{MEANINGS.name} does not match the schemas of the HTTP API:", *problems]))
    for shape, schema in schemas.items():
        schema["description"] = meanings[shape]
        for field, inner in _fields(schema).items():
            inner["description"] = _meaning(meanings, shape, field)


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


def _meaning(meanings, shape, field, visited=()):
    """The field's own text, or else the first from the shapes that this one repeats; None without any."""
    if shape in visited:
        return None
    repeated = (_meaning(meanings, source, field, (*visited, shape)) for source in _sources(meanings, shape))
    return meanings.get(f"{shape}.{field}") or next(filter(None, repeated), None)


def _missing(schemas, meanings):
    for shape, schema in schemas.items():
        if shape not in meanings:
            yield f"the shape {shape} has no description"
        for field in _fields(schema):
            if not _meaning(meanings, shape, field):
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
