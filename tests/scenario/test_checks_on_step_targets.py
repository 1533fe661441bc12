"""Checks that refer to the targets of a step."""

import re

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario


def checks(text: str, seed: int = 1) -> list[CheckResult]:
    return list(run_scenario(load_text(text), seed, NO_JOURNAL).checks)


FROZEN_LEADER = """
cluster: {nodes: 5, raft: true}
steps:
  - {after: leader, pause: leader, id: freeze}
  - {after: 20s, resume: of freeze, id: thaw}
expect:
  - {status: {of: of freeze, as: failed, seen-by: not of freeze}, within: 19s, of: freeze}
  - {detected: , within: 19s, of: freeze}
  - {detected: of freeze, within: 19s, of: freeze}
  - {dissemination: {of: of freeze, as: failed, max: 5s}, of: freeze}
  - transitions: {of: of freeze, as: [alive, failed, alive], seen-by: not of freeze}
    of: freeze
    within: 90s
  - {status: {of: of freeze, as: alive}, within: 30s, of: thaw}
"""


def test_paused_leader_is_marked_failed_and_the_time_is_measured() -> None:
    status, detected, same, dissemination, transitions, thawed = checks(FROZEN_LEADER)
    for check in (status, detected, same, dissemination, transitions, thawed):
        assert check.passed, check
    assert status.after_s is not None
    assert 1.0 < status.after_s < 19.0
    assert detected.after_s == same.after_s == status.after_s
    assert re.match(r"node-\d, .* and node-\d list node-\d as failed", status.expected)


def test_checks_for_a_different_status_fail() -> None:
    text = """
cluster: {nodes: 5}
steps: [{after: converged, kill: random 2, id: crash}]
expect:
  - {status: {of: of crash, as: left}, within: 30s, of: crash}
  - {status: {of: not of crash, as: alive, seen-by: not of crash}, at: 30s}
  - {status: {of: not of crash, as: failed}, at: 30s}
  - {transitions: {of: of crash, as: [alive, left]}, of: crash, at: 30s}
  - {dissemination: {of: of crash, as: left, max: 5s}, of: crash, at: 30s}
"""
    assert [check.passed for check in checks(text)] == [False, True, False, False, False]


def test_multi_node_transitions_identify_each_node() -> None:
    (check,) = checks("""
cluster: {nodes: 5}
steps: [{after: converged, kill: [node-1, node-2], id: crash}]
expect: [{transitions: {of: of crash, as: [alive, left]}, of: crash, at: 60s}]
""")
    assert check.measured == "node-3, node-4, node-5 saw node-1, node-2 alive, then failed"


def test_leave_is_observed_while_in_progress() -> None:
    text = """
cluster: {profile: lan, start: converged}
steps: [{leave: random, id: bye}]
expect:
  - {transitions: {of: of bye, as: [alive, left]}, within: 20s, of: bye}
  - {status: {of: of bye, as: left}, within: 20s, of: bye}
  - {dissemination: {of: of bye, as: left, max: 5s}, within: 20s, of: bye}
"""
    for check in checks(text):
        assert check.passed, check


def test_repeat_targets_are_the_union_of_its_step_targets() -> None:
    text = """
steps:
  - {after: converged, repeat: {times: 2, every: 1s, steps: [{kill: random}]}, id: crashes}
expect:
  - {status: {of: of crashes, as: failed}, within: 60s}
  - {status: {of: not of crashes, as: alive}, at: 60s}
"""
    result = run_scenario(load_text(text))
    assert result.passed, result.checks
    assert result.detection.count >= 6


def test_each_side_of_a_partition_marks_the_other_failed() -> None:
    both, one = checks("""
cluster: {nodes: 6}
steps: [{after: converged, partition: {side: [node-1, node-2]}, id: cut}]
expect: [{detected: , within: 60s, of: cut}, {detected: node-1, within: 60s, of: cut}]
""")
    assert both.passed, both
    assert both.measured.startswith("all 6 peers marked 6 nodes failed")
    assert one.measured.startswith("all 4 peers marked node-")


def test_indirectly_reachable_nodes_are_not_marked_failed() -> None:
    (check,) = checks("""
cluster: {nodes: 6}
steps: [{after: converged, partition: {side: node-1, against: node-2}, id: cut}]
expect: [{detected: , within: 60s, of: cut}]
""")
    assert not check.passed
    missing = "node-2 did not mark node-1 failed; node-1 did not mark node-2 failed"
    assert check.measured == missing


def test_detected_check_covers_only_the_targets_of_its_step() -> None:
    text = """
cluster: {nodes: 6}
steps:
  - {after: converged, kill: node-1, id: first}
  - {after: 2s, kill: node-2, id: second}
expect: [{detected: , within: 60s, of: first}, {detected: , within: 60s, of: second}]
"""
    first, second = checks(text)
    assert first.measured.startswith("all 4 peers marked node-")
    assert second.measured.startswith("all 4 peers marked node-")


def test_node_already_marked_failed_needs_no_second_detection() -> None:
    text = """
cluster: {nodes: 5}
steps:
  - {after: converged, pause: node-1, id: freeze}
  - {after: {status: {of: node-1, as: failed, seen-by: node-2}}, kill: node-1, id: crash}
expect: [{detected: , within: 30s, of: crash}]
"""
    (check,) = checks(text)
    assert check.passed, check


def test_detection_of_a_later_outage_does_not_count_for_an_earlier_one() -> None:
    text = """
cluster: {nodes: 5}
steps:
  - {after: converged, pause: node-1, id: short}
  - {after: 1s, resume: node-1}
  - {after: 3s, pause: node-1, id: long}
expect: [{detected: , within: 40s, of: short}, {detected: , within: 40s, of: long}]
"""
    short, long = checks(text)
    assert not short.passed
    assert short.measured == "node-2, node-3, node-4, node-5 did not mark node-1 failed"
    assert long.passed


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("expect: [{status: {of: of crsh, as: failed}, at: 5s}]", "did you mean 'crash'?"),
        (
            "expect: [{transitions: {of: of x, as: [alive, failed]}}]",
            "unknown step in 'of x'; expected one of crash, cut, calm",
        ),
        (
            "expect: [{dissemination: {of: 'node-*', as: left, max: 5s}}]",
            "expected one node name or `of STEP`, got 'node-*'",
        ),
        (
            "expect: [{detected: , within: 5s, of: calm}]",
            "counts from steps[2] (heal), but needs a kill, a pause or a partition; for other",
        ),
        (
            "expect: [{detected: node-3, within: 5s, of: crash}]",
            "expected nodes affected by its step (node-1), got node-3",
        ),
        (
            "expect: [{detected: node-3, within: 5s, of: cut}]",
            "expected nodes affected by its step (node-1, node-2), got node-3",
        ),
    ],
)
def test_invalid_step_reference_is_rejected(text: str, found: str) -> None:
    steps = """
steps:
  - {kill: node-1, id: crash}
  - {partition: {side: node-1, against: node-2}, id: cut}
  - {heal: , id: calm}
"""
    with pytest.raises(ConfigError) as caught:
        load_text(steps + text)
    assert found in str(caught.value)
