"""The sample requests in Nomad's agent API documentation, run verbatim.

Only the scheme, host, addresses and node names differ.
"""

import json
import re
import shlex
import subprocess
from pathlib import Path

import pytest
import trio

from tests.interop.region import Place, region

pytestmark = [pytest.mark.live, pytest.mark.needs("curl"), pytest.mark.smoke]

LINES = """
curl https://localhost:4646/v1/agent/members
curl https://localhost:4646/v1/agent/servers
curl --request POST https://localhost:4646/v1/agent/servers?address=1.2.3.4:4647&address=5.6.7.8:4647
curl https://localhost:4646/v1/agent/self
curl --request POST https://localhost:4646/v1/agent/join?address=1.2.3.4&address=5.6.7.8
curl --request POST https://localhost:4646/v1/agent/force-leave?node=client-ab2e23dc
curl https://localhost:4646/v1/agent/health
curl https://localhost:4646/v1/agent/host?node_id=4bb9aca7-d43b-43fc-d604-3a271ef0a6c0
curl https://localhost:4646/v1/agent/monitor?log_level=debug&server_id=leader
curl https://localhost:4646/v1/agent/monitor?log_level=debug&node_id=a57b2adb-1a30-2dda-8df0-25abb0881952
curl -O -J --header "X-Nomad-Token: 8176afd3-772d-0b71-8f85-7fa5d903e9d4" https://localhost:4646/v1/agent/pprof/goroutine?server_id=leader
curl -O -J --header "X-Nomad-Token: 8176afd3-772d-0b71-8f85-7fa5d903e9d4" https://localhost:4646/v1/agent/profile?seconds=5&node_id=a57b2adb-1a30-2dda-8df0-25abb0881952
curl -O -J --header "X-Nomad-Token: 8176afd3-772d-0b71-8f85-7fa5d903e9d4" https://localhost:4646/v1/agent/trace?&seconds=5&server_id=server1.global
""".strip().splitlines()

STREAM_SECONDS = 3
"""How long to read an endless log stream."""

CUT_OFF = 28
"""curl's exit status on timeout."""


def shell_words(line: str, one: Place, other: Place) -> list[str]:
    """Split a command line like a shell, and point it at these agents."""
    for found, ours in (
        ("https://localhost:4646", one.url),
        ("1.2.3.4:4647", one.rpc),
        ("5.6.7.8:4647", other.rpc),
        ("1.2.3.4", one.serf),
        ("5.6.7.8", other.serf),
        ("server1.global", other.name),
    ):
        line = line.replace(found, ours)
    line = re.sub("node_id=[0-9a-f-]{36}", f"node_id={other.node_id}", line)
    return shlex.split(line)


def run(words: list[str], folder: Path) -> tuple[int, str]:
    """Return curl's exit status and output; endless streams are cut short."""
    seconds = STREAM_SECONDS if "/monitor?" in words[-1] else 60
    command = [*words, "--silent", "--show-error", "--fail", "--max-time", str(seconds)]
    done = subprocess.run(command, capture_output=True, text=True, cwd=folder)
    assert done.returncode in (0, CUT_OFF), (words, done.stderr)
    return done.returncode, done.stdout


async def test_every_documented_request_works(tmp_path: Path) -> None:
    """pprof-21, client-12"""
    async with region() as (one, other):
        answers: list[tuple[int, str]] = []
        for line in LINES:
            words = shell_words(line, one, other)
            answers.append(await trio.to_thread.run_sync(run, words, tmp_path))
        statuses = [status for status, _ in answers]
        texts = [text for _, text in answers]

        members, servers, new_servers, self, join, force_leave, health, host = texts[:8]
        assert {one["Name"] for one in json.loads(members)["Members"]} == {one.name, other.name}
        assert set(json.loads(servers)) <= {one.rpc, other.rpc}
        assert json.loads(self)["member"]["Name"] == one.name
        assert json.loads(join) == {"error": "", "num_joined": 2}
        assert (new_servers, force_leave) == ("", "")
        assert json.loads(health)["server"] == {"ok": True, "message": "ok"}
        assert json.loads(host)["AgentID"] == other.node_id

        for status, text in answers[8:10]:
            assert status == CUT_OFF
            assert text.startswith(("{}", '{"Data"'))
        assert statuses[10:] == [0, 0, 0]
        for name in ("goroutine", "profile", "trace"):
            assert (tmp_path / name).stat().st_size > 0
