"""Outgoing Raft connections, and the outcome of each request sent on them.

`raft.lanes` assigns requests to connections. Connections are opened lazily, and requests on a
dedicated lane are pipelined.

Every request ends in a response, or in a failure that says whether it may have arrived. It cannot
have arrived if writing it never started. If the oldest request on a connection times out, the
connection is closed and all its requests fail.

A server that closes two fresh connections in response to a pre-vote or `Recall` is assumed not to
support it. Two are needed because a server that is shutting down would refuse the second.

Source: hashicorp/raft v1.1.3, net_transport.go.
"""

import math
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from typing import Final

import trio

from swimnomad.base.values import Value
from swimnomad.errors import MalformedMessage
from swimnomad.live.rpc.dialling import DialFailed
from swimnomad.live.rpc.raft.codec import encode_request
from swimnomad.live.rpc.raft.entries import RaftWireLimits
from swimnomad.live.rpc.raft.reader import ReplyReader
from swimnomad.live.tls.failures import describe_failure
from swimnomad.nomad.server_core.identity import (
    Recipient,
)
from swimnomad.protocol.raft import lanes
from swimnomad.protocol.raft.inputs import Failure
from swimnomad.protocol.raft.messages import Reply, Request
from swimnomad.protocol.raft.servers import ServerAddress

RAFT: Final = 2
"""The protocol byte of a Raft connection."""
_WRITE_BYTES: Final = 64 * 1024

Contents = Callable[[], AsyncGenerator[bytes]]
"""A function that yields snapshot data in chunks, raising OSError if it cannot be read."""


class RaftLimits(Value, frozen=True):
    """Limits for the Raft transport. Durations are in seconds.

    Nomad allows 128 requests in flight and 3 idle connections, with a 10 s timeout.
    """

    wire: RaftWireLimits = RaftWireLimits()
    io_timeout: float = lanes.IO_TIMEOUT
    idle_timeout: float = lanes.IDLE_TIMEOUT
    idle_connections: int = lanes.IDLE_CONNECTIONS
    waiting_max: int = 256
    """Maximum number of requests queued per connection; the oldest fails when the queue is full."""
    in_flight_max: int = 128
    """Maximum number of unanswered requests per incoming connection before reading pauses."""
    stall_timeout: float = 60.0
    """How long a peer may stall while sending a request or reading responses."""
    unanswered_bytes_max: int = 256 * 1024 * 1024
    """Maximum total bytes of unanswered requests; the peer that exceeds it is disconnected."""


class RaftCall:
    """An outgoing Raft request in progress."""

    __slots__ = (
        "contents",
        "hang_ups",
        "needs_fresh",
        "number",
        "recipient",
        "request",
        "sent_at",
        "to",
    )

    def __init__(
        self,
        to: ServerAddress,
        request: Request,
        number: int,
        contents: Contents | None,
        recipient: Recipient,
    ) -> None:
        self.to = to
        self.recipient = recipient
        self.request = request
        self.number = number
        self.contents = contents
        self.sent_at = 0.0
        self.hang_ups = 0  # on fresh connections
        self.needs_fresh = False

    def time_limit(self, io_timeout: float) -> float:
        """Return the response timeout in seconds."""
        return lanes.answer_time(self.request, io_timeout)


class LineFailed(Value, frozen=True):
    """A request got no response. `hung_up` means that the peer closed the connection."""

    failure: Failure
    reason: str
    hung_up: bool = False


Report = Callable[[RaftCall, Reply | LineFailed], None]
Open = Callable[[ServerAddress], Awaitable[trio.abc.Stream]]
"""A function that opens a Raft connection or raises `DialFailed`."""


class RaftLine:
    """One outgoing Raft connection, with pipelined requests and in-order responses."""

    def __init__(
        self, to: ServerAddress, open_to: Open, protocol: int, limits: RaftLimits, report: Report
    ) -> None:
        self._to = to
        self._open = open_to
        self._protocol = protocol
        self._limits = limits
        self._report = report
        self._waiting: deque[RaftCall] = deque()
        self._sent: deque[RaftCall] = deque()
        self._reader = ReplyReader()
        self._more = trio.Event()
        self._scope = trio.CancelScope()
        self._reason = ""
        self._hung_up = False
        self.is_over = False
        self.is_fresh = True

    def ask(self, call: RaftCall) -> None:
        """Queue a request for sending."""
        assert not self.is_over
        if len(self._waiting) >= self._limits.waiting_max:
            reason = f"too many pending requests to {self._to}"
            self._report(self._waiting.popleft(), LineFailed(Failure.UNREACHABLE, reason))
        self._waiting.append(call)
        self._more.set()

    def close(self) -> None:
        """Close the connection, failing any outstanding requests."""
        self._scope.cancel()

    async def run(self) -> None:
        """Open and run the connection; every call's outcome is reported before this returns."""
        try:
            with self._scope:
                connection = await self._open(self._to)
                try:
                    await self._converse(connection)
                finally:
                    await trio.aclose_forcefully(connection)
            if self._scope.cancelled_caught:
                self._reason = self._reason or f"i/o timeout: no answer from {self._to}"
        except DialFailed as failed:
            self._reason = str(failed)
        finally:
            self._end()

    async def _converse(self, connection: trio.abc.Stream) -> None:
        self._renew_deadline()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._write, connection)
            await self._read(connection)
            nursery.cancel_scope.cancel()

    async def _read(self, connection: trio.abc.Stream) -> None:
        reason = "EOF"
        try:
            while data := await connection.receive_some():
                for reply in self._reader.receive(bytes(data)):
                    call = self._sent.popleft()
                    self.is_fresh = False
                    self._renew_deadline()
                    self._report(call, reply)
            self._hung_up = True
        except trio.BrokenResourceError as error:
            self._hung_up = True
            reason = describe_failure(error)
        except trio.ClosedResourceError:
            reason = "closed"
        except MalformedMessage as error:
            reason = f"invalid response: {error}"
        self._reason = self._reason or f"connection to {self._to}: {reason}"

    async def _write(self, connection: trio.abc.Stream) -> None:
        try:
            while True:
                if not self._waiting:
                    self._more = trio.Event()
                    await self._more.wait()
                await self._write_some(connection)
        except trio.BrokenResourceError as error:
            # Let the reader continue: the peer's last bytes may explain the failure.
            self._reason = f"connection to {self._to}: {describe_failure(error)}"
        except trio.ClosedResourceError:
            pass
        except OSError as error:
            self._reason = f"cannot read the snapshot: {error}"
            self._scope.cancel()

    async def _write_some(self, connection: trio.abc.Stream) -> None:
        """Write queued requests, batching small ones and sending a snapshot on its own."""
        data = bytearray()
        while self._waiting and len(data) < _WRITE_BYTES:
            call = self._waiting.popleft()
            call.sent_at = trio.current_time()
            self._sent.append(call)
            self._reader.asked(call.request)
            data += encode_request(call.request, self._protocol, call.recipient)
            if call.contents is not None:
                self._renew_deadline()
                await connection.send_all(data)
                async with aclosing(call.contents()) as pieces:
                    async for piece in pieces:
                        await connection.send_all(piece)
                return
        self._renew_deadline()
        await connection.send_all(data)

    def _renew_deadline(self) -> None:
        if self._sent:
            oldest = self._sent[0]
            at = oldest.sent_at + oldest.time_limit(self._limits.io_timeout)
        elif self._waiting:
            at = math.inf  # the writer is about to send them
        else:
            at = trio.current_time() + self._limits.idle_timeout
        self._scope.deadline = at

    def _end(self) -> None:
        self.is_over = True
        reason = self._reason or "closed"
        sent, self._sent = self._sent, deque()
        waiting, self._waiting = self._waiting, deque()
        for call in sent:
            self._report(call, LineFailed(Failure.LOST, reason, self._hung_up))
        for call in waiting:
            self._report(call, LineFailed(Failure.UNREACHABLE, reason))


class Lines:
    """All outgoing Raft connections of a server.

    Args:
        nursery: The nursery that runs the connections.
        open_to: Opens a connection.
        protocol: Our Raft protocol version, 2 or 3.
        limits: See `RaftLimits`.
        report: Called once for each call, when it ends.
    """

    def __init__(
        self,
        nursery: trio.Nursery,
        open_to: Open,
        protocol: int,
        limits: RaftLimits,
        report: Report,
    ) -> None:
        self._nursery = nursery
        self._open = open_to
        self._protocol = protocol
        self._limits = limits
        self._report = report
        self._lanes: dict[tuple[ServerAddress, lanes.Lane], RaftLine] = {}
        self._idle: dict[ServerAddress, list[RaftLine]] = {}
        self._lines = 0

    @property
    def count(self) -> int:
        """Connections that are open or being opened."""
        return self._lines

    def ask(self, call: RaftCall) -> None:
        """Send a request on the connection assigned to its type."""
        lane = lanes.lane_of(call.request)
        if lane is not None:
            key = (call.to, lane)
            line = self._lanes.get(key)
            if line is None or line.is_over:
                line = self._lanes[key] = self._start(call.to, self._report)
        else:
            line = self._idle_line(call)
        line.ask(call)

    def _idle_line(self, call: RaftCall) -> RaftLine:
        kept = self._idle.get(call.to, [])
        while kept and not call.needs_fresh:
            line = kept.pop()
            if not line.is_over:
                return line
        return self._start_alone(call.to)

    def _start_alone(self, to: ServerAddress) -> RaftLine:
        def report(call: RaftCall, outcome: Reply | LineFailed) -> None:
            if not isinstance(outcome, LineFailed):
                self._keep(to, line)
            elif outcome.hung_up and isinstance(call.request, lanes.OURS):
                call.hang_ups += line.is_fresh
                if call.hang_ups < lanes.HANG_UPS_MAX:
                    call.needs_fresh = True
                    self.ask(call)
                    return
                outcome = LineFailed(Failure.UNSUPPORTED, outcome.reason, hung_up=True)
            self._report(call, outcome)

        line = self._start(to, report)
        return line

    def _keep(self, to: ServerAddress, line: RaftLine) -> None:
        kept = [other for other in self._idle.get(to, []) if not other.is_over]
        if len(kept) < self._limits.idle_connections:
            kept.append(line)
        else:
            line.close()
        self._idle[to] = kept

    def _start(self, to: ServerAddress, report: Report) -> RaftLine:
        line = RaftLine(to, self._open, self._protocol, self._limits, report)
        self._nursery.start_soon(self._run, to, line)
        self._lines += 1
        return line

    async def _run(self, to: ServerAddress, line: RaftLine) -> None:
        try:
            await line.run()
        finally:
            self._lines -= 1
            for key, other in list(self._lanes.items()):
                if other is line:
                    del self._lanes[key]
            kept = [other for other in self._idle.get(to, []) if other is not line]
            if kept:
                self._idle[to] = kept
            else:
                self._idle.pop(to, None)
