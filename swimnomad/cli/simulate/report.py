"""`swimnomad report`: the page of a run, from its record."""

from __future__ import annotations

from pathlib import Path

import click

from swimnomad.cli.common.failures import writing
from swimnomad.cli.common.options import option
from swimnomad.cli.simulate.recording import PAGE_NAME, RECORD_NAME


@click.command("report")
@click.argument("record", type=click.Path(exists=True, path_type=Path))
@option(
    "--output",
    "-o",
    "output",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help=f"Where to write the page. [default: {PAGE_NAME} beside the record]",
)
@option("--open", "is_opened", is_flag=True, help="Show the page in a browser.")
def command(record: Path, output: Path | None, *, is_opened: bool) -> None:
    """Make a page that shows a run from its record.

    RECORD is the file record.jsonl of `swimnomad run --report`, or its folder. A record that was
    cut short, because its run was killed, gives a page of what is there. The page is one file that
    needs no network.
    """
    if record.is_dir():
        record /= RECORD_NAME
    page = record.parent / PAGE_NAME if output is None else output
    if page.is_dir():
        page /= PAGE_NAME
    write_page_of(record, page)
    click.echo(f"written: {page}")
    if is_opened:
        open_page(page)


def write_page_of(record: Path, page: Path) -> None:
    """Write the page of a record.

    Raises:
        UsageError: If it is no record, or the page would replace it.
        FileNotWritten: If the page cannot be written.
    """
    from swimnomad.errors import UsageError
    from swimnomad.tools.report.page import write_page

    if page.exists() and page.samefile(record):
        raise UsageError(f"{page} is the record itself: name another file for the page")
    with writing(page):
        write_page(record, page)


def open_page(page: Path) -> None:
    """Show a page in the browser; say where it is if there is none."""
    open_address(page.resolve().as_uri(), str(page))


def open_address(url: str, called: str) -> None:
    """Show what is at an address in the browser; say what it is if there is none."""
    import webbrowser

    if not webbrowser.open(url):
        click.echo(f"there is no browser to open {called} with", err=True)
