"""Joining by a DNS name that resolves to several servers, as in Kubernetes or Consul."""

import socket
from collections.abc import Sequence
from typing import Any

import pytest
import trio

from swimnomad.live.agent.agent import open_agent
from swimnomad.live.agent.retry_join import ALONE, retry_join
from swimnomad.live.logs.log import AgentLog, Level
from swimnomad.nomad.config.blocks import Ports, ServerConfig, ServerJoin
from swimnomad.nomad.gossip.joining import JoinReport
from tests.live.agent.test_agent import LIMIT, alive, config
from tests.live.live_support import until

pytestmark = pytest.mark.live


class Names(trio.abc.HostnameResolver):
    """A fake resolver for one name with changing addresses; other names resolve normally."""

    def __init__(self, hosts: Sequence[str] = ()) -> None:
        self.hosts = hosts
        self.asked = 0

    async def getaddrinfo(
        self,
        host: bytes | None,
        port: bytes | str | int | None,
        family: int = 0,
        type: int = 0,  # noqa: A002 - as the system's
        proto: int = 0,
        flags: int = 0,
    ) -> Any:
        await trio.lowlevel.checkpoint()
        self.asked += 1
        assert host == b"servers.test"
        if not self.hosts:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        inet, stream = socket.AF_INET, socket.SOCK_STREAM
        return [(inet, stream, 0, "", (one, port)) for one in self.hosts]

    async def getnameinfo(self, sockaddr: object, flags: int) -> tuple[str, str]:
        raise AssertionError("nobody asks this")


@pytest.mark.long
async def test_name_is_resolved_again_until_another_agent_responds() -> None:
    lines: list[str] = []
    log = AgentLog(Level.INFO, lambda line: lines.append(line.message))
    names = Names()
    trio.socket.set_custom_hostname_resolver(names)
    server = ServerConfig(
        enabled=True, retry_join=("servers.test:4648",), retry_interval=0.05, retry_max=1000
    )
    ports = Ports(0, 0, 4648)
    with trio.fail_after(LIMIT):
        async with open_agent(config("s1", server=server, ports=ports), log) as agent:
            await until(lambda: "join failed" in lines)
            names.hosts = [agent.config.bind_addr]  # the first agent to start resolves only itself
            await until(lambda: ALONE in lines)
            asked = names.asked
            await until(lambda: names.asked > asked + 2)
            assert lines.count(ALONE) == 1
            async with (
                open_agent(config("s2", ports=ports)) as second,
                open_agent(config("s3", ports=ports)) as third,
            ):
                # Neither has a join address; the name resolves to both.
                names.hosts = [one.config.bind_addr for one in (agent, second, third)]
                await until(lambda: len(alive(second)) == len(alive(third)) == 3)
                await until(lambda: "retry join completed" in lines)


async def test_cloud_auto_join_credentials_are_neither_used_nor_logged() -> None:
    lines: list[object] = []
    tried: list[object] = []

    async def join(addresses: Sequence[str]) -> JoinReport:
        tried.append(addresses)
        return JoinReport(1, "")

    def log(*line: object, **pairs: object) -> None:
        lines.append((line, pairs))

    cloud = "provider=aws tag_key=x secret_access_key=hidden"
    for given, asked in (((cloud, "s1"), [("s1",)]), ((cloud,), [])):
        tried.clear()
        assert await retry_join(join, ServerJoin(retry_join=given), log, lambda: False)
        assert tried == asked
    assert "hidden" not in str(lines)
