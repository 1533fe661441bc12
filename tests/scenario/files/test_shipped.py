"""The header comments of the built-in scenarios are accurate."""

from __future__ import annotations

from pathlib import Path

import pytest

from swimnomad.scenario.files.loader import BACKENDS, load_scenario
from swimnomad.scenario.files.shipped import (
    TOPICS,
    ShippedScenario,
    find_scenario,
    library_folder,
    shipped_scenarios,
    traces_of,
)

ROOT = Path(__file__).resolve().parents[3]
SHIPPED = shipped_scenarios()


def test_checkout_uses_its_own_scenario_directory() -> None:
    assert library_folder() == ROOT / "scenarios"
    assert find_scenario("kill-one") == ROOT / "scenarios" / "kill-one.yaml"
    assert find_scenario("hosts/hundred-hosts.yaml") is not None
    assert find_scenario("../docs/none") is None


def test_every_topic_has_scenarios() -> None:
    assert list(dict.fromkeys(one.topic for one in SHIPPED)) == list(TOPICS)


@pytest.mark.parametrize("shipped", SHIPPED, ids=lambda one: one.name)
def test_built_in_scenario_has_a_header_and_loads_on_its_backends(shipped: ShippedScenario) -> None:
    assert shipped.lesson.endswith((".", "?"))
    text = shipped.path.read_text()
    assert text.startswith("# ")
    assert "\n# In the report: " in text
    assert "\ndescription: " in text
    for backend in BACKENDS if shipped.backends == "all" else [shipped.backends]:
        assert load_scenario(shipped.path, backend).expect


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
