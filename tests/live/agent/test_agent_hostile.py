"""Hostile input is counted, its logging is rate-limited, and the agent keeps serving others."""

import random
import socket

import pytest
import trio

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.logs.log import AgentLog, Level, LogLine
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig, Ports, ServerConfig
from tests.live.live_support import alive_members, fresh_host, until

pytestmark = pytest.mark.live

LIMIT = 60.0


def config(name: str, *join: str) -> AgentConfig:
    return AgentConfig(
        name=name,
        bind_addr=fresh_host(),
        ports=Ports(0, 0, 0),
        server=ServerConfig(enabled=True, start_join=join),
        gossip=GossipConfig(profile="local"),
    )


def gossip_address(agent: LiveAgent) -> str:
    assert agent.endpoint is not None
    return str(agent.endpoint.address)


async def flood(agent: LiveAgent, count: int) -> None:
    """Send UDP packets from one source that start like valid messages but are malformed."""
    assert agent.endpoint is not None
    rng = random.Random(5)
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.bind((agent.endpoint.address.host, 0))
        for number in range(count):
            start = bytes([rng.choice((0, 2, 3, 4, 5, 7, 8, 9, 10, 12, 99, 244))])
            sock.sendto(start + rng.randbytes(rng.randrange(200)), tuple(agent.endpoint.address))
            if number % 50 == 0:
                await trio.lowlevel.checkpoint()


async def test_malformed_datagrams_are_counted_logged_once_and_harmless() -> None:
    lines: list[LogLine] = []
    log = AgentLog(Level.WARN, lines.append)
    with trio.fail_after(LIMIT):
        async with (
            open_agent(config("s1"), log) as first,
            open_agent(config("s2", gossip_address(first))),
        ):
            assert first.endpoint is not None
            await flood(first, 3000)
            counters = first.endpoint.counters
            await until(lambda: counters.inputs_dropped > 1000)
            assert await alive_members(first.http) == 2
    dropped = [line for line in lines if "dropped input from" in line.message]
    assert 1 <= len(dropped) <= 2  # one line per source per 10 s; Serf counts as a separate source


@pytest.mark.parametrize("start", [b"", b"\x06", b"\x0a\xff\xff\xff\xff", b"\x06\x83\xa5Nodes"])
async def test_unfinished_streams_are_closed_at_stream_timeout(start: bytes) -> None:
    with trio.fail_after(LIMIT):
        async with open_agent(config("s1")) as agent:
            assert agent.endpoint is not None
            async with await trio.open_tcp_stream(*agent.endpoint.address) as peer:
                if start:
                    await peer.send_all(start)
                before = trio.current_time()
                while await peer.receive_some(1000):
                    pass
                # The `local` profile has a 1 s stream timeout.
                assert trio.current_time() - before < 3.0
            await until(lambda: agent.endpoint is not None and agent.endpoint.stream_count == 0)


async def test_endless_push_pull_is_closed_while_other_joins_succeed() -> None:
    with trio.fail_after(LIMIT):
        async with open_agent(config("s1")) as first, trio.open_nursery() as nursery:

            async def pour() -> None:
                assert first.endpoint is not None
                async with await trio.open_tcp_stream(*first.endpoint.address) as peer:
                    try:
                        await peer.send_all(b"\x0a\x01\x00\x00\x00")  # 16 MiB announced
                        while True:
                            await peer.send_all(bytes(65_536))
                    except trio.BrokenResourceError:
                        return

            for _ in range(5):
                nursery.start_soon(pour)
            async with open_agent(config("s2", gossip_address(first))):
                assert await alive_members(first.http) == 2
