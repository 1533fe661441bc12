"""Faults of links and nodes that end after a time, and what a heal or a restart does to them."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.run import run_scenario

LINK_STEPS = {
    "partition": "{side: node-1, for: 10s}",
    "loss": "{share: 50%, for: 10s}",
    "latency": "{delay: 5ms, for: 10s}",
    "duplicate": "{share: 50%, for: 10s}",
    "reorder": "{share: 50%, for: 10s}",
    "corrupt": "{share: 1%, for: 10s}",
    "block": "{target: node-1, transport: tcp, for: 10s}",
}


def faults_of(text: str, directory: Path) -> list[tuple[float, str, str]]:
    """Time, node and kind of every fault that is set or cleared, or a process that begins."""
    path = directory / "run.jsonl"
    run_scenario(load_text(text), journal_path=path)
    lines: list[dict[str, Any]] = [json.loads(line) for line in path.read_text().splitlines()]
    kinds = ("set-fault", "clear-faults", "starve", "feed", "boot", "kill")
    found = [line for line in lines if line.get("fault") in kinds]
    return [(round(line["time"], 6), line["node"], line["fault"]) for line in found]


def times(faults: list[tuple[float, str, str]], kind: str, node: str = "") -> list[float]:
    found = [time for time, where, what in faults if what == kind and node in ("", where)]
    return sorted(set(found))


@pytest.mark.parametrize("word", LINK_STEPS)
def test_a_fault_of_links_ends_by_itself(word: str, tmp_path: Path) -> None:
    text = f"steps: [{{at: 5s, {word}: {LINK_STEPS[word]}}}]\nexpect: [{{agree: , at: 5s}}]"
    scenario = load_text(text)
    assert load_text(to_yaml(scenario)) == scenario
    faults = faults_of(text, tmp_path)
    assert times(faults, "set-fault") == [5.0]
    assert times(faults, "clear-faults") == [15.0]


def test_the_run_lasts_until_the_fault_has_ended() -> None:
    result = run_scenario(load_text("steps: [{loss: {share: 1%, for: 7s}}]\nexpect: [agree]"))
    assert result.cluster_seconds == pytest.approx(7.0, abs=0.1)


def test_a_heal_ends_a_fault_before_its_time(tmp_path: Path) -> None:
    faults = faults_of(
        """
steps:
  - {at: 5s, partition: {side: node-1, for: 20s}, id: cut}
  - {at: 10s, heal: cut}
  - {at: 12s, partition: {side: node-2}, id: other}
expect: [{agree: , at: 5s}]
""",
        tmp_path,
    )
    assert times(faults, "clear-faults") == [
        10.0
    ]  # the end at 25 s finds nothing, and ends no other


def test_each_round_of_a_repeat_has_a_fault_that_ends_in_its_own_time(tmp_path: Path) -> None:
    faults = faults_of(
        """
steps:
  - {at: 5s, repeat: {times: 3, every: 4s, steps: [{loss: {share: 5%, target: node-1, for: 6s}}]}}
expect: [{agree: , at: 5s}]
""",
        tmp_path,
    )
    assert times(faults, "set-fault", "node-1") == [5.0, 9.0, 13.0]
    assert times(faults, "clear-faults", "node-1") == [11.0, 15.0, 19.0]


def test_a_heal_ends_all_rounds_of_its_step(tmp_path: Path) -> None:
    faults = faults_of(
        """
steps:
  - at: 5s
    repeat: {times: 3, every: 1s, steps: [{loss: {share: 5%, target: node-1, for: 1m}, id: storm}]}
  - {at: 10s, heal: storm}
expect: [{agree: , at: 5s}]
""",
        tmp_path,
    )
    assert times(faults, "clear-faults") == [10.0]
    assert len([one for one in faults if one[2] == "set-fault"]) == len(
        [one for one in faults if one[2] == "clear-faults"]
    )


def test_a_later_starvation_is_not_ended_by_the_end_of_an_earlier_one(tmp_path: Path) -> None:
    faults = faults_of(
        """
steps:
  - {at: 5s, starve: {target: node-1, for: 10s}}
  - {at: 10s, starve: {target: node-1, for: 10s}}
expect: [{agree: , at: 5s}]
""",
        tmp_path,
    )
    assert times(faults, "feed")[-1] == 20.0
    assert 15.0 not in times(faults, "feed")


def test_every_starved_node_of_a_repeat_is_fed_again(tmp_path: Path) -> None:
    faults = faults_of(
        """
steps:
  - {at: 5s, repeat: {times: 4, every: 2s, steps: [{starve: {target: random, for: 5s}}]}}
expect: [{agree: , at: 5s}]
""",
        tmp_path,
    )
    starved = {node for _, node, kind in faults if kind == "starve"}
    assert len(starved) > 1
    for node in starved:
        last = times(faults, "starve", node)[-1]
        assert times(faults, "feed", node)[-1] == last + 5.0


def test_a_node_that_starts_again_finds_its_links_as_bad_as_before(tmp_path: Path) -> None:
    text = """
steps:
  - {at: 5s, partition: {side: node-1, for: 30s}, id: cut}
  - {at: 10s, kill: node-1}
  - {at: 15s, restart: node-1}
expect:
  - {status: {of: node-1, as: [failed, left, none], seen-by: node-2}, at: 34s}
  - {converged: , within: bound, of: cut}
  - {false-positives: 0, always: true}
"""
    faults = faults_of(text, tmp_path)
    assert times(faults, "set-fault", "node-1") == [5.0, 15.0]
    assert times(faults, "clear-faults", "node-1") == [15.0, 35.0]  # the first with its process
    result = run_scenario(load_text(text))
    assert result.passed, result.checks


def test_a_node_that_returns_into_a_partition_is_not_failed_falsely() -> None:
    result = run_scenario(
        load_text("""
steps:
  - {after: converged, partition: {side: [node-1, node-2]}, id: cut}
  - {after: 1s, pause: node-1}
  - {after: 1s, resume: node-1}
  - {after: 90s, heal: cut, id: mended}
expect:
  - {status: {of: node-1, as: failed, seen-by: node-5}, within: 90s, of: cut}
  - {converged: , within: bound, of: mended}
  - {false-positives: 0, always: true}
""")
    )
    assert result.passed, result.checks


@pytest.mark.parametrize("check", ["converged", "agree"])
def test_recovery_counts_from_the_end_of_a_fault_with_a_length(check: str) -> None:
    """At its beginning nobody has noticed anything, so that would hold at once."""
    result = run_scenario(
        load_text(f"""
cluster: {{nodes: 6}}
steps: [{{after: converged, partition: {{side: random 3, for: 60s}}, id: cut}}]
expect: [{{{check}: , within: 80s, of: cut}}, {{{check}: , within: 100ms, of: cut}}]
""")
    )
    in_time, too_soon = result.checks
    assert in_time.passed
    assert in_time.after_s is not None
    assert 0.1 < in_time.after_s < 80.0
    assert not too_soon.passed


@pytest.mark.parametrize("healed", ["cut", ""])
def test_recovery_counts_from_a_heal_that_comes_before_the_end(healed: str) -> None:
    result = run_scenario(
        load_text(f"""
steps:
  - {{after: converged, partition: {{side: node-1, for: 200s}}, id: cut}}
  - {{after: 40s, heal: {healed}}}
expect: [{{converged: , within: 90s, of: cut}}]
""")
    )
    (check,) = result.checks
    assert check.passed
    assert check.after_s is not None
    assert 0.1 < check.after_s < 90.0


def test_a_check_that_begins_while_a_step_waits_goes_on_when_that_is_done() -> None:
    """At the end of the partition `converged` begins; node-5 is seen as failed later."""
    text = """
cluster: {nodes: 5}
steps:
  - {after: converged, partition: {side: node-1, for: 60s}, id: cut}
  - {after: 59s, kill: node-5}
  - {after: {status: {of: node-1, as: alive, seen-by: node-2}}, timeout: 100s, event: back}
expect: [{converged: , within: 150s, of: cut}]
"""
    for seed in (1, 2, 3):
        result = run_scenario(load_text(text), seed)
        assert result.passed, result.checks


@pytest.mark.live
@pytest.mark.long
def test_a_partition_of_real_agents_ends_by_itself() -> None:
    text = """
cluster: {nodes: 4}
steps: [{partition: {side: node-1, for: 30s}, id: cut}]  # one in thirty needs more than 20 s
expect:
  - {detected: of cut, within: 30s, of: cut}
  - {status: {of: of cut, as: failed, seen-by: not of cut}, within: 30s, of: cut}
  - {converged: , within: bound, of: cut}
"""
    result = run_scenario(load_text(text, "live"), on="live")
    assert result.passed, result.checks
