"""Scenarios on the `hosts` backend, some with real Serf agents."""

import subprocess
import sys
import time
from pathlib import Path

import msgspec
import psutil
import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario

SHIPPED = sorted((Path(__file__).resolve().parents[3] / "scenarios" / "hosts").glob("*.yaml"))
MIXED = "cluster: {nodes: 4, kind: {serf: [node-3, node-4]}}\n"


def run(text: str, settle: float = 0.0) -> Result:
    scenario = msgspec.structs.replace(load_text(text, "hosts"), settle=settle)
    result = run_scenario(scenario, options=RunOptions(on="hosts"))
    assert result.passed, result.checks
    return result


@pytest.mark.live
@pytest.mark.needs("namespaces", "tun", "ip", "nft", "serf")
def test_mixed_serf_cluster_detects_failure_and_reconnects() -> None:
    result = run(
        """
        cluster: {nodes: 4, kind: {serf: node-4}}
        steps:
          - {after: converged, timeout: 60s, latency: {delay: {normal: [2ms, 1ms]}}}
          - {after: 0s, kill: node-2, id: crash}
          - {after: {status: {of: node-2, as: failed}}, partition: {side: [node-1]}, id: cut}
          - after: {status: {of: node-1, as: failed, seen-by: [node-3, node-4]}}
            heal: cut
            id: healed
        expect:
          - {detected: , within: 35s, of: crash}
          - {converged: , within: bound, of: healed}
          - {agree: }
          - {false-positives: 0, always: true}
        """,
        settle=0.1,
    )
    assert result.backend == "hosts"
    assert result.detection.count == 3
    assert result.load is not None
    assert result.load.nodes == 2, "real Serf agents do not tell what they send"


@pytest.mark.live
@pytest.mark.needs("namespaces", "ip", "nft", "serf")
def test_real_serf_agents_support_the_same_steps_and_faults() -> None:
    # With `lan`, each broadcast reaches all three peers at once. `local` sends it to only two, so a
    # node misses an event or a leave in about one run in thirty.
    run(
        """
        cluster: {nodes: 4, kind: {serf: [node-3, node-4]}, encrypt: true, profile: lan}
        steps:
          - {after: converged, timeout: 60s, event: {name: deploy, target: node-3}, id: first}
          - {after: 0s, event: {name: again, target: node-1}, id: second}
          - {after: 0s, query: {name: ready, target: node-3, relay: 1}, id: asked}
          - {after: 0s, key-rotate: node-3}
          - {after: 0s, join: {target: node-3, to: node-1}}
          - {after: 0s, pause: node-4}
          - {after: 500ms, resume: node-4}
          - {after: 0s, leave: node-4, id: farewell}
          - {after: {status: {of: node-4, as: left}}, timeout: 20s, kill: node-2}
          - {after: 0s, force-leave: {target: node-2, by: node-3}}
          - after: {status: {of: node-2, as: left}}
            timeout: 60s
            restart: node-4
            id: back
        expect:
          - {event-delivered: deploy, within: 10s, of: first}
          - {event-delivered: again, within: 10s, of: second}
          - {query-answered: ready, within: 10s, of: asked}
          - {status: {of: node-4, as: alive}, within: 30s, of: back}
        """
    )


@pytest.mark.live
@pytest.mark.needs("namespaces", "ip", "nft", "serf", "cpu groups")
@pytest.mark.long
def test_cpu_starved_agents_are_marked_failed_and_recover() -> None:
    result = run(
        """
        cluster: {nodes: 3, kind: {serf: node-3}, profile: local}
        steps:
          - after: converged
            timeout: 60s
            starve: {target: [node-2, node-3], cpu: 0.1%}
            id: short
          - {after: {status: {of: node-2, as: failed, seen-by: node-1}}, heal: short, id: fed}
        expect:
          - {converged: , within: 2m, of: fed}
        """
    )
    assert result.false_positives > 0


@pytest.mark.parametrize("path", SHIPPED, ids=lambda path: path.stem)
def test_built_in_hosts_scenario_is_valid_on_hosts(path: Path) -> None:
    assert load_scenario(path, "hosts").description


@pytest.mark.parametrize("backend", ["sim", "live", "compose"])
def test_real_serf_agents_require_the_hosts_backend(backend: str) -> None:
    with pytest.raises(ConfigError, match=f"not supported on {backend}; use --on hosts"):
        load_text(MIXED + "expect: [converged: ]", backend)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (
            "cluster: {kind: {serf: node-9}}",
            "'node-9' matches no node; expected node names or globs",
        ),
        ("cluster: {kind: {surf: node-1}}", "unknown program 'surf'"),
        ("cluster: {kind: {serf: node-1}, profile: paper}", "expected lan or wan or local"),
        ("cluster: {kind: {serf: node-1}, scale: 2}", "must be 1 with the Serf agent, got 2"),
        ("cluster: {kind: {serf: node-1}, raft: true}", "does not support raft"),
        (
            "cluster: {kind: {serf: node-1}, labels: {red: node-1}}",
            "cluster.labels: the Serf agent does not support labels",
        ),
        (
            MIXED + "steps: [{kill: node-1}, {restart: {target: node-1, label: red}}]",
            "restart.label: the Serf agent does not support labels",
        ),
        (MIXED + "duration: 5s\nexpect: [{health-score: 1}]", "does not support health-score"),
        (MIXED + "duration: 5s\nexpect: [{load: {bytes-per-second: 9}}]", "support load"),
        (
            MIXED + "steps: [{after: health-score, kill: node-1}]",
            "does not support health-score",
        ),
    ],
)
def test_step_unsupported_by_real_serf_is_rejected_at_load(text: str, message: str) -> None:
    expect = "" if "expect" in text else "\nexpect: [converged: ]"
    with pytest.raises(ConfigError) as caught:
        load_text(text + expect, "hosts")
    assert message in str(caught.value)


@pytest.mark.live
@pytest.mark.needs("namespaces", "ip", "nft")
def test_killing_the_command_stops_all_agents(tmp_path: Path) -> None:
    scenario = tmp_path / "any.yaml"
    scenario.write_text("cluster: {nodes: 2}\nduration: 1h\nexpect: [converged: ]")
    command = [sys.executable, "-m", "swimnomad", "run", str(scenario), "--on", "hosts"]
    with subprocess.Popen(command) as process:
        try:
            agents = wait_for_agents(psutil.Process(process.pid))
        finally:
            process.kill()
    _, alive = psutil.wait_procs(agents, timeout=20)
    assert not alive


def is_agent(process: psutil.Process) -> bool:
    """Return whether the process is an agent; network setup processes exit quickly."""
    try:
        return "agent" in process.cmdline()
    except psutil.NoSuchProcess:
        return False


def wait_for_agents(command: psutil.Process) -> list[psutil.Process]:
    """Wait for both agents of a run to start, and return them."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        found = [one for one in command.children(recursive=True) if is_agent(one)]
        if len(found) == 2:
            return found
        time.sleep(0.1)
    raise AssertionError("no agents within a minute")
