"""Text that can go on the wire."""

from __future__ import annotations


def is_writable(text: str) -> bool:
    """Whether the text can be encoded. Lone surrogates, which JSON allows, cannot.

    Surrogates that stand for bytes that are not UTF-8 can: names of peers may contain them.
    """
    try:
        text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:
        return False
    return True
