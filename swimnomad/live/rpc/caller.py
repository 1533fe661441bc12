"""The client side of calls on one session, with reuse of idle streams.

Every failure reports whether the call may have taken effect. It has not if the request was not
fully handed to the session, or if the error is one that servers return before acting. In all other
cases the outcome is indeterminate.

Source: nomad v1.0.4, helper/pool/pool.go, RPC, StreamingRPC; nomad/client_rpc.go, NodeRpc.
"""

import math
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from typing import Final

import trio

from swimnomad.errors import MalformedMessage
from swimnomad.live.rpc.calls import ClientCalls, RpcReplyReceived
from swimnomad.live.rpc.failures import (
    CONNECTION_LOST,
    UNKNOWN_STREAMING_METHOD,
    RpcFailed,
    no_connection,
    parse_coded,
    relayed,
)
from swimnomad.live.rpc.limits import REPLY_FACTOR, RpcLimits
from swimnomad.live.rpc.mux import MuxSession, MuxStream
from swimnomad.live.rpc.serving import CALLS, STREAMING
from swimnomad.live.rpc.streaming import (
    ClientHandshake,
    HandshakeAnswered,
    StreamFailure,
    StreamPayload,
    WrapperReader,
)
from swimnomad.live.tls.failures import describe_failure, is_refusal
from swimnomad.nomad.interfaces.failures import ACL_REFUSALS, NO_LEADER

DEADLINE_REACHED: Final = "rpc error: i/o deadline reached"
"""The error returned when a call times out."""

_GONE: Final = (trio.BrokenResourceError, trio.ClosedResourceError)

_REFUSED_WHOLE: Final = frozenset(
    {
        *ACL_REFUSALS,
        NO_LEADER,
        "Not ready to serve consistent reads",
        "No path to region",
        "No path to node",
        "Unable to determine Nomad version",
        "Node does not support RPC; requires 0.8 or later",
        "missing region for target RPC",
        "missing target RPC",
        "must be given a valid server address",
        "Must provide the NodeID",
        "no servers",
    }
)
_REFUSED_BEGIN: Final = (
    "rpc: can't find ",
    "rpc: service/method request ill-formed",
    "msgpack decode error [pos ",
    "failed to get conn: ",
    "failed to start stream: ",
    UNKNOWN_STREAMING_METHOD,
    "Unknown node ",
    "unknown Nomad server ",
)
_RELAYED: Final = "rpc error: "


def was_refused(text: str) -> bool:
    """Return whether a server's error guarantees that the call had no effect.

    These errors are raised before a method acts, by the server or by one that it forwarded to.
    """
    while text.startswith(_RELAYED):
        text = text.removeprefix(_RELAYED)
    parsed = parse_coded(text)
    if parsed is not None:
        text = parsed[1]
    return text in _REFUSED_WHOLE or text.startswith(_REFUSED_BEGIN)


class CallLine:
    """A session stream that carries calls sequentially.

    Attributes:
        stream: The underlying stream.
        calls: Its request and response state.
    """

    __slots__ = ("_sent_when", "calls", "stream")

    def __init__(self, stream: MuxStream, limits: RpcLimits) -> None:
        self.stream = stream
        self.calls = ClientCalls(REPLY_FACTOR * limits.message_bytes_max)
        self._sent_when = math.inf

    @property
    def may_have_happened(self) -> bool:
        """Whether the peer may have received the whole of the current request."""
        return self.stream.sent_bytes >= self._sent_when

    def renew(self) -> None:
        """Reset the state for the next call."""
        self._sent_when = math.inf

    async def send_request(self, request: bytes) -> None:
        """Send a request, noting the point at which the peer could act on it."""
        self._sent_when = self.stream.sent_bytes + len(request)
        await self.stream.send_all(request)


class SessionCaller:
    """An RPC client on top of one session.

    Args:
        session: The session to open streams on. The owner must run it.
        sequences: The source of sequence numbers, shared by all callers.
        limits: See `RpcLimits`.
        idle_streams: Number of streams kept for reuse. Servers that call a client back use 0.
    """

    def __init__(
        self,
        session: MuxSession,
        sequences: Iterator[int],
        limits: RpcLimits | None = None,
        *,
        idle_streams: int | None = None,
    ) -> None:
        self.session = session
        self._limits = RpcLimits() if limits is None else limits
        self._sequences = sequences
        self._idle_max = self._limits.idle_streams if idle_streams is None else idle_streams
        self._idle: list[CallLine] = []

    @property
    def idle_count(self) -> int:
        """The number of idle streams kept for reuse."""
        return len(self._idle)

    @property
    def busy_count(self) -> int:
        """The number of streams in use by either side."""
        return self.session.stream_count - len(self._idle)

    async def line(self) -> CallLine:
        """Return a stream for a call, reusing an idle one if possible.

        Raises:
            SessionClosed: The session cannot open streams.
        """
        while self._idle:
            line = self._idle.pop()
            if line.stream.is_usable and self.session.is_open:
                line.renew()
                return line
            line.stream.close()
        return CallLine(await self.session.open(), self._limits)

    async def call(self, line: CallLine, method: str, arguments: bytes) -> bytes:
        """Make a call and return the reply, then pool or close the stream.

        Cancellation resets the stream. Check `line.may_have_happened` afterwards.

        Raises:
            RpcFailed: The call failed.
        """
        reply: RpcReplyReceived | None = None
        try:
            reply = await self._exchange(line, method, arguments)
        except _GONE as error:
            raise self._lost(line, error) from None
        except MalformedMessage as error:
            text = f"rpc error: invalid response: {error}"
            raise RpcFailed(text, may_have_happened=True) from None
        finally:
            self._settle(line, reply)
        if reply.error:
            happened = not was_refused(reply.error)
            raise RpcFailed(relayed(reply.error), may_have_happened=happened)
        return reply.body

    async def _exchange(self, line: CallLine, method: str, arguments: bytes) -> RpcReplyReceived:
        stream, calls = line.stream, line.calls
        request = calls.request(next(self._sequences), method, arguments)
        await line.send_request(request if stream.sent_bytes else bytes((CALLS,)) + request)
        while True:
            data = await stream.receive_some()
            if not data:
                raise trio.BrokenResourceError("EOF")
            for reply in calls.receive(data):
                return reply

    def _settle(self, line: CallLine, reply: RpcReplyReceived | None) -> None:
        """Pool the stream after a successful call; otherwise close or reset it."""
        if reply is None:
            line.stream.reset()
        elif (
            not reply.error  # after some errors the other side closes
            and len(self._idle) < self._idle_max
            and line.calls.is_idle
            and line.stream.is_usable
            and self.session.is_open
        ):
            self._idle.append(line)
        else:
            line.stream.close()

    def _lost(self, line: CallLine, error: Exception) -> RpcFailed:
        """Build the error for a call whose stream broke."""
        failure = self.session.failure
        if failure is not None and is_refusal(failure):
            # With TLS 1.3, a client sends its request before it learns that it was rejected.
            return RpcFailed(no_connection(describe_failure(failure)))
        text = str(error)
        if self.session.ended.is_set() or text == "EOF":
            return RpcFailed(CONNECTION_LOST, may_have_happened=line.may_have_happened)
        return RpcFailed(f"rpc error: {text}", may_have_happened=line.may_have_happened)

    @asynccontextmanager
    async def stream(
        self, method: str, request: bytes, *, deadline: float = math.inf
    ) -> AsyncIterator[StreamingCall]:
        """Make a streaming call; leaving the context ends it.

        Args:
            method: A streaming method.
            request: The encoded request.
            deadline: The trio time by which the peer must accept the call.

        Raises:
            SessionClosed: The session cannot open streams.
            RpcFailed: The peer rejected the call.
        """
        async with self._opened(method, request, deadline) as (line, rest):
            yield StreamingCall(line.stream, rest, self._limits)

    @asynccontextmanager
    async def transfer(
        self, method: str, request: bytes, *, deadline: float = math.inf
    ) -> AsyncIterator[TransferCall]:
        """Make a streaming call that transfers a file; see `stream`."""
        async with self._opened(method, request, deadline) as (line, rest):
            yield TransferCall(line.stream, rest)

    @asynccontextmanager
    async def _opened(
        self, method: str, request: bytes, deadline: float
    ) -> AsyncIterator[tuple[CallLine, bytes]]:
        """Open a streaming call; yield its stream and any response bytes already read."""
        line = CallLine(await self.session.open(), self._limits)
        try:
            with trio.move_on_at(deadline) as opening:
                try:
                    rest = await self._open_streaming(line, method, request)
                except _GONE as error:
                    raise self._lost(line, error) from None
                except MalformedMessage as error:
                    raise RpcFailed(f"rpc error: invalid response: {error}") from None
            if opening.cancelled_caught:
                raise RpcFailed(DEADLINE_REACHED, may_have_happened=line.may_have_happened)
            yield line, rest
        finally:
            line.stream.close()

    async def _open_streaming(self, line: CallLine, method: str, request: bytes) -> bytes:
        """Do the handshake, send the request and return any response bytes already read."""
        handshake = ClientHandshake()
        await line.stream.send_all(bytes((STREAMING,)) + handshake.header(method))
        answer: HandshakeAnswered | None = None
        while answer is None:
            data = await line.stream.receive_some()
            if not data:
                raise trio.BrokenResourceError("EOF")
            answer = handshake.receive(data)
        if answer.error:
            raise RpcFailed(answer.error)  # rejected before the request was sent
        await line.send_request(request)
        return answer.rest


class TransferCall:
    """The client side of a file transfer (`service.FileTransfer`)."""

    def __init__(self, stream: MuxStream, rest: bytes) -> None:
        self._stream = stream
        self._rest = rest

    async def receive(self) -> bytes:
        """Return the next bytes of the response, or b"" at its end."""
        rest, self._rest = self._rest, b""
        return rest or await self._stream.receive_some()

    async def send(self, data: bytes) -> None:
        """Send all of `data`."""
        await self._stream.send_all(data)


class StreamingCall:
    """An async iterator over the payloads of a streaming call.

    A payload of None is a heartbeat. Iteration ends when the peer closes the stream. A remote error
    or a lost connection raises `RpcFailed`.
    """

    def __init__(self, stream: MuxStream, rest: bytes, limits: RpcLimits) -> None:
        self._stream = stream
        self._reader = WrapperReader(limits.message_bytes_max)
        self._ready: list[StreamPayload | StreamFailure] = []
        self._rest = rest

    def __aiter__(self) -> StreamingCall:
        return self

    async def __anext__(self) -> bytes | None:
        while not self._ready:
            data = self._rest or await self._receive()
            self._rest = b""
            if not data:
                raise StopAsyncIteration
            try:
                self._ready = self._reader.receive(data)[::-1]
            except MalformedMessage as error:
                text = f"rpc error: invalid response: {error}"
                raise RpcFailed(text, may_have_happened=True) from None
        match self._ready.pop():
            case StreamPayload(payload):
                return payload
            case StreamFailure(code, message):
                happened = not was_refused(message)
                raise RpcFailed(message, may_have_happened=happened, code=code)

    async def _receive(self) -> bytes:
        try:
            return await self._stream.receive_some()
        except _GONE as error:
            if self._stream.session.ended.is_set():
                raise RpcFailed(CONNECTION_LOST, may_have_happened=True) from None
            raise RpcFailed(f"rpc error: {error}", may_have_happened=True) from None
