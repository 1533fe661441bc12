"""What was sent in the last seconds of a simulation, to explain what came of it.

Noting a packet must cost hardly anything, since there are many and few that anybody asks about.
When it will arrive is known as it leaves; if that turns out wrong, the network corrects it.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from operator import itemgetter
from typing import Final, Literal

from swimnomad.base.names import Address
from swimnomad.base.native import find_native

Way = Literal["datagram", "request", "answer"]
"""How it travelled: by itself, or on a connection, from who opened it or back."""

SentPacket = tuple[int, float, Address, Address, bytes, float | None, Way]
"""A datagram, or what was written to a connection at one time: its number, when it was sent, from
and to which machine, its bytes, when it arrived (None if it was lost), and how."""

_sent = itemgetter(1)


class PacketLog:
    """Packets in the order of sending, numbered from 0. `_packet_log.c` has the same in C."""

    def __init__(self) -> None:
        self._packets: list[SentPacket] = []
        self._taken: set[int] = set()
        self._forgotten = 0

    def note(
        self, sent: float, source: Address, to: Address, data: bytes, at: float | None, way: Way
    ) -> int:
        """Add a packet that leaves and will arrive `at` a time, or never; return its number."""
        number = self._forgotten + len(self._packets)
        self._packets.append((number, sent, source, to, data, at, way))
        return number

    def correct(self, number: int, arrived: float | None) -> None:
        """A packet arrives at another time, or never. It may be forgotten already."""
        place = number - self._forgotten
        if 0 <= place < len(self._packets):
            packet = self._packets[place]
            self._packets[place] = (*packet[:5], arrived, packet[6])

    def between(self, start: float, end: float) -> list[SentPacket]:
        """The packets that left in some seconds, both ends included."""
        first = bisect_left(self._packets, start, key=_sent)
        return self._packets[first : bisect_right(self._packets, end, first, key=_sent)]

    def take(self, start: float, end: float, machines: set[Address]) -> list[SentPacket]:
        """Those of them from or to some machines, but none that was taken before."""
        found = [
            packet
            for packet in self.between(start, end)
            if (packet[2] in machines or packet[3] in machines) and packet[0] not in self._taken
        ]
        self._taken.update([packet[0] for packet in found])
        return found

    def forget(self, before: float) -> None:
        """Drop what is older than a time."""
        count = bisect_left(self._packets, before, key=_sent)
        del self._packets[:count]
        self._forgotten += count
        self._taken = {number for number in self._taken if number >= self._forgotten}


NativePacketLog: Final[type[PacketLog] | None] = find_native("sim._packet_log", "PacketLog")


def new_packet_log() -> PacketLog:
    """An empty log."""
    return (NativePacketLog or PacketLog)()
