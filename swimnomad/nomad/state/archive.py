"""Backups as files, in the form of `nomad operator snapshot`: a gzip-compressed tar archive.

    meta.json    index, term and servers, as HashiCorp's raft describes a snapshot
    state.bin    the replicated state, as `state.snapshot` writes it, with a version of its own
    SHA256SUMS   SHA-256 of the two

An archive is read whole or not at all: it is checked to its last byte before anybody sees the state
in it. What makes one larger than allowed is refused as soon as it is seen.

Source: nomad v1.0.4, helper/snapshot/archive.go, snapshot.go.
"""

from __future__ import annotations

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

from swimnomad.base.names import Value
from swimnomad.errors import SwimnomadError
from swimnomad.nomad.interfaces.raft_api import RaftPeer, SavedSnapshot
from swimnomad.nomad.state.snapshot import MAGIC, SNAPSHOT_BYTES_MAX

ARCHIVE_BYTES_MAX: Final = 128 * 1024 * 1024
"""Of a whole archive as it is sent or kept."""
META_BYTES_MAX: Final = 1024 * 1024
"""Of each of the two files that describe the state."""

META, STATE, SUMS = "meta.json", "state.bin", "SHA256SUMS"
_MOST: Final = {META: META_BYTES_MAX, STATE: SNAPSHOT_BYTES_MAX, SUMS: META_BYTES_MAX}
_SLACK: Final = 1024 * 1024
"""Bytes of an unpacked archive that are in no file of it; a few blocks, really."""
_SUM_LINE: Final = re.compile(r"([0-9a-fA-F]{64})\s+\*?(\S+)")
_GZIP_LEVEL: Final = 6
_READ_BYTES: Final = 1024 * 1024
_VERSION: Final = 1


class BadArchive(SwimnomadError):
    """These bytes are no backup that can be restored; the text says why."""


class _Server(Value, frozen=True, rename="pascal"):
    suffrage: int
    id: str = msgspec.field(name="ID")
    address: str


class _Servers(Value, frozen=True, rename="pascal"):
    servers: tuple[_Server, ...] | None = None


class Description(Value, frozen=True, rename="pascal", kw_only=True):
    """What `meta.json` says; `size` is that of the state in bytes."""

    version: int = _VERSION
    id: str = msgspec.field(default="", name="ID")
    index: int = 0
    term: int = 0
    peers: str | None = None
    configuration: _Servers = _Servers()
    configuration_index: int = 0
    size: int = 0


class Backup(Value, frozen=True):
    """A state and its description."""

    description: Description
    state: bytes


def digest_of(archive: bytes) -> str:
    """The checksum of an archive as the header `Digest` has it."""
    return "sha-256=" + base64.b64encode(hashlib.sha256(archive).digest()).decode()


def pack(saved: SavedSnapshot, unix_time: float) -> bytes:
    """The archive of a saved state.

    Raises:
        BadArchive: It would be too large to be restored.
    """
    description = Description(
        id=f"{saved.term}-{saved.index}-{int(unix_time * 1000)}",
        index=saved.index,
        term=saved.term,
        configuration=_Servers(tuple(map(_server_of, saved.configuration))),
        size=len(saved.data),
    )
    files = {META: msgspec.json.encode(description) + b"\n", STATE: saved.data}
    sums = "".join(f"{hashlib.sha256(data).hexdigest()}  {name}\n" for name, data in files.items())
    packed = io.BytesIO()
    with gzip.GzipFile("", "wb", _GZIP_LEVEL, packed, mtime=unix_time) as compressed:
        for name, data in {**files, SUMS: sums.encode()}.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode, entry.mtime = len(data), 0o600, int(unix_time)
            compressed.write(entry.tobuf(tarfile.USTAR_FORMAT))
            compressed.write(data)
            compressed.write(bytes(-len(data) % tarfile.BLOCKSIZE))
        # `tarfile` would fill up the last 10 KiB, which Nomad takes for damage.
        compressed.write(bytes(2 * tarfile.BLOCKSIZE))
    if packed.tell() > ARCHIVE_BYTES_MAX:
        raise _too_large()
    return packed.getvalue()


def _server_of(peer: RaftPeer) -> _Server:
    return _Server(suffrage=0 if peer.is_voter else 1, id=peer.id, address=str(peer.address))


def _too_large() -> BadArchive:
    return BadArchive(f"a snapshot must not exceed {ARCHIVE_BYTES_MAX} bytes")


def unpack(archive: bytes) -> Backup:
    """What is in an archive, checked.

    Raises:
        BadArchive: It is none, damaged, too large, or not from this program.
    """
    if len(archive) > ARCHIVE_BYTES_MAX:
        raise _too_large()
    if not archive:
        raise BadArchive("the snapshot is empty")
    if not archive.startswith(b"\x1f\x8b"):
        raise BadArchive("this is no snapshot: it is not compressed with gzip")
    try:
        files = _files_in(archive)
    except EOFError:
        _refuse("it is cut off")
    except (OSError, zlib.error, tarfile.TarError, ValueError, OverflowError) as error:
        _refuse(str(error) or type(error).__name__)
    _check_sums(files)
    try:
        description = msgspec.json.decode(files[META], type=Description)
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        _refuse(f"{META} cannot be read: {error}")
    state = files[STATE]
    if description.size != len(state):
        _refuse(f"{STATE} has {len(state)} bytes where {description.size} are described")
    if not state.startswith(MAGIC):
        raise BadArchive(
            "this snapshot was not made by swimnomad: the state of HashiCorp's Nomad servers"
            " cannot be restored here"
        )
    return Backup(description, state)


def _refuse(why: str) -> NoReturn:
    raise BadArchive(f"the snapshot is damaged: {why}")


def _files_in(archive: bytes) -> Mapping[str, bytes]:
    """The files of an archive that ends where it should."""
    files: dict[str, bytes] = {}
    with gzip.GzipFile(fileobj=io.BytesIO(archive)) as unpacked:
        reader = _Bounded(unpacked)
        with tarfile.open(fileobj=reader, mode="r|") as entries:  # type: ignore[call-overload]
            for entry in entries:
                if entry.name not in _MOST or not entry.isfile() or entry.name in files:
                    _refuse(f"it holds {entry.name!r}, which belongs to no snapshot")
                if entry.size > _MOST[entry.name]:
                    _refuse(f"{entry.name} has {entry.size} bytes")
                reader.left += entry.size
                file = entries.extractfile(entry)
                assert file is not None  # of a regular file
                # One large read would copy the state several times while it holds the GIL.
                data = b"".join(iter(partial(file.read, _READ_BYTES), b""))
                if len(data) != entry.size:
                    raise EOFError
                files[entry.name] = data
        while reader.read(65_536):  # the checksum of gzip stands at the end
            pass
    return files


class _Bounded:
    """An unpacked file that may be as long as it has said: a small archive can unpack to anything.

    Attributes:
        left: Bytes that may still come.
    """

    def __init__(self, file: gzip.GzipFile) -> None:
        self._file = file
        self.left = _SLACK

    def read(self, size: int) -> bytes:
        """The next bytes."""
        data = self._file.read(min(size, self.left + 1))
        self.left -= len(data)
        if self.left < 0:
            _refuse("there is more in it than its files")
        return data


def _check_sums(files: Mapping[str, bytes]) -> None:
    """Compare what is there with what should be."""
    for name in _MOST:
        if name not in files:
            _refuse(f"{name} is missing")
    sums: dict[str, str] = {}
    for line in files[SUMS].decode("utf-8", "replace").splitlines():
        found = _SUM_LINE.fullmatch(line.strip())
        if found is None:
            _refuse(f"{SUMS} has a line that is no checksum")
        sums[found[2]] = found[1].lower()
    for name in (META, STATE):
        if sums.get(name) != hashlib.sha256(files[name]).hexdigest():
            _refuse(f"the checksum of {name} does not match")
