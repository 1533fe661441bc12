"""The log of a simulation's last packets."""

from swimnomad.names import Address
from swimnomad.sim.packet_log import PacketLog

A, B, C = (Address(f"10.0.0.{number}", 4648) for number in (1, 2, 3))


def log_of(*ends):
    log = PacketLog()
    for second, (source, to) in enumerate(ends):
        log.packets.append((second, source, to, b"%d" % second, second + 0.1, "datagram"))
    return log


def test_packets_are_chosen_by_time_and_by_either_end():
    log = log_of((A, B), (B, C), (C, A), (A, C), (A, B))
    assert list(log.between(1, 3, {A})) == [2, 3]
    assert list(log.between(0, 9, {B})) == [0, 1, 4]


def test_packets_keep_their_numbers_when_older_ones_are_forgotten():
    log = log_of((A, B), (A, B), (A, B))
    log.forget(2)
    assert log.between(0, 9, {A}) == {2: (2, A, B, b"2", 2.1, "datagram")}


def test_the_last_correction_counts_and_only_for_its_datagram():
    log = log_of((A, B), (A, B), (A, B))
    log.corrections += [(0.1, (b"0", A, B), 0.5), (0.5, (b"0", A, B), None)]
    log.corrections += [(1.1, (b"1", A, B), 1.7), (2.1, (b"2", A, C), None)]
    assert [packet[4] for packet in log.between(0, 9, {A}).values()] == [None, 1.7, 2.1]
    log.forget(1)
    assert len(log.corrections) == 2
