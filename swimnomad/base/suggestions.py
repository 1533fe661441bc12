"""Spelling suggestions ("did you mean …?") for error messages."""

import difflib
from collections.abc import Iterable

WORD_LENGTH_MAX = 200
"""Maximum number of characters compared. Fuzzy matching a megabyte would take minutes."""


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """Return an error suffix such as `; did you mean 'kill'?`, or "" if nothing is close.

    Case, `-` and `_` are ignored, so `Probe-Interval` matches `probe_interval`. Names that differ
    only in their digits refer to different things, so `node-1` is not suggested for `node-9`.
    """
    if len(word) > WORD_LENGTH_MAX:
        return ""
    by_key = {_key(name): name for name in known if not _has_other_number(word, name)}
    close = difflib.get_close_matches(_key(word), by_key, n=1, cutoff=0.7)
    return f"; did you mean {by_key[close[0]]!r}?" if close else ""


def choices(found: str, known: Iterable[str], otherwise: str = "none") -> str:
    """Return the valid choices (or `otherwise` if none), followed by any spelling suggestion."""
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
