"""A time in which an agent gave no samples is reported, and is no evidence for `always`."""

import pytest

from swimnomad.scenario.backends.agents.silences import Silences
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.running.playing import Player
lazy from swimnomad.features.servers.facts import RaftStates


def run_with_silence(check, state, seconds, steps="[]"):
    """Sample a simulated node-2 as a real agent is, except for some seconds after the fifth."""
    cluster = "{nodes: 3, raft: true, start: ready}"
    text = f"{{cluster: {cluster}, steps: {steps}, duration: 15s, expect: [{{{check}}}]}}"
    run = simulated_run(load_text(text), 1, NO_JOURNAL)

    def forget_view(now, node, state):
        if state == "raft" and (news := run.facts.of(RaftStates).news(now, node, None)):
            run.stream.emit(news)

    silences, world = Silences(run.stream, forget_view), run.backend.world

    def poll():
        if not 5 < world.now < 5 + seconds:
            silences.sampled(world.now, "node-2", state)
        silences.review(world.now)

    for quarter in range(8, 66):
        world.schedule.at(quarter / 4, poll)
    return run.backend.complete(Player(run).play())


@pytest.mark.parametrize("check", ["leader", "peers"])
@pytest.mark.parametrize(("silence", "passes"), [(1, True), (5, False)])
def test_check_tolerates_a_late_reply_but_not_a_silent_server(check, silence, passes):
    result = run_with_silence(f"{check}: , always: true", "raft", silence)
    assert result.passed == passes == (not result.unobserved)
    assert ("no answer" in result.checks[0].measured) != passes


@pytest.mark.parametrize("check", ["converged", "agree", "flaps"])
def test_always_is_unknown_if_a_member_list_was_not_observed(check):
    result = run_with_silence(f"{check}: , always: true", "members", 5)
    gap = "the member list of node-2 could not be observed from 5 s to 10 s"
    assert result.outcome == "unknown"
    assert result.checks[0].measured == f"{gap}; repeat the run"
    assert f"Changes may have been missed: {gap}." in result.notes


@pytest.mark.parametrize(
    "check",
    [
        "converged: ",
        "leader: , always: true",
        "status: {of: node-2, as: alive, seen-by: node-1}, always: true",
        "converged: , always: true, of: later",
    ],
)
def test_check_that_does_not_depend_on_the_period_passes(check):
    result = run_with_silence(check, "members", 5, "[{at: 12s, event: x, id: later}]")
    assert result.passed
    assert len(result.unobserved) == 1


def test_paused_node_is_not_expected_to_reply():
    steps = "[{at: 3s, pause: {target: node-2, for: 5s}}]"
    assert not run_with_silence("converged: ", "members", 5, steps).unobserved
