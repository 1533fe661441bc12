"""Comparison of runs on several backends."""

from collections.abc import Sequence

import msgspec
import pytest

from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.results.result import Detection, Load, Result
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.batch.compare import (
    AGE_MAX,
    Comparison,
    Row,
    Unit,
    aged,
    compare,
    show_cell,
)
from tests.figures import with_fields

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
    """Return a run whose check passed after `after` seconds, or failed if that is None."""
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


def compare_runs(simulated: Sequence[Result], *real: Result) -> Comparison:
    return compare(SCENARIO, {"sim": simulated, "live": real})


def row_of(found: Comparison, name: str) -> Row:
    (row,) = [row for row in found.rows if row.name == name]
    return row


@pytest.mark.parametrize(
    ("seconds", "differs"), [(5.4, True), (5.6, False), (9.0, False), (12.4, False), (12.6, True)]
)
def test_time_must_be_within_half_a_second_of_the_simulated_range(
    seconds: float, differs: bool
) -> None:
    found = compare_runs(SPAN, run("live", after=seconds))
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
        return with_fields(run(), failed_members=1, **figures)

    found = compare_runs([failover(1.2), failover(1.9)], failover(12.0))
    differing = [row.name for row in found.rows if row.cells["live"].differs]
    assert differing == ["longest time without a leader", "longest write outage"]
    assert row_of(found, "leader changes").allowed == (1, 1)
    assert row_of(found, "failed members at the end").allowed == (1, 1)


def test_median_of_several_runs_is_compared() -> None:
    times = (4.0, 9.0, 10.0)
    found = compare_runs(SPAN, *(run("live", after=one) for one in times))
    row = row_of(found, "detection, max")
    assert not found.differences
    assert show_cell(row, "live") == "9 s (4 s … 10 s)"


def test_single_failed_check_or_false_positive_is_a_difference() -> None:
    good, bad = run("live"), run("live", after=None)
    found = compare_runs(SPAN, good, good, bad)
    row = row_of(found, "all report it")
    assert (row.unit, show_cell(row, "live"), show_cell(row, "sim")) == (
        Unit.HELD,
        "2 of 3",
        "3 of 3",
    )
    assert found.differences == ["live differs: all report it: 2 of 3; sim 3 of 3"]
    # A live failure does not count as a difference if a simulated run also fails.
    assert not compare_runs([*SPAN, run(after=None)], good, good, bad).differences
    found = compare_runs(SPAN, good, good, run("live", false_positives=1))
    assert row_of(found, "false positives").cells["live"].differs


def test_traffic_tolerance_is_5_percent() -> None:
    simulated = [run(load=Load(2, 10.0, 1000.0)), run(load=Load(2, 11.0, 1100.0))]
    found = compare_runs(simulated, run("live", load=Load(2, 9.6, 1160.0)))
    assert not row_of(found, "messages sent by a node").cells["live"].differs
    assert row_of(found, "bytes sent by a node").cells["live"].differs


def test_unmeasured_metric_is_omitted_and_one_sided_metric_is_a_difference() -> None:
    found = compare_runs(SPAN, run("live"))
    assert "bytes sent by a node" not in [row.name for row in found.rows]
    found = compare_runs(SPAN, run("live", load=Load(2, None, 10.0)))
    row = row_of(found, "bytes sent by a node")
    assert (show_cell(row, "sim"), row.cells["live"].differs) == ("–", True)


def test_failed_step_does_not_misalign_checks() -> None:
    failed = CheckResult("step 1 (kill)", False, "is done", "it was not")
    found = compare_runs(SPAN, run("live", after=None, failures=[failed]))
    assert row_of(found, "all report it").cells["live"].middle == 0


def test_measurement_starts_after_the_settling_time() -> None:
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
    assert settled.load.nodes == 3  # excludes the killed node
    # Reported times are relative to the end of the settling time.
    assert [check.expected for check in settled.checks] == [c.expected for c in plain.checks]
    assert settled.cluster_seconds == pytest.approx(plain.cluster_seconds, abs=0.2) or (
        settled.cluster_seconds > 20
    )
    detected, alive = settled.checks
    assert detected.after_s == settled.detection.max_s
    assert alive.after_s is None
    # Each node sends one ping and one ack per second, plus gossip.
    assert settled.load.messages is not None
    assert 1.9 < settled.load.messages < 4


def test_cluster_age_is_deterministic_and_varies_by_seed() -> None:
    ages = [aged(SCENARIO, seed).settle for seed in range(100)]
    assert ages == [aged(SCENARIO, seed).settle for seed in range(100)]
    assert 0.0 <= min(ages) < 1.0
    assert AGE_MAX - 1.0 < max(ages) <= AGE_MAX


def test_cluster_age_varies_the_phase_of_periodic_timers() -> None:
    """Reconnects run every 30 s, from a start time that varies by up to AGE_MAX."""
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
        run_scenario(aged(healed, seed), seed, NO_JOURNAL).checks[-1].after_s for seed in range(6)
    ]
    assert max(filter(None, times)) - min(filter(None, times)) > AGE_MAX / 2


def undecided(backend: str) -> Result:
    check = CheckResult("detected", False, "all report it", "add `duration`", unknown=True)
    return msgspec.structs.replace(run(backend), checks=()).with_checks(check)


def test_unknown_check_is_counted_and_not_compared() -> None:
    found = compare_runs(SPAN, run("live"), undecided("live"))
    assert show_cell(row_of(found, "all report it"), "live") == "1 of 2, 1 unknown"
    assert found.differences == []


def test_unknown_check_on_sim_does_not_predict_a_failure() -> None:
    found = compare_runs([undecided("sim")], run("live", after=None))
    assert found.differences == ["live differs: all report it: 0 of 1; sim 0 of 1, 1 unknown"]
