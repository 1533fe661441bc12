"""A Serf RPC client connection: sequential requests and concurrent streams.

All output passes through one bounded queue of complete messages. A stream can therefore be
cancelled without leaving a partial record on the wire, and a slow client delays only itself.

Source: serf v0.9.5, cmd/serf/command/agent/ipc.go, handleClient, handleRequest.
"""

import hmac
import logging
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final

import trio

from swimnomad.errors import MalformedMessage, SwimnomadError
from swimnomad.live.ipc import codec
from swimnomad.live.ipc.commands import COMMANDS, CommandFailed, FilterInvalid, IpcContext
from swimnomad.live.ipc.records import EventFilter, Record
from swimnomad.live.ipc.streams import OpenQueries, stream_events, stream_log, stream_replies
from swimnomad.nomad.api.fields import codec_of
from swimnomad.protocol.wire.objects import ObjectSplitter

VERSION: Final = 1
READ_BYTES: Final = 65_536
OUTBOX_MAX: Final = 512
"""Messages queued for a slow client; beyond this, its streams block and drop events."""
LINGER: Final = 1.0
"""Seconds allowed for flushing the last responses when a session ends."""
STREAMS_MAX: Final = 64
"""Maximum number of concurrent streams per client."""

StreamHandler = Callable[..., Awaitable[None]]
"""A stream handler from `streams.py`."""

_log = logging.getLogger("swimnomad.ipc.session")


class SessionOver(Exception):
    """The connection has ended, or must end because of an invalid request."""


class Session:
    """The server side of one Serf RPC connection."""

    def __init__(self, connection: trio.abc.Stream, context: IpcContext, auth_key: str) -> None:
        """Create a session; an empty `auth_key` disables authentication."""
        self._connection = connection
        self._context = context
        self._auth_key = auth_key
        self._splitter = ObjectSplitter(codec.REQUEST_BYTES_MAX)
        self._objects: deque[bytes] = deque()
        self._outbox, self._outgoing = trio.open_memory_channel[bytes](OUTBOX_MAX)
        self._streams: dict[int, trio.CancelScope] = {}
        self._monitor: int | None = None
        self._queries = OpenQueries(context.agent)
        self._is_handshake_done = False
        self._is_trusted = not auth_key
        self._own_commands: dict[str, Callable[[int, Any], Awaitable[None]]] = {
            "handshake": self._handshake,
            "auth": self._authenticate,
            "stream": self._open_stream,
            "monitor": self._open_monitor,
            "stop": self._stop,
            "query": self._query,
            "respond": self._respond,
            "leave": self._leave,
        }

    async def run(self) -> None:
        """Serve requests until the client disconnects, then cancel its streams."""
        async with trio.open_nursery() as connection_tasks:
            connection_tasks.start_soon(self._write, connection_tasks.cancel_scope)
            async with trio.open_nursery() as self._stream_tasks:
                with suppress(SessionOver):
                    await self._serve_requests()
                self._stream_tasks.cancel_scope.cancel()
            self._outbox.close()
            connection_tasks.cancel_scope.deadline = trio.current_time() + LINGER

    async def _write(self, connection_tasks: trio.CancelScope) -> None:
        async for data in self._outgoing:
            try:
                await self._connection.send_all(data)
            except trio.BrokenResourceError, trio.ClosedResourceError:
                connection_tasks.cancel()
                return

    async def _next_object(self) -> bytes:
        """Read the next MessagePack object from the client.

        Raises:
            SessionOver: The client disconnected or sent malformed data.
        """
        while not self._objects:
            try:
                data = await self._connection.receive_some(READ_BYTES)
                self._objects += self._splitter.receive(bytes(data)) if data else ()
            except trio.BrokenResourceError, trio.ClosedResourceError, MalformedMessage:
                raise SessionOver from None
            if not data:
                raise SessionOver
        return self._objects.popleft()

    async def _serve_requests(self) -> None:
        header = codec.IpcHeader()
        while True:
            try:
                header = codec.read_header_untrusted(await self._next_object(), header)
                await self._serve(header)
            except MalformedMessage:
                raise SessionOver from None

    async def _serve(self, header: codec.IpcHeader) -> None:
        """Read the body of one request and respond to it."""
        name, seq = header.command, header.seq
        if not self._is_handshake_done and name != "handshake":
            await self._answer(seq, "Handshake required")
            raise SessionOver
        if name not in codec.BODIES:
            await self._answer(seq, "Unsupported command")
            raise SessionOver
        body = codec.BODIES[name]
        # Consume the body before the auth check. Serf does not, so it parses the body as the
        # next header and responds twice.
        request = body and codec_of(body).decode_untrusted(await self._next_object())
        if not self._is_trusted and name not in ("handshake", "auth"):
            await self._answer(seq, "Authentication required")
            return
        try:
            if name in COMMANDS:
                await self._answer(seq, body=await COMMANDS[name].run(self._context, request))
            else:
                await self._own_commands[name](seq, request)
        except CommandFailed as error:
            await self._answer(seq, str(error), error.body)
            if isinstance(error, FilterInvalid):
                raise SessionOver from None
        except SwimnomadError as error:
            await self._fail(header, str(error))
        except Exception:  # A bug in one handler must not crash the agent.
            _log.exception("command %r failed unexpectedly", name)
            await self._fail(header, "internal error")

    async def _fail(self, header: codec.IpcHeader, error: str) -> None:
        command = COMMANDS.get(header.command)
        await self._answer(header.seq, error, None if command is None else command.zero)

    async def _answer(self, seq: int, error: str = "", body: Record | None = None) -> None:
        await self._outbox.send(codec.answer(seq, error, body))

    async def _handshake(self, seq: int, request: codec.Handshake) -> None:
        if request.version != VERSION:
            raise CommandFailed("Unsupported IPC version")
        if self._is_handshake_done:
            raise CommandFailed("Handshake already performed")
        self._is_handshake_done = True
        await self._answer(seq)

    async def _authenticate(self, seq: int, request: codec.Auth) -> None:
        given, wanted = (
            text.encode("utf-8", "surrogateescape") for text in (request.key, self._auth_key)
        )
        if not self._is_trusted and not hmac.compare_digest(given, wanted):
            _log.warning("a client sent an invalid authentication token")
            raise CommandFailed("Invalid authentication token")
        self._is_trusted = True
        await self._answer(seq)

    async def _open_stream(self, seq: int, request: codec.IpcStream) -> None:
        await self._open(seq, stream_events, EventFilter.parse(request.events), self._queries)

    async def _open_monitor(self, seq: int, request: codec.Monitor) -> None:
        if self._monitor is not None:
            raise CommandFailed("Monitor already exists")
        await self._open(seq, stream_log, request.level)
        self._monitor = seq

    async def _stop(self, seq: int, request: codec.Stop) -> None:
        scope = self._streams.pop(request.seq, None)
        if scope is not None:
            scope.cancel()
        if request.seq == self._monitor:
            self._monitor = None
        await self._answer(seq)

    async def _query(self, seq: int, request: codec.IpcQuery) -> None:
        await self._stream_tasks.start(
            self._run_stream, seq, trio.CancelScope(), stream_replies, request
        )

    async def _respond(self, seq: int, request: codec.Respond) -> None:
        await self._queries.answer(request.id, request.payload or b"")
        await self._answer(seq)

    async def _leave(self, seq: int, request: None) -> None:
        await self._context.agent.leave()
        await self._answer(seq)

    async def _open(self, seq: int, handler: StreamHandler, *arguments: object) -> None:
        """Open a stream that `stop` can end."""
        if seq in self._streams:
            raise CommandFailed("Stream with given sequence exists")
        if len(self._streams) >= STREAMS_MAX:
            raise CommandFailed(f"too many open streams (limit {STREAMS_MAX} per client)")
        scope = self._streams[seq] = trio.CancelScope()
        try:
            await self._stream_tasks.start(self._run_stream, seq, scope, handler, *arguments)
        except SwimnomadError:
            del self._streams[seq]
            raise

    async def _run_stream(
        self,
        seq: int,
        scope: trio.CancelScope,
        handler: StreamHandler,
        *arguments: object,
        task_status: trio.TaskStatus[None],
    ) -> None:
        """Run a stream handler, which acknowledges request `seq` and then sends records."""
        is_answered = False

        async def send(record: Record | None) -> None:
            nonlocal is_answered
            await self._answer(seq, body=record)
            if not is_answered:
                is_answered = True
                task_status.started()

        try:
            with scope:
                await handler(self._context, send, *arguments)
        except SwimnomadError:  # After the acknowledgement, this means the agent is stopping.
            if not is_answered:
                raise
