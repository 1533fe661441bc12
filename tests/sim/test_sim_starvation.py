"""CPU starvation: inputs are processed late, in order, from a bounded buffer."""

import pytest

from swimnomad.base.latency import Latency
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.errors import UsageError
from swimnomad.protocol.swim.effects import OpenStream, SendDatagram
from swimnomad.protocol.swim.inputs import DatagramReceived, StreamOpened, StreamReceived
from swimnomad.sim.host_faults import starve
from swimnomad.sim.inbox import DATAGRAM_OVERHEAD_BYTES, RECEIVE_BUFFER_BYTES
from swimnomad.sim.network import Link
from swimnomad.sim.world import World
from tests.sim.sim_toys import Alarm, Command, Toy, outbound, two_hosts

HALF = Latency("constant", 0.5)


def quiet_world() -> World:
    world = World(1)
    world.network.default_link = Link(Latency("constant", 0.0))
    return world


def test_starved_process_reads_datagrams_streams_and_timers_late_and_in_order() -> None:
    world = quiet_world()
    a, _, b, toy = two_hosts(world)
    b.give(Command((SetTimer(Alarm(1), 1.0),)))
    starve(b, HALF)
    assert b.is_starved
    a.give(Command((SendDatagram(b.address, b"x"), OpenStream(outbound(1), b.address, b"y"))))
    world.run_until(10)
    kinds = (DatagramReceived, StreamOpened, StreamReceived, TimerFired)
    assert [type(one) for one in toy.inputs(*kinds)] == list(kinds)
    assert toy.times(*kinds) == [0.5, 0.5, 0.5, 1.5]


def test_order_is_preserved_with_any_delays() -> None:
    world = quiet_world()
    a, _, b, toy = two_hosts(world)
    starve(b, Latency("uniform", 0.0, 2.0))
    for number in range(50):
        a.give(Command((SendDatagram(b.address, bytes([number])),)))
        world.run_for(0.05)
    world.run_for(5)
    read = [one.data[0] for one in toy.inputs() if isinstance(one, DatagramReceived)]
    assert read == list(range(50))
    assert len(set(toy.times(DatagramReceived))) > 5


def test_queued_timer_does_not_fire_after_cancel_or_reset() -> None:
    world = quiet_world()
    a, toy, _, _ = two_hosts(world)
    a.give(Command((SetTimer(Alarm(1), 1.0), SetTimer(Alarm(2), 1.0))))
    starve(a, HALF)
    world.run_until(1.2)
    a.give(Command((CancelTimer(Alarm(1)), SetTimer(Alarm(2), 3.0))))
    world.run_until(10)
    assert toy.times(TimerFired) == [3.5]


def test_backlog_is_read_immediately_when_starvation_ends() -> None:
    world = quiet_world()
    a, _, b, toy = two_hosts(world)
    starve(b, Latency("constant", 100.0))
    a.give(Command((SendDatagram(b.address, b"1"), SendDatagram(b.address, b"2"))))
    world.run_until(3)
    b.feed()
    b.feed()
    assert toy.times(DatagramReceived) == [3.0, 3.0]
    a.give(Command((SendDatagram(b.address, b"3"),)))
    world.run_until(200)
    assert toy.times(DatagramReceived) == [3.0, 3.0, 3.0]
    assert not b.is_starved


def test_receive_buffer_is_bounded_and_drains() -> None:
    world = quiet_world()
    a, _, b, toy = two_hosts(world)
    starve(b, HALF)
    room = RECEIVE_BUFFER_BYTES // (1000 + DATAGRAM_OVERHEAD_BYTES)
    a.give(Command((SendDatagram(b.address, bytes(1000)),) * (room + 9)))
    world.run_for(5)
    assert b.traffic.datagrams_dropped == 9
    a.give(Command((SendDatagram(b.address, bytes(1000)),) * room))
    world.run_for(5)
    assert b.traffic.datagrams_dropped == 9
    assert len(toy.inputs(DatagramReceived)) == 2 * room


def test_delayed_input_is_held_during_pause_and_read_first_on_resume() -> None:
    world = quiet_world()
    a, _, b, toy = two_hosts(world)
    starve(b, HALF)
    b.give(Command((SetTimer(Alarm(1), 1.0),)))
    a.give(Command((SendDatagram(b.address, b"1"),)))
    world.run_until(0.1)
    b.pause()
    a.give(Command((SendDatagram(b.address, b"2"),)))
    world.run_until(5)
    assert toy.inputs(DatagramReceived, TimerFired) == []
    b.resume()
    world.run_until(10)
    assert toy.times(DatagramReceived) == [5.0, 5.5]
    assert toy.times(TimerFired) == [5.5]


def test_starvation_changes_on_paused_process_apply_after_resume() -> None:
    world = quiet_world()
    a, _, b, toy = two_hosts(world)
    starve(b, HALF)
    a.give(Command((SendDatagram(b.address, b"1"),)))
    world.run_until(0.1)
    b.pause()
    b.feed()
    a.give(Command((SendDatagram(b.address, b"2"),)))
    world.run_until(1)
    assert toy.inputs(DatagramReceived) == []
    b.resume()
    assert [one.data for one in toy.inputs() if isinstance(one, DatagramReceived)] == [b"1", b"2"]
    b.pause()
    starve(b, HALF)
    a.give(Command((SendDatagram(b.address, b"3"),)))
    world.run_until(2)
    b.resume()
    world.run_until(9)
    assert toy.times(DatagramReceived) == [1.0, 1.0, 2.5]


def test_kill_drops_backlog_and_restart_ends_starvation() -> None:
    world = quiet_world()
    a, _, b, toy = two_hosts(world)
    starve(b, HALF)
    a.give(Command((SendDatagram(b.address, b"1"),)))
    world.run_until(0.1)
    b.kill()
    after = Toy()
    b.boot(after)
    a.give(Command((SendDatagram(b.address, b"2"),)))
    world.run_until(9)
    assert toy.inputs(DatagramReceived) == []
    assert after.times(DatagramReceived) == [0.1]


def test_starvation_rejects_stopped_process_and_invalid_delay() -> None:
    world = quiet_world()
    a, _, b, _ = two_hosts(world)
    b.kill()
    with pytest.raises(UsageError, match="b is not running"):
        starve(b, HALF)
    with pytest.raises(UsageError, match=r"delay\.a must be 0 to 3600"):
        starve(a, Latency("constant", -1.0))
