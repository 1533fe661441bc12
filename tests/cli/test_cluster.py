"""`swimnomad cluster` without real agents; see also test_cluster_processes.py."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from swimnomad.cli.agents.cluster import NODES_MAX
from swimnomad.live.cluster import spec as cluster
from tests.cli.cli_support import CommandLine


@pytest.fixture
def swimnomad(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> CommandLine:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    return CommandLine(capsys, monkeypatch)


@pytest.mark.parametrize(
    ("words", "named"),
    [
        (["grow"], ["'grow'", "kill", "logs", "restart", "up"]),
        (["start", "s1"], ["'start'", "did you mean 'restart'"]),
        (["up", "--clients", "-1"], ["--clients", "-1"]),
        (["up", "--speed", "2"], ["--speed requires --on sim"]),
        (["up", "--on", "sim", "--speed", "0"], ["between 0.01 and 1000"]),
        (["up", "--on", "sim", "--speed", "nan"], ["between 0.01 and 1000"]),
        (["up", "--on", "sim", "--serf-rpc"], ["--serf-rpc requires --on live"]),
        (["up", "--on", "sim", "--clients", "9999"], ["at most 10000, got 10004"]),
        (
            ["up", "-n", "200", "--clients", "51"],
            ["--nodes and --clients", "250", "--on sim", "251"],
        ),
        (["up", "-n", "65", "--clients", "1"], ["--clients needs a leader", "at most 64", "65"]),
        (["up", "-n", "x"], ["--nodes", "'x'"]),
        (["up", "--base", "nowhere"], ["base address", "'nowhere'"]),
        (["up", "--nope"], ["--nope", "--detach", "--base"]),
        (["up", "--raft-protocol", "4"], ["--raft-protocol", "4"]),
        (["up", "extra"], ["extra"]),
        (["up", "--base", "224.0.0.1"], ["224.0.0.1 is a multicast or broadcast address"]),
        (["up", "--base", "127.255.255.255"], ["is a multicast or broadcast address"]),
        (["down", "extra"], ["extra"]),
        (["restart"], ["NAME... is missing"]),
        (["kill"], ["NAME... is missing"]),
        (["logs", "-n", "-1"], ["--lines", "-1"]),
    ],
)
def test_usage_error_is_one_line(
    swimnomad: CommandLine, words: list[str], named: list[str]
) -> None:
    swimnomad("cluster", *words).assert_usage_error(*named)


@pytest.mark.parametrize("words", ["status", "down", "restart s1", "kill s1", "logs s1"])
def test_status_and_down_report_no_running_cluster(swimnomad: CommandLine, words: str) -> None:
    outcome = swimnomad("cluster", *words.split())
    assert (outcome.status, outcome.out) == (1, "")
    outcome.assert_one_line("no cluster is up: start one with `swimnomad cluster up --detach`\n")


WATCHED = """
import json, sys
import trio  # which looks for a library by a program
events = []
sys.addaudithook(lambda event, _: events.append(event))
from swimnomad.cli import main
status = [main(words) for words in json.loads(sys.argv[1])]
print(json.dumps([status, sorted({one for one in events if one.startswith(("socket", "subpr"))})]))
"""
"""Runs command lines and prints their socket and process activity."""


def test_non_local_address_is_rejected_without_network_traffic(tmp_path: Path) -> None:
    base = ["--base", "192.0.2.7"]  # reserved for documentation
    lines = json.dumps([["cluster", "up", *base], ["demo", *base]])
    done = subprocess.run(
        [sys.executable, "-c", WATCHED, lines],
        env={"XDG_STATE_HOME": str(tmp_path), "PATH": ""},
        capture_output=True,
        text=True,
        timeout=60,
        check=True,
    )
    status, events = json.loads(done.stdout.splitlines()[-1])
    assert status == [2, 2]
    assert done.stderr.count("192.0.2.7 is not an address of this machine") == 2
    assert done.stderr.count("\n") == 2
    assert "socket.bind" in events
    assert set(events) <= {"socket.__new__", "socket.bind"}
    assert list(tmp_path.iterdir()) == []


def test_corrupt_state_file_is_reported(swimnomad: CommandLine, tmp_path: Path) -> None:
    state = tmp_path / "swimnomad" / "cluster" / "cluster.json"
    state.parent.mkdir(parents=True)
    state.write_text("{")
    swimnomad("cluster", "status").assert_usage_error(str(state))


def test_unwritable_home_directory_is_reported(
    swimnomad: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", "/proc/nowhere")
    outcome = swimnomad("cluster", "up", "-n", "1", "--base", "127.0.77.9")
    assert (outcome.status, outcome.out) == (1, "")
    outcome.assert_refusal("cannot write to the cluster state directory /proc/nowhere/swimnomad")


def test_help_shows_actual_node_limit() -> None:
    assert NODES_MAX == {"live": cluster.NODES_MAX, "sim": cluster.SIMULATED_NODES_MAX}
