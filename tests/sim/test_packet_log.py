"""The log of a simulation's most recent packets."""

import pytest

from swimnomad.base.names import Address
from swimnomad.sim.packet_log import PacketLog

A, B, C = (Address(f"10.0.0.{number}", 4648) for number in (1, 2, 3))


@pytest.fixture
def log():
    return PacketLog()


def note(log, *ends):
    for second, (source, to) in enumerate(ends):
        assert log.note(second, source, to, b"%d" % second, second + 0.1, "datagram") == second


def numbers(packets):
    return [packet[0] for packet in packets]


def test_packets_are_selected_by_time_and_endpoint_without_duplicates(log):
    note(log, (A, B), (B, C), (C, A), (A, C), (A, B))
    assert numbers(log.take(1, 3, {A})) == [2, 3]
    assert numbers(log.take(0, 9, {C})) == [1]
    assert numbers(log.between(1, 3)) == [1, 2, 3]


def test_packet_numbers_are_stable_after_eviction(log):
    note(log, (A, B), (A, B), (A, B))
    log.forget(2)
    assert log.between(0, 9) == [(2, 2, A, B, b"2", 2.1, "datagram")]


def test_last_correction_applies_only_to_its_packet(log):
    note(log, (A, B), (A, B), (A, B), (A, B))
    log.forget(1)
    for number, arrived in ((0, 7.0), (1, 1.5), (1, None), (2, 2.7), (4, 7.0)):
        log.correct(number, arrived)
    assert [packet[5] for packet in log.between(0, 9)] == [None, 2.7, 3.1]
