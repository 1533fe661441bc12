"""The framing of dskit's transport, which sends packets and streams to the same TCP port.

The first byte of a connection says which of the two follows. A packet has its sender's gossip
address before it and an MD5 digest after it, and ends with the connection.

Source: grafana/dskit, kv/memberlist/tcp_transport.go, writeTo and handleConnection.
"""

import hashlib
from typing import Final

from swimnomad.base.names import Address

PACKET: Final = b"\x01"
STREAM: Final = b"\x02"
_DIGEST_BYTES: Final = 16


def frame_packet(sender: Address, packet: bytes) -> bytes:
    """Return all bytes of the connection that carries a packet."""
    address = str(sender).encode()
    return PACKET + bytes([len(address)]) + address + packet + _digest(packet)


def split_packet(data: bytes) -> tuple[Address, bytes] | None:
    """Return the sender and the packet in a connection's bytes; None unless they are complete."""
    if len(data) < 2 or not data.startswith(PACKET):
        return None
    start = 2 + data[1]
    host, _, port = data[2:start].decode(errors="replace").rpartition(":")
    packet = data[start:-_DIGEST_BYTES]
    if not port.isdecimal() or _digest(packet) != data[-_DIGEST_BYTES:]:
        return None
    return Address(host.strip("[]"), int(port)), packet


def _digest(packet: bytes) -> bytes:
    return hashlib.md5(packet, usedforsecurity=False).digest()
