"""Validation of strings that are sent on the wire."""

from __future__ import annotations


def is_writable(text: str) -> bool:
    """Return whether the text can be encoded. Lone surrogates, which JSON permits, cannot.

    Surrogate escapes for non-UTF-8 bytes are accepted, because peer names may contain them.
    """
    try:
        text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:
        return False
    return True
