"""Generated scenarios do not crash the model, and give the same results as on `sim`."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.sim.model.differences import differences, run_on, run_watched
from tests.sim.model.mixed_scenarios import scenario_text

SMALL = (4, 6, 9)


@pytest.mark.slow
@pytest.mark.seeds(40)
def test_mixed_scenario_gives_the_same_result_with_and_without_an_observer(seed) -> None:
    text = scenario_text(seed)
    plain, watched = run_on("model", text, 1), run_watched(text, 1)
    assert replace(watched, wall_seconds=0) == replace(plain, wall_seconds=0), text


@pytest.mark.slow
@pytest.mark.seeds(6)
def test_small_mixed_scenario_does_not_differ_from_sim(seed) -> None:
    text = scenario_text(seed, SMALL)
    assert differences(text) == [], text


@pytest.mark.long
@pytest.mark.seeds(12)
def test_mixed_scenario_does_not_differ_from_sim(seed) -> None:
    text = scenario_text(seed)
    assert differences(text) == [], text
