"""`swimnomad measure`, which writes a network description for use in scenarios."""

import io
import json
import sys
from pathlib import Path

import pytest

from swimnomad.cli.simulate.measure import _read_agent
from swimnomad.scenario.files.network_file import read_network
from tests.cli.cli_support import CommandLine
from tests.tools.measure.test_captures import SEGMENTS
from tests.tools.measure.test_files import NODES
from tests.tools.measure.test_pings import BUSYBOX, IPUTILS


@pytest.fixture
def swimnomad(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> CommandLine:
    """Return a command runner in a directory that contains measurement files."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "ping.txt").write_text(IPUTILS)
    (tmp_path / "wide.txt").write_bytes(BUSYBOX.replace("\n", "\r\n").encode("utf-16"))
    (tmp_path / "capture.txt").write_text(SEGMENTS)
    return CommandLine(capsys, monkeypatch)


def test_output_file_can_be_used_by_a_scenario(swimnomad: CommandLine, tmp_path: Path) -> None:
    assert swimnomad("measure", "--ping", "ping.txt", "-o", "office.yaml").status == 0
    text = (tmp_path / "office.yaml").read_text()
    assert text.startswith("# Measured by swimnomad.\n#\n# 6 pings to db in 1.2 s, 3 replies.\n")
    assert read_network(tmp_path / "office.yaml").loss == pytest.approx(0.3, abs=0.2)


def test_other_encodings_and_stdin_are_accepted(
    swimnomad: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert "3 pings to 10.0.0.2" in swimnomad("measure", "--ping", "wide.txt").out
    stdin = io.TextIOWrapper(io.BytesIO(BUSYBOX.encode()))
    monkeypatch.setattr(sys, "stdin", stdin)
    assert "3 pings to 10.0.0.2" in swimnomad("measure", "--ping", "-").out


def test_json_includes_network_and_source(swimnomad: CommandLine) -> None:
    found = json.loads(swimnomad("measure", "--capture", "capture.txt", "--json").out)
    assert found["network"]["loss"] == 0.2
    assert "TCP handshakes" in found["notes"][0]


@pytest.mark.parametrize(
    ("words", "status", "complaint"),
    [
        (("--ping", "capture.txt"), 2, "capture.txt: no ping output found"),
        (("--ping", "nowhere"), 2, "nowhere: No such file"),
        (("--capture", "ping.txt"), 2, "ping.txt: missing column tcp.stream; expected a capture"),
        (("--from", "agent:port"), 2, "of a Serf agent, got 'agent:port'"),
        (("--from", "http://"), 2, "or https://HOST:PORT, got 'http://'"),
        (("--ping", "ping.txt", "--interval", "0s"), 2, "must be greater than 0s"),
        (("--ping", "ping.txt", "--consul-token", "secret\r"), 2, "must be printable ASCII"),
    ],
)
def test_invalid_input_is_reported(
    swimnomad: CommandLine, words: tuple[str, ...], status: int, complaint: str
) -> None:
    outcome = swimnomad("measure", *words)
    assert (outcome.status, outcome.out) == (status, "")
    assert complaint in outcome.err
    assert outcome.err.count("\n") == 1


@pytest.mark.live
@pytest.mark.parametrize("agent", ["http://127.0.0.1:9", "127.0.0.1:9"])
def test_unreachable_agent_is_reported(swimnomad: CommandLine, agent: str) -> None:
    outcome = swimnomad("measure", "--from", agent)
    assert outcome.status == 1
    outcome.assert_one_line("cannot query ", "127.0.0.1:9: cannot connect")


def test_unrecognized_lines_are_reported_with_result(swimnomad, tmp_path):
    (tmp_path / "noted.txt").write_text(f"\x1b[2Jfrom the office\n{IPUTILS}")
    outcome = swimnomad("measure", "--ping", "noted.txt")
    warning = "noted.txt: 1 line was not understood (line 1: '\\x1b[2Jfrom the office')"
    assert (outcome.status, outcome.err) == (0, f"swimnomad measure: warning: {warning}\n")
    assert warning in outcome.out


def test_coordinate_file_is_combined_with_ping_data(swimnomad):
    found = json.loads(
        swimnomad("measure", "--from", str(NODES), "--ping", "ping.txt", "--json").out
    )
    assert found["network"]["latency"]["a"] == 0.00101
    assert found["network"]["observed"]["for"] == 1.2


@pytest.mark.parametrize("address", ["127.0.0.1:8500", "127.0.0.1:4646"])
def test_scheme_is_optional_for_http_ports(address: str) -> None:
    assert _read_agent(address) == f"http://{address}"
