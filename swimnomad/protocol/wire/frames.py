"""TCP framing: each side writes one framed message and parses the other's incrementally.

A frame is a plain or compressed message, optionally in an encrypted envelope preceded by type 10
and a length. The connecting side writes its label header first. There is no end marker, and the
sender keeps the connection open for the reply, so the reader must parse the message to find its
end.

`StreamReader` never scans a byte twice, however small the chunks, and buffers at most
`total_bytes_max` bytes. A message that cannot be unwrapped (`UnwrapFailed`) gets an error reply,
because the sender may simply have a different key. Any other violation closes the stream silently.

Source: memberlist v0.5.1, net.go, readStream, rawSendMsgStream, readRemoteState.
"""

from collections import deque
from collections.abc import Callable, Generator
from functools import lru_cache
from typing import Any, Final, NamedTuple

from swimnomad.base.names import MEMBERS_CACHED
from swimnomad.base.values import Value
from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.protocol.wire import encryption
from swimnomad.protocol.wire.cache import BYTES_MAX, COUNT_MAX, Cache
from swimnomad.protocol.wire.codec import ACK, ERROR_REPLY, NODE_RECORD, PING, encode_ping
from swimnomad.protocol.wire.compression import unwrap_untrusted, wrap
from swimnomad.protocol.wire.dialect import BOOL, I64, Field, Schema, scan_untrusted
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.labels import check_label_untrusted, label_bytes, label_header
from swimnomad.protocol.wire.messages import (
    Ack,
    ErrorReply,
    MessageType,
    NodeRecord,
    Ping,
    PushPull,
    StreamMessage,
    UserMessage,
)

_MIB = 1024 * 1024


class UnwrapFailed(MalformedMessage):
    """A TCP message could not be decrypted or decompressed. The text is sent to the peer."""


class StreamSettings(Value, frozen=True):
    """Settings for TCP framing. The limits apply to incoming messages.

    `verify_incoming` and `verify_outgoing` matter only while the keyring holds a key.
    """

    compression: bool = True
    label: str = ""
    skip_inbound_label_check: bool = False
    accept_any_label: bool = False
    verify_incoming: bool = True
    verify_outgoing: bool = True
    encryption_version: int = 1
    """Encryption version for outgoing messages, 0 or 1. Both are always accepted."""
    nodes_max: int = 1_048_576
    user_state_bytes_max: int = 20 * _MIB
    user_message_bytes_max: int = 20 * _MIB
    encrypted_bytes_max: int = 20 * _MIB
    decompressed_bytes_max: int = 40 * _MIB
    total_bytes_max: int = 40 * _MIB
    """Maximum size of a message in bytes, checked both before and after unwrapping."""


class _PushPullHeader(NamedTuple):
    nodes: int
    user_state_bytes: int
    is_join: bool


class _UserMessageHeader(NamedTuple):
    payload_bytes: int


_PUSH_PULL_HEADER: Final = Schema(
    _PushPullHeader,
    "Nodes UserStateLen Join",
    Field("Nodes", "nodes", I64),
    Field("UserStateLen", "user_state_bytes", I64),
    Field("Join", "is_join", BOOL),
)
_USER_MESSAGE_HEADER: Final = Schema(
    _UserMessageHeader, "UserMsgLen", Field("UserMsgLen", "payload_bytes", I64)
)


# Most records are identical across nodes and across successive exchanges.
_encode_record = lru_cache(maxsize=MEMBERS_CACHED)(NODE_RECORD.encode)
_push_pulls: Final[Cache[PushPull]] = Cache()
_written: Final[deque[tuple[PushPull, bytes]]] = deque(maxlen=COUNT_MAX)
"""The most recently encoded states. Nodes with identical tables share the same records."""


def _encode_push_pull(message: PushPull) -> bytes:
    state = message.user_state
    for known, data in tuple(_written):
        if known.nodes is message.nodes and known == message:
            return data
    header = _PushPullHeader(len(message.nodes), len(state), message.is_join)
    nodes = map(_encode_record, message.nodes)
    data = b"".join((b"\x06", _PUSH_PULL_HEADER.encode(header), *nodes, state))
    if len(data) <= BYTES_MAX:
        _written.appendleft((message, data))
    return data


def encode_stream(message: StreamMessage) -> bytes:
    """Encode a message for TCP without any wrapping, starting with the type byte."""
    match message:
        case Ping():
            return encode_ping(message)
        case Ack():
            return b"\x02" + ACK.encode(message)
        case ErrorReply():
            return b"\x0d" + ERROR_REPLY.encode(message)
        case UserMessage(payload):
            return b"\x08" + _USER_MESSAGE_HEADER.encode(_UserMessageHeader(len(payload))) + payload
        case _:
            data = _encode_push_pull(message)
            _push_pulls.put(data, message)
            return data


class StreamCodec:
    """Encodes and decodes TCP messages. The keyring may change between calls.

    Args:
        settings: See `StreamSettings`.
        keyring: The encryption keys. An empty keyring disables encryption.
        nonces: Returns a unique 12-byte nonce on each call.

    Raises:
        UsageError: If the label is too long or the encryption version unknown.
    """

    def __init__(
        self, settings: StreamSettings, keyring: Keyring, nonces: Callable[[], bytes]
    ) -> None:
        if settings.encryption_version not in encryption.OVERHEAD_BYTES:
            raise UsageError(
                f"encryption version must be 0 or 1, got {settings.encryption_version}"
            )
        self._settings = settings
        self._keyring = keyring
        self._nonces = nonces
        self._label = label_bytes(settings.label)

    def pack(self, message: StreamMessage, dialer: bool) -> bytes:
        """Return the complete frame for a message. `dialer` is true if we opened the stream."""
        data = encode_stream(message)
        if self._settings.compression:
            data = wrap(data)  # Like memberlist, compress TCP messages even if they grow.
        primary = self._keyring.primary
        if primary is not None and self._settings.verify_outgoing:
            data = self._seal(primary, data)
        return label_header(self._label) + data if dialer else data

    def reader(self, dialer: bool) -> StreamReader:
        """Return a reader for the peer's message. `dialer` is true if we opened the stream."""
        return StreamReader(self._settings, self._keyring, self._label, dialer)

    def _seal(self, key: bytes, data: bytes) -> bytes:
        version = self._settings.encryption_version
        length = 1 + encryption.NONCE_BYTES + len(data) + encryption.TAG_BYTES
        if version == 0:
            length += encryption.padding_bytes(len(data))
        head = bytes((MessageType.ENCRYPT,)) + length.to_bytes(4, "big")
        return head + encryption.seal(key, self._nonces(), data, head + self._label, version)


Steps = Generator[None, None, StreamMessage]
"""A parser coroutine that yields when it needs more bytes and returns the message."""


class StreamReader:
    """Incrementally parses a single message from a peer. See `StreamCodec.reader`.

    Bytes fed after the message is complete, or after an exception, are ignored.
    """

    def __init__(
        self, settings: StreamSettings, keyring: Keyring, label: bytes, dialer: bool
    ) -> None:
        self._settings = settings
        self._keyring = keyring
        self._label = label
        self._dialer = dialer
        self._received = bytearray()
        self._buffer: bytes | bytearray = self._received
        self._is_unwrapped = False  # If true, the buffer holds the entire message.
        self._position = 0
        self._needed = 1
        self._steps = self._read()
        self._is_empty = True
        self._is_done = False
        self._is_over = False

    @property
    def is_empty(self) -> bool:
        """Whether no bytes have arrived. Closing such a stream is not an error."""
        return self._is_empty

    @property
    def is_done(self) -> bool:
        """Whether the complete message has been returned."""
        return self._is_done

    @property
    def label(self) -> bytes:
        """The label with which the message is authenticated."""
        return self._label

    def feed(self, data: bytes) -> StreamMessage | None:
        """Consume more bytes and return the message once it is complete.

        Raises:
            UnwrapFailed: If unwrapping fails. The caller should reply with the error text.
            MalformedMessage: On any other violation. The caller should close without replying.
        """
        if self._is_over or not data:
            return None
        self._is_empty = False
        self._received += data
        if len(self._received) < self._needed:
            return None
        self._is_over = True  # Reset below if the parser needs more bytes.
        try:
            next(self._steps)
        except StopIteration as stop:
            self._is_done = True
            message: StreamMessage = stop.value
            return message
        self._is_over = False
        return None

    def finish(self) -> None:
        """Signal end of file from the peer.

        Raises:
            MalformedMessage: If the message is incomplete, even if no bytes arrived (`is_empty`).
        """
        self._is_over = True
        self._steps.close()  # It refers to this reader, and so would keep the buffer alive.
        if not self._is_done:
            raise MalformedMessage("unexpected EOF" if not self._is_empty else "EOF")

    # --- steps: each returns with the position behind what it read -------------------------------

    def _need(self, end: int) -> Generator[None]:
        """Yield until the buffer holds at least `end` bytes."""
        if end > self._settings.total_bytes_max:
            raise MalformedMessage(
                f"more than {self._settings.total_bytes_max} bytes on a stream", "limit"
            )
        while len(self._buffer) < end:
            if self._is_unwrapped:
                raise MalformedMessage("unexpected EOF")
            self._needed = end
            yield

    def _take(self, size: int) -> Generator[None, None, bytes]:
        start = self._position
        yield from self._need(start + size)
        self._position = start + size
        return bytes(self._buffer[start : self._position])

    def _take_object(self) -> Generator[None, None, bytes]:
        """Consume and return the bytes of one MessagePack object."""
        start = end = self._position
        pending = 1
        while pending:
            end, pending = scan_untrusted(self._buffer, end, pending)
            # An incomplete header needs at least one more byte.
            yield from self._need(max(end, len(self._buffer) + 1) if pending else end)
        self._position = end
        return bytes(self._buffer[start:end])

    def _read(self) -> Steps:
        if not self._dialer:
            yield from self._read_label()
        first = (yield from self._take(1))[0]
        if first == MessageType.ENCRYPT:
            first = yield from self._decrypt()
        elif self._keyring.enabled and self._settings.verify_incoming:
            raise UnwrapFailed(
                "Encryption is configured but remote state is not encrypted", "wrong-key"
            )
        if first == MessageType.COMPRESS:
            first = yield from self._decompress()
        body = (_ANSWERS if self._dialer else _REQUESTS).get(first)
        if body is None:
            raise MalformedMessage(f"message type {first} is not expected on this stream")
        return (yield from body(self))

    def _read_label(self) -> Generator[None]:
        yield from self._need(1)
        label = b""
        if self._buffer[0] == MessageType.HAS_LABEL:
            size = (yield from self._take(2))[1]
            if not size:
                raise MalformedMessage("label header is empty")
            label = yield from self._take(size)
        if self._settings.accept_any_label:
            self._label = label  # The sender has authenticated its own.
        else:
            check_label_untrusted(label, self._label, self._settings.skip_inbound_label_check)

    def _decrypt(self) -> Generator[None, None, int]:
        """Replace the buffer with its plaintext and return the first byte."""
        if not self._keyring.enabled:
            raise UnwrapFailed(
                "Remote state is encrypted and encryption is not configured", "wrong-key"
            )
        length_bytes = yield from self._take(4)
        length = int.from_bytes(length_bytes, "big")
        if length > self._settings.encrypted_bytes_max:
            raise UnwrapFailed(f"Remote node state is larger than limit ({length})", "limit")
        envelope = yield from self._take(length)
        aad = bytes((MessageType.ENCRYPT,)) + length_bytes + self._label
        try:
            plain = encryption.open_untrusted(self._keyring.keys, envelope, aad)
        except MalformedMessage as error:
            raise UnwrapFailed(str(error), error.category) from None
        return self._continue_in(plain)

    def _decompress(self) -> Generator[None, None, int]:
        """Replace the buffer with the decompressed message and return the first byte."""
        try:
            body = yield from self._take_object()
            message = unwrap_untrusted(body, self._settings.decompressed_bytes_max)
        except MalformedMessage as error:
            raise UnwrapFailed(str(error), error.category) from None
        return self._continue_in(message)

    def _continue_in(self, message: bytes) -> int:
        if not message:
            raise UnwrapFailed("message is empty")
        self._received = bytearray()
        self._buffer = message
        self._is_unwrapped = True
        self._position = 1
        return message[0]

    def _read_push_pull(self) -> Steps:
        written = _push_pulls.get(bytes(self._buffer[self._position - 1 :]))
        if written is not None and self._is_within_limits(written):
            return written
        header = _PUSH_PULL_HEADER.decode_untrusted((yield from self._take_object()))
        if not 0 <= header.nodes <= self._settings.nodes_max:
            raise MalformedMessage(f"{header.nodes} nodes are over the limit", "limit")
        if not 0 <= header.user_state_bytes <= self._settings.user_state_bytes_max:
            raise MalformedMessage(
                f"{header.user_state_bytes} bytes of state are over the limit", "limit"
            )
        records: list[NodeRecord] = []
        for _ in range(header.nodes):
            record = yield from self._take_object()
            records.append(NODE_RECORD.decode_untrusted(record))
        user_state = yield from self._take(header.user_state_bytes)
        return PushPull(header.is_join, tuple(records), user_state)

    def _is_within_limits(self, message: PushPull) -> bool:
        settings = self._settings
        return (
            len(message.nodes) <= settings.nodes_max
            and len(message.user_state) <= settings.user_state_bytes_max
            and len(self._buffer) <= settings.total_bytes_max
        )

    def _read_user_message(self) -> Steps:
        header = _USER_MESSAGE_HEADER.decode_untrusted((yield from self._take_object()))
        if not 0 <= header.payload_bytes <= self._settings.user_message_bytes_max:
            raise MalformedMessage(
                f"{header.payload_bytes} bytes of message are over the limit", "limit"
            )
        return UserMessage((yield from self._take(header.payload_bytes)))


def _simple(schema: Schema[Any]) -> Callable[[StreamReader], Steps]:
    """Return a parser for a message whose body is a single record."""

    def read(reader: StreamReader) -> Steps:
        message: StreamMessage = schema.decode_untrusted((yield from reader._take_object()))
        return message

    return read


_Bodies = dict[int, Callable[[StreamReader], Steps]]

_REQUESTS: Final[_Bodies] = {
    MessageType.PING: _simple(PING),
    MessageType.PUSH_PULL: StreamReader._read_push_pull,
    MessageType.USER: StreamReader._read_user_message,
}
_ANSWERS: Final[_Bodies] = {
    MessageType.ACK: _simple(ACK),
    MessageType.PUSH_PULL: StreamReader._read_push_pull,
    MessageType.ERROR: _simple(ERROR_REPLY),
}
