"""Matches the packets that the nodes of a journal have sent with those that were read or lost."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from zlib import crc32

from swimnomad.journal.losses import Machine, blockage
from swimnomad.protocol.swim.tap import Tap, TappedPacket
from swimnomad.protocol.wire.describe import Description

PATIENCE = 60.0
"""Seconds after which a packet that has not been read counts as lost."""


@dataclass(slots=True)
class Flight:
    """A packet that `node` has sent, or has received from a peer that is not in the journal.

    Attributes:
        peer: The other end; None if it is not in the journal.
        messages: The decoded messages, if decoding could not wait.
        blockage: The fault that was on its link when it was sent.
        failure: The error with which its connection ended.
        request: The packet that it answers on a connection.
        is_closed: Whether its sender has closed its connection.
        loss: The reason for which the network reported it as lost.
        rejection: The reason for which its receiver discarded it.
    """

    time: float
    node: Machine
    peer: Machine | None
    packet: TappedPacket
    tap: Tap
    messages: list[Description] | None = None
    read_at: float | None = None
    blockage: str = ""
    failure: str = ""
    request: Flight | None = None
    is_closed: bool = False
    loss: str = ""
    rejection: str = ""

    def problem(self, *, is_at_end: bool) -> str:
        """Return why the packet had no effect, or an empty string."""
        if self.read_at is not None or self.peer is None:
            return self.rejection
        state = self.peer.state_problem(self.time)
        if known := self.loss or self.blockage or state or self.failure:
            return known
        if self.request is not None and self.request.is_closed:
            return f"not read: {self.peer.name} had closed the connection"
        return "not read before the end" if is_at_end else f"not read within {PATIENCE:g} s"


class Flights:
    """The packets of the last `PATIENCE` seconds, in the order in which they were sent."""

    def __init__(self) -> None:
        self._flights: deque[Flight] = deque()
        self._equal: dict[tuple[Machine, Machine, int], deque[Flight]] = {}
        """The packets by sender, receiver and checksum. Gossip often repeats the same bytes."""
        self._latest: dict[tuple[Machine, Machine], Flight] = {}
        """The last packet on each link, apart from the data of streams."""

    def add(self, flight: Flight) -> None:
        """Add the latest packet."""
        self._flights.append(flight)
        if (peer := flight.peer) is None:
            return
        flight.blockage = blockage(flight.node, peer, flight.packet.transport)
        key = flight.node, peer, crc32(flight.packet.data)
        self._equal.setdefault(key, deque()).append(flight)
        if flight.packet.stream is None:
            self._latest[flight.node, peer] = flight

    def note_loss(self, sender: Machine, receiver: Machine, crc: int | None, reason: str) -> None:
        """Mark a packet as lost. Without a checksum, it is the last one on its link."""
        if crc is None:
            flight = self._latest.get((sender, receiver))
        else:
            flight = self._unread(sender, receiver, crc)
        if flight is not None:
            flight.loss = flight.loss or reason

    def note_read(
        self, now: float, sender: Machine, receiver: Machine, packet: TappedPacket
    ) -> Flight | None:
        """Mark a packet as read, and return it. A duplicate or a corrupted packet gives None."""
        crc = crc32(packet.data)
        if flight := self._unread(sender, receiver, crc):
            flight.read_at = now
        elif packet.stream is None and (sender, receiver, crc) not in self._equal:
            self.note_loss(sender, receiver, None, "corrupted by a fault")
        return flight

    def take_before(self, now: float) -> Iterator[Flight]:
        """Remove and yield the packets that have had time to arrive."""
        while self._flights and self._flights[0].time + PATIENCE < now:
            flight = self._flights.popleft()
            if (peer := flight.peer) is not None:
                key = flight.node, peer, crc32(flight.packet.data)
                self._equal[key].popleft()
                if not self._equal[key]:
                    del self._equal[key]
                if self._latest.get((flight.node, peer)) is flight:
                    del self._latest[flight.node, peer]
            yield flight

    def _unread(self, sender: Machine, receiver: Machine, crc: int) -> Flight | None:
        """Return the oldest of several equal packets that can still be on its way."""
        equal = self._equal.get((sender, receiver, crc), ())
        unread = [flight for flight in equal if flight.read_at is None]
        pending = (one for one in unread if not one.loss and one.time >= receiver.booted_at)
        return next(pending, unread[-1] if unread else None)
