import math
from functools import partial

import pytest
import trio
import trio.testing

from swimnomad.live.runtime.alarm import DEFERRED_PER_ROUND, TICK, Alarm, AlarmClock
from swimnomad.live.runtime.inbox import Inbox


async def test_alarm_is_never_early_and_at_most_one_tick_late(
    autojump_clock: trio.testing.MockClock,
) -> None:
    start = trio.current_time()
    rung: dict[float, float] = {}
    wanted = [start + offset for offset in (0.2501, 0.0001, 0.25, 3.0, 0.0099)]
    for at in wanted:

        def ring(at: float = at) -> None:
            rung[at] = trio.current_time()

        Alarm(ring).set(at)
    await trio.sleep(4)
    assert sorted(rung) == sorted(wanted)
    assert all(0 <= moment - at <= TICK + 1e-9 for at, moment in rung.items())


@pytest.mark.parametrize("deferrable", [False, True])
@pytest.mark.parametrize(("moved_to", "expected"), [(1, [1]), (3, [3]), (math.inf, [])])
async def test_rescheduled_alarm_fires_only_at_latest_deadline(
    autojump_clock, deferrable, moved_to, expected
) -> None:
    start, rung = trio.current_time(), []
    alarm = Alarm(lambda: rung.append(round(trio.current_time() - start)), deferrable=deferrable)
    alarm.set(start + 2)
    await trio.sleep(0.5)
    alarm.set(start + moved_to)
    await trio.sleep(10)
    assert rung == expected


async def test_waiters_in_one_trio_run_share_a_clock() -> None:
    assert AlarmClock.current() is AlarmClock.current()


async def test_inbox_wakes_at_earliest_deadline_despite_previous_alarms(
    autojump_clock: trio.testing.MockClock,
) -> None:
    inbox = Inbox(10, 1000)
    start = trio.current_time()
    for deadline in (start + 5, start + 1, start + 2, start + 3, start + 9):
        inbox.offer("not a deadline", 0)
        await inbox.wait(deadline)
        inbox.take()
        with trio.move_on_after(0.25):  # cancelled before its alarm fires
            await inbox.wait(deadline)
    while trio.current_time() < start + 20:
        await inbox.wait(start + 20)
    assert 0 <= trio.current_time() - start - 20 <= TICK + 1e-9


async def test_simultaneous_cancellation_and_input_wake_owner_once() -> None:
    inbox = Inbox(10, 1000)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(inbox.wait, trio.current_time() + 1000)
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
        assert inbox.offer("too late", 1)
    assert inbox.take() == "too late"


async def test_many_deferrable_alarms_do_not_delay_an_urgent_one(autojump_clock) -> None:
    start, rung = trio.current_time(), []

    def work(name) -> None:
        rung.append(name)
        autojump_clock.jump(0.01)

    for number in range(300):
        Alarm(partial(work, number), deferrable=True).set(start + 1)
    Alarm(partial(work, "probe")).set(start + 1.05)
    await trio.sleep(0.99)
    assert not rung
    await trio.sleep(10)
    assert rung.index("probe") <= DEFERRED_PER_ROUND
    assert [name for name in rung if name != "probe"] == list(range(300))
