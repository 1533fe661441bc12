"""The log of a simulation's last packets, in Python and in C."""

import random
import sys

import pytest

from swimnomad.base.names import Address
from swimnomad.sim.packet_log import NativePacketLog, PacketLog

A, B, C = (Address(f"10.0.0.{number}", 4648) for number in (1, 2, 3))


@pytest.fixture(params=["python", pytest.param("c", marks=pytest.mark.needs("compiler"))])
def log(request):
    return (PacketLog if request.param == "python" else NativePacketLog)()


def note(log, *ends):
    for second, (source, to) in enumerate(ends):
        assert log.note(second, source, to, b"%d" % second, second + 0.1, "datagram") == second


def numbers(packets):
    return [packet[0] for packet in packets]


def test_packets_are_taken_by_time_and_by_either_end_and_only_once(log):
    note(log, (A, B), (B, C), (C, A), (A, C), (A, B))
    assert numbers(log.take(1, 3, {A})) == [2, 3]
    assert numbers(log.take(0, 9, {C})) == [1]
    assert numbers(log.between(1, 3)) == [1, 2, 3]


def test_packets_keep_their_numbers_when_older_ones_are_forgotten(log):
    note(log, (A, B), (A, B), (A, B))
    log.forget(2)
    assert log.between(0, 9) == [(2, 2, A, B, b"2", 2.1, "datagram")]


def test_the_last_correction_counts_and_only_for_its_packet(log):
    note(log, (A, B), (A, B), (A, B), (A, B))
    log.forget(1)
    for number, arrived in ((0, 7.0), (1, 1.5), (1, None), (2, 2.7), (4, 7.0)):
        log.correct(number, arrived)
    assert [packet[5] for packet in log.between(0, 9)] == [None, 2.7, 3.1]


def test_nothing_is_held_of_forgotten_packets(log):
    held = Address("10.0.0.9", 1), bytes(100_000)
    before = list(map(sys.getrefcount, held))
    log.note(0.0, held[0], held[0], held[1], None, "request")
    assert log.take(0, 1, {held[0]}) == log.between(0, 1)
    log.forget(1)
    assert list(map(sys.getrefcount, held)) == before


@pytest.mark.needs("compiler")
def test_logs_in_c_and_in_python_are_the_same():
    rng, both, now = random.Random(1), (PacketLog(), NativePacketLog()), 0.0
    for step in range(5000):
        now += rng.choice((0, 0.25))
        data = rng.randbytes(rng.choice((0, 1, 90, 2048, 2049)))
        past, arrived = now - rng.randrange(40) / 4, rng.choice((None, now + 1))
        call, *given = rng.choice(
            [
                *[("note", now, *rng.sample((A, B, C), 2), data, arrived, "answer")] * 4,
                ("correct", step // 2 - rng.randint(-50, 100), arrived),
                ("between", past, past + 2),
                ("take", past, now, {rng.choice((A, B, C))}),
                ("forget", past),
            ]
        )
        assert getattr(both[0], call)(*given) == getattr(both[1], call)(*given)
