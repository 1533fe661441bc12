"""Extracts the UDP packets and TCP segments from the frames of a capture, and from tunnels.

dpkt can parse these headers too, but its objects took half the time for a capture of dskit, which
has about ten frames for each packet.

Source: RFC 791 (IPv4), RFC 8200 (IPv6), RFC 768 (UDP), RFC 9293 (TCP), RFC 7348 (VXLAN), RFC 8926
(Geneve), and RFC 2003 and RFC 2473 (IP-in-IP).
"""

import re
import struct
from collections import Counter
from typing import Final, NamedTuple

from dpkt.ip import (
    IP_MF,
    IP_OFFMASK,
    IP_PROTO_ESP,
    IP_PROTO_FRAGMENT,
    IP_PROTO_GRE,
    IP_PROTO_IP6,
    IP_PROTO_IPIP,
    IP_PROTO_TCP,
    IP_PROTO_UDP,
)
from dpkt.tcp import TH_ACK
from msgspec.structs import replace

from swimnomad.base.names import Address, address_at
from swimnomad.base.prose import plural
from swimnomad.base.values import Value
from swimnomad.tools.captures.files import Frame
from swimnomad.tools.captures.recent import Recent

RAW_IP: Final = 101
"""The link type of frames without a link header."""
SEQUENCES: Final = 2**32
"""The number of TCP sequence numbers, after which they wrap around."""
_FRAGMENT_SECONDS: Final = 1.0
"""How far apart the fragments of a packet, and their copies, may be."""
_COPY_SECONDS: Final = 300.0
"""How far apart the copies of a packet may be. In a merged file, that includes a clock offset."""
_IP_BYTES_MAX: Final = 65_535
_VLAN_TYPES: Final = (b"\x81\x00", b"\x88\xa8")
_IP_TYPES: Final = (b"\x08\x00", b"\x86\xdd")
_IPV6_OPTIONS: Final = (0, 43, 60)
"""The extension headers that are skipped: hop-by-hop options, routing and destination options."""
_IPV4: Final = struct.Struct(">BxHHHxB2x4s4s")
_IPV6: Final = struct.Struct(">4xHBx16s16s")
_IPV6_FRAGMENT: Final = struct.Struct(">BxHI")
_UDP: Final = struct.Struct(">HH4x")
_TCP: Final = struct.Struct(">HHI4xBB")
_VXLAN: Final = re.compile(rb"(?:\x08\0\0\0|\x88...)...\0", re.DOTALL)
"""A VXLAN header, without or with Linux's group policy extension."""
_GENEVE: Final = re.compile(
    rb"[\0-\x3f][\0\x40\x80\xc0](?:(?P<ethernet>\x65\x58)|\x08\0|\x86\xdd)...\0", re.DOTALL
)
"""A Geneve header up to its options. The first byte is their length in units of 4 bytes."""
_TUNNEL_PORTS: Final = (4789, 8472, 6081)
"""The standard port of VXLAN (Calico, Swarm), that of Linux (Flannel, Cilium), and Geneve's."""
_TUNNELS_MAX: Final = 4
"""The limit for nested tunnels."""
_OTHER_TUNNELS: Final = {IP_PROTO_ESP: "IPsec", IP_PROTO_GRE: "GRE"}


class Segment(Value, frozen=True, gc=False):
    """A UDP packet or a TCP segment.

    Attributes:
        size: The payload's length in bytes. `data` is shorter if the snap length has cut it.
        flags: The TCP flags; None for UDP.
        ip_id: The ID of its IP packet; 0 if there is none.
        interface: What identifies the interface, the direction and the tunnels of its frame.
    """

    time: float
    source: Address
    destination: Address
    data: bytes
    size: int
    flags: int | None
    sequence: int
    ip_id: int
    interface: object


class _Link(NamedTuple):
    """The layout of a link header.

    Attributes:
        type_at: The position of its EtherType; None if only IP can follow.
        interface: The bytes that tell the interface or the direction, in a capture of several.
    """

    size: int
    type_at: int | None = None
    interface: slice = slice(0)


_ETHERNET: Final = _Link(14, 12)
_NO_LINK: Final = _Link(0)
_LINKS: Final = {
    1: _ETHERNET,
    113: _Link(16, 14, slice(0, 2)),  # `tcpdump -i any`
    276: _Link(20, 0, slice(4, 11)),  # the same, from tcpdump 4.99 on
    **dict.fromkeys((0, 108), _Link(4)),  # loopback, except on Linux
    **dict.fromkeys((12, 14, RAW_IP, 228, 229), _NO_LINK),  # tunnels, such as WireGuard
}
"""The header of each link type. Source: https://www.tcpdump.org/linktypes.html."""


class _IpPacket(Value, frozen=True, gc=False):
    """An IP packet or fragment.

    Attributes:
        size: The payload's length in bytes. `data` is shorter if the snap length has cut it.
        number: Its ID; 0 for an IPv6 packet that is not a fragment.
        offset: The position of a fragment in its packet, in bytes.
    """

    source: bytes
    destination: bytes
    protocol: int
    data: bytes
    size: int
    number: int
    offset: int
    has_more: bool


def _ip_in(data: bytes, link: _Link) -> _IpPacket | None:
    """Return the IP packet in a frame, if any. A short frame raises `struct.error`."""
    start = link.size
    if link.type_at is not None:
        kind = data[link.type_at : link.type_at + 2]
        while kind in _VLAN_TYPES:
            kind, start = data[start + 2 : start + 4], start + 4
        if kind not in _IP_TYPES:
            return None
    first, length, number, position, protocol, source, destination = _IPV4.unpack_from(data, start)
    if first >> 4 == 4:
        offset, has_more = (position & IP_OFFMASK) * 8, bool(position & IP_MF)
        start, end = start + (first & 15) * 4, start + length
    elif first >> 4 == 6:
        length, protocol, source, destination = _IPV6.unpack_from(data, start)
        number, offset, has_more = 0, 0, False
        start, end = start + _IPV6.size, start + _IPV6.size + length
        while protocol in _IPV6_OPTIONS:
            protocol, words = struct.unpack_from("BB", data, start)
            start += 8 + 8 * words
        if protocol == IP_PROTO_FRAGMENT:
            protocol, position, number = _IPV6_FRAGMENT.unpack_from(data, start)
            start, offset, has_more = start + 8, position & ~7, bool(position & 1)
    else:
        return None
    if not length:  # With segmentation offload, the interface has yet to fill it in.
        end = len(data)
    payload, size = data[start:end], end - start
    return _IpPacket(source, destination, protocol, payload, size, number, offset, has_more)


def _tunnelled(ip: _IpPacket) -> tuple[bytes, _Link] | None:
    """Return the frame that a packet carries for a tunnel, and its layout, if there is one."""
    if ip.protocol in (IP_PROTO_IPIP, IP_PROTO_IP6):
        return ip.data, _NO_LINK
    if ip.protocol != IP_PROTO_UDP:
        return None
    if header := _VXLAN.match(ip.data, _UDP.size):
        start, link = header.end(), _ETHERNET
    elif header := _GENEVE.match(ip.data, _UDP.size):
        start, link = header.end() + 4 * header[0][0], _ETHERNET if header["ethernet"] else _NO_LINK
    else:
        return None
    frame = ip.data[start:]
    if _UDP.unpack_from(ip.data)[1] in _TUNNEL_PORTS:
        return frame, link
    # A tunnel can use any port, but a gossip message can start with the same bytes as its header.
    try:
        inner = _ip_in(frame, link)
    except struct.error:
        return None
    missing = ip.size - len(ip.data)
    fills_frame = inner and frame.endswith(inner.data) and inner.size == len(inner.data) + missing
    return (frame, link) if fills_frame else None


class _Fragments:
    """The fragments of one IP packet."""

    def __init__(self) -> None:
        self.is_complete = False
        self._data = bytearray()
        self._sizes: dict[int, int] = {}
        self._total: int | None = None

    def add(self, offset: int, data: bytes, *, is_last: bool) -> bytes | None:
        """Add a fragment, and return the whole payload if it was the only one missing."""
        end = offset + len(data)
        if self.is_complete or end > _IP_BYTES_MAX:
            return None
        self._data += bytes(max(end - len(self._data), 0))
        self._data[offset:end], self._sizes[offset] = data, len(data)
        self._total = end if is_last else self._total
        self.is_complete = sum(self._sizes.values()) == self._total
        return bytes(self._data) if self.is_complete else None


class Segments:
    """Parses frames. It joins IP fragments, unwraps tunnels, and recognizes copies.

    Args:
        keeps_acks: Whether to return the TCP segments that only acknowledge data.
    """

    def __init__(self, *, keeps_acks: bool) -> None:
        self._keeps_acks = keeps_acks
        self._interfaces: Recent[object] = Recent(_COPY_SECONDS)
        """The interface on which each packet was first captured."""
        self._fragments: Recent[_Fragments] = Recent(_FRAGMENT_SECONDS)
        self._ignored: Counter[str] = Counter()
        """The number of frames for each reason."""
        self._incomplete = 0

    @property
    def notes(self) -> list[str]:
        """A line for each kind of frame that was ignored, apart from other protocols."""
        notes = [f"ignored {plural(n, 'frame')} {reason}" for reason, n in self._ignored.items()]
        if self._incomplete:
            notes.append(
                f"ignored {plural(self._incomplete, 'fragmented packet')} with a missing or cut"
                " fragment; a capture filter for a port drops all fragments but the first"
            )
        return notes

    def segment_in(self, frame: Frame) -> Segment | None:
        """Return the segment that a frame holds or completes, if any."""
        if (link := _LINKS.get(frame.link_type)) is None:
            self._ignored[f"with the unsupported link type {frame.link_type}"] += 1
            return None
        data = frame.data
        interface: tuple[object, ...] = frame.interface, data[link.interface]
        try:
            for _ in range(1 + _TUNNELS_MAX):
                ip = _ip_in(data, link)
                if ip is not None and (ip.offset or ip.has_more):
                    ip = self._joined(frame.time, ip)
                if ip is None:
                    return None
                if (inner := _tunnelled(ip)) is None:
                    return self._segment_of(frame.time, ip, interface)
                data, link = inner
                interface += ip.source, ip.destination
            self._ignored[f"in more than {_TUNNELS_MAX} nested tunnels"] += 1
        except struct.error:
            self._ignored["with cut or malformed headers"] += 1
        return None

    def _joined(self, time: float, part: _IpPacket) -> _IpPacket | None:
        """Take a fragment, and return the packet that it completes, if any."""
        key = part.source, part.destination, part.number
        if (fragments := self._fragments.get(key, time)) is None:
            self._fragments.put(key, fragments := _Fragments())
            self._incomplete += 1
        if len(part.data) < part.size:
            return None
        if (whole := fragments.add(part.offset, part.data, is_last=not part.has_more)) is None:
            return None
        self._incomplete -= 1
        return replace(part, data=whole, size=len(whole))

    def _segment_of(self, time: float, ip: _IpPacket, interface: object) -> Segment | None:
        if ip.protocol == IP_PROTO_UDP:
            source, destination = _UDP.unpack_from(ip.data)
            start, flags, sequence = _UDP.size, None, 0
        elif ip.protocol == IP_PROTO_TCP:
            source, destination, sequence, words, flags = _TCP.unpack_from(ip.data)
            start = min((words >> 4) * 4, ip.size)
            if flags == TH_ACK and start == ip.size and not self._keeps_acks:
                return None
        else:
            if tunnel := _OTHER_TUNNELS.get(ip.protocol):
                self._ignored[f"of {tunnel}; capture on the interface inside that tunnel"] += 1
            return None
        ends = address_at(ip.source, source), address_at(ip.destination, destination)
        data, size = ip.data[start:], ip.size - start
        return Segment(time, *ends, data, size, flags, sequence, ip.number, interface)

    def is_copy(self, segment: Segment) -> bool:
        """Return whether a packet was captured before, at a bridge, a router or a tunnel.

        Gossip and TCP also send equal packets again. Those have another ID in IPv4, and otherwise
        appear first on the same interface as before.
        """
        ends, ip_id = (segment.source, segment.destination), segment.ip_id
        # The sequence number identifies TCP's data, even if the captures differ in snap length.
        contents = segment.data if segment.flags is None else segment.sequence
        key = hash((ends, ip_id, segment.flags, segment.size, contents))
        first = self._interfaces.get(key, segment.time)
        if first is not None and (ip_id or first != segment.interface):
            self._ignored["that another interface had already captured"] += 1
            return True
        self._interfaces.put(key, segment.interface)
        return False
