"""A pytest plugin that makes SIGTERM and SIGHUP stop a test run as Ctrl-C does.

Agents run in their own process groups, so a signal to pytest's group does not reach them. They stop
only if the clean-up of their test runs.
"""

import os
import signal
from functools import partial

import pytest


def pytest_sessionstart(session: pytest.Session) -> None:
    """Install the signal handlers, in the main process and in each pytest-xdist worker."""
    # Background shell jobs ignore SIGINT. Child processes would inherit that,
    # and tests could not interrupt them.
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    if os.name != "posix":
        return
    is_interrupted = False

    def interrupt(number: int, _: object) -> None:
        nonlocal is_interrupted
        # `make` forwards SIGTERM, so a second one can arrive during the clean-up.
        if is_interrupted:
            return
        is_interrupted = True
        # A nursery wraps KeyboardInterrupt in an exception group, which only fails the test.
        session.shouldstop = f"received {signal.Signals(number).name}"
        signal.raise_signal(signal.SIGINT)

    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_DFL:  # `nohup` ignores SIGHUP.
            signal.signal(number, interrupt)
            os.register_at_fork(after_in_child=partial(signal.signal, number, signal.SIG_DFL))
