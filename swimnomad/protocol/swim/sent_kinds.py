"""Counters of sent messages by kind. Off by default, because counting costs CPU time.

`sent.ping` counts messages and `sent.ping.bytes` their portion of the datagrams and streams that
carried them, so the bytes of all kinds add up to the bytes sent. The bytes of compound datagrams
are pooled and then divided in proportion to the lengths of the messages they contain.

A request on a stream is a message as soon as its node starts to connect, as in a packet trace. Its
bytes count only once the connection is established.
"""

from typing import Final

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
"""Kind names, indexed by message type byte."""


class SentCounts:
    """Message and byte counts by kind, for one node or, with `is_shared`, for several."""

    def __init__(self, *, is_shared: bool = False) -> None:
        self.is_shared = is_shared
        self._messages = [0] * len(NAMES)
        self._bytes = [0] * len(NAMES)
        self._lengths = [0] * len(NAMES)
        """Total length of the messages inside compound datagrams, by kind."""
        self._compound_bytes = 0

    def add(self, kind: int, size: int) -> None:
        """Count a message of `size` bytes with the given type byte."""
        self._messages[kind] += 1
        self._bytes[kind] += size

    def add_bytes(self, kind: int, size: int) -> None:
        """Count the bytes of a request that was counted as a message when its stream was opened."""
        self._bytes[kind] += size

    def add_datagram(self, message: bytes, size: int, parts: list[bytes] | None) -> None:
        """Count a datagram of `size` bytes; `parts` lists the messages of a compound."""
        if parts is None or len(parts) == 1:
            self.add(message[0], size)
            return
        self._compound_bytes += size
        for part in parts:
            self._messages[part[0]] += 1
            self._lengths[part[0]] += len(part)

    def kinds(self) -> dict[str, tuple[int, int]]:
        """Return the message and byte counts of every kind that was sent."""
        left, whole = self._compound_bytes, sum(self._lengths)
        for kind, length in enumerate(self._lengths):
            if length:
                portion = left * length // whole
                self._bytes[kind] += portion
                left, whole = left - portion, whole - length
        self._lengths, self._compound_bytes = [0] * len(NAMES), 0
        counted = zip(NAMES, self._messages, self._bytes, strict=True)
        # A request's bytes can follow its message after a `take`.
        return {name: (messages, size) for name, messages, size in counted if messages or size}

    def take(self) -> dict[str, tuple[int, int]]:
        """Return `kinds()` and reset the counts to zero."""
        found = self.kinds()
        self._messages, self._bytes = [0] * len(NAMES), [0] * len(NAMES)
        return found


def type_on_stream(message: StreamMessage) -> int:
    """Return the type byte used to count a stream message."""
    return _STREAM_TYPES.get(type(message), MessageType.ERROR)


def counters_of(counts: SentCounts) -> dict[str, int]:
    """Return the counts keyed by node counter name, such as `sent.ping`."""
    found: dict[str, int] = {}
    for kind, (messages, size) in counts.kinds().items():
        found[f"sent.{kind}"], found[f"sent.{kind}.bytes"] = messages, size
    return found
