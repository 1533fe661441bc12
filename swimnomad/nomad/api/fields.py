"""Encoding of API records: MessagePack for RPC and JSON for HTTP.

A record is a subclass of `ApiRecord`. Its fields have Nomad's order and Nomad's names in
snake_case: `last_contact` is `LastContact`. Their types determine the encoding:

    tuple[X, ...], Mapping[str, X]    nil reads as empty
    X | None                          nil is None
    Annotated[int, As(…)]             an explicit encoding

Inherited fields come after a record's own, matching how Nomad embeds its envelopes.
"""

import base64
import datetime
import inspect
import re
import types
import typing
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from operator import attrgetter
from typing import Annotated, Any, Final, NamedTuple, Protocol, Self

import msgspec

from swimnomad.base.durations import duration_text
from swimnomad.base.values import Redacted
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.serf.events import Status
from swimnomad.protocol.wire import go_dialect as go
from swimnomad.protocol.wire.dialect import (
    BOOL,
    BYTES,
    FLOAT,
    TEXT,
    U64,
    Field,
    Kind,
    load_untrusted,
    pack,
)

Json = dict[str, Any]
NANOSECONDS: Final = 1_000_000_000


class ApiRecord(Redacted, frozen=True, gc=False):
    """Base class of all records, requests and replies."""

    # `gc=False`: immutable records form no cycles, and a server holds hundreds of thousands, which
    # would make each garbage collection a long pause.

    @classmethod
    def further_fields(cls) -> Mapping[str, Any]:
        """Return the types of wire fields that are not attributes, by Nomad name; see `Node`."""
        return {}

    @classmethod
    def from_fields(cls, fields: dict[str, Any]) -> Self:
        """Build a record from its decoded fields, including `further_fields`."""
        return cls(**fields)


class As(NamedTuple):
    """An encoding: the MessagePack kind, an optional JSON converter and the JSON type."""

    wire: Kind
    json: Callable[[Any], object] | None = None
    shown: Any = object


def one_of(wire: Kind, words: Sequence[str]) -> As:
    """Return a string encoding whose expected values are listed in the OpenAPI schema."""
    return As(wire, shown=Annotated[str, msgspec.Meta(extra_json_schema={"enum": [*words]})])


class Named(str):
    """Nomad's name for a field, if it cannot be derived from the attribute name."""

    __slots__ = ()


UNSENT: Final = Named("")
"""Marks a field that is not serialized with its record."""


class Codec[T](Protocol):
    """A MessagePack encoder and decoder for one type."""

    def encode(self, value: T) -> bytes:
        """Encode a value as one MessagePack object."""

    def decode_untrusted(self, data: bytes) -> T:
        """Decode one MessagePack object.

        Raises:
            MalformedMessage: If the bytes are not a valid value of this type.
        """


OPTIONAL: Final = "optional"
"""Marks a field that is omitted from JSON when it is None."""
LATER: Final = "later"
"""Marks a field added after Nomad 1.0.4. MessagePack omits its zero value, so records that do not
use the field are encoded exactly as in 1.0.4."""


# --- types of fields ------------------------------------------------------------------------------


def time_text(time_ns: int) -> str:
    """Format Unix nanoseconds as Go does; 0 becomes Go's zero time."""
    if not time_ns:
        return "0001-01-01T00:00:00Z"
    seconds, nanosecond = divmod(time_ns, NANOSECONDS)
    epoch = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
    try:
        date = (epoch + datetime.timedelta(seconds=seconds)).isoformat().removesuffix("+00:00")
    except OverflowError:
        date = "9999-12-31T23:59:59"
    return date + (f".{nanosecond:09d}".rstrip("0") if nanosecond else "") + "Z"


def parse_time(text: str) -> int:
    """Parse an RFC 3339 timestamp into Unix nanoseconds; the inverse of `time_text`.

    Raises:
        ValueError: The timestamp is invalid or outside the range of `TimeNs`.
    """
    found = re.fullmatch(r"(.{10}T.{8})(?:\.([0-9]+))?(Z|[+-][0-9]{2}:[0-9]{2})", text)
    if found is None:
        raise ValueError("expected an RFC 3339 time such as 2030-01-31T12:00:00Z")
    if text == time_text(0):
        return 0
    seconds = int(datetime.datetime.fromisoformat(found[1] + found[3]).timestamp())
    time_ns = seconds * NANOSECONDS + int((found[2] or "")[:9].ljust(9, "0"))
    if not 0 < time_ns < 2**63:
        raise ValueError("expected a time between 1970 and 2262")
    return time_ns


def _read_unix(value: object) -> float:
    time: go.GoTime = go.TIME.read(value)
    return 0.0 if time.is_zero else time.unix


def _pack_unix(seconds: float) -> bytes:
    return go.pack_time(go.GoTime.from_unix(seconds) if seconds else go.NO_TIME)


def _read_clean(value: object) -> str:
    if type(value) is bytes:
        return value.decode("utf-8", "replace")
    return str(TEXT.read(value))


def _read_time_ns(value: object) -> int:
    time: go.GoTime = go.TIME.read(value)
    found = (time.seconds - go.UNIX_EPOCH) * NANOSECONDS + time.nanosecond
    return max(0, min(found, 2**63 - 1))


def _pack_time_ns(time_ns: int) -> bytes:
    if not time_ns:  # 0 means "never" in the state store, not 1970
        return go.pack_time(go.NO_TIME)
    seconds, nanosecond = divmod(time_ns, NANOSECONDS)
    return go.pack_time(go.GoTime(go.UNIX_EPOCH + seconds, nanosecond))


_NUMBERS: Final = {status.text: int(status) for status in Status}
_WORDS: Final = {number: word for word, number in _NUMBERS.items()}
_SERF_STATUS: Final = Kind(
    lambda value: _WORDS.get(go.INT.read(value), "none"),
    None,
    lambda word: go.pack_signed(_NUMBERS.get(word, 0)),
)

Index = Annotated[int, msgspec.Meta(ge=0)]
"""Position of a write in the Raft log; 0 means never."""
Int = Annotated[int, As(go.INT, shown=int)]
"""A signed integer; a plain `int` is unsigned."""
Duration = Annotated[float, As(go.DURATION, duration_text, str)]
"""A duration in seconds."""
UnixTime = Annotated[
    float, As(Kind(_read_unix, None, _pack_unix), lambda at: time_text(int(at) * NANOSECONDS), str)
]
"""Unix time in seconds, truncated to whole seconds in JSON; 0 means unset."""
TimeNs = Annotated[
    int,
    msgspec.Meta(ge=0, le=2**63 - 1),
    As(Kind(_read_time_ns, None, _pack_time_ns), time_text, str),
]
"""Unix time in nanoseconds; 0 means unset."""
CLEAN: Final = Kind(_read_clean)
Clean = Annotated[str, As(CLEAN, shown=str)]
"""A string for stored data, in which invalid UTF-8 is replaced with U+FFFD."""
SerfStatus = Annotated[str, As(_SERF_STATUS, shown=str)]
"""A member's status: a string in Python and JSON, an integer in MessagePack."""


def _or_empty(kind: Kind, empty: object) -> Kind:
    """Return a variant of `kind` that decodes nil as `empty`."""
    read = kind.read
    return kind._replace(read=lambda value: empty if value is None else read(value))


_PLAIN: Final = {
    str: As(TEXT, shown=str),
    bool: As(BOOL, shown=bool),
    int: As(U64, shown=int),
    float: As(FLOAT, shown=float),
    bytes: As(_or_empty(BYTES, b""), lambda data: base64.b64encode(data).decode(), str),
    types.NoneType: As(Kind(lambda value: None, None, lambda value: go.NIL), shown=None),
}


def _refuse(value: object) -> typing.NoReturn:
    raise TypeError("this type has no MessagePack encoding")


_JSON_ONLY: Final = Kind(_refuse, None, _refuse)


@cache
def _how(kind: Any) -> As:  # noqa: ANN401  # any type of a field
    """Return the encoding for a field type."""
    if isinstance(kind, type) and issubclass(kind, ApiRecord):
        return As(_record(kind).nested, to_json, _shown_struct(kind))
    if kind in _PLAIN:
        return _PLAIN[kind]
    origin, arguments = typing.get_origin(kind), typing.get_args(kind)
    if origin is Annotated:
        return next((one for one in arguments if isinstance(one, As)), None) or _how(arguments[0])
    if origin in (typing.Union, types.UnionType):
        return _optional(next(one for one in arguments if one is not types.NoneType))
    if origin is None:
        return As(_JSON_ONLY, shown=kind)
    if origin in (tuple, list):
        wire, show, shown = _how(arguments[0])
        return As(
            _or_empty(go.list_of(wire), ()),
            show and (lambda found: [show(one) for one in found]),
            list[shown],  # type: ignore[valid-type]
        )
    of_entry, show_entry, shown_entry = _how(arguments[1])
    return As(
        _or_empty(go.map_of(of_entry), {}),
        show_entry and (lambda found: {key: show_entry(one) for key, one in found.items()}),
        dict[str, shown_entry],  # type: ignore[valid-type]
    )


def _optional(kind: Any) -> As:  # noqa: ANN401
    wire, show, shown = _how(kind)
    return As(
        go.optional(wire),
        show and (lambda value: None if value is None else show(value)),
        shown | None,
    )


# --- records --------------------------------------------------------------------------------------

_CAPITALS: Final = frozenset(
    ["id", "http", "tls", "ttl", "rpc", "os", "dc", "cpu", "gc", "mb", "json", "csi", "cas", "ui"]
)


def _key_of(name: str) -> str:
    return "".join(
        word.upper() if word in _CAPITALS else "IDs" if word == "ids" else word.capitalize()
        for word in name.split("_")
    )


class _Declared(NamedTuple):
    """A record field: its attribute name, Nomad name, encoding and markers."""

    name: str
    key: str
    how: As
    is_optional: bool = False
    is_later: bool = False


@cache
def _fields(kind: type[ApiRecord]) -> tuple[_Declared, ...]:
    """Return a record's fields in Nomad's order."""
    hints = typing.get_type_hints(kind, include_extras=True)
    names = dict.fromkeys(name for each in kind.__mro__ for name in inspect.get_annotations(each))
    found = []
    for name in filter(kind.__struct_fields__.__contains__, names):
        extras = getattr(hints[name], "__metadata__", ())
        key = next((str(one) for one in extras if isinstance(one, Named)), _key_of(name))
        if key:
            how = _how(hints[name])
            found.append(_Declared(name, key, how, OPTIONAL in extras, LATER in extras))
    found += [_Declared(key, key, _how(hint)) for key, hint in kind.further_fields().items()]
    return tuple(found)


@cache
def _record(kind: type[ApiRecord]) -> go.Record[Any]:
    fields = _fields(kind)
    names = tuple(field.name for field in fields)

    def by_name(*values: object) -> ApiRecord:
        return build(dict(zip(names, values)))  # noqa: B905  # one length by construction

    build = kind.from_fields
    make = kind if kind.__match_args__ == names else by_name  # positional is faster
    keys = " ".join(field.key for field in fields)
    on_wire = (Field(one.key, one.name, one.how.wire, one.is_later) for one in fields)
    return go.Record(make, keys, *on_wire)


class _Single:
    """A codec for a single value that is not a record."""

    def __init__(self, kind: Kind) -> None:
        self._kind = kind

    def encode(self, value: Any) -> bytes:  # noqa: ANN401  # type depends on the kind
        return pack(value) if self._kind.pack is None else self._kind.pack(value)

    def decode_untrusted(self, data: bytes) -> Any:  # noqa: ANN401
        return self._kind.read(load_untrusted(data))


class _Empty:
    """A codec for a record without fields."""

    def __init__(self, make: Callable[[], Any]) -> None:
        self._make = make

    def encode(self, value: object) -> bytes:
        return b"\x80"

    def decode_untrusted(self, data: bytes) -> Any:  # noqa: ANN401
        if not isinstance(load_untrusted(data), dict | list | None):
            raise MalformedMessage("expected a record")
        return self._make()


@cache
def _codec(kind: Any) -> Codec[Any]:  # noqa: ANN401
    if not (isinstance(kind, type) and issubclass(kind, ApiRecord)):
        return _Single(_how(kind).wire)
    return _record(kind) if kind.__struct_fields__ else _Empty(kind)


def codec_of[T](kind: type[T]) -> Codec[T]:
    """Return the MessagePack codec for a record or a plain type such as `tuple[str, ...]`."""
    return _codec(typing.cast(Any, kind))


def first_field(kind: type[ApiRecord]) -> tuple[str, Any, Callable[[Any], object]]:
    """Return the attribute name, JSON type and JSON converter of a record's first field."""
    name, _, how, *_ = _fields(kind)[0]
    return name, how.shown, how.json or (lambda value: value)


def wire_names(kind: type[ApiRecord]) -> list[str]:
    """Return the keys that a record has in MessagePack."""
    return [key for _, key, *_ in _fields(kind)]


def fields_of_json(kind: type[ApiRecord], given: Mapping[str, object]) -> Json:
    """Read a record's own (not inherited) attributes from JSON with lower-case keys.

    Raises:
        MalformedMessage: If a value has the wrong type.
    """
    found, own = {}, inspect.get_annotations(kind)
    for name, key, how, *_ in _fields(kind):
        if name in own and (value := given.get(key.lower())) is not None:
            try:
                found[name] = how.wire.read(load_untrusted(pack(_with_keys(value, how.shown))))
            except (MalformedMessage, ValueError, OverflowError) as error:
                raise MalformedMessage(f"{key}: {error}") from None
    return found


def _with_keys(value: object, shown: Any) -> object:  # noqa: ANN401
    """Normalize JSON keys to their declared case, since Go matches them case-insensitively."""
    inner = next(iter(typing.get_args(shown)), None)
    if isinstance(shown, types.UnionType):
        return _with_keys(value, inner)
    if isinstance(value, list) and typing.get_origin(shown) is list:
        return [_with_keys(one, inner) for one in value]
    if not (isinstance(value, dict) and hasattr(shown, "__struct_fields__")):
        return value
    given = {key.lower(): one for key, one in value.items()}
    return {
        key: _with_keys(given.get(key.lower()), shown.__annotations__[name])
        for name, key in zip(shown.__struct_fields__, shown.__struct_encode_fields__, strict=True)
    }


def to_json(value: ApiRecord) -> Json:
    """Convert a record to its JSON form in the HTTP API."""
    keys, values, written, optional = _writers(type(value))
    shown = dict(zip(keys, values(value)))  # noqa: B905  # one length by construction
    for key, write in written:
        shown[key] = write(shown[key])
    for key in optional:
        if shown[key] is None:
            del shown[key]
    return shown


class _Writers(NamedTuple):
    keys: list[str]
    values: Callable[[Any], Any]
    written: list[tuple[str, Callable[[Any], object]]]
    optional: list[str]


@cache
def _writers(kind: type[ApiRecord]) -> _Writers:
    """Precompute what `to_json` needs for a record type with at least two fields."""
    fields = _shown(kind)
    return _Writers(
        [field.key for field in fields],
        attrgetter(*(field.name for field in fields)),
        [(field.key, field.how.json) for field in fields if field.how.json is not None],
        [field.key for field in fields if field.is_optional],
    )


@cache
def _shown(kind: type[ApiRecord]) -> tuple[_Declared, ...]:
    """Return a record's fields in the order of Nomad's JSON.

    The order is alphabetical, except that Go structs with durations have a custom marshaller:
    durations come first, as strings, followed by the other fields in declared order.
    """
    fields = _fields(kind)
    if not any(field.how.json is duration_text for field in fields):
        return tuple(sorted(fields, key=lambda field: field.key))
    return tuple(sorted(fields, key=lambda field: field.how.json is not duration_text))


@cache
def _shown_struct(kind: type[ApiRecord]) -> type[msgspec.Struct]:
    fields = [
        (name, how.shown, msgspec.field(name=key, **({"default": None} if is_optional else {})))
        for name, key, how, is_optional, _ in _shown(kind)
    ]
    about = {"__doc__": inspect.cleandoc(kind.__doc__ or "").partition("\n\n")[0]}
    return msgspec.defstruct(kind.__name__, fields, namespace=about, frozen=True, kw_only=True)


def shown_type[T](kind: type[T]) -> type[T]:
    """Return the JSON view of a type: the same attributes, with durations and times as strings.

    It is used for the OpenAPI schema and to parse responses. Non-record types are unchanged.
    """
    return typing.cast(type[T], _how(typing.cast(Any, kind)).shown)
