"""Builds large byte strings in a worker thread without blocking the event loop.

Slicing, concatenating and growing a buffer copy with the GIL held. Copying to newly allocated
memory can take several milliseconds per MiB on a virtual machine. Only `bytes.join` releases the
GIL for a large copy, so everything else works on one chunk at a time.
"""

from collections.abc import Iterator
from typing import Final

CHUNK_BYTES: Final = 1024 * 1024


def split(data: bytes, start: int = 0) -> Iterator[bytes]:
    """Iterate over the chunks of `data`, from the offset `start`."""
    return (data[at : at + CHUNK_BYTES] for at in range(start, len(data), CHUNK_BYTES))


class ChunkWriter:
    """A write-only file in memory. Unlike `io.BytesIO`, it never copies earlier data to grow."""

    def __init__(self) -> None:
        self._chunks: list[bytes] = []
        self._tail = bytearray()

    def write(self, data: bytes) -> int:
        """Append data, which should not be much larger than a chunk; return its length."""
        self._tail += data
        if len(self._tail) >= CHUNK_BYTES:
            self.flush()
        return len(data)

    def flush(self) -> None:
        """End the current chunk."""
        self._chunks.append(bytes(self._tail))
        self._tail.clear()

    def chunks(self) -> list[bytes]:
        """Return all data that was written, in order."""
        return [*self._chunks, bytes(self._tail)]
