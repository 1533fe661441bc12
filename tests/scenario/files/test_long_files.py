"""A long file, which libyaml parses, means the same as a short one."""

from pathlib import Path

import pytest

from swimnomad.base.yaml_nodes import LONG_TEXT
from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text

PADDING = f"\n#{'-' * LONG_TEXT}\n"
SCENARIOS = Path(__file__).parents[3] / "scenarios"


def outcome(text):
    try:
        return load_text(text)
    except ConfigError as error:
        return str(error)


@pytest.mark.parametrize(
    "text",
    [
        *((SCENARIOS / f"{name}.yaml").read_text() for name in ("kill-one", "partition-heal")),
        "steps:\n- heal:\n- start: 2\n- start: '2'\nexpect: [{converged: , within: 5s}]",
        "cluster:\t{nodes:\t3}",
        "cluster:\n\tnodes: 3",
        "cluster: {nodes: [a, b}",
        "cluster: &a {nodes: *a}",
        "cluster: {<<: {nodes: 3}}",
        f"cluster: {'[' * 100}{']' * 100}",
        'cluster: {nodes: ["\\ud800"]}',
    ],
    ids=lambda text: text[:30],
)
def test_length_changes_neither_scenario_nor_error(text):
    assert outcome(text + PADDING) == outcome(text)
