"""JSON encoding and gzip compression that match Nomad's output.

Keys are sorted, floats always have a fractional part, and there is no trailing newline. Pretty
output is indented by four spaces and ends with a newline.

Source: nomad v1.0.4, command/agent/http.go, wrap.
"""

import re
import zlib
from collections.abc import Iterable, Iterator

import msgspec

from swimnomad.base.unicode import map_strings

_ENCODER = msgspec.json.Encoder(order="sorted")
_ENCODER_AS_WRITTEN = msgspec.json.Encoder()

_Q_VALUE = re.compile(r"q=([0-9.]+)")


def encode_json(value: object, *, pretty: bool = False, keep_order: bool = False) -> bytes:
    """Encode a value as JSON, sorting the keys unless `keep_order` is set."""
    encoder = _ENCODER_AS_WRITTEN if keep_order else _ENCODER
    try:
        data = encoder.encode(value)
    except UnicodeEncodeError:
        # A peer's name or tag may be invalid UTF-8, but the member list must still be served.
        data = encoder.encode(map_strings(_with_replacements, msgspec.to_builtins(value)))
    return msgspec.json.format(data, indent=4) + b"\n" if pretty else data


def encode_json_list(rows: Iterable[object], *, pretty: bool) -> Iterator[bytes]:
    """Encode a list like `encode_json`, yielding one row at a time."""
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


def decode_json[Body: msgspec.Struct](data: bytes, kind: type[Body]) -> Body:
    """Decode a JSON object as Go does, ignoring the case of keys and treating null as absent.

    Raises:
        msgspec.MsgspecError, ValueError, RecursionError: If the data is not a valid `kind`.
    """
    names = {field.encode_name.lower(): field.encode_name for field in msgspec.structs.fields(kind)}
    found = msgspec.json.decode(data)
    if isinstance(found, dict | None):
        given = (found or {}).items()
        found = {names.get(name.lower(), name): value for name, value in given if value is not None}
    return msgspec.convert(found, kind)


def _with_replacements(text: str) -> str:
    """Return the text with invalid UTF-8 bytes replaced by U+FFFD."""
    return text.encode("utf-8", "surrogateescape").decode("utf-8", "replace")


def accepts_gzip(accept_encoding: str) -> bool:
    """Return whether `Accept-Encoding` lists gzip with a non-zero weight; `*` is ignored."""
    for part in accept_encoding.split(","):
        coding, _, parameters = part.partition(";")
        if coding.strip().lower() == "gzip":
            weight = _Q_VALUE.search(parameters)
            return weight is None or weight[1].strip("0.") != ""
    return False


class Gzip:
    """A gzip stream that is flushed after every piece, so the client can read it immediately.

    Streams are long-lived, so the window is only 4 KiB. That takes 32 KB of memory instead of
    256 KB, at the cost of 20% more output.
    """

    def __init__(self) -> None:
        self._compressor = zlib.compressobj(wbits=16 + 12, memLevel=5)

    def piece(self, data: bytes) -> bytes:
        """Compress and flush `data`."""
        return self._compressor.compress(data) + self._compressor.flush(zlib.Z_SYNC_FLUSH)

    def end(self) -> bytes:
        """Finish the stream and return its remaining bytes."""
        return self._compressor.flush()


def gzip(data: bytes) -> bytes:
    """Compress a complete body."""
    compressor = zlib.compressobj(wbits=31)
    return compressor.compress(data) + compressor.flush()


def gzip_parts(parts: Iterable[bytes]) -> Iterator[bytes]:
    """Compress a body lazily; some of the resulting parts are empty."""
    compressor = zlib.compressobj(wbits=31)
    yield from map(compressor.compress, parts)
    yield compressor.flush()
