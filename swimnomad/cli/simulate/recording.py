"""Keeps the record of a run, and the page that shows it, in a folder."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from swimnomad.errors import SwimnomadError, error_text

if TYPE_CHECKING:
    from swimnomad.cli.common.failures import Unwritten
    from swimnomad.scenario.runtime.observer import RunObserver

RECORD_NAME = "record.jsonl"
PAGE_NAME = "report.html"


@contextmanager
def recorded(folder: Path, unwritten: Unwritten) -> Iterator[RunObserver]:
    """Yield an observer that records a run, and write the page however the run ends.

    Write errors go to `unwritten`, so that the run's result is not lost.
    """
    from swimnomad.tools.report.recorder import Recorder

    recorder = Recorder(folder / RECORD_NAME)
    try:
        yield recorder
    except BaseException:
        with suppress(SwimnomadError, OSError):
            write_page_in(folder)
        raise
    if recorder.problem is None:
        with unwritten.deferred(folder / PAGE_NAME):
            write_page_in(folder, is_trusted=True)
        return
    unwritten.add(f"{recorder.path} is incomplete: {error_text(recorder.problem)}")
    with suppress(SwimnomadError, OSError):
        write_page_in(folder)


def write_page_in(folder: Path, *, is_trusted: bool = False) -> None:
    """Make the page of the record in a folder; see `write_page`."""
    from swimnomad.tools.report.page import write_page

    page = folder / PAGE_NAME
    try:
        write_page(folder / RECORD_NAME, page, is_trusted=is_trusted)
    except OSError:
        page.unlink(missing_ok=True)  # A truncated page would look like a finished one.
        raise
