"""Packet forwarding decisions and nftables rules, without real hosts."""

import random
import struct
from ipaddress import ip_address
from types import SimpleNamespace

import pytest

from swimnomad.base.faults import Bandwidth, Burst, LinkFault, carriers_part
from swimnomad.base.latency import Latency
from swimnomad.live.hosts import packet_forwarder
from swimnomad.live.hosts.filter import first_rules, host_rules
from swimnomad.live.hosts.packet_forwarder import (
    UNDER_WAY_MAX,
    Change,
    PacketForwarder,
    parse_packet,
)

ONE, TWO = "10.77.0.1", "10.77.0.2"
UDP, TCP, ICMP = 17, 6, 1


def packet(
    payload: bytes, source: str = ONE, target: str = TWO, *, protocol: int = UDP, fragment: int = 0
) -> bytes:
    """Build an IPv4 packet. UDP packets get an invalid checksum."""
    if protocol == UDP and not fragment:
        payload = struct.pack("!HHHH", 4648, 4648, 8 + len(payload), 0xBEEF) + payload
    ends = ip_address(source).packed + ip_address(target).packed
    return struct.pack("!BBHHHBBH", 0x45, 0, 20 + len(payload), 0, fragment, 64, protocol, 0) + (
        ends + payload
    )


def forwarder(**faults: LinkFault) -> PacketForwarder:
    """Return a forwarder in which host ONE has these faults."""
    made = PacketForwarder(random.Random(1))
    for name, fault in faults.items():
        made.change(Change(ONE, name, fault))
    return made


def test_datagram_parsing_round_trips() -> None:
    data = packet(b"hello")
    read = parse_packet(data)
    assert read is not None
    assert (read.source, read.target, read.transport, read.payload) == (ONE, TWO, "udp", b"hello")
    assert read.with_payload(b"hello") == data


def test_corrupted_datagram_checksum_is_cleared_to_allow_delivery() -> None:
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
def test_packet_without_udp_header_is_unchanged(data: bytes) -> None:
    read = parse_packet(data)
    assert read is not None
    assert read.with_payload(read.payload) == data
    assert read.with_payload(bytes(len(read.payload)))[:20] == data[:20]


@pytest.mark.parametrize("data", [b"", b"\x45", packet(b"", protocol=ICMP), b"\x60" + bytes(60)])
def test_packets_matching_no_fault_pass_immediately(data: bytes) -> None:
    assert parse_packet(data) is None
    carrying = forwarder(lost=LinkFault(burst=Burst(1.0, 0.0)))
    carrying.take(data, 5.0)
    assert carrying.take_due(5.0) == [data]


def test_sender_and_receiver_delays_are_summed() -> None:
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
def test_fault_applies_only_to_its_direction_transport_and_hosts(
    fault: LinkFault, source: str, protocol: int, is_late: bool
) -> None:
    from msgspec.structs import replace

    carrying = forwarder(slow=replace(fault, latency=Latency("constant", 0.1)))
    carrying.take(packet(b"x", source, ONE if source == TWO else TWO, protocol=protocol), 0.0)
    assert (carrying.take_due(0.05) == []) == is_late


def test_held_packets_are_delivered_once_both_ends_release() -> None:
    carrying = forwarder(stall=LinkFault(held=True))
    carrying.change(Change(TWO, "stall", LinkFault(held=True)))
    carrying.take(packet(b"a"), 0.0)
    carrying.take(packet(b"b", protocol=TCP), 0.0)
    for host, arrived in ((ONE, []), (TWO, [b"a", b"b"])):
        carrying.change(Change(host, "stall", None))
        carrying.release(host, 5.0)
        assert [data[-1:] for data in carrying.take_due(5.0)] == arrived


def test_tcp_segments_stay_ordered_and_datagrams_may_be_reordered() -> None:
    slow_then_fast = LinkFault(latency=Latency("trace", values=(0.5, 0.1)))
    for protocol, wanted in ((TCP, [b"a", b"b"]), (UDP, [b"b", b"a"])):
        carrying = forwarder(jitter=slow_then_fast)
        for payload in (b"a", b"b"):
            carrying.take(packet(payload, protocol=protocol), 0.0)
        assert [data[-1:] for data in carrying.take_due(1.0)] == wanted


def test_tcp_segments_are_subject_to_loss_and_bandwidth_limit() -> None:
    lost = forwarder(lost=LinkFault(burst=Burst(1.0, 0.0)))
    lost.take(packet(b"x", protocol=TCP), 0.0)
    assert lost.next_due is None
    narrow = forwarder(narrow=LinkFault(bandwidth=Bandwidth(100.0)))
    for _ in range(2):
        narrow.take(packet(bytes(100), protocol=TCP), 0.0)
    assert len(narrow.take_due(1.5)) == 1
    assert len(narrow.take_due(2.5)) == 1


def test_faults_can_be_removed_and_replaced() -> None:
    carrying = forwarder(slow=LinkFault(latency=Latency("constant", 9.0)))
    carrying.change(Change(ONE, "slow", LinkFault(latency=Latency("constant", 1.0))))
    carrying.take(packet(b"x"), 0.0)
    assert carrying.next_due == 1.0
    carrying.change(Change(ONE, "slow", None))
    carrying.take(packet(b"x"), 0.0)
    assert carrying.next_due == 0.0


def test_delayed_packet_queue_is_bounded() -> None:
    carrying = forwarder(slow=LinkFault(latency=Latency("constant", 1.0)))
    for _ in range(UNDER_WAY_MAX + 5):
        carrying.take(b"?", 0.0)
    assert len(carrying.take_due(2.0)) == UNDER_WAY_MAX


def test_packet_that_arrives_during_a_batch_gets_its_whole_delay(monkeypatch) -> None:
    first, second = packet(b"first"), packet(b"second")
    arrivals = [(1.0, first), (1.5, second)]
    now = 1.0

    def read(*_):
        nonlocal now
        if not arrivals:
            raise BlockingIOError
        now, data = arrivals.pop(0)
        return data

    monkeypatch.setattr(packet_forwarder, "os", SimpleNamespace(read=read))
    monkeypatch.setattr(packet_forwarder, "time", SimpleNamespace(monotonic=lambda: now))
    carrying = forwarder(slow=LinkFault(latency=Latency("constant", 2.0)))
    packet_forwarder._read_waiting(carrying, device=0)
    assert carrying.take_due(3.4) == [first]
    assert carrying.take_due(3.5) == [second]


def test_nftables_handles_simple_faults_and_forwarder_the_rest() -> None:
    assert carriers_part(LinkFault(blocked=True, latency=Latency("constant", 1.0))) is None
    assert carriers_part(LinkFault(loss=0.1, hosts=(TWO,), transport="udp")) is None
    rest = carriers_part(LinkFault(loss=0.1, duplicate=0.2, direction="in"))
    assert rest == LinkFault(duplicate=0.2, direction="in")


def test_nftables_rules_for_a_host() -> None:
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
