from collections.abc import Callable

import pytest

from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.protocol.swim.effects import Emit, Event, SendDatagram
from swimnomad.protocol.swim.inputs import DatagramReceived, Shutdown, Start
from swimnomad.sim.world import World
from tests.sim.sim_toys import Alarm, Command, Noted, Toy, two_hosts


def test_first_input_is_start_with_host_address() -> None:
    world = World(1)
    a, toy, _, _ = two_hosts(world)
    assert toy.inputs() == [Start(a.address, 1)]


def test_timer_fires_at_its_deadline() -> None:
    world = World(1)
    a, toy, _, _ = two_hosts(world)
    a.give(Command((SetTimer(Alarm(1), 2.5),)))
    world.run_until(10)
    assert toy.times(TimerFired) == [2.5]


def test_overdue_timer_fires_right_after_current_input() -> None:
    world = World(1)
    a, toy, _, _ = two_hosts(world)
    world.run_until(5)
    a.give(Command((SetTimer(Alarm(1), 2.5),)))
    assert toy.inputs(TimerFired) == []
    world.run_until(5)
    assert toy.times(TimerFired) == [5.0]


@pytest.mark.parametrize("later", [1.0, 3.0])
def test_resetting_timer_replaces_it(later: float) -> None:
    world = World(1)
    a, toy, _, _ = two_hosts(world)
    a.give(Command((SetTimer(Alarm(1), 2.0), SetTimer(Alarm(2), 2.0))))
    a.give(Command((SetTimer(Alarm(1), later),)))
    world.run_until(10)
    fired = [(now, one) for now, one in toy.seen if isinstance(one, TimerFired)]
    assert sorted(fired, key=lambda item: item[0]) == sorted(
        [(2.0, TimerFired(Alarm(2))), (later, TimerFired(Alarm(1)))], key=lambda item: item[0]
    )


def test_cancelled_timer_never_fires_and_unknown_timer_cancel_is_a_no_op() -> None:
    world = World(1)
    a, toy, _, _ = two_hosts(world)
    a.give(Command((SetTimer(Alarm(1), 2.0), CancelTimer(Alarm(1)), CancelTimer(Alarm(9)))))
    world.run_until(10)
    assert toy.inputs(TimerFired) == []


def test_overdue_timers_fire_once_on_resume_before_queued_input() -> None:
    world = World(1)
    a, _, b, toy = two_hosts(world)
    b.give(Command((SetTimer(Alarm(2), 2.0), SetTimer(Alarm(1), 1.0), SetTimer(Alarm(9), 9.0))))
    b.pause()
    a.give(Command((SendDatagram(b.address, b"x"),)))
    world.run_until(5)
    assert len(toy.seen) == 2
    b.resume()
    assert toy.inputs()[2:] == [
        TimerFired(Alarm(1)),
        TimerFired(Alarm(2)),
        DatagramReceived(b"x", a.address),
    ]
    world.run_until(10)
    assert toy.times(TimerFired) == [5.0, 5.0, 9.0]


def test_timer_cancelled_by_an_earlier_overdue_one_does_not_fire() -> None:
    world = World(1)
    toy = Toy({TimerFired: lambda *_: [CancelTimer(Alarm(2))]})
    a, _, _, _ = two_hosts(world, toy)
    a.give(Command((SetTimer(Alarm(1), 1.0), SetTimer(Alarm(2), 2.0))))
    a.pause()
    world.run_until(5)
    a.resume()
    assert toy.inputs(TimerFired) == [TimerFired(Alarm(1))]


def test_killed_process_gets_no_more_input_or_timers() -> None:
    world = World(1)
    a, _, b, toy = two_hosts(world)
    b.give(Command((SetTimer(Alarm(1), 2.0),)))
    a.give(Command((SendDatagram(b.address, b"x"),)))
    seen = len(toy.seen)
    b.kill()
    world.run_until(10)
    assert len(toy.seen) == seen
    assert not b.is_running


def test_killed_paused_process_does_not_resume() -> None:
    world = World(1)
    _, _, b, toy = two_hosts(world)
    b.give(Command((SetTimer(Alarm(1), 1.0),)))
    b.pause()
    world.run_until(2)
    b.kill()
    b.resume()
    assert toy.inputs(TimerFired) == []
    assert not b.is_paused


def test_restart_creates_a_new_core_and_cancels_stale_timers() -> None:
    world = World(1)
    a, _, b, old = two_hosts(world)
    b.give(Command((SetTimer(Alarm(1), 2.0),)))
    b.kill()
    new = Toy()
    b.boot(new, incarnation=7)
    a.give(Command((SendDatagram(b.address, b"x"),)))
    world.run_until(10)
    assert new.inputs() == [Start(b.address, 7), DatagramReceived(b"x", a.address)]
    assert old.inputs(DatagramReceived) == []
    assert b.boots == 2


def test_moved_host_is_reachable_only_at_new_address() -> None:
    world = World(1)
    a, _, b, _ = two_hosts(world)
    before = b.address
    b.kill()
    b.move(world.new_address())
    toy = Toy()
    b.boot(toy)
    a.give(Command((SendDatagram(before, b"old"), SendDatagram(b.address, b"new"))))
    world.run_until(1)
    assert toy.inputs(DatagramReceived) == [DatagramReceived(b"new", a.address)]


def test_stop_shuts_down_the_core_first() -> None:
    world = World(1)
    _, _, b, toy = two_hosts(world)
    b.stop()
    assert toy.inputs(Shutdown) == [Shutdown()]
    assert not b.is_running
    b.stop()  # stopping twice is a no-op


def test_observers_receive_events_with_time_and_node() -> None:
    world = World(1)
    told: list[tuple[float, str, Event]] = []
    world.observers.append(lambda now, node, event: told.append((now, node, event)))
    a, _, _, _ = two_hosts(world)
    world.run_until(3)
    a.give(Command((Emit(Noted("seen")),)))
    assert told == [(3.0, "a", Noted("seen"))]


def test_core_error_includes_node_time_and_input() -> None:
    def fail(_: object, __: float) -> list[object]:
        raise AssertionError("broken")

    world = World(1)
    broken: dict[type, Callable[..., list[object]]] = {TimerFired: fail}
    a, _, _, _ = two_hosts(world, Toy(broken))  # type: ignore[arg-type]  # never returns
    a.give(Command((SetTimer(Alarm(1), 2.0),)))
    with pytest.raises(AssertionError, match="broken") as caught:
        world.run_until(10)
    assert "node a at 2.0 s, handling TimerFired" in caught.value.__notes__[0]


def test_conditional_run_stops_as_soon_as_condition_is_false() -> None:
    world = World(1)
    a, toy, _, _ = two_hosts(world)
    a.give(Command((SetTimer(Alarm(1), 2.0), SetTimer(Alarm(2), 4.0))))
    assert world.run_while(lambda: not toy.inputs(TimerFired), 10)
    assert world.now == 2.0
    assert not world.run_while(lambda: len(toy.inputs(TimerFired)) < 9, 10)
    assert world.now == 10.0


def test_each_boot_has_its_own_random_generator() -> None:
    world = World(5)
    assert world.rng_for("b").random() == World(5).rng_for("b").random()
    first = world.rng_for("b").random()
    _, _, b, _ = two_hosts(world)
    assert world.rng_for("b").random() != first
    assert world.rng_for("a").random() != world.rng_for("b").random()
    assert b.boots == 1
