"""Counts sent messages by kind. Off unless asked for, since counting costs time.

`sent.ping` counts messages and `sent.ping.bytes` their share of the datagrams and streams that
carried them, so the bytes of all kinds add up to the bytes sent. The bytes of all compound
datagrams are shared out together, in proportion to the lengths of the messages in them.
"""

from __future__ import annotations

from typing import Final

from swimnomad.base.native import find_native
from swimnomad.protocol.wire.messages import (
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
    MessageType.PUSH_PULL: "push-pull",
}
OTHER: Final = "other"
_STREAM_TYPES: Final[dict[type, int]] = {
    Ping: MessageType.PING,
    Ack: MessageType.ACK,
    PushPull: MessageType.PUSH_PULL,
    UserMessage: MessageType.USER,
}
NAMES: Final = tuple(KINDS.get(number, OTHER) for number in range(MessageType.ERROR + 1))
"""Of the kinds, by the type byte of a message."""


class SentCounts:
    """Messages and bytes by kind, of one node or of several. `_sent_kinds.c` has the same in C.

    Args:
        names: Of the kinds, by the type byte of a message.
    """

    def __init__(self, names: tuple[str, ...]) -> None:
        self._names = names
        self._messages = [0] * len(names)
        self._bytes = [0] * len(names)
        self._lengths = [0] * len(names)
        """Of the messages in compounds."""
        self._compound_bytes = 0

    def add(self, kind: int, size: int) -> None:
        """Count a message with this type byte that took `size` bytes."""
        self._messages[kind] += 1
        self._bytes[kind] += size

    def add_datagram(self, message: bytes, size: int, parts: list[bytes] | None) -> None:
        """Count a datagram of `size` bytes; if `message` is a compound, `parts` are in it."""
        if parts is None or len(parts) == 1:
            self.add(message[0], size)
            return
        self._compound_bytes += size
        for part in parts:
            self._messages[part[0]] += 1
            self._lengths[part[0]] += len(part)

    def kinds(self) -> dict[str, tuple[int, int]]:
        """Kind to messages and bytes, of all kinds that were counted."""
        left, whole = self._compound_bytes, sum(self._lengths)
        for kind, length in enumerate(self._lengths):
            if length:
                share = left * length // whole
                self._bytes[kind] += share
                left, whole = left - share, whole - length
        self._lengths, self._compound_bytes = [0] * len(self._names), 0
        counted = zip(self._names, self._messages, self._bytes, strict=True)
        return {name: (messages, size) for name, messages, size in counted if messages}

    def take(self) -> dict[str, tuple[int, int]]:
        """Return `kinds`, and begin at 0 again."""
        found = self.kinds()
        self._messages, self._bytes = [0] * len(self._names), [0] * len(self._names)
        return found


NativeSentCounts: Final[type[SentCounts] | None] = find_native(
    "protocol.swim._sent_kinds", "SentCounts"
)


def new_sent_counts() -> SentCounts:
    """Counts that begin at 0."""
    return (NativeSentCounts or SentCounts)(NAMES)


def type_on_stream(message: StreamMessage) -> int:
    """The type byte by which a message on a stream is counted."""
    return _STREAM_TYPES.get(type(message), MessageType.ERROR)


def counters_of(counts: SentCounts) -> dict[str, int]:
    """The counts by the names of a node's counters."""
    found: dict[str, int] = {}
    for kind, (messages, size) in counts.kinds().items():
        found[f"sent.{kind}"], found[f"sent.{kind}.bytes"] = messages, size
    return found
