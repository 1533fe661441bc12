"""Tables and JSON on standard output."""

import re
import shutil
import sys
import textwrap
from collections.abc import Iterable, Mapping, Sequence

import click
lazy import msgspec
lazy from rich.console import Console
lazy from rich.table import Table
lazy from rich.text import Text

from swimnomad.base.texts import printable
lazy from swimnomad.cli.common.rich_console import EscapingConsole

STATUS_STYLES: Mapping[str, str] = {
    "alive": "green",
    "suspect": "yellow",
    "leaving": "cyan",
    "left": "blue",
    "failed": "bold red",
    "ready": "green",
    "initializing": "yellow",
    "down": "bold red",
}
WORD_MAX = 32
"""The length of the longest word that a table never breaks."""
PIPE_WIDTH = 10_000
"""Line width used to disable wrapping and truncation, such as in pipes."""
TEXT_WIDTH = 80
"""Line width for wrapping result text."""
_SPACE_BEFORE_UNIT = re.compile(r"(?<=\d) (?=(?:ms|s|min|h|k?B/s)\b)")


_CODE = re.compile("`[^`]*`")


def json_text(value: object) -> str:
    """Return a value as JSON, indented like an agent's responses."""
    return msgspec.json.format(msgspec.json.encode(value), indent=4).decode()


def echo_line(text: str, *, err: bool = False) -> None:
    """Print text from a peer or a log as one line, so that it cannot forge further lines."""
    click.echo(printable(text), err=err)


def result_width() -> int:
    """Return the terminal width, or 80 if the output is a pipe or a file."""
    return max(shutil.get_terminal_size().columns, 20) if sys.stdout.isatty() else TEXT_WIDTH


def echo_wrapped(text: str, *, indent: str = "", err: bool = False) -> None:
    """Print text wrapped to 80 columns, without splitting names, quantities or commands to copy."""
    text = _CODE.sub(_unbroken_if_it_has_a_url, printable(text))
    lines = textwrap.wrap(
        _SPACE_BEFORE_UNIT.sub("\0", text),
        min(result_width(), TEXT_WIDTH),
        initial_indent=indent,
        subsequent_indent=f"{indent}  ",
        break_long_words=False,
        break_on_hyphens=False,
    )
    click.echo("\n".join(lines).replace("\0", " "), err=err)


def _unbroken_if_it_has_a_url(code: re.Match[str]) -> str:
    return code[0].replace(" ", "\0") if "://" in code[0] else code[0]


def console() -> Console:
    """Return a Rich console for standard output, without colour in pipes or if NO_COLOR is set."""
    return EscapingConsole(width=None if sys.stdout.isatty() else PIPE_WIDTH, highlight=False)


def styled(status: str) -> Text:
    """Return a member or node status as coloured text."""
    return Text(printable(status), style=STATUS_STYLES.get(status, ""))


def echo_table(
    headings: Sequence[str], rows: Iterable[Sequence[str | Text]], *, folds: bool = False
) -> None:
    """Print a table with aligned columns. Cells are escaped first, since that changes their width.

    As in `nomad`, long rows are left for the terminal to wrap, because an ID wrapped inside its
    column cannot be copied. Set `folds` to wrap inside the columns instead, which suits prose.
    That breaks a word only if it is longer than `WORD_MAX`, even if the table then does not fit.
    """
    table = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0), header_style="bold")
    # Text, not str: rich would read `[x]` in a name as markup.
    titles, *lines = (
        [Text(printable(cell)) if isinstance(cell, str) else cell for cell in row]
        for row in (headings, *rows)
    )
    widths = [_longest_word(column) for column in zip(titles, *lines, strict=True)]
    for title, width in zip(titles, widths, strict=True):
        table.add_column(title, overflow="fold", min_width=width if folds else None)
    for line in lines:
        table.add_row(*line)
    screen = console()
    screen.width = max(result_width(), sum(widths) + 2 * len(widths)) if folds else PIPE_WIDTH
    screen.print(table)


def _longest_word(cells: Iterable[Text]) -> int:
    words = (word for cell in cells for word in cell.plain.split())
    return min(max(map(len, words), default=0), WORD_MAX)


def echo_pairs(pairs: Iterable[tuple[str, object]]) -> None:
    """Print aligned `Name = value` lines, with `<none>` for an empty value."""
    listed = list(pairs)
    width = max(len(name) for name, _ in listed)
    for name, value in listed:
        click.echo(f"{name.ljust(width)} = {go_text(value) or '<none>'}")


def go_text(value: object) -> str:
    """Format a value the way Nomad's CLI does: `true`, not `True`."""
    return str(value).lower() if isinstance(value, bool) else str(value)
