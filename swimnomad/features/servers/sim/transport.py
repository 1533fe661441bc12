"""RPC between simulated servers, the counterpart of the live transport on port 4647.

Requests travel over simulated TCP (`streams`), so latency, partitions, bandwidth and `tcp` fault
rules apply. A dead process refuses or resets connections, and an unresponsive one times out as it
would on a live server (`raft.lanes`). Messages are not encoded: a `Frame` has the approximate
encoded length and carries the message object itself.
"""

import itertools
import math
from collections import deque
from collections.abc import Callable, Hashable
from functools import partial
from typing import Any, ClassVar, Final

from swimnomad.base.fault_table import FaultTable
from swimnomad.base.names import Address, Stream
from swimnomad.base.values import Value
from swimnomad.features.servers.sim.process_loop import ProcessLoop
from swimnomad.nomad.api import operations as api
from swimnomad.nomad.server_core.identity import ANY_SERVER, Recipient
from swimnomad.protocol.raft.inputs import Failure
from swimnomad.protocol.raft.lanes import (
    HANG_UPS_MAX,
    IDLE_CONNECTIONS,
    IDLE_TIMEOUT,
    IO_TIMEOUT,
    OURS,
    answer_time,
    lane_of,
)
from swimnomad.protocol.raft.log import ENTRY_OVERHEAD_BYTES
from swimnomad.protocol.raft.messages import AppendEntries, Request
from swimnomad.protocol.swim.inputs import StreamOpened, StreamReceived
from swimnomad.sim.host import Host
from swimnomad.sim.inbox import BACKLOG_MAX
from swimnomad.sim.network import Network
from swimnomad.sim.streams import StreamEnd, StreamInput, StreamNetwork

RPC_PORT: Final = 4647
MESSAGE_BYTES: Final = 128
"""Approximate size of a request or reply without log entries."""
_STATUS: Final = "status"
"""The lane for non-Raft requests."""


class Frame(bytes):
    """A message in transit: placeholder bytes of the encoded size, plus the message object."""

    message: object
    contents: bytes
    """The snapshot data that follows an `InstallSnapshot` request."""
    recipient = ANY_SERVER

    def __new__(cls, message: object, contents: bytes = b"") -> Frame:
        size = MESSAGE_BYTES + len(contents)
        if isinstance(message, AppendEntries) and message.entries:
            size += sum(len(entry.data) + ENTRY_OVERHEAD_BYTES for entry in message.entries)
        frame = super().__new__(cls, size)
        frame.message = message
        frame.contents = contents
        return frame


class Failed(Value, frozen=True):
    """The reason why a request got no reply."""

    failure: Failure
    reason: str


Report = Callable[[object], None]
"""Callback that receives a request's reply, or `Failed`, exactly once."""


class AgentCall(Value, frozen=True):
    """A request of the Agent API. `serve` gets the name of the node that it has reached."""

    serve: Callable[[str, Report], None]


class _Call:
    __slots__ = ("frame", "hang_ups", "needs_fresh", "report", "sent_at", "time", "to")

    def __init__(self, to: Address, frame: Frame, time: float, report: Report) -> None:
        self.to = to
        self.frame = frame
        self.time = time
        self.report = report
        self.sent_at = 0.0
        self.hang_ups = 0  # on fresh connections
        self.needs_fresh = False


class _Line:
    """An outgoing connection and its pending requests, which are answered in order."""

    __slots__ = ("calls", "is_alone", "is_fresh", "is_over", "silent_since", "stream", "to")

    def __init__(self, to: Address, stream: Stream, *, is_alone: bool, now: float) -> None:
        self.to = to
        self.stream = stream
        self.is_alone = is_alone
        self.is_fresh = True
        self.is_over = False
        self.silent_since = now
        self.calls: deque[_Call] = deque()

    @property
    def deadline(self) -> float:
        """The time at which the connection times out if nothing arrives."""
        if self.calls:
            return self.calls[0].sent_at + self.calls[0].time
        return self.silent_since + IDLE_TIMEOUT


class Visitor:
    """An incoming request awaiting its reply; replies are sent in request order."""

    __slots__ = ("contents", "recipient", "remote", "reply")

    def __init__(self, remote: Address, contents: bytes, recipient: Recipient) -> None:
        self.remote = remote
        self.recipient = recipient
        self.contents = contents
        self.reply: object = None


Serve = Callable[[object, Visitor], None]
"""Request handler, which replies through `RequestPort.answer`, immediately or later."""


class RequestPort:
    """The RPC port of one server process, a `StreamHost` separate from the gossip port."""

    is_logged: ClassVar[bool] = False

    def __init__(
        self,
        host: Host,
        loop: ProcessLoop,
        network: Network,
        streams: StreamNetwork,
        serve: Serve,
    ) -> None:
        """Start listening and pass incoming requests to `serve`."""
        self.name = host.name
        self.region = host.region
        self.address = Address(host.address.host, RPC_PORT)
        self.faults: FaultTable = host.faults
        self.boots = host.boots
        self.needs_acks = False
        self.streams: dict[Stream, StreamEnd] = {}
        self._host = host
        self._loop = loop
        self._network = network
        self._stream_network = streams
        self._serve = serve
        self._outbound = itertools.count(1)
        self._inbound = itertools.count(1)
        self._lines: dict[Stream, _Line] = {}
        self._lanes: dict[Hashable, _Line] = {}
        self._idle: dict[Address, list[_Line]] = {}
        self._visits: dict[Stream, deque[Visitor]] = {}
        self._remotes: dict[Stream, Address] = {}
        self._places: dict[Visitor, Stream] = {}
        self._unaccepted = 0
        network.attach(self)

    def close(self) -> None:
        """Reset all connections and stop listening, after the process has died."""
        self._stream_network.abandon(self)
        self._network.detach(self)

    # --- client -----------------------------------------------------------------------------------

    def ask(
        self,
        to: Address,
        request: Request,
        contents: bytes,
        report: Report,
        recipient: Recipient = ANY_SERVER,
    ) -> None:
        """Send a Raft request on the connection for its lane."""
        call = _Call(to, Frame(request, contents), answer_time(request), report)
        call.frame.recipient = recipient
        self._send(call, lane_of(request))

    def ask_status(self, to: Address, request: api.Request[Any], report: Report) -> None:
        """Send a non-Raft request on the shared connection."""
        self._send(_Call(to, Frame(request), IO_TIMEOUT, report), _STATUS)

    def ask_alone(self, to: Address, request: api.Request[Any] | AgentCall, report: Report) -> None:
        """Send a request without a deadline on a pooled connection, where it delays no other."""
        self._send(_Call(to, Frame(request), math.inf, report), None)

    def abort_calls(self, to: Address, reason: str) -> None:
        """Fail the pending `ask_alone` requests to a server."""
        for line in list(self._lines.values()):
            if line.to == to and line.deadline == math.inf:
                self._hang_up(line, reason)

    def may_fail(self, to: Address) -> bool:
        """Return whether a request may fail because of a fault, a bad link or a missing server."""
        network = self._network
        peer = network.endpoint_at(to)
        if not isinstance(peer, RequestPort):
            return True
        # A request on a new connection takes two round trips.
        is_fast = partial(network.is_stream_faster_than, seconds=IO_TIMEOUT / 4)
        has_good_links = is_fast(self._host, peer._host) and is_fast(peer._host, self._host)
        return not has_good_links or peer._host.has_tcp_fault or self._host.has_tcp_fault

    def _send(self, call: _Call, lane: Hashable) -> None:
        if self._loop.has_ended:
            return
        if lane is None:
            line = self._idle_line(call)
        else:
            known = self._lanes.get((call.to, lane))
            if known is None or known.is_over:
                known = self._lanes[call.to, lane] = self._open(call.to, is_alone=False)
            line = known
        call.sent_at = self._loop.now
        line.calls.append(call)
        if end := self.streams.get(line.stream):
            self._stream_network.write(end, call.frame)

    def _idle_line(self, call: _Call) -> _Line:
        kept = self._idle.get(call.to, [])
        while kept and not call.needs_fresh:
            line = kept.pop()
            if not line.is_over:
                return line
        return self._open(call.to, is_alone=True)

    def _open(self, to: Address, *, is_alone: bool) -> _Line:
        stream = Stream(False, next(self._outbound))
        line = _Line(to, stream, is_alone=is_alone, now=self._loop.now)
        self._lines[stream] = line
        self._stream_network.dial(self, stream, to, b"")
        self._watch(line)
        return line

    def _watch(self, line: _Line) -> None:
        """Set a timer to check the connection for a timeout."""
        at = min(line.deadline, self._loop.now + IO_TIMEOUT)
        self._loop.set_timer(line.stream, at, partial(self._look, line))

    def _look(self, line: _Line) -> None:
        # Even a call without a deadline has one for connecting.
        has_dial_failed = line.deadline == math.inf and not self._is_connected(line)
        if line.deadline > self._loop.now and not has_dial_failed:
            self._watch(line)
            return
        self._hang_up(line, f"i/o timeout: no answer from {line.to}")

    def _is_connected(self, line: _Line) -> bool:
        end = self.streams.get(line.stream)
        return end is not None and end.peer is not None

    def _hang_up(self, line: _Line, reason: str) -> None:
        was_connected = self._is_connected(line)
        if (end := self.streams.get(line.stream)) is not None:
            self._stream_network.close(end)
        self._end_line(line, reason, was_connected=was_connected)

    def _on_answer(self, line: _Line, reply: object) -> None:
        call = line.calls.popleft()
        line.is_fresh = False
        line.silent_since = self._loop.now
        if line.is_alone:
            self._keep(line)
        call.report(reply)

    def _keep(self, line: _Line) -> None:
        """Keep an idle connection for reuse, or close it if the pool is full."""
        kept = [other for other in self._idle.get(line.to, ()) if not other.is_over]
        if len(kept) < IDLE_CONNECTIONS:
            kept.append(line)
        else:
            self._hang_up(line, "closed")
        self._idle[line.to] = kept

    def _end_line(
        self, line: _Line, reason: str, *, was_connected: bool, has_hung_up: bool = False
    ) -> None:
        """Fail or retry the pending requests of a connection that has ended."""
        line.is_over = True
        self._lines.pop(line.stream, None)
        self._loop.cancel_timer(line.stream)
        calls, line.calls = line.calls, deque()
        for call in calls:
            failure = Failure.LOST if was_connected else Failure.UNREACHABLE
            if has_hung_up and isinstance(call.frame.message, OURS):
                call.hang_ups += line.is_fresh
                if call.hang_ups < HANG_UPS_MAX:
                    call.needs_fresh = True
                    self._send(call, None)
                    continue
                failure = Failure.UNSUPPORTED
            call.report(Failed(failure, reason))

    # --- serving ----------------------------------------------------------------------------------

    def answer(self, visitor: Visitor, reply: object) -> None:
        """Reply to a request, if its connection is still open."""
        visitor.reply = reply
        stream = self._places.get(visitor)
        if stream is None:
            return
        visits, end = self._visits[stream], self.streams.get(stream)
        while visits and visits[0].reply is not None:
            answered = visits.popleft()
            del self._places[answered]
            if end is not None:
                self._stream_network.write(end, Frame(answered.reply))

    def _take_request(self, stream: Stream, frame: Frame) -> None:
        visitor = Visitor(self._remotes[stream], frame.contents, frame.recipient)
        self._visits[stream].append(visitor)
        self._places[visitor] = stream
        if type(frame.message) is AgentCall:
            frame.message.serve(self.name, partial(self.answer, visitor))
        else:
            self._serve(frame.message, visitor)

    def _end_visit(self, stream: Stream) -> None:
        self._remotes.pop(stream, None)
        for visitor in self._visits.pop(stream, ()):
            del self._places[visitor]

    # --- `StreamHost` implementation --------------------------------------------------------------

    def receive_datagram(self, data: bytes, source: Address) -> None:
        """Ignore the datagram: this port is TCP only."""

    def is_listening(self) -> bool:
        return not self._loop.has_ended

    def can_accept(self) -> bool:
        return self._unaccepted < BACKLOG_MAX

    def next_inbound(self) -> Stream:
        return Stream(True, next(self._inbound))

    def receive_stream(self, incoming: StreamInput) -> None:
        self._unaccepted += isinstance(incoming, StreamOpened)
        self._loop.read(partial(self._read, incoming))

    def _read(self, incoming: StreamInput) -> None:
        stream = incoming.stream
        match incoming:
            case StreamOpened(_, remote):
                self._unaccepted -= 1
                self._visits[stream] = deque()
                self._remotes[stream] = remote
            case StreamReceived(_, Frame() as data):
                if stream in self._visits:
                    self._take_request(stream, data)
                elif line := self._lines.get(stream):
                    self._on_answer(line, data.message)
            case _:
                self._on_end(incoming)

    def _on_end(self, incoming: StreamInput) -> None:
        """Handle a connection that was closed, has failed, or carries another protocol."""
        stream = incoming.stream
        end = self.streams.get(stream)
        if end is not None:
            self._stream_network.close(end)
        self._end_visit(stream)
        if line := self._lines.get(stream):
            reason = getattr(incoming, "reason", "EOF")
            was_connected = reason != "connection refused"
            self._end_line(line, reason, was_connected=was_connected, has_hung_up=was_connected)
