"""Reverse RPC to peers over the sessions that they opened."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

import msgspec
import pytest
import trio
import trio.testing

from swimnomad.errors import OperationError
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.links import PeerLinks
from swimnomad.live.rpc.methods import OF_CLIENTS, AgentMethods
from swimnomad.live.rpc.service import Peer, RpcService
from swimnomad.live.rpc.serving import RpcServer
from swimnomad.nomad.api.agents import AgentHost, AgentMonitor, AgentProfile
from swimnomad.nomad.api.status import StatusPing
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.interfaces.node_links import NodeLink, NodeLinks
from swimnomad.nomad.interfaces.remote import RemoteStreamFailed
from swimnomad.nomad.requests.client import ClientRequests
from swimnomad.nomad.requests.monitor import OpenMonitors
from swimnomad.nomad.routing.access import Access
from tests.agent_world import COMMAND_LINE, AgentWorld
from tests.live.rpc.rpc_support import LOCAL, REMOTE, FakeService, Sessions, session_pair

NODE = "2bb5f1a4-1f9a-4bd1-9d2c-8a3c6ad3f0f1"


@dataclass
class World:
    """A server's links and one client session."""

    sessions: Sessions
    links: PeerLinks
    forgotten: list[NodeLink] = field(default_factory=list)

    @property
    def peer(self) -> Peer:
        """The server's view of the client."""
        return Peer(REMOTE, self.sessions.acceptor)

    @property
    def link(self) -> NodeLink:
        """Return the server's link to the client."""
        link = self.links.link_of(self.peer)
        assert link is not None
        return link


def client_methods(*, debug: bool = True) -> AgentMethods:
    """A client node that accepts reverse RPC."""
    world = AgentWorld()
    config = AgentConfig(name="c1", enable_debug=debug)
    config = msgspec.structs.replace(
        config, client=msgspec.structs.replace(config.client, enabled=True)
    )
    services = world.start(config).services
    access = Access(None, None, is_debug_open=debug)
    client = ClientRequests(config, NODE, services, access, OpenMonitors("c1", 0))
    return AgentMethods(client, methods=OF_CLIENTS)


@asynccontextmanager
async def world(service: RpcService | None = None) -> AsyncIterator[World]:
    forgotten: list[NodeLink] = []
    links = PeerLinks(forgotten.append, RpcLimits(), lambda: 77.0)
    server = RpcServer(service or client_methods())
    with trio.fail_after(20):
        async with trio.open_nursery() as nursery:
            await nursery.start(links.run)
            async with session_pair() as sessions:
                dialler = sessions.dialler
                nursery.start_soon(server.serve_called_back, dialler, Peer(LOCAL, dialler))
                yield World(sessions, links, forgotten)
            nursery.cancel_scope.cancel()


async def read(link: NodeLink, request: AgentMonitor) -> list[bytes | None]:
    async with link.stream(request) as pieces:
        return [piece async for piece in pieces]


async def test_client_serves_reverse_rpc_over_its_own_connection() -> None:
    async with world() as one:
        assert one.links.link_of(one.peer) is one.link
        assert (one.link.established, one.link.is_open, one.link.is_callable) == (77.0, True, True)
        host = await one.link.ask(AgentHost(node_id=NODE))
        assert (host.agent_id, host.host_data.hosts) == (NODE, "127.0.0.1 localhost\n")
        profile = await one.link.ask(AgentProfile(node_id=NODE, kind="cmdline"))
        assert profile.payload == "\0".join(COMMAND_LINE).encode()
        await trio.testing.wait_all_tasks_blocked()
        assert one.sessions.acceptor.stream_count == 0  # no stream leaks


async def test_client_errors_are_passed_through() -> None:
    async with world(client_methods(debug=False)) as one:
        for request in (AgentHost(), AgentProfile(kind="cmdline")):
            with pytest.raises(OperationError, match=r"^Permission denied$"):
                await one.link.ask(request)
        with pytest.raises(OperationError, match=r"^rpc: can't find service Status\.Ping$"):
            await one.link.ask(StatusPing())
        with pytest.raises(RemoteStreamFailed, match=r"^Unknown log level$") as caught:
            await read(one.link, AgentMonitor(level="loud"))
        assert caught.value.code == 400


async def test_client_log_is_streamed() -> None:
    async with world(FakeService()) as one:
        got = await read(one.link, AgentMonitor(node_id=NODE))
        assert got[:2] == [b"{}", None]


async def test_malformed_reply_is_reported() -> None:
    class Nonsense(FakeService):
        async def answer(self, method: str, arguments: bytes, peer: Peer) -> bytes:
            return b"\x01"

    async with world(Nonsense()) as one:
        with pytest.raises(
            OperationError, match=r"sent a malformed reply to Agent\.Host"
        ) as caught:
            await one.link.ask(AgentHost())
        assert caught.value.may_have_happened


async def test_closed_session_is_removed() -> None:
    async with world() as one:
        link = one.link
        nodes = NodeLinks()
        nodes.note(NODE, "secret", link)
        assert nodes.newest(NODE) is link
        one.sessions.dialler.end()
        await one.sessions.acceptor.ended.wait()
        with pytest.raises(OperationError, match=r"^session open: "):
            await link.ask(AgentHost())
        await trio.testing.wait_all_tasks_blocked()
        assert (one.forgotten, len(one.links)) == ([link], 0)
        assert not link.is_open
        assert one.links.link_of(one.peer) is None
        nodes.forget(link)
        nodes.note(NODE, "secret", link)  # registration completes after the connection closed
        assert nodes.newest(NODE) is None


async def test_non_multiplexed_connection_is_not_a_link() -> None:
    async with world() as one:
        assert one.links.link_of(Peer(REMOTE)) is None
