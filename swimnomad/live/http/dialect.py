"""The JSON that Nomad speaks, and gzip as it applies it.

Keys in alphabetical order, floats always with a fraction, no trailing newline; or indented by four
blanks with one newline at the end.

Source: nomad v1.0.4, command/agent/http.go, wrap.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Iterable, Iterator
from typing import TypeVar

import msgspec

Body = TypeVar("Body", bound=msgspec.Struct)

_ENCODER = msgspec.json.Encoder(order="sorted")
_ENCODER_AS_WRITTEN = msgspec.json.Encoder()

_Q_VALUE = re.compile(r"q=([0-9.]+)")


def encode_json(value: object, *, pretty: bool = False, keep_order: bool = False) -> bytes:
    """A value as JSON. `keep_order` leaves the keys as they are."""
    encoder = _ENCODER_AS_WRITTEN if keep_order else _ENCODER
    try:
        data = encoder.encode(value)
    except UnicodeEncodeError:
        # A peer's name or tag need not be UTF-8; the members must be listed all the same.
        data = encoder.encode(_with_replacements(msgspec.to_builtins(value)))
    return msgspec.json.format(data, indent=4) + b"\n" if pretty else data


def encode_json_list(rows: Iterable[object], *, pretty: bool) -> Iterator[bytes]:
    """Yield what `encode_json` returns for a list, one row at a time."""
    is_empty = True
    for row in rows:
        data = encode_json(row, pretty=pretty)
        if pretty:
            data = (b"\n" + data[:-1]).replace(b"\n", b"\n    ")
        yield (b"[" if is_empty else b",") + data
        is_empty = False
    if is_empty:
        yield encode_json([], pretty=pretty)
    else:
        yield b"\n]\n" if pretty else b"]"


def decode_json(data: bytes, kind: type[Body]) -> Body:
    """A JSON object as Go reads it: its names in any case, and null is as good as nothing.

    Raises:
        msgspec.MsgspecError, ValueError, RecursionError: It is none, or not of that kind.
    """
    names = {field.encode_name.lower(): field.encode_name for field in msgspec.structs.fields(kind)}
    found = msgspec.json.decode(data)
    if isinstance(found, dict | None):
        given = (found or {}).items()
        found = {names.get(name.lower(), name): value for name, value in given if value is not None}
    return msgspec.convert(found, kind)


def _with_replacements(value: object) -> object:
    """The same value with U+FFFD for every byte of text that was not UTF-8."""
    if isinstance(value, str):
        return value.encode("utf-8", "surrogateescape").decode("utf-8", "replace")
    if isinstance(value, dict):
        return {_with_replacements(key): _with_replacements(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_with_replacements(item) for item in value]
    return value


def accepts_gzip(accept_encoding: str) -> bool:
    """Whether `Accept-Encoding` names gzip with a weight above 0; `*` does not count."""
    for part in accept_encoding.split(","):
        coding, _, parameters = part.partition(";")
        if coding.strip().lower() == "gzip":
            weight = _Q_VALUE.search(parameters)
            return weight is None or weight[1].strip("0.") != ""
    return False


class Gzip:
    """One gzip stream, flushed after every piece so that the reader can use it at once.

    It lasts as long as somebody reads, so it looks back over 4 KiB only: 32 KB of memory in place
    of 256, for a fifth more on the wire.
    """

    def __init__(self) -> None:
        self._compressor = zlib.compressobj(wbits=16 + 12, memLevel=5)

    def piece(self, data: bytes) -> bytes:
        """The next bytes on the wire for `data`."""
        return self._compressor.compress(data) + self._compressor.flush(zlib.Z_SYNC_FLUSH)

    def end(self) -> bytes:
        """The last bytes on the wire."""
        return self._compressor.flush()


def gzip(data: bytes) -> bytes:
    """A whole body compressed."""
    compressor = zlib.compressobj(wbits=31)
    return compressor.compress(data) + compressor.flush()


def gzip_parts(parts: Iterable[bytes]) -> Iterator[bytes]:
    """Compress a body lazily; some of the resulting parts are empty."""
    compressor = zlib.compressobj(wbits=31)
    yield from map(compressor.compress, parts)
    yield compressor.flush()
