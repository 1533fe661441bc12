"""The compress message, which wraps an LZW stream of another message and its type byte.

memberlist compresses every packet and state, but sends the original packet if compression saves no
space. Without the C encoder, this would be the most expensive part of sending. Results are
therefore cached, and short messages are checked with `estimate` first.

Source: memberlist v0.5.1, util.go, compressPayload, decompressBuffer.
"""

from functools import lru_cache
from typing import Final, NamedTuple

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire import lzw
from swimnomad.protocol.wire.cache import Cache
from swimnomad.protocol.wire.codec import ACK_START, known_probes, ping_head, ping_tail
from swimnomad.protocol.wire.dialect import BYTES, U8, Field, Schema, pack
from swimnomad.protocol.wire.lzw import ExpandsTooFar
from swimnomad.protocol.wire.messages import MessageType, Ping

ALGORITHM_LZW: Final = 0
UNKNOWN_ALGORITHM: Final = "Cannot decompress unknown algorithm"
"""The start of memberlist's error for any other algorithm, such as the Snappy of dskit's fork."""


class Compressed(NamedTuple):
    """The body of a compress message: `data` compressed with `algorithm`."""

    algorithm: int
    data: bytes | None


COMPRESSED: Final = Schema(
    Compressed,
    "Algo Buf",
    Field("Algo", "algorithm", U8),
    Field("Buf", "data", BYTES),
)

_HEAD: Final = (
    bytes((MessageType.COMPRESS,)) + COMPRESSED.encode(Compressed(ALGORITHM_LZW, b""))[:-1]
)
"""The fixed prefix of a compress message, up to the length of its data."""
_HEAD_BYTES: Final = len(_HEAD)

_SHORT_BYTES_MAX: Final = 200
"""Maximum message length for estimating before compressing. Longer messages usually shrink."""

_ACK_BYTES_MAX: Final = len(ACK_START) + 5
"""Maximum length of an ack without a payload. Such acks have too little repetition to shrink."""

_REPEATED_BYTES_MAX: Final = 2048
"""Maximum length of a packet whose compressed form is cached."""

_REPEATED_COUNT: Final = 256

_streams: Final[Cache[bytes]] = Cache()
_messages: Final[Cache[bytes]] = Cache()
_short_messages: Final[Cache[bytes]] = Cache(_REPEATED_COUNT)
_REMEMBERED_BYTES_MAX: Final = 16_384


def wrap(message: bytes) -> bytes:
    """Wrap `message` in a compress message, even if that makes it longer."""
    if len(message) <= _SHORT_BYTES_MAX:  # A TCP ping, which must not evict a state.
        stream = _compress_repeated(message)
        _short_messages.put(stream, message)
        return _wrapped(stream)
    stream = _streams.get(message) or lzw.compress(message)
    _streams.put(message, stream)
    _messages.put(stream, message)
    return _wrapped(stream)


# All nodes use the same sequence numbers, so their TCP acks repeat.
_compress_repeated = lru_cache(maxsize=_REPEATED_COUNT)(lzw.compress)


def wrap_if_shorter(message: bytes) -> bytes:
    """Return `message` compressed if that makes it shorter, and unchanged otherwise."""
    length = len(message)
    if length <= _ACK_BYTES_MAX and message.startswith(ACK_START):
        return message
    if (compress := lzw.native_compress) is not None:  # Faster than any estimate.
        stream = compress(message)
        if len(stream) < length - _HEAD_BYTES and len(wrapped := _HEAD + pack(stream)) < length:
            return wrapped
        return message
    if length <= _SHORT_BYTES_MAX:
        codes_max = _CODES_MAX[length]
        if codes_max < 1 or _needs_more_codes(message, codes_max):
            return message
    return _wrap_repeated(message) if length <= _REPEATED_BYTES_MAX else _try_to_wrap(message)


def _needs_more_codes(message: bytes, codes_max: int) -> bool:
    """Return whether the message definitely needs more than `codes_max` LZW codes."""
    from swimnomad.protocol.wire import estimate  # The C encoder does not need it.

    if type(ping := known_probes.get(message)) is Ping:
        tail = ping_tail(ping.source_ip, ping.source_port, ping.source_node)
        if codes := estimate.ping_codes(ping_head(ping.node), ping.sequence, tail):
            return codes > codes_max
    return estimate.codes_min(message) > codes_max


def _try_to_wrap(message: bytes) -> bytes:
    stream = lzw.compress_within(message, _stream_bytes_max(len(message)))
    return message if stream is None else _wrapped(stream)


# Gossip sends the same datagram to several nodes within a tick.
_wrap_repeated = lru_cache(maxsize=_REPEATED_COUNT)(_try_to_wrap)


def _wrapped(stream: bytes) -> bytes:
    return _HEAD + pack(stream)


def _stream_bytes_max(length: int) -> int:
    """Return the longest LZW stream that keeps a compress message under `length` bytes."""
    room = length - 1 - len(_HEAD)  # Space for the stream and its length prefix.
    # The length prefix takes 1, 3 or 5 bytes, depending on the length.
    return max(min(room - 1, 31), min(room - 3, 0xFFFF), room - 5)


_CODES_MAX: Final = tuple(
    lzw.code_count_max(_stream_bytes_max(length)) for length in range(_SHORT_BYTES_MAX + 1)
)
"""The maximum number of LZW codes for which compression saves space, by message length."""


def unwrap_untrusted(body: bytes, limit: int) -> bytes:
    """Decompress the body of a compress message. The input excludes the type byte.

    Raises:
        MalformedMessage: If the body does not decode, the algorithm is unknown, or the message is
            empty or has more than `limit` bytes.
    """
    algorithm, data = COMPRESSED.decode_untrusted(body)
    if algorithm != ALGORITHM_LZW:
        raise MalformedMessage(f"{UNKNOWN_ALGORITHM} {algorithm}")
    message = _decompress_untrusted(data or b"", limit)
    if not message:
        raise MalformedMessage("compressed message is empty")
    return message


def _decompress_untrusted(data: bytes, limit: int) -> bytes:
    """Decompress LZW data, caching small results."""
    message = _messages.get(data) or _short_messages.get(data)
    if message is not None and len(message) <= limit:
        return message
    if len(data) > _REPEATED_BYTES_MAX or limit < _REMEMBERED_BYTES_MAX:
        return lzw.decompress_untrusted(data, limit)
    message = _decompress_repeated(data)
    return lzw.decompress_untrusted(data, limit) if message is None else message


@lru_cache(maxsize=_REPEATED_COUNT)
def _decompress_repeated(data: bytes) -> bytes | None:
    """Return the decompressed message, or None if it is too long to cache."""
    try:
        return lzw.decompress_untrusted(data, _REMEMBERED_BYTES_MAX)
    except ExpandsTooFar:
        return None
