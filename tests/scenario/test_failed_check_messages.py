"""Failed check messages: the offending nodes, and whether the run ended too soon."""

import re

import pytest

from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps.base.check_context import grouped


def checks(text: str) -> list[CheckResult]:
    return list(run_scenario(load_text(text), options=NO_JOURNAL).checks)


TOO_SOON = {
    "converged": "converged",
    "status": "status: {of: node-3, as: failed}",
    "transitions": "transitions: {of: node-3, as: [alive, failed]}",
    "dissemination": "dissemination: {of: node-3, as: failed, max: 5s}",
    "event-delivered": "event-delivered: news",
    "leader": "leader",
    "peers": "peers",
}


@pytest.mark.parametrize("word", TOO_SOON)
def test_premature_check_suggests_a_working_fix(word: str) -> None:
    cluster, step = {
        "leader": ("raft: true", "after: leader, kill: leader"),
        "peers": ("raft: true, cleanup: true", "after: peers, kill: node-3"),
    }.get(word, ("start: converged", "kill: node-3"))
    text = f"""
cluster: {{nodes: 3, {cluster}}}
steps: [{{{step}}}, {{event: news}}]
expect: [{TOO_SOON[word]}]
"""
    (check,) = checks(f"duration: 1ms{text}")
    assert check.outcome == "failed"
    assert re.search("; the run ended (0 s|1 ms) after its last step or fault", check.measured)
    assert check.measured.endswith("; remove `duration`, or raise it")
    for fix in (text, f"duration: 5m{text}"):
        (fixed,) = checks(fix)
        assert fixed.passed, fixed


def test_too_soon_cases_cover_every_settling_check() -> None:
    """The exempt checks often pass at once, await replies, or need an application."""
    settling = {word for word, kind in CHECKS.items() if kind.KIND not in ("count", "")}
    assert settling == {*TOO_SOON, "agree", "query-answered", "health-score", "finished"}


def test_run_without_steps_is_timed_from_its_start() -> None:
    (check,) = checks("duration: 1ms\nexpect: [converged]")
    assert "after the cluster was started, without waiting for" in check.measured
    assert checks("expect: [converged]")[0].passed


def test_lost_writes_are_checked_after_a_new_leader_is_elected() -> None:
    (check,) = checks("""
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {for: 2s}}, {after: 5s, kill: leader}]
expect: [no-lost-writes]
""")
    assert check.passed, check


def test_check_with_enough_time_gets_no_hint() -> None:
    text = "cluster: {nodes: 2}\n"
    text += "steps: [{after: converged, partition: {side: node-1}}]\nduration: 200s\n"
    (check,) = checks(f"{text}expect: [converged]")
    assert not check.passed
    assert "the run ended" not in check.measured


def test_elapsed_time_is_measured_from_the_end_of_a_fault() -> None:
    text = "cluster: {nodes: 2}\n"
    text += "steps: [{after: converged, partition: {side: node-1, for: 90s}}]\n"
    (check,) = checks(f"{text}duration: 1s\nexpect: [converged]")
    assert "the run ended 0 s after its last step" in check.measured


CUT_OFF = """
cluster: {nodes: 7, raft: true, start: converged}
steps: [{after: leader, partition: {side: node-6}, id: cut}]
expect:
  - {leader: , at: 60s}
  - {converged: , at: 60s}
  - {agree: , at: 60s}
  - {status: {of: '*', as: alive}, at: 60s}
  - {peers: , at: 60s}
  - {health-score: 0, at: 60s}
  - {transitions: {of: node-1, as: [alive, left]}, of: cut, at: 60s}
  - {transitions: {of: node-1, as: [alive, failed]}, of: cut, at: 60s}
"""


def test_failed_check_lists_offending_nodes_and_their_views() -> None:
    *results, partly_expected = checks(CUT_OFF)
    found = {check.name: check.measured for check in results}
    assert found["leader"] == "node-6 follows no leader"
    others = "node-1, node-2, node-3 and 3 more"
    views = f"{others} list node-6 as failed; node-6 lists {others} as failed"
    assert found["converged"].startswith(views)
    assert found["status"] == views
    assert re.match(f"2 different member lists; node-6 against {others}", found["agree"])
    assert found["agree"].endswith("node-6 lists node-2 as failed, node-1 as alive")
    assert found["peers"].startswith(
        f"on {others}, missing live members: node-6; on node-6, missing live members: {others}"
    )
    assert re.fullmatch(r"local health scores were \d at node-6", found["health-score"])
    assert found["transitions"] == (
        "node-2, node-3, node-4 and 2 more saw alive; node-6 saw alive, then failed"
    )
    assert partly_expected.measured == "node-2, node-3, node-4 and 2 more saw alive"


def test_failed_load_check_identifies_the_node() -> None:
    (check,) = checks("""
duration: 20s
steps: [{after: converged, event: {name: big, payload: 'PAYLOAD', target: node-4}, id: sent}]
expect: [{load: {bytes-per-second: 1}, at: 20s}]
""")
    assert re.match(
        r"node-\d: [\d.]+ messages/s, \d+ bytes/s; node-\d: .* and 2 more$", check.measured
    )


def test_late_detection_reports_the_slowest_observer() -> None:
    (check,) = checks("""
cluster: {nodes: 8}
steps: [{after: converged, kill: node-8, id: crash}]
expect: [{dissemination: {of: node-8, as: failed, max: 1ms}, of: crash, at: 60s}]
""")
    assert not check.passed
    assert re.search(
        r"node-8 reached all peers in .*s; node-\d was the last to be updated$", check.measured
    )


def test_views_are_grouped_concisely() -> None:
    claims = [(f"n{one}", "x", " as left") for one in range(5)]
    assert grouped(claims, "{} sees {}{}", "{} see {}{}") == "n0, n1, n2 and 2 more see x as left"
    claims = [("x", f"n{one}", "") for one in range(5)]
    assert grouped(claims, "{} names {}{}") == "x names n0, n1, n2 and 2 more"
    assert grouped([], "{}{}{}") == ""
