"""Detection of journals truncated by a killed process or a full disk."""

from collections.abc import Iterable, Iterator

import msgspec


class _EndMark(msgspec.Struct, forbid_unknown_fields=True):
    end: int
    """Number of lines before the end marker."""


class JournalEnding:
    """A filter over journal lines that checks for the end marker.

    Attributes:
        count: Number of lines read, excluding blank lines added by editors.
    """

    def __init__(self) -> None:
        self.count = 0
        self._marked: int | None = None
        self._torn = 0

    def watch(self, lines: Iterable[str]) -> Iterator[str]:
        """Yield the lines, omitting the end marker and an incomplete last line."""
        for number, text in enumerate(lines, 1):
            if text.isspace():
                yield text
                continue
            self._marked = _read_mark(text)
            if self._marked is not None:
                yield "\n"
            elif text.endswith("\n") or number == 1:
                self.count += 1
                yield text
            else:
                self._torn = number

    @property
    def cut(self) -> str | None:
        """A description of the truncation, or None if complete; valid after the last line."""
        if self._torn:
            return f"the journal is truncated at line {self._torn}"
        if self._marked is None:
            return (
                f"the journal has no end marker: it is truncated after line {self.count}, or was"
                " written by an early version"
            )
        if self._marked != self.count:
            return f"the journal had {self._marked} lines when closed, but now has {self.count}"
        return None


def _read_mark(text: str) -> int | None:
    if not text.startswith('{"end":'):
        return None
    try:
        return msgspec.json.decode(text, type=_EndMark).end
    except msgspec.DecodeError:
        return None
