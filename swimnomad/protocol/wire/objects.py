"""Splits a byte stream into MessagePack objects, which have no other framing.

Most objects are small, and Python scans them faster than a C parser can be set up. An object with
many elements goes to the C parser, which can resume between chunks but uses 40 KiB, so it is kept
only until the object ends. Either way, no byte is scanned twice.

Source: the MessagePack specification; hashicorp/net-rpc-msgpackrpc, codec.go.
"""

import io
from typing import Final

import msgpack  # type: ignore[import-untyped]  # the package ships no types

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire.dialect import scan_untrusted

OBJECT_BYTES_MAX: Final = 16 * 1024 * 1024
"""Default limit on the size of one object, in bytes."""

_SMALL_OBJECTS_MAX: Final = 64
"""Maximum number of elements scanned in Python before switching to the C parser."""
_LONG_OBJECT_BYTES: Final = 1024 * 1024
"""Minimum size of an object that is buffered in a `BytesIO`, which avoids a final copy."""


class ObjectSplitter:
    """Accepts bytes in chunks of any size and returns complete MessagePack objects.

    Args:
        bytes_max: Maximum size of an object, which also bounds the buffer.
    """

    def __init__(self, bytes_max: int = OBJECT_BYTES_MAX) -> None:
        self._bytes_max = bytes_max
        self._buffer = bytearray()
        self._walked = 0  # Bytes of the buffer already scanned.
        self._pending = 1  # Elements still missing from the first object in the buffer.
        self._walker: msgpack.Unpacker | None = None
        self._long: io.BytesIO | None = None  # Replaces the buffer for a long object.
        self._failure: MalformedMessage | None = None

    @property
    def is_broken(self) -> bool:
        """Whether malformed data was seen, so that the next `receive` will raise."""
        return self._failure is not None

    @property
    def buffered_bytes(self) -> int:
        """The number of bytes buffered for the incomplete object."""
        return len(self._buffer) if self._long is None else self._long.tell()

    def receive(self, data: bytes) -> list[bytes]:
        """Consume more bytes and return the objects that they complete.

        If malformed data follows complete objects, those are returned first and the next call
        raises (see `is_broken`). The result therefore does not depend on how the data was chunked.

        Raises:
            MalformedMessage: If the data is not MessagePack or an object exceeds the limit. The
                splitter cannot be used afterwards.
        """
        if self._failure is not None:
            raise self._failure
        objects: list[bytes] = []
        buffer = self._buffer
        try:
            if self._walker is not None and self.buffered_bytes >= _LONG_OBJECT_BYTES:
                data = self._extend_long(data, objects)
                if not data:
                    return objects
            if not buffer:
                start = self._split(data, objects)
                if start < len(data):
                    buffer += memoryview(data)[start:] if start else data
                return objects
            buffer += data
            if self._walker is not None:
                self._walker.feed(data)
            start = self._split(buffer, objects)
            if start:
                del buffer[:start]
        except MalformedMessage as error:
            self._failure = error
            self._walker, self._long, self._buffer = None, None, bytearray()
            if not objects:
                raise
        return objects

    def _extend_long(self, data: bytes, objects: list[bytes]) -> bytes:
        """Append data to a large object. Once it is complete, return the remaining bytes."""
        assert self._walker is not None
        if self._long is None:
            self._long = io.BytesIO()
            self._long.write(self._buffer)
            self._buffer.clear()
        self._walker.feed(data)
        end = self._walk()
        used = len(data) if end is None else end - self._long.tell()
        self._long.write(data[:used])
        if self._long.tell() > self._bytes_max:
            raise MalformedMessage(f"an object of more than {self._bytes_max} bytes")
        if end is not None:
            objects.append(self._long.getvalue())
            self._walker, self._long, self._walked, self._pending = None, None, 0, 1
        return data[used:]

    def receive_first(self, data: bytes) -> tuple[bytes, bytes] | None:
        """Like `receive`, but return only the first object and the bytes that follow it.

        Raises:
            MalformedMessage: If the first object is malformed or too long.
        """
        buffer = self._buffer
        buffer += data
        if self._walker is not None:
            self._walker.feed(data)
        objects: list[bytes] = []
        start = self._split(buffer, objects, 1)
        if not objects:
            return None
        rest = bytes(memoryview(buffer)[start:])
        buffer.clear()
        return objects[0], rest

    def _split(self, data: bytes | bytearray, objects: list[bytes], count_max: int = 0) -> int:
        """Append up to `count_max` objects (0 for all) to `objects`; return the end offset."""
        start, size = 0, len(data)
        walked, pending = self._walked, self._pending
        while start < size or self._walker is not None:
            if self._walker is None:
                try:
                    walked, pending = scan_untrusted(data, walked, pending, _SMALL_OBJECTS_MAX)
                except MalformedMessage:  # Too many elements, or malformed: let C decide.
                    self._walker = self._new_walker(data, start)
                    pending = 1
            if self._walker is not None:
                end = self._walk()
                walked, pending = (size, 1) if end is None else (start + end, 0)
            if walked - start > self._bytes_max:
                raise MalformedMessage(f"an object of more than {self._bytes_max} bytes")
            if pending or walked > size:
                break
            if type(data) is bytes:
                objects.append(data[start:walked])
            else:  # Slicing the buffer would copy twice. The view must not outlive this line.
                objects.append(bytes(memoryview(data)[start:walked]))
            start, pending, self._walker = walked, 1, None
            if len(objects) == count_max:
                break
        # Complete objects leave the buffer, so make positions relative to the incomplete one.
        self._walked, self._pending = max(walked - start, 0), pending
        return start

    def _new_walker(self, data: bytes | bytearray, start: int) -> msgpack.Unpacker:
        walker = msgpack.Unpacker(read_size=1024, max_buffer_size=0, strict_map_key=False)
        walker.feed(memoryview(data)[start:])
        return walker

    def _walk(self) -> int | None:
        """Return the object's length if the C parser has reached its end, else None."""
        walker = self._walker
        assert walker is not None
        try:
            walker.skip()
        except msgpack.OutOfData:
            return None
        except Exception as error:  # msgpack raises many types for invalid input.
            raise MalformedMessage(f"not MessagePack: {error!r}") from None
        length: int = walker.tell()
        return length
