"""The MessagePack dialect of the gossip protocol: Go structs in the old "raw" format.

Writing: a record is a map with its keys in ascending byte order. Strings and bytes are both written
as raw (`a0…bf`, `da`, `db`), never as str8 or bin, which older peers cannot read. Nil and empty are
distinct. Byte-exact output also lets tests compare messages with recorded traffic.

Reading is as lenient as in Go, because a stricter reader would drop messages that all other members
accept: keys in any order, unknown or missing keys, nil for any value, integers of any width,
strings as bin, and records as arrays in declaration order. Only `MalformedMessage` is ever raised.

There are two parsers. The C parser in `msgpack` handles normal traffic. Input that it rejects
(unhashable keys, unusual extension types, deep nesting, long lists) falls back to the Python parser
in this module, which is slow but reads any input in linear time and memory. Both produce plain
objects, and only the schema decides what is valid.

Source: memberlist v0.2.2, util.go, encode, decode, with go-msgpack v0.5.3.
"""

import contextlib
import struct
from collections.abc import Callable, Iterable, Iterator, Mapping
from operator import attrgetter
from typing import Any, Final, NamedTuple

import msgpack  # type: ignore[import-untyped]  # the package ships no types

from swimnomad.errors import MalformedMessage

Buffer = bytes | bytearray

DEPTH_MAX = 16
"""Maximum nesting depth that is parsed; deeper values are skipped. Real records need 5."""

OBJECTS_MAX = 1 << 20
"""Maximum number of objects in a record, including nested ones. Bounds memory amplification."""

_UNLIMITED = 1 << 62

_FAST_LIST_MAX = 1024
"""Maximum list length for the C parser, which preallocates the declared length at each level."""

# A shared packer reuses its buffer. Packing built-in types never runs Python code, so it cannot
# be re-entered.
pack: Final[Callable[[object], bytes]] = msgpack.Packer(
    use_bin_type=False, unicode_errors="surrogateescape"
).pack
"""Encode plain objects as MessagePack in the old raw format, preserving dictionary order."""
_unpack: Final[Callable[..., Any]] = msgpack.unpackb


# --- finding the end of an object -----------------------------------------------------------------


def _token_table() -> tuple[tuple[int, int, str], ...]:
    """Build a table from each first byte to (fixed size, number of children, variable part).

    The variable part is "", `raw` (a length, then that many bytes), `list` or `map` (a length, then
    the children), or `bad`. If there is one, the fixed size covers only the header.
    """
    table: list[tuple[int, int, str]] = []
    table += [(1, 0, "")] * 128  # positive fixint
    table += [(1, 2 * count, "") for count in range(16)]  # fixmap
    table += [(1, count, "") for count in range(16)]  # fixarray
    table += [(1 + length, 0, "") for length in range(32)]  # fixraw
    table += [(1, 0, ""), (1, 0, "bad"), (1, 0, ""), (1, 0, "")]  # nil, never used, false, true
    table += [(2, 0, "raw"), (3, 0, "raw"), (5, 0, "raw")]  # bin
    table += [(3, 0, "raw"), (4, 0, "raw"), (6, 0, "raw")]  # ext: length, then a type byte
    table += [(5, 0, ""), (9, 0, "")]  # floats
    table += [(2, 0, ""), (3, 0, ""), (5, 0, ""), (9, 0, "")] * 2  # unsigned, signed
    table += [(3, 0, ""), (4, 0, ""), (6, 0, ""), (10, 0, ""), (18, 0, "")]  # fixext
    table += [(2, 0, "raw"), (3, 0, "raw"), (5, 0, "raw")]  # str
    table += [(3, 0, "list"), (5, 0, "list"), (3, 0, "map"), (5, 0, "map")]
    table += [(1, 0, "")] * 32  # negative fixint
    assert len(table) == 256
    return tuple(table)


_TOKENS = _token_table()
_EXT_HEADS = {0xC7: 1, 0xC8: 2, 0xC9: 4}
"""Width of the length field in each ext format. The header has an additional type byte."""


def scan_untrusted(
    data: Buffer, position: int, pending: int, objects_max: int = _UNLIMITED
) -> tuple[int, int]:
    """Skip `pending` objects starting at `position`, stopping at the end of the data.

    The objects are complete if the returned count is 0 and the returned position is within `data`.
    Otherwise, call again with the returned values once more data has arrived, so that no byte is
    scanned twice. A position past the end is the total number of bytes needed.

    Returns:
        The position reached, and the number of objects still pending.

    Raises:
        MalformedMessage: On an invalid first byte, or after `objects_max` objects, including nested
            ones.
    """
    end = len(data)
    for _ in range(objects_max + 1):
        if not pending or position >= end:
            return position, pending
        first = data[position]
        size, children, follows = _TOKENS[first]
        if follows:
            if follows == "bad":
                raise MalformedMessage(f"byte {first:#x} begins no MessagePack object")
            if position + size > end:
                return position, pending  # The length field itself is incomplete.
            width = _EXT_HEADS.get(first, size - 1)
            length = int.from_bytes(data[position + 1 : position + 1 + width], "big")
            if follows == "raw":
                size += length
            else:
                children = length if follows == "list" else 2 * length
        position += size
        pending += children - 1
    raise MalformedMessage(f"more than {objects_max} objects in one", "limit")


# --- the lenient parser ---------------------------------------------------------------------------


class _Opaque:
    """A placeholder for an extension or overly nested value. No field accepts it."""


_OPAQUE = _Opaque()
_NUMBERS = {
    0xCA: struct.Struct(">f"),
    0xCB: struct.Struct(">d"),
    0xCC: struct.Struct(">B"),
    0xCD: struct.Struct(">H"),
    0xCE: struct.Struct(">I"),
    0xCF: struct.Struct(">Q"),
    0xD0: struct.Struct(">b"),
    0xD1: struct.Struct(">h"),
    0xD2: struct.Struct(">i"),
    0xD3: struct.Struct(">q"),
}
_CONSTANTS = {0xC0: None, 0xC2: False, 0xC3: True}


class _Parser:
    """Parses one complete object that `scan_untrusted` has already checked."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._position = 0

    def value(self, depth: int = 0) -> object:
        """Parse the next object into plain Python, skipping pairs with unsupported keys."""
        start = self._position
        first = self._data[start]
        size, children, follows = _TOKENS[first]
        if first in _EXT_HEADS or 0xD4 <= first <= 0xD8 or depth > DEPTH_MAX:
            self._position, _ = scan_untrusted(self._data, start, 1)
            return _OPAQUE
        self._position = start + size
        if follows:
            length = int.from_bytes(self._data[start + 1 : start + size], "big")
            if follows == "raw":
                return self._raw(length)
            return self._map(length, depth) if follows == "map" else self._list(length, depth)
        if first < 0x80:
            return first
        if first >= 0xE0:
            return first - 256
        if first < 0xA0:
            return self._map(children // 2, depth) if first < 0x90 else self._list(children, depth)
        if first < 0xC0:
            self._position = start + 1
            return self._raw(first & 31)
        if first in _CONSTANTS:
            return _CONSTANTS[first]
        number: object = _NUMBERS[first].unpack_from(self._data, start + 1)[0]
        return number

    def _raw(self, length: int) -> bytes:
        start = self._position
        self._position = start + length
        return self._data[start : start + length]

    def _list(self, length: int, depth: int) -> list[object]:
        return [self.value(depth + 1) for _ in range(length)]

    def _map(self, length: int, depth: int) -> dict[bytes, object]:
        result: dict[bytes, object] = {}
        for _ in range(length):
            key, value = self.value(depth + 1), self.value(depth + 1)
            if type(key) is bytes:
                result[key] = value
        return result


def parse_untrusted(data: bytes) -> object:
    """Parse the first object in `data` with the Python parser, ignoring trailing bytes.

    Raises:
        MalformedMessage: If the object is truncated or contains the reserved byte `c1`.
    """
    return _take_untrusted(data, 0)[0]


def parse_partial_untrusted(data: bytes) -> Iterator[tuple[object, object]]:
    """Yield the key-value pairs of a map in order, stopping at the first malformed one."""
    with contextlib.suppress(MalformedMessage):
        first = data[0] if data else 0xC0
        size, children, follows = _TOKENS[first]
        if follows == "map":
            children = 2 * int.from_bytes(data[1:size], "big")
        elif not 0x80 <= first < 0x90:
            return
        start = size
        for _ in range(children // 2):
            key, start = _take_untrusted(data, start)
            value, start = _take_untrusted(data, start)
            yield key, value


def _take_untrusted(data: bytes, start: int) -> tuple[object, int]:
    end, pending = scan_untrusted(data, start, 1)
    if pending or end > len(data):
        raise MalformedMessage("unexpected EOF")
    return _Parser(data[start:end]).value(), end


def load_untrusted(data: bytes) -> object:
    """Parse the first object in `data`. Raw values, bin values and keys become bytes.

    Raises:
        MalformedMessage: If the data does not start with a complete object.
    """
    if len(data) > OBJECTS_MAX:  # Each object takes at least one byte.
        scan_untrusted(data, 0, 1, OBJECTS_MAX)
    try:
        return _unpack(data, raw=True, max_array_len=_FAST_LIST_MAX)
    except Exception:  # Whatever the error, the lenient parser has the final say.
        return _load_long_untrusted(data)


def _load_long_untrusted(data: bytes) -> object:
    """Parse like `parse_untrusted`, but use the C parser for long lists that are complete.

    The C parser preallocates the declared length, which is safe only if the data is really there.
    """
    if len(data) > _FAST_LIST_MAX:
        walker = msgpack.Unpacker(max_buffer_size=len(data))
        walker.feed(data)
        with contextlib.suppress(Exception):
            walker.skip()
            return _unpack(data[: walker.tell()], raw=True)
    return parse_untrusted(data)


# --- kinds of fields ------------------------------------------------------------------------------


class Kind(NamedTuple):
    """A field type: the conversions between plain objects and field values.

    `read` converts nil to the zero value. `write` is None if no conversion is needed. `pack`
    encodes values that the packer cannot, and is used only by the records in `go_dialect`.
    """

    read: Callable[[Any], Any]
    write: Callable[[Any], object] | None = None
    pack: Callable[[Any], bytes] | None = None


def _integer(low: int, high: int) -> Kind:
    def read(value: object) -> int:
        if type(value) is int and low <= value <= high:
            return value
        if value is None:
            return 0
        raise MalformedMessage(f"expected an integer from {low} to {high}")

    return Kind(read)


def _read_bool(value: object) -> bool:
    if value is None:
        return False
    if type(value) in (bool, int) and value in (0, 1):
        return value == 1
    raise MalformedMessage("expected a boolean")


def _read_float(value: object) -> float:
    if type(value) is float:
        return value
    if value is None:
        return 0.0
    if type(value) is int:
        return float(value)
    raise MalformedMessage("expected a number")


def _read_text(value: object) -> str:
    if type(value) is bytes:
        return value.decode("utf-8", "surrogateescape")
    if value is None:
        return ""
    raise MalformedMessage("expected text")


def _read_bytes(value: object) -> bytes | None:
    if type(value) is bytes or value is None:
        return value
    raise MalformedMessage("expected bytes")


U8 = _integer(0, 0xFF)
U16 = _integer(0, 0xFFFF)
U32 = _integer(0, 0xFFFF_FFFF)
U64 = _integer(0, 0xFFFF_FFFF_FFFF_FFFF)
I64 = _integer(-(2**63), 2**63 - 1)
BOOL = Kind(_read_bool)
FLOAT = Kind(_read_float)
TEXT = Kind(_read_text)
"""A string field. Invalid UTF-8 bytes are preserved as surrogate escapes."""
BYTES = Kind(_read_bytes)
"""A bytes field, with None for nil."""


def list_of(item: Kind) -> Kind:
    """Return the field type for a list of `item`, read as a tuple, or None for nil."""
    read_item, write_item = item.read, item.write

    def read(value: object) -> tuple[object, ...] | None:
        if type(value) is list:
            return tuple(map(read_item, value))
        if value is None:
            return None
        raise MalformedMessage("expected a list")

    def write(value: Iterable[object] | None) -> object:
        if value is None:
            return None
        items = list(value)
        # Fast path for Serf's state, whose 512 event slots are usually all nil.
        if write_item is None or (items and items[0] is None and items.count(None) == len(items)):
            return items
        return list(map(write_item, items))

    return Kind(read, write)


def map_of(item: Kind) -> Kind:
    """Return the field type for a map from strings to `item`. Nil reads as an empty map."""

    def read(value: object) -> dict[str, object]:
        if type(value) is dict:
            return {_read_text(key): item.read(entry) for key, entry in value.items()}
        if value is None:
            return {}
        raise MalformedMessage("expected a map")

    def write(value: Mapping[str, object]) -> object:
        return dict(value)

    return Kind(read, write)


# --- schemas --------------------------------------------------------------------------------------


class Field(NamedTuple):
    """A record field, with its `key` on the wire and its attribute `name` in Python."""

    key: str
    name: str
    kind: Kind
    omit_empty: bool = False


class Schema[T]:
    """The wire format of one message class.

    Args:
        make: Builds the value from the fields in the order of `fields`.
        fields: The fields, in the order of the constructor.
        declared: Keys in the order of the Go struct, for records sent as arrays.
    """

    def __init__(self, make: Callable[..., T], declared: str, *fields: Field) -> None:
        self._make = make
        self._readers = tuple((field.key.encode(), field.kind.read) for field in fields)
        self._declared = tuple(key.encode() for key in declared.split())
        assert set(self._declared) == {field.key.encode() for field in fields}
        written = sorted(fields, key=lambda field: field.key)
        self._keys = tuple(field.key for field in written)
        get: Callable[[T], Any] = attrgetter(*(field.name for field in written))
        self._values = get if len(written) > 1 else lambda value: (get(value),)
        self._writers = [(field.key, field.kind.write) for field in written if field.kind.write]
        self._omittable = tuple(field.key for field in written if field.omit_empty)

    def to_map(self, value: T) -> dict[str, object]:
        """Convert the value to a dictionary with its keys in wire order."""
        # The lengths match by construction, and `strict` would add 10% to the encoding time.
        record: dict[str, object] = dict(zip(self._keys, self._values(value)))  # noqa: B905
        if self._omittable:
            for key in self._omittable:
                if not record[key]:
                    del record[key]
        if self._writers:
            for key, write in self._writers:
                record[key] = write(record[key])
        return record

    def encode(self, value: T) -> bytes:
        """Encode the value as MessagePack."""
        return pack(self.to_map(value))

    def from_object(self, record: object) -> T:
        """Build a value from a parsed object. Nil yields a value with all fields zero.

        Raises:
            MalformedMessage: If the object is not a map, array or nil, or a field is invalid.
        """
        if type(record) is dict:
            get = record.get
            return self._make(*[read(get(key)) for key, read in self._readers])
        if type(record) is list:
            return self.from_object(dict(zip(self._declared, record, strict=False)))
        if record is None:
            return self.from_object({})
        raise MalformedMessage("expected a record")

    def decode_untrusted(self, data: bytes) -> T:
        """Decode one record, ignoring trailing bytes.

        Raises:
            MalformedMessage: If the record is truncated or a field is invalid.
        """
        return self.from_object(load_untrusted(data))

    @property
    def nested(self) -> Kind:
        """The field type for embedding this record in another."""
        return Kind(self.from_object, self.to_map)

    @property
    def nullable(self) -> Kind:
        """The field type for embedding this record as an optional value, with None for nil."""

        def read(record: object) -> T | None:
            return None if record is None else self.from_object(record)

        def write(value: T | None) -> object:
            return None if value is None else self.to_map(value)

        return Kind(read, write)


def is_writable(text: str) -> bool:
    """Return whether the text can be encoded. Lone surrogates, which JSON permits, cannot.

    Surrogate escapes for non-UTF-8 bytes are accepted, because peer names may contain them.
    """
    try:
        text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:
        return False
    return True
