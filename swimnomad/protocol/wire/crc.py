"""The packet checksum header: type byte 12, then the big-endian CRC-32 of the remaining bytes.

UDP's own 16-bit checksum misses some corruption. A corrupted name or address in an alive message
would be gossiped as a new member.

Source: memberlist v0.5.1, net.go, ingestPacket, rawSendMsgPacket.
"""

import struct
import zlib

from swimnomad.errors import MalformedMessage

HEADER_BYTES = 5
_TYPE = 12
_HEADER = struct.Struct(">BI")


def add_crc(message: bytes) -> bytes:
    """Return the message prefixed with a checksum header."""
    return _HEADER.pack(_TYPE, zlib.crc32(message)) + message


def strip_crc_untrusted(data: bytes) -> bytes:
    """Verify and remove the checksum header. Return `data` unchanged if it has none.

    A truncated header is treated as absent, and its type byte is later rejected as unknown.

    Raises:
        MalformedMessage: If the checksum is wrong.
    """
    if len(data) < HEADER_BYTES or data[0] != _TYPE:
        return data
    message = data[HEADER_BYTES:]
    if zlib.crc32(message) != _HEADER.unpack_from(data)[1]:
        raise MalformedMessage("wrong CRC")
    return message
