"""The built-in scenarios are valid, and their header comments are accurate."""

import json
from pathlib import Path

import pytest
import yaml

from swimnomad.scenario.files.loader import load_text, load_tree, read_tree
from swimnomad.scenario.files.shipped import (
    TOPICS,
    ShippedScenario,
    find_scenario,
    library_folder,
    shipped_scenarios,
    traces_of,
)
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.spec.capabilities import CAPABILITIES
from tests.scenario.files.test_scenario_schema import SCHEMA, Validator

BACKENDS = tuple(name for name, backend in CAPABILITIES.items() if backend.runs_protocol)
"""The backends that run the real protocol code."""
ROOT = Path(__file__).resolve().parents[3]
SHIPPED = shipped_scenarios()
VALIDATOR = Validator(json.loads(SCHEMA.read_text()))


def test_checkout_uses_its_own_scenario_directory() -> None:
    assert library_folder() == ROOT / "scenarios"
    assert find_scenario("kill-one") == ROOT / "scenarios" / "kill-one.yaml"
    assert find_scenario("hosts/hundred-hosts.yaml") is not None
    assert find_scenario("../docs/none") is None


def test_every_topic_has_scenarios() -> None:
    assert list(dict.fromkeys(one.topic for one in SHIPPED)) == list(TOPICS)


@pytest.mark.parametrize("shipped", SHIPPED, ids=lambda one: one.name)
def test_built_in_scenario_has_a_header_is_valid_and_round_trips(shipped: ShippedScenario) -> None:
    assert shipped.lesson.endswith((".", "?"))
    text = shipped.path.read_text()
    assert text.startswith("# ")
    assert "\n# In the report: " in text
    assert "\ndescription: " in text
    tree = read_tree(shipped.path)
    backends = BACKENDS if shipped.backends == "all" else [shipped.backends]
    loaded = [load_tree(tree, shipped.path, backend) for backend in backends]
    assert all(scenario.expect for scenario in loaded)
    written = to_yaml(loaded[0], "A head\n\nof some lines")
    assert written.startswith("# A head\n#\n# of some lines\nname: ")
    assert load_text(written, backends[0]) == loaded[0]
    assert VALIDATOR.is_valid(yaml.load(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)))


def test_readme_table_lists_every_scenario_with_its_backends() -> None:
    text = (ROOT / "scenarios" / "README.md").read_text()
    rows = [line.split("|") for line in text.splitlines() if line.startswith("| `")]
    table = {row[1].strip(" `").removesuffix(".yaml"): row[4].strip() for row in rows}
    assert table == {one.name: one.backends for one in SHIPPED if one.backends != "hosts"}


def test_traces_are_listed_by_their_path_in_the_scenario() -> None:
    path = find_scenario("filling-buffer")
    assert path is not None
    assert traces_of(path) == {
        "traces/filling-buffer.txt": library_folder() / "traces" / "filling-buffer.txt"
    }
