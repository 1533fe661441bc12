"""Builds captures byte by byte, without the library that reads them."""

import ipaddress
import json
import struct
from functools import partial
from pathlib import Path

from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import NodeRecord, Ping, PushPull
from swimnomad.protocol.wire.packets import PacketCodec, PacketSettings

CONSUL = Path(__file__).with_name("inputs") / "consul.pcap"
"""Three Consul 1.7.3 agents on loopback, captured with tcpdump. c3 is killed."""
DSKIT = CONSUL.with_name("dskit.pcap.gz")
"""Three nodes of `examples/dskit` with a label, captured with `tcpdump -i any`. n3 is killed."""
VXLAN = CONSUL.with_name("vxlan.pcap.zst")
"""Two members that gossip through Linux's VXLAN. Most fragmented packets are incomplete."""
MERGED = CONSUL.with_name("merged.pcapng.zst")
"""Gossip without loss, partly in VXLAN. mergecap has merged two captures whose clocks differ."""
A, B, C = ("10.0.0.1", 7946), ("10.0.0.2", 7946), ("10.0.0.3", 7946)
DIALER = ("10.0.0.1", 40000)
HOSTS = "192.0.2.1", "192.0.2.2"
"""The ends of a tunnel."""
FIN, SYN, ACK = 1, 2, 16
UDP, TCP = 17, 6
ETHERNET, RAW, SLL, SLL2 = 1, 101, 113, 276
KEY = bytes(range(16))
START = 1_800_000_000


def packed(host):
    return ipaddress.ip_address(host).packed


def ip(source, destination, protocol, payload, number=0, fragment=None):
    """Return an IP packet. `fragment` is its offset in bytes, and whether more fragments follow."""
    offset, has_more = fragment or (0, False)
    ends = packed(source[0]) + packed(destination[0])
    if ":" not in source[0]:
        position = has_more << 13 | offset // 8
        head = struct.pack(">BxHHHBBH", 0x45, 20 + len(payload), number, position, 64, protocol, 0)
        return head + ends + payload
    if fragment:
        payload, protocol = struct.pack(">BxHI", protocol, offset | has_more, number) + payload, 44
    return struct.pack(">IHBB", 6 << 28, len(payload), protocol, 64) + ends + payload


def udp_header(source, destination, data):
    return struct.pack(">HHHH", source[1], destination[1], 8 + len(data), 0) + data


def udp(source, destination, data, number=0):
    return ip(source, destination, UDP, udp_header(source, destination, data), number)


def tcp(source, destination, sequence, data=b"", flags=ACK):
    ports = source[1], destination[1]
    header = struct.pack(">HHIIBBHI", *ports, sequence % 2**32, 0, 5 << 4, flags, 1000, 0)
    return ip(source, destination, TCP, header + data)


def on_link(link_type, packet, interface=1, direction=0):
    kind = 0x86DD if packet[0] >> 4 == 6 else 0x0800
    headers = {
        0: struct.pack("<I", 30 if kind == 0x86DD else 2),
        ETHERNET: struct.pack(">12xHHH", 0x8100, 5, kind),  # with a VLAN tag
        SLL: struct.pack(">HHH8xH", direction, 1, 6, kind),
        SLL2: struct.pack(">H2xIHBB8x", kind, interface, 1, direction, 6),
    }
    return headers.get(link_type, b"") + packet


def vxlan(packet, port=4789, flags=b"\x08\0\0\0", hosts=HOSTS):
    header = flags + b"\0\0\x07\0"
    return udp((hosts[0], 50000), (hosts[1], port), header + on_link(ETHERNET, packet))


def geneve(packet, port=6081, options=b"", is_ethernet=True, hosts=HOSTS):
    kind = 0x6558 if is_ethernet else 0x86DD if packet[0] >> 4 == 6 else 0x0800
    header = struct.pack(">BxHI", len(options) // 4, kind, 7 << 8) + options
    frame = on_link(ETHERNET, packet) if is_ethernet else packet
    return udp((hosts[0], 50000), (hosts[1], port), header + frame)


def ip_in_ip(packet, hosts=HOSTS):
    return ip((hosts[0], 0), (hosts[1], 0), 41 if packet[0] >> 4 == 6 else 4, packet)


TUNNELS = {
    "VXLAN": vxlan,
    "VXLAN on Linux's port": partial(vxlan, port=8472),
    "VXLAN with a group policy": partial(vxlan, port=8472, flags=b"\x88\0\x12\x34"),
    "VXLAN on another port": partial(vxlan, port=7777),
    "Geneve": geneve,
    "Geneve with options": partial(geneve, options=b"\x01\x02\x03\x01data"),
    "Geneve without Ethernet": partial(geneve, is_ethernet=False),
    "Geneve on another port": partial(geneve, port=7777),
    "IP-in-IP": ip_in_ip,
}


def timed(frames):
    """Return `(seconds, frame)` pairs. A frame without a time follows after 10 ms."""
    return [one if isinstance(one, tuple) else (n / 100, one) for n, one in enumerate(frames)]


def pcap(frames, link_type=RAW, order="<", ticks=10**6, snap_length=65535):
    magic = 0xA1B2C3D4 if ticks == 10**6 else 0xA1B23C4D
    parts = [struct.pack(f"{order}IHH8xII", magic, 2, 4, snap_length, link_type)]
    for time, frame in timed(frames):
        seconds, rest = divmod(round(time * ticks), ticks)
        kept = frame[:snap_length]
        parts += [struct.pack(f"{order}4I", START + seconds, rest, len(kept), len(frame)), kept]
    return b"".join(parts)


def block(kind, body, order="<"):
    body += bytes(-len(body) % 4)
    length = struct.pack(f"{order}I", len(body) + 12)
    return struct.pack(f"{order}I", kind) + length + body + length


def pcapng(interfaces, frames, order="<"):
    """Return a section. Interfaces are `(link type, digits)`, frames `(interface, time, data)`."""
    parts = [block(0x0A0D0D0A, struct.pack(f"{order}IHHq", 0x1A2B3C4D, 1, 0, -1), order)]
    for link_type, digits in interfaces:
        parts.append(block(1, struct.pack(f"{order}H6xHHB7x", link_type, 9, 1, digits), order))
    for interface, time, data in frames:
        ticks = 10 ** interfaces[interface][1]
        high, low = divmod(START * ticks + round(time * ticks), 2**32)
        head = struct.pack(f"{order}5I", interface, high, low, len(data), len(data))
        parts.append(block(6, head + data, order))
    return b"".join(parts)


def keyring(key):
    return Keyring((), key)


def packet(message, key=None, label="", nonce=bytes(12)):
    codec = PacketCodec(PacketSettings(label=label), keyring(key), lambda: nonce)
    return codec.pack(encode(message), crc=True)


def ping(sequence=1, node="b", source="a", **wrapping):
    return packet(Ping(sequence, node, source_node=source), **wrapping)


def stream(message, key=None, label="", dialer=True):
    return StreamCodec(StreamSettings(label=label), keyring(key), lambda: bytes(12)).pack(
        message, dialer
    )


def state(**members):
    records = (
        NodeRecord(name, 1, packed(host), port, None, None, 0)
        for name, (host, port) in members.items()
    )
    return PushPull(False, tuple(records))


def decode(command, data, *options):
    """Return the text lines of a capture without their times, and the notes after the first."""
    Path("capture").write_bytes(data)
    outcome = command("replay", "capture", "--packets", *options)
    assert outcome.status == 0, outcome
    notes = [line for line in outcome.err.splitlines() if not line.startswith("times count")]
    return [" ".join(line.split()[1:]) for line in outcome.out.splitlines()], notes


def json_lines(text):
    return [json.loads(line) for line in text.splitlines()]
