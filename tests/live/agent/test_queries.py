"""Queries and keyring operations on live agents."""

import base64
import json
from functools import partial
from pathlib import Path

import pytest
import trio

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.logs.log import AgentLog, Level, LogLine
from swimnomad.live.storage.identity import keep_keys
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig, Ports, ServerConfig
from swimnomad.protocol.serf.events import QueryFinished
from swimnomad.protocol.serf.inputs import KeyAction, SendQuery
from tests.live.live_support import fresh_host, until

pytestmark = pytest.mark.live

LIMIT = 60.0
OLD, NEW = (base64.b64encode(bytes([byte]) * 32).decode() for byte in (1, 2))


def config(name: str, folder: Path, *join: str) -> AgentConfig:
    return AgentConfig(
        name=name,
        bind_addr=fresh_host(),
        ports=Ports(0, 0, 0),
        server=ServerConfig(enabled=True, encrypt=OLD, start_join=join),
        gossip=GossipConfig(profile="local"),
        data_dir=str(folder / name),
    )


def kept(folder: Path, name: str) -> str:
    return (folder / name / "server" / "serf.keyring").read_text()


async def all_know(*agents: LiveAgent) -> None:
    def each_knows_all() -> bool:
        return all(a.core is not None and len(a.core.serf.members) == len(agents) for a in agents)

    await until(each_knows_all)


async def test_key_rotation_persists_across_restart(tmp_path: Path) -> None:
    """keyring-11, serf-30"""
    lines: list[LogLine] = []
    log = AgentLog(Level.INFO, lines.append)
    with trio.fail_after(LIMIT):
        async with open_agent(config("s1", tmp_path), log) as one:
            assert one.endpoint is not None
            assert kept(tmp_path, "s1") == json.dumps([OLD])
            async with open_agent(config("s2", tmp_path, str(one.endpoint.address))) as two:
                await all_know(one, two)
                new = base64.b64decode(NEW)
                await one.facade.change_keys(KeyAction.INSTALL, new)
                assert kept(tmp_path, "s2") == json.dumps([OLD, NEW], indent=2)
                await two.facade.change_keys(KeyAction.USE, new)
                assert kept(tmp_path, "s1") == json.dumps([NEW, OLD], indent=2)
                await one.facade.change_keys(KeyAction.REMOVE, base64.b64decode(OLD))
            # s2's configuration still contains the old key, which has been removed from all
            # keyrings.
            async with open_agent(config("s2", tmp_path, str(one.endpoint.address))) as two:
                found = await two.facade.change_keys(KeyAction.LIST)
                assert found.keys == found.primary_keys == {NEW: 2}
    assert any("serf: Received use-key query" in line.message for line in lines)


async def test_agent_responds_to_received_query(tmp_path: Path) -> None:
    outcomes: list[QueryFinished] = []

    async def answer(agent: LiveAgent, *, task_status: trio.TaskStatus[None]) -> None:
        events = agent.facade.events()
        task_status.started()
        async for event in events:
            if event["event"] == "query":
                ltime, number = event["ltime"], event["id"]
                assert isinstance(ltime, int)
                assert isinstance(number, int)
                await agent.facade.answer_query(ltime, number, b"0.7")
                await events.aclose()
                return

    async def ask(agent: LiveAgent) -> None:
        question = partial(SendQuery, name="load", wants_acks=True, timeout=3.0)
        outcomes.append(await agent.facade.query(question))

    with trio.fail_after(LIMIT):
        async with open_agent(config("s1", tmp_path)) as one:
            assert one.endpoint is not None
            async with open_agent(config("s2", tmp_path, str(one.endpoint.address))) as two:
                await all_know(one, two)
                async with trio.open_nursery() as nursery:
                    await nursery.start(answer, two)
                    nursery.start_soon(ask, one)
    assert sorted(outcomes[0].acks) == ["s1.global", "s2.global"]
    assert outcomes[0].answers == (("s2.global", b"0.7"),)


def test_keyring_write_failure_is_reported(tmp_path: Path) -> None:
    assert "cannot write" in keep_keys(tmp_path / "missing" / "serf.keyring", [bytes(16)])
