"""Event ordering in the Python and C schedulers."""

import gc
import random
import weakref

import pytest

from swimnomad.base.timers import SetTimer
from swimnomad.sim.schedule import NativeSchedule, Schedule
from tests.sim.sim_toys import Alarm, Toy


@pytest.fixture(
    params=["python", pytest.param("c", marks=[pytest.mark.needs("compiler"), pytest.mark.smoke])]
)
def schedule(request):
    return (Schedule if request.param == "python" else NativeSchedule)()


def test_actions_run_in_time_order_and_ties_in_insertion_order(schedule) -> None:
    done = list[str]()
    for time, name in ((2.0, "c"), (1.0, "a"), (2.0, "d"), (1.0, "b"), (0.5, "first")):
        schedule.at(time, done.append, name)
    schedule.run_until(10.0)
    assert done == ["first", "a", "b", "c", "d"]
    assert (schedule.now, schedule.executed) == (10.0, 5)


def test_actions_are_never_compared_with_each_other(schedule) -> None:
    done = list[object]()
    for thing in ({}, object(), None):  # these objects are not orderable
        schedule.at(1.0, done.append, thing)
    schedule.run_until(1.0)
    assert len(done) == 3


def test_overdue_action_runs_immediately_after_those_already_due(schedule) -> None:
    done = list[str]()

    def late() -> None:
        done.append("late")
        schedule.at(0.0, done.append, "asked for while it happened")

    schedule.at(1.0, late)
    schedule.at(1.0, done.append, "due anyway")
    schedule.run_until(1.0)
    assert done == ["late", "due anyway", "asked for while it happened"]


def test_run_includes_end_time_and_step_runs_one_action(schedule) -> None:
    done = list[str]()
    schedule.at(1.0, done.append, "on time")
    schedule.at(1.5, done.append, "later")
    schedule.run_until(1.0)
    assert done == ["on time"]
    assert schedule.next_time() == 1.5
    assert schedule.step()
    assert (schedule.now, schedule.next_time(), schedule.step()) == (1.5, None, False)


def test_timers_and_actions_interleave_in_time_order(schedule) -> None:
    done = list[object]()
    timers = schedule.timers(lambda setting: done.append(setting.timer))
    for number, time in enumerate((1.0, 3.0, 1.0, 2.0)):
        timers.set(SetTimer(Alarm(number), 0.0), time)
        schedule.at(time, done.append, number)
    schedule.run_until(5.0)
    assert done == [Alarm(0), 0, Alarm(2), 2, Alarm(3), 3, Alarm(1), 1]


def test_cancelled_or_reset_timers_do_not_consume_a_step(schedule) -> None:
    done = list[SetTimer]()
    timers = schedule.timers(done.append)
    timers.set(SetTimer(Alarm(1), 0.25), 0.25)
    timers.changes += 1
    timers.set(SetTimer(Alarm(2), 0.5), 0.5)
    del timers.settings[Alarm(2)]
    for time in range(1, 101):
        timers.set(SetTimer(Alarm(3), time), time)
    assert schedule.next_time() == 100
    schedule.run_until(200.0)
    assert (done, schedule.executed) == ([SetTimer(Alarm(3), 100)], 1)


def test_failing_action_is_removed_and_others_remain(schedule) -> None:
    done = list[str]()
    schedule.at(1.0, int, "no number")
    schedule.at(2.0, done.append, "later")
    with pytest.raises(ValueError, match="no number"):
        schedule.run_until(5.0)
    assert (schedule.now, done) == (1.0, [])
    schedule.run_until(5.0)
    assert done == ["later"]


def test_pending_actions_are_garbage_collected_with_schedule(schedule) -> None:
    toy = Toy()
    toy.schedule = type(schedule)()
    toy.timers = toy.schedule.timers(toy.inputs)
    toy.timers.set(SetTimer(Alarm(), 1.0), 1.0)
    toy.schedule.at(1.0, toy.inputs, toy)
    gone = weakref.ref(toy)
    del toy
    gc.collect()
    assert gone() is None


def event_trace(schedule):
    """Return the event trace of random actions and timers with many ties."""
    rng, told = random.Random(1), []

    def act(what):
        told.append((repr(schedule.now), what, schedule.next_time()))
        for _ in range(rng.randrange(5)):
            time = rng.choice((int, float))(schedule.now + rng.randint(-2, 30) / 2)
            timer = Alarm(rng.randrange(40))
            if (draw := rng.random()) < 0.45:
                schedule.at(time, act, len(told))
            elif draw < 0.85:
                timers.set(SetTimer(timer, time), time)
            elif draw < 0.998:
                timers.settings.pop(timer, None)
            else:
                timers.changes += 1

    timers = schedule.timers(act)
    while len(told) < 20_000:
        act("from outside")
        schedule.step() if rng.random() < 0.5 else schedule.run_until(schedule.now + 0.5)
    return told, schedule.executed


@pytest.mark.smoke
@pytest.mark.needs("compiler")
def test_c_and_python_schedules_are_equivalent() -> None:
    assert event_trace(NativeSchedule()) == event_trace(Schedule())
