"""A `within` check sees the state after its step, and is never satisfied by the state before."""

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

CHECKS = {
    "converged": "converged: ",
    "agree": "agree: ",
    "peers": "peers: ",
    "leader": "leader: ",
    "status": "status: {of: node-3, as: alive}",
}
ALL = set(CHECKS)
LASTING_FAULTS = {
    "kill: node-3": {"peers", "status"},
    "pause: node-3": {"status"},
    "leave: node-3": {"status"},
    "partition: node-3": ALL,
    "partition: {side: node-3, one-way: true}": ALL - {"leader"},
    "block: node-3": ALL,
    "block: {target: node-3, direction: in}": ALL,
    "block: {target: node-3, transport: tcp}": {"leader"},
    "block: {target: node-3, transport: udp}": set(),
    "loss: {target: node-3, rate: 100%, transport: both}": ALL,
    "latency: {target: node-3, delay: 10m}": ALL,
    "starve: {target: node-3, delay: 10m}": ALL - {"leader"},
    "duplicate: 50%": set(),
}
"""The checks that keep failing while each fault lasts.

A follower that still receives heartbeats, or whose timers are stopped, keeps reporting
the correct leader.
"""


def run(steps, expect, cluster="{nodes: 3, raft: true}", on="sim"):
    text = f"cluster: {cluster}\nsteps: [{steps}]\nexpect: [{expect}]"
    return run_scenario(load_text(text, on), 1, RunOptions(on=on, has_journal=False))


def failed(steps, within, checks=CHECKS, **options):
    expect = ", ".join(f"{{{CHECKS[word]}, within: {within}}}" for word in checks)
    return {check.name for check in run(steps, expect, **options).checks if not check.passed}


@pytest.mark.parametrize(("fault", "broken"), LASTING_FAULTS.items())
def test_permanent_fault_fails_exactly_the_expected_checks(fault, broken):
    assert failed(f"{{after: peers, {fault}}}", "15s") == broken


@pytest.mark.parametrize("word", ["kill", "pause"])
def test_leader_without_quorum_is_not_counted(word):
    steps = (
        f"{{after: peers, tags: {{target: leader, set: {{a: b}}}}, id: x}}, {{{word}: not of x}}"
    )
    assert failed(steps, "10s", ["leader"]) == {"leader"}


def test_limit_below_detection_time_does_not_mask_the_fault():
    assert failed("{after: peers, partition: node-3}", "500ms") == ALL


@pytest.mark.parametrize(
    "steps",
    [
        "{after: peers, partition: node-3}, {event: unrelated}",
        "{after: peers, repeat: {times: 2, every: 1s, steps: [{partition: node-3}]}}",
        "{after: peers, rolling: {target: node-3, steps: [{partition: each}]}}",
        "{partition: node-3}",
    ],
    ids=["earlier step", "repeat", "rolling", "while joining"],
)
def test_check_waits_for_a_fault_from_a_different_step(steps):
    assert failed(steps, "10s") == ALL


def test_model_backend_also_waits_for_a_fault():
    checks = ("converged", "agree", "status")
    options = {"checks": checks, "cluster": "{nodes: 5, start: converged}", "on": "model"}
    assert failed("{partition: node-3}", "10s", **options) == set(checks)


def test_pre_repair_state_does_not_satisfy_a_check():
    steps = "{after: converged, partition: node-3}, {after: 40s, heal: }"
    (check,) = run(steps, "{status: {of: node-3, as: failed}, within: 5s}", "{nodes: 3}").checks
    assert not check.passed


@pytest.mark.parametrize(
    ("steps", "end"),
    [
        ("{repeat: {times: 2, every: 10s, steps: [{pause: {target: node-3, for: 9s}}]}}", 20),
        ("{pause: {target: node-3, for: 9s, every: 10s, times: 2}}", 19),
        ("{kill: {target: node-3, for: 9s}}", 9),
    ],
)
def test_time_limit_starts_after_the_last_fault_ends(steps, end):
    result = run(steps, "{converged: , within: 3s}", "{nodes: 3, start: converged}")
    assert result.passed
    assert result.cluster_seconds >= end


def test_agree_check_waits_for_failure_detection_after_kill():
    result = run("{after: converged, kill: node-3}", "{agree: , within: 30s}", "{nodes: 3}")
    assert result.detection.max_s <= result.checks[0].after_s <= result.detection.max_s + 1


def test_effect_of_a_later_step_is_not_attributed_to_an_earlier_one():
    steps = "{after: converged, duplicate: 5%, id: first}, {after: 2s, kill: node-3}"
    expect = "{status: {of: node-3, as: alive}, within: 1s, of: first}"
    (check,) = run(steps, expect, "{nodes: 3}").checks
    assert (check.passed, check.after_s) == (True, 0)


@pytest.mark.parametrize("duration", ["40s", "40.5s"])
def test_check_sees_the_state_that_made_the_next_step_due(duration):
    # The condition polls half a second after the check, so in one case it sees the recovery first.
    steps = (
        f"{{after: peers, partition: node-3}}, {{after: {duration}, heal: , id: healed}},"
        "{after: 0.5s, event: hello}, {after: peers, kill: node-2}"
    )
    (check,) = run(steps, "{peers: , within: 60s, of: healed}").checks
    assert check.passed, check


def test_check_sees_the_state_that_was_reached_during_a_step():
    steps = "{after: peers, leave: leader, id: gone}, {partition: {side: leader}}"
    (check,) = run(steps, "{leader: , within: 20s, of: gone}", "{nodes: 5, raft: true}").checks
    assert check.passed, check


def test_check_sees_the_election_that_the_next_fault_has_waited_for():
    steps = "{after: peers, kill: leader, id: crash}, {after: leader, kill: leader}"
    (check,) = run(steps, "{leader: , within: 10s, of: crash}").checks
    assert check.passed, check
