"""What was sent in the last seconds of a simulation, to explain what came of it.

Noting a packet costs hardly anything, since there are many and few that anybody asks about. When it
will arrive is known as it leaves, with some exceptions, which are corrected later.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Callable, Collection
from typing import Any, Literal

from swimnomad.names import Address

Way = Literal["datagram", "request", "answer"]
"""How it travelled: by itself, or on a connection, from who opened it or back."""


SentPacket = tuple[float, str, Address, Address, bytes, float | None, Way]
"""A datagram, or what was written to a connection at one time: when it was sent, by which node,
from and to which machine, its bytes, when it arrived (None if it was lost), and how."""
FIELDS = 7
Fates = dict[tuple[bytes, Address, Address], float | None]
"""By datagram, source and target: when it arrived after all."""


class PacketLog:
    """Packets in the order of sending, in batches that are forgotten one by one.

    Attributes:
        add: Takes the fields of a packet that has left, or was lost on its way out. It is a method
            of a list, which holds the fields and no tuples of them: those would set the garbage
            collector to work, and that costs more than everything else here.
        first_number: That of the oldest packet here; they are numbered from 0 as they come.
    """

    add: Callable[[SentPacket], None]

    def __init__(self) -> None:
        self.first_number = 0
        self._batches: deque[list[Any]] = deque()
        self._fates: deque[Fates] = deque()
        """The fate of datagrams, by when that was known: a batch for each of packets."""
        self.begin_batch()

    def begin_batch(self) -> None:
        """What comes from now on can be forgotten later than what has come."""
        batch: list[Any] = []
        self._batches.append(batch)
        self._fates.append({})
        self.add = batch.extend

    def correct(self, source: Address, to: Address, data: bytes, arrived: float | None) -> None:
        """A datagram comes later than it seemed when it left, or never."""
        self._fates[-1][data, source, to] = arrived

    def between(
        self, start: float, end: float, machines: Collection[Address]
    ) -> dict[int, SentPacket]:
        """The packets of some seconds from or to some machines, by their numbers."""
        found: dict[int, Any] = {}
        number = self.first_number
        for batch in self._batches:
            if batch and batch[-FIELDS] >= start and batch[0] <= end:
                places, time_at = range(0, len(batch), FIELDS), batch.__getitem__
                first = bisect_left(places, start, key=time_at)
                for at in places[first : bisect_right(places, end, key=time_at)]:
                    if batch[at + 2] in machines or batch[at + 3] in machines:
                        found[number + at // FIELDS] = batch[at : at + FIELDS]
            number += len(batch) // FIELDS
        fates: Fates = {}
        for some in self._fates:  # the last word counts
            fates |= some
        for packet in found.values() if fates else ():
            _, _, source, to, data, arrived, _ = packet
            packet[5] = fates.get((data, source, to), arrived)
        return found

    def forget(self, before: float) -> None:
        """Drop the batches that end before a time."""
        batches = self._batches
        while len(batches) > 1 and (not batches[0] or batches[0][-FIELDS] < before):
            self.first_number += len(batches.popleft()) // FIELDS
            self._fates.popleft()
