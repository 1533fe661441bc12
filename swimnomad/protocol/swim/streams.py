"""Streams: requests over TCP to others and from others, with their deadlines.

One side connects and writes one message, the other answers with at most one and closes. The core
sees raw bytes in both directions and owns every deadline:

    outbound:  opened ──first byte of the answer (deadline renewed)──▶ whole ──▶ closed by us
    inbound:   accepted ──bytes──▶ whole ──▶ answered ──▶ closed by us

A stream that breaks, ends early, is malformed or takes too long is closed in any state. Every
limit here is for peers that mean harm or hang: a stream costs them little and us memory.

Source: memberlist v0.5.1, net.go, handleConn, sendAndReceiveState.
"""

from __future__ import annotations

from collections.abc import Callable

from swimnomad.base.names import Address, Stream
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.effects import CloseStream, OpenStream, WriteStream
from swimnomad.protocol.swim.sent_kinds import type_on_stream
from swimnomad.protocol.swim.timers import StreamDeadline
from swimnomad.protocol.wire.frames import StreamCodec, StreamReader, UnwrapFailed
from swimnomad.protocol.wire.messages import ErrorReply, PushPull, StreamMessage

OnReply = Callable[[StreamMessage], str]
"""Takes the answer; returns why it is unusable, or nothing."""
OnFailure = Callable[[str], None]
OnRequest = Callable[[Stream, Address, StreamMessage], None]


class _Conversation:
    """One open stream."""

    __slots__ = (
        "is_answered",
        "is_partial",
        "on_failure",
        "on_reply",
        "peer",
        "reader",
        "received",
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
        """Bytes."""
        self.is_answered = False
        """Outbound: the answer has begun to arrive."""
        self.is_partial = False
        """Inbound: a request has begun to arrive and is not whole."""


class Streams:
    """All streams of a node.

    Args:
        context: The node's shared state.
        codec: Frames and unframes messages.
        plain_codec: The same without compression.
        on_request: Takes each whole inbound message; it answers with `answer`, or not at all.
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
        self._open: dict[Stream, _Conversation] = {}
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
        """Connect, write a message and wait for the answer.

        Args:
            to: The peer's address.
            message: The request.
            on_reply: Called with the answer, unless `on_failure` is called.
            on_failure: Called with the reason if there is no answer.
            deadline: When to give up. None for `tcp_timeout` from now, renewed when the answer
                begins: a large state may take its time as long as it arrives.
        """
        context = self._context
        self._numbers += 1
        stream = Stream(inbound=False, number=self._numbers)
        conversation = _Conversation(to, self._codec.reader(True), on_reply, on_failure)
        conversation.is_answered = deadline is not None
        self._open[stream] = conversation
        data = self._pack(message, True)
        context.count("tcp.connect")
        context.count("tcp.sent", len(data))
        context.effects.append(OpenStream(stream, to, data))
        if deadline is None:
            deadline = context.now + context.config.tcp_timeout
        context.set_timer(StreamDeadline(stream), deadline)
        return stream

    def abandon(self, stream: Stream) -> None:
        """Close a stream without calling anyone back."""
        if stream in self._open:
            self._close(stream)

    def close_all(self, reason: str) -> None:
        """Close every stream and report `reason` to those that wait for an answer."""
        for stream, conversation in list(self._open.items()):
            self._close(stream)
            if conversation.on_failure is not None:
                conversation.on_failure(reason)

    def answer(self, stream: Stream, message: StreamMessage) -> None:
        """Write the answer to an inbound stream and close it."""
        data = self._pack(message, False)
        self._context.count("tcp.sent", len(data))
        self._context.effects.append(WriteStream(stream, data))
        self._close(stream)

    def read(self, data: bytes, *, is_answer: bool) -> StreamMessage | None:
        """The message in the bytes of one side; None if it is not whole.

        Raises:
            MalformedMessage: If the bytes are no message.
        """
        return self._codec.reader(is_answer).feed(data)

    # --- inputs -----------------------------------------------------------------------------------

    def on_opened(self, stream: Stream, peer: Address) -> None:
        """A peer connected."""
        context = self._context
        context.count("tcp.accept")
        if self._inbound >= context.config.streams_max:
            context.effects.append(CloseStream(stream))
            context.drop(peer, "full", f"more than {context.config.streams_max} streams")
            return
        self._inbound += 1
        self._open[stream] = _Conversation(peer, self._codec.reader(False))
        context.set_timer(StreamDeadline(stream), context.now + context.config.tcp_timeout)

    def on_received(self, stream: Stream, data: bytes) -> None:
        """The next bytes arrived."""
        conversation = self._open.get(stream)
        if conversation is None:
            return  # Closed by us; these bytes were on their way.
        conversation.received += len(data)
        try:
            message = conversation.reader.feed(data)
        except MalformedMessage as error:
            if stream.inbound and isinstance(error, UnwrapFailed):
                # Perhaps a member with another key: its operator should see the reason.
                self.answer(stream, ErrorReply(str(error)))
            else:
                self._close(stream)
            self._report(conversation, "stream", str(error))
            return
        if isinstance(message, PushPull):
            self._context.sample("memberlist.size.remote", conversation.received)
        if message is None:
            self._go_on(stream, conversation)
        elif conversation.on_reply is not None:
            self._close(stream)
            problem = conversation.on_reply(message)
            if problem:
                self._context.drop(conversation.peer, "stream", problem)
        else:
            self._on_request(stream, conversation.peer, message)
            self.abandon(stream)  # Closed without an answer if there was none.

    def on_ended(self, stream: Stream) -> None:
        """The peer will send no more."""
        conversation = self._open.get(stream)
        if conversation is None:
            return
        if _is_port_check(stream, conversation):
            self._close(stream)
        else:
            self._fail(stream, conversation, "stream", "the peer closed the stream too early")

    def on_failed(self, stream: Stream, reason: str) -> None:
        """The stream broke or could not be opened; the driver has forgotten it."""
        conversation = self._open.get(stream)
        if conversation is not None:
            self._forget(stream, conversation)
            if not _is_port_check(stream, conversation):
                self._report(conversation, "stream", reason)

    def on_deadline(self, timer: StreamDeadline) -> None:
        """The stream took too long."""
        conversation = self._open.get(timer.stream)
        if conversation is not None:
            self._fail(timer.stream, conversation, "timeout", "i/o timeout")

    # --- helpers ----------------------------------------------------------------------------------

    def _pack(self, message: StreamMessage, is_dialer: bool) -> bytes:
        codec = self._codec if self._context.is_compressing else self._plain_codec
        data = codec.pack(message, is_dialer)
        if isinstance(message, PushPull):
            self._context.state_bytes = len(data)
        if self._context.sent is not None:
            self._context.sent.add(type_on_stream(message), len(data))
        return data

    def _go_on(self, stream: Stream, conversation: _Conversation) -> None:
        """Part of a message is here: renew the deadline for an answer, count a request."""
        context = self._context
        if not stream.inbound:
            if not conversation.is_answered:
                conversation.is_answered = True
                context.set_timer(StreamDeadline(stream), context.now + context.config.tcp_timeout)
        elif not conversation.is_partial:
            # Requests that arrive in one piece, as pings do, are served whatever the load.
            conversation.is_partial = True
            self._partial += 1
            limit = context.config.inflight_push_pulls_max
            if self._partial > limit:
                self._fail(stream, conversation, "full", f"more than {limit} exchanges at a time")

    def _fail(self, stream: Stream, conversation: _Conversation, kind: str, reason: str) -> None:
        self._close(stream)
        self._report(conversation, kind, reason)

    def _report(self, conversation: _Conversation, kind: str, reason: str) -> None:
        if conversation.on_failure is not None:
            conversation.on_failure(reason)
        else:
            self._context.drop(conversation.peer, kind, reason)

    def _close(self, stream: Stream) -> None:
        self._forget(stream, self._open[stream])
        self._context.effects.append(CloseStream(stream))

    def _forget(self, stream: Stream, conversation: _Conversation) -> None:
        del self._open[stream]
        self._inbound -= stream.inbound
        self._partial -= conversation.is_partial
        self._context.cancel_timer(StreamDeadline(stream))


def _is_port_check(stream: Stream, conversation: _Conversation) -> bool:
    """Whether the peer sent nothing, as load balancers do to check a port. Not worth a report."""
    return stream.inbound and conversation.reader.is_empty
