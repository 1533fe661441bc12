"""Decodes the long lists in a MessagePack document one item at a time.

A C parser holds the GIL until it finishes, which takes seconds for a large snapshot or RPC reply.
This module passes it only one item at a time.
"""

import io
from collections.abc import Callable, Mapping
from typing import Any, Final

import msgpack  # type: ignore[import-untyped]  # the package ships no types

from swimnomad.base.incremental import Incremental
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire.dialect import OBJECTS_MAX, load_untrusted

KeyPath = tuple[str, ...]
"""The key path from the top-level map to a list."""

_LIST_HEADS: Final = frozenset([*range(0x90, 0xA0), 0xDC, 0xDD])
_MAP_HEADS: Final = frozenset([*range(0x80, 0x90), 0xDE, 0xDF])
_EMPTY_LIST: Final = b"\x90"
_READ_BYTES: Final = 65_536


def extract_lists_untrusted(
    data: bytes, decoders: Mapping[KeyPath, Callable[[bytes], Any]], start: int = 0
) -> Incremental[tuple[bytes, dict[KeyPath, tuple[Any, ...]]]]:
    """Decode the items of some lists in the document that starts at byte `start`.

    Returns:
        The document with those lists emptied, and the items of each list that it contains.

    Raises:
        MalformedMessage: The document is not MessagePack, or a list has too many items. Errors of
            the decoders pass through.
    """
    extractor = _Extractor(data, start, decoders)
    yield from extractor.walk(())
    return bytes(extractor.remainder + data[extractor.position :]), extractor.lists


class _Extractor:
    def __init__(
        self, data: bytes, start: int, decoders: Mapping[KeyPath, Callable[[bytes], Any]]
    ) -> None:
        file = io.BytesIO(data)
        file.seek(start)
        self._unpacker = msgpack.Unpacker(file, read_size=_READ_BYTES, max_buffer_size=0)
        self._data = data
        self._start = self.position = start
        self._decoders = decoders
        self._parents = {path[:length] for path in decoders for length in range(len(path))}
        self.remainder = bytearray()
        self.lists: dict[KeyPath, tuple[Any, ...]] = {}

    def walk(self, path: KeyPath) -> Incremental[None]:
        """Process the value at the current position."""
        first = self._data[self.position] if self.position < len(self._data) else None
        if path in self._decoders and first in _LIST_HEADS:
            count, _ = self._read(self._unpacker.read_array_header)
            if count > OBJECTS_MAX:
                raise MalformedMessage(f"a list has {count} items; the limit is {OBJECTS_MAX}")
            decode, items = self._decoders[path], []
            for _ in range(count):
                items.append(decode(self._next_value()))
                yield
            self.lists[path] = tuple(items)
            self.remainder += _EMPTY_LIST
        elif path in self._parents and first in _MAP_HEADS:
            count, head = self._read(self._unpacker.read_map_header)
            self.remainder += head
            for _ in range(count):
                packed_key = self._next_value()
                self.remainder += packed_key
                key = load_untrusted(packed_key)
                name = key.decode(errors="replace") if isinstance(key, bytes) else ""
                yield from self.walk((*path, name))
        else:
            self.remainder += self._next_value()
            yield

    def _next_value(self) -> bytes:
        return self._read(self._unpacker.skip)[1]

    def _read[T](self, read: Callable[[], T]) -> tuple[T, bytes]:
        """Call a method of the unpacker; return its result and the bytes that it consumed."""
        try:
            result = read()
        except (msgpack.UnpackException, ValueError) as error:
            raise MalformedMessage(f"not MessagePack: {error!r}") from None
        start, self.position = self.position, self._start + self._unpacker.tell()
        return result, self._data[start : self.position]
