"""Queries, events and key changes as steps, on the simulator and on live agents."""

from pathlib import Path

import pytest

from swimnomad.journal.replay import replay
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

ROTATION = """
cluster: {nodes: 3, profile: lan, encrypt: true}
steps:
  - {after: converged, kill: node-3}
  - {after: 1s, key-rotate: node-1}
  - {after: 1s, restart: {target: node-3, data: DATA}}
  - after: {status: {of: node-3, as: alive, seen-by: node-1}}
    timeout: 60s
    query: {name: ready, target: node-2}
expect:
  - converged:
"""


def passed(text: str, on: str = "sim", journal: Path | None = None) -> dict[str, bool]:
    result = run_scenario(load_text(text, on), 1, RunOptions(on=on, journal_path=journal))
    return {check.name: check.passed for check in result.checks}


def test_query_is_answered_by_reachable_nodes() -> None:
    text = """
cluster: {nodes: 4, profile: lan, start: converged}
steps:
  - {at: 1s, partition: node-4}
  - {repeat: {times: 3, steps: [{query: {name: ready, target: node-1}}]}, id: asked}
expect:
  - {query-answered: {name: ready, by: BY}, within: 15s, of: asked}
"""
    assert passed(text.replace("BY", "[node-1, node-2, node-3]")) == {"query-answered": True}
    assert passed(text.replace("BY", "'*'")) == {"query-answered": False}


def test_step_condition_is_met_by_earlier_events() -> None:
    # The query has finished before the next step starts waiting for its replies.
    text = """
cluster: {nodes: 3, profile: lan, start: converged}
steps:
  - {at: 1s, event: {name: deploy, target: node-1}}
  - {after: 5s, query: {name: ready, target: node-1, relay: 2}}
  - {after: {query-answered: ready}, timeout: 1s, heal: }
  - {after: {event-delivered: deploy}, timeout: 1s, heal: }
expect:
  - converged:
"""
    assert passed(text) == {"converged": True}


def test_node_that_missed_a_key_rotation_cannot_rejoin_and_the_run_replays(tmp_path: Path) -> None:
    # As with real agents, no peer still has the third node's old key.
    journal = tmp_path / "journal"
    check_results = passed(ROTATION.replace("DATA", "same"), journal=journal)
    assert check_results == {"step 4 (query)": False, "converged": False}
    with journal.open() as lines:
        result = replay(lines, "node-1")
    assert result.difference is None
    assert result.inputs > 50


def test_rotated_key_survives_a_restart() -> None:
    text = ROTATION.replace("  - {after: converged, kill: node-3}\n", "")
    text = text.replace("{after: 1s, key-rotate: node-1}", "{after: converged, key-rotate: node-1}")
    text = text.replace("  - {after: 1s, restart", "  - {after: 1s, kill: node-3}\n  - {restart")
    assert passed(text.replace("DATA", "same")) == {"converged": True}
    assert not passed(text.replace("DATA", "empty"))["converged"]


@pytest.mark.live
@pytest.mark.real_clock
def test_live_agents_handle_queries_events_and_key_rotation() -> None:
    assert passed(
        """
cluster: {nodes: 3, encrypt: true}
steps:
  - {after: converged, key-rotate: node-1}
  - {repeat: {times: 4, steps: [{query: {name: ready, target: node-2}}]}, id: asked}
  - {event: {name: deploy, target: node-3}, id: sent}
expect:
  - {query-answered: ready, within: 20s, of: asked}
  - {event-delivered: deploy, within: 60s, of: sent}
""",
        on="live",
    ) == {"query-answered": True, "event-delivered": True}
