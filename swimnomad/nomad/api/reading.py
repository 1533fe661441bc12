"""Lenient parsing of HTTP responses from any agent version, and request body types."""

import inspect
import types
import typing
from collections.abc import Iterator
from functools import cache
from typing import Annotated, Any, Final

import msgspec
from msgspec import UNSET

from swimnomad.nomad.api.fields import ApiRecord, shown_type

_EMPTY: Final = (str, bool, int, float, bytes, list, dict)
_SET_BY_SERVERS: Final = {"secret_id", "hash", "create_time_ns", "create_index", "modify_index"}


def read_answer[T](data: bytes, kind: type[T]) -> T:
    """Parse a JSON response into `shown_type(kind)`.

    Other agent versions may send more or fewer fields. Unknown fields are ignored. Missing or null
    ones become `""`, 0, an empty collection, or None if `kind` allows it.

    Raises:
        msgspec.DecodeError: The data is not JSON, has the wrong shape, or is an object with none of
        the expected fields.
    """
    shown = shown_type(kind)
    try:
        return msgspec.json.decode(data, type=shown)
    except msgspec.ValidationError:
        return msgspec.convert(_completed(msgspec.json.decode(data), shown), shown)


def _completed(found: Any, kind: Any) -> Any:  # noqa: ANN401  # any JSON, and its type
    """Fill in empty values for the missing fields that `kind` requires; see `read_answer`."""
    origin, arguments = typing.get_origin(kind), typing.get_args(kind)
    if origin is Annotated:
        return _completed(found, arguments[0])
    if origin in (typing.Union, types.UnionType):
        return None if found is None else _completed(found, arguments[0])
    if found is None and (origin or kind) in _EMPTY:
        return (origin or kind)()
    if origin is list and isinstance(found, list):
        return [_completed(one, arguments[0]) for one in found]
    if origin is dict and isinstance(found, dict):
        return {key: _completed(one, arguments[1]) for key, one in found.items()}
    if isinstance(found, dict) and isinstance(kind, type) and issubclass(kind, msgspec.Struct):
        fields = _fields(kind)
        if found and fields.keys().isdisjoint(found):
            raise msgspec.ValidationError(f"Object has none of the fields {', '.join(fields)}")
        return {
            key: _completed(found.get(key), of_field)
            for key, (of_field, is_required) in fields.items()
            if is_required or found.get(key) is not None
        }
    return found


@cache
def _fields(kind: type[msgspec.Struct]) -> dict[str, tuple[Any, bool]]:
    """Map each JSON field name of a struct to its type and whether it is required."""
    return {one.encode_name: (one.type, one.required) for one in msgspec.structs.fields(kind)}


class _LogFrame(msgspec.Struct):
    """A frame of a log stream; heartbeat frames, sent every second, have no text."""

    text: bytes = msgspec.field(name="Data", default=b"")


class LogFrames:
    """An incremental parser for a log stream's concatenated JSON frames."""

    def __init__(self) -> None:
        self.rest = b""
        """Bytes received after the last complete frame."""

    def feed(self, data: bytes) -> Iterator[bytes]:
        """Consume bytes and yield the text of each completed frame.

        Raises:
            msgspec.DecodeError: The data is not a valid frame.
        """
        # A frame contains only numbers and base64, so the first closing brace ends it.
        *frames, self.rest = (self.rest + data).split(b"}")
        for frame in frames:
            yield msgspec.json.decode(frame + b"}", type=_LogFrame).text


@cache
def body_type(kind: type[ApiRecord]) -> type[msgspec.Struct]:
    """Return the type of a record's JSON request body; omitted fields are `UNSET`."""
    shown, own = shown_type(kind), inspect.get_annotations(kind)
    fields = [
        (one.name, one.type | msgspec.UnsetType, msgspec.field(name=one.encode_name, default=UNSET))
        for one in msgspec.structs.fields(shown)
        if one.name in own and one.name not in _SET_BY_SERVERS
    ]
    about = {"__doc__": shown.__doc__}
    return msgspec.defstruct(f"{kind.__name__}Body", fields, namespace=about, frozen=True)
