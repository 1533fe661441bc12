"""Routing requests to a client node, directly or via the server it is connected to."""

import pytest

from swimnomad.nomad.api.agents import (
    AgentHost,
    AgentMonitor,
    AgentProfile,
    ClientStats,
    ClientStatsStats,
    DiskStats,
    HostStats,
    MemoryStats,
)
from swimnomad.nomad.interfaces.remote import RemoteStreamFailed
from tests.nomad.request_support import Region, region
from tests.nomad.state.state_support import uuid
from tests.nomad.test_node_requests import Link, beat, register


def ask(number: int = 1) -> AgentProfile:
    return AgentProfile(region="global", node_id=uuid(number), kind="cmdline")


async def test_connected_node_is_called_directly() -> None:
    found = await region()
    link = Link(5.0)
    await found.agents[0].agent.ask(register(), link)
    assert (await found.ask(ask())).agent_id == "a node"
    assert link.asked == [ask()]


async def test_request_is_forwarded_to_connected_server() -> None:
    """rpc-28"""
    found = await region(3)
    await found.agents[1].agent.ask(register(), Link(5.0))
    newer = Link(9.0)
    await found.agents[2].agent.ask(beat(), newer)
    assert (await found.ask(ask())).agent_id == "a node"
    (asked,) = newer.asked
    assert isinstance(asked, AgentProfile)
    assert (asked.node_id, asked.forwarded) == (uuid(1), True)


@pytest.mark.parametrize(
    ("version", "text"),
    [
        ("", "RPC Error:: 400,Unable to determine Nomad version"),
        ("old", "RPC Error:: 400,Unable to determine Nomad version"),
        ("0.7.1", "RPC Error:: 400,Node does not support RPC; requires 0.8 or later"),
        ("1.0.4", "RPC Error:: 404,No path to node"),
        ("v1", "RPC Error:: 404,No path to node"),
    ],
)
async def test_unreachable_node_returns_error(version: str, text: str) -> None:
    """rpc-29"""
    found = await region(2)
    await found.agents[0].agent.ask(
        register(attributes={"nomad.version": version}), Link(5.0, is_callable=False)
    )
    assert await found.refusal(ask()) == text


async def test_invalid_node_ids_are_rejected() -> None:
    found = await region()
    assert await found.refusal(ask(4)) == f'RPC Error:: 404,Unknown node "{uuid(4)}"'
    assert await found.refusal(AgentProfile(region="global", node_id="x")) == (
        "RPC Error:: 500,node lookup failed: index error: UUID must be 36 characters"
    )
    assert await found.refusal(AgentHost(region="global", node_id=uuid(1))) == "Permission denied"


async def test_error_identifies_unresponsive_server() -> None:
    """rpc-29"""
    found = await region(2)
    await found.ask(register())
    found.world.kill(found.agents[1])
    assert await found.refusal(ask()) == (
        'RPC Error:: 500,failed querying server "127.0.61.2:4647": rpc error: failed to get conn: '
        "dial tcp 127.0.61.2:4647: connect: connection refused"
    )


async def test_any_server_returns_node_host_stats() -> None:
    """Errors have no status code, and the request is not forwarded to the leader."""
    found = await region(2)
    link = Link(5.0)
    await found.agents[0].agent.ask(register(), link)
    asked = ClientStatsStats(region="global", node_id=uuid(1))
    found.rafts[1].leader = None
    link.answer = ClientStats(
        HostStats(
            memory=MemoryStats(),
            cpus=(),
            disks=(),
            folder=DiskStats(),
            uptime=60,
            time_ns=1,
            cpu_ticks=0.0,
        )
    )
    assert await found.ask(asked, at=2) == link.answer
    assert link.asked[0].node_id == uuid(1)
    for number, refusal in (
        ("", "missing NodeID"),
        ("x", "node lookup failed: index error: UUID must be 36 characters"),
        (uuid(4), f'Unknown node "{uuid(4)}"'),
    ):
        asked = ClientStatsStats(region="global", node_id=number)
        assert await found.refusal(asked) == refusal
    found.agents[0].agent.forget_link(link)
    asked = ClientStatsStats(region="global", node_id=uuid(1))
    assert await found.refusal(asked) == "No path to node"
    nowhere = ClientStatsStats(region="nowhere", node_id=uuid(1))
    assert await found.refusal(nowhere) == "No path to region"


async def log_of(found: Region, number: int) -> list[bytes | None]:
    asked = AgentMonitor(region="global", node_id=uuid(number))
    async with found.agents[0].agent.monitor(asked) as pieces:
        return [piece async for piece in pieces]


async def test_connected_node_log_is_streamed() -> None:
    found = await region()
    await found.agents[0].agent.ask(register(), Link(5.0))
    assert await log_of(found, 1) == [b"a line"]


async def test_node_log_is_proxied_through_connected_server() -> None:
    found = await region(2)
    link = Link(5.0)
    await found.agents[1].agent.ask(register(), link)
    assert await log_of(found, 1) == [b"a line"]
    (asked,) = link.asked
    assert (asked.node_id, asked.forwarded) == (uuid(1), True)


async def test_monitoring_unreachable_node_returns_error() -> None:
    found = await region()
    await found.ask(register())
    with pytest.raises(RemoteStreamFailed, match="404,No path to node") as caught:
        await log_of(found, 1)
    assert caught.value.code == 500
    with pytest.raises(RemoteStreamFailed, match="404,Unknown node"):
        await log_of(found, 7)


async def test_closed_connection_is_not_reused() -> None:
    found = await region()
    link = Link(5.0)
    agent = found.agents[0].agent
    await agent.ask(register(), link)
    agent.forget_link(link)
    assert await found.refusal(ask()) == "RPC Error:: 404,No path to node"
