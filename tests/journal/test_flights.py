"""Matching sent packets with their arrivals, also across the clocks of real agents."""

from swimnomad.base.names import Address, Stream
from swimnomad.journal.flights import Flight, Flights
from swimnomad.journal.losses import Machine
from swimnomad.protocol.swim.tap import TappedPacket

A, B = (Machine(name, Address(f"127.0.0.{number}", 4648)) for number, name in enumerate("ab", 1))
STREAM = Stream(inbound=False, number=1)


def send(flights, time, data, stream=None):
    flight = Flight(time, A, B, TappedPacket(True, B.address, data, stream), tap=None)
    flights.add(flight)
    return flight


def read(flights, time, data, stream=None):
    return flights.note_read(time, A, B, TappedPacket(False, A.address, data, stream))


def test_each_arrival_matches_one_of_several_equal_packets():
    flights = Flights()
    sent = [send(flights, time, b"gossip") for time in (1.0, 2.0, 3.0)]
    read(flights, 1.5, b"gossip")
    read(flights, 2.5, b"gossip")
    assert [flight.read_at for flight in sent] == [1.5, 2.5, None]


def test_arrival_on_a_slow_clock_is_not_earlier_than_its_send():
    flights = Flights()
    sent = send(flights, 1.0, b"ping")
    read(flights, 0.99, b"ping")
    assert sent.read_at == 1.0


def test_tcp_write_arrives_with_its_first_piece():
    flights = Flights()
    first, later = (send(flights, time, b"push/pull", STREAM) for time in (1.0, 5.0))
    assert read(flights, 1.1, b"push", STREAM) is first
    assert read(flights, 1.2, b"/pull", STREAM) is None
    assert read(flights, 1.3, b"p", STREAM) is None  # The later write has not been sent yet.
    assert (first.read_at, later.read_at) == (1.1, None)
