"""Decodes captured gossip with the user's keys, and says why it cannot."""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire import encryption
from swimnomad.protocol.wire.codec import decode_untrusted
from swimnomad.protocol.wire.compression import UNKNOWN_ALGORITHM
from swimnomad.protocol.wire.frames import StreamReader, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.labels import strip_label_untrusted
from swimnomad.protocol.wire.messages import PacketMessage, StreamMessage
from swimnomad.protocol.wire.packets import PacketCodec, PacketSettings


class Reason(NamedTuple):
    """Why a packet was not decoded, and what the user can do about it."""

    text: str
    remedy: str = ""


NO_KEY: Final = Reason("encrypted, and no key was given", "pass it with --key-file")
WRONG_KEY: Final = Reason("encrypted with another key", "put all keys of the pool into --key-file")
SNAP_LENGTH: Final = Reason("cut by the snap length", "capture with tcpdump -s 0")
UNFINISHED: Final = Reason("a part of the TCP message is not in the capture")
NO_START: Final = Reason("the start of the connection is not in the capture")
TLS: Final = Reason("the connection uses TLS")
COMPRESSION: Final = Reason("only LZW compression is supported, not Snappy")
MALFORMED: Final = Reason("not a valid message")

_STREAMS: Final = StreamSettings(accept_any_label=True, verify_incoming=False)
_NUMBER_KEY: Final = re.compile(rb"\xa5SeqNo|\xabIncarnation")
"""The MessagePack keys of which every message of memberlist's own has one."""


class Decoded(NamedTuple):
    """The contents of a packet, or of one direction of a connection.

    Attributes:
        is_gossip: Whether the contents prove that they are gossip. Other programs' packets can be
            valid messages by chance, since a user message may have any bytes.
        reason: Why all or some of the bytes were not decoded.
        detail: The decoder's error message.
    """

    messages: Sequence[PacketMessage | StreamMessage] = ()
    is_gossip: bool = False
    reason: Reason | None = None
    detail: str = ""


class Decoder:
    """Decodes the traffic of any pool, whatever its label, with or without encryption."""

    def __init__(self, keys: Sequence[bytes]) -> None:
        self._keyring = Keyring(keys, keys[0] if keys else None)
        self._key_problem = WRONG_KEY if keys else NO_KEY
        packets = PacketSettings(accept_any_label=True, verify_incoming=False)
        # Nothing is encrypted here, so no nonce is needed.
        self._packets = PacketCodec(packets, self._keyring, bytes)

    def stream_reader(self, label: bytes, *, is_answer: bool) -> StreamReader:
        """Return a reader for one direction of a connection. `label` is that of the request."""
        return StreamReader(_STREAMS, self._keyring, label, dialer=is_answer)

    def decode_packet(self, data: bytes) -> Decoded:
        """Decode a UDP packet, or a packet of dskit's transport."""
        try:
            packet, (_, body) = self._packets.unpack_untrusted(data), strip_label_untrusted(data)
        except MalformedMessage as error:
            return self.failure(str(error))
        messages, problems, is_gossip = [], list(packet.problems), False
        for message in packet.messages:
            try:
                messages.append(decode_untrusted(message))
            except MalformedMessage as error:
                problems.append(str(error))
            else:
                is_gossip = is_gossip or _is_own(messages[-1], message)
        # The version of an envelope is also the type of a ping or an indirect ping.
        if not is_gossip and packet.messages == (body,) and _may_be_envelope(body):
            return Decoded(reason=self._key_problem)
        if problems:
            return self.failure(problems[0])._replace(messages=messages, is_gossip=is_gossip)
        return Decoded(messages, is_gossip)

    def failure(self, error: str, *, is_for_key: bool = False) -> Decoded:
        """Return the result for one of the codecs' error messages."""
        if is_for_key:
            return Decoded(reason=self._key_problem)
        if error.startswith(UNKNOWN_ALGORITHM):
            return Decoded(reason=COMPRESSION)
        return Decoded(reason=MALFORMED, detail=error)


def _is_own(message: PacketMessage, data: bytes) -> bool:
    """Return whether a message is memberlist's own, and not other bytes that happen to decode.

    The key alone proves nothing: a tunnel or a traffic sample has gossip somewhere in its payload.
    """
    number = getattr(message, "sequence", 0) or getattr(message, "incarnation", 0)
    return bool(number and _NUMBER_KEY.search(data))


def _may_be_envelope(data: bytes) -> bool:
    overhead = encryption.OVERHEAD_BYTES.get(data[0])
    return overhead is not None and len(data) >= overhead
