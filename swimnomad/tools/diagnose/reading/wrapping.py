"""Join the lines that a terminal or a mail program has wrapped."""

import re
from collections.abc import Iterator
from itertools import pairwise
from typing import Final, NamedTuple

from swimnomad.products.logs.lines import parse_line, without_colours
from swimnomad.tools.diagnose.reading.scanning import LINE_BYTES_MAX, decoded

_WIDTHS: Final = range(60, 400)
_USUAL_WIDTHS: Final = (80, 100, 120, 132)
"""Common terminal widths. At one of these, a single wrapped line shows that a file is wrapped."""
_SAMPLE_BYTES: Final = 32 << 10
_ALIKE_CHARACTERS: Final = 8
"""Two lines that start with the same text of this length are both the start of a message."""
_WORD_WRAPPED_FRACTION: Final = 0.2
"""Minimum fraction of lines that end just short of the width, to assume wrapping at spaces."""
_OWN_LINE: Final = re.compile(r"\t|  +\S|\s*(?:\* |==> |\[[A-Z]+\] |$)")
"""The start of a line that programs print by itself: a list item, a banner or a level."""


class Wrap(NamedTuple):
    """How a file was wrapped."""

    width: int
    at_spaces: bool


def wrap_of(start: bytes) -> Wrap | None:
    """Return how the file that starts with this text was wrapped, or None if it was not."""
    lines = _lines(start[:_SAMPLE_BYTES])
    width = max(map(len, lines), default=0)
    is_plain = all(map(_are_alike, lines, lines[1:], strict=False))
    if is_plain or width not in _WIDTHS or not any(map(_starts_message, lines)):
        return None
    continued = [
        _continues(line, following) for line, following in pairwise(lines) if len(line) == width
    ]
    by_words = Wrap(width, at_spaces=True)
    wrapped = sum(_is_wrapped(line, following, by_words) for line, following in pairwise(lines))
    needed = 1 if width in _USUAL_WIDTHS else 2
    if sum(continued) >= needed and 2 * sum(continued) > max(len(continued), wrapped):
        return Wrap(width, at_spaces=False)
    return by_words if wrapped >= max(3, _WORD_WRAPPED_FRACTION * len(lines)) else None


def unwrapped(chunks: Iterator[bytes], wrap: Wrap) -> Iterator[bytes]:
    """Yield the text with its wrapped lines joined.

    Empty lines are inserted after each joined line, so that the line numbers do not change.
    """
    whole, previous, count = "", "", 0
    for chunk in chunks:
        done = []
        for line in _lines(chunk):
            if _is_wrapped(previous, line, wrap) and len(whole) < LINE_BYTES_MAX:
                # Copying from a terminal drops a space in the last column.
                is_whole_word = wrap.at_spaces or len(previous) < wrap.width
                whole += " " + line if is_whole_word and not whole.endswith(" ") else line
            else:
                done.append(whole + "\n" * count)
                whole, count = line, 0
            previous, count = line, count + 1
        if text := "".join(done):
            yield text.encode()
    yield (whole + "\n" * count).encode()


def _lines(chunk: bytes) -> list[str]:
    return [without_colours(decoded(line)).rstrip("\r") for line in chunk.split(b"\n")[:-1]]


def _is_wrapped(line: str, following: str, wrap: Wrap) -> bool:
    room = len(following.partition(" ")[0]) if wrap.at_spaces else 0
    return bool(line) and len(line) + 1 + room >= wrap.width and _continues(line, following)


def _continues(line: str, following: str) -> bool:
    is_own = _are_alike(line, following) or _OWN_LINE.match(following)
    return not (is_own or _starts_message(following))


def _are_alike(line: str, following: str) -> bool:
    return line[:_ALIKE_CHARACTERS] == following[:_ALIKE_CHARACTERS]


def _starts_message(line: str) -> bool:
    parsed = parse_line(line)
    return parsed.time is not None or line.lstrip().startswith(("level=", '{"', "[pod/"))
