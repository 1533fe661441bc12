"""Fresh incidents on real Consul: three servers and three clients, each on its own host."""

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from reproduce.diagnosis.scoring import HEALTHY, Diagnosed, Incident
from swimnomad.errors import OperationError
from swimnomad.tools.diagnose.reading.reader import read_texts
from swimnomad.tools.diagnose.reproduction import reproduce

_NODE_ID = "-node-id=11111111-2222-3333-4444-555555555555"
_OTHER_KEY = "YW5vdGhlciBrZXkgMTYgQg=="


class ConsulFault(NamedTuple):
    """Scenario steps, and the finding that they should give."""

    cause: str
    nodes: tuple[str, ...]
    steps: str
    arguments: tuple[str, ...] = ()
    """Arguments of the program `odd`, which a step may start on the host of node-6."""


_LEAVE = "{leave: node-6}"
_START_ODD = "{after: 3s, restart: {target: node-6, data: empty, program: odd}}"
_REPLACE = f"{_LEAVE}, {_START_ODD}"
CONSUL_FAULTS = {
    "kill": ConsulFault("crash", ("node-4",), "{kill: node-4}"),
    "kill-restart": ConsulFault("crash", ("node-2",), "{kill: {target: node-2, for: 12s}}"),
    "pause": ConsulFault(
        "pause", ("node-3",), "{pause: {target: node-3, for: 8s, every: 20s, times: 2}}"
    ),
    "starve": ConsulFault(
        "pause", ("node-5",), "{starve: {target: node-5, delay: {uniform: [1s, 3s]}, for: 40s}}"
    ),
    "udp": ConsulFault(
        "udp-blocked", ("node-2",), "{block: {target: node-2, transport: udp, for: 30s}}"
    ),
    "inbound": ConsulFault(
        "inbound-blocked", ("node-5",), "{block: {target: node-5, direction: in, for: 30s}}"
    ),
    "loss": ConsulFault(
        "packet-loss", ("node-4",), "{loss: {target: node-4, rate: 40%, transport: both, for: 45s}}"
    ),
    "partition": ConsulFault(
        "partition", ("node-1", "node-5"), "{partition: {side: [node-1, node-5], for: 25s}}"
    ),
    "isolation": ConsulFault("partition", ("node-4",), "{partition: {side: node-4, for: 25s}}"),
    "stall": ConsulFault("cluster-wide", (), "{stall: {for: 12s}}"),
    "loss-everywhere": ConsulFault("cluster-wide", (), "{loss: {rate: 30%, for: 40s}}"),
    "same-name": ConsulFault("name-conflict", ("node-5",), _REPLACE, ("-node=node-5",)),
    "new-address": ConsulFault(
        "address-change",
        ("node-4",),
        f"{_LEAVE}, {{after: 3s, kill: node-4}}, {_START_ODD}",
        ("-node=node-4", _NODE_ID),
    ),
    "advertise": ConsulFault(
        "bad-advertise-address", ("new",), _REPLACE, ("-node=new", "-advertise=172.17.0.2")
    ),
    "key": ConsulFault("wrong-key", ("node-6",), _REPLACE, (f"-encrypt={_OTHER_KEY}",)),
    "datacenter": ConsulFault(
        "foreign-cluster", ("stranger",), _REPLACE, ("-node=stranger", "-datacenter=other")
    ),
    "graceful-restart": ConsulFault(HEALTHY, (), "{leave: node-5}, {after: 3s, restart: node-5}"),
}


def _scenario(fault: ConsulFault) -> str:
    return f"""\
cluster:
  nodes: 6
  profile: lan
  encrypt: true
  program: consul
  programs:
    server: {{product: consul, args: [-server, -bootstrap-expect=3]}}
    fixed-id: {{product: consul, args: [{_NODE_ID}]}}
    odd: {{product: consul, args: {json.dumps(fault.arguments)}}}
  kind: {{server: 'node-[1-3]', fixed-id: node-4}}
steps: [{{at: 15s, {fault.steps.removeprefix("{")}]
duration: 70s
"""


def record(name: str, directory: Path) -> Incident:
    """Inject a fault and return the logs. Logs that are already in `directory` are reused."""
    fault = CONSUL_FAULTS[name]
    return Incident(name, fault.cause, fault.nodes, run_on_hosts(name, _scenario(fault), directory))


def run_on_hosts(name: str, text: str, directory: Path) -> dict[str, str]:
    """Run a scenario, unless its report is in `directory`, and return the logs by file name.

    Raises:
        OperationError: If the scenario could not be run.
    """
    report = directory / name
    if not (report / "result.json").exists():
        scenario = directory / f"{name}.yaml"
        scenario.write_text(text, encoding="utf-8")
        command = [sys.executable, "-m", "swimnomad", "run", str(scenario), "--on", "hosts"]
        command += ["--allow-commands", "--report", str(report)]
        run = subprocess.run(command, capture_output=True, text=True, check=False)
        if run.returncode:
            raise OperationError(f"{name}: {run.stdout}{run.stderr}", may_have_happened=False)
    paths = sorted((report / "agents").glob("*.log"))
    return {path.name: path.read_text("utf-8", errors="replace") for path in paths}


def symptom_lines(incident: Incident, result: Diagnosed) -> Iterator[str]:
    """Yield the logged symptoms next to those of the scenario that `diagnose` writes."""
    if result.findings:
        for symptom in reproduce(read_texts(incident.texts), result.findings).symptoms:
            yield f"{symptom.name}: {symptom.logged} logged, {symptom.simulated_range} simulated"
