"""Requests that one simulated agent forwards to another, over simulated TCP.

Errors have the wording of the real RPC layer. A stream asks for each piece in a call of its own.
"""

import logging
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager, suppress
from functools import partial
from ipaddress import IPv4Address
from typing import Protocol, cast

from swimnomad.base.names import Address
from swimnomad.errors import OperationError, SwimnomadError
from swimnomad.features.api.sim.tasks import SimTasks
from swimnomad.features.servers.sim.sessions import Sessions
from swimnomad.features.servers.sim.transport import RPC_PORT, AgentCall, Failed, Report
from swimnomad.features.servers.sim.waits import Wait
from swimnomad.live.rpc.failures import CONNECTION_LOST, RpcFailed, no_connection, relayed
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.api.events import Streamed
from swimnomad.nomad.api.operations import Read, Request
from swimnomad.nomad.api.operators import OperatorSnapshotRestore, OperatorSnapshotSave
from swimnomad.nomad.interfaces.node_links import NodeLink, NodeLinks
from swimnomad.nomad.interfaces.remote import Pieces, RemoteStreamFailed
from swimnomad.protocol.raft.inputs import Failure
from swimnomad.sim.world import World

logger = logging.getLogger(__name__)

_END = sentinel("_END")


class Callee(Protocol):
    """A running agent."""

    @property
    def facade(self) -> Agent: ...

    @property
    def tasks(self) -> SimTasks: ...


class SimRemote:
    """The `Remote` of one process. `agent_named` returns the agent on which a call has arrived."""

    def __init__(
        self, world: World, sessions: Sessions, agent_named: Callable[[str], Callee]
    ) -> None:
        self._world = world
        self._sessions = sessions
        self._agent_named = agent_named

    async def ask[T](self, server: Address, region: str, request: Request[T]) -> T:
        async def answer(agent: Agent) -> T:
            agent.meter.note_rpc()
            try:
                return await (agent.client or agent).ask(request)
            except SwimnomadError as error:
                raise _as_received(error, request) from None

        return await self._call(server, answer, is_read=isinstance(request, Read))

    async def offers(self, server: Address, region: str, service: str) -> bool:
        """Return True: all simulated servers run the same program."""
        return True

    @asynccontextmanager
    async def stream(
        self, server: Address, region: str, request: Streamed
    ) -> AsyncIterator[Pieces]:
        sources: dict[Agent, AsyncGenerator[bytes | None]] = {}

        async def next_piece(agent: Agent) -> object:
            if not sources:
                sources[agent] = monitor_pieces(agent, request)
            # Otherwise the node has restarted.
            return await anext(sources[agent], _END) if agent in sources else _END

        async def pieces() -> AsyncGenerator[bytes | None]:
            try:
                while (piece := await self._call(server, next_piece, is_read=True)) is not _END:
                    yield cast(bytes | None, piece)
            except RpcFailed as error:
                raise RemoteStreamFailed(str(error), code=None if sources else 500) from None

        try:
            async with aclosing(pieces()) as received:
                yield received
        finally:
            for source in sources.values():
                await source.aclose()

    def _is_outside(self, server: Address) -> bool:
        with suppress(ValueError):
            return server.port != RPC_PORT or not self._world.has_used(IPv4Address(server.host))
        return True

    async def _call[T](
        self, to: Address, work: Callable[[Agent], Awaitable[T]], *, is_read: bool
    ) -> T:
        """Run `work` on another agent. A read ends when its caller does; a write continues."""
        if self._world.network.gateway and self._is_outside(to):
            raise RpcFailed(f"simulated nodes send no RPC to real servers, such as {to}")
        is_abandoned = False
        cancellations: list[Callable[[], None]] = []

        async def run(callee: Callee, report: Report) -> None:
            reply: object = RpcFailed(CONNECTION_LOST, may_have_happened=True)
            try:
                if not is_abandoned:
                    reply = [await work(callee.facade)]  # None would mean "no reply yet".
            except OperationError as error:
                reply = error
            except Exception:  # A bug, but one request must not end the simulation.
                logger.exception("forwarded request raised")
            finally:
                report(reply)

        def serve(name: str, report: Report) -> None:
            callee = self._agent_named(name)
            task = callee.tasks.start(run(callee, report))
            cancellations.append(partial(callee.tasks.cancel, task))

        try:
            reply = await Wait(partial(self._sessions.ask, to, AgentCall(serve)))
        finally:
            is_abandoned = is_read
            for cancel in cancellations if is_read else ():
                cancel()
        if isinstance(reply, Failed):
            raise _rpc_error(to, reply)
        return cast(T, reply[0])


async def monitor_pieces(agent: Agent, request: Streamed) -> AsyncGenerator[bytes | None]:
    """Yield the pieces of a stream that another agent has asked for."""
    async with (agent.client or agent).monitor(request) as pieces:
        async for piece in pieces:
            yield piece


def _as_received(error: SwimnomadError, request: object) -> OperationError:
    """Return a handler's error as its caller sees it. Only a file transfer keeps the status."""
    if not isinstance(error, OperationError):
        return RpcFailed(relayed(str(error)))
    if isinstance(request, OperatorSnapshotSave | OperatorSnapshotRestore):
        return error
    return RpcFailed(relayed(str(error)), may_have_happened=error.may_have_happened)


def _rpc_error(to: Address, failed: Failed) -> RpcFailed:
    if failed.failure is not Failure.UNREACHABLE:
        return RpcFailed(CONNECTION_LOST, may_have_happened=True)
    is_refused = failed.reason == "connection refused"
    cause = "connect: connection refused" if is_refused else "i/o timeout"
    return RpcFailed(no_connection(f"dial tcp {to}: {cause}"))


class ClientLink:
    """The `NodeLink` from a server to a client's RPC address."""

    is_open = True
    is_callable = True

    def __init__(self, remote: SimRemote, client: Address, established: float) -> None:
        self._remote, self._client = remote, client
        self.established = established

    async def ask[T](self, request: Request[T]) -> T:
        return await self._remote.ask(self._client, "", request)

    def stream(self, request: Streamed) -> AbstractAsyncContextManager[Pieces]:
        return self._remote.stream(self._client, "", request)


class ClientLinks(NodeLinks):
    """Also looks up simulated clients by node ID, since their heartbeats bypass the facade."""

    def __init__(self, look_up: Callable[[str], NodeLink | None]) -> None:
        super().__init__()
        self._look_up = look_up

    def newest(self, node_id: str) -> NodeLink | None:
        return super().newest(node_id) or self._look_up(node_id)
