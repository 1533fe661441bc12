"""Random scenario files, generated from the JSON Schema so that new keys are included at once.

A file grows one key, step or check at a time, and each is kept only if the loader accepts it.
"""

from __future__ import annotations

import asyncio
import json
import random

import swimnomad
from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.schema import scenario_schema

SCHEMA = scenario_schema()
ATTEMPTS = 8
# The schema allows values that would simulate for hours, or that name no node.
DURATIONS = ["200ms", "1s", "3s", "8s", "20s"]
VALUES = {
    "duration": DURATIONS,
    "period": ["1h", "2d"],
    "signed": ["-2s", "3s"],
    "share": ["1%", "10%", "50%", "100%"],
    "bytes": ["64kB", "1MB"],
    "integer": [1, 2, 3, 4],
    "number": [0.5, 1, 2],
    "string": ["node-1", "node-2", "node-3", "node-4", "random", "leader", "*", "a", "b", "of a"],
    "boolean": [True, True, False],
    "null": [None],
}
VALUES_BY_KEY = {"nodes": [1, 2, 3, 3, 3, 4, 5, 5], "mtu": [600, 1400], "id": ["a", "b"]}
VALUES_BY_KEY |= {"app": [f"{__name__}:chatty_app"], "app-loop": ["asyncio"]}


def sample(schema, rng, key=""):
    """Return a small value that matches a schema."""
    if key in VALUES_BY_KEY:
        return rng.choice(VALUES_BY_KEY[key])
    if name := schema.get("$ref", "").rpartition("/")[2]:
        return rng.choice(VALUES[name]) if name in VALUES else sample(SCHEMA["$defs"][name], rng)
    if "enum" in schema or "const" in schema:
        return rng.choice(schema.get("enum") or [schema["const"]])
    kind = schema.get("type")
    if kind is None:
        return sample(rng.choice(schema.get("anyOf") or schema["oneOf"]), rng)
    if kind == "array":
        items = schema.get("prefixItems") or [schema["items"]] * rng.randint(1, 2)
        return [sample(one, rng) for one in items]
    if kind == "object":
        return sample_mapping(schema, rng)
    return rng.choice(VALUES[kind if isinstance(kind, str) else kind[0]])


def sample_mapping(schema, rng):
    if "properties" not in schema:
        return {name: sample(schema["additionalProperties"], rng) for name in "ab"}
    properties = schema["properties"]
    words = [one["required"][0] for one in schema.get("oneOf", ())]
    keys = [*schema.get("required", ()), *rng.sample(words, min(len(words), 1))]
    optional = [one for one in properties if one not in (*keys, *words)]
    count = rng.randint(schema.get("minProperties", 0) > 0, schema.get("maxProperties", 2))
    keys += rng.sample(optional, min(count, len(optional)))
    return {key: sample(properties[key], rng, key) for key in keys}


def is_accepted(document):
    try:
        load_text(json.dumps(document))
    except ConfigError:
        return False
    return True


async def chatty_app(name):
    async with swimnomad.join(["node-1", "a-1"], wait=False) as member:
        while True:
            await asyncio.sleep(2)
            await member.broadcast(member.owners(name)[0].name)


def random_scenario(seed):
    """Return the contents of a scenario file that the simulator accepts."""
    rng, top = random.Random(seed), SCHEMA["properties"]
    document = {"cluster": {}, "network": {}, "steps": [], "expect": []}

    def extend(section, make):
        for _ in range(ATTEMPTS):
            part = make()
            if section is not None:
                old = document[section]
                part = {section: [*old, part] if isinstance(old, list) else {**old, **part}}
            if is_accepted(document | part):
                document.update(part)
                return

    def add_keys(section, properties, keys):
        for key in keys:
            extend(section, lambda key=key: {key: sample(properties[key], rng, key)})

    cluster, network = (top[name]["anyOf"][0]["properties"] for name in ("cluster", "network"))
    # Most features depend on the product or on Raft, so these appear more often than other keys.
    common = [key for key in ("product", "raft") if rng.random() < 0.6] or ["app"]
    add_keys("cluster", cluster, [*common, *rng.sample(list(cluster), 3), "nodes"])
    add_keys("network", network, rng.sample(list(network), rng.choice([0, 0, 1, 2])))
    for _ in range(rng.randint(1, 4)):
        extend("steps", lambda: sample(SCHEMA["$defs"]["step"]["anyOf"][0], rng))
    for _ in range(rng.randint(0, 2)):
        extend("expect", lambda: sample(SCHEMA["$defs"]["expectation"], rng))
    add_keys(None, top, [key for key in top if key not in document and rng.random() < 0.3])
    return document
