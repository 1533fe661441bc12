"""Interrupts a simulation that uses too much CPU time."""

import signal
import sys
from contextlib import contextmanager


class OverBudget(BaseException):
    """A block has used up its CPU time. It is no `Exception`, so that a run does not handle it."""


@contextmanager
def cpu_budget(seconds):
    """Raise `OverBudget` in a block that uses more CPU time than this."""
    is_over = False

    def give_up(*_):
        nonlocal is_over
        is_over = True
        raise OverBudget(f"the run took more than {seconds} s of CPU time")

    def report_others(unraisable):
        if unraisable.exc_type is not OverBudget:
            report(unraisable)

    report, sys.unraisablehook = sys.unraisablehook, report_others
    before = signal.signal(signal.SIGVTALRM, give_up)
    # The simulator reports an exception in an application as its crash, and Python drops one in a
    # finalizer. So the timer repeats, and a block that has survived it still raises.
    signal.setitimer(signal.ITIMER_VIRTUAL, seconds, 1)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, before)
        sys.unraisablehook = report
        if is_over:
            give_up()
