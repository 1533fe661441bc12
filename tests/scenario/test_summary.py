"""Result summaries and their terminal output."""

from __future__ import annotations

import re

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.results.terminal import report_lines
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.runtime.leadership import Leadership
from swimnomad.scenario.spec.units import show_seconds


def run(text):
    return run_scenario(load_text(text), 1)


def test_summary_without_checks_describes_detection_and_recovery():
    result = run("steps: [{after: converged, kill: {target: node-2, for: 20s}}]")
    longest = show_seconds(result.detection.max_s)
    done, detected, flaps, recovered = result.summary
    assert done == "In a cluster of 5 nodes, the scenario killed node-2 for 20 s."
    assert re.fullmatch(rf"All 4 peers marked node-2 failed after .*{longest}\.", detected)
    assert flaps == "No live node was marked failed."
    assert (
        recovered == f"Membership converged {show_seconds(result.convergence_s)} after the restart."
    )


def test_leaderless_time_matches_the_leader_check():
    result = run("""
cluster: {nodes: 3, raft: true}
steps: [{after: peers, pause: {target: leader, for: 5s}}]
expect: [{leader: , within: 5s}]
""")
    (gap,) = re.findall(
        r"no leader for ([\d.]+) s, then node-\d took over", " ".join(result.summary)
    )
    assert float(gap) == pytest.approx(result.checks[0].after_s, abs=0.15)


def test_paused_leader_resuming_too_late_does_not_end_the_leaderless_period():
    leadership = Leadership()
    leadership.elected(1.0, "a", "eu")
    leadership.set_paused(2.0, "a", is_paused=True)
    leadership.elected(3.5, "b", "eu")
    leadership.stepped_down(4.0, "b")
    leadership.set_paused(5.0, "a", is_paused=False)
    region = leadership.regions["eu"]
    assert (region.leaders, region.gaps, region.leaderless_since) == (["a", "b"], [1.5], 4.0)


def test_summary_reports_a_run_that_ends_too_soon():
    result = run("steps: [{after: converged, partition: node-5}]\nexpect: converged")
    assert "ended before the last fault could take effect" in result.summary[-1]


def test_busy_run_summary_fits_five_sentences_and_80_columns():
    result = run("""
cluster: {nodes: [a-rather-long-name-1, a-rather-long-name-2, x, y, z], raft: true}
steps:
  - {after: peers, write: {rate: 5, for: 10s}}
  - block: {target: y, transport: udp}
  - kill: z
  - pause: {target: x, for: 15s}
  - partition: {side: a-rather-long-name-2, for: 15s}
  - duplicate: 5%
expect: [{flaps: 0}, no-lost-writes, {converged: , within: 1s}]
""")
    assert len(result.summary) == 5
    assert result.summary[0].startswith("x was marked failed")
    for verbose in (False, True):
        assert max(map(len, report_lines(result, verbose=verbose))) <= 80


def test_journal_hash_and_traffic_are_shown_only_in_verbose_mode():
    result = run("duration: 1s")
    plain, verbose = ("\n".join(report_lines(result, verbose=one)) for one in (False, True))
    for detail in (result.journal_sha256, f"{result.bytes} bytes"):
        assert detail in verbose
        assert detail not in plain


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (0, "0 s"),
        (0.00254, "2.54 ms"),
        (0.9996, "1 s"),
        (4.872, "4.87 s"),
        (999.6, "16.7 min"),
        (86400, "24 h"),
    ],
)
def test_durations_have_three_significant_digits(seconds, text):
    assert show_seconds(seconds) == text


def test_paused_node_is_not_counted_as_converged():
    result = run("""
steps:
  - {after: converged, pause: {target: node-3, for: 1s}}
  - {after: 5s, pause: node-3}
duration: 30s
""")
    assert re.search(r"paused node-3 for up to 2\d", result.summary[1])
    assert result.summary[-1] == (
        "Apart from node-3 (still paused), membership is converged; "
        "node-3 is still listed as failed."
    )


@pytest.mark.parametrize(
    ("targets", "text"),
    [
        (["a", "a"], "a for 1 s (twice)"),
        (["a", "b", "c"], "all 3 nodes for 1 s in turn"),
        (["a", "[b, c]"], "all 3 nodes for 1 s in turn"),
        (["a", "b", "c", "a"], "one node for 1 s (4 times, across all 3 nodes)"),
        (["[a, b]", "b"], "up to 2 nodes for 1 s (twice, across a and b)"),
    ],
)
def test_faults_from_separate_steps_are_not_described_as_simultaneous(targets, text):
    steps = ", ".join(f"{{after: 2s, pause: {{target: {one}, for: 1s}}}}" for one in targets)
    result = run(f"cluster: {{nodes: [a, b, c]}}\nsteps: [{steps}]\nduration: 10s")
    assert result.summary[0].endswith(f"the scenario paused {text}.")
