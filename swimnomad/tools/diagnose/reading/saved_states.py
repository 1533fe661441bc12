"""Recognises a saved cluster state among the logs, even if it was piped or reformatted."""

import re
from collections.abc import Iterator
from itertools import chain

from swimnomad.clusters.state.saved import BYTES_MAX, MARK

_START = re.compile(
    rb'(?:\xef\xbb\xbf)?\s*\{\s*"(?:%b|kubernetes|product|readings)"' % MARK.encode()
)
"""The start of a JSON object whose first key also occurs in saved states.

Some JSON logs match too.
"""
_OWN_KEYS = re.compile(rb'"%b"\s*:|"views"\s*:\s*\[\s*\{\s*"' % MARK.encode())
"""Text that only a saved state has: its `MARK` key, or the start of its `views`.

The mark comes last if the keys were sorted, so a truncated file may have only the views.
"""


def take_saved_state(chunks: Iterator[bytes]) -> tuple[bytes | None, Iterator[bytes]]:
    """Return a file's text if it is a saved state. Otherwise return None, and all its chunks."""
    taken = [next(chunks, b"")]
    if not _START.match(taken[0]):
        return None, chain(taken, chunks)
    size = len(taken[0])
    is_indented = taken[0].lstrip().partition(b"\n")[0].rstrip().endswith(b"{")
    while is_indented and size <= BYTES_MAX and not _has_closing_line(taken[-1]):
        if (chunk := next(chunks, None)) is None:
            break
        taken.append(chunk)
        size += len(chunk)
    text = b"".join(taken)
    if _OWN_KEYS.search(text):
        return text, iter(())
    return None, chain(taken, chunks)


def _has_closing_line(chunk: bytes) -> bool:
    """Return whether a line ends an indented JSON object."""
    return chunk.startswith(b"}") or b"\n}" in chunk
