"""Writes the gossip of a simulated run as pcapng.

The simulator has no TCP segments, only requests and answers. Each is written like TCP Fast Open,
as data on a SYN or a SYN-ACK, so that the file has no packet that the run did not send.
"""

import struct
from collections.abc import Callable, Sequence
from typing import Final

from dpkt import pcapng
from dpkt.ip import IP, IP_PROTO_TCP, IP_PROTO_UDP
from dpkt.tcp import TCP, TH_ACK, TH_SYN
from dpkt.udp import UDP

from swimnomad.base.names import Address, ip_of_host
from swimnomad.base.prose import shortened
from swimnomad.base.version import __version__
from swimnomad.journal.flights import Flight
from swimnomad.protocol.swim.trace_lines import TraceLine
from swimnomad.protocol.wire import dskit
from swimnomad.tools.captures.files import APPLICATION, NAME_BLOCK
from swimnomad.tools.captures.segments import RAW_IP, SEQUENCES

_SEGMENT_BYTES: Final = 65_000
_COMMENT_LENGTH_MAX: Final = 16_000
"""Characters that fit into an option, even if each takes four bytes."""
_TEMPORARY_PORTS: Final = range(32_768, 61_000)
"""The source ports that Linux uses for connections."""


class PcapngWriter:
    """Passes the bytes of a pcapng file to `write`. Simulated time 0 is the start of 1970."""

    def __init__(self, write: Callable[[bytes], object]) -> None:
        self._write = write
        self._nodes: dict[str, str] = {}
        """The name that was last written for each host."""
        self._ip_packets = 0
        application = f"{APPLICATION} {__version__}".encode()
        option = pcapng.PcapngOptionLE(code=pcapng.PCAPNG_OPT_SHB_USERAPPL, data=application)
        write(bytes(pcapng.SectionHeaderBlockLE(opts=[option, pcapng.PcapngOptionLE()])))
        write(bytes(pcapng.InterfaceDescriptionBlockLE(linktype=RAW_IP, snaplen=0)))

    def add_node(self, host: str, node: str, member: str) -> None:
        """Write a Name Resolution Block with the names of the node that has an IPv4 address."""
        self._nodes[host] = node
        # Wireshark shows the last name.
        names = "".join(f"{name}\0" for name in dict.fromkeys((member, node)))
        record = ip_of_host(host) + names.encode(errors="replace")
        body = struct.pack("<HH", 1, len(record)) + record + bytes(-len(record) % 4 + 4)
        length = struct.pack("<I", len(body) + 12)
        self._write(struct.pack("<I", NAME_BLOCK) + length + body + length)

    def add_packet(self, flight: Flight, lines: Sequence[TraceLine]) -> None:
        """Write a packet, with one comment for each line of its trace."""
        # An address may have passed to another node while the trace held the packet.
        for machine in filter(None, (flight.node, flight.peer)):
            if self._nodes.get(machine.address.host) != machine.name:
                self.add_node(machine.address.host, machine.name, machine.name)
        ends = flight.node.address, flight.packet.peer
        source, destination = ends if flight.packet.is_sent else reversed(ends)
        if flight.packet.transport == "udp":
            data = flight.packet.data
            udp = UDP(sport=source.port, dport=destination.port, ulen=8 + len(data), data=data)
            headers, protocol = [udp], IP_PROTO_UDP
        else:
            headers, protocol = _tcp_segments(flight, source, destination), IP_PROTO_TCP
        ips = {"src": ip_of_host(source.host), "dst": ip_of_host(destination.host)}
        comments = [shortened(line.text(), _COMMENT_LENGTH_MAX) for line in lines]
        for header in headers:
            self._ip_packets += 1
            ip = IP(**ips, id=self._ip_packets % 65_536, p=protocol, data=header)
            self._write(_packet_block(lines[0].time, bytes(ip), comments))
            comments = []


def _tcp_segments(flight: Flight, source: Address, destination: Address) -> list[TCP]:
    """Return the segments of a request or an answer. The request's number names the connection."""
    stream, request = flight.packet.stream, flight.request or flight
    is_answer = stream is not None and stream.inbound
    port = _TEMPORARY_PORTS[request.number % len(_TEMPORARY_PORTS)]
    ports = (source.port, port) if is_answer else (port, destination.port)
    start, data = request.number, flight.packet.data if is_answer else _request(flight, source)
    acknowledged = start + 1 + len(_request(request, destination)) if is_answer else 0
    segments = []
    for offset in range(0, len(data), _SEGMENT_BYTES):
        segment = TCP(sport=ports[0], dport=ports[1], data=data[offset : offset + _SEGMENT_BYTES])
        segment.flags = (0 if offset else TH_SYN) | (TH_ACK if is_answer else 0)
        segment.seq = (start + offset + bool(offset)) % SEQUENCES
        segment.ack = acknowledged % SEQUENCES
        segments.append(segment)
    return segments


def _request(flight: Flight, sender: Address) -> bytes:
    """Return the bytes of a request with the framing of dskit, which the simulator omits."""
    packet = flight.packet
    if packet.stream is None:
        return dskit.frame_packet(sender, packet.data)
    return dskit.STREAM + packet.data if flight.node.packets == "tcp" else packet.data


def _packet_block(time: float, data: bytes, comments: Sequence[str]) -> bytes:
    options = [pcapng.PcapngOptionLE(code=pcapng.PCAPNG_OPT_COMMENT, text=one) for one in comments]
    high, low = divmod(round(time * 1e6), 2**32)
    block = pcapng.EnhancedPacketBlockLE(ts_high=high, ts_low=low, pkt_data=data)
    block.opts = [*options, pcapng.PcapngOptionLE()] if options else []
    return bytes(block)
