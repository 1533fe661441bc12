"""Log streaming between live agents: routing, limits and slow readers."""

import base64
import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import httpx
import msgspec
import pytest
import trio
import trio.lowlevel

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.logs.log import AgentLog, Level
from swimnomad.nomad.config.blocks import Limits
from swimnomad.nomad.requests.monitor import LINES_MAX
from tests.live.live_support import until
from tests.live.logs.test_recorded_host_and_monitor import a_client, a_server, is_ready
from tests.live.rpc_clusters import server_config

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("fast_monitors")]

PATIENCE = 30.0


@asynccontextmanager
async def reading(agent: LiveAgent, query: str) -> AsyncIterator[trio.SocketStream]:
    """Open a monitor connection."""
    async with await trio.open_tcp_stream(*agent.http) as stream:
        # HTTP/1.0 has no chunked encoding, whose headers could appear in the middle of a log line.
        await stream.send_all(f"GET /v1/agent/monitor?{query} HTTP/1.0\r\nHost: x\r\n\r\n".encode())
        yield stream


async def text_until(stream: trio.SocketStream, wanted: bytes) -> re.Match[bytes]:
    """Read the response until the pattern matches, and return the match."""
    found = b""
    while not (match := re.search(wanted, found)):
        part = await stream.receive_some()
        assert part, found[-200:]
        found += part
    return match


async def name_in(reader: LiveAgent, query: str, *writers: LiveAgent) -> str:
    """Make each agent log its name, and return the name that `reader` receives."""

    async def write() -> None:
        while True:
            for agent in writers:
                agent.log.write(Level.DEBUG, "test", "I am", name=agent.config.name)
            await trio.sleep(0.05)

    with trio.fail_after(PATIENCE):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(write)
            async with reading(reader, f"plain=true&{query}") as stream:
                found = await text_until(stream, rb"\[DEBUG\] test: I am: name=(\w+)\n")
            nursery.cancel_scope.cancel()
    return found[1].decode()


async def test_trace_level_streams_the_gossip_messages_only_while_it_is_read() -> None:
    async with open_agent(a_server("s1"), AgentLog(Level.INFO)) as first:
        with trio.fail_after(PATIENCE):
            async with reading(first, "plain=true&log_level=trace") as stream:
                await until(lambda: first.log.has_trace_reader)
                async with open_agent(server_config("s2")) as second:
                    await second.facade.join([str(first.endpoint.address)])
                    await text_until(
                        stream,
                        rb"(?s)\[TRACE\] packets: \S+ > s1.global  tcp  push-pull members=1 join"
                        rb".* s1.global > s2.global  udp  ping seq=\d+\n"
                        rb".* s2.global > s1.global  udp  ack seq=\d+\n",
                    )
            await until(lambda: not first.log.has_trace_reader)


async def test_any_agent_can_monitor_any_other() -> None:
    """monitor-6, monitor-18, monitor-19, monitor-20, monitor-23, monitor-26"""
    async with open_agent(a_server("s1"), AgentLog(Level.INFO)) as first:
        assert first.endpoint is not None
        seed = str(first.endpoint.address)
        async with (
            open_agent(server_config("s2")) as second,
            open_agent(a_client("c1", first)) as c1,
        ):
            await until(lambda: is_ready(first, [first, c1]))
            assert await name_in(first, "log_level=debug&server_id=leader", first, c1) == "s1"
            assert (await second.facade.join([seed])).joined == 1
            await until(lambda: second.raft.state.node_count == 1)
            everybody = first, second, c1
            assert c1.client is not None
            node = c1.client.node.node.id
            for reader, query, name in (
                (first, "", "s1"),
                (first, "server_id=s2.global", "s2"),
                (first, f"node_id={node}", "c1"),
                (second, "server_id=s1.global", "s1"),
                (second, f"node_id={node}", "c1"),
                (c1, "", "c1"),
                (c1, "server_id=anything", "c1"),
                (c1, f"node_id={node}", "c1"),
            ):
                found = await name_in(reader, f"log_level=trace&{query}", *everybody)
                assert found == name, query


async def test_slow_reader_loses_lines_and_gets_drop_notice() -> None:
    """monitor-24"""
    async with open_agent(server_config("s1")) as agent, reading(agent, "plain=1") as stream:
        with trio.fail_after(PATIENCE):
            await until(lambda: bool(agent.log.readers))
            for _ in range(20):  # 20 MB, enough to overflow both socket buffers
                for _ in range(LINES_MAX):
                    agent.log.write(Level.WARN, "test", "x" * 2000)
                await trio.lowlevel.checkpoint()
            await text_until(stream, rb"\[WARN\] Monitor dropped \d+ logs during monitor request\n")


async def test_disconnected_reader_is_unsubscribed() -> None:
    """monitor-25"""
    async with open_agent(server_config("s1")) as agent:
        with trio.fail_after(PATIENCE):
            async with reading(agent, ""):
                await until(lambda: agent.log.readers == 1)
            await until(lambda: agent.log.readers == 0)


async def test_monitor_limit_applies_to_local_and_forwarded_readers() -> None:
    limits = Limits(monitors_max=2)
    async with (
        open_agent(server_config("s1", limits=limits)) as s1,
        open_agent(a_server("s2")) as s2,
    ):
        assert s1.endpoint is not None
        assert (await s2.facade.join([str(s1.endpoint.address)])).joined == 1
        refusal = re.escape(
            b"s1.global has too many open monitors (limits.monitors_max is 2); "
            b"close one and try again"
        )
        with trio.fail_after(PATIENCE):
            async with reading(s1, "") as own:
                await text_until(own, b"{}")
                async with reading(s2, "server_id=s1.global") as passed_on:
                    await text_until(passed_on, b"{}")
                    for agent, query in ((s1, ""), (s1, "plain=1"), (s2, "server_id=s1.global")):
                        async with reading(agent, query) as refused:
                            answer = b"HTTP/1.1 429 [^{]*" + refusal
                            await text_until(refused, answer)
                    async with reading(s2, "") as another:  # s2's own log has no readers yet
                        await text_until(another, b"{}")
                await until(lambda: s1.log.readers == 1)
                async with reading(s1, "") as next_one:
                    await text_until(next_one, b"{}")
                    url = f"{s1.http_url}/v1/swimnomad/events"
                    async with httpx.AsyncClient(trust_env=False, verify=False) as client:
                        assert (await client.get(url)).status_code == 429


async def test_client_node_has_separate_monitor_limit() -> None:
    async with open_agent(a_server("s1")) as s1:
        client = msgspec.structs.replace(a_client("c1", s1), limits=Limits(monitors_max=1))
        async with open_agent(client) as c1:
            await until(lambda: is_ready(s1, [s1, c1]))
            assert c1.client is not None
            query = f"node_id={c1.client.node.node.id}"
            with trio.fail_after(PATIENCE):
                async with reading(s1, query) as first:
                    await text_until(first, b"{}")
                    for agent in (s1, c1):
                        async with reading(agent, query) as refused:
                            await text_until(
                                refused, b"HTTP/1.1 429 [^{]*c1.global has too many open monitors"
                            )


async def test_monitor_supports_json_format() -> None:
    """monitor-5, monitor-9, monitor-10"""
    async with open_agent(server_config("s1")) as agent:
        with trio.fail_after(PATIENCE):
            async with reading(agent, "log_json=true") as stream:
                await until(lambda: agent.log.readers == 1)
                agent.log.write(Level.DEBUG, "test", "nobody asked")
                agent.log.write(Level.INFO, "test", "hello", number=7)
                found = await text_until(stream, rb'{"Data":"([^"]+)","FileEvent":"log"}')
        line = json.loads(base64.b64decode(found[1]))
    assert line.pop("@timestamp")
    assert line == {"@level": "info", "@message": "hello", "@module": "test", "number": 7}


async def test_host_request_is_forwarded_to_other_region() -> None:
    """host-10"""
    async with (
        open_agent(a_server("g1", debug=True)) as first,
        open_agent(a_server("e1", "eu", debug=True)) as other,
    ):
        assert other.endpoint is not None
        assert (await first.facade.join([str(other.endpoint.address)])).joined == 1
        url = f"{first.http_url}/v1/agent/host?region=eu&server_id=e1.eu"
        async with httpx.AsyncClient(trust_env=False, verify=False) as client:
            response = await client.get(url)
        assert (response.status_code, response.json()["AgentID"]) == (200, "e1.eu")
