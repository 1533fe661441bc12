"""Tables and JSON on standard output."""

from __future__ import annotations

import re
import shutil
import sys
import textwrap
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

import click

from swimnomad.base.texts import printable

if TYPE_CHECKING:
    from rich.console import Console
    from rich.text import Text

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
PIPE_WIDTH = 10_000
"""Columns assumed where nothing shall be folded or cut, as for programs."""
TEXT_WIDTH = 80
"""Columns at which the text of results is wrapped."""
_SPACE_BEFORE_UNIT = re.compile(r"(?<=\d) (?=(?:ms|s|min|h|k?B/s)\b)")


_UNSEEN = re.compile("[\x7f-\x9f\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]")
"""What a terminal may obey and JSON need not escape; there it only stands in texts."""


def harmless_json(text: str) -> str:
    """The same JSON with further characters as escapes."""
    return _UNSEEN.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def json_text(value: object) -> str:
    """A value as JSON, indented as an agent's answers are."""
    import msgspec

    return harmless_json(msgspec.json.format(msgspec.json.encode(value), indent=4).decode())


def echo_line(text: str, *, err: bool = False) -> None:
    """Print a line that holds words of others; control characters are escaped."""
    click.echo(printable(text), err=err)


def result_width() -> int:
    """Return the columns available for a result: the terminal's, or 80 in a pipe or a file."""
    return max(shutil.get_terminal_size().columns, 20) if sys.stdout.isatty() else TEXT_WIDTH


def echo_wrapped(text: str, *, indent: str = "") -> None:
    """Print a sentence within 80 columns; names, paths and quantities are never split."""
    lines = textwrap.wrap(
        _SPACE_BEFORE_UNIT.sub("\0", printable(text)),
        min(result_width(), TEXT_WIDTH),
        initial_indent=indent,
        subsequent_indent=f"{indent}  ",
        break_long_words=False,
        break_on_hyphens=False,
    )
    click.echo("\n".join(lines).replace("\0", " "))


def console() -> Console:
    """A rich console on standard output; colour is off in pipes and where NO_COLOR is set."""
    from rich.console import Console

    return Console(width=None if sys.stdout.isatty() else PIPE_WIDTH, highlight=False)


def styled(status: str) -> Text:
    """A status word in its colour."""
    from rich.text import Text

    return Text(printable(status), style=STATUS_STYLES.get(status, ""))


def echo_table(
    headings: Sequence[str], rows: Iterable[Sequence[str | Text]], *, folds: bool = False
) -> None:
    """Print aligned columns; control characters are escaped.

    Lines that are too long for a terminal are left to it, as `nomad` does: an id in two halves, one
    below the other, cannot be copied. With `folds` columns get narrower instead: for prose.
    """
    from rich.table import Table
    from rich.text import Text

    table = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0), header_style="bold")
    # Text, not str: rich would read `[x]` in a name as markup.
    for heading in headings:
        table.add_column(Text(printable(heading)), overflow="fold")
    for row in rows:
        table.add_row(*(Text(printable(cell)) if isinstance(cell, str) else cell for cell in row))
    screen = console()
    screen.width = result_width() if folds else PIPE_WIDTH
    screen.print(table)


def echo_pairs(pairs: Iterable[tuple[str, object]]) -> None:
    """Print one `Name = value` a line, the signs aligned; an empty text is `<none>`."""
    listed = list(pairs)
    width = max(len(name) for name, _ in listed)
    for name, value in listed:
        text = printable(go_text(value), keep="\n\t")  # rules of policies have several lines
        click.echo(f"{name.ljust(width)} = {text or '<none>'}")


def go_text(value: object) -> str:
    """A value as Nomad's commands print it: `true`, not `True`."""
    return str(value).lower() if isinstance(value, bool) else str(value)
