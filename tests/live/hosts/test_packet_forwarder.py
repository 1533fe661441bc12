"""What happens to packets between hosts, without any host: verdicts and rules of the filter."""

from __future__ import annotations

import random
import struct
from ipaddress import ip_address

import pytest

from swimnomad.base.faults import Bandwidth, Burst, Latency, LinkFault
from swimnomad.live.hosts.filter import carriers_part, first_rules, host_rules
from swimnomad.live.hosts.packet_forwarder import UNDER_WAY_MAX, Change, PacketForwarder
from swimnomad.live.hosts.packets import parse_packet

ONE, TWO = "10.77.0.1", "10.77.0.2"
UDP, TCP, ICMP = 17, 6, 1


def packet(
    payload: bytes, source: str = ONE, target: str = TWO, *, protocol: int = UDP, fragment: int = 0
) -> bytes:
    """An IPv4 packet; a datagram has a checksum that is wrong for every payload."""
    if protocol == UDP and not fragment:
        payload = struct.pack("!HHHH", 4648, 4648, 8 + len(payload), 0xBEEF) + payload
    ends = ip_address(source).packed + ip_address(target).packed
    return struct.pack("!BBHHHBBH", 0x45, 0, 20 + len(payload), 0, fragment, 64, protocol, 0) + (
        ends + payload
    )


def forwarder(**faults: LinkFault) -> PacketForwarder:
    """One where host ONE has these faults."""
    made = PacketForwarder(random.Random(1))
    for name, fault in faults.items():
        made.change(Change(ONE, name, fault))
    return made


def test_a_datagram_is_read_and_put_together_again() -> None:
    data = packet(b"hello")
    read = parse_packet(data)
    assert read is not None
    assert (read.source, read.target, read.transport, read.payload) == (ONE, TWO, "udp", b"hello")
    assert read.with_payload(b"hello") == data


def test_a_damaged_datagram_loses_its_checksum_so_that_the_agent_gets_to_see_it() -> None:
    read = parse_packet(packet(b"hello"))
    assert read is not None
    damaged = read.with_payload(b"hellp")
    assert damaged[26:28] == bytes(2)
    assert damaged[28:] == b"hellp"


@pytest.mark.parametrize(
    "data",
    [packet(b"segment", protocol=TCP), packet(b"rest", fragment=0x0010)],
    ids=["a segment", "a later fragment"],
)
def test_what_has_no_header_of_udp_keeps_every_byte(data: bytes) -> None:
    read = parse_packet(data)
    assert read is not None
    assert read.with_payload(read.payload) == data
    assert read.with_payload(bytes(len(read.payload)))[:20] == data[:20]


@pytest.mark.parametrize("data", [b"", b"\x45", packet(b"", protocol=ICMP), b"\x60" + bytes(60)])
def test_what_the_faults_do_not_know_passes_at_once(data: bytes) -> None:
    assert parse_packet(data) is None
    carrying = forwarder(lost=LinkFault(burst=Burst(1.0, 0.0)))
    carrying.take(data, 5.0)
    assert carrying.take_due(5.0) == [data]


def test_delays_of_both_ends_add_up() -> None:
    carrying = forwarder(slow=LinkFault(latency=Latency("constant", 0.1)))
    carrying.change(Change(TWO, "slow", LinkFault(latency=Latency("constant", 0.2))))
    carrying.take(packet(b"x"), 1.0)
    assert carrying.next_due == pytest.approx(1.3)
    assert carrying.take_due(1.29) == []
    assert carrying.take_due(1.31) == [packet(b"x")]
    assert carrying.next_due is None


@pytest.mark.parametrize(
    ("fault", "source", "protocol", "is_late"),
    [
        (LinkFault(direction="out"), ONE, UDP, True),
        (LinkFault(direction="out"), TWO, UDP, False),
        (LinkFault(direction="in"), ONE, UDP, False),
        (LinkFault(direction="in"), TWO, UDP, True),
        (LinkFault(transport="udp"), ONE, TCP, False),
        (LinkFault(transport="tcp"), ONE, TCP, True),
        (LinkFault(hosts=(TWO,)), ONE, UDP, True),
        (LinkFault(hosts=("10.77.0.3",)), ONE, UDP, False),
    ],
)
def test_a_fault_concerns_its_direction_transport_and_hosts_only(
    fault: LinkFault, source: str, protocol: int, is_late: bool
) -> None:
    from msgspec.structs import replace

    carrying = forwarder(slow=replace(fault, latency=Latency("constant", 0.1)))
    carrying.take(packet(b"x", source, ONE if source == TWO else TWO, protocol=protocol), 0.0)
    assert (carrying.take_due(0.05) == []) == is_late


def test_held_packets_go_on_when_neither_end_holds_them() -> None:
    carrying = forwarder(stall=LinkFault(held=True))
    carrying.change(Change(TWO, "stall", LinkFault(held=True)))
    carrying.take(packet(b"a"), 0.0)
    carrying.take(packet(b"b", protocol=TCP), 0.0)
    for host, arrived in ((ONE, []), (TWO, [b"a", b"b"])):
        carrying.change(Change(host, "stall", None))
        carrying.release(host, 5.0)
        assert [data[-1:] for data in carrying.take_due(5.0)] == arrived


def test_segments_keep_their_order_and_datagrams_may_overtake_each_other() -> None:
    slow_then_fast = LinkFault(latency=Latency("trace", values=(0.5, 0.1)))
    for protocol, wanted in ((TCP, [b"a", b"b"]), (UDP, [b"b", b"a"])):
        carrying = forwarder(jitter=slow_then_fast)
        for payload in (b"a", b"b"):
            carrying.take(packet(payload, protocol=protocol), 0.0)
        assert [data[-1:] for data in carrying.take_due(1.0)] == wanted


def test_segments_can_be_lost_and_wait_for_a_narrow_line() -> None:
    lost = forwarder(lost=LinkFault(burst=Burst(1.0, 0.0)))
    lost.take(packet(b"x", protocol=TCP), 0.0)
    assert lost.next_due is None
    narrow = forwarder(narrow=LinkFault(bandwidth=Bandwidth(100.0)))
    for _ in range(2):
        narrow.take(packet(bytes(100), protocol=TCP), 0.0)
    assert len(narrow.take_due(1.5)) == 1
    assert len(narrow.take_due(2.5)) == 1


def test_a_removed_fault_has_no_effect_and_a_replaced_one_has_the_new() -> None:
    carrying = forwarder(slow=LinkFault(latency=Latency("constant", 9.0)))
    carrying.change(Change(ONE, "slow", LinkFault(latency=Latency("constant", 1.0))))
    carrying.take(packet(b"x"), 0.0)
    assert carrying.next_due == 1.0
    carrying.change(Change(ONE, "slow", None))
    carrying.take(packet(b"x"), 0.0)
    assert carrying.next_due == 0.0


def test_no_more_packets_are_held_back_than_there_is_room_for() -> None:
    carrying = forwarder(slow=LinkFault(latency=Latency("constant", 1.0)))
    for _ in range(UNDER_WAY_MAX + 5):
        carrying.take(b"?", 0.0)
    assert len(carrying.take_due(2.0)) == UNDER_WAY_MAX


def test_the_filter_does_what_it_can_and_leaves_the_rest_to_the_carrier() -> None:
    assert carriers_part(LinkFault(blocked=True, latency=Latency("constant", 1.0))) is None
    assert carriers_part(LinkFault(loss=0.1, hosts=(TWO,), transport="udp")) is None
    rest = carriers_part(LinkFault(loss=0.1, duplicate=0.2, direction="in"))
    assert rest == LinkFault(duplicate=0.2, direction="in")


def test_the_rules_of_a_host_are_these() -> None:
    faults = {
        "cut": LinkFault(hosts=(TWO, "10.77.0.3"), direction="out", blocked=True),
        "loss": LinkFault(transport="udp", direction="in", loss=0.01),
        "slow": LinkFault(transport="tcp", direction="in", latency=Latency("constant", 1.0)),
    }
    chain = "ip swimnomad host-10-77-0-1"
    assert host_rules(ONE, faults).splitlines() == [
        f"flush chain {chain}",
        f"add rule {chain} ip saddr {ONE} ip daddr {{ {TWO}, 10.77.0.3 }} drop",
        f"add rule {chain} ip daddr {ONE} ip protocol udp numgen random mod 1000000 < 10000 drop",
        f"add rule {chain} ip daddr {ONE} ip protocol tcp meta mark set 1",
    ]
    assert f"{ONE} : jump host-10-77-0-1" in first_rules([ONE, TWO], "10.77.255.254", "forwarder")
