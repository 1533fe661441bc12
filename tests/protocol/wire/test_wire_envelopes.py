"""Keyring, encryption, labels, checksums and compounds: cases beyond the recorded vectors."""

import subprocess
import sys

import pytest

from swimnomad.errors import KeyringError, MalformedMessage, UsageError
from swimnomad.protocol.wire.compound import make_compound, split_compound_untrusted
from swimnomad.protocol.wire.crc import add_crc, strip_crc_untrusted
from swimnomad.protocol.wire.encryption import OVERHEAD_BYTES, open_untrusted, seal
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.labels import (
    check_label_untrusted,
    label_bytes,
    label_header,
    strip_label_untrusted,
)

KEY_1, KEY_2, KEY_3 = bytes(16), b"2" * 24, b"3" * 32
NONCE = bytes(range(12))
PLAIN = bytes.fromhex(
    "0085a44e6f6465a26e31a55365714e6f2aaa536f7572636541646472a47f000001aa536f757263654e6f6465"
    "a27079aa536f75726365506f7274cd1f0a"
)

# --- keyring --------------------------------------------------------------------------------------


def test_empty_keyring_disables_encryption() -> None:
    ring = Keyring()
    assert (ring.keys, ring.primary, ring.enabled) == ((), None, False)


def test_primary_key_is_first_and_keys_are_unique() -> None:
    """gossip-11."""
    ring = Keyring([KEY_1, KEY_2, KEY_1], primary=KEY_2)
    assert ring.keys == (KEY_2, KEY_1)
    assert ring.primary == KEY_2
    assert ring.enabled


def test_first_key_in_keyring_becomes_primary() -> None:
    """gossip-11."""
    ring = Keyring()
    ring.add(KEY_1)
    ring.add(KEY_2)
    ring.add(KEY_2)
    assert ring.keys == (KEY_1, KEY_2)


def test_using_a_key_moves_it_to_the_front() -> None:
    """gossip-11."""
    ring = Keyring([KEY_1, KEY_2, KEY_3], primary=KEY_1)
    ring.use(KEY_3)
    assert ring.keys == (KEY_3, KEY_1, KEY_2)
    with pytest.raises(KeyringError, match=r"^Requested key is not in the keyring$"):
        ring.use(b"4" * 16)
    assert ring.keys == (KEY_3, KEY_1, KEY_2)


def test_only_non_primary_keys_can_be_removed() -> None:
    """gossip-11."""
    ring = Keyring([KEY_2], primary=KEY_1)
    with pytest.raises(KeyringError, match=r"^Removing the primary key is not allowed$"):
        ring.remove(KEY_1)
    ring.remove(KEY_3)
    assert ring.keys == (KEY_1, KEY_2)
    ring.remove(KEY_2)
    assert list(ring.keys) == [KEY_1]


def test_invalid_keys_are_rejected() -> None:
    """gossip-11."""
    with pytest.raises(KeyringError, match="primary"):
        Keyring([KEY_1])
    for length in (0, 15, 17, 31, 33):
        with pytest.raises(KeyringError, match=r"^key size must be 16, 24 or 32 bytes$"):
            Keyring().add(bytes(length))


# --- envelopes ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("version", "aad", "envelope"),
    [
        (
            1,
            b"",
            "01000102030405060708090a0b93ee0380097f92f625e3c4d953d23e67999f7878f3b4f70f665cef66c5175831b0",
        ),
        (
            0,
            b"",
            "00000102030405060708090a0b93ee0380097f92f625e3c4d953d23e67992915e95ce2f2f9e92efe221b4bad63cadf1b08930bd5f65aacc700bd6983b9",
        ),
        (
            1,
            b"blah",
            "01000102030405060708090a0b93ee0380097f92f625e3c4d953d23e67997c043fcfb3ec1d4ae63aaf84f447b621",
        ),
    ],
)
def test_published_envelopes_match(version: int, aad: bytes, envelope: str) -> None:
    key, plain = bytes(range(16)), bytes.fromhex("0082a44e6f6465a26e31a55365714e6f2a")
    assert seal(key, NONCE, plain, aad, version).hex() == envelope
    assert open_untrusted([key], bytes.fromhex(envelope), aad) == plain


@pytest.mark.parametrize("version", [0, 1])
def test_any_key_in_keyring_decrypts_until_removed(version: int) -> None:
    """gossip-10."""
    ring = Keyring([KEY_2, KEY_3], primary=KEY_1)
    envelope = seal(KEY_3, NONCE, PLAIN, b"aad", version)
    assert open_untrusted(ring.keys, envelope, b"aad") == PLAIN
    ring.remove(KEY_3)
    with pytest.raises(MalformedMessage, match="No installed keys"):
        open_untrusted(ring.keys, envelope, b"aad")


def test_envelope_never_exceeds_declared_overhead() -> None:
    for version, overhead in OVERHEAD_BYTES.items():
        lengths = [len(seal(KEY_1, NONCE, bytes(n), b"", version)) - n for n in range(40)]
        assert max(lengths) == overhead


def sealed_padding(padding: bytes) -> bytes:
    """Return a version 0 envelope whose plaintext ends with the given padding."""
    block = bytes(16 - len(padding)) + padding
    return b"\0" + seal(KEY_1, NONCE, block)[1:]


@pytest.mark.parametrize("padding", [b"\0", b"\x11", b"\xff", b"\x01\x02", b"\x03\x02\x03"])
def test_wrong_padding_is_rejected(padding: bytes) -> None:
    with pytest.raises(MalformedMessage, match="padding"):
        open_untrusted([KEY_1], sealed_padding(padding))


def test_valid_padding_is_stripped() -> None:
    assert open_untrusted([KEY_1], sealed_padding(b"\x02\x02")) == bytes(14)
    assert open_untrusted([KEY_1], sealed_padding(b"\x10" * 16)) == b""


def test_crypto_library_is_imported_lazily() -> None:
    program = (
        "import sys\n"
        "from swimnomad.protocol.wire.packets import PacketCodec, PacketSettings\n"
        "from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings\n"
        "from swimnomad.protocol.wire.keyring import Keyring\n"
        "from swimnomad.protocol.wire.messages import Ack\n"
        "PacketCodec(PacketSettings(), Keyring(), bytes).unpack_untrusted(b'x')\n"
        "StreamCodec(StreamSettings(), Keyring(), bytes).pack(Ack(1), True)\n"
        "sys.exit('cryptography' in sys.modules)\n"
    )
    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == 0


# --- labels ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("size", [1, 31, 255])
def test_label_header_round_trip(size: int) -> None:
    """gossip-16."""
    label = label_bytes("l" * size)
    assert strip_label_untrusted(label_header(label) + b"rest") == (label, b"rest")


def test_empty_label_adds_no_header() -> None:
    assert label_header(b"") == b""
    for data in (b"", b"rest"):
        assert strip_label_untrusted(data) == (b"", data)


def test_label_of_256_bytes_is_rejected() -> None:
    """gossip-16."""
    with pytest.raises(UsageError, match="at most 255 bytes, got 256"):
        label_bytes("ż" * 128)


@pytest.mark.parametrize("data", [b"\xf4", b"\xf4\x00", b"\xf4\x00rest", b"\xf4\x03ab"])
def test_empty_or_truncated_label_headers_are_rejected(data: bytes) -> None:
    """gossip-16."""
    with pytest.raises(MalformedMessage, match="label header"):
        strip_label_untrusted(data)


def test_only_matching_label_is_accepted() -> None:
    """gossip-17."""
    check_label_untrusted(b"pool", b"pool", skip_check=False)
    check_label_untrusted(b"", b"", skip_check=False)
    check_label_untrusted(b"", b"pool", skip_check=True)
    for found, configured in ((b"", b"pool"), (b"pool", b""), (b"pool", b"Pool")):
        with pytest.raises(MalformedMessage, match="not ours"):
            check_label_untrusted(found, configured, skip_check=False)
    with pytest.raises(MalformedMessage, match="unexpected label"):
        check_label_untrusted(b"pool", b"pool", skip_check=True)


# --- checksums and compounds ----------------------------------------------------------------------


def test_checksum_takes_five_bytes() -> None:
    """gossip-14: matches the published example; a bad checksum is rejected (gossip-15)."""
    message = bytes.fromhex("0082a44e6f6465a26e31a55365714e6f2a")
    data = add_crc(message)
    assert data.hex() == "0cd9932662" + message.hex()
    assert strip_crc_untrusted(data) == message
    for position in range(1, len(data)):
        damaged = bytearray(data)
        damaged[position] ^= 1
        with pytest.raises(MalformedMessage, match="CRC"):
            strip_crc_untrusted(bytes(damaged))


@pytest.mark.parametrize("data", [b"", b"\x0c", b"\x0c\0\0\0", b"\x02rest"])
def test_incomplete_checksum_header_is_not_checked(data: bytes) -> None:
    assert strip_crc_untrusted(data) == data


def test_published_compound_matches() -> None:
    ping = bytes.fromhex("0082a44e6f6465a26e31a55365714e6f2a")
    compound = make_compound([ping, ping])
    assert compound.hex() == "070200110011" + 2 * ping.hex()
    assert split_compound_untrusted(compound) == ([ping, ping], 0)


@pytest.mark.parametrize("parts", [[], [b""], [b"a", b""], [b"a"] * 128, [bytes(65_536)]])
def test_compounds_beyond_format_limits_are_not_encoded(parts: list[bytes]) -> None:
    with pytest.raises(UsageError, match="compound"):
        make_compound(parts)


def test_largest_compound_round_trips() -> None:
    parts = [bytes((number,)) * 65_535 for number in range(127)]
    assert split_compound_untrusted(make_compound(parts)) == (parts, 0)
