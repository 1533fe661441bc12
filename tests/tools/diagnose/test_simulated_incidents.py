"""Diagnosis rules applied to simulator logs."""

import subprocess
import sys
from pathlib import Path

import pytest

from reproduce.diagnosis.incidents import FAULTS, simulate
from reproduce.diagnosis.scoring import HEALTHY, diagnose
from swimnomad.tools.diagnose.analysis import analyse
from swimnomad.tools.diagnose.incident import incident_of
from swimnomad.tools.diagnose.reading.reader import read_texts
from swimnomad.tools.diagnose.rules import RULES
from tests.tools.diagnose.simulated import logs_of


def findings_of(steps, nodes=7, duration="70s", cluster="profile: lan, compat: upstream"):
    return analyse(read_texts(logs_of(f"nodes: {nodes}, {cluster}", steps, duration)))


def blamed(findings):
    return sorted((one.cause, *(n.removesuffix(".global") for n in one.nodes)) for one in findings)


def test_every_simulated_fault_has_a_rule():
    assert set(FAULTS) <= {*RULES, HEALTHY}


@pytest.mark.slow
def test_random_incident_sample_meets_the_targets():
    results = [diagnose(simulate(seed, size_max=12)) for seed in range(1000, 1000 + len(FAULTS))]
    warned = [result for result in results if result.has_warning and result.cause != HEALTHY]
    assert len(warned) > 0.75 * len(results)
    assert sum(result.is_top_right for result in warned) >= 0.9 * len(warned)
    assert [str(one) for one in results if not all(map(one.is_right, one.confident))] == []


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        (
            "{at: 10s, block: {target: node-2, transport: udp}}, {at: 40s, kill: node-5}",
            [("crash", "node-5"), ("udp-blocked", "node-2")],
        ),
        (
            "{at: 10s, kill: [node-2, node-3]}, {at: 12s, pause: {target: node-4, for: 15s}}",
            [("crash", "node-2"), ("crash", "node-3"), ("pause", "node-4")],
        ),
        (
            "{at: 10s, pause: {target: node-4, for: 10s}}, {at: 50s, kill: node-4}",
            [("crash", "node-4"), ("pause", "node-4")],
        ),
        (
            "{at: 10s, block: {target: node-2, direction: in, for: 45s}}, {at: 30s, kill: node-5}",
            [("crash", "node-5"), ("inbound-blocked", "node-2")],
        ),
        (
            "{at: 10s, pause: {target: node-1, for: 20s}},"
            " {at: 15s, partition: {side: node-6, for: 30s}}",
            [("partition", "node-6"), ("pause", "node-1")],
        ),
        (
            "{at: 10s, kill: node-1}, {at: 12s, partition: {side: node-6, for: 30s}}",
            [("crash", "node-1"), ("partition", "node-6")],
        ),
        (
            "{at: 10s, latency: {target: node-2, delay: 1500ms, for: 40s}}",
            [("packet-loss", "node-2")],
        ),
        (
            "{at: 10s, partition: {side: [node-1, node-2], for: 30s}}, {at: 15s, kill: node-6}",
            [("crash", "node-6"), ("partition", "node-1", "node-2")],
        ),
        (
            "{at: 10s, partition: {side: node-3, one-way: true, for: 40s}}",
            [("partition", "node-3")],
        ),
    ],
)
def test_each_incident_gets_one_finding(steps, expected):
    assert blamed(findings_of(steps)) == expected


@pytest.mark.parametrize(
    ("scope", "groups"),
    [
        ("target: [node-2, node-6], ", [("node-2",), ("node-6",)]),
        ("target: 'node-[1-3]', peers: 'node-[4-7]', ", [("node-1", "node-2", "node-3")]),
        ("", [()]),
    ],
)
def test_udp_block_is_attributed_to_nodes_a_group_or_the_cluster(scope, groups):
    findings = findings_of(f"{{at: 10s, block: {{{scope}transport: udp}}}}", duration="30s")
    assert blamed(findings) == [("udp-blocked", *nodes) for nodes in groups]


def test_crash_after_a_stall_is_a_separate_finding():
    findings = findings_of("{at: 10s, stall: {for: 12s}}, {at: 90s, kill: node-5}", duration="2m")
    assert blamed(findings) == [("cluster-wide",), ("crash", "node-5")]


def test_tcp_block_is_reported_as_inbound_blocked():
    findings = findings_of("{at: 10s, block: {target: node-2, transport: tcp}}", duration="2m")
    assert blamed(findings) == [("inbound-blocked", "node-2")]


def test_crash_loop_is_one_finding():
    steps = "{at: 10s, kill: {target: node-3, for: 8s, every: 30s, times: 3}}"
    assert blamed(findings_of(steps, duration="90s")) == [("crash", "node-3")]


def test_a_rolling_restart_is_not_a_fault():
    steps = "[{leave: each}, {after: 2s, restart: {target: each, address: new}}]"
    assert findings_of(f"{{at: 10s, rolling: {{wait: converged, steps: {steps}}}}}", 4) == []


def test_partition_finding_reports_both_sides_and_duration():
    steps = "{at: 10s, partition: {side: [node-1, node-2], for: 20s}}, {at: 100s, kill: node-5}"
    findings = findings_of(steps, duration="2m")
    assert blamed(findings) == [("crash", "node-5"), ("partition", "node-1", "node-2")]
    (finding,) = (one for one in findings if one.cause == "partition")
    assert [len(side) for side in finding.fault.sides] == [2, 5]
    ((start, end),) = finding.fault.intervals
    assert end - start == pytest.approx(20, abs=3)


def test_block_is_not_mistaken_for_loss_with_a_longer_probe_interval():
    cluster = "product: consul, overrides: {probe_interval: 3s}"
    findings = findings_of("{at: 10s, block: {target: node-2, transport: udp}}", cluster=cluster)
    assert blamed(findings) == [("udp-blocked", "node-2")]


@pytest.mark.parametrize(("product", "port"), [("consul", 8301), ("nomad", 4648), ("serf", 7946)])
def test_advice_matches_the_simulated_product(product, port):
    steps = "{at: 10s, block: {target: node-2, direction: in}}"
    (first, *_) = findings_of(steps, nodes=4, duration="40s", cluster=f"product: {product}")
    assert str(port) in first.advice[0]


def test_faults_are_found_without_tcp_pings():
    steps = (
        "{at: 30s, pause: {target: node-4, for: 40s, every: 3m, times: 2}}, {at: 8m, kill: node-2}"
    )
    findings = findings_of(steps, nodes=5, duration="10m", cluster="product: loki")
    assert blamed(findings) == [("crash", "node-2"), ("pause", "node-4")]


def test_address_change_of_dskit_is_reproduced_with_fixed_names():
    cluster = "nodes: 4, product: loki, ring: 0, overrides: {randomize_node_name: false}"
    steps = "{at: 10s, kill: node-2}, {after: 2s, restart: {target: node-2, address: new}}"
    logs = read_texts(logs_of(cluster, steps, "100s"))
    incident = incident_of(logs, analyse(logs))
    assert [finding.cause for finding in incident.findings] == ["address-change"]
    assert incident.scenario.cluster.overrides == {"randomize_node_name": False}


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.parametrize("command", ["simulated", "calibration"])
def test_measurement_runs_in_several_processes(command):
    words = [sys.executable, "-m", "reproduce.diagnosis", command, "--incidents=3", "--jobs=2"]
    done = subprocess.run(words, cwd=Path(__file__).parents[3], capture_output=True, text=True)
    assert "Traceback" not in done.stderr
    assert "high" in done.stdout
