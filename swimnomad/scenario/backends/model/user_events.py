"""Sends user events on the model, which knows only their numbers and their sizes."""

from collections import deque
from collections.abc import Sequence
from itertools import accumulate

from swimnomad.errors import OperationError
from swimnomad.protocol.serf.user_events import why_too_large
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.datagrams import USER_PREFIX
from swimnomad.protocol.wire import lzw
from swimnomad.protocol.wire.compound import PART_OVERHEAD_BYTES, make_compound
from swimnomad.protocol.wire.serf_bodies import UserEvent
from swimnomad.protocol.wire.serf_messages import encode_serf
from swimnomad.sim.model.cluster import ModelCluster

RECENT_MAX = 8
"""The number of user events that are compressed together to measure the latest one."""


class ModelUserEvents:
    """The user events of one run.

    Attributes:
        sent: The name and the payload of each user event, by its number.
    """

    def __init__(self, cluster: ModelCluster) -> None:
        self._cluster = cluster
        self.sent: list[tuple[str, bytes]] = []
        self._numbers: dict[tuple[str, bytes, int], int] = {}
        self._recent: deque[bytes] = deque(maxlen=RECENT_MAX)
        """The latest distinct messages, from the newest to the oldest."""

    def send(self, node: str, member: int, shown: str, name: str, payload: bytes) -> None:
        """Broadcast a user event. Serf identifies it by its name, payload and Lamport time.

        `shown` is the name that the user gave it, before the product added to that.

        Raises:
            OperationError: If the event is too large.
        """
        cluster = self._cluster
        ltime = int(cluster.members["event_clock"][member])
        encoded = encode_serf(UserEvent(ltime, name, payload, False))
        if error := why_too_large(name, payload, encoded, cluster.config.user_event_bytes_max):
            raise OperationError(f"event at {node}: {error}", may_have_happened=False)
        number = self._numbers.setdefault((name, payload, ltime), len(self.sent))
        if number == len(self.sent):
            self.sent.append((shown, payload))
        message = USER_PREFIX + encoded
        if message in self._recent:
            self._recent.remove(message)
        self._recent.appendleft(message)
        savings = event_savings(self._recent, cluster.config.swim)
        cluster.send_event(member, number, len(message) + PART_OVERHEAD_BYTES, savings)


def event_savings(recent: Sequence[bytes], config: SwimConfig) -> tuple[float, float]:
    """Return what compression saves of the first message: alone, and after the other ones."""
    if not config.compression:
        return 0.0, 0.0
    sizes = accumulate(len(message) + PART_OVERHEAD_BYTES for message in recent)
    count = sum(size <= config.packet_bytes_max for size in sizes)
    newest, *others = list(recent)[: max(count, 1)]
    alone = _bytes_saved([newest])
    return alone, _bytes_saved([*others, newest]) - _bytes_saved(others) if others else alone


def _bytes_saved(messages: list[bytes]) -> int:
    packet = make_compound(messages)
    return len(packet) - len(lzw.compress(packet))
