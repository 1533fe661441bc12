"""A trio driver for `YamuxSession`, with one reader task and one writer task.

Yamux streams are exposed as trio streams.

**Writing.** A sender queues its frames and wakes the writer, which writes everything queued at
once, so small frames from many streams share a system call. A sender blocks when its stream's
window is exhausted, or when the session's output queue is full because the connection is slow. The
session ends if a write stalls for `write_timeout` seconds.

**Reading.** Incoming data is appended to its stream and that stream's reader is woken. An unread
stream never blocks the others, because the window bounds its buffer.

**Shutdown.** When the connection breaks, the peer violates the protocol or `end` is called, all
waiting tasks are woken and `run` returns. Data already received can still be read. Queued frames
get one second to be flushed.

A stream ID may be reused while the old `MuxStream` is still referenced. A `MuxStream` therefore
acts on the session only while it is the current entry in the session's table.

Source: hashicorp/yamux v0.1.2, spec.md, session.go.
"""

import operator
from collections import deque
from contextlib import AbstractContextManager
from typing import Final

import trio

from swimnomad.live.rpc.disconnect import Disconnect
from swimnomad.live.rpc.failures import SessionClosed, StreamsExhausted
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.waiter import Waiter
from swimnomad.live.rpc.yamux import session as yamux

READ_BYTES: Final = 65_536
WRITE_BYTES: Final = 262_144
"""Maximum number of bytes per write; each write must finish within `write_timeout`."""
OUTPUT_BYTES_MAX: Final = 524_288
"""Size of the output queue at which senders block."""
FRAME_BYTES: Final = 65_536
"""Maximum payload queued at a time, so that a large call does not delay small ones."""
END_LINGER: Final = 1.0
"""Seconds allowed for flushing queued frames after the session ends."""
CLOSE_LINGER: Final = 10.0
"""Seconds to wait for the peer to close its side of a stream before resetting it."""
CLOSING_MAX: Final = 4096
"""Maximum number of half-closed streams; beyond this, the oldest is reset early."""


class MuxStream(trio.abc.HalfCloseableStream):
    """One stream of a session. One task may send and one receive at a time.

    Errors are trio's: `BrokenResourceError` if the peer reset the stream or the session ended,
    `ClosedResourceError` after we closed it.

    Attributes:
        session: The session it belongs to.
        number: The yamux stream ID.
        sent_bytes: Bytes handed to the session.
    """

    __slots__ = (
        "_chunks",
        "_closed",
        "_disconnect",
        "_ended",
        "_finished",
        "_is_sending",
        "_lost",
        "_receiving",
        "_sending",
        "number",
        "sent_bytes",
        "session",
    )

    def __init__(self, session: MuxSession, number: int) -> None:
        self.session = session
        self.number = number
        self.sent_bytes = 0
        self._chunks: deque[bytes] = deque()
        self._receiving = Waiter()
        self._sending = Waiter()
        self._is_sending = False
        self._ended = False  # the peer sends no more
        self._finished = False  # we send no more
        self._closed = False  # our user has closed it
        self._lost = ""  # why it is gone, if it broke
        self._disconnect = Disconnect()

    @property
    def is_usable(self) -> bool:
        """Whether both directions are open and everything received has been read."""
        return not (self._ended or self._finished or self._closed or self._lost or self._chunks)

    # --- receiving --------------------------------------------------------------------------------

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Receive up to `max_bytes` bytes, or b"" once the peer has half-closed."""
        if max_bytes is not None and operator.index(max_bytes) < 1:
            raise ValueError("max_bytes must be >= 1")
        if self._receiving.is_taken:
            raise trio.BusyResourceError("another task is already receiving on this stream")
        if self._chunks or self._ended or self._lost or self._closed:
            await trio.lowlevel.checkpoint()
        else:
            await self._receiving.wait()
        if self._closed:
            raise trio.ClosedResourceError("this stream was closed")
        if self._chunks:
            data = self._take(max_bytes)
            self.session._consumed(self, len(data))
            return data
        if self._ended:
            return b""
        assert self._lost, "woken without data, EOF or an error"
        raise trio.BrokenResourceError(self._lost)

    def _take(self, max_bytes: int | None) -> bytes:
        chunks = self._chunks
        if max_bytes is None and len(chunks) > 1:
            data = b"".join(chunks)
            chunks.clear()
            return data
        data = chunks.popleft()
        if max_bytes is not None and len(data) > max_bytes:
            chunks.appendleft(data[max_bytes:])
            data = data[:max_bytes]
        return data

    # --- sending ----------------------------------------------------------------------------------

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Send all of `data`, blocking while the send window or the output queue is full."""
        self._begin_sending()
        try:
            await trio.lowlevel.checkpoint_if_cancelled()
            sent = self._send_now(data)
            if sent < len(data):
                view = memoryview(data)
                while sent < len(data):
                    await self._wait_sendable()
                    sent += self._send_now(view[sent:])
            else:
                await trio.lowlevel.cancel_shielded_checkpoint()
        finally:
            self._is_sending = False

    async def wait_send_all_might_not_block(self) -> None:
        """Wait until at least one byte could be sent."""
        self._begin_sending()
        try:
            await trio.lowlevel.checkpoint()
            self._check_sendable()
            session = self.session
            while session._is_congested or not session._core.send_credit(self.number):
                await self._wait_sendable()
        finally:
            self._is_sending = False

    def _begin_sending(self) -> None:
        if self._is_sending:
            raise trio.BusyResourceError("another task is sending on this stream")
        self._is_sending = True

    def _send_now(self, data: bytes | bytearray | memoryview) -> int:
        """Queue as much as possible without blocking and return the byte count."""
        self._check_sendable()
        session = self.session
        if session._is_congested:
            return 0
        piece = data if len(data) <= FRAME_BYTES else memoryview(data)[:FRAME_BYTES]
        sent = session._send(self.number, piece)
        self.sent_bytes += sent
        return sent

    async def _wait_sendable(self) -> None:
        self._check_sendable()
        session = self.session
        if session._is_congested:
            await session._room.park()
        elif not session._core.send_credit(self.number):
            await self._sending.wait()
        else:
            await trio.lowlevel.checkpoint()
        self._check_sendable()

    def _check_sendable(self) -> None:
        if self._closed or self._finished:
            raise trio.ClosedResourceError("this stream was closed")
        if self._lost:
            raise trio.BrokenResourceError(self._lost)

    # --- the end ----------------------------------------------------------------------------------

    async def send_eof(self) -> None:
        """Half-close the stream; data from the peer can still be received."""
        if self._is_sending:
            raise trio.BusyResourceError("another task is sending on this stream")
        if self._closed:
            raise trio.ClosedResourceError("this stream was closed")
        await trio.lowlevel.checkpoint()
        if not self._finished:
            self._check_sendable()
            self._finished = True
            self.session._finish(self)

    async def aclose(self) -> None:
        """Close the stream and yield to other tasks."""
        self.close()
        await trio.lowlevel.checkpoint()

    def close(self) -> None:
        """Close the stream; it is reset later if the peer does not close its side."""
        if not self._closed:
            self._set_closed()
            self.session._close(self)

    def reset(self) -> None:
        """Abort the stream in both directions immediately."""
        if not self._closed:
            self._set_closed()
            self.session._reset(self)

    def _set_closed(self) -> None:
        self._closed = True
        self._chunks.clear()
        self._wake()

    def until_peer_leaves(self, grace: float) -> AbstractContextManager[trio.CancelScope]:
        """Return a context that is cancelled when the peer disconnects.

        It is cancelled immediately if the stream breaks, or `grace` seconds after a half-close.
        """
        return self._disconnect.watch(grace, is_gone=bool(self._lost), has_ended=self._ended)

    def _update_disconnect(self) -> None:
        self._disconnect.update(is_gone=bool(self._lost), has_ended=self._ended)

    # --- session notifications --------------------------------------------------------------------

    def _feed(self, data: bytes) -> None:
        self._chunks.append(data)
        self._receiving.wake()

    def _on_end(self) -> None:
        self._ended = True
        self._receiving.wake()
        self._update_disconnect()

    def _on_lost(self, reason: str) -> None:
        if not self._lost:
            self._lost = reason
            self._wake()
            self._update_disconnect()

    def _wake(self) -> None:
        self._receiving.wake()
        self._sending.wake()


class MuxSession:
    """One side of a session over `connection`, which it owns and closes.

    Args:
        connection: The transport. A dialler must already have sent the protocol byte.
        role: Whether we dialled or accepted it.
        limits: See `RpcLimits`.

    Attributes:
        ended: Set once the session is over.
        failure: The connection error that ended the session, if any.
    """

    def __init__(
        self, connection: trio.abc.Stream, role: yamux.YamuxRole, limits: RpcLimits | None = None
    ) -> None:
        self._limits = RpcLimits() if limits is None else limits
        self._connection = connection
        self._core = yamux.YamuxSession(role, self._limits.of_session(), trio.current_time())
        self._streams: dict[int, MuxStream] = {}
        self._incoming: deque[MuxStream] = deque()
        self._closing: deque[tuple[float, int]] = deque()  # when to reset which stream
        self._accepting = trio.lowlevel.ParkingLot()
        self._opening = trio.lowlevel.ParkingLot()
        self._room = trio.lowlevel.ParkingLot()
        self._writer = Waiter()
        self._reading = trio.CancelScope()
        self._writing = trio.CancelScope()
        self.ended = trio.Event()
        self.failure: Exception | None = None

    @property
    def reason(self) -> str:
        """Why the session ended; empty while it is open."""
        return self._core.reason

    @property
    def is_open(self) -> bool:
        """Whether new streams can be opened, now or when earlier ones are acknowledged."""
        return not self._core.is_closed and not self._core.is_refused

    @property
    def stream_count(self) -> int:
        """The number of open streams, whichever side opened them."""
        return self._core.stream_count

    # --- public interface -------------------------------------------------------------------------

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the session until it ends, then close the connection. Peer errors are not raised."""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._write_until_ended)
                task_status.started()
                with self._reading:
                    await self._read_until_ended()
        finally:
            self.end()
            await trio.aclose_forcefully(self._connection)

    async def open(self) -> MuxStream:
        """Open a stream, blocking while too many streams are unacknowledged.

        Raises:
            SessionClosed: The session has ended or the peer accepts no new streams.
        """
        await trio.lowlevel.checkpoint_if_cancelled()
        while True:
            try:
                number = self._core.open_stream()
                break
            except StreamsExhausted:
                await self._opening.park()
        stream = self._streams[number] = MuxStream(self, number)
        self._wake_writer()
        await trio.lowlevel.cancel_shielded_checkpoint()
        return stream

    async def accept(self) -> MuxStream:
        """Wait for the next stream opened by the peer; it may already have been reset.

        Raises:
            SessionClosed: The session has ended.
        """
        await trio.lowlevel.checkpoint()
        while not self._incoming or self._core.is_closed:
            if self._core.is_closed:
                raise SessionClosed(self._core.reason)
            await self._accepting.park()
        stream = self._incoming.popleft()
        self._core.accepted(stream.number)
        self._wake_writer()
        return stream

    def refuse_streams(self) -> None:
        """Send a go-away, which tells the peer to stop opening streams."""
        self._core.go_away()
        self._wake_writer()

    def end(self, reason: str = "session shutdown") -> None:
        """End the session, unless it has already ended."""
        self._core.end(reason)
        if self.ended.is_set():
            return
        self.ended.set()
        self._reading.cancel()
        self._writing.deadline = trio.current_time() + END_LINGER
        streams, self._streams = self._streams, {}
        for stream in streams.values():
            stream._on_lost(self._core.reason)
        self._incoming.clear()
        self._closing.clear()
        for lot in (self._accepting, self._opening, self._room):
            lot.unpark_all()
        self._writer.wake()

    def _break(self, error: Exception) -> None:
        if self.failure is None and not self._core.is_closed:
            self.failure = error
        self.end("connection reset by peer")

    # --- reading ----------------------------------------------------------------------------------

    async def _read_until_ended(self) -> None:
        connection, core = self._connection, self._core
        while not core.is_closed:
            try:
                data = await connection.receive_some(READ_BYTES)
            except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
                self._break(error)
                return
            if not data:
                self.end("EOF")
                return
            self._apply(core.receive(data, trio.current_time()))
            if core.output_bytes:
                self._writer.wake()

    def _apply(self, events: list[yamux.YamuxEvent]) -> None:
        streams = self._streams
        for event in events:
            kind = type(event)
            if kind is yamux.DataReceived:
                assert isinstance(event, yamux.DataReceived)
                stream = streams.get(event.stream)
                if stream is not None:
                    stream._feed(event.data)
            else:
                self._apply_rare(event)

    def _apply_rare(self, event: yamux.YamuxEvent) -> None:
        streams = self._streams
        match event:
            case yamux.WindowGrew(number):
                if number in streams:
                    streams[number]._sending.wake()
            case yamux.PeerOpened(number):
                stream = streams[number] = MuxStream(self, number)
                self._incoming.append(stream)
                self._accepting.unpark()
            case yamux.StreamAcked():
                self._wake_openers()
            case yamux.PeerFinished(number):
                if number in streams:
                    stream = streams[number]
                    stream._on_end()
                    if stream._finished:
                        del streams[number]
            case yamux.StreamReset(number):
                if number in streams:
                    stream = streams.pop(number)
                    stream._chunks.clear()
                    stream._on_lost("stream reset")
                self._wake_openers()
            case yamux.GoAwayReceived():
                self._wake_openers()  # so that they raise SessionClosed
            case yamux.SessionEnded(reason):
                self.end(reason)
            case yamux.DataReceived() | yamux.PingAnswered():
                pass

    def _wake_openers(self) -> None:
        if self._opening:
            self._opening.unpark_all()

    # --- what the streams call --------------------------------------------------------------------

    @property
    def _is_congested(self) -> bool:
        return self._core.output_bytes >= OUTPUT_BYTES_MAX

    def _send(self, number: int, data: bytes | bytearray | memoryview) -> int:
        sent = self._core.send(number, data)
        if sent:
            self._writer.wake()
        return sent

    def _consumed(self, stream: MuxStream, count: int) -> None:
        if self._streams.get(stream.number) is stream:
            self._core.consumed(stream.number, count)
            self._wake_writer()

    def _finish(self, stream: MuxStream) -> None:
        if self._streams.get(stream.number) is stream:
            self._core.finish(stream.number)
            if stream._ended:
                del self._streams[stream.number]
            self._wake_writer()

    def _close(self, stream: MuxStream) -> None:
        if self._streams.get(stream.number) is not stream:
            return
        del self._streams[stream.number]
        if stream._ended:
            self._core.finish(stream.number)
        else:
            self._core.abandon(stream.number)
            self._closing.append((trio.current_time() + CLOSE_LINGER, stream.number))
            if len(self._closing) > CLOSING_MAX:
                self._cut_off(self._closing.popleft()[1])
        self._wake_writer()

    def _reset(self, stream: MuxStream) -> None:
        if self._streams.get(stream.number) is stream:
            del self._streams[stream.number]
            self._core.reset(stream.number)
            self._wake_openers()
            self._wake_writer()

    def _cut_off(self, number: int) -> None:
        if number not in self._streams:  # else the peer has used the id again
            self._core.reset(number)
            self._wake_openers()

    # --- writing ----------------------------------------------------------------------------------

    def _wake_writer(self) -> None:
        if self._core.output_bytes:
            self._writer.wake()

    async def _write_until_ended(self) -> None:
        core = self._core
        with self._writing:
            while True:
                self._on_time()
                data = core.take_output()
                if data:
                    if self._room:
                        self._room.unpark_all()
                    if not await self._write(data):
                        return
                elif core.is_closed:
                    return
                else:
                    with trio.move_on_at(self._next_deadline()):
                        await self._writer.wait()

    async def _write(self, data: bytes) -> bool:
        """Write all data; return False if the connection breaks or times out."""
        view = memoryview(data)
        for begin in range(0, len(data), WRITE_BYTES):
            with trio.move_on_after(self._limits.write_timeout) as writing:
                try:
                    await self._connection.send_all(view[begin : begin + WRITE_BYTES])
                except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
                    # Let the reader finish: it may get a better error, such as a TLS alert.
                    with trio.move_on_after(END_LINGER):
                        await self.ended.wait()
                    self._break(error)
                    return False
            if writing.cancelled_caught:
                self.end("connection write timeout")
                return False
        return True

    def _next_deadline(self) -> float:
        deadline = self._core.next_deadline
        return min(deadline, self._closing[0][0]) if self._closing else deadline

    def _on_time(self) -> None:
        now = trio.current_time()
        while self._closing and self._closing[0][0] <= now:
            self._cut_off(self._closing.popleft()[1])
        if self._core.next_deadline <= now:
            self._apply(self._core.on_time(now))
