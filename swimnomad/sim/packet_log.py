"""What was sent in the last seconds of a simulation, to explain what came of it.

Noting a packet costs hardly anything, since there are many and few that anybody asks about. When it
will arrive is known as it leaves, with some exceptions, which are corrected later.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection
from operator import itemgetter
from typing import Literal

from swimnomad.names import Address

Way = Literal["datagram", "request", "answer"]
"""How it travelled: by itself, or on a connection, from who opened it or back."""

SentPacket = tuple[float, Address, Address, bytes, float | None, Way]
"""A datagram, or what was written to a connection at one time: when it was sent, from and to which
machine, its bytes, when it arrived (None if it was lost), and how."""
Correction = tuple[float, tuple[bytes, Address, Address], float | None]
"""When it became known; a datagram with its source and target; when that arrives after all."""

_time = itemgetter(0)


class PacketLog:
    """Packets in the order of sending, numbered from 0.

    Attributes:
        packets: The network appends each one that leaves, or is lost on its way out.
        corrections: The network appends one if a datagram comes later than it seemed, or never.
        first_number: That of the oldest packet here.
    """

    __slots__ = ("corrections", "first_number", "packets")

    def __init__(self) -> None:
        self.packets: list[SentPacket] = []
        self.corrections: list[Correction] = []
        self.first_number = 0

    def between(
        self, start: float, end: float, machines: Collection[Address]
    ) -> dict[int, SentPacket]:
        """The packets of some seconds from or to some machines, by their numbers."""
        first = bisect_left(self.packets, start, key=_time)
        packets = self.packets[first : bisect_right(self.packets, end, first, key=_time)]
        found = {
            number: packet
            for number, packet in enumerate(packets, self.first_number + first)
            if packet[1] in machines or packet[2] in machines
        }
        later = self.corrections[bisect_left(self.corrections, start, key=_time) :]
        if fates := {datagram: arrived for _, datagram, arrived in later}:  # the last one counts
            for number, (sent, source, to, data, _, way) in found.items():
                if (data, source, to) in fates:
                    found[number] = sent, source, to, data, fates[data, source, to], way
        return found

    def forget(self, before: float) -> None:
        """Drop what is older than a time."""
        count = bisect_left(self.packets, before, key=_time)
        del self.packets[:count]
        self.first_number += count
        del self.corrections[: bisect_left(self.corrections, before, key=_time)]
