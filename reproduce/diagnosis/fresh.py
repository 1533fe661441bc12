"""Incidents on real programs that are not one clean fault, to see what `diagnose` gets wrong."""

from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from reproduce.diagnosis.consul import run_on_hosts
from swimnomad.tools.diagnose.descriptions import blame, without_findings
from swimnomad.tools.diagnose.diagnosis import diagnose
from swimnomad.tools.diagnose.findings import Finding

_CONSUL = "{nodes: 6, product: consul, program: consul, servers: 'node-[1-3]'}"
_NOMAD = "{nodes: 3, product: nomad, program: nomad, raft: true}"
_SERF = "{nodes: 6, product: serf, program: serf}"
_ALERTMANAGER = "{nodes: 5, product: alertmanager, program: alertmanager}"
_DSKIT = """
  nodes: 6
  product: dskit
  program:
    command: [dskit-node, '-addr={address}', '-memberlist.nodename={name}',
              '-ingester.lifecycler.ID={name}', '-memberlist.join={seed}']
    members: {url: 'http://{address}:3100/members', name: address}"""


class Trial(NamedTuple):
    """A cluster, the steps that start 20 s into its run, and the findings that would be right."""

    cluster: str
    steps: str
    seconds: int
    faults: Mapping[str, tuple[str, ...]]
    """For each node at fault, the causes that describe its fault; none if no cause does."""


_FIRST = {
    "consul-crash-and-udp": Trial(
        _CONSUL,
        "{block: {target: node-5, transport: udp}}, {after: 15s, kill: node-2}",
        75,
        {"node-5": ("udp-blocked",), "node-2": ("crash",)},
    ),
    "consul-pause-and-isolation": Trial(
        _CONSUL,
        "{pause: {target: node-1, for: 20s}}, {after: 5s, partition: {side: node-6, for: 30s}}",
        80,
        {"node-1": ("pause",), "node-6": ("partition",)},
    ),
    "consul-corruption": Trial(
        _CONSUL,
        "{corrupt: {target: node-4, rate: 40%, for: 45s}}",
        75,
        {"node-4": ("packet-loss",)},
    ),
    "consul-flood": Trial(
        _CONSUL, "{flood: {target: node-3, rate: 50, for: 20s}}", 50, {"node-3": ()}
    ),
    "serf-latency": Trial(
        _SERF, "{latency: {target: node-2, delay: 1500ms, for: 40s}}", 75, {"node-2": ()}
    ),
    "nomad-two-servers-killed": Trial(
        _NOMAD, "{kill: [node-1, node-3]}", 90, {"node-1": ("crash",), "node-3": ("crash",)}
    ),
    "nomad-tcp-blocked": Trial(
        _NOMAD,
        "{block: {target: node-2, transport: tcp, for: 50s}}",
        90,
        {"node-2": ("rpc-failure", "inbound-blocked")},
    ),
    "dskit-crash-and-loss": Trial(
        _DSKIT,
        "{loss: {target: node-2, rate: 25%, transport: both}}, {after: 30s, kill: node-5}",
        140,
        {"node-2": ("packet-loss",), "node-5": ("crash",)},
    ),
    "dskit-one-way": Trial(
        _DSKIT,
        "{partition: {side: node-4, one-way: true, for: 70s}}",
        130,
        {"node-4": ("partition",)},
    ),
    "alertmanager-pauses": Trial(
        _ALERTMANAGER,
        "{pause: {target: node-3, for: 10s, every: 25s, times: 2}}",
        75,
        {"node-3": ("pause",)},
    ),
}
_SECOND = {
    "consul-crash-and-deaf": Trial(
        _CONSUL,
        "{kill: node-4}, {after: 3s, block: {target: node-6, direction: in, for: 30s}}",
        70,
        {"node-4": ("crash",), "node-6": ("inbound-blocked",)},
    ),
    "consul-two-servers-paused": Trial(
        _CONSUL,
        "{pause: {target: [node-1, node-2], for: 25s}}",
        70,
        {"node-1": ("pause",), "node-2": ("pause",)},
    ),
    "consul-slow-server": Trial(
        _CONSUL,
        "{latency: {target: node-3, delay: 700ms, for: 35s}}",
        65,
        {"node-3": ("packet-loss",)},
    ),
    "consul-new-key": Trial(
        _CONSUL,
        "{kill: node-5}, {after: 2s, restart: {target: node-5, overrides: {encrypt: "
        "YW5vdGhlciBrZXkgMTYgQg==}}}",
        55,
        {"node-5": ("wrong-key", "crash")},
    ),
    "serf-pause-and-udp": Trial(
        _SERF,
        "{block: {target: node-2, transport: udp}},"
        " {after: 10s, pause: {target: node-5, for: 15s}}",
        60,
        {"node-2": ("udp-blocked",), "node-5": ("pause",)},
    ),
    "serf-partition-and-crash": Trial(
        _SERF,
        "{partition: {side: [node-1, node-2], for: 30s}}, {after: 5s, kill: node-6}",
        70,
        {"node-1": ("partition",), "node-2": ("partition",), "node-6": ("crash",)},
    ),
    "nomad-isolated-server": Trial(
        _NOMAD, "{partition: {side: node-1, for: 45s}}", 85, {"node-1": ("partition",)}
    ),
    "nomad-quick-restarts": Trial(
        _NOMAD,
        "{kill: {target: node-2, for: 3s}}, {after: 15s, kill: {target: node-3, for: 3s}}",
        55,
        {"node-2": ("crash",), "node-3": ("crash",)},
    ),
    "dskit-pause-and-crash": Trial(
        _DSKIT,
        "{pause: {target: node-2, for: 45s}}, {after: 10s, kill: node-6}",
        90,
        {"node-2": ("pause",), "node-6": ("crash",)},
    ),
    "alertmanager-lossy-peer": Trial(
        _ALERTMANAGER,
        "{loss: {target: node-4, rate: 40%, transport: both, for: 40s}}",
        65,
        {"node-4": ("packet-loss",)},
    ),
}
TRIALS = _FIRST | _SECOND


def grade(name: str, directory: Path) -> str:
    """Record a trial, unless its logs are in `directory`, and return a line with its result."""
    trial = TRIALS[name]
    steps = f"[{{at: 20s, {trial.steps.removeprefix('{')}]"
    scenario = f"cluster: {trial.cluster}\nsteps: {steps}\nduration: {trial.seconds}s\n"
    diagnosis = diagnose(run_on_hosts(name, scenario, directory))
    logs = [log for each in diagnosis.clusters for log in each.logs.logs]
    # Some products choose their own member names, but each log is named after its node.
    nodes = {log.name: Path(log.files[0]).stem for log in logs}

    def is_right(finding: Finding) -> bool:
        causes = [trial.faults.get(nodes.get(node, ""), ()) for node in finding.nodes]
        return bool(causes) and all(finding.cause in own for own in causes)

    right = list(filter(is_right, diagnosis.findings))
    found = {nodes[node] for finding in right for node in finding.nodes}
    if any(one.confidence == "high" and one not in right for one in diagnosis.findings):
        result = "WRONG with high confidence"
    elif not diagnosis.findings and without_findings(diagnosis).startswith("No evidence"):
        result = "WRONG all-clear"
    else:
        result = f"{len(found)} of {sum(map(bool, trial.faults.values()))} causes found"
    findings = [
        f"{blame(one.cause, [nodes.get(node, node) for node in one.nodes])} {one.confidence}"
        for one in diagnosis.findings
    ]
    return f"{name}: {result}: {', '.join(findings) or without_findings(diagnosis)}"
