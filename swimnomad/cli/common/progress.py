"""Progress bars that show the number of finished runs and the status of the current one.

A bar is drawn on standard error, and only if that is a terminal.
"""

import io
import os
import stat
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, redirect_stderr, redirect_stdout

lazy from rich.console import Console
lazy from rich.progress import (
    BarColumn,
    MofNCompleteColumn,
    Progress,
    ProgressColumn,
    SpinnerColumn,
    TaskID,
    TextColumn,
    TimeElapsedColumn,
    TimeRemainingColumn,
)
lazy from rich.text import Text

from swimnomad.cli.common.escaping import escaping
lazy from swimnomad.cli.common.rich_console import EscapingConsole
lazy from swimnomad.scenario.facts.events import Outcome

ONE_WIDTH, MANY_WIDTH = 12, 64
"""Width of the fixed part of the display, for a single run and for multiple runs."""
CLOCK_WIDTH = 22
SILENCE_MAX = 20.0
"""Seconds after which a status line is printed, unless there is a progress bar."""


class RunProgress:
    """A handle for updating a progress bar. Without a bar, its methods display nothing."""

    def __init__(
        self, bar: Progress | None = None, task: TaskID | None = None, text_width: int = 0
    ) -> None:
        self._bar = bar
        self._task = task
        self._text_width = text_width
        """Columns left for the status text. With longer text, Rich would truncate the counters."""
        self._outcomes: Counter[Outcome] = Counter()

    @property
    def is_shown(self) -> bool:
        """Whether there is a bar."""
        return self._bar is not None

    def set_status(self, text: str) -> None:
        """Show the status of the current run."""
        if self._bar is not None and self._task is not None:
            fits = len(text) <= self._text_width
            self._bar.update(self._task, at=text if fits else f"{text[: self._text_width - 1]}…")

    def set_clock(self, read: Callable[[], float]) -> None:
        """Show the simulated time of a single run. The bar reads it whenever it is drawn."""
        if self._bar is not None and self._task is not None:
            self._bar.update(self._task, clock=_SimulatedTime(read))
            self._text_width = max(self._text_width - CLOCK_WIDTH, 1)

    def finish(self, outcome: Outcome) -> None:
        """Count a finished run."""
        self._outcomes[outcome] += 1
        if self._bar is not None and self._task is not None:
            text = f"{self._outcomes['failed']} failed"
            if unknown := self._outcomes["unknown"]:
                text += f", {unknown} unknown"
            self._bar.update(self._task, advance=1, failed=text, at="")


class _SimulatedTime:
    """A field of a bar whose text is computed when it is drawn."""

    def __init__(self, read: Callable[[], float]) -> None:
        self._read = read

    def __str__(self) -> str:
        return f"{self._read():,.1f} s simulated"


class _AboveBar(io.TextIOBase):
    """A text stream that prints complete lines above the progress bar.

    Rich's own redirection exposes the underlying `buffer`, which `click.echo` writes to directly,
    so the next refresh of the bar would overwrite the line.
    """

    encoding = "utf-8"
    errors = "strict"

    def __init__(self, console: Console) -> None:
        self._console = console
        self._partial = ""

    def isatty(self) -> bool:
        """Return True, because the underlying stream is a terminal."""
        return True

    def write(self, text: str) -> int:
        """Buffer `text` and print any complete lines."""
        *lines, self._partial = (self._partial + text).split("\n")
        for line in lines:
            self._console.print(Text.from_ansi(line), soft_wrap=True)
        return len(text)

    def close(self) -> None:
        """Print any remaining partial line."""
        if self._partial:
            self.write("\n")


@contextmanager
def progress_bar(*columns: ProgressColumn) -> Iterator[Progress]:
    """Show a progress bar on standard error. Lines printed in the block appear above it."""
    console = EscapingConsole(file=sys.stderr)
    bar = Progress(
        *columns, console=console, redirect_stdout=False, redirect_stderr=False, transient=True
    )
    with bar, _AboveBar(console) as above, ExitStack() as stack:
        stream = escaping(above)
        stack.enter_context(redirect_stderr(stream))
        if sys.stdout.isatty():
            stack.enter_context(redirect_stdout(stream))
        yield bar


def _stdout_is_pipe() -> bool:
    try:
        return stat.S_ISFIFO(os.fstat(sys.stdout.fileno()).st_mode)
    except OSError, ValueError:
        return False


@contextmanager
def run_progress(total: int, *, prints_results: bool = False) -> Iterator[RunProgress]:
    """Show the progress of `total` runs during the block.

    There is no bar if the block `prints_results` into a pipe: a reader such as `tee` would write
    them to the terminal in the middle of the bar.
    """
    if not sys.stderr.isatty() or (prints_results and _stdout_is_pipe()):
        yield RunProgress()
        return
    many: tuple[ProgressColumn, ...] = (
        BarColumn(bar_width=20),  # Leave space for the status text.
        MofNCompleteColumn(),
        TextColumn("{task.fields[failed]}", markup=False),
        TimeElapsedColumn(),
        TextColumn("left"),
        TimeRemainingColumn(),
    )
    one: tuple[ProgressColumn, ...] = (
        SpinnerColumn("line"),
        TimeElapsedColumn(),
        TextColumn("{task.fields[clock]}", markup=False),
    )
    at = TextColumn("{task.fields[at]}", markup=False)
    with progress_bar(*(many if total > 1 else one), at) as bar:
        text_width = max(bar.console.width - (MANY_WIDTH if total > 1 else ONE_WIDTH), 1)
        yield RunProgress(
            bar, bar.add_task("", total=total, failed="0 failed", at="", clock=""), text_width
        )
