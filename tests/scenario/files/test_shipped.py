"""What the heads of shipped scenarios say of them is so."""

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


def test_a_checkout_finds_its_own_folder() -> None:
    assert library_folder() == ROOT / "scenarios"
    assert find_scenario("kill-one") == ROOT / "scenarios" / "kill-one.yaml"
    assert find_scenario("hosts/hundred-hosts.yaml") is not None
    assert find_scenario("../docs/none") is None


def test_every_topic_has_scenarios() -> None:
    assert list(dict.fromkeys(one.topic for one in SHIPPED)) == list(TOPICS)


@pytest.mark.parametrize("shipped", SHIPPED, ids=lambda one: one.name)
def test_a_shipped_scenario_loads_on_its_backends(shipped: ShippedScenario) -> None:
    assert shipped.lesson.endswith((".", "?"))
    assert "\n# In the report: " in shipped.path.read_text()
    for backend in BACKENDS if shipped.backends == "all" else [shipped.backends]:
        load_scenario(shipped.path, backend)


def test_the_table_of_scenarios_names_the_same_backends() -> None:
    text = (ROOT / "scenarios" / "README.md").read_text()
    rows = [line.split("|") for line in text.splitlines() if line.startswith("| `")]
    table = {row[1].strip(" `").removesuffix(".yaml"): row[4].strip() for row in rows}
    assert table == {one.name: one.backends for one in SHIPPED if one.backends != "hosts"}


def test_the_traces_of_a_scenario_are_known_as_it_names_them() -> None:
    path = find_scenario("filling-buffer")
    assert path is not None
    assert traces_of(path) == {
        "traces/filling-buffer.txt": library_folder() / "traces" / "filling-buffer.txt"
    }
