"""Network stalls: affected nodes, timing, packet handling and false positives."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from swimnomad.errors import ConfigError
from swimnomad.protocol.cluster_events import RunEvent, ViewChanged
from swimnomad.scenario.facts.events import NetworkStalled
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.report.record import StepLine
from swimnomad.tools.report.recorder import LineMaker

HEAD = "cluster: {nodes: 5, profile: lan, start: converged}\nexpect: [{false-positives: 0}]\n"


class Stalls:
    """Records network stalls and failure events."""

    def __init__(self) -> None:
        self.seen: list[tuple[float, float, Sequence[str]]] = []
        self.failed: set[tuple[str, str]] = set()

    def __call__(self, event: RunEvent) -> None:
        if isinstance(event, ViewChanged) and event.seen == "failed":
            self.failed.add((event.observer, event.subject))
        elif isinstance(event, NetworkStalled):
            self.seen.append((event.time, event.until, tuple(event.nodes)))


def run(text: str, seed: int = 1, path: Path | None = None) -> tuple[Result, Stalls]:
    stalls = Stalls()
    result = run_scenario(
        load_text(HEAD + text),
        seed,
        RunOptions(journal_path=path, has_journal=path is not None, watched_by=stalls),
    )
    return result, stalls


def test_stalls_have_seeded_random_times_and_the_configured_duration() -> None:
    text = "duration: 1m\nnetwork: {stalls: {every: 1s, for: {uniform: [100ms, 300ms]}}}\n"
    _, stalls = run(text)
    assert 35 < len(stalls.seen) < 90
    assert all(0.1 <= until - now <= 0.3 and len(nodes) == 5 for now, until, nodes in stalls.seen)
    assert run(text)[1].seen == stalls.seen != run(text, 2)[1].seen


def test_single_node_stall_picks_a_random_node() -> None:
    _, stalls = run("duration: 2m\nnetwork: {stalls: {every: 4s, for: 100ms, of: one}}\n")
    assert {len(nodes) for _, _, nodes in stalls.seen} == {1}
    assert len({nodes for _, _, nodes in stalls.seen}) == 5


def test_inter_site_stall_drops_only_traffic_between_those_sites() -> None:
    text = """
duration: 30s
network:
  sites: {eu: 3, us: 2}
  stalls: {every: 100ms, for: 1m, between: [eu, us]}
"""
    result, stalls = run(text)
    eu, us = {"node-1", "node-3", "node-5"}, {"node-2", "node-4"}
    assert {nodes for _, _, nodes in stalls.seen} == {tuple(sorted(eu))}
    assert stalls.failed == {(a, b) for a in eu for b in us} | {(b, a) for a in eu for b in us}
    assert result.false_positives == len(stalls.failed)


def test_overlapping_stalls_are_merged(tmp_path: Path) -> None:
    path = tmp_path / "journal"
    text = "duration: 20s\nnetwork: {stalls: {every: 100ms, for: {uniform: [100ms, 300ms]}}}\n"
    run(text, path=path)
    lines = [json.loads(line) for line in path.read_text().splitlines()]
    names = {line["name"] for line in lines if line.get("fault") == "set-fault"}
    assert names == {"stall-1.stall"}
    set_at = [line["time"] for line in lines if line.get("fault") == "set-fault"]
    cleared_at = [line["time"] for line in lines if line.get("fault") == "clear-faults"]
    assert 5 * 20 < len(set_at) < 5 * 120  # Out of 200 stalls.
    assert len(set_at) - len(cleared_at) in (0, 5)


def test_stalls_are_described_as_network_stalls() -> None:
    lines = []
    text = "duration: 20s\nnetwork: {stalls: {every: 1s, for: 100ms}}\n"
    run_scenario(load_text(HEAD + text), options=RunOptions(watched_by=LineMaker(lines.append)))
    texts = [line.text for line in lines if isinstance(line, StepLine)]
    assert set(texts) == {"network stall: drop all packets to and from all nodes"}


@pytest.mark.live
@pytest.mark.real_clock
def test_stalls_apply_to_live_agents_until_the_run_ends() -> None:
    text = """
cluster: {nodes: 3, profile: local}
network: {latency: 2ms, stalls: {every: 100ms, for: 9s, packets: late}}
duration: 3s
expect: [{false-positives: 0}]
"""
    events = []
    run_scenario(load_text(text, "live"), options=RunOptions(on="live", watched_by=events.append))
    assert "suspect" in {event.seen for event in events if isinstance(event, ViewChanged)}


def lost_between(path: Path, start: float, end: float) -> list[dict[str, Any]]:
    lines = [json.loads(line) for line in path.read_text().splitlines()]
    return [
        line
        for line in lines
        if line.get("fault") == "datagram-lost" and start <= line["time"] <= end
    ]


def received(path: Path, start: float, end: float) -> int:
    lines = [json.loads(line) for line in path.read_text().splitlines()]
    return sum(
        line.get("input") == "DatagramReceived" and start < line["time"] < end for line in lines
    )


@pytest.mark.parametrize("packets", ["lost", "late"])
def test_stall_delays_packets_and_delivers_them_afterwards(tmp_path: Path, packets: str) -> None:
    path = tmp_path / "journal"
    text = f"duration: 13s\nsteps: [{{at: 10s, stall: {{for: 2s, packets: {packets}}}}}]\n"
    run(text, path=path)
    assert received(path, 8.0, 10.0) > 5
    assert received(path, 10.0, 12.0) == 0
    assert bool(lost_between(path, 10.0, 12.0)) == (packets == "lost")
    at_once = received(path, 11.9999, 12.002)
    assert at_once > 5 if packets == "late" else at_once <= 1


def test_failure_is_a_false_positive_during_a_stall_but_not_during_a_block() -> None:
    stalled, _ = run("steps: [{at: 5s, stall: {target: node-1, for: 30s}}]\n")
    blocked, _ = run("steps: [{at: 5s, block: {target: node-1, for: 30s}}]\n")
    assert stalled.false_positives >= 4
    assert (stalled.excused_reports, blocked.false_positives) == (0, 0)
    assert blocked.excused_reports >= 4


def test_heal_ends_step_stalls_but_not_network_stalls(tmp_path: Path) -> None:
    text = "duration: 15s\nsteps: [{at: 7s, stall: 50s, id: a}, {after: 1s, heal: a}]\n"
    healed, stalled = tmp_path / "healed", tmp_path / "stalled"
    run(text, path=healed)
    assert received(healed, 7.0, 8.0) == 0
    assert received(healed, 8.0, 15.0) > 5
    run(text + "network: {stalls: {every: 500ms, for: 1m}}\n", path=stalled)
    assert received(stalled, 8.0, 15.0) == 0


def test_stalls_round_trip() -> None:
    text = """
network:
  stalls:
    - {every: 10m, for: {lognormal: [5s, 0.4]}}
    - {every: 1h, for: 20s, of: one, packets: late}
  sites: {eu: 2, us: 1}
  latency: {quantiles: {99.9%: 3ms, 50%: 1ms}}
steps: [{stall: 5s}, {stall: {for: 5s, target: node-1}}]
"""
    scenario = load_text(HEAD + text)
    assert load_text(to_yaml(scenario)) == scenario


@pytest.mark.parametrize(
    ("stall", "message"),
    [
        ("{for: 5s}", "every is missing"),
        ("{every: 1m}", "for is missing"),
        ("{every: 1m, for: 0}", "for: must be greater than 0 s"),
        ("{every: 1ms, for: 5s}", "every: must be at least 0.1 s, got 0.001 s"),
        ("{every: 1m, for: 5s, of: some}", "invalid value 'some'; expected one of all, one"),
        (
            "{every: 1m, for: 5s, packet: late}",
            "unknown key; expected one of every, for, of, between, packets; did you mean",
        ),
        (
            "{every: 1m, for: 5s, between: node-1}",
            "between: expected two sites, regions, nodes or globs, and no `of`; got 1",
        ),
        (
            "{every: 1m, for: 5s, between: [node-1, eu]}",
            "between: 'eu' matches nothing; expected global, node-1, node-2, node-3, another node",
        ),
        ("5s", "expected a mapping with the keys every, for, of, between, packets, got '5s'"),
    ],
)
def test_invalid_stall_is_rejected(stall: str, message: str) -> None:
    with pytest.raises(ConfigError, match=r"network\.stalls") as caught:
        load_text(f"{HEAD}network: {{stalls: {stall}}}\n")
    assert message in str(caught.value)
