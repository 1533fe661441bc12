"""Signal handling for commands that must stop their child processes before they exit."""

from __future__ import annotations

import signal
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager

import trio

from swimnomad.live.runtime.nurseries import plain_nursery

# Windows has SIGBREAK, for Ctrl-Break, instead of SIGHUP.
_OTHERS = [
    getattr(signal, one) for one in ("SIGTERM", "SIGHUP", "SIGBREAK") if hasattr(signal, one)
]
ENDING = (signal.SIGINT, *_OTHERS)


@asynccontextmanager
async def cancelled_by_signals() -> AsyncIterator[trio.CancelScope]:
    """Cancel the block on the first SIGINT, SIGTERM or SIGHUP, and ignore later ones.

    Cleanup in the block must be time-limited, because a second Ctrl-C does not interrupt it. Check
    `cancelled_caught` on the yielded scope to find out whether a signal arrived.
    """
    scope = trio.CancelScope()
    with trio.open_signal_receiver(*ENDING) as signals:

        async def cancel_on_signal() -> None:
            async for _ in signals:
                scope.cancel()

        async with plain_nursery() as nursery:
            nursery.start_soon(cancel_on_signal)
            with scope:
                yield scope
            nursery.cancel_scope.cancel()


@contextmanager
def endings_as_interrupts() -> Iterator[None]:
    """Make SIGTERM and SIGHUP act like Ctrl-C, for code that cleans up on `KeyboardInterrupt`."""

    def interrupt(*_: object) -> None:
        signal.raise_signal(signal.SIGINT)

    previous = {number: signal.signal(number, interrupt) for number in _OTHERS}
    # Background jobs of a shell script start with SIGINT ignored. Restore it, or the forwarded
    # signals would be ignored too and only SIGKILL could stop the command.
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        previous[signal.SIGINT] = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        yield
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)
