"""What a forwarder must know of IPv4 packets (RFC 791, 768)."""

from __future__ import annotations

import socket
from typing import Literal

from swimnomad.base.names import Value

_TCP, _UDP = 6, 17
_UDP_HEADER_BYTES = 8
_FRAGMENT = 0x3FFF
"""More fragments follow, or this is not the first one."""


class IpPacket(Value, frozen=True):
    """One IPv4 packet. `payload` is the datagram's, of all others everything after the header."""

    source: str
    target: str
    transport: Literal["udp", "tcp"]
    head: bytes
    payload: bytes
    is_datagram: bool
    """Whether it is a whole UDP datagram; else a segment of TCP, or a fragment."""

    def with_payload(self, payload: bytes) -> bytes:
        """The packet's bytes with a payload of the same length, which may be damaged."""
        if payload == self.payload or not self.is_datagram:
            # A damaged segment is dropped by the receiver's system and sent again: as in real life.
            return self.head + payload
        # Without a checksum, or that system would drop what the agent is to see.
        return self.head[:-2] + bytes(2) + payload


def parse_packet(data: bytes) -> IpPacket | None:
    """Read what comes from a device; None for what is neither TCP nor UDP on IPv4."""
    if len(data) < 20 or data[0] >> 4 != 4 or data[9] not in (_TCP, _UDP):
        return None
    length = 4 * (data[0] & 0x0F)
    is_datagram = data[9] == _UDP and not int.from_bytes(data[6:8], "big") & _FRAGMENT
    if is_datagram:
        length += _UDP_HEADER_BYTES
    return IpPacket(
        source=socket.inet_ntoa(data[12:16]),
        target=socket.inet_ntoa(data[16:20]),
        transport="udp" if data[9] == _UDP else "tcp",
        head=data[:length],
        payload=data[length:],
        is_datagram=is_datagram,
    )
