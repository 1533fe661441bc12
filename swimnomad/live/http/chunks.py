"""Splits long response bodies into chunks that can be produced and sent without stalling."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from swimnomad.base.incremental import Incremental

CHUNK_BYTES: Final = 256 * 1024
"""Size threshold for sending a body in chunks, and the approximate chunk size."""
PART_BYTES: Final = 32 * 1024
"""Maximum number of bytes compressed in one step, which takes about a millisecond."""


def small_parts(parts: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the same bytes in parts of at most `PART_BYTES`."""
    for part in parts:
        for start in range(0, len(part), PART_BYTES):
            yield part[start : start + PART_BYTES]


def next_chunk(parts: Iterator[bytes]) -> Incremental[bytes]:
    """Consume parts until they fill a chunk; the result is shorter only at the end of the body."""
    chunk = bytearray()
    for part in parts:
        chunk += part
        if len(chunk) >= CHUNK_BYTES:
            break
        yield
    return bytes(chunk)
