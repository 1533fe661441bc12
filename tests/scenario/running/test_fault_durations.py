"""Link and node faults with a duration, and their interaction with heal and restart."""

import json
from pathlib import Path
from typing import Any

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario

LINK_STEPS = {
    "partition": "{side: node-1, for: 10s}",
    "loss": "{rate: 50%, for: 10s}",
    "latency": "{delay: 5ms, for: 10s}",
    "duplicate": "{rate: 50%, for: 10s}",
    "reorder": "{rate: 50%, for: 10s}",
    "corrupt": "{rate: 1%, for: 10s}",
    "block": "{target: node-1, transport: tcp, for: 10s}",
}


def run(text: str, seed: int = 1) -> Result:
    return run_scenario(load_text(text), seed, NO_JOURNAL)


def faults_of(text: str, directory: Path) -> list[tuple[float, str, str]]:
    """Return the time, node and type of each fault change and process start."""
    path = directory / "run.jsonl"
    run_scenario(load_text(text), options=RunOptions(journal_path=path))
    lines: list[dict[str, Any]] = [json.loads(line) for line in path.read_text().splitlines()]
    kinds = ("set-fault", "clear-faults", "starve", "feed", "boot", "kill")
    found = [line for line in lines if line.get("fault") in kinds]
    return [(round(line["time"], 6), line["node"], line["fault"]) for line in found]


def times(faults: list[tuple[float, str, str]], kind: str, node: str = "") -> list[float]:
    found = [time for time, where, what in faults if what == kind and node in ("", where)]
    return sorted(set(found))


@pytest.mark.parametrize("word", LINK_STEPS)
def test_link_fault_expires_after_its_duration(word: str, tmp_path: Path) -> None:
    text = "cluster: {nodes: 2}\n"
    text += f"steps: [{{at: 5s, {word}: {LINK_STEPS[word]}}}]\nexpect: [{{agree: , at: 5s}}]"
    scenario = load_text(text)
    assert load_text(to_yaml(scenario)) == scenario
    faults = faults_of(text, tmp_path)
    assert times(faults, "set-fault") == [5.0]
    assert times(faults, "clear-faults") == [15.0]


def test_run_continues_until_the_fault_ends() -> None:
    result = run("steps: [{loss: {rate: 1%, for: 7s}}]\nduration: 1s")
    assert result.cluster_seconds == pytest.approx(7.0, abs=0.1)


def test_heal_ends_a_fault_early(tmp_path: Path) -> None:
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
    ]  # Expiry at 25 s is a no-op, even for other faults.


def test_fault_in_each_repeat_round_expires_independently(tmp_path: Path) -> None:
    faults = faults_of(
        """
steps:
  - {at: 5s, repeat: {times: 3, every: 4s, steps: [{loss: {rate: 5%, target: node-1, for: 6s}}]}}
expect: [{agree: , at: 5s}]
""",
        tmp_path,
    )
    assert times(faults, "set-fault", "node-1") == [5.0, 9.0, 13.0]
    assert times(faults, "clear-faults", "node-1") == [11.0, 15.0, 19.0]


def test_heal_ends_all_rounds_of_its_step(tmp_path: Path) -> None:
    faults = faults_of(
        """
steps:
  - at: 5s
    repeat: {times: 3, every: 1s, steps: [{loss: {rate: 5%, target: node-1, for: 1m}, id: storm}]}
  - {at: 10s, heal: storm}
expect: [{agree: , at: 5s}]
""",
        tmp_path,
    )
    assert times(faults, "clear-faults") == [10.0]
    assert len([one for one in faults if one[2] == "set-fault"]) == len(
        [one for one in faults if one[2] == "clear-faults"]
    )


def test_earlier_starvation_expiry_does_not_end_later_starvation(tmp_path: Path) -> None:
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


def test_repeated_starvation_ends_on_every_node(tmp_path: Path) -> None:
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


def test_link_faults_persist_across_a_restart(tmp_path: Path) -> None:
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
    assert times(faults, "clear-faults", "node-1") == [
        15.0,
        35.0,
    ]  # The restart clears the faults at 15 s.
    result = run(text)
    assert result.passed, result.checks


def test_restart_into_a_partition_is_not_a_false_positive() -> None:
    result = run("""
steps:
  - {after: converged, partition: {side: [node-1, node-2]}, id: cut}
  - {after: 1s, pause: node-1}
  - {after: 1s, resume: node-1}
  - {after: 90s, heal: cut, id: healed}
expect:
  - {status: {of: node-1, as: failed, seen-by: node-5}, within: 90s, of: cut}
  - {converged: , within: bound, of: healed}
  - {false-positives: 0, always: true}
""")
    assert result.passed, result.checks


@pytest.mark.parametrize("check", ["converged", "agree"])
def test_recovery_is_measured_from_timed_fault_expiry(check: str) -> None:
    """If timed from the start of the fault, the check would pass before any detection."""
    result = run(f"""
cluster: {{nodes: 6}}
steps: [{{after: converged, partition: {{side: random 3, for: 60s}}, id: cut}}]
expect: [{{{check}: , within: 80s, of: cut}}, {{{check}: , within: 100ms, of: cut}}]
""")
    in_time, too_soon = result.checks
    assert in_time.passed
    assert in_time.after_s is not None
    assert 0.1 < in_time.after_s < 80.0
    assert not too_soon.passed


@pytest.mark.parametrize("healed", ["cut", ""])
def test_recovery_is_measured_from_an_early_heal(healed: str) -> None:
    result = run(f"""
steps:
  - {{after: converged, partition: {{side: node-1, for: 200s}}, id: cut}}
  - {{after: 40s, heal: {healed}}}
expect: [{{converged: , within: 90s, of: cut}}]
""")
    (check,) = result.checks
    assert check.passed
    assert check.after_s is not None
    assert 0.1 < check.after_s < 90.0


def test_check_started_during_a_waiting_step_continues_after_it() -> None:
    """`converged` starts when the partition ends; node-5 is marked failed later."""
    text = """
cluster: {nodes: 5}
steps:
  - {after: converged, partition: {side: node-1, for: 60s}, id: cut}
  - {after: 59s, kill: node-5}
  - {after: {status: {of: node-1, as: alive, seen-by: node-2}}, timeout: 100s, event: back}
expect: [{converged: , within: 150s, of: cut}]
"""
    for seed in (1, 2, 3):
        result = run(text, seed)
        assert result.passed, result.checks


LEAVING = "cluster: {nodes: 20, product: consul, start: converged}\n"
LEFT = "expect: [{status: {of: node-3, as: left}, within: 60s}]"


@pytest.mark.parametrize("stop", ["leave: node-3", "replace: node-3"])
@pytest.mark.parametrize(
    "fault",
    [
        "partition: {side: node-3, for: 300ms}",
        "stall: {target: node-3, for: 300ms}",
        "loss: {target: node-3, rate: 100%, for: 300ms}",
    ],
)
def test_link_fault_ends_on_time_for_a_leaving_node(fault, stop):
    assert run(f"{LEAVING}steps: [{{at: 1s, {fault}}}, {{{stop}}}]\n{LEFT}").passed


def test_heal_reaches_a_leaving_node():
    steps = "{at: 1s, partition: node-3}, {leave: node-3, background: true}, {at: 1.3s, heal: }"
    assert run(f"{LEAVING}steps: [{steps}]\n{LEFT}").passed


@pytest.mark.parametrize("stop", ["leave", "pause", "kill"])
def test_link_fault_starts_and_ends_on_time_whatever_the_process_does(stop, tmp_path):
    steps = f"{{at: 1s, {stop}: node-3{', background: true' * (stop == 'leave')}}}"
    steps += ", {at: 1.1s, block: {target: node-3, for: 200ms}}"
    faults = faults_of(f"{LEAVING}steps: [{steps}]\nduration: 2s", tmp_path)
    assert times(faults, "set-fault", "node-3") == [1.1]
    assert times(faults, "clear-faults", "node-3") == [1.3]


def test_starvation_ends_on_time_for_a_leaving_node(tmp_path):
    steps = "{at: 1s, starve: {target: node-3, delay: 50ms, for: 300ms}}, {leave: node-3}"
    faults = faults_of(f"{LEAVING}steps: [{steps}]\nduration: 2s", tmp_path)
    assert times(faults, "feed", "node-3") == [1.3]
