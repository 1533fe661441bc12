"""`swimnomad report`: generate an HTML report from a recorded run."""

from pathlib import Path
lazy import webbrowser

import click

from swimnomad.base.output_kinds import RUN_PAGE
from swimnomad.base.outputs import Output, check_outputs
from swimnomad.cli.common.failures import writing
from swimnomad.cli.common.options import option
from swimnomad.cli.simulate.recording import PAGE_NAME, RECORD_NAME
from swimnomad.cli.simulate.run_options import refuse_stdout
lazy from swimnomad.tools.report.page import write_page


@click.command("report")
@click.argument("record", type=click.Path(exists=True, path_type=Path))
@option(
    "--output",
    "-o",
    "output",
    type=click.Path(path_type=Path),
    callback=refuse_stdout,
    metavar="FILE",
    help=f"File to write the report to. [default: {PAGE_NAME} next to the record]",
)
@option("--open", "open_browser", is_flag=True, help="Open the report in a browser.")
def command(record: Path, output: Path | None, *, open_browser: bool) -> None:
    """Generate an HTML report from a recorded run.

    RECORD is the record.jsonl written by `swimnomad run --report`, or its directory. A truncated
    record, such as that of a killed run, produces a partial report. The report is a single file
    that works offline.
    """
    if record.is_dir():
        record /= RECORD_NAME
    page = record.parent / PAGE_NAME if output is None else output
    if page.is_dir():
        page /= PAGE_NAME
    write_page_of(record, page)
    click.echo(f"written: {page}")
    if open_browser:
        open_page(page)


def write_page_of(record: Path, page: Path) -> None:
    """Write the HTML report for a record.

    Raises:
        UsageError: If the record is invalid, or the page must not be written.
        FileNotWritten: If the page cannot be written.
    """
    check_outputs([record], [Output("--output", page, RUN_PAGE)])
    with writing(page):
        write_page(record, page)


def open_page(page: Path) -> None:
    """Open an HTML file in the browser, or print its path if there is no browser."""
    open_address(page.resolve().as_uri(), str(page))


def open_address(url: str, called: str) -> None:
    """Open a URL in the browser, or print a notice naming `called` if there is no browser."""
    if not webbrowser.open(url):
        click.echo(f"cannot open {called}: no browser found", err=True)
