"""Several messages in one datagram: a count, their lengths, then the parts.

A datagram costs a system call and some headers whatever its size, so gossip fills each one.

Source: memberlist v0.5.1, util.go, makeCompoundMessage, decodeCompoundMessage.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import Final

from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.protocol.wire.messages import MessageType

PARTS_MAX: Final = 127
"""Most parts that we send: memberlist up to 0.2.3 misreads 128 and more."""

HEADER_BYTES: Final = 2
PART_OVERHEAD_BYTES: Final = 2
PART_BYTES_MAX: Final = 65_535
_TYPE: Final = int(MessageType.COMPOUND)
_HEADS: Final = tuple(struct.Struct(f">BB{count}H") for count in range(PARTS_MAX + 1))


def make_compound(parts: Sequence[bytes]) -> bytes:
    """One message out of several.

    Raises:
        UsageError: If there is no part, more than 127, an empty one or one over 65,535 bytes.
    """
    count = len(parts)
    if not 0 < count <= PARTS_MAX:
        raise UsageError(f"a compound has 1 to {PARTS_MAX} parts, not {count}")
    body = b"".join(parts)
    if not all(parts) or (len(body) > PART_BYTES_MAX and max(map(len, parts)) > PART_BYTES_MAX):
        raise UsageError(f"a part of a compound has 1 to {PART_BYTES_MAX} bytes")
    return _HEADS[count].pack(_TYPE, count, *map(len, parts)) + body


def split_compound_untrusted(data: bytes) -> tuple[list[bytes], int]:
    """The parts of a compound (type byte included) that are whole.

    Returns:
        The whole parts in order, and how many were cut off or are missing.

    Raises:
        MalformedMessage: If the count or the table of lengths is not whole.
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
