"""Incremental computations, and how an event loop runs them."""

import random
import threading

import pytest
import trio
import trio.testing

from swimnomad.base.incremental import collect, one_step, run_now, sort
from swimnomad.live.runtime import timeslices
from swimnomad.live.runtime.timeslices import SLICE, SMALL_INPUT_BYTES, offload, run_sliced
from tests.stalls import measure_stalls

STEP = 0.0001


class Cpu:
    """Simulated CPU time, which only `spin` advances."""

    def __init__(self):
        self.used = 0.0

    def spin(self, seconds):
        for _ in range(round(seconds / STEP)):
            self.used += STEP
            yield
        return seconds


@pytest.fixture
async def cpu(monkeypatch, autojump_clock):
    # pytest-trio installs a clock only if the test itself has it as an argument.
    assert trio.lowlevel.current_clock() is autojump_clock
    simulated = Cpu()
    monkeypatch.setattr(timeslices, "perf_counter", lambda: trio.current_time() + simulated.used)
    return simulated


@pytest.mark.parametrize("count", [0, 1, 1024, 1025, 5000])
@pytest.mark.parametrize("is_shuffled", [False, True])
def test_sort_is_stable_and_equals_sorted(count, is_shuffled):
    items = [(f"{number // 3:05}", number) for number in range(count)]
    if is_shuffled:
        random.Random(1).shuffle(items)
    assert run_now(sort(items, lambda one: one[0])) == sorted(items, key=lambda one: one[0])


def test_collect_omits_only_none():
    assert run_now(collect([0, 1, 2], lambda one: None if one == 1 else one)) == (0, 2)


async def test_concurrent_computations_share_one_slice_per_turn(cpu, autojump_clock):
    with measure_stalls(lambda: cpu.used) as stalls:
        async with trio.open_nursery() as nursery:
            for _ in range(10):
                nursery.start_soon(run_sliced, cpu.spin(0.05))
    assert cpu.used == pytest.approx(0.5)
    # The first turn also has the first slices.
    assert SLICE <= stalls.longest < 2 * SLICE + STEP


async def test_concurrent_atomic_calls_run_in_separate_turns(cpu, autojump_clock):
    with measure_stalls(lambda: cpu.used) as stalls:
        async with trio.open_nursery() as nursery:
            for _ in range(20):
                nursery.start_soon(run_sliced, one_step(lambda: run_now(cpu.spin(0.01))))
    assert stalls.longest == pytest.approx(0.01)


async def test_short_computation_is_not_blocked_by_queued_long_one(cpu, autojump_clock):
    async with trio.open_nursery() as nursery:
        nursery.start_soon(run_sliced, cpu.spin(60))
        await trio.sleep(0.05)
        with trio.testing.assert_no_checkpoints():
            assert await run_sliced(one_step(lambda: 1)) == 1
        nursery.cancel_scope.cancel()


async def test_cancelled_computation_releases_the_queue(cpu, autojump_clock):
    with trio.move_on_after(0.02) as scope:
        await run_sliced(cpu.spin(60))
    assert scope.cancelled_caught
    assert await run_sliced(cpu.spin(0.01)) == 0.01


async def test_error_propagates_to_caller(cpu, autojump_clock):
    def fail():
        yield from cpu.spin(0.01)
        raise KeyError("late")

    with pytest.raises(KeyError, match="late"):
        await run_sliced(fail())


async def test_only_large_inputs_are_offloaded_to_a_thread():
    here = threading.get_ident()
    small, ident = bytes(SMALL_INPUT_BYTES), threading.get_ident
    assert await offload(ident, small) == await offload(ident, {"a": [1]}) == here
    assert await offload(ident, small + b"x") != here
    assert await offload(ident, small, cost=2) != here
    assert await offload(ident, {"a": [small]}) != here
    assert await offload(ident, ["\udcff"]) != here
