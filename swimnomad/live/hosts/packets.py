"""Minimal IPv4 and UDP parsing for the packet forwarder (RFC 791, RFC 768)."""

from __future__ import annotations

import socket
from typing import Literal

from swimnomad.base.names import Value

_TCP, _UDP = 6, 17
_UDP_HEADER_BYTES = 8
_FRAGMENT = 0x3FFF
"""Mask for the More Fragments flag and the fragment offset."""


class IpPacket(Value, frozen=True):
    """An IPv4 packet. `payload` follows the UDP header for datagrams, else the IP header."""

    source: str
    target: str
    transport: Literal["udp", "tcp"]
    head: bytes
    payload: bytes
    is_datagram: bool
    """Whether this is a complete UDP datagram rather than a TCP segment or a fragment."""

    def with_payload(self, payload: bytes) -> bytes:
        """Return the packet's bytes with a possibly corrupted payload of the same length."""
        if payload == self.payload or not self.is_datagram:
            # The receiving kernel drops a corrupt segment and TCP retransmits it, as in reality.
            return self.head + payload
        # Clear the UDP checksum, or the kernel would drop the packet before the agent sees it.
        return self.head[:-2] + bytes(2) + payload


def parse_packet(data: bytes) -> IpPacket | None:
    """Parse an IPv4 TCP or UDP packet; return None for anything else."""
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
