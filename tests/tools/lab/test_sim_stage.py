"""The lab's simulated cluster: time, user actions and determinism."""

import json
from collections.abc import Sequence

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.running.reporting import result_so_far
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.lab.settings import plain_scenario
from swimnomad.tools.lab.sim_stage import SimStage
from swimnomad.tools.pacing import EVENTS_PER_CLOCK_READ
from swimnomad.tools.report.record import LifeLine, RecordLine, RefutesLine, SeesLine, SuspicionLine
from swimnomad.tools.report.recorder import LineMaker

EVENT_LINES = (LifeLine, SeesLine, SuspicionLine, RefutesLine)
"""Record line types that are compared between runs."""


def new_stage(nodes: int = 8, seed: int = 3) -> SimStage:
    return SimStage(plain_scenario(nodes, None, "sim"), seed, has_journal=True)


def do(stage: SimStage, at: float, **step: object) -> Action:
    """Advance to `at` and apply a step."""
    assert stage.advance(at)
    number = len(stage.actions) + 1
    action = Action(at, stage.read(json.dumps(step), number), f"action-{number}")
    stage.do(action)
    return action


def events_until(lines: Sequence[RecordLine], until: float) -> list[RecordLine]:
    return [line for line in lines if isinstance(line, EVENT_LINES) and line.time <= until]


def played() -> SimStage:
    """Return a session with a slow action, a timed fault and a random target."""
    stage = new_stage(5)
    do(stage, 1.25, kill={"target": ["node-3"]})
    do(stage, 4.001, leave="node-5")
    do(stage, 4.5, partition={"side": ["node-1", "node-2"], "for": "9s"})
    do(stage, 20.0, restart="node-3")
    do(stage, 21.0, pause="random")
    assert stage.advance(40.0)
    return stage


def test_replaying_actions_is_deterministic() -> None:
    first, second = played(), new_stage(5)
    second.coming = [action.again() for action in first.actions]
    # The size of the time steps must not affect the result.
    for moment in range(1, 401):
        assert second.advance(moment / 10)
    assert second.lines == first.lines
    assert second.sim.journal_sha256() == first.sim.journal_sha256()
    assert [one.nodes for one in second.actions] == [one.nodes for one in first.actions]
    assert all(one.ended <= second.now and not one.problem for one in second.actions)


def test_leave_runs_in_the_background() -> None:
    stage = new_stage()
    action = do(stage, 2.0, leave="node-5")
    assert stage.now == 2.0
    assert not action.nodes
    stage.advance(30.0)
    assert action.nodes == ("node-5",)
    assert 2.5 < action.ended < 10


def test_invalid_action_is_rejected_without_side_effects() -> None:
    stage, calm = new_stage(), new_stage()
    do(stage, 1.0, kill="node-3")
    do(calm, 1.0, kill="node-3")
    action = do(stage, 2.0, kill="node-3")
    assert action.problem == "node-3 is killed; it must be running or paused"
    for step, words in (
        ({"kill": "node-99"}, "kill.target: unknown target 'node-99'; expected a node"),
        ({"kil": "node-3"}, "kil"),
        ({"kill": "node-1", "at": "5s"}, "this step runs immediately"),
        ({"disk": {"target": "node-1", "full": True}}, "raft"),
        ([], "mapping"),
    ):
        with pytest.raises(ConfigError, match=words):
            stage.read(json.dumps(step), 9)
    assert [step.word for step in stage.to_scenario().steps] == ["kill"]
    assert stage.advance(20.0)
    assert calm.advance(20.0)
    assert stage.lines == calm.lines


def test_scenario_continues_after_a_user_action() -> None:
    scenario = load_text(
        """
        cluster: {nodes: 5, start: converged}
        steps:
          - {at: 3s, kill: node-2, id: crash}
          - {at: 5s, pause: node-2}
          - {after: 2s, kill: node-4}
        expect: [converged]
        """
    )
    stage = SimStage(scenario, 1)
    assert [one["at"] for one in stage.planned] == [3.0, 5.0, None]
    do(stage, 1.0, pause="node-5")
    assert stage.advance(10.0)
    assert stage.facts.nodes.lives == {
        "node-1": "running",
        "node-2": "killed",
        "node-3": "running",
        "node-4": "killed",
        "node-5": "paused",
    }
    assert stage.planned == []
    (failure,) = stage.failures
    assert failure.startswith("scenario step 2 failed: ")
    assert failure.endswith("it must be running")
    steps = [(step.word, step.at) for step in stage.to_scenario().steps]
    assert steps == [("pause", 1.0), ("kill", 3.0), ("kill", 7.0)]


def test_scenario_steps_are_unchanged_without_user_actions() -> None:
    text = """
        cluster: {nodes: 5, start: converged}
        steps:
          - {kill: node-2, at: 3s}
          - {after: {status: {of: node-2, as: failed}}, restart: node-2}
        expect: [converged]
        """
    scenario: Scenario = load_text(text)
    stage = SimStage(scenario, 1)
    assert stage.advance(60.0)
    assert stage.to_scenario().steps == scenario.steps


@pytest.mark.parametrize("name", ["leader-frozen", "rolling-restart"])
@pytest.mark.slow
def test_lab_playback_matches_a_scenario_run(name: str) -> None:
    path = find_scenario(name)
    assert path is not None
    scenario, lines = load_scenario(path), list[RecordLine]()
    result = run_scenario(scenario, 1, RunOptions(watched_by=LineMaker(lines.append)))
    end = result.cluster_seconds - 0.2  # after this, the run only waits for checks
    stage = SimStage(scenario, 1)
    assert stage.advance(end)
    assert events_until(stage.lines, end) == events_until(lines, end)


def test_the_runner_lists_active_partitions() -> None:
    stage = new_stage(3)
    do(stage, 1.0, partition={"side": "node-2", "for": "5s"})
    do(stage, 2.0, block="node-3")
    assert stage.run.lasting.partitions() == [(("node-2",), ("node-1", "node-3"))]
    assert stage.advance(7.0)
    assert stage.run.lasting.partitions() == []


def test_drill_has_the_same_costs_as_in_a_scenario_run() -> None:
    scenario = load_text("""
        cluster: {nodes: 3, raft: true}
        drill: true
        steps: [{kill: {target: node-2, for: 12s}, at: 10s}, {pause: {target: node-3, for: 12s}}]
    """)
    result, stage = run_scenario(scenario), SimStage(scenario, 1)
    assert stage.advance(result.cluster_seconds)
    assert len(result.fault_costs) == 2
    assert result_so_far(stage.run).fault_costs == result.fault_costs


async def test_advance_returns_soon_after_its_budget_is_spent(mock_clock):
    stage = SimStage(load_text("cluster: {nodes: 30, start: converged}\nduration: 1h"), 1)
    schedule = stage.sim.world.schedule
    schedule.at(0.001, mock_clock.jump, 1.0)
    assert not stage.advance(600.0, cpu_budget=0.5)
    assert schedule.executed <= 2 * EVENTS_PER_CLOCK_READ
