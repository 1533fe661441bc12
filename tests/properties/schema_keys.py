"""The keys and choices that the JSON Schema of scenario files declares.

Each has a dotted path, such as `step.kill.for`. That of a choice ends in its value, as in
`cluster.start=ready`.
"""

from swimnomad.scenario.files.schema import scenario_schema

SCHEMA = scenario_schema()
EXCLUDED = {
    "cluster.program": "runs a program",
    "cluster.programs": "runs programs",
    "cluster.kind": "runs programs",
    "cluster.config": "reads a file",
    "cluster.app-dir": "reads a directory",
    "cluster.app-members": "runs a function of an application with its own gossip protocol",
    "step.restart.program": "runs a program",
    "modules": "runs the user's code",
    "figures": "names the user's code",
    "cluster.policy": "names the user's code",
    "cluster.groups.policy": "names the user's code",
    "step.run": "runs a command",
    "adapt": "applies only to options of the command line",
}
"""The keys that are never generated, with the reason. All others are."""

_DECLARED = {}


def resolve(schema, path):
    """Follow a reference. The path of a key in a definition starts with the definition's name."""
    if name := schema.get("$ref", "").rpartition("/")[2]:
        return SCHEMA["$defs"][name], name
    return schema, path


def forms(schema):
    """Return the alternative forms of a value; empty if it has only one."""
    return [] if "type" in schema else schema.get("anyOf") or schema.get("oneOf") or []


def subkeys(schema, path):
    """Return the schema and the path of each key of a mapping.

    Excluded keys are left out. So are a product's aliases, which are only other names of settings.
    """
    keys = {}
    for key, child in schema.get("properties", {}).items():
        subpath = f"{path}.{key}".lstrip(".")
        if subpath not in EXCLUDED and not child.get("description", "").startswith("alias of"):
            keys[key] = child, subpath
    return keys


def declared(schema, path):
    """Return the paths of all keys and choices that a value for this schema can contain."""
    if (id(schema), path) not in _DECLARED:
        _DECLARED[id(schema), path] = frozenset(_walk(schema, path, set()))
    return _DECLARED[id(schema), path]


def _walk(schema, path, visited):
    schema, path = resolve(schema, path)
    if (id(schema), path) in visited:  # Loops contain steps.
        return
    visited.add((id(schema), path))
    if path not in ("step", "expectation"):  # Their choices are short forms of their keys.
        yield from (f"{path}={choice}" for choice in schema.get("enum", ()))
    for child, subpath in subkeys(schema, path).values():
        yield subpath
        yield from _walk(child, subpath, visited)
    for child in (*forms(schema), schema.get("items"), schema.get("additionalProperties")):
        if child:
            yield from _walk(child, path, visited)


def used(schema, path, value):
    """Yield those results of `declared` that appear in a value."""
    schema, path = resolve(schema, path)
    for form in forms(schema):
        yield from used(form, path, value)
    if isinstance(value, dict):
        for key, (child, subpath) in subkeys(schema, path).items():
            if key in value:
                yield subpath
                yield from used(child, subpath, value[key])
        if child := schema.get("additionalProperties"):
            for item in value.values():
                yield from used(child, path, item)
    elif isinstance(value, list):
        for item in value if "items" in schema else ():
            yield from used(schema["items"], path, item)
    else:
        yield f"{path}={value}"
