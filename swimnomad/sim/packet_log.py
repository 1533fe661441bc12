"""A log of recently sent packets, used to explain the events of a simulation.

Logging must be cheap, because there are many packets and few are ever looked up. The arrival time
is recorded when a packet is sent; the network corrects it later if necessary.
"""

from bisect import bisect_left, bisect_right
from itertools import islice
from operator import itemgetter
from typing import Literal

from swimnomad.base.names import Address

Way = Literal["datagram", "request", "answer"]
"""A packet's transport: UDP, TCP from the initiator, or TCP to the initiator."""

SentPacket = tuple[int, float, Address, Address, bytes, float | None, Way]
"""A datagram or a single TCP write: number, send time, source, destination, data, arrival time
(None if lost) and transport."""

SEARCHED_MAX = 1_000
"""Number of recent packets among which `reject` searches."""

_sent = itemgetter(1)


class PacketLog:
    """Packets in the order they were sent, numbered from 0."""

    def __init__(self) -> None:
        self._packets: list[SentPacket] = []
        self._taken: set[int] = set()
        self._forgotten = 0

    def note(
        self, sent: float, source: Address, to: Address, data: bytes, at: float | None, way: Way
    ) -> int:
        """Add a packet that arrives at time `at` (None if lost) and return its number."""
        number = self._forgotten + len(self._packets)
        self._packets.append((number, sent, source, to, data, at, way))
        return number

    def correct(self, number: int, arrived: float | None) -> None:
        """Update a packet's arrival time, unless the packet has already been discarded."""
        place = number - self._forgotten
        if 0 <= place < len(self._packets):
            packet = self._packets[place]
            self._packets[place] = (*packet[:5], arrived, packet[6])

    def reject(self, now: float, source: Address, to: Address) -> None:
        """Mark the datagram that arrives now as lost, because its port is closed."""
        for packet in islice(reversed(self._packets), SEARCHED_MAX):
            if packet[5] == now and packet[2:4] == (source, to):
                self.correct(packet[0], None)
                return

    def between(self, start: float, end: float) -> list[SentPacket]:
        """Return the packets sent between `start` and `end`, inclusive."""
        first = bisect_left(self._packets, start, key=_sent)
        return self._packets[first : bisect_right(self._packets, end, first, key=_sent)]

    def take(self, start: float, end: float, machines: set[Address]) -> list[SentPacket]:
        """Return the packets from or to `machines` in a time range, each at most once."""
        found = [
            packet
            for packet in self.between(start, end)
            if (packet[2] in machines or packet[3] in machines) and packet[0] not in self._taken
        ]
        self._taken.update([packet[0] for packet in found])
        return found

    def forget(self, before: float) -> list[SentPacket]:
        """Discard the packets sent before the given time, and return them."""
        count = bisect_left(self._packets, before, key=_sent)
        discarded = self._packets[:count]
        del self._packets[:count]
        self._forgotten += count
        self._taken = {number for number in self._taken if number >= self._forgotten}
        return discarded
