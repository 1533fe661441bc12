"""Snapshot archives: contents and validation."""

import gzip
import hashlib
import io
import json
import random
import tarfile
from collections.abc import Mapping
from contextlib import suppress

import pytest

from swimnomad.base.names import Address
from swimnomad.nomad.interfaces.raft_api import RaftPeer, SavedSnapshot
from swimnomad.nomad.state import archive
from swimnomad.nomad.state.archive import BadArchive, digest_of, pack, unpack
from swimnomad.nomad.state.store import StateStore

PEERS = (
    RaftPeer("a", Address("192.0.2.1", 4647)),
    RaftPeer("b", Address("192.0.2.2", 4647), is_voter=False),
)
SAVED = SavedSnapshot(7, 3, PEERS, StateStore().snapshot())
PACKED = pack(SAVED, 1_700_000_000.25)


def files_of(packed: bytes) -> dict[str, bytes]:
    with tarfile.open(fileobj=io.BytesIO(packed), mode="r:gz") as entries:
        return {entry.name: entries.extractfile(entry).read() for entry in entries}


def made_of(files: Mapping[str, bytes], kind: bytes = tarfile.REGTYPE) -> bytes:
    """Return an archive of these files, with correct checksums by default."""
    files = dict(files)
    if "SHA256SUMS" not in files:
        files["SHA256SUMS"] = "".join(
            f"{hashlib.sha256(data).hexdigest()}  {name}\n" for name, data in files.items()
        ).encode()
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as entries:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.type = len(data), kind
            entries.addfile(entry, io.BytesIO(data))
    return packed.getvalue()


def refusal(packed: bytes) -> str:
    with pytest.raises(BadArchive) as caught:
        unpack(packed)
    return str(caught.value)


def test_archive_metadata_matches_raft_format() -> None:
    files = files_of(PACKED)
    assert list(files) == ["meta.json", "state.bin", "SHA256SUMS"]
    assert json.loads(files["meta.json"]) == {
        "Version": 1,
        "ID": "3-7-1700000000250",
        "Index": 7,
        "Term": 3,
        "Peers": None,
        "Configuration": {
            "Servers": [
                {"Suffrage": 0, "ID": "a", "Address": "192.0.2.1:4647"},
                {"Suffrage": 1, "ID": "b", "Address": "192.0.2.2:4647"},
            ]
        },
        "ConfigurationIndex": 0,
        "Size": len(files["state.bin"]),
    }
    # Nomad rejects data after the two trailing empty blocks.
    blocks = sum(1 + -(-len(data) // 512) for data in files.values())
    assert len(gzip.decompress(PACKED)) == 512 * (blocks + 2)
    backup = unpack(PACKED)
    assert (backup.state, backup.description.index) == (SAVED.data, 7)
    assert unpack(made_of(files)).state == SAVED.data  # as other tools pack it
    assert digest_of(b"") == "sha-256=47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU="


def test_archive_of_format_1_has_the_bare_state() -> None:
    meta = json.loads(files_of(PACKED)["meta.json"]) | {"Size": len(SAVED.data)}
    packed = made_of({"meta.json": json.dumps(meta).encode(), "state.bin": SAVED.data})
    assert unpack(packed).state == SAVED.data


def test_truncated_or_corrupt_archive_is_rejected() -> None:
    for length in range(0, len(PACKED), 7):
        refusal(PACKED[:length])
    rng = random.Random("bytes")
    for place in range(10, len(PACKED)):  # skip the gzip header, which has the timestamp
        damaged = bytearray(PACKED)
        damaged[place] ^= 1 << rng.randrange(8)
        with suppress(BadArchive):
            assert unpack(bytes(damaged)).state == SAVED.data


def test_invalid_archive_is_rejected_with_reason() -> None:
    files = files_of(PACKED)
    sums = files.pop("SHA256SUMS")
    meta, state = files["meta.json"], files["state.bin"]
    described = json.loads(meta)
    of_nomad = {
        "meta.json": json.dumps(described | {"Size": 4}).encode(),
        "state.bin": b"\x06\x82ab",
    }
    for packed, words in (
        (b"", "the snapshot is empty"),
        (b"PK\x03\x04", "expected a gzip-compressed archive"),
        (PACKED[:-3], "truncated"),
        (gzip.compress(b"hello"), "damaged"),
        (made_of(of_nomad), "not created by swimnomad"),
        (made_of({"meta.json": meta}), "state.bin is missing"),
        (made_of({**files, "notes.txt": b""}), "unexpected file 'notes.txt'"),
        (made_of(files, tarfile.SYMTYPE), "unexpected file"),
        (made_of({**files, "SHA256SUMS": sums.replace(b"a", b"b")}), "does not match"),
        (made_of({**files, "SHA256SUMS": b"?\n"}), "malformed line"),
        (made_of({"meta.json": b"{", "state.bin": state}), "meta.json cannot be read"),
        (made_of({"meta.json": meta, "state.bin": state + b"x"}), "bytes in state.bin, got"),
    ):
        assert words in refusal(packed)


def test_oversized_archive_is_rejected_early(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "too much data outside its files" in refusal(gzip.compress(bytes(4 << 20)))
    assert "meta.json is too large" in refusal(made_of({"meta.json": bytes(2 << 20)}))
    monkeypatch.setattr(archive, "ARCHIVE_BYTES_MAX", len(PACKED) - 1)
    assert refusal(PACKED) == f"a snapshot must not exceed {len(PACKED) - 1} bytes"
    with pytest.raises(BadArchive, match="must not exceed"):
        pack(SAVED, 1_700_000_000.25)
