"""Secrets in logs and configuration files stay out of the terminal, pages and JSON."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from swimnomad.live.logs.log_tail import last_lines
from swimnomad.scenario.backends.agents.program_node import TAIL_WIDTH, ProgramNode
from tests.cli.cli_support import CommandLine

TOKEN = "00000000-1111-2222-3333-444444444444"
KEY = "EXAMPLEEXAMPLEEXAMPLEEXAMPLEEXAMPLEEXAMPLEA="
PASSWORD = "example-password"
MESSAGES = [
    "[INFO]  agent.server.serf.lan: serf: EventMemberJoin: n1 10.0.0.1",
    f'[ERROR] agent.http: Request error: url=/v1/kv/app?token={TOKEN} error="ACL not found"',
    f'[WARN]  agent: Failed to install key: key={KEY} error="timeout"',
    f"[ERROR] agent.server.connect: login failed: url=https://admin:{PASSWORD}@example.com:8200",
    f"[ERROR] agent: cannot log in with password={PASSWORD}",
]
LINES = [f"2026-03-01T10:00:0{second}.000Z {text}" for second, text in enumerate(MESSAGES)]


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return CommandLine(capsys, monkeypatch)


def assert_no_secret(*texts):
    for text in texts:
        assert not [secret for secret in (TOKEN[:13], KEY[:14], PASSWORD) if secret in text], text


@pytest.mark.parametrize(
    "wrap", [str, lambda line: json.dumps({"log": line})], ids=["text", "json"]
)
def test_diagnose_masks_terminal_page_and_json(swimnomad, wrap):
    Path("n1.log").write_text("\n".join(map(wrap, LINES)), encoding="utf-8")
    outcome = swimnomad("diagnose", "n1.log", "--report", "out", "--json", "found.json")
    assert outcome.status == 0, outcome
    files = [
        path.read_text(encoding="utf-8") for path in (*Path("out").iterdir(), Path("found.json"))
    ]
    assert_no_secret(outcome.out, outcome.err, *files)
    for text in (outcome.out, *files):
        assert "Failed to install key" in text
        assert "redacted" in text


def test_log_tail_is_masked(tmp_path):
    (tmp_path / "log").write_text("\n".join(LINES), encoding="utf-8")
    lines = last_lines(tmp_path / "log", len(LINES))
    assert lines[0] == LINES[0]
    assert_no_secret(*lines)


def test_program_error_masks_log_before_truncating_it():
    lines = [*LINES, "x" * (TAIL_WIDTH - 20) + f" {KEY}"]
    program = SimpleNamespace(title="Consul")
    node = SimpleNamespace(name="n1", program=program, _last_lines=lambda: lines)
    text = str(ProgramNode.error(node, "exited"))
    assert "EventMemberJoin: n1" in text
    assert_no_secret(text)
