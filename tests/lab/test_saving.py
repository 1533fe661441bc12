"""A story that was played, saved as a scenario file, and run."""

from __future__ import annotations

import pytest

from swimnomad.errors import ConfigError
from swimnomad.lab.saving import save
from swimnomad.report.record import RecordLine
from swimnomad.report.recorder import LineMaker
from swimnomad.scenario.loader import load_text
from swimnomad.scenario.run import run_scenario
from tests.lab.test_sim_stage import do, new_stage, news, played


async def test_a_saved_story_has_the_same_outcome() -> None:
    stage = played()
    text = await save(stage, "my story")
    scenario = load_text(text)
    lines: list[RecordLine] = []
    result = run_scenario(scenario, stage.seed, watched_by=LineMaker(lines.append))
    assert result.passed, result.checks
    assert result.scenario == "my story"
    assert {"false-positives", "detected"} <= {check.name for check in result.checks}
    assert news(lines, stage.now) == news(stage.lines, stage.now)
    assert "background: true" in text  # the partition begins while a node leaves


async def test_a_saved_story_says_how_to_repeat_it() -> None:
    text = await save(played())
    assert text.startswith("# Saved from `swimnomad lab`. To replay: swimnomad run FILE --seed 3\n")


async def test_a_story_without_an_end_that_can_be_checked_is_not_saved() -> None:
    stage = new_stage(3)
    do(stage, 1.0, kill="*")
    stage.advance(5.0)
    with pytest.raises(ConfigError, match="hardly a node runs"):
        await save(stage)
