"""Progress of a single run on the model, with an estimate from its measured speed."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from time import monotonic

import click

from swimnomad.cli.common.progress import RunProgress, run_progress
from swimnomad.cli.simulate.batch_progress import SILENCE_MAX
from swimnomad.scenario.forecast import Pace, least_length, show_estimate
from swimnomad.scenario.steps.base.scenario import Scenario

FIRST_ESTIMATE = 5.0
"""Seconds from the start of the simulation to the first estimate. A shorter run stays quiet."""
SAMPLE_INTERVAL = 0.5
"""Seconds between two readings of the simulated time."""


class ModelProgress:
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

    def set_status(self, text: str) -> None:
        """Note what the run is doing."""
        self._status = text
        self._bar.set_status(text)

    def set_clock(self, read: Callable[[], float]) -> None:
        """Start to follow the simulated time."""
        self._read_clock = read
        self._bar.set_clock(read)

    def sample(self, now: float) -> None:
        """Read the simulated time, and print a line if one is due."""
        if self._read_clock is None:  # The model is being compiled, and says so itself.
            return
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
def model_progress(scenario: Scenario) -> Iterator[ModelProgress]:
    """Show the progress of one run during the block."""
    with run_progress(1) as bar:
        progress, done = ModelProgress(bar, least_length(scenario)), threading.Event()

        def follow() -> None:
            while not done.wait(SAMPLE_INTERVAL):
                progress.sample(monotonic())

        watcher = threading.Thread(target=follow, daemon=True)
        watcher.start()
        try:
            yield progress
        finally:
            done.set()
            watcher.join()
