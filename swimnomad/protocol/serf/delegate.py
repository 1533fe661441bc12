"""The Serf layer's side of the hooks of the gossip layer."""

from __future__ import annotations

from collections.abc import Callable

from swimnomad.protocol.serf.coordinates import Coordinates
from swimnomad.protocol.serf.filter import AdmissionControl
from swimnomad.protocol.serf.members import SerfMemberTable
from swimnomad.protocol.serf.queues import BroadcastQueues
from swimnomad.protocol.wire.coordinates import encode_coordinate


class SerfDelegate:
    """A `Delegate`: reads the state of the Serf layer, changes nothing but the queues."""

    __slots__ = (
        "_coordinates",
        "_queues",
        "_table",
        "_write_state",
        "has_broadcasts",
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

    def broadcasts(self, overhead: int, limit: int, now: float) -> list[bytes]:
        """Intents, queries and events for a datagram, in this order."""
        return self._queues.fetch(overhead, limit, len(self._table))

    def local_state(self, is_join: bool) -> bytes:
        """Clocks, statuses and recent events for a push/pull, whatever its occasion."""
        return self._write_state()

    def ack_payload(self) -> bytes:
        """The own network coordinate, if there is one."""
        return b"" if self._coordinates is None else encode_coordinate(self._coordinates.own)
