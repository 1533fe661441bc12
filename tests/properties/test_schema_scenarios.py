"""The generator of scenarios covers everything that the file format declares."""

import random

import pytest

from tests.properties.schema_keys import EXCLUDED, SCHEMA, declared, used
from tests.properties.schema_scenarios import FOCUSES, SETTINGS, random_draft
from tests.properties.schema_values import Sampler

ROUNDS_MAX = 60
"""How often a key may be the focus of a scenario before it must have appeared in one."""


@pytest.mark.long
def test_every_declared_key_and_choice_appears_in_an_accepted_scenario():
    missing = set(declared(SCHEMA, ""))
    assert {"settings.probe_interval", "step.kill.for", "product=loki"} <= missing
    for seed in range(ROUNDS_MAX * len(FOCUSES)):
        if FOCUSES[seed % len(FOCUSES)] in missing:
            missing -= set(used(SCHEMA, "", random_draft(seed).document))
    assert not missing, "give each a value in schema_values.py that the loader accepts"


@pytest.mark.parametrize("path", EXCLUDED)
def test_excluded_key_exists(path):
    first, *keys = path.split(".")
    schema = SCHEMA["properties"].get(first) or SCHEMA["$defs"][first]
    for key in keys:
        schema = schema.get("anyOf", [schema])[0]
        schema = (schema.get("additionalProperties") or schema)["properties"][key]
    assert schema
    assert path not in declared(SCHEMA, "")


def test_duration_setting_is_sampled_from_its_whole_range():
    sampler = Sampler(random.Random(1), nodes=3, unusual=0.06)
    texts = [sampler.value(*SETTINGS["reconnect_timeout"]) for _ in range(500)]
    seconds = {float(text.removesuffix("s")) for text in texts}
    assert {0, 0.001, 8760 * 3600} <= seconds
    for power in range(-3, 7):
        assert any(10**power < value < 10 ** (power + 1) for value in seconds)
