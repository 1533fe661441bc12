"""Short pasted logs: each yields a cause or an explanation of its lines."""

import os
import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest

from swimnomad.tools.diagnose.descriptions import without_findings
from swimnomad.tools.diagnose.diagnosis import diagnose

DIRECTORY = Path(__file__).with_name("excerpts")
WRITER = "writer"
FINDINGS = {
    "invented-clock-skew.log": ("cluster-wide", [], "for at least 4 h"),
    "join-http-port.log": ("join-failed", [], "10.0.0.2:8080 is for HTTP"),
    "left-but-told-to-leave.log": ("address-change", ["n2"], "its peers still listed it"),
    "loki-join-dns.log": ("join-failed", [], "publishNotReadyAddresses"),
    "no-private-ip.log": ("local-network-error", [WRITER], "no address to announce"),
    "own-kernel-stall.log": ("pause", ["n1"], "its kernel reported a stall"),
    "raft-leader-loss.log": ("leader-loss", ["s1"], "followers fell silent at once"),
    "raft-old-addresses.log": ("no-quorum", [], "peers.json"),
    "receives-nothing-but-refutes.log": ("pause", [WRITER], "these lines do not show whether"),
    "refute-read-as-pause.log": ("bad-advertise-address", [WRITER], "UDP is blocked or"),
    "ring-entry-blocks-start.log": ("stale-ring-entry", ["ingester-old"], "/ring"),
    "scraper-read-as-wrong-key.log": ("stray-client", ["10.0.0.50"], "harmless"),
    "server-advertises-pod-ip.log": ("bad-advertise-address", ["server-0"], "through 192.0.2.5"),
    "alertmanager-peer-name": ("name-conflict", ["am"], "--cluster.peer-name"),
    "disk-full": ("resource-exhausted", ["node-3"], "Free space"),
    "dskit-dns": ("join-failed", [], "loki-memberlist could not be resolved"),
    "dskit-overload": ("overload", ["ingester-0"], "faster than"),
    "dskit-tls": ("tls-mismatch", ["10.0.0.3"], "One side uses TLS"),
    "duplicate-node-id": ("name-conflict", ["web-2"], "`node-id`"),
    "cidr": ("foreign-cluster", ["n9"], "CIDRsAllowed"),
    "queue-full": ("overload", ["n1"], "drops messages"),
    "sendto-invalid-argument": ("local-network-error", ["n1"], "own kernel refused"),
    "sendto-not-permitted": ("local-network-error", ["n1"], "own kernel refused"),
    "state-too-large": ("overload", ["n1"], "The connection works"),
    "wrong-segment": ("foreign-cluster", ["n9"], "segment"),
    "rejoin-age.log": ("rejoin-age", ["s1"], "remove only `server_metadata.json`"),
    "nomad-advice": ("address-change", ["s3.global"], "force-leave -prune"),
    "nomad-heartbeats": ("leader-loss", [], "lost 4 times"),
}


@pytest.mark.parametrize("name", FINDINGS)
def test_excerpt_has_exactly_the_expected_finding(name):
    cause, nodes, phrase = FINDINGS[name]
    (finding,) = diagnose(DIRECTORY / name).findings
    assert finding.cause == cause
    assert list(finding.nodes) == [node.replace(WRITER, Path(name).stem) for node in nodes]
    assert phrase in " ".join([finding.summary, *finding.advice])


@pytest.mark.parametrize("day", [7, 8, 9, 10, 11])
def test_log_without_a_year_is_not_split_when_copied_on_its_anniversary(tmp_path, day):
    copy = shutil.copy(DIRECTORY / "invented-clock-skew.log", tmp_path)
    copied_at = datetime(2027, 1, day, 13, tzinfo=UTC).timestamp()
    os.utime(copy, (copied_at, copied_at))
    (finding,) = diagnose(Path(copy)).findings
    assert "for at least 4 h" in finding.summary


@pytest.mark.parametrize("subject", ["number of nodes in header", "user state length"])
def test_size_limits_of_newer_memberlist_are_an_overload(tmp_path, subject):
    (old,) = (DIRECTORY / "state-too-large").iterdir()
    error = "remote node state is larger than limit (21000000)"
    text = old.read_text().replace(error, f"{subject} (21000000) exceeds limit")
    (tmp_path / old.name).write_text(text)
    (finding,) = diagnose(tmp_path).findings
    assert (finding.cause, finding.nodes) == ("overload", ("n1",))


@pytest.mark.parametrize("name", ["receives-nothing-but-refutes.log", "refute-read-as-pause.log"])
def test_ambiguous_lines_have_low_confidence(name):
    (finding,) = diagnose(DIRECTORY / name).findings
    assert finding.confidence == "low"
    assert finding.alternatives


@pytest.mark.parametrize("name", ["restart-0.33", "restart-0.34", "scale-down-0.33"])
def test_graceful_alertmanager_shutdown_is_not_a_fault(name):
    diagnosis = diagnose(DIRECTORY / f"alertmanager-{name}")
    assert not diagnosis.findings
    assert without_findings(diagnosis).startswith("No evidence of a fault")


@pytest.mark.parametrize(
    ("name", "count", "meaning"),
    [
        ("grafana-unknown-state-key.log", 1, "key"),
        ("intent-queue.log", 2, "joins and leaves"),
        ("dskit-loki-caller", 4, "time"),
        ("dskit-mimir-caller", 4, "time"),
        ("nomad-heartbeats", 4, "heartbeat"),
    ],
)
def test_other_warnings_are_counted_and_explained(name, count, meaning):
    diagnosis = diagnose(DIRECTORY / name)
    (group,) = diagnosis.unexplained
    assert (group.count, group.is_harmless) == (count, False)
    assert meaning in group.meaning
    assert "No evidence" not in without_findings(diagnosis)


def test_remote_datacenter_wan_failure_is_a_separate_finding():
    findings = diagnose(DIRECTORY / "wan-finding-dropped").findings
    assert [(one.nodes, one.pool) for one in findings] == [(("web7",), "lan"), (("far1",), "wan")]


def test_failure_without_crash_evidence_has_low_confidence():
    (finding, _) = diagnose(DIRECTORY / "wan-finding-dropped").findings
    assert finding.confidence == "low"
    assert "no line shows which" in finding.summary


def test_peers_are_not_blamed_if_only_one_node_marks_them_failed():
    *lines, _kernel = (DIRECTORY / "own-kernel-stall.log").read_text().splitlines()
    findings = diagnose({"input": "\n".join(lines)}).findings
    assert not any(one.cause == "crash" for one in findings)


def test_old_consul_log_format_is_recognised():
    diagnosis = diagnose(DIRECTORY / "scraper-read-as-wrong-key.log")
    assert diagnosis.clusters[0].logs.product == "consul"


@pytest.mark.parametrize(
    ("name", "command"),
    [
        ("wan-finding-dropped", "swimnomad probe ADDRESS --product consul"),
        ("refute-read-as-pause.log", "swimnomad probe ADDRESS --product alertmanager"),
        ("dskit-dns", "swimnomad probe --config FILE"),
    ],
)
def test_probe_is_suggested_for_ambiguous_findings(name, command):
    finding = diagnose(DIRECTORY / name).findings[0]
    assert f"`{command}`" in " ".join([finding.decide, *finding.advice])


def test_probe_is_not_suggested_for_raft():
    (finding,) = diagnose(DIRECTORY / "raft-old-addresses.log").findings
    assert "probe" not in " ".join([finding.decide, *finding.advice])
