"""Helpers that save a run's record and HTML report to a directory."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from swimnomad.errors import SwimnomadError, error_text
lazy from swimnomad.cli.common.failures import Unwritten
lazy from swimnomad.protocol.cluster_events import RunObserver
lazy from swimnomad.tools.report.page import write_page
lazy from swimnomad.tools.report.recorder import Recorder

RECORD_NAME = "record.jsonl"
PAGE_NAME = "report.html"


@contextmanager
def recorded(directory: Path, unwritten: Unwritten) -> Iterator[RunObserver]:
    """Yield an observer that records a run, then write the report even if the run fails.

    Write errors go to `unwritten`, so that the run's result is not lost.
    """
    recorder = Recorder(directory / RECORD_NAME)
    try:
        yield recorder
    except BaseException:
        with suppress(SwimnomadError, OSError):
            write_page_in(directory)
        raise
    if recorder.problem is None:
        with unwritten.deferred(directory / PAGE_NAME):
            write_page_in(directory, is_trusted=True)
        return
    unwritten.add(f"{recorder.path} is incomplete: {error_text(recorder.problem)}")
    with suppress(SwimnomadError, OSError):
        write_page_in(directory)


def write_page_in(directory: Path, *, is_trusted: bool = False) -> None:
    """Generate the HTML report for the record in a directory; see `write_page`."""
    write_page(directory / RECORD_NAME, directory / PAGE_NAME, is_trusted=is_trusted)
