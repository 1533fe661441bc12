"""Suggestions for words that nobody knows: `did you mean …?`."""

from __future__ import annotations

import difflib
from collections.abc import Iterable

WORD_LENGTH_MAX = 200
"""Characters of a word that is compared: a search through a megabyte would take minutes."""


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """`; did you mean 'kill'?`, to stand at the end of a refusal; empty if nothing is close.

    Letter case, `-` and `_` make no difference: `Probe-Interval` is close to `probe_interval`.
    Names that differ in their numbers alone are names of different things: for `node-9`, `node-1`
    is no better spelling.
    """
    if len(word) > WORD_LENGTH_MAX:
        return ""
    by_key = {_key(name): name for name in known if not _has_other_number(word, name)}
    close = difflib.get_close_matches(_key(word), by_key, n=1, cutoff=0.7)
    return f"; did you mean {by_key[close[0]]!r}?" if close else ""


def choices(found: str, known: Iterable[str], otherwise: str = "none") -> str:
    """What is allowed in place of a word, the closest one last; `otherwise` if there is nothing."""
    known = list(known)
    return f"{', '.join(known) or otherwise}{did_you_mean(found, known)}"


def _key(word: str) -> str:
    return word.lower().replace("-", "_")


def _has_other_number(word: str, name: str) -> bool:
    return _letters(word) == _letters(name) and _digits(word) != _digits(name)


def _letters(text: str) -> str:
    return "".join(filter(str.isalpha, text.lower()))


def _digits(text: str) -> str:
    return "".join(filter(str.isdigit, text))
