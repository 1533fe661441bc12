"""Inbound and outbound TCP requests ("streams") and their deadlines.

One side connects and writes one message. The other replies with at most one message and closes the
connection. The core sees raw bytes in both directions and enforces all deadlines:

    outbound:  opened ──first byte of the reply (deadline reset)──▶ complete ──▶ closed by us
    inbound:   accepted ──bytes──▶ complete ──▶ answered ──▶ closed by us

A stream is closed in any state if it breaks, ends early, is malformed or times out. The limits
protect against hung or malicious peers, for whom a connection is cheap while it costs us memory.

Source: memberlist v0.5.1, net.go, handleConn, sendAndReceiveState.
"""

from collections.abc import Callable

from swimnomad.base.names import Address, Stream
from swimnomad.errors import DropReason, MalformedMessage
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.effects import CloseStream, OpenOneWayStream, OpenStream, WriteStream
from swimnomad.protocol.swim.remarks import StreamTimedOut
from swimnomad.protocol.swim.sent_kinds import type_on_stream
from swimnomad.protocol.swim.timers import StreamDeadline
from swimnomad.protocol.wire.frames import StreamCodec, StreamReader, UnwrapFailed
from swimnomad.protocol.wire.messages import ErrorReply, PushPull, StreamMessage, UserMessage

OnReply = Callable[[StreamMessage], str]
"""Callback for a reply. Returns an error message, or "" if the reply is valid."""
OnFailure = Callable[[str], None]
OnRequest = Callable[[Stream, Address, StreamMessage], None]


class _Connection:
    """The state of one open stream."""

    __slots__ = (
        "is_answered",
        "is_partial",
        "on_failure",
        "on_reply",
        "peer",
        "reader",
        "received",
        "unwritten",
    )

    def __init__(
        self,
        peer: Address,
        reader: StreamReader,
        on_reply: OnReply | None = None,
        on_failure: OnFailure | None = None,
    ) -> None:
        self.peer = peer
        self.reader = reader
        self.on_reply = on_reply
        self.on_failure = on_failure
        self.received = 0
        """Number of bytes received."""
        self.is_answered = False
        """Whether the reply to an outbound request has started to arrive."""
        self.is_partial = False
        """Whether an inbound request has been partially received."""
        self.unwritten: tuple[int, int] | None = None
        """The type and size of an outbound request, until the driver has connected."""


class Streams:
    """Manages all TCP streams of a node.

    Args:
        context: The node's shared state.
        codec: Frames and unframes messages.
        plain_codec: The equivalent codec without compression.
        on_request: Called with each complete inbound message. It may reply by calling `answer`.
    """

    def __init__(
        self,
        context: SwimContext,
        codec: StreamCodec,
        plain_codec: StreamCodec,
        on_request: OnRequest,
    ) -> None:
        self._context = context
        self._codec = codec
        self._plain_codec = plain_codec
        self._on_request = on_request
        self._open: dict[Stream, _Connection] = {}
        self._numbers = 0
        self._inbound = 0
        self._partial = 0

    # --- outbound ---------------------------------------------------------------------------------

    def open(
        self,
        to: Address,
        message: StreamMessage,
        on_reply: OnReply,
        on_failure: OnFailure,
        deadline: float | None = None,
    ) -> Stream:
        """Connect to a peer, send a request and register callbacks for the outcome.

        Args:
            to: The peer's address.
            message: The request.
            on_reply: Called with the reply.
            on_failure: Called instead with the reason if no reply arrives.
            deadline: When to give up. The default is `tcp_timeout` from now, reset once when the
                reply starts to arrive so that a large state has time to transfer.
        """
        context = self._context
        self._numbers += 1
        stream = Stream(inbound=False, number=self._numbers)
        connection = _Connection(to, self._codec.reader(True), on_reply, on_failure)
        # Marking the stream as answered keeps an explicit deadline from being reset.
        connection.is_answered = deadline is not None
        self._open[stream] = connection
        data = self._pack(message, True)
        context.count("tcp.connect")
        self._count_message(message)
        connection.unwritten = type_on_stream(message), len(data)
        kind = OpenOneWayStream if isinstance(message, UserMessage) else OpenStream
        context.effects.append(kind(stream, to, data))
        if deadline is None:
            deadline = context.now + context.config.tcp_timeout
        context.set_timer(StreamDeadline(stream), deadline)
        return stream

    def note_connected(self, stream: Stream) -> None:
        """Count the bytes of an outbound request, which the driver is now writing."""
        connection = self._open.get(stream)
        if connection is not None and connection.unwritten is not None:
            self._count_written(*connection.unwritten)
            connection.unwritten = None

    def abandon(self, stream: Stream) -> None:
        """Close a stream without invoking its callbacks."""
        if stream in self._open:
            self._close(stream)

    def close_all(self, reason: str) -> None:
        """Close all streams and fail any pending requests with `reason`."""
        for stream, connection in list(self._open.items()):
            self._close(stream)
            if connection.on_failure is not None:
                connection.on_failure(reason)

    def answer(self, stream: Stream, message: StreamMessage) -> None:
        """Write the reply to an inbound stream and close it."""
        data = self._pack(message, False)
        self._count_message(message)
        self._count_written(type_on_stream(message), len(data))
        self._context.effects.append(WriteStream(stream, data))
        self._close(stream)

    def reader(self, *, is_answer: bool) -> StreamReader:
        """Return a reader for one direction of a stream."""
        return self._codec.reader(is_answer)

    def compresses(self, message: StreamMessage) -> bool:
        """Return whether a message would be compressed if it were sent now."""
        context = self._context
        has_state = isinstance(message, PushPull) and bool(message.user_state)
        has_user_data = has_state or isinstance(message, UserMessage)
        return context.is_compressing and (context.compresses_user_data or not has_user_data)

    # --- inputs -----------------------------------------------------------------------------------

    def on_opened(self, stream: Stream, peer: Address) -> None:
        """Accept an inbound connection, unless too many are open."""
        context = self._context
        context.count("tcp.accept")
        if self._inbound >= context.config.streams_max:
            context.effects.append(CloseStream(stream))
            context.drop(peer, "full", f"more than {context.config.streams_max} streams", "limit")
            return
        self._inbound += 1
        self._open[stream] = _Connection(peer, self._codec.reader(False))
        context.set_timer(StreamDeadline(stream), context.now + context.config.tcp_timeout)

    def on_received(self, stream: Stream, data: bytes) -> None:
        """Buffer received bytes and dispatch the message once it is complete."""
        connection = self._open.get(stream)
        if connection is None:
            return  # We already closed the stream; these bytes were in flight.
        connection.received += len(data)
        try:
            message = connection.reader.feed(data)
        except MalformedMessage as error:
            if stream.inbound and isinstance(error, UnwrapFailed):
                # The peer may have a different key. Reply so that its operator sees why.
                self.answer(stream, ErrorReply(str(error)))
            else:
                self._close(stream)
            self._report(connection, "stream", str(error), error.category)
            return
        if isinstance(message, PushPull):
            self._context.sample("memberlist.size.remote", connection.received)
        if message is None:
            self._on_partial(stream, connection)
        elif connection.on_reply is not None:
            self._close(stream)
            problem = connection.on_reply(message)
            if problem:
                self._context.drop(connection.peer, "stream", problem)
        else:
            self._on_request(stream, connection.peer, message)
            self.abandon(stream)  # Close the stream if the handler did not reply.

    def on_ended(self, stream: Stream) -> None:
        """Handle end of file from the peer."""
        connection = self._open.get(stream)
        if connection is None:
            return
        if _is_port_check(stream, connection):
            self._close(stream)
        else:
            self._fail(stream, connection, "stream", "the peer closed the stream too early")

    def on_failed(self, stream: Stream, reason: str) -> None:
        """Handle a stream that broke or could not be opened. The driver already closed it."""
        connection = self._open.get(stream)
        if connection is not None:
            self._forget(stream, connection)
            if not _is_port_check(stream, connection):
                self._report(connection, "stream", reason)

    def on_deadline(self, timer: StreamDeadline) -> None:
        """Close a stream that timed out."""
        connection = self._open.get(timer.stream)
        if connection is not None:
            self._context.remark(StreamTimedOut(timer.stream))
            self._fail(timer.stream, connection, "timeout", "i/o timeout", "timeout")

    # --- helpers ----------------------------------------------------------------------------------

    def _pack(self, message: StreamMessage, is_dialer: bool) -> bytes:
        codec = self._codec if self.compresses(message) else self._plain_codec
        data = codec.pack(message, is_dialer)
        if isinstance(message, PushPull):
            self._context.state_bytes = len(data)
        return data

    def _count_message(self, message: StreamMessage) -> None:
        if self._context.sent is not None:
            self._context.sent.add(type_on_stream(message), 0)

    def _count_written(self, kind: int, size: int) -> None:
        self._context.count("tcp.sent", size)
        if self._context.sent is not None:
            self._context.sent.add_bytes(kind, size)

    def _on_partial(self, stream: Stream, connection: _Connection) -> None:
        """Handle a partial message: reset a reply's deadline, or count a request as in flight."""
        context = self._context
        if not stream.inbound:
            if not connection.is_answered:
                connection.is_answered = True
                context.set_timer(StreamDeadline(stream), context.now + context.config.tcp_timeout)
        elif not connection.is_partial:
            # Only partial requests count towards the limit, so pings are served under any load.
            connection.is_partial = True
            self._partial += 1
            limit = context.config.inflight_push_pulls_max
            if self._partial > limit:
                self._fail(
                    stream, connection, "full", f"more than {limit} exchanges at a time", "limit"
                )

    def _fail(
        self,
        stream: Stream,
        connection: _Connection,
        kind: str,
        reason: str,
        category: DropReason = "invalid",
    ) -> None:
        self._close(stream)
        self._report(connection, kind, reason, category)

    def _report(
        self, connection: _Connection, kind: str, reason: str, category: DropReason = "invalid"
    ) -> None:
        if connection.on_failure is not None:
            connection.on_failure(reason)
        else:
            self._context.drop(connection.peer, kind, reason, category)

    def _close(self, stream: Stream) -> None:
        self._forget(stream, self._open[stream])
        self._context.effects.append(CloseStream(stream))

    def _forget(self, stream: Stream, connection: _Connection) -> None:
        del self._open[stream]
        self._inbound -= stream.inbound
        self._partial -= connection.is_partial
        self._context.cancel_timer(StreamDeadline(stream))


def _is_port_check(stream: Stream, connection: _Connection) -> bool:
    """Return whether the peer connected but sent nothing, like a load balancer's health check."""
    return stream.inbound and connection.reader.is_empty
