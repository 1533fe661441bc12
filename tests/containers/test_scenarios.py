"""`swimnomad run --on compose`, on a real engine."""

import json
import os
import signal
import socket
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from swimnomad.errors import OperationError, UserCodeError
from swimnomad.scenario.backends.compose import project
from swimnomad.scenario.backends.compose.leftovers import OWNER_LABEL
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_file, run_scenario
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import LifeLine, MessageLine, SeesLine, SuspicionLine
from tests.containers.containers_support import ROOT, docker, wait_for
from tests.features.extensions.real_agents import ON_AGENTS, REAL

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]
KILL_ONE = str(ROOT / "scenarios" / "kill-one.yaml")
RUN = [sys.executable, "-m", "swimnomad", "run", KILL_ONE, "--on", "compose"]
EVERY_DEED = """\
cluster: {nodes: 4}
steps:
  - after: converged
    pause: node-1
    id: frozen
  - after: {status: {of: node-1, as: failed}}
    resume: node-1
  - after: converged
    kill: node-2
    id: crash
  - after: {status: {of: node-2, as: failed}}
    restart: {target: node-2, data: empty}
  - after: converged
    loss: {target: node-3, rate: 30%}
    id: silence
  - after: 3s
    heal: silence
  - after: converged
    latency: {target: node-3, delay: 50ms}
    id: slow
  - after: 2s
    heal: slow
  - after: converged
    leave: node-4
    id: goodbye
expect:
  - status: {of: node-4, as: left}
    within: 20s
    of: goodbye
  - status: {of: [node-1, node-2, node-3], as: alive}
"""


def swimnomad(*words: str) -> subprocess.CompletedProcess[str]:
    """Run a command and check that it succeeds."""
    command = [sys.executable, "-m", "swimnomad", *words]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done


def leftover_resources() -> list[str]:
    """Return the Docker resources that runs have left behind."""
    listings = (("ps", "--all"), ("network", "ls"), ("volume", "ls"))
    label = f"label={OWNER_LABEL}"
    found = [docker(*listing, "--quiet", "--filter", label) for listing in listings]
    return " ".join(found).split()


@pytest.fixture(autouse=True)
def _nothing_is_left() -> Iterator[None]:
    yield
    assert leftover_resources() == []


def test_partition_heals_and_report_includes_agent_logs(tmp_path: Path) -> None:
    scenario = str(ROOT / "scenarios" / "partition-heal.yaml")
    swimnomad("run", scenario, "--on", "compose", "--report", str(tmp_path))
    nodes = json.loads((tmp_path / "result.json").read_bytes())["nodes"]
    logs = sorted((tmp_path / "agents").glob("*.log"))
    assert len(logs) == nodes
    assert all("agent started" in log.read_text() for log in logs)
    lines = read_record(tmp_path / "record.jsonl").lines
    assert {line.observer for line in lines if isinstance(line, SeesLine)} == set(range(nodes))
    assert any(isinstance(line, MessageLine) and line.arrived is None for line in lines)
    journal = str(logs[0].with_suffix(".journal"))
    swimnomad("replay", journal, "--node", f"{logs[0].stem}.global")


def test_every_action_is_supported(tmp_path: Path) -> None:
    file = tmp_path / "deeds.yaml"
    file.write_text(EVERY_DEED)
    swimnomad("run", str(file), "--on", "compose", "--report", str(tmp_path / "report"))
    # Packets recorded before a restart must be kept, or they would be counted as lost.
    lines = read_record(tmp_path / "report" / "record.jsonl").lines
    killed = next(line for line in lines if isinstance(line, LifeLine) and line.life == "killed")
    sent = [line for line in lines if isinstance(line, MessageLine) and line.time < killed.time]
    assert [line for line in sent if line.source == killed.node]
    assert [line for line in sent if line.target == killed.node and line.arrived is not None]
    assert {line.subject for line in lines if isinstance(line, SuspicionLine)} >= {0, 1}


def test_agent_exit_during_startup_aborts_the_run(monkeypatch) -> None:
    monkeypatch.setattr(project, "_START", "echo no such key")
    with pytest.raises(OperationError, match=r"^node-1 stopped: no such key$"):
        run_scenario(load_text("cluster: {nodes: 1}", "compose"), options=RunOptions(on="compose"))


def test_runs_in_same_process_are_isolated() -> None:
    text = """
        cluster: {nodes: 2}
        steps: [{after: SOME TIME, join: {target: node-1, to: node-2}}]
        expect: [converged: ]
    """
    scenarios = [load_text(text.replace("SOME TIME", time), "compose") for time in ("0s", "15s")]
    with ThreadPoolExecutor(2) as pool:
        results = pool.map(
            lambda one: run_scenario(one, options=RunOptions(on="compose")), scenarios
        )
        assert [result.passed for result in results] == [True, True]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_interrupted_run_cleans_up(number: signal.Signals) -> None:
    with subprocess.Popen(RUN, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as run:
        wait_for("containers are being made", lambda: bool(leftover_resources()))
        run.send_signal(number)
        assert run.wait(60) != 0


# A run has two containers and one volume per node, plus the network.
@pytest.mark.parametrize("resources", [1, 5 * 3 + 1], ids=["starting", "started"])
def test_killed_run_is_cleaned_up(resources: int, tmp_path: Path) -> None:
    environment = {**os.environ, "TMPDIR": str(tmp_path)}
    with subprocess.Popen(RUN, stdout=subprocess.PIPE, env=environment) as run:
        wait_for("the resources", lambda: len(leftover_resources()) >= resources)
        run.kill()
        run.communicate(timeout=120)  # The cleaner has the pipe too.
    assert not list(tmp_path.glob("swimnomad-*"))


def test_next_run_removes_the_resources_of_a_dead_process() -> None:
    docker(
        "volume", "create", f"--label={OWNER_LABEL}={socket.gethostname()}/old/1/before-a-reboot"
    )
    assert "removed the Docker resources of killed run" in swimnomad(*RUN[3:]).stderr


def test_agents_run_a_policy_and_a_command_reaches_them(tmp_path: Path) -> None:
    (tmp_path / "own.py").write_text(f"from swimnomad import *\n{textwrap.dedent(REAL)}")
    (path := tmp_path / "s.yaml").write_text(f"modules: own.py\n{textwrap.dedent(ON_AGENTS)}")
    result = run_file(path, "compose", allow_commands=True)
    result.assert_passed()
    assert 0.9 < result.figures["longest"] < 2.5  # The profile's own timeout is 3 s.


@pytest.mark.parametrize("method", ["should_suspect", "on_message"])  # After and during the start.
def test_exception_in_a_policy_is_no_verdict(tmp_path: Path, method: str) -> None:
    module = f"class Bad(Policy):\n def {method}(self, *args): return 1 / 0"
    (tmp_path / "own.py").write_text(f"from swimnomad import Policy\n{module}")
    scenario = "modules: own.py\ncluster: {nodes: 3, policy: bad}\nsteps: [kill: node-3]"
    (path := tmp_path / "s.yaml").write_text(scenario)
    with pytest.raises(UserCodeError, match=r"(?s)seed 1 has no verdict.*ZeroDivisionError"):
        run_file(path, "compose", allow_commands=True)
