"""Random values for any part of the JSON Schema of scenario files.

A value matches the schema, but the loader may still refuse it: the schema does not say which nodes
exist, or which settings a product has.
"""

from __future__ import annotations

import math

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
    "adapt": "applies only to options of the command line",
}
"""The keys that are never generated, with the reason. All others are."""

HOUR = 3600
QUANTITIES = {
    "duration": ((0.2, 60), (1e-3, 168 * HOUR), "s"),
    "setting": ((0.1, 120), (1e-3, 8760 * HOUR), "s"),
    "period": ((HOUR, 48 * HOUR), (1e-3, 8760 * HOUR), "s"),
    "share": ((1, 100), (1e-3, 100), "%"),
    "bytes": ((16, 100_000), (1, 1e9), "B"),
    "number": ((0.5, 4), (1e-3, 1e5), ""),
    "integer": ((1, 6), (1, 2**31), ""),
}
"""The usual range, the whole range and the unit of each kind of quantity."""
SETTING_BOOST = 8
"""How many times more often than other values a setting comes from its whole range."""

NAMES = ["a", "b"]
"""The names of zones, regions, step IDs, events and so on. They are few, so that they match."""
GROUPS = ["c", "d"]
TARGETS = [
    *("node-1", "node-2", "node-3", "s1", "s2", "a-1", "b-1", "node-[12]", "extra"),
    *("*", "*", "servers", "clients", "leader", "follower", "zone of leader", "of a", "not of a"),
    *("random", "random", "random 2", "random 50% of *", *NAMES, *NAMES, *GROUPS),
]
TEXTS = {
    "id": NAMES,
    "name": NAMES,
    "version": ["1.0.4", "1.7.3", "1.9.0", "1.11.3", "1.20.0"],
    "cidrs_allowed": ["10.0.0.0/8", "10.0.0.0/30"],
    "advertise": ["10.9.0.1"],
    "app": ["tests.properties.schema_scenarios:chatty_app"],
}
"""Values for the text fields that need a special syntax, by the start of the key."""
MAPPING_KEYS = {"quantiles": ["50%", "99%"], "groups": GROUPS}
"""The keys of a free mapping, if they are not `NAMES`."""
NODE_COUNTS = ("nodes", "zones", "regions", "clients", "sites")
"""The keys whose integers are numbers of nodes. Their whole range would take days to simulate."""


def resolve(schema, path):
    """Follow a reference. The path of a key in a definition starts with the definition's name."""
    if name := schema.get("$ref", "").rpartition("/")[2]:
        return SCHEMA["$defs"][name], name
    return schema, path


def forms(schema):
    """Return the alternative forms of a value; empty if it has only one."""
    return [] if "type" in schema else schema.get("anyOf") or schema.get("oneOf") or []


def subkeys(schema, path):
    """Return the schema and the path of each key of a mapping, without the excluded ones."""
    paths = {key: f"{path}.{key}".lstrip(".") for key in schema.get("properties", ())}
    return {
        key: (schema["properties"][key], subpath)
        for key, subpath in paths.items()
        if subpath not in EXCLUDED
    }


class Sampler:
    """Samples values for schemas.

    Args:
        rng: The source of randomness.
        nodes: The approximate size of the cluster.
        unusual: The probability that a quantity comes from its whole range.
    """

    def __init__(self, rng, nodes, unusual):
        self.rng, self.nodes, self.unusual = rng, nodes, unusual

    def value(self, schema, path):
        """Return a value for the key with this dotted path."""
        rng = self.rng
        definition = schema.get("$ref", "").rpartition("/")[2]
        if definition == "signed":
            return rng.choice(["", "-"]) + self.quantity("duration", path)
        if definition in QUANTITIES:
            return self.quantity(definition, path)
        schema, path = resolve(schema, path)
        if "enum" in schema or "const" in schema:
            return rng.choice(schema.get("enum") or [schema["const"]])
        if alternatives := forms(schema):
            # The first form is the complete one; the others are short forms, or `null`.
            is_complete = rng.random() < 0.7
            return self.value(alternatives[0] if is_complete else rng.choice(alternatives), path)
        match schema["type"]:
            case "object":
                return self.mapping(schema, path)
            case "array":
                items = schema.get("prefixItems") or [schema["items"]] * rng.randint(1, 2)
                return [self.value(item, path) for item in items]
            case "integer" if set(path.split(".")) & set(NODE_COUNTS):
                is_total = path == "cluster.nodes"
                return self.nodes if is_total else rng.randint(1, max(self.nodes // 2, 2))
            case "integer" | "number" as kind:
                number = self.quantity(kind, path, schema.get("maximum", math.inf))
                return int(number) if kind == "integer" else float(number)
            case "boolean":
                return rng.random() < 0.6
            case "null":
                return None
            case kinds:
                return self.text(path, is_key=kinds == ["string", "boolean"])

    def mapping(self, schema, path, word=None):
        """Return a mapping with its required keys and a few others.

        If the mapping is a step or a check, `word` selects which one.
        """
        rng = self.rng
        if "properties" not in schema:
            names = MAPPING_KEYS.get(path.rpartition(".")[2], NAMES)
            return {name: self.value(schema["additionalProperties"], path) for name in names}
        known = subkeys(schema, path)
        words = [form["required"][0] for form in schema.get("oneOf", ())]
        keys = [*schema.get("required", ()), *([word or rng.choice(words)] if words else [])]
        optional = [key for key in known if key not in (*keys, *words)]
        most = schema.get("maxProperties", 1 if words else 3)
        count = rng.randint(schema.get("minProperties", 0), most)
        keys += rng.sample(optional, min(count, len(optional)))
        return {key: self.value(*known[key]) for key in keys}

    def quantity(self, kind, path, maximum=math.inf):
        """Return a log-uniform quantity as text. An unusual one may be 0, or a limit."""
        rng, is_setting = self.rng, path.startswith("settings.")
        usual, whole, unit = QUANTITIES["setting" if is_setting and kind == "duration" else kind]
        is_unusual = rng.random() < self.unusual * (SETTING_BOOST if is_setting else 1)
        low, high = whole if is_unusual else usual
        high = min(high, maximum)
        if is_unusual and rng.random() < 0.3:
            number = rng.choice([0, 0, low, high])
        else:
            number = float(f"{math.exp(rng.uniform(math.log(low), math.log(high))):.2g}")
        digits = 0 if kind in ("integer", "bytes") else 4
        return f"{round(min(number, high), digits):.15g}{unit}"

    def text(self, path, *, is_key):
        """Return a value for a text field. Most of them are targets, or the names of something."""
        key = path.rpartition(".")[2]
        if is_key:
            return self.rng.random() < 0.5
        for start, texts in TEXTS.items():
            if key.startswith(start):
                return self.rng.choice(texts)
        all_but_one = f"random {self.nodes - 1}"
        return self.rng.choice([*TARGETS, all_but_one, all_but_one, 1, 2, 3, "30%"])
