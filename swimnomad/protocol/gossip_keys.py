"""Encoding of gossip keys: standard base64 of 16, 24 or 32 bytes.

Source: nomad v1.0.4, command/agent/config.go, EncryptBytes.
"""

import base64
import hashlib
import re

from swimnomad.errors import KeyringError
from swimnomad.protocol.wire.keyring import check_key

KEY_LENGTHS = (16, 24, 32)

_ALPHABET = re.compile(r"[A-Za-z0-9+/\r\n]*")


def decode_key(text: str) -> bytes:
    """Decode a base64 gossip key.

    Raises:
        KeyringError: The text is not base64 or the key has the wrong length (Nomad's message).
    """
    try:
        key = decode_base64(text)
    except KeyringError as error:
        raise KeyringError(f"Invalid encryption key: {error}") from None
    if len(key) not in KEY_LENGTHS:
        raise KeyringError(
            "failed to configure keyring: Invalid key: key size must be 16, 24 or 32 bytes"
        )
    return key


def decode_base64(text: str) -> bytes:
    """Decode base64 text of any length.

    Raises:
        KeyringError: The text is not base64 (Go's message).
    """
    good = _ALPHABET.match(text)
    assert good is not None
    rest = text[good.end() :].strip("\r\n")
    digits = len(good[0].replace("\r", "").replace("\n", ""))
    padding = -digits % 4
    if rest != "=" * padding or padding == 3:
        # Go reports the first invalid character, or the start of the incomplete group.
        at = good.end() if rest else digits - digits % 4
        raise KeyringError(f"illegal base64 data at input byte {at}")
    return base64.b64decode(text)


def fingerprint(key: bytes) -> str:
    """Return 16 hex digits that identify a key without revealing it."""
    return hashlib.blake2b(key, digest_size=8, person=b"gossip key").hexdigest()


def encode_key(key: bytes) -> str:
    """Encode a gossip key as base64."""
    return base64.b64encode(key).decode()


def checked_key(key: object) -> bytes:
    """Decode a gossip key given as base64 text or raw bytes, or raise `KeyringError`."""
    # Base64 from a file or `b64encode` is bytes too, and 24 or 32 would pass for a raw key.
    if isinstance(key, bytes) and re.fullmatch(
        rb"[A-Za-z0-9+/]{22}(==|[A-Za-z0-9+/]{10}|[A-Za-z0-9+/]{21}=)\s*", key
    ):
        key = key.decode()
    if isinstance(key, str):
        return decode_key(key.strip())
    if not isinstance(key, bytes):
        raise KeyringError(f"expected a key as base64 text or bytes, got {type(key).__name__}")
    check_key(key)
    return key
