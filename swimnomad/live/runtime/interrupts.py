"""Keeps Ctrl-C from interrupting a clean-up."""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager


@contextmanager
def interrupts_deferred(on_interrupt: Callable[[], object] = lambda: None) -> Iterator[None]:
    """Deliver any number of SIGINTs as a single one after the block, which must be time-limited.

    Args:
        on_interrupt: Called in the signal handler, so that the block can finish early.
    """
    previous = signal.getsignal(signal.SIGINT)
    if not callable(previous) or threading.current_thread() is not threading.main_thread():
        yield  # No `KeyboardInterrupt` can be raised here.
        return
    is_interrupted = False

    def defer(*_: object) -> None:
        nonlocal is_interrupted
        is_interrupted = True
        on_interrupt()

    signal.signal(signal.SIGINT, defer)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, previous)
        if is_interrupted:
            previous(signal.SIGINT, None)
