"""Snapshot archives in the format of `nomad operator snapshot`: a gzipped tar file.

- `meta.json`: the index, term and servers, in the format of hashicorp/raft.
- `state.bin`: the replicated state as written by `state.snapshot`, which has its own version. In
  format 2, it is the only record in Nomad's framing, so that `nomad operator snapshot inspect` can
  read the file. Format 1 had the bare state.
- `SHA256SUMS`: the SHA-256 checksums of those two files.

An archive is verified completely before its state is returned. An oversized archive is rejected as
soon as it exceeds a limit.

Source: nomad v1.0.4, helper/snapshot/archive.go, snapshot.go.
"""

import base64
import gzip
import hashlib
import io
import re
import tarfile
import zlib
from collections.abc import Mapping
from functools import partial
from typing import Final, NoReturn

import msgspec

from swimnomad.base.values import Value
from swimnomad.errors import SwimnomadError
from swimnomad.nomad.interfaces.raft_api import RaftPeer, SavedSnapshot
from swimnomad.nomad.state.chunks import CHUNK_BYTES, ChunkWriter, split
from swimnomad.nomad.state.snapshot import MAGIC, SNAPSHOT_BYTES_MAX

ARCHIVE_BYTES_MAX: Final = 128 * 1024 * 1024
"""Maximum size of a compressed archive."""
META_BYTES_MAX: Final = 1024 * 1024
"""Maximum size of `meta.json` and of `SHA256SUMS`."""

META, STATE, SUMS = "meta.json", "state.bin", "SHA256SUMS"
_FRAME: Final = b"\x80\x7f\xc6"
"""An empty header, a record type that Nomad does not use, and MessagePack's marker of bytes."""
_FRAME_BYTES: Final = len(_FRAME) + 4
"""The size of that, and of the state's length."""
_MOST: Final = {
    META: META_BYTES_MAX,
    STATE: _FRAME_BYTES + SNAPSHOT_BYTES_MAX,
    SUMS: META_BYTES_MAX,
}
_SLACK: Final = 1024 * 1024
"""Allowance in bytes for tar headers and padding. Real archives need only a few blocks."""
_SUM_LINE: Final = re.compile(r"([0-9a-fA-F]{64})\s+\*?(\S+)")
_GZIP_LEVEL: Final = 6
_VERSION: Final = 1


class BadArchive(SwimnomadError):
    """The data is not a restorable snapshot archive."""


class _Server(Value, frozen=True, rename="pascal"):
    suffrage: int
    id: str = msgspec.field(name="ID")
    address: str


class _Servers(Value, frozen=True, rename="pascal"):
    servers: tuple[_Server, ...] | None = None


class Description(Value, frozen=True, rename="pascal", kw_only=True):
    """The contents of `meta.json`. `size` is that of `state.bin` in bytes."""

    version: int = _VERSION
    id: str = msgspec.field(default="", name="ID")
    index: int = 0
    term: int = 0
    peers: str | None = None
    configuration: _Servers = _Servers()
    configuration_index: int = 0
    size: int = 0


class Backup(Value, frozen=True):
    """The metadata and state from a snapshot archive."""

    description: Description
    state: bytes


def digest_of(archive: bytes) -> str:
    """Return an archive's checksum in the format of the `Digest` header."""
    return "sha-256=" + base64.b64encode(hashlib.sha256(archive).digest()).decode()


def pack(saved: SavedSnapshot, unix_time: float) -> bytes:
    """Pack a snapshot into an archive.

    Raises:
        BadArchive: The archive would be too large to restore.
    """
    state = b"".join((_FRAME, len(saved.data).to_bytes(4), saved.data))
    description = Description(
        id=f"{saved.term}-{saved.index}-{int(unix_time * 1000)}",
        index=saved.index,
        term=saved.term,
        configuration=_Servers(tuple(map(_server_of, saved.configuration))),
        size=len(state),
    )
    files = {META: msgspec.json.encode(description) + b"\n", STATE: state}
    sums = "".join(f"{hashlib.sha256(data).hexdigest()}  {name}\n" for name, data in files.items())
    packed = ChunkWriter()
    with gzip.GzipFile("", "wb", _GZIP_LEVEL, packed, mtime=unix_time) as compressed:
        for name, data in {**files, SUMS: sums.encode()}.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode, entry.mtime = len(data), 0o600, int(unix_time)
            compressed.write(entry.tobuf(tarfile.USTAR_FORMAT))
            compressed.writelines(split(data))
            compressed.write(bytes(-len(data) % tarfile.BLOCKSIZE))
        # `tarfile` would pad the archive to a multiple of 10 KiB, which Nomad rejects as corrupt.
        compressed.write(bytes(2 * tarfile.BLOCKSIZE))
    chunks = packed.chunks()
    if sum(map(len, chunks)) > ARCHIVE_BYTES_MAX:
        raise _too_large()
    return b"".join(chunks)


def _server_of(peer: RaftPeer) -> _Server:
    return _Server(suffrage=0 if peer.is_voter else 1, id=peer.id, address=str(peer.address))


def _too_large() -> BadArchive:
    return BadArchive(f"a snapshot must not exceed {ARCHIVE_BYTES_MAX} bytes")


def unpack(archive: bytes) -> Backup:
    """Unpack and verify a snapshot archive.

    Raises:
        BadArchive: The archive is invalid, corrupt, too large, or not from swimnomad.
    """
    if len(archive) > ARCHIVE_BYTES_MAX:
        raise _too_large()
    if not archive:
        raise BadArchive("the snapshot is empty")
    if not archive.startswith(b"\x1f\x8b"):
        raise BadArchive("not a snapshot: expected a gzip-compressed archive")
    try:
        files = _files_in(archive)
    except EOFError:
        _refuse("the archive is truncated")
    except (OSError, zlib.error, tarfile.TarError, ValueError, OverflowError) as error:
        _refuse(str(error) or type(error).__name__)
    _check_sums(files)
    try:
        description = msgspec.json.decode(files[META], type=Description)
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        _refuse(f"{META} cannot be read: {error}")
    state = files[STATE]
    if description.size != len(state):
        _refuse(f"expected {description.size} bytes in {STATE}, got {len(state)}")
    if state.startswith(_FRAME):
        state = state[_FRAME_BYTES:]
    if not state.startswith(MAGIC):
        raise BadArchive(
            "this snapshot was not created by swimnomad: snapshots from real Nomad servers"
            " cannot be restored"
        )
    return Backup(description, state)


def _refuse(why: str) -> NoReturn:
    raise BadArchive(f"the snapshot is damaged: {why}")


def _files_in(archive: bytes) -> Mapping[str, bytes]:
    """Extract an archive's files, reading to the end to detect truncation."""
    files: dict[str, bytes] = {}
    with gzip.GzipFile(fileobj=io.BytesIO(archive)) as unpacked:
        reader = _Bounded(unpacked)
        with tarfile.open(fileobj=reader, mode="r|") as entries:  # type: ignore[call-overload]
            for entry in entries:
                if entry.name not in _MOST or not entry.isfile() or entry.name in files:
                    _refuse(f"unexpected file {entry.name!r} in the archive")
                if entry.size > _MOST[entry.name]:
                    _refuse(f"{entry.name} is too large ({entry.size} bytes)")
                reader.left += entry.size
                file = entries.extractfile(entry)
                assert file is not None  # of a regular file
                # One large read would copy the state several times while it holds the GIL.
                data = b"".join(iter(partial(file.read, CHUNK_BYTES), b""))
                if len(data) != entry.size:
                    raise EOFError
                files[entry.name] = data
        while reader.read(65_536):  # The gzip checksum is at the end.
            pass
    return files


class _Bounded:
    """A reader that limits the decompressed size, to guard against zip bombs.

    Attributes:
        left: The number of bytes that may still be read.
    """

    def __init__(self, file: gzip.GzipFile) -> None:
        self._file = file
        self.left = _SLACK

    def read(self, size: int) -> bytes:
        """Read up to `size` bytes; raise `BadArchive` if that exceeds the limit."""
        data = self._file.read(min(size, self.left + 1))
        self.left -= len(data)
        if self.left < 0:
            _refuse("the archive contains too much data outside its files")
        return data


def _check_sums(files: Mapping[str, bytes]) -> None:
    """Check that all files are present and match their checksums."""
    for name in _MOST:
        if name not in files:
            _refuse(f"{name} is missing")
    sums: dict[str, str] = {}
    for line in files[SUMS].decode("utf-8", "replace").splitlines():
        found = _SUM_LINE.fullmatch(line.strip())
        if found is None:
            _refuse(f"{SUMS} contains a malformed line")
        sums[found[2]] = found[1].lower()
    for name in (META, STATE):
        if sums.get(name) != hashlib.sha256(files[name]).hexdigest():
            _refuse(f"the checksum of {name} does not match")
