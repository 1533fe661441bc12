"""`swimnomad record`: its output, and errors for unreachable agents."""

import base64
import json
import signal
from pathlib import Path

import pytest

from swimnomad.cli.common.output import echo_line
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import HealthLine, LeadsLine, MeetsLine, RefutesLine, SeesLine
from tests.cli.cli_support import CommandLine, Reply, fake_agent, reply

TAGS = {"role": "nomad", "region": "global", "port": "4647"}
ANSWERS = {
    "GET /v1/swimnomad/rights": reply({"rights": []}),
    "GET /v1/agent/health": reply({"client": {"ok": False}}),
    "GET /v1/swimnomad/events": Reply(200, b"\n", "application/x-ndjson"),
    "GET /v1/swimnomad/gossip": reply(
        {
            "Name": "s1.global",
            "Nodes": [
                {"Name": "s1.global", "State": "alive", "Incarnation": 1},
                {"Name": "s2.global", "State": "suspect", "Incarnation": 4},
                {"Name": "s3.global", "State": "alive", "Incarnation": 1},
            ],
            "Counters": {},
            "HealthScore": 2,
        }
    ),
    "GET /v1/agent/members": reply(
        {
            "Members": [
                {"Name": f"s{number}.global", "Status": "alive", "Addr": f"192.0.2.{number}"}
                | {"Tags": TAGS}
                for number in (1, 2, 3)
            ]
        }
    ),
    "GET /v1/agent/self": reply(
        {
            "stats": {"raft": {"term": "7"}, "nomad": {"leader_addr": "192.0.2.3:4647"}},
            "member": {"Name": "s1.global", "Status": "alive"},
        }
    ),
}


@pytest.fixture
def _stops_when_followed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Simulate Ctrl-C as soon as the command reports that it is recording an agent."""

    def echo_and_interrupt(text: str, *, err: bool = False) -> None:
        echo_line(text, err=err)
        if text.startswith("following "):
            signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr("swimnomad.cli.simulate.record.echo_line", echo_and_interrupt)


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


@pytest.mark.usefixtures("_stops_when_followed")
def test_record_writes_file_and_suggests_next_command(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    path = tmp_path / "record.jsonl"
    with fake_agent(ANSWERS) as agent:
        words = "record", "--address", agent.address, "--alone", "-o", str(path)
        outcome = swimnomad(*words, "--token", "secret")
        identification, *others = (one.headers.get("X-Nomad-Token") for one in agent.requests)
        assert (identification, set(others)) == (None, {"secret"})
    assert outcome.status == 0
    assert outcome.err == "following s1.global\n"
    recorded, advice = outcome.out.splitlines()
    assert recorded.startswith("recorded 1 agent for ")
    assert advice == f"to view it: swimnomad report {path} --open"
    record = read_record(path)
    assert (record.header.nodes, record.header.backend) == (3, "agents")
    assert record.ending is not None
    assert record.names == {0: "s1.global", 1: "s2.global", 2: "s3.global"}
    told = {type(line): line for line in record.lines}
    at = told[MeetsLine].time
    assert told[MeetsLine] == MeetsLine(at, 0, (2,))
    assert told[SeesLine] == SeesLine(at, 0, 1, "suspect", 4)
    assert told[HealthLine] == HealthLine(at, 0, 2)
    assert told[LeadsLine] == LeadsLine(at, 2, 7, "global")


@pytest.mark.usefixtures("_stops_when_followed")
def test_real_nomad_server_is_recorded_from_its_log(swimnomad: CommandLine, tmp_path: Path) -> None:
    path = tmp_path / "record.jsonl"
    lines = (
        b"2026-12-22T10:00:00.000Z [INFO]  nomad: memberlist: Suspect s2.global has failed, no acks"
        b" received\n2026-12-22T10:00:00.100Z [WARN]  nomad: memberlist: Refuting a suspect message"
        b" (from: s3.global)\n"
    )
    frame = json.dumps({"Data": base64.b64encode(lines).decode(), "FileEvent": "log"}).encode()
    log = Reply(200, b"{}" + frame, "application/json")
    answers = {key: value for key, value in ANSWERS.items() if "/swimnomad/" not in key}
    with fake_agent({**answers, "GET /v1/agent/monitor": log}) as agent:
        words = "record", "--address", agent.address, "--alone", "-o", str(path)
        outcome = swimnomad(*words)
    assert (outcome.status, outcome.err) == (0, "following s1.global\n")
    told = read_record(path).lines
    assert [
        (line.observer, line.subject, line.seen) for line in told if isinstance(line, SeesLine)
    ] == [(0, 1, "suspect")]
    (refuted,) = (line for line in told if isinstance(line, RefutesLine))
    assert (refuted.node, refuted.claim, refuted.accuser) == (0, "suspect", 2)


def test_non_agent_is_rejected_before_writing(swimnomad: CommandLine, tmp_path: Path) -> None:
    path = tmp_path / "record.jsonl"
    with fake_agent({}) as agent:
        outcome = swimnomad("record", "--address", agent.address, "-o", str(path))
    assert outcome.status == 1
    outcome.assert_one_line(agent.address, "404")
    assert not path.exists()


def test_unwritable_file_is_reported(swimnomad: CommandLine, tmp_path: Path) -> None:
    path = tmp_path / "nowhere" / "record.jsonl"
    with fake_agent(ANSWERS) as agent:
        outcome = swimnomad("record", "--address", agent.address, "-o", str(path))
    outcome.assert_usage_error(str(path), "does not exist")
    assert not agent.requests


@pytest.mark.parametrize(
    ("words", "named"),
    [
        (("--for", "soon"), "'soon' is not a duration"),
        (("--for", "0s"), "must be greater than 0s"),
        (("--serf", "http://10.0.0.5"), "expected the HOST or HOST:PORT"),
        (("--serf", "10.0.0.5:x"), "expected the HOST or HOST:PORT"),
    ],
)
def test_invalid_options_are_rejected(
    swimnomad: CommandLine, words: tuple[str, ...], named: str
) -> None:
    swimnomad("record", *words).assert_usage_error(named)
