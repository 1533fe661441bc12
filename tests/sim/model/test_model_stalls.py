"""Packets and TCP connections that a stall holds up, on the model and on `sim`."""

import pytest

from tests.sim.model.differences import run_on

BOTH = pytest.mark.parametrize("on", ["sim", "model"])
STALL = """\
cluster: {nodes: 6, profile: lan, start: converged}
steps: [{at: 1s, stall: {target: node-2, packets: lost, for: 2s}}]
expect: [{health-score: 4, always: true}]
duration: 20s
"""


@BOTH
def test_tcp_ping_gets_through_once_a_stall_has_ended(on) -> None:
    # One probe fails. The next has a longer deadline, within which its SYN is repeated.
    assert all(run_on(on, STALL, seed).passed for seed in range(1, 7))


def time_to_spread(on, *steps):
    """Return when half of the nodes have an event that is sent during a stall."""
    lines = [
        "cluster: {nodes: 4, start: converged, overrides: {push_pull_interval: 0s}}",
        "steps:",
        "  - {at: 0s, stall: {packets: late, for: 8s}, id: first}",
        "  - {at: 0s, event: {name: deploy, target: node-1}}",
        *(f"  - {step}" for step in steps),
        "duration: 9s",
    ]
    return run_on(on, "\n".join(lines), 1).event_spread.half_s


@BOTH
def test_held_packets_arrive_when_the_stall_ends(on) -> None:
    assert 8 < time_to_spread(on) < 8.5


@BOTH
def test_heal_releases_held_packets(on) -> None:
    assert 2 < time_to_spread(on, "{at: 2s, heal: {step: first}}") < 2.5


@BOTH
def test_packets_stay_held_until_the_last_stall_has_ended(on) -> None:
    steps = "{at: 1s, stall: {packets: late, for: 2s}}", "{at: 2s, heal: {step: first}}"
    assert 3 < time_to_spread(on, *steps) < 3.5


@pytest.mark.slow
@BOTH
def test_held_indirect_pings_spread_the_refutations_before_the_next_gossip_tick(on) -> None:
    text = """\
cluster: {nodes: 24, start: converged, product: consul}
steps: [{at: 0s, stall: {packets: late, for: 40s}, id: stall}]
expect: [{agree: true, within: 10ms, of: stall}]
duration: 41s
"""
    # That happens in about a third of the runs.
    assert any(run_on(on, text, seed).passed for seed in range(1, 21))


@BOTH
@pytest.mark.parametrize("fault", ["stall: {packets: late, ", "pause: {"], ids=["stall", "pause"])
def test_waiting_leave_of_an_unknown_member_follows_its_waiting_alive_message(on, fault) -> None:
    text = f"""\
cluster: {{nodes: 4, start: converged, profile: wan}}
steps:
  - {{at: 0s, {fault}target: node-4, for: 14s}}}}
  - {{at: 0s, start: new}}
  - {{at: 3s, leave: new}}
expect: [{{status: {{of: new, as: [left, failed], seen-by: node-4}}, at: 14100ms}}]
duration: 15s
"""
    assert all(run_on(on, text, seed).passed for seed in (1, 2, 3))
