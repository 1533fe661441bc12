"""Real RPC ports for simulated Raft servers.

The real agent's listener runs on trio, and passes each call to a task of the simulated process.
Calls to a real client take the opposite way.
"""

import contextvars
import socket
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import aclosing, asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial

import outcome
import trio

from swimnomad.errors import SwimnomadError
from swimnomad.features.api.sim.agent import SimAgent
from swimnomad.features.api.sim.api import SimApi
from swimnomad.features.api.sim.rpc import monitor_pieces
from swimnomad.features.servers.sim.waits import Wait, Wake
from swimnomad.live.agent.rpc_ends import limits_of
from swimnomad.live.logs.log import level_of
from swimnomad.live.rpc.failures import CONNECTION_LOST, RpcFailed
from swimnomad.live.rpc.links import PeerLinks
from swimnomad.live.rpc.listener import open_listener, serve_rpc
from swimnomad.live.rpc.methods import AgentMethods
from swimnomad.live.rpc.service import Level
from swimnomad.nomad.api.agents import AgentMonitor
from swimnomad.nomad.api.events import Streamed
from swimnomad.nomad.api.operations import Read, Request
from swimnomad.nomad.api.status import SwimnomadIdentity
from swimnomad.nomad.interfaces.node_links import NodeLink
from swimnomad.nomad.interfaces.remote import Pieces, RemoteStreamFailed

type Call[T] = Callable[[], Awaitable[T]]
Piece = bytes | None


class RpcPort:
    """The port of a server's current process. It closes when that ends.

    Args:
        api: The nodes.
        agent: The server.
        nursery: Runs the connections.
        on_request: Called for each input, so that the simulated time can catch up.
    """

    def __init__(
        self, api: SimApi, agent: SimAgent, nursery: trio.Nursery, on_request: Callable[[], None]
    ) -> None:
        self._api, self._agent, self._nursery, self._on_request = api, agent, nursery, on_request

    def open(self) -> None:
        """Start listening, or raise `UsageError`."""
        assert self._agent.server is not None
        listener = open_listener(self._agent.server.address)
        serving = self.start_on_trio(partial(self._serve, listener))
        self._agent.on_exit += [serving.cancel, partial(_close, listener)]

    async def _serve(self, listener: socket.socket) -> None:
        facade, limits = self._agent.facade, limits_of(self._agent.config)
        links = PeerLinks(self._forget, limits, facade.meter.wall_time)
        methods = AgentMethods(self, links.link_of, on_call=facade.meter.note_rpc)
        async with trio.open_nursery() as nursery:
            await nursery.start(links.run)
            await trio.lowlevel.checkpoint_if_cancelled()  # Then the socket has been closed.
            await serve_rpc(
                listener, methods, limits, log=self._log, faults=self, before_accept=self._resumed
            )

    async def _resumed(self) -> None:
        """Wait while the process is paused. If it is killed instead, the caller is cancelled."""
        if self._agent.host.is_paused:
            with suppress(RpcFailed):
                await self._in_process(self._agent.tasks.checkpoint)
            await trio.lowlevel.checkpoint_if_cancelled()

    def _forget(self, link: NodeLink) -> None:
        self._agent.facade.forget_link(RealClientLink(self, link))

    def _log(self, level: Level, message: str, **pairs: object) -> None:
        self._agent.log.write(level_of(level), "nomad.rpc", message, **pairs)

    # --- what the listener calls ------------------------------------------------------------------

    async def hold_stream(self, inbound: bool, remote: str, data: bytes) -> None:
        """Wait while the process is paused, so that it does not even answer a keepalive."""
        await self._resumed()

    async def ask[T](self, request: Request[T], link: NodeLink | None = None) -> T:
        if isinstance(request, SwimnomadIdentity):  # The caller would add it as a Raft peer.
            raise RpcFailed("a simulated server cannot be the Raft peer of a real one")
        call = partial(self._agent.facade.ask, request, link and RealClientLink(self, link))
        return await self._in_process(call, is_write=not isinstance(request, Read))

    @asynccontextmanager
    async def monitor(self, request: Streamed) -> AsyncIterator[Pieces]:
        source = monitor_pieces(self._agent.facade, request)
        try:
            async with aclosing(_pulled(partial(self._in_process, source.__anext__))) as pieces:
                yield pieces
        finally:
            await source.aclose()

    # --- between the two event loops --------------------------------------------------------------

    async def _in_process[T](self, call: Call[T], *, is_write: bool = False) -> T:
        """Run a call in the simulated process. A write that has started outlives its caller."""
        result: outcome.Outcome[T] = outcome.Error(
            RpcFailed(CONNECTION_LOST, may_have_happened=True)
        )
        has_started, has_ended = trio.Event(), trio.Event()

        async def run() -> None:
            nonlocal result
            has_started.set()
            try:
                result = outcome.Value(await call())
            except Exception as error:
                result = outcome.Error(error)
            finally:
                has_ended.set()

        self._on_request()
        self._api.note_request(is_write=is_write)
        task = self._agent.tasks.start(run())
        try:
            await has_ended.wait()
        finally:
            if not (is_write and has_started.is_set()):
                self._agent.tasks.cancel(task)
        return result.unwrap()

    def start_on_trio(self, call: Call[None]) -> trio.CancelScope:
        """Start a trio task, and return the scope that cancels it."""
        scope = trio.CancelScope()

        async def run() -> None:
            with scope:
                await call()

        # With the caller's context, the task would take the simulated event loop for its own.
        contextvars.Context().run(self._nursery.start_soon, run)
        return scope

    async def on_trio[T](self, call: Call[T]) -> T:
        """Run a call on trio, for a task of the simulated process."""
        scopes: list[trio.CancelScope] = []

        async def run(wake: Wake) -> None:
            try:
                wake(outcome.Value(await call()))
            except Exception as error:
                wake(outcome.Error(error))
            self._on_request()

        def begin(wake: Wake) -> None:
            scopes.append(self.start_on_trio(partial(run, wake)))

        try:
            result: outcome.Outcome[T] = await Wait(begin)
        finally:
            for scope in scopes:
                scope.cancel()
        return result.unwrap()


@dataclass(frozen=True)
class RealClientLink:
    """The `NodeLink` from a simulated server to a real client. Those of one session are equal."""

    port: RpcPort
    session: NodeLink

    @property
    def established(self) -> float:
        return self.session.established

    @property
    def is_open(self) -> bool:
        return self.session.is_open

    @property
    def is_callable(self) -> bool:
        return self.session.is_callable

    async def ask[T](self, request: Request[T]) -> T:
        return await self.port.on_trio(partial(self.session.ask, request))

    @asynccontextmanager
    async def stream(self, request: AgentMonitor) -> AsyncIterator[Pieces]:
        sender, receiver = trio.open_memory_channel[outcome.Outcome[Piece]](0)

        async def relay() -> None:
            try:
                async with self.session.stream(request) as pieces:
                    async for piece in pieces:
                        await sender.send(outcome.Value(piece))
            except (SwimnomadError, RemoteStreamFailed) as error:
                await sender.send(outcome.Error(error))
            sender.close()

        async def next_piece() -> Piece:
            return (await self.port.on_trio(receiver.__anext__)).unwrap()

        relaying = self.port.start_on_trio(relay)
        try:
            async with aclosing(_pulled(next_piece)) as pieces:
                yield pieces
        finally:
            relaying.cancel()


async def _pulled(next_piece: Call[Piece]) -> AsyncGenerator[Piece]:
    """Yield pieces until `next_piece` raises `StopAsyncIteration`."""
    while True:
        try:
            piece = await next_piece()
        except StopAsyncIteration:
            return
        yield piece


def _close(listener: socket.socket) -> None:
    """Free the port at once, since the server may restart before the listener's task has ended."""
    if listener.fileno() >= 0:
        trio.lowlevel.notify_closing(listener)
        listener.close()
