"""The clock that async tests run on."""

import math

import pytest
import trio

from tests.steady_clock import START, STEP_MAX, SteadyClock


def test_clock_follows_real_time_except_for_stalls():
    clock = SteadyClock(iter([0.0, 0.01, 60.0, 60.01]).__next__)
    elapsed = [clock.current_time() - START for _ in range(3)]
    assert elapsed == pytest.approx([0.01, 0.01 + STEP_MAX, 0.02 + STEP_MAX])


def test_idle_wait_is_too_short_to_count_as_stall():
    assert 0 < SteadyClock().deadline_to_sleep_time(math.inf) < STEP_MAX


async def test_async_test_runs_on_steady_clock():
    assert isinstance(trio.lowlevel.current_clock(), SteadyClock)


async def test_clock_fixture_takes_precedence(autojump_clock):
    assert trio.lowlevel.current_clock() is autojump_clock
