"""A connection pool with one lazily opened session per server, shared by all callers.

Concurrent callers share one dial, and a session is closed after two idle minutes. If a session
cannot open a stream, the call is retried once on a new one. Nothing else is retried, because only
the caller knows whether it is safe to repeat a request that may have arrived.

Source: nomad v1.0.4, helper/pool/pool.go.
"""

import itertools
import math
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager

import trio

from swimnomad.base.names import Address
from swimnomad.live.rpc.caller import DEADLINE_REACHED, CallLine, SessionCaller, StreamingCall
from swimnomad.live.rpc.dialling import Dial, DialFailed, Dialler
from swimnomad.live.rpc.failures import (
    NO_LEAD_THREAD,
    RpcFailed,
    SessionClosed,
    no_connection,
    no_stream,
)
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.mux import MuxSession
from swimnomad.live.rpc.service import FileTransfer, Peer, RpcLog, RpcService, no_log
from swimnomad.live.rpc.serving import MULTIPLEX_V2, RpcServer
from swimnomad.live.rpc.yamux.session import YamuxRole
from swimnomad.live.tls.contexts import TlsClient


class _Pooled:
    """A session in the pool."""

    def __init__(self, session: MuxSession, caller: SessionCaller) -> None:
        self.session = session
        self.caller = caller
        self.users = 0
        self.idle_since = trio.current_time()

    @property
    def is_idle(self) -> bool:
        return not self.users and self.caller.busy_count <= 0

    def __enter__(self) -> _Pooled:
        self.users += 1
        return self

    def __exit__(self, *details: object) -> None:
        self.users -= 1
        self.idle_since = trio.current_time()


class _Dialling:
    """A connection being dialled, shared by all tasks that want it."""

    def __init__(self) -> None:
        self.done = trio.Event()
        self.pooled: _Pooled | None = None
        self.error = "pool is closed"


_Key = tuple[Address, str]


class Pool:
    """A pool of RPC sessions to servers.

    Args:
        limits: See `RpcLimits`.
        tls: The TLS configuration; None for plaintext.
        service: Serves the streams that servers open on our sessions; without it they are reset.
        log: The log sink.
        dial: A replacement for `dial_tcp`.
    """

    def __init__(
        self,
        limits: RpcLimits | None = None,
        tls: TlsClient | None = None,
        *,
        service: RpcService | None = None,
        log: RpcLog = no_log,
        dial: Dial | None = None,
    ) -> None:
        self._limits = RpcLimits() if limits is None else limits
        self._tls = tls
        self._log = log
        self._server: RpcServer | None = None
        if service is not None:
            self.offer(service)
        self._dialler = Dialler(tls, self._limits.dial_timeout, dial)
        self._sequences = itertools.count(1)
        self._sessions: dict[_Key, _Pooled] = {}
        self._dials: dict[_Key, _Dialling] = {}
        self._nursery: trio.Nursery | None = None

    def offer(self, service: RpcService) -> None:
        """Serve calls that servers make back to us on sessions opened from now on."""
        self._server = RpcServer(service, self._limits, self._log)

    @property
    def session_count(self) -> int:
        """The number of sessions available for new calls."""
        return len(self._sessions)

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the pool until cancelled, which ends all sessions and calls."""
        assert self._nursery is None, "a pool runs once"
        async with trio.open_nursery() as self._nursery:
            task_status.started()
            try:
                await trio.sleep_forever()
            finally:
                self._nursery = None  # from now on nothing is dialled; what is under way ends

    async def call(
        self,
        to: Address,
        region: str,
        method: str,
        arguments: bytes,
        *,
        timeout: float | None = None,
    ) -> bytes:
        """Call a method on a server and return the encoded reply.

        Args:
            to: The server.
            region: The server's region, for verifying its certificate.
            method: `Service.Method`.
            arguments: The encoded arguments.
            timeout: Total time limit in seconds, including connecting; None for no limit.

        Raises:
            RpcFailed: The call failed; the messages match Nomad's.
        """
        line: CallLine | None = None
        with trio.move_on_after(math.inf if timeout is None else timeout):
            for attempt in (1, 2):
                with await self._session(to, region) as pooled:
                    try:
                        line = await pooled.caller.line()
                    except SessionClosed as closed:
                        self._retire(pooled)
                        if attempt == 2:
                            raise RpcFailed(no_stream(closed.text)) from None
                    else:
                        return await pooled.caller.call(line, method, arguments)
        happened = line is not None and line.may_have_happened
        raise RpcFailed(f"{DEADLINE_REACHED}: no answer from {to}", may_have_happened=happened)

    @asynccontextmanager
    async def stream(
        self,
        to: Address,
        region: str,
        method: str,
        request: bytes,
        *,
        timeout: float | None = None,
    ) -> AsyncIterator[StreamingCall]:
        """Make a streaming call to a server; leaving the context ends it.

        Args:
            to: The server.
            region: Its region, as for `call`.
            method: A streaming method.
            request: The encoded request.
            timeout: Seconds until the server must have accepted; the stream itself has no limit.

        Raises:
            RpcFailed: The server cannot be reached or does not offer the method. Later failures
                are raised during iteration.
        """
        deadline = trio.current_time() + (math.inf if timeout is None else timeout)

        def open_stream(caller: SessionCaller) -> AbstractAsyncContextManager[StreamingCall]:
            return caller.stream(method, request, deadline=deadline)

        async with self._opened(to, region, open_stream, deadline) as call:
            yield call

    @asynccontextmanager
    async def transfer(
        self, to: Address, region: str, method: str, request: bytes
    ) -> AsyncIterator[FileTransfer]:
        """Make a streaming call that transfers a file; see `stream`."""

        def open_transfer(caller: SessionCaller) -> AbstractAsyncContextManager[FileTransfer]:
            return caller.transfer(method, request)

        async with self._opened(to, region, open_transfer) as call:
            yield call

    @asynccontextmanager
    async def _opened[Call](
        self,
        to: Address,
        region: str,
        open_call: Callable[[SessionCaller], AbstractAsyncContextManager[Call]],
        deadline: float = math.inf,
    ) -> AsyncIterator[Call]:
        """Run `open_call` on a server's session, retrying once if the session has closed."""
        async with AsyncExitStack() as held:
            for attempt in (1, 2):
                pooled = held.enter_context(await self._session(to, region, deadline))
                opening = open_call(pooled.caller)
                try:
                    call = await held.enter_async_context(opening)
                    break
                except SessionClosed as closed:
                    self._retire(pooled)
                    if attempt == 2:
                        raise RpcFailed(no_stream(closed.text)) from None
            yield call

    # --- sessions ---------------------------------------------------------------------------------

    async def _session(self, to: Address, region: str, deadline: float = math.inf) -> _Pooled:
        """Return the session for a server, dialling if necessary.

        Raises:
            RpcFailed: The server is unreachable.
        """
        key = (to, region if self._tls is not None else "")
        pooled = self._sessions.get(key)
        if pooled is not None:
            if pooled.session.is_open:
                return pooled
            self._retire(pooled)
        dialling = self._dials.get(key)
        leads = dialling is None
        if dialling is None:
            if self._nursery is None:
                raise RpcFailed(no_connection("pool is closed"))
            dialling = self._dials[key] = _Dialling()
            self._nursery.start_soon(self._connect, key, dialling)
        with trio.move_on_at(deadline):
            await dialling.done.wait()
        if dialling.pooled is not None:
            return dialling.pooled
        if not dialling.done.is_set():
            raise RpcFailed(f"{DEADLINE_REACHED}: no answer from {to}")
        raise RpcFailed(no_connection(dialling.error if leads else NO_LEAD_THREAD))

    def _retire(self, pooled: _Pooled) -> None:
        """Stop using a session for new calls; calls in progress continue."""
        for key, other in list(self._sessions.items()):
            if other is pooled:
                del self._sessions[key]

    async def _connect(self, key: _Key, dialling: _Dialling) -> None:
        """Dial, then keep the session until it ends."""
        to, region = key
        try:
            connection = await self._dialler.open(to, region, MULTIPLEX_V2)
            session = MuxSession(connection, YamuxRole.DIALLER, self._limits)
            caller = SessionCaller(session, self._sequences, self._limits)
            dialling.pooled = self._sessions[key] = _Pooled(session, caller)
        except DialFailed as failed:
            dialling.error = str(failed)
        finally:
            del self._dials[key]
            dialling.done.set()
        if dialling.pooled is not None:
            await self._keep(dialling.pooled, to)

    async def _keep(self, pooled: _Pooled, to: Address) -> None:
        session = pooled.session
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(session.run)
                nursery.start_soon(self._serve_called_back, session, to)
                while not session.ended.is_set():
                    with trio.move_on_at(pooled.idle_since + self._limits.idle_timeout):
                        await session.ended.wait()
                    if not pooled.is_idle:
                        pooled.idle_since = trio.current_time()
                    elif trio.current_time() >= pooled.idle_since + self._limits.idle_timeout:
                        session.end("idle")
        finally:
            session.end()
            self._retire(pooled)

    async def _serve_called_back(self, session: MuxSession, to: Address) -> None:
        if self._server is not None:
            await self._server.serve_called_back(session, Peer(to, session))
            return
        try:
            while True:
                (await session.accept()).reset()
        except SessionClosed:
            pass
