"""Reverse calls to client nodes over the sessions that they opened.

Source: nomad v1.0.4, nomad/client_rpc.go, NodeRpc, NodeStreamingRpc.
"""

import itertools
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager
from typing import Final

import trio

from swimnomad.base.names import Address
from swimnomad.live.rpc.caller import SessionCaller
from swimnomad.live.rpc.failures import RpcFailed, SessionClosed
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.methods import decode_reply, encode_request
from swimnomad.live.rpc.mux import MuxSession
from swimnomad.live.rpc.remote import stream_log
from swimnomad.live.rpc.service import Peer
from swimnomad.nomad.api.agents import AgentMonitor
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.interfaces.node_links import NodeLink
from swimnomad.nomad.interfaces.remote import Pieces

_RELAYED: Final = "rpc error: "


class SessionLink:
    """A `NodeLink` over a session that the peer opened.

    A stream is opened for every call and closed after it.

    Attributes:
        established: Unix time of the peer's first request on this session.
    """

    def __init__(
        self,
        session: MuxSession,
        peer: Address,
        established: float,
        sequences: Iterator[int],
        limits: RpcLimits,
    ) -> None:
        self.established = established
        self._session = session
        self._peer = peer
        self._caller = SessionCaller(session, sequences, limits, idle_streams=0)

    @property
    def is_open(self) -> bool:
        """Whether the session is still open."""
        return not self._session.ended.is_set()

    @property
    def is_callable(self) -> bool:
        """Whether streams can be opened."""
        return self._session.is_open

    async def ask[Reply](self, request: Request[Reply]) -> Reply:
        """Call the peer. Its errors are passed on without the `rpc error:` prefix.

        Raises:
            RpcFailed: The peer returned an error or disconnected.
        """
        name, arguments = encode_request(request)
        try:
            line = await self._caller.line()
        except SessionClosed as closed:
            raise RpcFailed(f"session open: {closed.text}") from None
        try:
            body = await self._caller.call(line, name, arguments)
        except RpcFailed as failed:
            text = failed.text.removeprefix(_RELAYED)
            raise RpcFailed(text, may_have_happened=failed.may_have_happened) from None
        return await decode_reply(request, body, self._peer)

    @asynccontextmanager
    async def stream(self, request: AgentMonitor) -> AsyncIterator[Pieces]:
        """Stream the peer's log; see `NodeLink.stream`.

        Raises:
            RemoteStreamFailed: Opening or reading the stream failed.
        """
        async with stream_log(self._caller.stream, request) as pieces:
            yield pieces


class PeerLinks:
    """The `SessionLink` of each session that a peer has open with this agent.

    Args:
        forget: Called with every link whose session has ended.
        limits: See `RpcLimits`.
        wall_time: Returns the current Unix time.
    """

    def __init__(
        self,
        forget: Callable[[NodeLink], None],
        limits: RpcLimits,
        wall_time: Callable[[], float],
    ) -> None:
        self._forget = forget
        self._limits = limits
        self._wall_time = wall_time
        self._sequences = itertools.count(1)
        self._links: dict[MuxSession, SessionLink] = {}
        self._nursery: trio.Nursery | None = None

    def __len__(self) -> int:
        return len(self._links)

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Watch for sessions that end, until cancelled."""
        try:
            async with trio.open_nursery() as self._nursery:
                task_status.started()
                await trio.sleep_forever()
        finally:
            self._nursery = None

    def link_of(self, peer: Peer) -> SessionLink | None:
        """Return the link to a peer, or None if its connection is not multiplexed.

        Nomad crashes if it must call back over such a connection. Here the node is treated as
        disconnected.
        """
        session = peer.session
        if session is None or session.ended.is_set() or self._nursery is None:
            return None
        link = self._links.get(session)
        if link is None:
            now = self._wall_time()
            link = SessionLink(session, peer.address, now, self._sequences, self._limits)
            self._links[session] = link
            self._nursery.start_soon(self._watch, session, link)
        return link

    async def _watch(self, session: MuxSession, link: SessionLink) -> None:
        await session.ended.wait()
        del self._links[session]
        self._forget(link)
