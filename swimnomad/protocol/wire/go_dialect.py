"""The MessagePack dialect of the RPC port: the gossip dialect extended with Go types.

There are two differences. Integers keep the signedness of their Go type: unsigned ones are written
as `cc…cf` and signed ones as `d0…d3`, even if positive (both as one byte where they fit). Records
also nest, and contain lists, maps, times and durations, for which nil and empty are distinct.

Reading uses the same lenient parsers as `dialect`. Values are encoded one at a time, because the C
packer cannot write a positive number in signed form. Keys are encoded once per class.

Source: nomad v1.0.4, nomad/structs/structs.go, MsgpackHandle, with go-msgpack v1.1.5.
"""

from collections.abc import Callable, Iterable, Mapping
from operator import attrgetter
from typing import Any, Final, NamedTuple

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire import dialect
from swimnomad.protocol.wire.dialect import I64, TEXT, Field, Kind, Schema, pack

Pack = Callable[[Any], bytes]

NIL: Final = b"\xc0"
NANOSECONDS: Final = 1_000_000_000
_I64_MAX: Final = 2**63 - 1
ANY_DEPTH_MAX: Final = 64
"""Maximum nesting depth of an untyped value. The parser itself allows more."""


class Signed(int):
    """An integer that `pack_any` encodes as a signed Go integer."""


def pack_signed(value: int) -> bytes:
    """Encode an integer as Go encodes signed types. For example, 400 is `d1 01 90`."""
    if value < 128:
        return pack(value)  # Small and negative values have only one encoding.
    if value <= 0x7FFF:
        return b"\xd1" + value.to_bytes(2, "big")
    if value <= 0x7FFF_FFFF:
        return b"\xd2" + value.to_bytes(4, "big")
    return b"\xd3" + value.to_bytes(8, "big")


def _pack_head(short: int, short_max: int, long: int, count: int) -> bytes:
    """Return the header of a list or map with `count` entries."""
    if count <= short_max:
        return bytes((short | count,))
    if count <= 0xFFFF:
        return bytes((long,)) + count.to_bytes(2, "big")
    return bytes((long + 1,)) + count.to_bytes(4, "big")


def pack_list_head(count: int) -> bytes:
    """Return the bytes that precede the items of a list."""
    return _pack_head(0x90, 15, 0xDC, count)


def pack_map_head(count: int) -> bytes:
    """Return the bytes that precede the entries of a map."""
    return _pack_head(0x80, 15, 0xDE, count)


def _pack_list(items: Iterable[object], pack_item: Pack) -> bytes:
    parts = [pack_item(item) for item in items]
    return pack_list_head(len(parts)) + b"".join(parts)


def _pack_map(entries: Mapping[str, object], pack_item: Pack) -> bytes:
    parts = [pack_map_head(len(entries))]
    for key, entry in entries.items():
        parts += (pack(key), pack_item(entry))
    return b"".join(parts)


def pack_any(value: object) -> bytes:
    """Encode a plain object: None, bool, int, `Signed`, float, str, bytes, list, tuple or map.

    Plain integers use the unsigned form, and maps keep their order.
    """
    if isinstance(value, Signed):
        return pack_signed(value)
    if isinstance(value, Mapping):
        return _pack_map(value, pack_any)
    if isinstance(value, list | tuple):
        return _pack_list(value, pack_any)
    return pack(value)


# --- kinds of fields ------------------------------------------------------------------------------


def _packer(kind: Kind) -> Pack:
    """Return the function that encodes values of a field type."""
    if kind.pack is not None:
        return kind.pack
    write = kind.write
    return pack if write is None else lambda value: pack(write(value))


INT: Final = Kind(I64.read, None, pack_signed)
"""A signed integer of any width."""


def _read_duration(value: object) -> float:
    nanoseconds: int = I64.read(value)
    return nanoseconds / NANOSECONDS


def _pack_duration(seconds: float) -> bytes:
    nanoseconds = round(max(-1e10, min(seconds, 1e10)) * NANOSECONDS)
    return pack_signed(max(-_I64_MAX, min(nanoseconds, _I64_MAX)))  # 292 years


DURATION: Final = Kind(_read_duration, None, _pack_duration)
"""A Go duration field: nanoseconds on the wire, seconds in Python (exact below 50 days)."""


class GoTime(NamedTuple):
    """A timestamp in Go's binary representation.

    `seconds` counts from the start of year 1 in UTC, and `nanosecond` is 0 to 999,999,999. `offset`
    is the time zone offset in minutes, or None for UTC.
    """

    seconds: int = 0
    nanosecond: int = 0
    offset: int | None = None

    @property
    def is_zero(self) -> bool:
        """Whether this is Go's zero time, which means unset."""
        return not self.seconds and not self.nanosecond

    @property
    def unix(self) -> float:
        """The time in seconds since the Unix epoch."""
        return self.seconds - UNIX_EPOCH + self.nanosecond / NANOSECONDS

    @classmethod
    def from_unix(cls, seconds: float) -> GoTime:
        """Convert a Unix timestamp to a `GoTime` in UTC."""
        whole = int(seconds // 1)
        nanosecond = min(int((seconds - whole) * NANOSECONDS), NANOSECONDS - 1)
        return cls(UNIX_EPOCH + whole, nanosecond)


UNIX_EPOCH: Final = 62_135_596_800
"""Seconds from year 1 to 1970."""
NO_TIME: Final = GoTime()
_TIME_BYTES: Final = 15


def _read_time(value: object) -> GoTime:
    if value is None:
        return NO_TIME
    if type(value) is not bytes or len(value) != _TIME_BYTES or value[0] != 1:
        raise MalformedMessage("expected a time of 15 bytes")
    nanosecond = int.from_bytes(value[9:13], "big")
    if nanosecond >= NANOSECONDS:
        raise MalformedMessage("a time has less than a second of nanoseconds")
    offset = int.from_bytes(value[13:], "big", signed=True)
    seconds = int.from_bytes(value[1:9], "big", signed=True)
    return GoTime(seconds, nanosecond, None if offset == -1 else offset)


def pack_time(time: GoTime) -> bytes:
    """Encode a timestamp as Go does."""
    offset = -1 if time.offset is None else time.offset
    return b"".join(
        (
            b"\xaf\x01",
            time.seconds.to_bytes(8, "big", signed=True),
            time.nanosecond.to_bytes(4, "big"),
            offset.to_bytes(2, "big", signed=True),
        )
    )


TIME: Final = Kind(_read_time, None, pack_time)
"""A Go time as a `GoTime`; nil reads as the zero time."""


def _read_any(value: object, depth: int = 0) -> object:
    if type(value) is bytes:
        return value.decode("utf-8", "surrogateescape")
    if depth > ANY_DEPTH_MAX:
        raise MalformedMessage(f"more than {ANY_DEPTH_MAX} levels in a value", "limit")
    if type(value) is list:
        return [_read_any(item, depth + 1) for item in value]
    if type(value) is dict:
        return {TEXT.read(key): _read_any(entry, depth + 1) for key, entry in value.items()}
    if value is None or type(value) in (bool, int, float):
        return value
    raise MalformedMessage("expected a value")


ANY: Final = Kind(_read_any, None, pack_any)
"""An untyped field (a Go interface): None, bool, int, float, str, list or string-keyed dict."""


def optional(kind: Kind) -> Kind:
    """Return the field type for a Go pointer, which reads nil as None."""
    read, pack_value = kind.read, _packer(kind)
    return Kind(
        lambda value: None if value is None else read(value),
        None,
        lambda value: NIL if value is None else pack_value(value),
    )


def list_of(item: Kind) -> Kind:
    """Return the field type for a list of `item`, read as a tuple, or None for nil."""
    pack_item = _packer(item)

    def pack_items(value: Iterable[object] | None) -> bytes:
        return NIL if value is None else _pack_list(value, pack_item)

    return Kind(dialect.list_of(item).read, None, pack_items)


def map_of(item: Kind) -> Kind:
    """Return the field type for a string-keyed map, with None for nil. Order is preserved."""
    read_item, pack_item = item.read, _packer(item)

    def read(value: object) -> dict[str, object] | None:
        if type(value) is dict:
            return {TEXT.read(key): read_item(entry) for key, entry in value.items()}
        if value is None:
            return None
        raise MalformedMessage("expected a map")

    def pack_entries(value: Mapping[str, object] | None) -> bytes:
        return NIL if value is None else _pack_map(value, pack_item)

    return Kind(read, None, pack_entries)


# --- records --------------------------------------------------------------------------------------


class Record[T](Schema[T]):
    """A schema that supports the field types of this module as well as those of `dialect`.

    It takes the same arguments as `Schema`.
    """

    def __init__(self, make: Callable[..., T], declared: str, *fields: Field) -> None:
        super().__init__(make, declared, *fields)
        written = sorted(fields, key=lambda field: field.key)
        self._pieces = tuple(
            (attrgetter(field.name), pack(field.key), _packer(field.kind), field.omit_empty)
            for field in written
        )
        self._omits = any(field.omit_empty for field in fields)
        self._head = pack_map_head(len(fields))

    def encode(self, value: T) -> bytes:
        """Encode the value as MessagePack."""
        return b"".join(self._parts(value))

    def encode_around(self, value: T, key: str) -> tuple[bytes, bytes]:
        """Return the bytes before and after the value of one field, which the caller encodes."""
        parts = self._parts(value)
        position = 2 * parts[1::2].index(pack(key)) + 2
        return b"".join(parts[:position]), b"".join(parts[position + 1 :])

    def _parts(self, value: T) -> list[bytes]:
        """Return the head of the map, followed by alternating keys and values."""
        parts = [self._head]
        for get, key, pack_value, omit_empty in self._pieces:
            item = get(value)
            if not omit_empty or item:
                parts += (key, pack_value(item))
        if self._omits:
            parts[0] = pack_map_head(len(parts) // 2)
        return parts

    @property
    def nested(self) -> Kind:
        """The field type for embedding this record in another."""
        return Kind(self.from_object, None, self.encode)

    @property
    def nullable(self) -> Kind:
        """The field type for embedding this record as an optional value, with None for nil."""
        return optional(self.nested)
