"""Diagnosis of full queues, lost events and rebroadcast leaves."""

import re

import pytest

from reproduce.diagnosis.recorded import DIRECTORY, recorded_incidents
from swimnomad.tools.diagnose.descriptions import without_findings
from swimnomad.tools.diagnose.diagnosis import diagnose
from tests.tools.diagnose.simulated import logs_of

RECORDED = {one.title: one.texts for one in recorded_incidents(DIRECTORY / "queues")}


def edited(name, pattern, replacement=""):
    return {path: re.sub(pattern, replacement, text) for path, text in RECORDED[name].items()}


def serf_log(*lines):
    """Return a log with 10 lines per second."""
    stamped = [
        f"2025/01/01 10:{index // 600:02}:{index % 600 / 10:06.3f} {line}"
        for index, line in enumerate(lines)
    ]
    return {"n1.log": "\n".join(stamped)}


def churn(count, copies=0):
    """Return the lines for a member that joins and leaves repeatedly."""
    lines = [
        "[INFO] serf: EventMemberJoin: n2 10.0.0.2",
        "[INFO] serf: EventMemberLeave: n2 10.0.0.2",
    ]
    return [*lines, *["[DEBUG] serf: messageLeaveType: n2"] * copies] * count


def test_event_burst_on_real_serf_has_lost_events():
    diagnosis = diagnose(RECORDED["serf-event-burst"])
    (finding,) = diagnosis.findings
    assert (finding.cause, finding.nodes, finding.confidence) == ("lost-events", (), "high")
    assert finding.summary.startswith("User events were lost")
    assert not diagnosis.unexplained


def test_old_events_without_a_queue_warning_have_medium_confidence():
    (finding,) = diagnose(edited("serf-event-burst", r".*queue depth.*\n")).findings
    assert (finding.cause, finding.confidence) == ("lost-events", "medium")


def test_old_queries_are_lost_too():
    texts = edited("serf-event-burst", "old event", "old query")
    (finding,) = diagnose(texts).findings
    assert finding.summary.startswith("Queries were lost")


@pytest.mark.parametrize("word", ["event", "query"])
def test_copies_of_one_old_message_are_a_warning_but_no_finding(word):
    line = f"[WARN] serf: received old {word} deploy from time 1 (current: 900)"
    diagnosis = diagnose(serf_log(*[line] * 30))
    assert not diagnosis.findings
    (group,) = diagnosis.unexplained
    assert (group.count, group.is_harmless) == (30, False)
    assert "No evidence" not in without_findings(diagnosis)


@pytest.mark.parametrize(
    ("name", "confidence"), [("consul-leave-storm", "medium"), ("consul-leave-storm-debug", "high")]
)
def test_rebroadcast_leave_on_real_consul_names_the_member(name, confidence):
    diagnosis = diagnose(RECORDED[name])
    (finding,) = diagnosis.findings
    assert (finding.cause, finding.nodes) == ("leave-storm", ("n4",))
    assert finding.confidence == confidence
    prune, _, upgrade = finding.advice
    assert "consul force-leave -prune" in prune
    assert "Consul 1.7.5" in upgrade
    assert not any("duplicated" in note for note in diagnosis.clusters[0].logs.notes)


@pytest.mark.parametrize(
    "omitted", [r"\[INFO]", "Force leaving", "EventMemberLeave"], ids=["info", "second", "first"]
)
def test_full_intent_queue_without_a_repeated_leave_has_no_cause(omitted):
    diagnosis = diagnose(edited("consul-leave-storm", rf".*{omitted}.*\n"))
    assert not diagnosis.findings
    assert "rebroadcast" not in diagnosis.unexplained[0].check


def test_intent_queue_that_churn_has_filled_is_no_leave_storm():
    warning = "[WARN] serf: Intent queue depth (4200) exceeds limit (4096), dropping messages!"
    forced = "[INFO] agent: Force leaving node: node=n2"
    quiet = ["[INFO] agent: Synced node info"] * 50
    assert not diagnose(serf_log(*churn(500), *quiet, forced, warning)).findings
    (finding,) = diagnose(serf_log(*churn(1), *quiet, forced, warning)).findings
    assert finding.cause == "leave-storm"


@pytest.mark.parametrize(
    ("version", "is_affected"),
    [("1.7.4", True), ("1.7.5", False), ("1.8.0", True), ("1.8.1", False), ("1.13.6", False)],
)
def test_leave_storm_follows_the_version_in_the_banner(version, is_affected):
    inferred = diagnose(edited("consul-leave-storm", r"v1\.7\.3", version)).findings
    assert [finding.cause for finding in inferred] == ["leave-storm"] * is_affected
    (logged,) = diagnose(edited("consul-leave-storm-debug", r"v1\.7\.3", version)).findings
    assert logged.cause == "leave-storm"
    assert any("Upgrade" in sentence for sentence in logged.advice) == is_affected


def test_normal_copies_of_many_leaves_are_no_leave_storm():
    assert not diagnose(serf_log(*churn(30, copies=12))).findings


@pytest.mark.parametrize(
    ("queue", "contents"),
    [("Intent", "joins and leaves"), ("Event", "user events"), ("Query", "queries")],
)
def test_queue_warning_says_what_the_queue_holds(queue, contents):
    (group,) = diagnose(serf_log(f"[WARN] serf: {queue} queue depth: 200")).unexplained
    assert contents in group.meaning
    assert ("joins and leaves" in group.check) == (queue == "Intent")


def test_simulated_queue_warnings_are_understood():
    steps = "{repeat: {times: 200, every: 10ms, steps: [{event: job}]}}"
    diagnosis = diagnose(logs_of("product: serf, nodes: 1", steps, "40s"))
    (group,) = diagnosis.unexplained
    assert group.message == "Event queue depth: N"
    assert "user events wait" in group.meaning


@pytest.mark.slow
def test_simulated_queue_overflow_is_an_overload():
    steps = "{repeat: {times: 4200, every: 1ms, steps: [{event: job}]}}"
    (finding,) = diagnose(logs_of("product: serf, nodes: 1", steps, "40s")).findings
    assert finding.cause == "overload"
    assert "More user events wait than Serf keeps" in finding.summary
