"""Progress of a single simulated run, with an estimate from its measured speed, and its stop."""

import math
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from time import monotonic

import click

from swimnomad.cli.common.interrupts import endings_as_interrupts
from swimnomad.cli.common.progress import SILENCE_MAX, RunProgress, run_progress
from swimnomad.scenario.forecast import Pace, least_length, show_estimate
from swimnomad.scenario.steps.base.scenario import Scenario

FIRST_ESTIMATE = 5.0
"""Seconds from the start of the simulation to the first estimate. A shorter run stays quiet."""
SAMPLE_INTERVAL = 0.5
"""Seconds between two readings of the simulated time."""
STOP_TIMEOUT = 5.0
"""Seconds after Ctrl-C from which a run that has not reacted is interrupted without a result."""


class SingleProgress:
    """Reports a run's progress in a bar or, without one, in lines on standard error.

    Args:
        bar: The progress bar, which only a terminal shows.
        length: The simulated seconds for which the run lasts at least.
    """

    def __init__(self, bar: RunProgress, length: float) -> None:
        self._bar, self._length = bar, length
        self._pace = Pace()
        self._read_clock: Callable[[], float] | None = None
        self._status = ""
        self._next_line: float | None = None
        self._is_stopped = False
        self._stop_by = math.inf
        """When the run is interrupted, unless it has noticed the request to stop by then."""

    def set_status(self, text: str) -> None:
        """Note what the run is doing."""
        self._status = text
        self._bar.set_status(text)

    def set_clock(self, read: Callable[[], float]) -> None:
        """Start to follow the simulated time."""
        self._read_clock = read
        self._bar.set_clock(read)

    def request_stop(self) -> bool:
        """Ask the run to end with the result so far. Return False if it must be interrupted."""
        if self._read_clock is None or self._is_stopped:
            return False
        self._is_stopped, self._stop_by = True, monotonic() + STOP_TIMEOUT
        return True

    def is_stopped(self) -> bool:
        """Return whether the run has been asked to end. It may then take its time for outputs."""
        if self._is_stopped:
            self._stop_by = math.inf
        return self._is_stopped

    def sample(self, now: float) -> None:
        """Read the simulated time, and print a line if one is due."""
        if self._read_clock is None:  # The model is being compiled, and says so itself.
            return
        if now >= self._stop_by:
            signal.raise_signal(signal.SIGINT)
        simulated = self._read_clock()
        self._pace.add(now, simulated)
        if self._next_line is None:
            self._next_line = now + FIRST_ESTIMATE
        if now < self._next_line:
            return
        if self._bar.is_shown:
            self._bar.set_status(self._with_status(self._estimate(simulated)))
            return
        self._next_line = now + SILENCE_MAX
        text = f"{simulated:,.1f} s simulated; {self._estimate(simulated)}"
        click.echo(f"progress: {self._with_status(text)}", err=True)

    def _estimate(self, simulated: float) -> str:
        """Say how long the planned time will take, or else how fast the run is."""
        cost = self._pace.cost
        if cost is None:
            return "the simulated time has not advanced recently"
        if simulated < self._length:
            rest = show_estimate(cost * (self._length - simulated))
            return f"about {rest} to reach {self._length:,.0f} s"
        return f"about {show_estimate(cost * 60)} per simulated minute"

    def _with_status(self, text: str) -> str:
        return f"{text} [{self._status}]" if self._status else text


@contextmanager
def single_progress(scenario: Scenario, *, has_bar: bool) -> Iterator[SingleProgress]:
    """Show the progress of one run during the block, in which Ctrl-C and SIGTERM stop it."""
    with run_progress(1) if has_bar else nullcontext(RunProgress()) as bar:
        progress, done = SingleProgress(bar, least_length(scenario)), threading.Event()

        def follow() -> None:
            while not done.wait(SAMPLE_INTERVAL):
                progress.sample(monotonic())

        watcher = threading.Thread(target=follow, daemon=True)
        with endings_as_interrupts(unless=progress.request_stop):
            watcher.start()
            try:
                yield progress
            finally:
                done.set()
                watcher.join()
