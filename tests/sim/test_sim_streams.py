import pytest

from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.base.names import Address, Stream
from swimnomad.base.values import Value
from swimnomad.protocol.swim.effects import CloseStream, OpenStream, WriteStream
from swimnomad.protocol.swim.inputs import (
    StreamEnded,
    StreamFailed,
    StreamOpened,
    StreamReceived,
)
from swimnomad.sim.host import Host
from swimnomad.sim.inbox import BACKLOG_MAX
from swimnomad.sim.network import Link
from swimnomad.sim.world import World
from tests.sim.sim_toys import Command, Toy, outbound, two_hosts

STREAM = outbound(1)
ACCEPTED = Stream(True, 1)
ONE_WAY = 0.1


@pytest.fixture
def world() -> World:
    world = World(1)
    world.network.default_link = Link(Latency("constant", ONE_WAY))
    return world


def answering() -> Toy:
    """React to the first bytes of a stream by replying and closing it."""
    return Toy(
        {
            StreamReceived: lambda one, _: [
                WriteStream(one.stream, b"answer"),
                CloseStream(one.stream),
            ]
        }
    )


def closing() -> Toy:
    """React to the end of the response by closing the outbound stream."""
    return Toy({StreamEnded: lambda one, _: [CloseStream(one.stream)]})


def dial(a: Host, to: Address, data: bytes = b"question", stream: Stream = STREAM) -> None:
    a.give(Command((OpenStream(stream, to, data),)))


def stream_inputs(toy: Toy) -> list[Value]:
    return toy.inputs(StreamOpened, StreamReceived, StreamEnded, StreamFailed)


def test_request_response_and_eof_arrive_in_order(world: World) -> None:
    a, at_a, b, at_b = two_hosts(world, closing(), answering())
    dial(a, b.address)
    world.run_until(10)
    opened, received, *rest = stream_inputs(at_b)
    assert isinstance(opened, StreamOpened)
    assert opened.stream == ACCEPTED
    assert opened.peer.host == a.address.host
    assert opened.peer.port != a.address.port
    assert received == StreamReceived(ACCEPTED, b"question")
    assert rest == []
    assert stream_inputs(at_a) == [StreamReceived(STREAM, b"answer"), StreamEnded(STREAM)]
    assert a.streams == b.streams == {}


def test_dial_takes_one_round_trip_before_sending_data(world: World) -> None:
    a, at_a, b, at_b = two_hosts(world, closing(), answering())
    dial(a, b.address)
    world.run_until(10)
    assert at_b.times(StreamOpened) == at_b.times(StreamReceived) == [pytest.approx(3 * ONE_WAY)]
    assert at_a.times(StreamReceived) == [pytest.approx(4 * ONE_WAY)]


def test_writes_stay_ordered_under_random_delays(world: World) -> None:
    world.network.default_link = Link(Latency("uniform", 0.0, 1.0))
    a, _, b, at_b = two_hosts(world)
    dial(a, b.address, b"0")
    for number in range(1, 40):
        world.run_for(0.05)
        a.give(Command((WriteStream(STREAM, b"%d," % number),)))
    world.run_for(10)
    data = b"".join(one.data for one in at_b.inputs() if isinstance(one, StreamReceived))
    assert data == b"0" + b"".join(b"%d," % number for number in range(1, 40))


def test_peer_can_write_after_half_close(world: World) -> None:
    toy = Toy()
    a, at_a, b, _ = two_hosts(world, None, toy)
    dial(a, b.address)
    world.run_for(1)
    b.give(Command((CloseStream(ACCEPTED),)))
    world.run_for(1)
    assert stream_inputs(at_a) == [StreamEnded(STREAM)]
    assert STREAM in a.streams


def test_write_to_closed_peer_causes_reset(world: World) -> None:
    a, at_a, b, _ = two_hosts(world)
    dial(a, b.address)
    world.run_for(1)
    b.give(Command((CloseStream(ACCEPTED),)))
    world.run_for(1)
    a.give(Command((WriteStream(STREAM, b"too late"),)))
    world.run_for(1)
    assert stream_inputs(at_a)[-1] == StreamFailed(STREAM, "connection reset by peer")
    assert a.streams == {}


@pytest.mark.parametrize("nobody", ["never there", "killed"])
def test_dial_is_refused_without_listener(world: World, nobody: str) -> None:
    a, at_a, b, _ = two_hosts(world)
    to = b.address if nobody == "killed" else Address("10.9.9.9", 4648)
    b.kill()
    dial(a, to)
    world.run_until(10)
    assert stream_inputs(at_a) == [StreamFailed(STREAM, "connection refused")]
    assert at_a.times(StreamFailed) == [pytest.approx(2 * ONE_WAY)]


def test_stream_breaks_when_peer_process_dies(world: World) -> None:
    a, at_a, b, _ = two_hosts(world)
    dial(a, b.address)
    world.run_until(1)
    b.kill()
    world.run_until(10)
    assert stream_inputs(at_a) == [StreamFailed(STREAM, "connection reset by peer")]
    assert at_a.times(StreamFailed) == [pytest.approx(1 + ONE_WAY)]


def test_peer_crash_behind_blocked_link_does_not_reset_stream(world: World) -> None:
    a, at_a, b, _ = two_hosts(world)
    dial(a, b.address)
    world.run_until(1)
    world.partition(["a"], ["b"])
    b.kill()
    world.run_until(60)
    assert stream_inputs(at_a) == []


def test_stream_to_old_process_is_reset_after_restart(world: World) -> None:
    a, at_a, b, _ = two_hosts(world)
    dial(a, b.address)
    world.run_until(1)
    world.set_fault("b", "cut", LinkFault(blocked=True))
    b.kill()
    new = Toy()
    b.boot(new)
    world.clear_faults("b")
    a.give(Command((WriteStream(STREAM, b"hello?"),)))
    world.run_until(10)
    assert stream_inputs(new) == []
    assert stream_inputs(at_a) == [StreamFailed(STREAM, "connection reset by peer")]


@pytest.mark.parametrize("direction", ["in", "out", "both"])
def test_blocked_dial_stays_pending(world: World, direction: str) -> None:
    a, at_a, b, at_b = two_hosts(world)
    world.set_fault("a", "cut", LinkFault(blocked=True, transport="tcp", direction=direction))  # type: ignore[arg-type]  # literal
    dial(a, b.address)
    world.run_until(60)
    assert stream_inputs(at_a) == stream_inputs(at_b) == []
    a.give(Command((CloseStream(STREAM),)))
    world.clear_faults("a")
    world.run_until(1000)
    assert stream_inputs(at_a) == stream_inputs(at_b) == []


def test_blocked_dial_times_out_after_syn_retries(world: World) -> None:
    a, at_a, b, _ = two_hosts(world)
    world.set_fault("b", "cut", LinkFault(blocked=True))
    dial(a, b.address)
    world.run_until(1000)
    assert stream_inputs(at_a) == [StreamFailed(STREAM, "connection timed out")]
    assert at_a.times(StreamFailed) == [127.0]  # Linux: 1 + 2 + … + 64 s


def test_dial_succeeds_on_next_retry_after_link_heals(world: World) -> None:
    a, at_a, b, at_b = two_hosts(world, closing(), answering())
    world.partition(["a"], ["b"])
    dial(a, b.address)
    world.run_until(2)
    world.heal()
    world.run_until(10)
    assert at_b.times(StreamOpened) == [pytest.approx(3 + 3 * ONE_WAY)]
    assert StreamReceived(STREAM, b"answer") in at_a.inputs()


def test_blocked_data_is_delivered_in_order_after_heal(world: World) -> None:
    a, _, b, at_b = two_hosts(world)
    dial(a, b.address, b"1")
    world.run_until(1)
    world.partition(["a"], ["b"])
    for data in (b"2", b"3", b"4"):
        a.give(Command((WriteStream(STREAM, data),)))
    a.give(Command((CloseStream(STREAM),)))
    world.run_until(5)
    assert len(at_b.inputs(StreamReceived)) == 1
    world.heal()
    world.run_until(60)
    assert stream_inputs(at_b)[1:] == [
        *(StreamReceived(ACCEPTED, data) for data in (b"1", b"2", b"3", b"4")),
        StreamEnded(ACCEPTED),
    ]


def test_undeliverable_data_eventually_fails_stream(world: World) -> None:
    a, at_a, b, _ = two_hosts(world)
    dial(a, b.address)
    world.run_until(1)
    world.partition(["a"], ["b"])
    a.give(Command((WriteStream(STREAM, b"x"),)))
    world.run_until(3000)
    assert stream_inputs(at_a) == [StreamFailed(STREAM, "connection timed out")]


def test_close_during_dial_leaks_no_state(world: World) -> None:
    a, at_a, b, at_b = two_hosts(world)
    a.give(Command((OpenStream(STREAM, b.address, b"x"), CloseStream(STREAM))))
    world.run_until(10)
    assert stream_inputs(at_a) == stream_inputs(at_b) == []


def test_write_or_close_on_unknown_stream_is_a_no_op(world: World) -> None:
    a, at_a, _, _ = two_hosts(world)
    a.give(Command((WriteStream(outbound(9), b"x"), CloseStream(outbound(9)))))
    world.run_until(10)
    assert stream_inputs(at_a) == []


def test_paused_process_accepts_connection_and_reads_after_resume(world: World) -> None:
    a, at_a, b, at_b = two_hosts(world, closing(), answering())
    b.pause()
    dial(a, b.address)
    world.run_until(5)
    assert stream_inputs(at_b) == []
    assert stream_inputs(at_a) == []
    b.resume()
    world.run_until(10)
    assert at_b.times(StreamReceived) == [5.0]
    assert stream_inputs(at_a) == [StreamReceived(STREAM, b"answer"), StreamEnded(STREAM)]


def test_dial_stays_pending_while_backlog_is_full(world: World) -> None:
    a, _, b, at_b = two_hosts(world)
    b.pause()
    for number in range(BACKLOG_MAX):
        dial(a, b.address, stream=outbound(number))
    world.run_until(1)
    for number in range(BACKLOG_MAX, BACKLOG_MAX + 3):
        dial(a, b.address, stream=outbound(number))
    world.run_until(1.5)
    b.resume()
    assert len(at_b.inputs(StreamOpened)) == BACKLOG_MAX
    world.run_until(10)
    assert len(at_b.inputs(StreamOpened)) == BACKLOG_MAX + 3


def test_packet_loss_delays_tcp_segment_but_never_drops_it(world: World) -> None:
    world.network.default_link = Link(Latency("constant", ONE_WAY), loss=0.3)
    a, _, b, at_b = two_hosts(world)
    for number in range(100):
        dial(a, b.address, b"x", outbound(number))
    world.run_until(60)
    assert len(at_b.inputs(StreamReceived)) == 100
    assert max(at_b.times(StreamReceived)) > 3 * ONE_WAY + 0.2
