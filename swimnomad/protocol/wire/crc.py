"""The checksum header of a datagram: type 12, then the CRC-32 of the rest, big-endian.

UDP's own checksum has 16 bits and misses some damage. A damaged name or address in an alive message
would be gossiped on as a new member.

Source: memberlist v0.5.1, net.go, ingestPacket, rawSendMsgPacket.
"""

from __future__ import annotations

import struct
import zlib

from swimnomad.errors import MalformedMessage

HEADER_BYTES = 5
_TYPE = 12
_HEADER = struct.Struct(">BI")


def add_crc(message: bytes) -> bytes:
    """The message behind a checksum header."""
    return _HEADER.pack(_TYPE, zlib.crc32(message)) + message


def strip_crc_untrusted(data: bytes) -> bytes:
    """The message behind the checksum header; `data` itself if it has none.

    An incomplete header counts as none; its type byte is refused later as unknown.

    Raises:
        MalformedMessage: If the checksum is wrong.
    """
    if len(data) < HEADER_BYTES or data[0] != _TYPE:
        return data
    message = data[HEADER_BYTES:]
    if zlib.crc32(message) != _HEADER.unpack_from(data)[1]:
        raise MalformedMessage("wrong CRC")
    return message
