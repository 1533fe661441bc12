"""The payload of an ack to a direct ping: the sender's network coordinate.

Source: serf v0.9.5, serf/ping_delegate.go, AckPayload, NotifyPingComplete.
"""

from typing import Final

from swimnomad.base.values import Value
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire.dialect import FLOAT, Field, Schema, list_of

PING_VERSION = 1
_PREFIX = bytes((PING_VERSION,))


class CoordinatePayload(Value, frozen=True):
    """A network coordinate as sent in an ack. All fields except `error` are in seconds.

    Decoding checks only types. The receiver checks the dimensions and that values are finite.
    """

    vec: tuple[float, ...]
    error: float
    adjustment: float
    height: float


def _make(
    vec: tuple[float, ...] | None, error: float, adjustment: float, height: float
) -> CoordinatePayload:
    return CoordinatePayload(vec or (), error, adjustment, height)


_COORDINATE: Final = Schema(
    _make,
    "Vec Error Adjustment Height",
    Field("Vec", "vec", list_of(FLOAT)),
    Field("Error", "error", FLOAT),
    Field("Adjustment", "adjustment", FLOAT),
    Field("Height", "height", FLOAT),
)


def encode_coordinate(coordinate: CoordinatePayload) -> bytes:
    """Encode a coordinate as an ack payload."""
    return _PREFIX + _COORDINATE.encode(coordinate)


def decode_coordinate_untrusted(payload: bytes) -> CoordinatePayload:
    """Decode the coordinate in an ack payload.

    Raises:
        MalformedMessage: If the version byte is unknown or the rest cannot be decoded.
    """
    if payload[:1] != _PREFIX:
        raise MalformedMessage("ack payload has an unknown version")
    return _COORDINATE.decode_untrusted(payload[1:])
