"""Keeps the record of a run, and the page that shows it, in a folder."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.errors import SwimnomadError, error_text

if TYPE_CHECKING:
    from swimnomad.scenario.watching import RunObserver

RECORD_NAME = "record.jsonl"
PAGE_NAME = "report.html"


@contextmanager
def recorded(folder: Path) -> Iterator[RunObserver]:
    """Give a run somebody who watches it; however it ends, there is a page of how far it came.

    A record that cannot be written whole is no reason to lose the run's result: it is only said.
    """
    from swimnomad.report.recorder import Recorder

    recorder = Recorder(folder / RECORD_NAME)
    try:
        yield recorder
    except BaseException:
        with suppress(SwimnomadError, OSError):
            write_page_in(folder)
        raise
    problem = recorder.problem
    try:
        write_page_in(folder, is_trusted=problem is None)
    except OSError as error:
        problem = problem or error
    if problem is not None:
        why = error_text(problem)
        click.echo(f"swimnomad run: the report in {folder} is not whole: {why}", err=True)


def write_page_in(folder: Path, *, is_trusted: bool = False) -> None:
    """Make the page of the record in a folder; see `write_page`."""
    from swimnomad.report.page import write_page

    write_page(folder / RECORD_NAME, folder / PAGE_NAME, is_trusted=is_trusted)
