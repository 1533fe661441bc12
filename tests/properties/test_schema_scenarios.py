"""The generator of scenarios covers everything that the file format declares."""

import random

import pytest

from tests.properties.schema_scenarios import SETTINGS, random_draft
from tests.properties.schema_values import EXCLUDED, SCHEMA, Sampler, forms, resolve, subkeys

SCENARIOS_MAX = 10_000


def declared(schema, path, visited):
    """Yield the path of every key below a schema, and `path=value` for every choice."""
    schema, path = resolve(schema, path)
    if (id(schema), path) in visited:  # Loops contain steps.
        return
    visited.add((id(schema), path))
    if not forms(schema):
        yield from (f"{path}={choice}" for choice in schema.get("enum", ()))
    for child, subpath in subkeys(schema, path).values():
        yield subpath
        yield from declared(child, subpath, visited)
    for child in (*forms(schema), schema.get("items"), schema.get("additionalProperties")):
        if child:
            yield from declared(child, path, visited)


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


@pytest.mark.long
def test_every_declared_key_and_choice_appears_in_an_accepted_scenario():
    missing = set(declared(SCHEMA, "", set()))
    assert {"settings.probe_interval", "step.kill.for", "product=loki"} <= missing
    for seed in range(SCENARIOS_MAX):
        missing -= set(used(SCHEMA, "", random_draft(seed).document))
        if not missing:
            break
    assert not missing, "give each a value in schema_values.py that the loader accepts"


def test_excluded_keys_exist(monkeypatch):
    excluded = set(EXCLUDED)
    monkeypatch.setattr("tests.properties.schema_values.EXCLUDED", {})
    assert excluded <= set(declared(SCHEMA, "", set()))


def test_duration_setting_is_sampled_from_its_whole_range():
    sampler = Sampler(random.Random(1), nodes=3, unusual=0.06)
    texts = [sampler.value(*SETTINGS["reconnect_timeout"]) for _ in range(500)]
    seconds = {float(text.removesuffix("s")) for text in texts}
    assert {0, 0.001, 8760 * 3600} <= seconds
    for power in range(-3, 7):
        assert any(10**power < value < 10 ** (power + 1) for value in seconds)
