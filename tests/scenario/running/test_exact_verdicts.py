"""A step that takes time delays neither the end of a fault nor a check."""

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.running.playing import Player

NOMAD = "{product: nomad, nodes: 3, raft: true, start: ready}"
CONSUL = "{product: consul, nodes: 6, start: converged}"


def simulate(cluster, steps, expect, duration="30s"):
    text = f"{{cluster: {cluster}, steps: [{steps}], duration: {duration}, expect: [{expect}]}}"
    run = simulated_run(load_text(text), 1, NO_JOURNAL)
    return run.backend.complete(Player(run).play()), run.facts.faults.all


@pytest.mark.parametrize("background", ["false", "true"])
def test_leader_that_leaves_fails_always(background):
    step = f"{{at: 1s, leave: leader, background: {background}}}"
    result, _ = simulate(NOMAD, step, "{leader: , always: true}")
    assert result.leaderless_s > 1
    assert not result.passed


def test_at_is_evaluated_during_a_leave():
    checks = [f"{{status: {{of: node-2, as: {seen}}}, at: 1.01s}}" for seen in ("left", "alive")]
    result, _ = simulate(CONSUL, "{at: 1s, leave: node-2}", ", ".join(checks))
    assert [check.passed for check in result.checks] == [False, True]


def test_election_during_a_query_is_timed_exactly():
    steps = "{at: 1s, kill: leader, id: k}, {after: 200ms, query: ping}"
    result, _ = simulate(NOMAD, steps, "{leader: , within: 5s, of: k}")
    assert result.passed
    assert 0 < result.checks[0].after_s - result.leaderless_s < 0.01


def test_short_pause_ends_during_a_query():
    steps = "{at: 1s, pause: {target: leader, for: 200ms}}, {query: ping}"
    result, (pause,) = simulate(NOMAD.replace("3", "5"), steps, "leader-changes: 0")
    assert pause.end - pause.start == pytest.approx(0.2)
    assert result.passed


def test_short_pause_during_leaves_is_not_detected():
    steps = "{at: 1s, pause: {target: node-1, for: 1s}, id: p}, leave: node-2, leave: node-3"
    result, (pause, *_) = simulate(
        CONSUL, f"{steps}, leave: node-4", "{detected: , within: 20s, of: p}"
    )
    assert (pause.start, pause.end) == (1, 2)
    assert not result.passed


def test_agree_sees_a_brief_difference():
    result, _ = simulate(
        CONSUL.replace("6", "5"), "{at: 1s, kill: node-2}", "{agree: , always: true}"
    )
    assert not result.passed
    assert "lists node-2 as failed" in result.checks[0].measured


@pytest.mark.parametrize(
    ("step", "text"),
    [("leave: node-2", "as leaving"), ("announce: {target: node-1, count: 1}", "as none")],
)
def test_agree_covers_leaving_members_and_those_that_are_not_nodes(step, text):
    result, _ = simulate("{nodes: 5, start: converged}", step, "{agree: , always: true}")
    assert not result.passed
    assert text in result.checks[0].measured


def test_leaves_of_a_churn_overlap_and_delay_nothing():
    churn = "churn: {target: 'node-[2-6]', how: leave, every: 1s, for: 3s}"
    steps = f"{churn}, {{at: 1.5s, pause: {{target: node-1, for: 1s}}}}"
    _, faults = simulate(CONSUL, steps, "flaps: 9")
    assert [fault.start for fault in faults] == [1, 1.5, 2, 3]
    assert faults[1].end == 2.5


def test_convergence_in_the_middle_of_a_replace_does_not_count():
    checks = "{status: {of: node-2, as: left}, within: 20s}, {converged: , within: 20s}"
    result, _ = simulate(CONSUL, "replace: node-2", checks)
    left, converged = result.checks
    assert result.passed
    assert converged.after_s > left.after_s + 1


def test_transitions_start_with_the_list_of_a_paused_observer():
    steps = "pause: {target: node-1, for: 1s}, {kill: node-2, id: k}"
    result, _ = simulate(CONSUL, steps, "{transitions: {of: node-2, as: [alive, failed]}, of: k}")
    assert result.passed


def test_writes_that_continue_during_no_lost_writes_are_not_lost():
    steps = "write: {rate: 50, for: 4s}"
    result, _ = simulate(NOMAD, steps, "{no-lost-writes: , at: 2s}", "5s")
    assert result.passed


@pytest.mark.parametrize(("fault", "undo"), [("kill", "restart: node-2"), ("partition", "heal: ")])
def test_step_can_wait_for_the_detection_of_the_latest_fault(fault, undo):
    steps = f"{{{fault}: node-2, id: f}}, {{after: detected, {undo}}}"
    result, (logged,) = simulate(CONSUL, steps, "{detected: , within: 5m, of: f}")
    assert result.passed
    assert 0 <= logged.end - result.checks[0].after_s < 0.1
