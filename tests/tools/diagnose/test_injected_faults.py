"""Diagnosis with the ledger's history, on real Alertmanager 0.25, Consul 1.7.3 and Nomad 1.11.3."""

import tarfile
from datetime import datetime
from pathlib import Path

import pytest

from swimnomad.clusters.history import HISTORY_MAX, PastFault, update_history
from swimnomad.clusters.ledger import KilledNode, Ledger
from swimnomad.protocol.cluster_events import StepDone
from swimnomad.tools.diagnose.diagnosis import diagnose_logs
from swimnomad.tools.diagnose.incident import incident_of

ORIGINS = {
    "alertmanager": "2026-12-29T04:23:27.180Z",
    "consul": "2026-12-29T04:23:27.539Z",
    "nomad": "2026-12-29T08:25:14.689Z",
}
FAULTS = {
    "alertmanager": [
        ("kill", "am1", 0.0, 8.1),
        ("pause", "am2", 11.1, 19.1),
        ("partition", "am1", 19.3, 28.3),
    ],
    # node-1 leads until the partition.
    "consul": [
        ("pause", "node-2", 5.9, 13.9),
        ("partition", "node-1", 14.1, 29.1),
        ("kill", "node-1", 44.1, 52.2),
    ],
    # a and then c lead the region eu; d is the only server of us.
    "nomad": [
        ("kill", "c", 0.0, 48.2),
        ("pause", "a", 48.6, 87.9),
        ("partition", "c", 88.6, 127.5),
    ],
}


def diagnosis_of(product, faults):
    with tarfile.open(Path(__file__).with_name("drills") / f"{product}.tar.gz") as archive:
        logs = {member.name: archive.extractfile(member).read().decode() for member in archive}
    origin = datetime.fromisoformat(ORIGINS[product]).timestamp()
    history = [
        PastFault(kind, (node,) if node else (), origin + start, end and origin + end)
        for kind, node, start, end in faults
    ]
    return diagnose_logs(logs, None, history=history)


def by_cause(diagnosis):
    return {finding.cause: finding for finding in diagnosis.findings}


@pytest.mark.parametrize("product", FAULTS)
def test_findings_are_exactly_the_injected_faults(product):
    diagnosis = diagnosis_of(product, FAULTS[product])
    summaries = sorted(finding.summary.partition(" for ")[0] for finding in diagnosis.findings)
    assert summaries == sorted(
        f"Injected by swimnomad: {kind} {node}" for kind, node, _, _ in FAULTS[product]
    )
    assert by_cause(diagnosis)["pause"].end < by_cause(diagnosis)["partition"].start
    assert incident_of(diagnosis.clusters[0].logs, diagnosis.findings).scenario.steps


def test_injected_fault_on_no_member_is_listed():
    diagnosis = diagnosis_of("alertmanager", [("latency", "", 0, 1)])
    notes = diagnosis.clusters[0].logs.notes
    assert "Faults that swimnomad injected, latest first: latency." in notes


def test_alertmanager_members_have_the_names_of_their_services():
    diagnosis = diagnosis_of("alertmanager", [])
    assert set(diagnosis.clusters[0].logs.members) == {"am1", "am2"}
    assert {node for finding in diagnosis.findings for node in finding.nodes} <= {"am1", "am2"}


def test_election_is_the_cost_of_the_partition_and_not_of_the_pause():
    findings = by_cause(diagnosis_of("consul", FAULTS["consul"]))
    assert findings["partition"].impact.elections == 1
    for cause in ("pause", "crash"):
        assert not (findings[cause].impact and findings[cause].impact.outage)


def test_leader_of_another_region_does_not_hide_an_election():
    findings = by_cause(diagnosis_of("nomad", FAULTS["nomad"]))
    # a was paused at 08:26:03.3, and c won at 05.2. c stepped down at 43.8, and a won at 45.7.
    for cause in ("pause", "partition"):
        assert findings[cause].impact.summary.startswith("The cluster had no leader for about 2 s")


def test_crash_that_was_not_injected_is_still_found():
    crash = by_cause(diagnosis_of("consul", FAULTS["consul"][:2]))["crash"]
    assert crash.nodes == ("node-1",)
    assert "Injected" not in crash.summary


def test_fault_without_a_trace_is_only_noted():
    diagnosis = diagnosis_of("consul", [("pause", "node-3", -900, -890), *FAULTS["consul"]])
    assert len(diagnosis.findings) == 3
    assert "pause node-3" in diagnosis.notes[-1]


def test_active_fault_advises_heal():
    crash = by_cause(diagnosis_of("consul", [("kill", "node-1", 44.1, None)]))["crash"]
    assert "cluster heal" in crash.advice[0]


def test_ledger_keeps_undone_faults(tmp_path):
    ledger = Ledger(tmp_path, ["process"])
    with ledger.edit() as faults:
        faults.killed["a"] = KilledNode()
        faults.steps["cut"] = StepDone(0.0, "cut", "partition", "", ["b"], None)
    with ledger.edit() as faults:
        faults.killed, faults.steps, faults.paused = {}, {}, {"c"}
    assert [(fault.kind, *fault.nodes, fault.end is None) for fault in ledger.read().history] == [
        ("kill", "a", False),
        ("partition", "b", False),
        ("pause", "c", True),
    ]


@pytest.mark.parametrize(("period", "length"), [(0.2, 1), (10, HISTORY_MAX)])
def test_history_merges_rapid_repeats_and_is_bounded(period, length):
    history = []
    for turn in range(HISTORY_MAX + 1):
        update_history(history, [("pause", ("a",))], turn * period)
        update_history(history, [], turn * period + 0.1)
    assert len(history) == length
