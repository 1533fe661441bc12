"""Incidents that resemble another cause must not get a confident misdiagnosis."""

import pytest

from reproduce.diagnosis.incidents import simulate
from reproduce.diagnosis.scoring import diagnose
from reproduce.diagnosis.varied import logs_of
from swimnomad.tools.diagnose.analysis import analyse
from swimnomad.tools.diagnose.reading.reader import read_texts
from tests.tools.diagnose.test_pasted_lines import marked, member, refuted, suspect, tcp_only

OLD, NEW = "10.1.0.9", "10.1.0.4"


def findings_of(lines):
    """Analyse `(second, writer, message)` triples as one log per writer."""
    texts = {}
    for second, writer, message in sorted(lines, key=lambda line: line[0]):
        texts.setdefault(f"{writer}.log", f"2024-03-01T09:00:00.000Z Node name: '{writer}'\n")
        texts[f"{writer}.log"] += (
            f"2024-03-01T10:{second // 60:02}:{second % 60:02}.000Z [WARN] {message}\n"
        )
    return analyse(read_texts(texts))


def conflict(mine, theirs):
    return f"memberlist: Conflicting address for db. Mine: {mine}:7946 Theirs: {theirs}:7946"


def seen_by_all(second, event, host):
    return [(second, writer, member(event, "db", host)) for writer in ("n1", "n2", "n3")]


@pytest.mark.parametrize(
    "rejections",
    [
        [(20, "n4", conflict(OLD, NEW)), (50, "n4", suspect("db"))],
        [(40, "n1", conflict(NEW, OLD))],
    ],
    ids=["with the log of the peer", "without it"],
)
def test_missed_graceful_leave_is_not_a_high_confidence_fault(rejections):
    restart = [*seen_by_all(0, "Leave", OLD), *seen_by_all(20, "Join", NEW)]
    (finding,) = findings_of([*restart, *rejections])
    assert finding.confidence == "low"
    assert f"left gracefully at {OLD} and came back at {NEW}" in finding.summary


@pytest.mark.parametrize(
    ("history", "cause"),
    [
        ([*seen_by_all(0, "Leave", OLD), *seen_by_all(9, "Join", OLD)], "name-conflict"),
        ([*seen_by_all(0, "Failed", OLD), *seen_by_all(9, "Leave", OLD)], "address-change"),
    ],
    ids=["restart at the same address", "forced leave"],
)
def test_unrelated_leaves_do_not_hide_a_conflict(history, cause):
    (finding,) = findings_of([*history, (30, "n1", conflict(OLD, NEW))])
    assert (finding.cause, finding.confidence) == (cause, "high")


def test_outage_is_not_mistaken_for_a_partition():
    (first, *_) = diagnose(simulate(200362)).findings
    assert first.confidence != "high"
    assert "cluster-wide" in {first.cause, *(other.cause for other in first.alternatives)}


@pytest.mark.parametrize(("confirmations", "confidence"), [(0, "medium"), (1, "high")])
def test_partition_with_few_failed_probes_needs_peer_confirmation(confirmations, confidence):
    pairs = [(one, other) for one in ("n1", "n2") for other in ("n3", "n4")]
    pairs += [(other, one) for one, other in pairs]
    lines = [(second, one, suspect(other)) for second, (one, other) in enumerate(pairs)]
    (finding,) = findings_of([*lines, (8, "n1", marked("n3", confirmations))])
    assert (finding.cause, finding.confidence) == ("partition", confidence)


def lossy_udp(node):
    """Return log lines for a node where a third of probes succeed only over TCP."""
    lines = []
    for number, second in enumerate([0, 4, 5, 9, 10, 16, 17, 19, 25, 28, 29, 35, 36, 40]):
        peer = f"n{number + 1}"
        lines += [(second, node, tcp_only(peer)), (second + 2, peer, tcp_only(node))]
    return lines


def test_lossy_node_with_stray_failure_is_not_diagnosed_as_blocked_group():
    (finding,) = findings_of([*lossy_udp("db"), (20, "n3", tcp_only("web"))])
    assert (finding.cause, finding.nodes) == ("packet-loss", ("db",))


def test_two_lossy_nodes_are_not_a_high_confidence_blocked_group():
    (finding,) = findings_of([*lossy_udp("db"), *lossy_udp("web")])
    assert finding.confidence == "medium"
    assert [other.cause for other in finding.alternatives] == ["udp-delayed", "packet-loss"]


ACCUSES_AND_IS_SUSPECTED = [
    *((9 * number, f"n{number}", refuted("db")) for number in range(1, 5)),
    *((8 + 4 * number, f"n{number}", suspect("db")) for number in range(1, 10)),
]


def test_intermittently_reachable_node_is_diagnosed_as_packet_loss():
    reached = [(21, "n7", tcp_only("db")), (33, "n2", tcp_only("db"))]
    (finding,) = findings_of([*ACCUSES_AND_IS_SUSPECTED, *reached])
    assert (finding.cause, finding.nodes) == ("packet-loss", ("db",))


@pytest.mark.parametrize(
    ("membership", "confidence"),
    [
        ([], "low"),
        ([*seen_by_all(46, "Failed", OLD), *seen_by_all(49, "Join", OLD)], "low"),
        ([*seen_by_all(46, "Failed", OLD), *seen_by_all(90, "Join", OLD)], "medium"),
    ],
    ids=["never marked failed", "back at once", "stays failed"],
)
def test_inbound_block_needs_the_log_of_the_node_or_a_lasting_failure(membership, confidence):
    """A node whose packets are late also accuses its peers, but it refutes their suspicions."""
    (finding,) = findings_of([*ACCUSES_AND_IS_SUSPECTED, *membership])
    assert (finding.cause, finding.confidence) == ("inbound-blocked", confidence)


@pytest.mark.parametrize(("size", "faulty"), [(3, 2), (4, 2), (5, 3), (7, 3), (12, 4)])
def test_several_lossy_nodes_are_not_a_high_confidence_cluster_wide_fault(size, faulty):
    target = [f"node-{number}" for number in range(1, faulty + 1)]
    scenario = f"""
        cluster: {{nodes: {size}, product: consul, start: converged}}
        steps: [{{at: 5s, loss: {{target: {target}, rate: 60%, for: 50s}}}}]
        duration: 70s
    """
    (finding,) = analyse(read_texts(logs_of(scenario, seed=1)))
    assert (finding.cause, finding.confidence) == ("cluster-wide", "medium")
    assert finding.summary.endswith("everywhere, or at several nodes.")
