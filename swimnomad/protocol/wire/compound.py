"""Compound messages: a count, a table of lengths, then the parts.

Each packet costs a system call and headers regardless of its size, so gossip fills every one.

Source: memberlist v0.5.1, util.go, makeCompoundMessage, decodeCompoundMessage.
"""

import struct
from collections.abc import Sequence
from typing import Final

from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.protocol.wire.messages import MessageType

PARTS_MAX: Final = 127
"""Maximum number of parts sent in a compound. memberlist up to 0.2.3 misreads 128 or more."""

HEADER_BYTES: Final = 2
PART_OVERHEAD_BYTES: Final = 2
PART_BYTES_MAX: Final = 65_535
_TYPE: Final = int(MessageType.COMPOUND)
_HEADS: Final = tuple(struct.Struct(f">BB{count}H") for count in range(PARTS_MAX + 1))


def make_compound(parts: Sequence[bytes]) -> bytes:
    """Combine several messages into one compound message.

    Raises:
        UsageError: If there are not 1 to 127 parts, or a part is not 1 to 65,535 bytes long.
    """
    count = len(parts)
    if not 0 < count <= PARTS_MAX:
        raise UsageError(f"a compound must have 1 to {PARTS_MAX} parts, got {count}")
    body = b"".join(parts)
    if not all(parts) or (len(body) > PART_BYTES_MAX and max(map(len, parts)) > PART_BYTES_MAX):
        raise UsageError(f"each part of a compound must have 1 to {PART_BYTES_MAX} bytes")
    return _HEADS[count].pack(_TYPE, count, *map(len, parts)) + body


def split_compound_untrusted(data: bytes) -> tuple[list[bytes], int]:
    """Split a compound message into its parts. The input includes the type byte.

    Returns:
        The complete parts in order, and the number of truncated or missing parts.

    Raises:
        MalformedMessage: If the count or the table of lengths is truncated.
    """
    if len(data) < HEADER_BYTES:
        raise MalformedMessage("missing compound length byte")
    count = data[1]
    position = HEADER_BYTES + 2 * count
    if len(data) < position:
        raise MalformedMessage("truncated len slice")
    parts: list[bytes] = []
    for length in struct.unpack_from(f">{count}H", data, HEADER_BYTES):
        end = position + length
        if end > len(data):
            break
        parts.append(data[position:end])
        position = end
    return parts, count - len(parts)
