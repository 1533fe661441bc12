"""Matches the packets that nodes have sent with those that were read or lost.

Packet traces use this for one journal, and reports for the journals of several real agents.
"""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from zlib import crc32

from swimnomad.base.names import Address
from swimnomad.journal.losses import Machine, blockage
from swimnomad.protocol.swim.tap import Tap, TappedPacket
from swimnomad.protocol.wire.describe import Description

PATIENCE = 60.0
"""Seconds after which a packet that has not been read counts as lost."""
CLOCK_ERROR = 0.002
"""Tolerated difference between the clocks of two agents, in seconds."""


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
        number: Its number in a trace, once it has been taken.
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
    number: int = 0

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
    """The packets that have not been taken yet, in the order in which they were sent."""

    def __init__(self) -> None:
        self._flights: deque[Flight] = deque()
        self._machines: dict[Address | str, Machine] = {}
        """The latest machine at each address, and at each host."""
        self._similar: dict[tuple[Machine, Machine, int | None], deque[Flight]] = {}
        """The packets by sender, receiver and `_checksum`. Gossip often repeats the same bytes."""
        self._latest: dict[tuple[Machine, Machine], Flight] = {}
        """The last packet on each link, apart from the data of streams."""

    def place(self, machine: Machine, address: Address) -> None:
        """Note that a machine has this address from now on."""
        self._machines[address] = self._machines[address.host] = machine

    def machine_at(self, address: Address) -> Machine | None:
        """Return the latest machine at an address, if any."""
        return self._machines.get(address)

    def peer_of(self, node: Machine, packet: TappedPacket) -> Machine | None:
        """Return the other end of a node's packet, if that is another known machine."""
        # An inbound connection comes from any port, and real agents may share a host.
        is_inbound = packet.stream is not None and packet.stream.inbound
        peer = self._machines.get(packet.peer.host if is_inbound else packet.peer)
        return None if peer is node else peer

    def add(self, flight: Flight) -> None:
        """Add the latest packet."""
        self._flights.append(flight)
        if (peer := flight.peer) is None:
            return
        flight.blockage = blockage(flight.node, peer, flight.packet.transport)
        key = flight.node, peer, _checksum(flight.packet)
        self._similar.setdefault(key, deque()).append(flight)
        if flight.packet.stream is None:
            self._latest[flight.node, peer] = flight

    def note_loss(self, sender: Machine, receiver: Machine, crc: int | None, reason: str) -> None:
        """Mark a packet as lost. Without a checksum, it is the last one on its link."""
        if crc is None:
            flight = self._latest.get((sender, receiver))
        else:
            flight = _first_pending(self._unread(sender, receiver, crc), receiver)
        if flight is not None:
            flight.loss = flight.loss or reason

    def note_read(
        self, now: float, sender: Machine, receiver: Machine, packet: TappedPacket
    ) -> Flight | None:
        """Mark a packet as read, and return it. A duplicate or a corrupted packet gives None."""
        crc = _checksum(packet)
        unread = self._unread(sender, receiver, crc)
        if packet.stream is not None:  # TCP may deliver one write in several pieces.
            unread = [
                flight
                for flight in unread
                if flight.time <= now + CLOCK_ERROR and flight.packet.data.startswith(packet.data)
            ]
        if flight := _first_pending(unread, receiver):
            flight.read_at = max(now, flight.time)
        elif packet.stream is None and (sender, receiver, crc) not in self._similar:
            self.note_loss(sender, receiver, None, "corrupted by a fault")
        return flight

    def take_before(self, now: float) -> Iterator[Flight]:
        """Remove and yield the packets that have had time to arrive."""
        while self._flights and self._flights[0].time + PATIENCE < now:
            flight = self._flights.popleft()
            if (peer := flight.peer) is not None:
                key = flight.node, peer, _checksum(flight.packet)
                self._similar[key].popleft()
                if not self._similar[key]:
                    del self._similar[key]
                if self._latest.get((flight.node, peer)) is flight:
                    del self._latest[flight.node, peer]
            yield flight

    def _unread(self, sender: Machine, receiver: Machine, crc: int | None) -> list[Flight]:
        similar = self._similar.get((sender, receiver, crc), ())
        return [flight for flight in similar if flight.read_at is None]


def _checksum(packet: TappedPacket) -> int | None:
    """Return the checksum of a packet; None for the data of a stream, which may be split."""
    return crc32(packet.data) if packet.stream is None else None


def _first_pending(unread: list[Flight], receiver: Machine) -> Flight | None:
    """Return the oldest of several equal packets that can still be on its way, or else the last."""
    pending = (one for one in unread if not one.loss and one.time >= receiver.booted_at)
    return next(pending, unread[-1] if unread else None)
