"""Agents of several regions in one loop, with and without TLS, and their logs."""

import ssl
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager

import httpx
import msgspec

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.logs.log import AgentLog, Level, LogLine, text_form
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ClientConfig, GossipConfig, Ports, ServerConfig, TlsConfig
from tests.live.live_support import fresh_host, until


class Logged:
    """An agent and the lines that it has logged."""

    def __init__(self, agent: LiveAgent, lines: list[LogLine]) -> None:
        self.agent = agent
        self.lines = lines

    def texts(self, module: str) -> list[str]:
        """Return one module's log lines, without timestamps."""
        return [
            text_form(line).split("] ", 1)[1].strip()
            for line in self.lines
            if line.module == module
        ]

    @property
    def rpc(self) -> str:
        """Return the server's RPC address."""
        return str(self.agent.config.bind("rpc"))


def server_config(name: str, region: str = "global", **changes: object) -> AgentConfig:
    basis = AgentConfig(
        name=name,
        region=region,
        bind_addr=fresh_host(),
        ports=Ports(0, 0, 0),
        server=ServerConfig(enabled=True),
        gossip=GossipConfig(profile="local"),
    )
    return msgspec.structs.replace(basis, **changes)


def client_config(name: str, servers: Sequence[str], tls: TlsConfig | None = None) -> AgentConfig:
    return AgentConfig(
        name=name,
        bind_addr=fresh_host(),
        ports=Ports(0, 0, 0),
        client=ClientConfig(enabled=True, servers=tuple(servers)),
        tls=tls or TlsConfig(),
    )


@asynccontextmanager
async def logged_agent(config: AgentConfig, level: Level = Level.DEBUG) -> AsyncIterator[Logged]:
    lines: list[LogLine] = []
    async with open_agent(config, AgentLog(level, lines.append)) as agent:
        yield Logged(agent, lines)


@asynccontextmanager
async def pool_of(configs: Sequence[AgentConfig]) -> AsyncIterator[list[Logged]]:
    """Start servers, join them, and wait for convergence."""
    async with AsyncExitStack() as stack:
        agents: list[Logged] = []
        for config in configs:
            # Join all of them: a server that gossip misses would wait 30 s for a push/pull.
            addresses = [str(one.agent.endpoint.address) for one in agents]
            agents.append(await stack.enter_async_context(logged_agent(config)))
            if addresses:
                report = await agents[-1].agent.facade.join(addresses)
                assert not report.error
        for one in agents:
            await until(lambda one=one: known_servers(one) == len(configs))  # type: ignore[misc]
        yield agents


def known_servers(one: Logged) -> int:
    assert one.agent.core is not None
    return sum(len(some) for some in one.agent.core.servers.peers.values())


async def get(one: Logged, path: str, context: ssl.SSLContext | None = None) -> httpx.Response:
    """Send a GET to the agent. A request that waits for a leader takes five seconds."""
    # An empty context avoids loading the system CA bundle for every request.
    verify = context or ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    async with httpx.AsyncClient(verify=verify, timeout=20.0) as client:
        return await client.get(one.agent.http_url + path)
