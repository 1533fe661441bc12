"""Checks give the same verdicts on the model as on `sim`, also for states between two samples."""

import pytest

from tests.sim.model.differences import run_on

BOTH = pytest.mark.parametrize("on", ["sim", "model"])


def run(on, steps, expect="", cluster="nodes: 8", more="", seed=1):
    text = f"cluster: {{{cluster}, start: converged}}\nsteps: [{steps}]\nexpect: [{expect}]\n{more}"
    return run_on(on, text, seed)


@BOTH
def test_status_that_is_wrong_from_the_start_fails_always(on):
    (check,) = run(on, "kill: node-2", "{status: {of: node-3, as: failed}, always: true}").checks
    assert check.outcome == "failed"
    assert "first wrong at 0 s" in check.measured


@BOTH
@pytest.mark.parametrize("seed", range(3))
def test_agree_always_fails_while_news_of_a_crash_spreads(on, seed):
    (check,) = run(on, "kill: node-2", "{agree: true, always: true}", seed=seed).checks
    assert check.outcome == "failed"


@BOTH
def test_run_continues_until_a_resumed_node_is_alive_again(on):
    result = run(on, "pause: {target: node-2, for: 20s}")
    assert result.cluster_seconds > 20
    assert (result.flaps, result.convergence_s is None) == (1, False)


@BOTH
def test_health_score_always_fails_on_a_score_that_lasts_for_one_round_trip(on):
    # With Consul's timeouts all three nacks are late, and the next probe starts at once.
    expect, cluster = "{health-score: 2, always: true}", "nodes: 8, product: consul"
    (check,) = run(on, "kill: node-2", expect, cluster).checks
    assert check.outcome == "failed"
    assert "local health scores were 3" in check.measured


@BOTH
def test_step_can_wait_for_a_detection(on):
    steps = "{kill: node-2, id: crash}, {after: detected, restart: node-2}"
    result = run(on, steps, "{detected: true, within: 1m, of: crash}")
    assert result.passed
    assert result.detection.count == 7


@BOTH
def test_event_is_expected_only_at_the_nodes_that_had_started(on):
    steps = "event: {name: deploy}, {after: 100ms, start: new}, {after: 10s, event: {name: deploy}}"
    result = run(on, steps, "event-delivered: {name: deploy}")
    assert result.passed
    assert (result.events_lost, result.event_spread.nodes) == (0, 9)
