"""The generator covers what the model supports, and the comparison notices a difference."""

import pytest
from msgspec.structs import replace

from swimnomad.products.catalog import PRODUCTS
from swimnomad.scenario.backends.model.limits import modelled
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.step import all_steps
from tests.sim.model import differences
from tests.sim.model.mixed_scenarios import scenario_text

TEXT = "cluster: {nodes: 3, start: converged}\nduration: 2s\nexpect: [{converged: true, at: 1s}]"


def test_number_determines_the_scenario() -> None:
    assert scenario_text(7) == scenario_text(7) != scenario_text(8)


@pytest.mark.slow
def test_scenarios_have_every_step_check_and_product() -> None:
    scenarios = [load_text(scenario_text(number)) for number in range(150)]
    assert {step.word for one in scenarios for step in all_steps(one.steps)} == set(modelled(STEPS))
    assert {check.word for one in scenarios for check in one.expect} == set(modelled(CHECKS))
    assert {one.cluster.product for one in scenarios} == {"", *(one.name for one in PRODUCTS)}


def with_failed_check(result):
    return replace(result, checks=(replace(result.checks[0], passed=False),))


@pytest.mark.parametrize(
    ("distort", "names"),
    [
        (lambda result: replace(result, bytes=round(1.2 * result.bytes)), []),
        (lambda result: replace(result, bytes=round(1.4 * result.bytes)), ["bytes"]),
        (lambda result: replace(result, close_calls=None), ["close_calls"]),
        (with_failed_check, ["check 1 (converged)"]),
    ],
)
def test_comparison_finds_a_planted_difference(distort, names, monkeypatch) -> None:
    result = differences.run_on("sim", TEXT, 1)
    results = {"sim": result, "model": distort(result)}
    monkeypatch.setattr(differences, "run_on", lambda on, text, seed: results[on])
    assert [line.split(":")[0] for line in differences.differences(TEXT)] == names
