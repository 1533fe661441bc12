"""Select the lines to parse. Small inputs are parsed completely, large ones only in part.

In a large input, RE2 finds the warnings and the known messages. The other lines matter only for
their timestamps, so a sample is enough, plus the lines before a refutation, which show a pause.
"""

import re
from collections.abc import Callable, Iterator
from functools import cache
from typing import Final

import re2

from swimnomad.products.catalog import LOG_FORMATS
from swimnomad.products.log_format import without_fields
from swimnomad.products.logs.lines import WARNING_PATTERN
from swimnomad.products.logs.messages import keyword_pattern

COMPLETE_BYTES: Final = 16 << 20
"""Inputs up to this total size are parsed line by line."""
LINE_BYTES_MAX: Final = 8192
"""Longer lines are truncated."""
GOSSIP: Final = re.compile(rb"memberlist(?:: |_logger)|serf: ")
_HEAD_BYTES: Final = 8 << 10
_CONTEXT_BYTES: Final = 2 << 10
_CONTEXT_BUDGET: Final = 1 << 20

Visitor = Callable[[str, int], None]
"""Receives a line and its number."""


@cache
def _keywords() -> Callable[[bytes], Iterator[re.Match[bytes]]]:
    patterns = [keyword_pattern(), WARNING_PATTERN, " <=="]
    for form in LOG_FORMATS.values():
        patterns += [form.starting, form.started, form.stopping, form.writer, *form.facts]
        patterns.append(without_fields(form.name))
    pattern = re.sub(r"\(\?P<\w+>", "(?:", "|".join(filter(None, patterns)))
    options = re2.Options()
    options.encoding = re2.Options.Encoding.LATIN1
    options.never_capture = True
    options.max_mem = 64 << 20  # With the default, the DFA for all keywords would not fit.
    find: Callable[[bytes], Iterator[re.Match[bytes]]]
    find = re2.compile(f"(?:{pattern}).*".encode(), options).finditer
    return find


class Scanner:
    """Passes lines to a visitor, within budgets that all files share."""

    def __init__(self, total_bytes: int) -> None:
        """Create a scanner for inputs of this size on disk, or 0 if it is unknown."""
        self._complete_budget = COMPLETE_BYTES if total_bytes <= COMPLETE_BYTES else 0
        self._context_budget = _CONTEXT_BUDGET
        self.cut = 0
        """The number of the last line that lost gossip messages by being truncated, or 0.

        It refers to the file that was scanned last.
        """

    def scan(self, chunks: Iterator[bytes], visit: Visitor) -> int:
        """Visit the lines of one file, and return how many it has."""
        number = self.cut = 0
        for chunk in chunks:
            is_complete = len(chunk) <= self._complete_budget
            self._complete_budget = self._complete_budget - len(chunk) if is_complete else 0
            position = 0
            ranges = [(0, len(chunk))] if is_complete else self._select(chunk, number)
            for start, end in ranges:
                number += chunk.count(b"\n", position, start)
                for line in chunk[start : end - 1].split(b"\n"):
                    number += 1
                    if len(line) > LINE_BYTES_MAX and GOSSIP.search(line, LINE_BYTES_MAX):
                        self.cut = number
                    visit(decoded(line[:LINE_BYTES_MAX]), number)
                position = end
        return number

    def _select(self, chunk: bytes, lines_before: int) -> Iterator[tuple[int, int]]:
        """Yield the byte ranges of the lines to parse, in order. The last range ends the chunk."""
        last = len(chunk) - 1
        wanted = [(last // 2, last // 2), (last, last)]  # The sample.
        if lines_before == 0:
            wanted.append((0, min(_HEAD_BYTES, last)))
        for match in _keywords()(chunk):
            start, end = match.span()
            first = start
            if chunk.find(b"Refuting", start, end) >= 0:
                # Past the budget, the previous line is still enough to show most pauses.
                self._context_budget -= _CONTEXT_BYTES
                previous = chunk.rfind(b"\n", 0, start)
                first = max(0, start - _CONTEXT_BYTES if self._context_budget > 0 else previous)
            wanted.append((first, start))
        position = 0
        for first, final in sorted(wanted):
            if final >= position:
                start = max(position, chunk.rfind(b"\n", 0, first) + 1)
                position = chunk.index(b"\n", final) + 1
                yield start, position


def decoded(line: bytes) -> str:
    """Return UTF-8 as text. Concatenated logs can have a byte order mark before any line."""
    return line.decode("utf-8-sig", "replace")
