"""On real agents too, faults keep their length and checks continue while a step is in progress."""

import pytest

from swimnomad.protocol.cluster_events import LifeChanged
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

pytestmark = [pytest.mark.live, pytest.mark.real_clock]


def run_live(text):
    """Return the result, and the changes of processes after the start."""
    events = []
    result = run_scenario(
        load_text(text, "live"), 1, RunOptions(on="live", watched_by=events.append)
    )
    return result, [event for event in events if isinstance(event, LifeChanged) and event.time]


def test_leader_that_leaves_fails_always_at_once():
    result, (left,) = run_live("""
cluster: {nodes: 3, raft: true, start: ready}
steps: [{at: 1s, leave: leader}]
expect: [{leader: , always: true}, {leader: , within: 30s}, {peers: , within: 60s}]
""")
    assert [check.passed for check in result.checks] == [False, True, True]
    assert f"follow {left.node} (left)" in result.checks[0].measured


def test_short_pause_ends_during_a_query():
    result, (paused, resumed) = run_live("""
cluster: {nodes: 3, profile: lan}
steps: [pause: {target: node-1, for: 200ms}, query: {name: ping, target: node-2}]
expect: [{agree: , always: true}]
""")
    assert result.passed
    assert resumed.time - paused.time < 1.5 < result.cluster_seconds - paused.time


def test_nodes_restart_concurrently_while_a_link_fault_ends():
    result, changes = run_live("""
cluster: {nodes: 5}
steps: [loss: {rate: 1%, for: 1.2s}, kill: {target: 'node-[2-5]', for: 1s}]
expect: [{converged: , within: 60s}]
""")
    restarts = [change.time for change in changes if change.life == "running"]
    assert result.passed
    assert len(restarts) == 4
    assert max(restarts) - min(restarts) < 1


def test_node_that_starts_during_a_partition_does_not_bridge_it():
    result, _ = run_live("""
cluster: {nodes: 3, start: ready}
steps:
  - partition: node-3
  - start: extra-1
  - after: {status: {of: extra-1, as: alive, seen-by: node-2}}
    event: {name: news, target: node-2}
expect:
  - {event-delivered: {name: news, to: [node-1, extra-1]}, within: 30s}
  - {status: {of: extra-1, as: none, seen-by: node-3}, at: 6s}
duration: 6s
""")
    assert result.passed, result.checks
    assert "event news did not reach node-3." in " ".join(result.summary).lower()


def test_partition_ends_on_time_for_a_leaving_node():
    # With ten nodes, the leave is gossiped for longer than the partition lasts.
    result, _ = run_live("""
cluster: {nodes: 10, product: consul, start: ready}
steps: [partition: {side: node-3, for: 100ms}, leave: node-3]
expect: [{status: {of: node-3, as: left}, within: 60s}]
""")
    assert result.passed, result.checks
