"""Progress of many runs on standard error: an estimate, results as they arrive, and a status."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from time import monotonic

import click

from swimnomad.base.prose import plural
from swimnomad.cli.common.interrupts import endings_as_interrupts
from swimnomad.cli.common.progress import SILENCE_MAX, RunProgress, run_progress
from swimnomad.scenario.forecast import Forecast, show_estimate

LINE_GAP = 3.0
"""Minimum seconds between a line and the next intermediate result."""
SLOW_SECONDS = 3.0


class BatchProgress:
    """The lines that show that a command is working.

    Attributes:
        bar: The progress bar, which only a terminal shows.
        is_long: Whether intermediate results are printed. The first line of any kind sets it, so
            a command that is as quick as expected stays quiet.
    """

    def __init__(self, bar: RunProgress, status: Callable[[], str]) -> None:
        self.bar, self._status = bar, status
        self.is_long = False
        self._printed_at = monotonic()

    def say(self, text: str) -> None:
        """Print a line."""
        self.is_long, self._printed_at = True, monotonic()
        click.echo(text, err=True)

    def report(self, text: Callable[[], str]) -> None:
        """Print a result with the status, unless there is a bar or a line was just printed."""
        if self.is_long and not self.bar.is_shown and monotonic() - self._printed_at >= LINE_GAP:
            self.say(f"{text()} [{self._status()}]")

    def break_silence(self, done: threading.Event) -> None:
        """Print the status whenever there has long been no line, until `done` is set."""
        while not done.wait(self._printed_at + SILENCE_MAX - monotonic()):
            if monotonic() - self._printed_at >= SILENCE_MAX:
                self.say(self._status())


@contextmanager
def batch_progress(
    total: int, status: Callable[[], str], *, prints_results: bool = False
) -> Iterator[BatchProgress]:
    """Show progress during the block, in which SIGTERM raises `KeyboardInterrupt` as Ctrl-C does.

    Args:
        total: The number of runs.
        status: Returns how far the work is. Another thread calls it while a run is in progress.
        prints_results: See `run_progress`.
    """
    with endings_as_interrupts(), run_progress(total, prints_results=prints_results) as bar:
        progress, done = BatchProgress(bar, status), threading.Event()
        watcher = threading.Thread(target=progress.break_silence, args=(done,), daemon=True)
        if not bar.is_shown:
            watcher.start()
        try:
            yield progress
        finally:
            done.set()


def time_left(forecast: Forecast) -> str:
    """Say how many runs are left, and how long they will take."""
    if not forecast.runs_left:
        return "done"
    return f"{plural(forecast.runs_left, 'run')} left, about {show_estimate(forecast.seconds_left)}"


def is_slow(forecast: Forecast) -> bool:
    """Return whether the runs will take long enough for early results to be of use."""
    return forecast.seconds_left >= SLOW_SECONDS


def echo_estimate(forecast: Forecast) -> None:
    """Print the first estimate."""
    click.echo(f"estimate: {time_left(forecast)}", err=True)
