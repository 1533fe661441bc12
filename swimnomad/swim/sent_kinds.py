"""Counts sent messages by kind. Off unless asked for, since counting costs time.

`sent.ping` counts messages and `sent.ping.bytes` their share of the datagrams and streams that
carried them, so the bytes of all kinds add up to the bytes sent.
"""

from __future__ import annotations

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


class SentCounts:
    """Messages and bytes by kind, of one node or of several."""

    __slots__ = ("_bytes", "_messages")

    def __init__(self) -> None:
        self._messages = [0] * len(_NAMES)
        self._bytes = [0] * len(_NAMES)

    def add_datagram(self, message: bytes, size: int, parts: Sequence[bytes] | None = None) -> None:
        """Count a datagram of `size` bytes; if `message` is a compound, `parts` are in it."""
        messages, sizes, first = self._messages, self._bytes, message
        if parts is not None:
            whole, sent, first = len(message), size, parts[0]
            for part in parts[1:]:
                # Compression may have made the datagram shorter than the messages in it.
                place, share = _PLACES[part[0]], sent * len(part) // whole
                messages[place] += 1
                sizes[place] += share
                size -= share
        # The first message also gets the bytes of the headers.
        place = _PLACES[first[0]]
        messages[place] += 1
        sizes[place] += size

    def add_stream(self, message: StreamMessage, size: int) -> None:
        """Count what was written to a stream."""
        place = _NAMES.index(_STREAM_KINDS.get(type(message), OTHER))
        self._messages[place] += 1
        self._bytes[place] += size

    def kinds(self) -> dict[str, tuple[int, int]]:
        """Kind to messages and bytes, of all kinds that were counted."""
        sizes = self._bytes
        return {_NAMES[at]: (count, sizes[at]) for at, count in enumerate(self._messages) if count}

    def clear(self) -> None:
        """Begin at 0 again."""
        self._messages, self._bytes = [0] * len(_NAMES), [0] * len(_NAMES)

    def counters(self) -> dict[str, int]:
        """The same by the names of a node's counters."""
        found: dict[str, int] = {}
        for kind, (count, size) in self.kinds().items():
            found[f"sent.{kind}"], found[f"sent.{kind}.bytes"] = count, size
        return found
