"""Gossip in VXLAN, Geneve and IP-in-IP, as it crosses the hosts of Kubernetes and Swarm."""

import subprocess
from collections import Counter

import pytest

from swimnomad.tools.captures.files import CaptureFile
from tests.tools.captures.frames import (
    CONSUL,
    HOSTS,
    MERGED,
    SLL,
    SLL2,
    TUNNELS,
    UDP,
    VXLAN,
    A,
    B,
    decode,
    ip,
    ip_in_ip,
    json_lines,
    on_link,
    pcap,
    ping,
    udp,
    vxlan,
)

PING = "a > b udp ping seq=1"
A6, B6 = ("fd00::1", 7946), ("fd00::2", 7946)
each_tunnel = pytest.mark.parametrize("wrap", TUNNELS.values(), ids=TUNNELS)
inner_versions = pytest.mark.parametrize("ends", [(A, B), (A6, B6)], ids=["IPv4", "IPv6"])
outer_versions = pytest.mark.parametrize(
    "hosts", [HOSTS, ("2001:db8::1", "2001:db8::2")], ids=["over IPv4", "over IPv6"]
)


@each_tunnel
@inner_versions
@outer_versions
def test_inner_packet_is_decoded(command, wrap, ends, hosts):
    assert decode(command, pcap([wrap(udp(*ends, ping()), hosts=hosts)])) == ([PING], [])


@pytest.mark.needs("tshark")
def test_tshark_finds_the_same_inner_packets(tmp_path):
    wraps = [wrap for name, wrap in TUNNELS.items() if "another port" not in name]
    (tmp_path / "capture").write_bytes(pcap([wrap(udp(A, B, ping())) for wrap in wraps]))
    words = ["tshark", "-n", "-r", tmp_path / "capture", "-Tfields", "-Eoccurrence=l"]
    words += ["-d", "udp.port==8472,vxlan"]
    listing = subprocess.run([*words, "-eip.dst", "-eudp.payload"], capture_output=True, text=True)
    assert listing.stdout.splitlines() == [f"{B[0]}\t{ping().hex()}"] * len(wraps)


def test_real_vxlan_capture_has_only_the_inner_messages(command):
    lines = json_lines(command("replay", str(VXLAN), "--packets", "--json").out)
    assert {(line["sender"], line["receiver"]) for line in lines} == {("xa", "xb"), ("xb", "xa")}
    kinds = Counter(line["serf"] or line["kind"] for line in lines if line["transport"] == "udp")
    assert kinds == {"ping": 55, "ack": 55, "join-intent": 1}


@pytest.mark.needs("tshark")
@pytest.mark.parametrize("path", [VXLAN, MERGED], ids=["vxlan", "merged"])
def test_each_udp_packet_that_tshark_finds_in_a_real_capture_is_listed_once(command, path):
    words = ["tshark", "-n", "-r", path, "-Y", "udp and not icmp", "-Tfields", "-Eoccurrence=l"]
    words += ["-eip.src", "-eip.id", "-eudp.payload", "-eudp.dstport"]
    rows = subprocess.run(words, capture_output=True, text=True, check=True).stdout.splitlines()
    inner = {row for row in rows if not row.endswith("\t4789")}
    lines = json_lines(command("replay", str(path), "--packets", "--json").out)
    assert len({line["packet"] for line in lines if line["transport"] == "udp"}) == len(inner) > 100


@each_tunnel
def test_real_capture_gives_the_same_trace_in_a_tunnel(command, wrap):
    with CONSUL.open("rb") as file:
        packets = [(frame.time, frame.data[14:]) for frame in CaptureFile(file)]
    wrapped = [(time, wrap(packet)) for time, packet in packets]
    assert decode(command, pcap(wrapped)) == decode(command, CONSUL.read_bytes())


@each_tunnel
@inner_versions
@pytest.mark.parametrize("link_type", [SLL, SLL2])
def test_packet_captured_inside_and_outside_a_tunnel_is_listed_once(command, wrap, ends, link_type):
    frames = []
    for number in 7, 8:  # The second packet has the same contents, but is no copy.
        inner = udp(*ends, ping(), number)
        frames += [on_link(link_type, inner, 1), on_link(link_type, wrap(inner), 2)]
    assert decode(command, pcap(frames, link_type)) == (
        [PING, PING],
        ["ignored 2 frames that another interface had already captured"],
    )


def test_packet_captured_by_two_hosts_whose_clocks_differ_is_listed_once(command):
    frames = [(time, vxlan(udp(A, B, ping(), 7))) for time in (0, 45)]
    assert decode(command, pcap(frames))[0] == [PING]


def test_fragments_are_joined_inside_and_outside_a_tunnel(command):
    def halves(packet, source, destination):
        parts = (packet[20:36], (0, True)), (packet[36:], (16, False))
        return [ip(source, destination, UDP, data, 9, fragment) for data, fragment in parts]

    ends = [(host, 0) for host in HOSTS]
    first, second = map(vxlan, halves(udp(A, B, ping()), A, B))
    assert decode(command, pcap([*halves(first, *ends), second])) == ([PING], [])


def test_nested_tunnels_are_unwrapped_up_to_a_limit(command):
    packet = vxlan(ip_in_ip(vxlan(ip_in_ip(udp(A, B, ping())))))
    assert decode(command, pcap([packet, ip_in_ip(packet)])) == (
        [PING],
        ["ignored 1 frame in more than 4 nested tunnels"],
    )


def test_other_traffic_in_a_tunnel_gives_no_line(command):
    arp = udp((HOSTS[0], 50000), (HOSTS[1], 4789), b"\x08" + bytes(19) + b"\x08\x06" + bytes(28))
    frames = [vxlan(udp(A, B, ping())), arp, vxlan(udp((A[0], 40000), (B[0], 53), b"\x08query"))]
    assert decode(command, pcap(frames)) == (
        [PING],
        ["ignored the traffic on 53/udp, in which no gossip was recognized"],
    )


def test_user_message_that_starts_like_vxlan_is_gossip(command):
    frames = [udp(A, B, ping()), udp(A, B, b"\x08" + bytes(100))]
    assert decode(command, pcap(frames)) == ([PING, "a > b udp user bytes=100"], [])


@pytest.mark.parametrize(("protocol", "name"), [(47, "GRE"), (50, "IPsec")])
def test_tunnel_that_is_not_unwrapped_is_named(command, protocol, name):
    lines, notes = decode(command, pcap([ip(A, B, protocol, bytes(4) + udp(A, B, ping()))]))
    assert lines == []
    assert notes[-1] == f"ignored 1 frame of {name}; capture on the interface inside that tunnel"
