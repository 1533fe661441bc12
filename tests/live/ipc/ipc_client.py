"""An independent client for Serf's agent RPC, and agents to test it against."""

from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import msgpack  # type: ignore[import-untyped]  # the package ships no types
import msgspec
import trio

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.logs.log import AgentLog
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig, Ports, ServerConfig
from tests.live.live_support import fresh_host

LIMIT = 30.0
Record = dict[str, Any]


def config(name: str = "s1", *, auth: str = "", **changes: object) -> AgentConfig:
    """Return the configuration of a server with Serf RPC enabled on a unique address."""
    host = fresh_host()
    gossip = GossipConfig(
        profile="local", coordinates=True, serf_rpc=f"{host}:0", serf_rpc_auth=auth
    )
    basis = AgentConfig(
        name=name,
        bind_addr=host,
        ports=Ports(0, 0, 0),
        server=ServerConfig(enabled=True),
        gossip=gossip,
    )
    return msgspec.structs.replace(basis, **changes)


class IpcClient:
    """A connection that sends and reads one object at a time."""

    def __init__(self, connection: trio.abc.Stream) -> None:
        self._connection = connection
        self._unpacker = msgpack.Unpacker(unicode_errors="surrogateescape")
        self._objects: deque[Any] = deque()
        self._last = 0

    async def send(self, *objects: object) -> None:
        """Send objects."""
        await self._connection.send_all(b"".join(map(msgpack.packb, objects)))

    async def send_bytes(self, data: bytes) -> None:
        """Send raw bytes."""
        await self._connection.send_all(data)

    async def read(self) -> Any:  # any MessagePack value
        """Return the next object, or None if the agent has closed the connection."""
        while not self._objects:
            try:
                data = await self._connection.receive_some()
            except trio.BrokenResourceError:
                return None
            if not data:
                return None
            self._unpacker.feed(data)
            self._objects += list(self._unpacker)
        return self._objects.popleft()

    async def ask(self, command: str, **body: object) -> tuple[int, str]:
        """Send a request; return its sequence number and the response's error."""
        self._last += 1
        header = {"Command": command, "Seq": self._last}
        await self.send(header, *([body] if body else []))
        answer = await self.read()
        assert answer["Seq"] == self._last
        return self._last, answer["Error"]

    async def fetch(self, command: str, **body: object) -> Record:
        """Send a request, which must succeed, and return the response body."""
        assert (await self.ask(command, **body))[1] == ""
        found: Record = await self.read()
        return found

    async def record(self, seq: int) -> Record:
        """Return the next record, which must belong to the stream `seq`."""
        assert await self.read() == {"Error": "", "Seq": seq}
        found: Record = await self.read()
        return found


def ipc_port(agent: LiveAgent) -> int:
    """Return the agent's Serf RPC port."""
    address = agent.config.gossip.serf_rpc_address
    assert address is not None
    return address.port


@asynccontextmanager
async def connected(agent: LiveAgent, *, greets: bool = True) -> AsyncIterator[IpcClient]:
    """Connect to the agent for the duration of the block, with a handshake if `greets`."""
    stream = await trio.open_tcp_stream(agent.config.bind_addr, ipc_port(agent))
    async with stream:
        client = IpcClient(stream)
        if greets:
            assert (await client.ask("handshake", Version=1))[1] == ""
        yield client


@asynccontextmanager
async def pair(
    log: AgentLog | None = None, *, auth: str = "", **changes: object
) -> AsyncIterator[tuple[LiveAgent, LiveAgent]]:
    """Start two joined servers."""
    async with (
        open_agent(config("s1", auth=auth, **changes), log) as one,
        open_agent(config("s2", auth=auth, **changes)) as other,
    ):
        assert one.endpoint is not None
        assert (await other.facade.join([str(one.endpoint.address)])).joined == 1
        yield one, other
