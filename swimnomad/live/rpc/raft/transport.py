"""The Raft transport on port 4647, used by the task that owns the Raft node.

The task sends requests with `send` and responds with `answer`. Responses, failures and incoming
requests arrive in its inbox. A malformed request is logged and closes its connection, and one with
an incompatible protocol version or another recipient is refused here. The node decides whether to
accept the sender.

Source: hashicorp/raft v1.1.3, net_transport.go.
"""

import itertools
from collections import deque
from collections.abc import Callable
from typing import Final, Protocol

import trio

from swimnomad.base.names import Address
from swimnomad.errors import MalformedMessage
from swimnomad.live.rpc.dialling import Dial, DialFailed, Dialler
from swimnomad.live.rpc.raft.answers import encode_reply
from swimnomad.live.rpc.raft.codec import Asked, protocol_refusal
from swimnomad.live.rpc.raft.connections import (
    RAFT,
    Contents,
    LineFailed,
    Lines,
    RaftCall,
    RaftLimits,
)
from swimnomad.live.rpc.raft.reader import RequestReader, SnapshotPiece
from swimnomad.live.rpc.service import RpcLog, no_log
from swimnomad.live.runtime.inbox import Inbox
from swimnomad.live.tls.contexts import TlsClient
from swimnomad.nomad.server_core.identity import (
    ANY_SERVER,
    Recipient,
)
from swimnomad.protocol.raft.inputs import (
    Failure,
    ReplyReceived,
    RequestFailed,
    RequestReceived,
    SnapshotNotReceived,
    SnapshotReceived,
    Ticket,
)
from swimnomad.protocol.raft.messages import InstallSnapshot, Refusal, Reply, Request
from swimnomad.protocol.raft.servers import ServerAddress, split_address

DIAL_TIMEOUT: Final = 10.0


class SnapshotSink(Protocol):
    """The destination for snapshot data received from a leader."""

    async def write(self, data: bytes) -> None:
        """Store the next chunk.

        Raises:
            OSError: The write failed.
        """


class RaftTransport:
    """A server's incoming and outgoing Raft connections; sending requires `run`.

    Args:
        inbox: The node's input queue.
        protocol: Our Raft protocol version, 2 or 3.
        region: Our region, for verifying server certificates.
        tls: The TLS configuration; None for plaintext.
        limits: See `RaftLimits`.
        log: The log sink.
        dial: A replacement for `dial_tcp`.

    Attributes:
        check_recipient: Returns why a request for this recipient is refused, or "".
    """

    def __init__(
        self,
        inbox: Inbox,
        *,
        protocol: int = 2,
        region: str = "global",
        tls: TlsClient | None = None,
        limits: RaftLimits | None = None,
        log: RpcLog = no_log,
        dial: Dial | None = None,
    ) -> None:
        self.inbox = inbox
        self.protocol = protocol
        self.limits = RaftLimits() if limits is None else limits
        self.log = log
        self.unanswered_bytes = 0
        self.check_recipient: Callable[[Recipient], str] = lambda _: ""
        self._region = region
        self._dialler = Dialler(tls, DIAL_TIMEOUT, dial)
        self._lines: Lines | None = None
        self._tickets = itertools.count(1)
        self._open: dict[Ticket, _Slot] = {}

    @property
    def connection_count(self) -> int:
        """Outgoing connections that are open or being opened."""
        return 0 if self._lines is None else self._lines.count

    @property
    def ticket_count(self) -> int:
        """The number of incoming requests awaiting a response."""
        return len(self._open)

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the outgoing connections until cancelled."""
        assert self._lines is None, "a transport runs once"
        async with trio.open_nursery() as nursery:
            self._lines = Lines(
                nursery, self._open_connection, self.protocol, self.limits, self._report
            )
            task_status.started()
            try:
                await trio.sleep_forever()
            finally:
                self._lines = None  # The nursery is closing, but Raft may still call `send`.

    def send(
        self,
        to: ServerAddress,
        request: Request,
        number: int,
        contents: Contents | None = None,
        recipient: Recipient = ANY_SERVER,
    ) -> None:
        """Send a request; the inbox later gets a `ReplyReceived` or `RequestFailed`.

        Args:
            to: `ip:port`.
            request: The request to send.
            number: The ID that the outcome will carry.
            contents: For `InstallSnapshot`, the snapshot data, of exactly the declared size.
            recipient: The server that is expected at `to`.
        """
        call = RaftCall(to, request, number, contents, recipient)
        if self._lines is None:
            self._report(call, LineFailed(Failure.UNREACHABLE, "this server does not run Raft"))
        else:
            self._lines.ask(call)

    def answer(self, ticket: Ticket, reply: Reply) -> None:
        """Respond to a request; does nothing if its connection has closed."""
        slot = self._open.pop(ticket, None)
        if slot is not None:
            slot.answer(encode_reply(reply, self.protocol))

    def receive(self, ticket: Ticket, sink: SnapshotSink) -> None:
        """Stream the data that follows an `InstallSnapshot` into `sink`.

        The inbox later gets a `SnapshotReceived` or `SnapshotNotReceived`.
        """
        slot = self._open.get(ticket)
        if slot is None:
            self.inbox.post(SnapshotNotReceived(ticket, "the connection is closed"))
        else:
            slot.sink = sink
            slot.decided.set()

    async def serve(self, connection: trio.abc.Stream, remote: Address) -> None:
        """Serve an incoming Raft connection until it ends (a `RaftHandler`)."""
        inbound = _Incoming(self, connection, remote)
        try:
            await inbound.run()
        finally:
            inbound.end()

    def admit(self, slot: _Slot) -> Ticket:
        """Issue a ticket for an incoming request that awaits a response."""
        ticket = Ticket(next(self._tickets))
        self._open[ticket] = slot
        return ticket

    def forget(self, ticket: Ticket) -> None:
        """Discard a ticket whose response is no longer needed."""
        self._open.pop(ticket, None)

    async def _open_connection(self, to: ServerAddress) -> trio.abc.Stream:
        return await self._dialler.open(address_of(to), self._region, RAFT)

    def _report(self, call: RaftCall, outcome: Reply | LineFailed) -> None:
        if isinstance(outcome, LineFailed):
            self.inbox.post(RequestFailed(call.number, outcome.failure, outcome.reason))
        else:
            self.inbox.post(ReplyReceived(call.number, outcome))


def address_of(server: ServerAddress) -> Address:
    """Parse a Raft server address.

    Raises:
        DialFailed: It is not `ip:port`.
    """
    address = split_address(server)
    if address is None:
        raise DialFailed(f"dial tcp: address {server}: expected IP:port")
    return address


class _Slot:
    """An incoming request's position in its connection's response queue.

    Attributes:
        ticket: None if it was answered without asking the node.
        size: Bytes of the request.
        reply: The response, once it is available.
        decided: For a snapshot, set once the node has accepted or declined the data.
        sink: The destination for accepted snapshot data.
    """

    __slots__ = ("_inbound", "decided", "reply", "sink", "size", "ticket")

    def __init__(self, inbound: _Incoming, size: int) -> None:
        self._inbound = inbound
        self.size = size
        self.ticket: Ticket | None = None
        self.reply: bytes | None = None
        self.decided = trio.Event()
        self.sink: SnapshotSink | None = None

    def answer(self, reply: bytes) -> None:
        self.reply = reply
        self.decided.set()
        self._inbound.wake()


class _Incoming:
    """One incoming connection."""

    def __init__(
        self, transport: RaftTransport, connection: trio.abc.Stream, remote: Address
    ) -> None:
        self._transport = transport
        self._connection = connection
        self._remote = remote
        self._limits = transport.limits
        self._reader = RequestReader(self._limits.wire)
        self._slots: deque[_Slot] = deque()
        self._answered = trio.Event()
        self._room = trio.Event()
        self._held = 0  # bytes that count as unanswered

    async def run(self) -> None:
        """Read requests and write responses until either side closes the connection."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._write, nursery.cancel_scope)
            try:
                while (message := await self._next()) is not None:
                    assert isinstance(message, Asked)
                    await self._take(message)
            except MalformedMessage as error:
                text = "failed to decode incoming command"
                self._transport.log("error", text, error=error, remote_addr=self._remote)
            except trio.BrokenResourceError, trio.ClosedResourceError:
                pass
            nursery.cancel_scope.cancel()

    def end(self) -> None:
        """Discard all requests that still await a response."""
        for slot in self._slots:
            if slot.ticket is not None:
                self._transport.forget(slot.ticket)
        self._slots.clear()
        self._hold(-self._held)

    def wake(self) -> None:
        """Wake the writer because a response is ready."""
        self._answered.set()

    def _hold(self, size: int) -> None:
        self._held += size
        self._transport.unanswered_bytes += size

    # --- requests ---------------------------------------------------------------------------------

    async def _next(self) -> Asked | SnapshotPiece | None:
        """Read the next message, or return None at EOF."""
        reader = self._reader
        while True:
            message = reader.next()
            if message is not None:
                return message
            if reader.is_between_requests:
                data = await self._connection.receive_some()
            else:
                data = b""
                with trio.move_on_after(self._limits.stall_timeout):
                    data = await self._connection.receive_some()
            if not data:
                return None
            reader.receive(bytes(data))
            self._hold(len(data))
            if self._transport.unanswered_bytes > self._limits.unanswered_bytes_max:
                raise MalformedMessage("too many bytes in unanswered requests")

    async def _take(self, asked: Asked) -> None:
        """Deliver a request to the node, followed by its snapshot data if any."""
        while len(self._slots) >= self._limits.in_flight_max:
            self._room = trio.Event()
            await self._room.wait()
        size = self._held - self._reader.buffered_bytes - sum(slot.size for slot in self._slots)
        slot = _Slot(self, size)
        self._slots.append(slot)
        transport = self._transport
        refusal = protocol_refusal(asked.protocol, transport.protocol)
        if problem := transport.check_recipient(asked.recipient):
            refusal = Refusal(problem)
        if refusal is not None:
            slot.answer(encode_reply(refusal, transport.protocol))
        else:
            slot.ticket = transport.admit(slot)
            incoming = RequestReceived(slot.ticket, asked.request, str(self._remote))
            await transport.inbox.put(incoming, size)
        if isinstance(asked.request, InstallSnapshot):
            await slot.decided.wait()
            await self._take_contents(slot, asked.request.snapshot.size)

    async def _take_contents(self, slot: _Slot, size: int) -> None:
        """Read snapshot data, writing it to the sink if the node accepted it."""
        sink, ticket = slot.sink, slot.ticket
        missing: str | None = f"the connection closed before all {size} bytes were received"
        try:
            while True:
                piece = await self._next()
                if not isinstance(piece, SnapshotPiece):
                    raise trio.BrokenResourceError("EOF")
                self._hold(-len(piece.data))
                if sink is not None:
                    try:
                        await sink.write(piece.data)
                    except OSError as error:  # keep reading to reach the next request
                        missing, sink = f"cannot store the snapshot: {error}", None
                if piece.is_last:
                    if sink is not None:
                        missing = None
                    return
        finally:
            if slot.sink is not None and ticket is not None:
                inbox = self._transport.inbox
                if missing is None:
                    inbox.post(SnapshotReceived(ticket))
                else:
                    inbox.post(SnapshotNotReceived(ticket, missing))

    # --- answers ----------------------------------------------------------------------------------

    async def _write(self, scope: trio.CancelScope) -> None:
        """Write responses in request order."""
        try:
            while True:
                await self._answered.wait()
                self._answered = trio.Event()
                data = bytearray()
                while self._slots and self._slots[0].reply is not None:
                    slot = self._slots.popleft()
                    assert slot.reply is not None
                    data += slot.reply
                    self._hold(-slot.size)
                self._room.set()
                if not data:
                    continue
                with trio.move_on_after(self._limits.stall_timeout) as sending:
                    await self._connection.send_all(data)
                if sending.cancelled_caught:
                    raise trio.BrokenResourceError("the peer is not reading responses")
        except trio.BrokenResourceError as error:
            self._transport.log("debug", "failed to flush response", error=error)
        except trio.ClosedResourceError:
            pass
        scope.cancel()
