"""Exceptions raised by a plain nursery."""

import pytest
import trio

from swimnomad.live.runtime.nurseries import plain_nursery


async def run_failing(*errors):
    async def fail(error):
        raise error

    async with plain_nursery() as nursery:
        for error in errors:
            nursery.start_soon(fail, error)


def test_a_single_exception_is_unwrapped():
    with pytest.raises(OSError, match="refused"):
        trio.run(run_failing, ExceptionGroup("inner", [OSError("refused")]))


def test_several_exceptions_stay_in_a_group():
    with pytest.raises(ExceptionGroup) as caught:
        trio.run(run_failing, OSError(), ValueError())
    assert {type(one) for one in caught.value.exceptions} == {OSError, ValueError}


def test_keyboard_interrupt_is_raised_unwrapped():
    with pytest.raises(KeyboardInterrupt):
        trio.run(run_failing, OSError(), BaseExceptionGroup("inner", [KeyboardInterrupt()]))
