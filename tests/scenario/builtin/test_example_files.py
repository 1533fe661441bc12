"""The scenario files in `examples` answer their questions on the model."""

from pathlib import Path

import pytest

from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

EXAMPLES = Path(__file__).parents[3] / "examples"
ANSWERS = {
    "broadcast-at-start": lambda result: result.update_all_s > 10,
    "burst": lambda result: result.update_p99_s > 120,
    "missed-notifications": lambda result: result.updates_sent == 1800 and result.update_all_s > 15,
    "rejoins": lambda result: "node-" in result.checks[0].measured and not result.passed,
    "zone-traffic": lambda result: 0.66 < result.load.cross_zone_bytes / result.load.bytes < 0.68,
}


@pytest.mark.parametrize(
    "file",
    [file for name in ("load", "fleet") for file in sorted((EXAMPLES / name).glob("*.yaml"))],
    ids=lambda file: file.stem,
)
def test_example_is_valid(file) -> None:
    assert load_scenario(file, "model").description


@pytest.mark.long
@pytest.mark.parametrize("name", ANSWERS)
def test_load_example_shows_what_its_comment_says(name) -> None:
    scenario = load_scenario(EXAMPLES / "load" / f"{name}.yaml", "model")
    assert ANSWERS[name](run_scenario(scenario, 1, RunOptions(on="model")))
