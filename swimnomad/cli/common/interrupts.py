"""Signal handling for commands that must stop their child processes before they exit."""

import signal
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager

lazy import trio

lazy from swimnomad.live.runtime.nurseries import plain_nursery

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
def endings_as_interrupts(unless: Callable[[], bool] = lambda: False) -> Iterator[None]:
    """Raise `KeyboardInterrupt` on the first SIGINT, SIGTERM or SIGHUP, and ignore later ones.

    A signal does not count if `unless` returns that it has handled it.
    """
    is_interrupted = False

    def interrupt(*_: object) -> None:
        nonlocal is_interrupted
        if not (is_interrupted or unless()):
            is_interrupted = True
            raise KeyboardInterrupt

    def forward(*_: object) -> None:
        signal.raise_signal(signal.SIGINT)  # A clean-up may have deferred SIGINT.

    # This also handles SIGINT in background jobs of a shell script, which start with it ignored.
    previous = {signal.SIGINT: signal.signal(signal.SIGINT, interrupt)}
    previous |= {number: signal.signal(number, forward) for number in _OTHERS}
    try:
        yield
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)
