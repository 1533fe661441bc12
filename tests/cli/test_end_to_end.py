"""End-to-end tests with real processes on loopback. Every wait has a timeout."""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import psutil
import pytest

from tests.cli.cli_support import CommandLine

pytestmark = pytest.mark.live

PROGRAM = [sys.executable, "-m", "swimnomad"]
START_SECONDS = 60.0
FAIL_SECONDS = 60.0
SPREAD_SECONDS = 45.0
"""If gossip misses an agent, push/pull repairs it within 30 s (`local` profile)."""
STOP_SECONDS = 30.0


class Machine:
    """Runs the program with a temporary home directory and tracks the agents it starts."""

    def __init__(self, home: Path) -> None:
        self.home = home
        kept = {name: value for name, value in os.environ.items() if not name.startswith("NOMAD_")}
        self._environment = {
            **kept,
            "XDG_STATE_HOME": str(home / "state"),
            "TMPDIR": str(home),
            "NO_COLOR": "1",
            "TERM": "xterm",  # sudo may set "unknown", for which Rich draws no progress bar.
        }

    def server(self, name: str) -> tuple[str, ...]:
        """Return the flags for a server's name and data directory."""
        return "--node", name, "--data-dir", str(self.home / name)

    def run(self, *words: str, seconds: float = START_SECONDS) -> subprocess.CompletedProcess[str]:
        """Run a command and wait for it to exit."""
        return subprocess.run(
            [*PROGRAM, *words],
            env=self._environment,
            capture_output=True,
            text=True,
            timeout=seconds,
            check=False,
        )

    @contextmanager
    def running(
        self, *words: str, stderr: int = subprocess.STDOUT
    ) -> Iterator[subprocess.Popen[str]]:
        """Run a command in the background, and kill it when the block exits."""
        with subprocess.Popen(
            [*PROGRAM, *words],
            env=self._environment,
            stdout=subprocess.PIPE,
            stderr=stderr,
            text=True,
        ) as process:
            try:
                yield process
            finally:
                if process.poll() is None:
                    process.kill()

    def agents(self) -> list[psutil.Process]:
        """Find the agents whose data is in this home directory."""
        found = []
        for process in psutil.process_iter():
            try:
                words = process.cmdline()
            except psutil.NoSuchProcess, psutil.AccessDenied:
                continue
            if "agent" in words and any(str(self.home) in word for word in words):
                found.append(process)
        return found

    def kill_agents(self) -> None:
        """Stop the processes that a failed test left running."""
        for process in self.agents():
            process.kill()


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    machine = Machine(tmp_path)
    yield machine
    machine.kill_agents()


@pytest.fixture
def run(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    """Return an in-process runner for commands that only query agents."""
    return CommandLine(capsys, monkeypatch)


def statuses(host: str) -> dict[str, str]:
    """Return an agent's member list, keyed by name."""
    answer = httpx.get(f"http://{host}:4646/v1/agent/members", trust_env=False, timeout=10)
    assert answer.status_code == 200
    return {member["Name"]: member["Status"] for member in answer.json()["Members"]}


def peers(host: str) -> list[str]:
    """Return the Raft peers reported by the leader, or none if there is no leader."""
    answer = httpx.get(f"http://{host}:4646/v1/status/peers", trust_env=False, timeout=10)
    return answer.json() if answer.status_code == 200 else []


def wait_for_status(host: str, name: str, status: str, seconds: float) -> None:
    """Wait until an agent lists `name` with this status; fail after `seconds`."""
    what = f"{name} {status}"
    wait_until(host, lambda: statuses(host).get(name) == status, what, seconds)


def wait_until(host: str, condition: Callable[[], bool], what: str, seconds: float) -> None:
    """Wait until a condition is true for an agent; fail after `seconds`."""
    deadline = time.monotonic() + seconds
    events = f"http://{host}:4646/v1/swimnomad/events"
    with httpx.stream("GET", events, trust_env=False, timeout=10) as stream:
        # The stream sends a line at the start, for each event, and once per idle second.
        for _ in stream.iter_lines():
            if condition():
                return
            assert time.monotonic() < deadline, f"{host} did not see {what}"
    raise AssertionError(f"{host} ended its events before {what}")


def nodes(machine: Machine) -> list[dict[str, Any]]:
    """Return the output of `cluster status`."""
    status = machine.run("cluster", "status", "--json")
    assert status.returncode == 0, status.stderr
    listed: list[dict[str, Any]] = json.loads(status.stdout)["nodes"]
    return listed


def lines_until(process: subprocess.Popen[str], text: str) -> str:
    """Read the program's output until a line contains `text`; fail if the output ends first."""
    seen = ""
    assert process.stdout is not None
    for line in process.stdout:
        seen += line
        if text in line:
            return seen
    raise AssertionError(f"ended without {text!r}: {seen}")


@pytest.mark.long
@pytest.mark.real_clock
def test_cluster_survives_a_crash_and_a_force_leave(machine: Machine) -> None:
    hosts = {f"s{number}.global": f"127.0.101.{number}" for number in range(1, 6)}
    up = machine.run("cluster", "up", "-n", "5", "--base", "127.0.101.1", "--detach")
    assert up.returncode == 0, up.stderr
    for host in hosts.values():
        assert statuses(host) == dict.fromkeys(hosts, "alive")
        assert f"http://{host}:4646" in up.stdout
    servers = sorted(f"{host}:4647" for host in hosts.values())
    wait_until("127.0.101.1", lambda: sorted(peers("127.0.101.1")) == servers, "peers", 30.0)

    crashed = next(node for node in nodes(machine) if node["name"] == "s3")
    os.kill(crashed["pid"], signal.SIGKILL)
    others = [host for name, host in hosts.items() if name != "s3.global"]
    for host in others:
        wait_for_status(host, "s3.global", "failed", FAIL_SECONDS)
    states = {node["name"]: (node["state"], node["alive_seen"]) for node in nodes(machine)}
    assert states["s3"] == ("stopped", None)
    assert states["s1"] == ("running", 4)

    address = ("--address", f"http://{others[0]}:4646")
    forced = machine.run("force-leave", "s3.global", *address)
    assert (forced.returncode, forced.stdout) == (0, "s3.global was failed and is now left\n")
    for host in others:
        wait_for_status(host, "s3.global", "left", SPREAD_SECONDS)
    servers.remove("127.0.101.3:4647")
    what = "a peer fewer"
    wait_until(others[0], lambda: sorted(peers(others[0])) == servers, what, SPREAD_SECONDS)
    listed = machine.run("members", *address)
    assert [line.split()[3] for line in listed.stdout.splitlines()[1:]] == [
        *("alive", "alive", "left", "alive", "alive")
    ]

    down = machine.run("cluster", "down")
    assert (down.returncode, down.stdout) == (0, "Stopped 5 agents\n")
    assert machine.agents() == []
    again = machine.run("cluster", "down")
    assert again.returncode == 1
    assert "no cluster is up" in again.stderr


@pytest.mark.slow
def test_foreground_cluster_stops_on_sigterm(machine: Machine) -> None:
    with machine.running("cluster", "up", "-n", "2", "--base", "127.0.104.1") as process:
        lines_until(process, "Ctrl-C")
        assert len(machine.agents()) == 2
        process.send_signal(signal.SIGTERM)
        output, _ = process.communicate(timeout=STOP_SECONDS)
        assert output == "Stopped 2 agents\n"
        assert process.returncode == 0
    assert machine.agents() == []


@pytest.mark.slow
def test_agent_leaves_on_http_request(machine: Machine) -> None:
    words = ("agent", "--server", "--profile", "local")
    first = (*words, *machine.server("a1"), "--bind", "127.0.106.1")
    second = (*words, *machine.server("a2"), "--bind", "127.0.106.2", "--join", "127.0.106.1")
    with machine.running(*first) as one:
        lines_until(one, "agent started")
        with machine.running(*second) as two:
            lines_until(two, "agent started")
            assert statuses("127.0.106.1") == {"a1.global": "alive", "a2.global": "alive"}
            leave = machine.run("leave", "--address", "http://127.0.106.2:4646")
            assert leave.returncode == 0, leave.stderr
            two.communicate(timeout=STOP_SECONDS)
        wait_for_status("127.0.106.1", "a2.global", "left", SPREAD_SECONDS)


@pytest.mark.slow
def test_agent_retries_joining_until_its_peer_is_up(machine: Machine) -> None:
    """agent-14"""
    words = ("agent", "--server", "--profile", "local")
    retry = ("--retry-join", "127.0.113.2", "--retry-interval", "200ms")
    with machine.running(*words, *machine.server("a1"), "--bind", "127.0.113.1", *retry) as one:
        lines_until(one, "join failed")
        with machine.running(*words, *machine.server("a2"), "--bind", "127.0.113.2") as two:
            lines_until(two, "agent started")
            lines_until(one, "retry join completed")
            assert statuses("127.0.113.1") == {"a1.global": "alive", "a2.global": "alive"}


@pytest.mark.slow
def test_single_server_becomes_leader_and_stores_writes(machine: Machine, run: CommandLine) -> None:
    """self-17, health-1, status-1, status-2, status-6, status-11, status-13"""
    config = machine.home / "acl.hcl"
    config.write_text("acl { enabled = true }\nserver { raft_protocol = 3 }\n")
    rules = machine.home / "rules.hcl"
    rules.write_text('agent { policy = "read" }\n')
    address = ["--address", "http://127.0.115.1:4646"]

    def output_of(*words: str) -> str:
        done = run(*words, *address)
        assert done.status == 0, done.err
        return done.out

    words = ("agent", "--dev", "--node", "a1", "--bind", "127.0.115.1", "-c", str(config))
    with machine.running(*words) as process:
        lines_until(process, "agent started")
        deadline = time.monotonic() + START_SECONDS
        # Without a leader, the agent holds each request for a few seconds.
        while (first := run("acl", "bootstrap", "--json", *address)).status:
            assert time.monotonic() < deadline
        token = first.json()
        assert token["Type"] == "management"
        refused = run("operator", "raft", "list-peers", *address)
        assert (refused.status, "Permission denied" in refused.err) == (1, True)
        address += ["--token", token["SecretID"]]
        while run("operator", "autopilot", "get-config", *address).status:
            assert time.monotonic() < deadline
        peers = output_of("operator", "raft", "list-peers").splitlines()[1:]
        name, _, *rest = peers[0].split()
        assert (len(peers), name) == (1, "a1.global")
        assert rest == ["127.0.115.1:4647", "leader", "true", "3"]
        config_url = "http://127.0.115.1:4646/v1/operator/raft/configuration"
        headers = {"X-Nomad-Token": token["SecretID"]}
        raft = httpx.get(config_url, headers=headers, trust_env=False, timeout=10).json()
        assert (raft["Index"], [server["Leader"] for server in raft["Servers"]]) == (0, [True])
        for path, expected in (("leader", "127.0.115.1:4647"), ("peers", ["127.0.115.1:4647"])):
            url = f"http://127.0.115.1:4646/v1/status/{path}"
            assert httpx.get(url, trust_env=False, timeout=10).json() == expected
        stats = json.loads(output_of("info", "--json"))["stats"]
        assert (stats["nomad"]["leader"], stats["raft"]["state"]) == ("true", "Leader")
        assert stats["raft"]["last_contact"] == "0"

        assert "CleanupDeadServers = true\n" in output_of("operator", "autopilot", "get-config")
        flags = ("--min-quorum", "3", "-cleanup-dead-servers=false")
        output_of("operator", "autopilot", "set-config", *flags)
        shown = output_of("operator", "autopilot", "get-config")
        assert "CleanupDeadServers = false\n" in shown
        assert "MinQuorum = 3\n" in shown
        assert "a1.global" in output_of("operator", "autopilot", "health")
        while "ready" not in (listed := output_of("nodes")):
            assert time.monotonic() < deadline
        [node] = listed.splitlines()[1:]
        assert "Node registered" in output_of("node", node.split()[0])
        health = json.loads(output_of("health", "--json"))
        assert health == {name: {"message": "ok", "ok": True} for name in ("client", "server")}

        output_of("acl", "policy", "apply", "reader", str(rules))
        assert 'agent { policy = "read" }' in output_of("acl", "policy", "info", "reader")
        made = json.loads(output_of("acl", "token", "create", "--policy", "reader", "--json"))
        words = ("acl", "token", "self", "--json", *address[:2], "--token", made["SecretID"])
        assert run(*words).json() == made
        backup = str(machine.home / "backup.snap")
        output_of("operator", "snapshot", "save", backup)
        output_of("acl", "token", "delete", made["AccessorID"])
        assert made["AccessorID"] not in output_of("acl", "token", "list")
        output_of("operator", "snapshot", "restore", backup)
        assert made["AccessorID"] in output_of("acl", "token", "list")


@pytest.mark.real_clock
def test_demo_runs_without_leaking_processes(machine: Machine) -> None:
    begin = time.monotonic()
    demo = machine.run("demo", "--base", "127.0.109.1", seconds=90)
    assert demo.returncode == 0, demo.stdout + demo.stderr
    assert time.monotonic() - begin < 60
    events = (
        "all 5 nodes see each other as alive",
        "kill s3: ",
        "sees s3 as suspect",
        "all 4 peers see s3 as failed",
        "GET http://127.0.109.1:4646/v1/agent/members",
        '{"Name": "s3.global", "Addr": "127.0.109.3", "Status": "failed", ',
        "force s3 to leave: ",
        "all 4 peers see s3 as left",
        "restart s3: ",
        "all 3 peers see s3 as alive",
    )
    places = [demo.stdout.index(event) for event in events]
    assert places == sorted(places), demo.stdout
    times = [float(line[:6]) for line in demo.stdout.splitlines() if line[6:10] == " s  "]
    assert times == sorted(times)
    assert len(times) < 35
    assert " is the leader\n" in demo.stdout
    assert "PASS  membership converged" in demo.stdout
    assert demo.stdout.endswith("Nothing is left running.\n")
    assert machine.agents() == []


@pytest.mark.real_clock
def test_interrupted_demo_cleans_up_and_exits_with_1(machine: Machine) -> None:
    with machine.running("demo", "--base", "127.0.110.1") as process:
        lines_until(process, "sees s3 as suspect")
        assert len(machine.agents()) == 4
        process.send_signal(signal.SIGINT)
        output, _ = process.communicate(timeout=STOP_SECONDS)
        assert "Interrupted; nothing is left running." in output
        assert process.returncode == 1
    assert machine.agents() == []


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.real_clock
def test_interrupted_scenario_cleans_up_and_exits_with_1(
    machine: Machine, number: signal.Signals
) -> None:
    scenario = machine.home / "case.yaml"
    scenario.write_text("cluster: {nodes: 3}\nduration: 60s\nexpect:\n  - converged: {}\n")
    with machine.running("run", str(scenario), "--on", "live") as process:
        deadline = time.monotonic() + START_SECONDS
        while len(machine.agents()) < 3:
            assert time.monotonic() < deadline
        process.send_signal(number)
        output, _ = process.communicate(timeout=STOP_SECONDS)
        assert process.returncode == 1
        # An empty line follows the terminal's ^C.
        started, interrupted = output.strip().split("\n\n")
        assert started.startswith("Starting a new cluster on live")
        assert interrupted.startswith("swimnomad: interrupted")
        assert "\n" not in started + interrupted
    assert machine.agents() == []


@pytest.mark.slow
def test_demo_reports_an_address_in_use(machine: Machine) -> None:
    words = ("agent", "--server", *machine.server("a1"), "--bind", "127.0.112.3")
    with machine.running(*words) as process:
        lines_until(process, "agent started")
        demo = machine.run("demo", "--base", "127.0.112.1")
    assert demo.returncode == 1
    assert "127.0.112.3:4646" in demo.stderr
    assert demo.stderr.count("\n") == 1
