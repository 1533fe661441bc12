"""Wraps messages into UDP packets and unwraps them.

Outgoing messages are compressed (if that is shorter), checksummed, encrypted and labelled. Incoming
packets go through the reverse. Inside the checksum, compound and compress messages may nest in any
order. A small packet can expand enormously, so the decompressed size, the nesting depth and the
message count are limited per packet.

Source: memberlist v0.5.1, net.go, ingestPacket, handleCommand, rawSendMsgPacket.
"""

from collections.abc import Callable
from typing import Final

from swimnomad.base.values import Value
from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.protocol.wire import encryption
from swimnomad.protocol.wire.compound import split_compound_untrusted
from swimnomad.protocol.wire.compression import unwrap_untrusted, wrap_if_shorter
from swimnomad.protocol.wire.crc import add_crc, strip_crc_untrusted
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.labels import (
    check_label_untrusted,
    label_bytes,
    label_header,
    strip_label_untrusted,
)
from swimnomad.protocol.wire.messages import MessageType

_COMPOUND: Final = int(MessageType.COMPOUND)
_COMPRESS: Final = int(MessageType.COMPRESS)
_HAS_CRC: Final = int(MessageType.HAS_CRC)
_HAS_LABEL: Final = int(MessageType.HAS_LABEL)
_BARE: Final = frozenset(range(256)) - {_COMPOUND, _COMPRESS, _HAS_CRC, _HAS_LABEL}
"""The type bytes of messages that are not wrappers."""


class PacketSettings(Value, frozen=True):
    """Settings for wrapping and unwrapping UDP packets.

    `verify_incoming` and `verify_outgoing` matter only while the keyring holds a key.
    """

    compression: bool = True
    label: str = ""
    skip_inbound_label_check: bool = False
    accept_any_label: bool = False
    verify_incoming: bool = True
    verify_outgoing: bool = True
    encryption_version: int = 1
    """Encryption version for outgoing packets, 0 or 1. Both are always accepted."""
    decompressed_bytes_max: int = 40 * 1024 * 1024
    """Maximum total decompressed size of one packet, in bytes."""
    nesting_max: int = 8
    """Maximum nesting depth of compound and compress messages."""
    messages_max: int = 4096
    """Maximum number of messages extracted from one packet."""


class Packet(Value, frozen=True, gc=False):
    """The contents of an unwrapped UDP packet.

    Attributes:
        messages: The non-empty messages in order, with compounds and compression removed.
        problems: An error message for each part that could not be read.
    """

    messages: tuple[bytes, ...]
    problems: tuple[str, ...] = ()


class PacketCodec:
    """Packs and unpacks UDP packets. The keyring may change between calls.

    Args:
        settings: See `PacketSettings`.
        keyring: The encryption keys. An empty keyring disables encryption.
        nonces: Returns a unique 12-byte nonce on each call.

    Raises:
        UsageError: If the label is too long or the encryption version unknown.
    """

    __slots__ = (
        "_compression",
        "_has_usual_limits",
        "_keyring",
        "_label",
        "_label_header",
        "_nonces",
        "_settings",
        "must_check_label",
    )

    def __init__(
        self, settings: PacketSettings, keyring: Keyring, nonces: Callable[[], bytes]
    ) -> None:
        if settings.encryption_version not in encryption.OVERHEAD_BYTES:
            raise UsageError(
                f"encryption version must be 0 or 1, got {settings.encryption_version}"
            )
        self._settings = settings
        self._keyring = keyring
        self._nonces = nonces
        self._compression = settings.compression
        self._label = label_bytes(settings.label)
        self._label_header = label_header(self._label)
        self._has_usual_limits = _limits_of(settings) == _limits_of(PacketSettings())
        self.must_check_label = bool(self._label) or settings.skip_inbound_label_check

    @property
    def overhead(self) -> int:
        """The number of bytes to reserve in each packet for the label and encryption."""
        overhead = len(self._label_header)
        if self._settings.verify_outgoing and self._keyring.primary is not None:
            overhead += encryption.OVERHEAD_BYTES[self._settings.encryption_version]
        return overhead

    def pack(self, message: bytes, crc: bool = False, parts: list[bytes] | None = None) -> bytes:
        """Wrap a non-empty message into a packet.

        If `parts` lists the messages in it, a receiver in the same process can skip unpacking.
        """
        assert message
        global _last_packed
        last = _last_packed
        if last[0] == message and last[1] == crc and last[2] == self._compression:
            data = last[3]
        else:
            data = wrap_if_shorter(message) if self._compression else message
            if crc:
                data = add_crc(data)
            if len(data) + len(message) <= _REMEMBERED_BYTES_MAX:
                _last_packed = message, crc, self._compression, data
                if parts is not None:
                    _remember(data, Packet(tuple(parts)))
        primary = self._keyring.primary
        if primary is not None and self._settings.verify_outgoing:
            version = self._settings.encryption_version
            data = encryption.seal(primary, self._nonces(), data, self._label, version)
        return self._label_header + data

    def unpack_untrusted(self, data: bytes) -> Packet:
        """Unwrap a packet and return its messages.

        Raises:
            MalformedMessage: If the packet is empty, has the wrong label, cannot be decrypted or
                fails its checksum.
        """
        if not data:
            raise MalformedMessage("empty datagram")
        if data[0] in _BARE and not self.must_check_label and self._keyring.primary is None:
            return Packet((data,))
        label = self._label
        if self.must_check_label or data[0] == _HAS_LABEL:
            found, data = strip_label_untrusted(data)
            if self._settings.accept_any_label:
                label = found  # The sender has authenticated its own.
            else:
                check_label_untrusted(found, label, self._settings.skip_inbound_label_check)
        if self._keyring.primary is not None:
            data = self._decrypt_untrusted(data, label)
            if data and data[0] in _BARE:
                return Packet((data,))
        if not self._has_usual_limits:
            return _open(data, self._settings)
        packet = _packets.get(data)
        if packet is None:
            packet = _open(data, self._settings)
            if len(data) + sum(map(len, packet.messages)) <= _REMEMBERED_BYTES_MAX:
                _remember(data, packet)
        return packet

    def _decrypt_untrusted(self, data: bytes, label: bytes) -> bytes:
        try:
            return encryption.open_untrusted(self._keyring.keys, data, label)
        except MalformedMessage:
            if self._settings.verify_incoming:
                raise
            return data


# Gossip sends the same packet to several nodes, which may all be in this process.
_packets: Final[dict[bytes, Packet]] = {}
"""Cache of recently unpacked packets, valid for the default limits."""
_REMEMBERED_MAX: Final = 1024
_REMEMBERED_BYTES_MAX: Final = 16_384
_last_packed: tuple[bytes, bool, bool, bytes] = b"", False, False, b""
"""The latest message, its checksum and compression flags, and its unencrypted packet."""


def _remember(data: bytes, packet: Packet) -> None:
    if len(_packets) >= _REMEMBERED_MAX:
        _packets.clear()
    _packets[data] = packet


def _limits_of(settings: PacketSettings) -> tuple[int, int, int]:
    return settings.decompressed_bytes_max, settings.nesting_max, settings.messages_max


def _open(data: bytes, settings: PacketSettings) -> Packet:
    """Unpack the decrypted contents of a packet.

    Raises:
        MalformedMessage: If the checksum is wrong, or there is no message.
    """
    data = strip_crc_untrusted(data)
    if not data:
        raise MalformedMessage("missing message type byte")
    if data[0] != _COMPOUND and data[0] != _COMPRESS:
        return Packet((data,))
    unpacking = _Unpacking(settings)
    unpacking.take(data, 0)
    return Packet(tuple(unpacking.messages), tuple(unpacking.problems))


class _Unpacking:
    """The state of unpacking one packet: the messages so far and the remaining size budget."""

    def __init__(self, settings: PacketSettings) -> None:
        self._settings = settings
        self._expansion_left = settings.decompressed_bytes_max
        self.messages: list[bytes] = []
        self.problems: list[str] = []

    def take(self, data: bytes, depth: int) -> None:
        """Extract the messages from one part. Errors are recorded so that other parts survive."""
        if not data:
            self.problems.append("empty message")
        elif data[0] != _COMPOUND and data[0] != _COMPRESS:
            self.messages.append(data)
        elif depth >= self._settings.nesting_max:
            self.problems.append(f"nested more than {self._settings.nesting_max} deep")
        else:
            try:
                for part in self._open_untrusted(data):
                    if self._is_full():
                        return
                    if part and part[0] != _COMPOUND and part[0] != _COMPRESS:
                        self.messages.append(part)
                    else:
                        self.take(part, depth + 1)
            except MalformedMessage as error:
                self.problems.append(str(error))

    def _open_untrusted(self, data: bytes) -> list[bytes]:
        if data[0] == _COMPRESS:
            part = unwrap_untrusted(data[1:], self._expansion_left)
            self._expansion_left -= len(part)
            return [part]
        parts, lost = split_compound_untrusted(data)
        if lost:
            self.problems.append(f"compound was truncated, {lost} messages lost")
        return parts

    def _is_full(self) -> bool:
        limit = self._settings.messages_max
        found = len(self.messages) + len(self.problems)
        if found == limit:
            self.problems.append(f"more than {limit} messages in a datagram")
        return found >= limit
