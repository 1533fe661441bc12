"""AES-GCM envelopes: version, nonce, ciphertext, tag.

GCM also authenticates, so only key holders can gossip. A nonce must never be reused with the same
key: that would reveal the XOR of the two plaintexts and allow forgery. Version 1 is the normal
format. Version 0, which pads to 16 bytes, is for peers that speak protocol 1.

Source: memberlist v0.5.1, security.go, encryptPayload, decryptPayload.
"""

from collections.abc import Iterable
from functools import lru_cache

lazy from cryptography.exceptions import InvalidTag
lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from swimnomad.errors import MalformedMessage

NONCE_BYTES = 12
TAG_BYTES = 16
OVERHEAD_BYTES = {0: 45, 1: 29}
"""Maximum bytes that an envelope adds, by version. Shorter envelopes are rejected."""

_BLOCK_BYTES = 16


@lru_cache(maxsize=32)
def _cipher(key: bytes) -> AESGCM:
    return AESGCM(key)


def padding_bytes(length: int) -> int:
    """Return the number of padding bytes (1 to 16) that version 0 adds to `length` bytes."""
    return _BLOCK_BYTES - length % _BLOCK_BYTES


def seal(key: bytes, nonce: bytes, plaintext: bytes, aad: bytes = b"", version: int = 1) -> bytes:
    """Encrypt `plaintext` into an envelope. `aad` is authenticated but not included.

    `nonce` must be 12 bytes that have never been used with this key.
    """
    assert len(nonce) == NONCE_BYTES
    assert version in OVERHEAD_BYTES
    if version == 0:
        padding = padding_bytes(len(plaintext))
        plaintext += bytes((padding,)) * padding
    return bytes((version,)) + nonce + _cipher(key).encrypt(nonce, plaintext, aad)


def open_untrusted(keys: Iterable[bytes], envelope: bytes, aad: bytes = b"") -> bytes:
    """Decrypt an envelope, trying each key in turn.

    Raises:
        MalformedMessage: If the envelope is too short, has an unknown version or matches no key.
            The messages are memberlist's, because they are sent to peers as TCP error replies.
    """
    if not envelope:
        raise MalformedMessage("Cannot decrypt empty payload", "wrong-key")
    version = envelope[0]
    if version not in OVERHEAD_BYTES:
        raise MalformedMessage(f"Unsupported encryption version {version}", "wrong-key")
    if len(envelope) < OVERHEAD_BYTES[version]:
        raise MalformedMessage(f"Payload is too small to decrypt: {len(envelope)}", "wrong-key")
    nonce, sealed = envelope[1 : 1 + NONCE_BYTES], envelope[1 + NONCE_BYTES :]
    for key in keys:
        try:
            plaintext = _cipher(key).decrypt(nonce, sealed, aad)
        except InvalidTag:
            continue
        return plaintext if version else _unpad_untrusted(plaintext)
    raise MalformedMessage("No installed keys could decrypt the message", "wrong-key")


def _unpad_untrusted(plaintext: bytes) -> bytes:
    # There is at least one block, because shorter version 0 envelopes were rejected above.
    padding = plaintext[-1]
    if not 0 < padding <= _BLOCK_BYTES or plaintext[-padding:] != bytes((padding,)) * padding:
        raise MalformedMessage("wrong padding")
    return plaintext[:-padding]
