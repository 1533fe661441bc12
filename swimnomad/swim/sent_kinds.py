"""Counts sent messages by kind. Off unless asked for, since counting costs time.

`sent.ping` counts messages and `sent.ping.bytes` their share of the datagrams and streams that
carried them, so the bytes of all kinds add up to the bytes sent.

Gossip puts the same few messages into many datagrams. So datagrams with several messages are
collected, and their bytes are shared out together, in proportion to the messages' lengths.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from swimnomad.wire.messages import (
    Ack,
    MessageType,
    Ping,
    PushPull,
    StreamMessage,
    UserMessage,
)

KINDS: Final[dict[int, str]] = {
    MessageType.PING: "ping",
    MessageType.INDIRECT_PING: "indirect-ping",
    MessageType.ACK: "ack",
    MessageType.NACK: "nack",
    MessageType.SUSPECT: "suspect",
    MessageType.ALIVE: "alive",
    MessageType.DEAD: "dead",
    MessageType.USER: "user",
}
OTHER: Final = "other"
_STREAM_KINDS: Final[dict[type, str]] = {
    Ping: "ping",
    Ack: "ack",
    PushPull: "push-pull",
    UserMessage: "user",
}
_NAMES: Final = tuple(dict.fromkeys((*KINDS.values(), *_STREAM_KINDS.values(), OTHER)))
_PLACES: Final = tuple(_NAMES.index(KINDS.get(number, OTHER)) for number in range(256))
"""By the type byte of a message, the place of its kind."""
_PARTS_MAX: Final = 512
"""Messages that wait to be counted."""


class SentCounts:
    """Messages and bytes by kind, of one node or of several."""

    __slots__ = ("_bytes", "_messages", "_parts", "_parts_bytes")

    def __init__(self) -> None:
        self._messages = [0] * len(_NAMES)
        self._bytes = [0] * len(_NAMES)
        self._parts: list[bytes] = []
        self._parts_bytes = 0
        """Of the datagrams that carried `_parts`."""

    def add_datagram(self, message: bytes, size: int, parts: Sequence[bytes] | None = None) -> None:
        """Count a datagram of `size` bytes; if `message` is a compound, `parts` are in it."""
        if parts is None or parts[0] is message:
            place = _PLACES[message[0]]
            self._messages[place] += 1
            self._bytes[place] += size
            return
        self._parts += parts
        self._parts_bytes += size
        if len(self._parts) > _PARTS_MAX:
            self._count_parts()

    def _count_parts(self) -> None:
        lengths: dict[int, int] = {}
        for part, count in Counter(self._parts).items():
            place = _PLACES[part[0]]
            self._messages[place] += count
            lengths[place] = lengths.get(place, 0) + count * len(part)
        left, whole = self._parts_bytes, sum(lengths.values())
        for place, length in lengths.items():
            share = left * length // whole
            self._bytes[place] += share
            left, whole = left - share, whole - length
        self._parts.clear()
        self._parts_bytes = 0

    def add_stream(self, message: StreamMessage, size: int) -> None:
        """Count what was written to a stream."""
        place = _NAMES.index(_STREAM_KINDS.get(type(message), OTHER))
        self._messages[place] += 1
        self._bytes[place] += size

    def kinds(self) -> dict[str, tuple[int, int]]:
        """Kind to messages and bytes, of all kinds that were counted."""
        if self._parts:
            self._count_parts()
        sizes = self._bytes
        return {_NAMES[at]: (count, sizes[at]) for at, count in enumerate(self._messages) if count}

    def take(self) -> dict[str, tuple[int, int]]:
        """Return `kinds`, and begin at 0 again."""
        found = self.kinds()
        self._messages, self._bytes = [0] * len(_NAMES), [0] * len(_NAMES)
        return found

    def counters(self) -> dict[str, int]:
        """The same by the names of a node's counters."""
        found: dict[str, int] = {}
        for kind, (count, size) in self.kinds().items():
            found[f"sent.{kind}"], found[f"sent.{kind}.bytes"] = count, size
        return found
