"""The Serf layer's implementation of the gossip layer's hooks."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from swimnomad.protocol.serf.coordinates import Coordinates
from swimnomad.protocol.serf.filter import AdmissionControl
from swimnomad.protocol.serf.members import SerfMemberTable
from swimnomad.protocol.serf.queues import BroadcastQueues
from swimnomad.protocol.wire.coordinates import encode_coordinate

if TYPE_CHECKING:
    from swimnomad.protocol.serf.updates import Updates


class SerfDelegate:
    """A `Delegate` that reads Serf's state and modifies only the broadcast queues."""

    __slots__ = (
        "_coordinates",
        "_queues",
        "_table",
        "_updates",
        "_write_state",
        "duplicates",
        "is_silent",
        "pending",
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
        self.pending = queues.pending
        self.duplicates: set[bytes] = set()
        self.refuse_alive = admission.refuse_alive
        self.refuse_merge = admission.refuse_merge
        self._coordinates = coordinates
        self.is_silent = False
        """Whether broadcasts and state are withheld. Broadcasts still count as sent."""
        self._updates: Updates | None = None

    def carry(self, updates: Updates) -> None:
        """Send an application's updates in place of what a silent delegate withholds."""
        self._updates = updates

    def broadcasts(self, overhead: int, limit: int, now: float) -> list[bytes]:
        """Return intents, queries and user events for a packet, in that order of priority."""
        if not self.is_silent:
            return self._queues.fetch(overhead, limit, len(self._table))
        if self._queues.intents.count:
            self._queues.fetch(overhead, limit, len(self._table))
        return [] if self._updates is None else self._updates.fetch(overhead, limit)

    def local_state(self, is_join: bool) -> bytes:
        """Return the encoded clocks, member statuses and recent events for a push/pull."""
        if not self.is_silent:
            return self._write_state()
        return b"" if self._updates is None else self._updates.write_state()

    def ack_payload(self) -> bytes:
        """Return the encoded local coordinate, or empty bytes if coordinates are disabled."""
        return b"" if self._coordinates is None else encode_coordinate(self._coordinates.own)
