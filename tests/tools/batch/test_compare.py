"""Runs of several backends side by side: what counts as a difference."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec
import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.runtime.result import CheckResult, Detection, Load, Result
from swimnomad.tools.batch.compare import (
    AGE_MAX,
    Comparison,
    Row,
    Unit,
    aged,
    compare,
    show_cell,
)

SCENARIO = load_text(
    """\
cluster: {nodes: 3}
steps:
  - kill: node-3
expect:
  - detected:
    within: 30s
"""
)


def run(
    backend: str = "sim",
    *,
    after: float | None = 8.0,
    false_positives: int = 0,
    load: Load | None = None,
    failures: Sequence[CheckResult] = (),
) -> Result:
    """A run whose check held after so many seconds, or did not hold."""
    check = CheckResult("detected", after is not None, "all report it", "so it is", after)
    detection = Detection(2, after, after, after, after) if after else Detection(0, *[None] * 4)
    return Result(
        scenario="case",
        backend=backend,
        seed=1,
        passed=after is not None,
        checks=(*failures, check),
        wall_seconds=0.0,
        cluster_seconds=9.0,
        nodes=3,
        journal_sha256=None,
        detection=detection,
        false_positives=false_positives,
        messages=None,
        bytes=None,
        load=load,
    )


SPAN = [run(after=6.0), run(after=7.0), run(after=12.0)]


def held_against(simulated: Sequence[Result], *real: Result) -> Comparison:
    return compare(SCENARIO, {"sim": simulated, "live": real})


def row_of(found: Comparison, name: str) -> Row:
    (row,) = [row for row in found.rows if row.name == name]
    return row


@pytest.mark.parametrize(
    ("seconds", "differs"), [(5.4, True), (5.6, False), (9.0, False), (12.4, False), (12.6, True)]
)
def test_a_time_must_lie_where_the_seeds_do_or_half_a_second_beside(
    seconds: float, differs: bool
) -> None:
    found = held_against(SPAN, run("live", after=seconds))
    row = row_of(found, "detection, p50")
    assert row.allowed == (5.5, 12.5)
    assert row.cells["live"].differs is differs
    assert not row.cells["sim"].differs
    assert bool(found.differences) is differs
    if differs:
        expected = f"live differs: detection, p50: {show_cell(row, 'live')}; expected 5.5 s to"
        assert any(line.startswith(expected) for line in found.differences)


def test_availability_is_compared() -> None:
    def failover(seconds: float) -> Result:
        figures = {"leader_changes": 1, "leaderless_s": seconds, "write_outage_s": seconds + 0.5}
        return msgspec.structs.replace(run(), failed_members=1, **figures)

    found = held_against([failover(1.2), failover(1.9)], failover(12.0))
    differing = [row.name for row in found.rows if row.cells["live"].differs]
    assert differing == ["longest time without a leader", "longest write outage"]
    assert row_of(found, "leader changes").allowed == (1, 1)
    assert row_of(found, "failed members at the end").allowed == (1, 1)


def test_of_several_runs_the_median_counts() -> None:
    times = (4.0, 9.0, 10.0)
    found = held_against(SPAN, *(run("live", after=one) for one in times))
    row = row_of(found, "detection, max")
    assert not found.differences
    assert show_cell(row, "live") == "9 s (4 s … 10 s)"


def test_one_failed_check_or_false_positive_is_one_too_many() -> None:
    good, bad = run("live"), run("live", after=None)
    found = held_against(SPAN, good, good, bad)
    row = row_of(found, "all report it")
    assert (row.unit, show_cell(row, "live"), show_cell(row, "sim")) == (
        Unit.HELD,
        "2 of 3",
        "3 of 3",
    )
    assert found.differences == ["live differs: all report it: 2 of 3; sim 3 of 3"]
    # The simulator knows failures, too: then it is none.
    assert not held_against([*SPAN, run(after=None)], good, good, bad).differences
    found = held_against(SPAN, good, good, run("live", false_positives=1))
    assert row_of(found, "false positives").cells["live"].differs


def test_traffic_may_differ_by_a_twentieth() -> None:
    simulated = [run(load=Load(2, 10.0, 1000.0)), run(load=Load(2, 11.0, 1100.0))]
    found = held_against(simulated, run("live", load=Load(2, 9.6, 1160.0)))
    assert not row_of(found, "messages sent by a node").cells["live"].differs
    assert row_of(found, "bytes sent by a node").cells["live"].differs


def test_what_nobody_measures_has_no_row_and_what_only_one_does_differs() -> None:
    found = held_against(SPAN, run("live"))
    assert "bytes sent by a node" not in [row.name for row in found.rows]
    found = held_against(SPAN, run("live", load=Load(2, None, 10.0)))
    row = row_of(found, "bytes sent by a node")
    assert (show_cell(row, "sim"), row.cells["live"].differs) == ("–", True)


def test_a_step_that_failed_does_not_shift_the_checks() -> None:
    failed = CheckResult("step 1 (kill)", False, "is done", "it was not")
    found = held_against(SPAN, run("live", after=None, failures=[failed]))
    assert row_of(found, "all report it").cells["live"].middle == 0


def test_a_run_lets_its_cluster_settle_and_measures_from_then_on() -> None:
    text = """\
cluster: {nodes: 4, profile: local}
duration: 20s
steps:
  - at: 2s
    kill: node-4
expect:
  - detected:
    within: 30s
  - status: {of: node-4, as: alive}
    at: 1s
"""
    scenario = load_text(text)
    plain = run_scenario(scenario, 3)
    settled = run_scenario(msgspec.structs.replace(scenario, settle=5.0), 3)
    assert plain.load is None
    assert plain.passed
    assert settled.passed
    assert settled.load is not None
    assert settled.load.nodes == 3  # the killed one does not count
    # Times are told as the file has them, whenever the story begins.
    assert [check.expected for check in settled.checks] == [c.expected for c in plain.checks]
    assert settled.cluster_seconds == pytest.approx(plain.cluster_seconds, abs=0.2) or (
        settled.cluster_seconds > 20
    )
    detected, alive = settled.checks
    assert detected.after_s == settled.detection.max_s
    assert alive.after_s is None
    # A probe a second and its ack: two datagrams a node, besides gossip.
    assert settled.load.messages is not None
    assert 1.9 < settled.load.messages < 4


def test_each_seed_has_a_cluster_of_another_age_and_always_the_same() -> None:
    ages = [aged(SCENARIO, seed).settle for seed in range(100)]
    assert ages == [aged(SCENARIO, seed).settle for seed in range(100)]
    assert 0.0 <= min(ages) < 1.0
    assert AGE_MAX - 1.0 < max(ages) <= AGE_MAX


def test_what_nodes_do_at_intervals_meets_the_story_at_any_moment() -> None:
    """Who was cut off is called every 30 s, counted from a start that differs by AGE_MAX."""
    healed = load_text(
        """\
cluster: {nodes: 4, profile: local}
steps:
  - {at: 1s, partition: {side: node-1}}
  - {at: 76s, heal: , id: mended}
expect:
  - {converged: , within: bound, of: mended}
"""
    )
    times = [
        run_scenario(aged(healed, seed), seed, has_journal=False).checks[-1].after_s
        for seed in range(20)
    ]
    assert max(filter(None, times)) - min(filter(None, times)) > AGE_MAX / 2
