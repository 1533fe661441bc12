"""Saving a lab session as a scenario file and replaying it."""

import re

import pytest

from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.reporting import result_so_far
from swimnomad.tools.lab.saving import save
from swimnomad.tools.lab.sim_stage import SimStage
from swimnomad.tools.report.record import RecordLine
from swimnomad.tools.report.recorder import LineMaker
from tests.tools.lab.test_sim_stage import do, events_until, new_stage, played


async def test_saved_session_replays_with_the_same_events() -> None:
    stage = played()
    text = await save(stage, "my story")
    assert text.startswith("# Saved from `swimnomad lab`. To replay: swimnomad run FILE --seed 3\n")
    scenario = load_text(text)
    lines: list[RecordLine] = []
    result = run_scenario(scenario, stage.seed, RunOptions(watched_by=LineMaker(lines.append)))
    assert result.passed, result.checks
    assert result.scenario == "my story"
    assert {"false-positives", "detected"} <= {check.name for check in result.checks}
    assert events_until(lines, stage.now) == events_until(stage.lines, stage.now)
    assert "background: true" in text  # the partition begins while a node leaves


async def assert_run_agrees(stage: SimStage, *, is_converged: bool = True) -> None:
    """Assert that the saved scenario gives the summary that the lab shows."""
    result = run_scenario(load_text(await save(stage)), stage.seed, NO_JOURNAL)
    assert result.passed, result.checks
    assert result.cluster_seconds == pytest.approx(stage.now, abs=0.002)
    assert result.flap_episodes == tuple(stage.facts.flaps.episodes)
    assert result.close_calls == stage.facts.failures.close_calls.count
    shown = result_so_far(stage.run).summary
    if is_converged:
        assert result.summary == shown
    else:  # compare numbers only
        assert re.findall(r"[\d.]*\d", str(result.summary)) == re.findall(r"[\d.]*\d", str(shown))


async def test_free_play_summary_matches_the_saved_scenario() -> None:
    stage = new_stage(5)
    do(stage, 1.0, pause={"target": "node-2", "for": "12s", "every": "30s"})
    do(stage, 20.0, kill="node-3")
    do(stage, 21.0, loss={"target": "node-4", "rate": "20%", "transport": "both", "for": "5s"})
    assert stage.advance(59.0)
    assert stage.facts.flaps.count == 2
    assert "flaps: 2" in await save(stage)
    await assert_run_agrees(stage)


async def test_pending_check_does_not_extend_the_saved_run() -> None:
    stage = SimStage(load_scenario(find_scenario("kill-one")), 3)
    assert stage.advance(3.0)
    await assert_run_agrees(stage, is_converged=False)


@pytest.mark.parametrize(
    "steps",
    [
        "{at: 1s, partition: {side: b, for: 20s}}",
        "{rolling: {batch: 2, wait: 5s, steps: [{kill: {target: each, for: 8s}}]}}",
    ],
)
async def test_scenario_playback_summary_matches_the_saved_scenario(steps: str) -> None:
    cluster = "{zones: {a: 2, b: 2}, start: converged}"
    stage = SimStage(load_text(f"cluster: {cluster}\nduration: 10m\nsteps: [{steps}]"), 1)
    assert stage.advance(80.0)  # After a partition, each node has twice tried to reconnect.
    assert stage.failures == []
    await assert_run_agrees(stage)


@pytest.mark.parametrize("nodes", [1, 3])
async def test_session_can_be_saved_after_killing_all_nodes(nodes: int) -> None:
    stage = new_stage(nodes)
    do(stage, 1.0, kill="*")
    stage.advance(5.0)
    await assert_run_agrees(stage, is_converged=False)
