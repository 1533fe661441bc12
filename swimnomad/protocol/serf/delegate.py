"""The Serf layer's implementation of the gossip layer's hooks."""

from __future__ import annotations

from collections.abc import Callable

from swimnomad.protocol.serf.coordinates import Coordinates
from swimnomad.protocol.serf.filter import AdmissionControl
from swimnomad.protocol.serf.members import SerfMemberTable
from swimnomad.protocol.serf.queues import BroadcastQueues
from swimnomad.protocol.wire.coordinates import encode_coordinate


class SerfDelegate:
    """A `Delegate` that reads Serf's state and modifies only the broadcast queues."""

    __slots__ = (
        "_coordinates",
        "_queues",
        "_table",
        "_write_state",
        "has_broadcasts",
        "is_silent",
        "refuse_alive",
        "refuse_merge",
    )

    def __init__(
        self,
        table: SerfMemberTable,
        queues: BroadcastQueues,
        write_state: Callable[[], bytes],
        admission: AdmissionControl,
        coordinates: Coordinates | None = None,
    ) -> None:
        self._table = table
        self._queues = queues
        self._write_state = write_state
        self.has_broadcasts = queues.is_waiting
        self.refuse_alive = admission.refuse_alive
        self.refuse_merge = admission.refuse_merge
        self._coordinates = coordinates
        self.is_silent = False
        """Whether broadcasts and state are withheld. Broadcasts still count as sent."""

    def broadcasts(self, overhead: int, limit: int, now: float) -> list[bytes]:
        """Return intents, queries and user events for a packet, in that order of priority."""
        messages = self._queues.fetch(overhead, limit, len(self._table))
        return [] if self.is_silent else messages

    def local_state(self, is_join: bool) -> bytes:
        """Return the encoded clocks, member statuses and recent events for a push/pull."""
        return b"" if self.is_silent else self._write_state()

    def ack_payload(self) -> bytes:
        """Return the encoded local coordinate, or empty bytes if coordinates are disabled."""
        return b"" if self._coordinates is None else encode_coordinate(self._coordinates.own)
