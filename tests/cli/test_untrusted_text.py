"""Control characters in untrusted names, tags and payloads are escaped for the terminal."""

import base64
import json
import logging
import sys
from typing import Any

import click
import pytest

from swimnomad.cli.common.escaping import escape_controls
from swimnomad.cli.common.output import console
from swimnomad.cli.common.progress import progress_bar
from swimnomad.cli.operate import leave
from tests.cli.cli_support import CommandLine, Reply, fake_agent, recorded_members, reply

EVIL = "web\x1b[2J\x9b31m\x7f\u202egnp\r\a"
LOG = base64.b64encode(f"[INFO] {EVIL} é\n".encode()).decode()
NODE_ID = "b651d636-4792-1f6f-1677-a8e708a22567"
NODE = {
    "ID": NODE_ID,
    **dict.fromkeys(("Datacenter", "Name", "NodeClass", "Address", "Version", "Status"), EVIL),
    **dict.fromkeys(("SchedulingEligibility", "HTTPAddr", "StatusDescription"), EVIL),
    "Drain": False,
    "Attributes": {EVIL: EVIL},
    "Events": [{"Timestamp": EVIL, "Subsystem": EVIL, "Message": EVIL}],
}
TOKEN = {
    **dict.fromkeys(("AccessorID", "Name", "Type", "SecretID", "CreateTime"), EVIL),
    "Global": True,
    "Policies": [EVIL],
    "CreateIndex": 1,
    "ModifyIndex": 1,
}
SERVER = {
    **dict.fromkeys(("Node", "ID", "Address", "RaftProtocol"), EVIL),
    "Leader": True,
    "Voter": True,
}
QUERY = {"acks": [EVIL], "answers": [{"node": EVIL, "payload": base64.b64encode(EVIL.encode())}]}

ANSWERS: dict[tuple[str, ...], tuple[str, Any]] = {
    ("members",): (
        "GET /v1/agent/members",
        {
            "Members": [
                {**recorded_members()[0], "Name": EVIL, "Status": EVIL, "Tags": {"dc": EVIL}}
            ]
        },
    ),
    ("info",): ("GET /v1/agent/self", {"stats": {EVIL: {EVIL: EVIL}}}),
    ("servers",): ("GET /v1/agent/servers", [EVIL]),
    ("health",): ("GET /v1/agent/health", {"server": {"ok": False, "message": EVIL}}),
    ("rtt",): ("GET /v1/swimnomad/rtt", {"node": EVIL, "rtt_ms": {EVIL: 1.0}}),
    ("query", "load"): (
        "PUT /v1/swimnomad/query",
        json.loads(json.dumps(QUERY, default=bytes.decode)),
    ),
    ("event", EVIL): ("PUT /v1/swimnomad/event", {}),
    ("keyring", "list"): (
        "GET /v1/agent/keyring/list",
        {"Keys": {EVIL: 1}, "Messages": {EVIL: EVIL}, "NumNodes": 1},
    ),
    ("nodes",): ("GET /v1/nodes", [NODE]),
    ("node", NODE_ID): (f"GET /v1/node/{NODE_ID}", NODE),
    ("operator", "raft", "list-peers"): (
        "GET /v1/operator/raft/configuration",
        {"Servers": [SERVER]},
    ),
    ("acl", "token", "list"): ("GET /v1/acl/tokens", [TOKEN]),
    ("acl", "token", "self"): ("GET /v1/acl/token/self", TOKEN),
    ("acl", "policy", "list"): ("GET /v1/acl/policies", [{"Name": EVIL, "Description": EVIL}]),
}


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


def assert_harmless(text: str) -> None:
    assert all(char.isprintable() or char == "\n" for char in text), repr(text)


@pytest.mark.parametrize("words", ANSWERS, ids=" ".join)
def test_control_characters_from_peers_are_escaped(
    words: tuple[str, ...], swimnomad: CommandLine
) -> None:
    path, value = ANSWERS[words]
    swimnomad.environment.setenv("NOMAD_TOKEN", NODE_ID)
    with fake_agent({"GET /v1/nodes": reply([NODE]), path: reply(value)}) as agent:
        shown = swimnomad(*words, "--address", agent.address)
        as_json = swimnomad(*words, "--json", "--address", agent.address)
    assert "web\\x1b[2J\\x9b31m\\x7f\\u202egnp\\r\\x07" in shown.out.replace("\\u00", "\\x"), shown
    assert_harmless(shown.out + as_json.out)
    assert as_json.json() == value


def test_errors_and_logs_are_escaped(swimnomad: CommandLine) -> None:
    log = Reply(200, json.dumps({"Data": LOG}).encode())
    with fake_agent({"GET /v1/agent/monitor": log}) as agent:
        for flags in ((), ("--json",)):
            shown = swimnomad("monitor", *flags, "--address", agent.address).out
            assert_harmless(shown)
            assert "31m" in shown
            assert shown.endswith("é\n")
    with fake_agent({"GET /v1/agent/members": Reply(500, EVIL.encode())}) as agent:
        outcome = swimnomad("members", "--address", agent.address)
    outcome.assert_one_line("\\x1b[2J")
    assert_harmless(outcome.err)


def print_above_a_bar(text: str) -> None:
    with progress_bar():
        click.echo(text, err=True)


PRINTERS = {
    "echo": click.echo,
    "bytes": lambda text: click.echo(text.encode()),
    "stderr": lambda text: sys.stderr.write(text),
    "logging": lambda text: logging.lastResort.handle(logging.makeLogRecord({"msg": text})),
    "rich": lambda text: console().print(text, markup=False),
    "progress": print_above_a_bar,
}


@pytest.mark.parametrize("way", PRINTERS)
def test_a_command_need_not_escape_what_it_prints(way: str, swimnomad: CommandLine) -> None:
    command = click.Command("leave", callback=lambda: PRINTERS[way](EVIL) and None)
    swimnomad.environment.setattr(leave, "command", command)
    outcome = swimnomad("leave")
    assert "web\\x1b[2J\\u009b31m\\u007f\\u202egnp" in outcome.out + outcome.err
    assert_harmless(outcome.out + outcome.err)


def test_escaped_json_has_the_same_value() -> None:
    text = "".join(map(chr, range(0xD800))) + "\ufeff\U0001f600"
    assert json.loads(escape_controls(json.dumps(text, ensure_ascii=False))) == text


def test_tabs_and_line_endings_are_not_escaped() -> None:
    assert escape_controls("a\tb\r\nc\n\rd") == "a\tb\r\nc\n\\rd"
