"""CPU limits: a process runs at full speed until its quota is used, then is throttled."""

import pytest

from swimnomad.base.latency import Latency
from swimnomad.base.timers import SetTimer, TimerFired
from swimnomad.errors import UsageError
from swimnomad.protocol.swim.effects import OpenStream, SendDatagram
from swimnomad.protocol.swim.inputs import DatagramReceived, StreamReceived
from swimnomad.sim.cpu_limit import COLLECTION, READ, SEND, WAKE
from swimnomad.sim.host_faults import limit_cpu
from swimnomad.sim.network import Link
from swimnomad.sim.world import World
from tests.sim.sim_toys import Alarm, Command, Toy, outbound, two_hosts

QUOTA, PERIOD = 0.001, 1.0


def quiet_world(seed: int = 1) -> World:
    world = World(seed)
    world.network.default_link = Link(Latency("constant", 0.0))
    return world


def test_work_within_quota_runs_immediately() -> None:
    world = quiet_world()
    a, _, b, toy = two_hosts(world)
    limit_cpu(b, 0.5, PERIOD)
    a.give(Command((SendDatagram(b.address, b"x"),)))
    b.give(Command((SetTimer(Alarm(1), 3.0),)))
    world.run_until(10)
    assert toy.times(DatagramReceived) == [WAKE]
    assert toy.times(TimerFired) == [3 + WAKE]


def test_work_beyond_quota_waits_for_later_periods() -> None:
    world = quiet_world()
    a, _, b, toy = two_hosts(world)
    limit_cpu(b, QUOTA, PERIOD)
    a.give(Command((SendDatagram(b.address, b"x"),) * 1000))
    world.run_until(20)
    read = len(toy.inputs(DatagramReceived))
    # Garbage collection also uses part of the quota.
    assert 50 < read < 21 * QUOTA / READ
    world.run_until(40)
    assert 1.5 * read < len(toy.inputs(DatagramReceived)) < 2.5 * read


def test_datagram_backlog_does_not_block_timers_and_streams() -> None:
    world = quiet_world()
    a, _, b, toy = two_hosts(world)
    limit_cpu(b, QUOTA, PERIOD)
    b.give(Command((SetTimer(Alarm(1), 5.0),)))
    datagrams = (SendDatagram(b.address, b"x"),) * 400
    a.give(Command((*datagrams, OpenStream(outbound(1), b.address, b"y"))))
    world.run_until(200)
    last = toy.times(DatagramReceived)[-1]
    assert last > 10
    assert toy.times(StreamReceived)[0] < last / 2
    # A garbage collection may come first.
    assert 5 <= toy.times(TimerFired)[0] < 5 + PERIOD * (2 + 5 * COLLECTION / QUOTA)


def test_sending_uses_cpu_time() -> None:
    world = quiet_world()
    sender = Toy({TimerFired: lambda _, __: [SendDatagram(a.address, b"x")] * 10})
    a, _, b, _ = two_hosts(world, second=sender)
    limit_cpu(b, 0.5, PERIOD)
    b.give(Command((SetTimer(Alarm(1), 1.0), SetTimer(Alarm(2), 1.0))))
    world.run_until(2)
    first, second = sender.times(TimerFired)
    assert second - first >= 10 * SEND


def test_pause_holds_queued_work_and_feed_removes_limit() -> None:
    world = quiet_world()
    a, _, b, toy = two_hosts(world)
    limit_cpu(b, QUOTA, PERIOD)
    a.give(Command((SendDatagram(b.address, b"x"),) * 400))
    world.run_until(3)
    b.pause()
    before = len(toy.inputs(DatagramReceived))
    world.run_until(20)
    assert len(toy.inputs(DatagramReceived)) == before
    b.resume()
    world.run_until(25)
    assert before < len(toy.inputs(DatagramReceived)) < 400
    b.feed()
    assert len(toy.inputs(DatagramReceived)) == 400
    assert not b.is_starved


def test_same_seed_gives_same_timing() -> None:
    found = []
    for _ in range(2):
        world = quiet_world()
        a, _, b, toy = two_hosts(world)
        limit_cpu(b, QUOTA, PERIOD)
        a.give(Command((SendDatagram(b.address, b"x"),) * 100))
        world.run_until(50)
        found.append(toy.times(DatagramReceived))
    assert found[0] == found[1]


def test_stopped_process_cannot_be_limited() -> None:
    world = quiet_world()
    _, _, b, _ = two_hosts(world)
    b.kill()
    with pytest.raises(UsageError, match="b is not running"):
        limit_cpu(b, QUOTA, PERIOD)
