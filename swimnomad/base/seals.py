"""Seals, which prove that a file is an output of ours and that nothing has changed it.

A seal is the kind of a file and the SHA-256 digest of the bytes that were written to it. It is
stored in an extended attribute, so that it changes no format and survives a fresh home directory.
Where the system or the file system has no such attributes, it is stored in the user's cache.

A seal that is lost or cannot be stored does no harm: the file then counts as the user's.
"""

import errno
import hashlib
import os
import sys
from contextlib import suppress
from pathlib import Path

from swimnomad.base.cache_directory import cache_directory
from swimnomad.base.output_kinds import OutputKind

_ATTRIBUTE = "user.swimnomad.seal"


class Seal:
    """The seal of a file that is being written."""

    def __init__(self, kind: OutputKind) -> None:
        self._kind, self._hash = kind, hashlib.sha256()
        self.add = self._hash.update

    def describes(self, path: Path) -> bool:
        """Return whether a file has exactly the bytes that have been added."""
        return _digest_of(path) == self._hash.hexdigest()

    def store(self, path: Path) -> None:
        """Attach the seal to a file."""
        seal = _prefix(self._kind) + self._hash.hexdigest().encode()
        try:
            _set_attribute(path, seal)
        except OSError:
            with suppress(OSError):
                (cached := _in_cache(path)).parent.mkdir(parents=True, exist_ok=True)
                cached.write_bytes(seal)


def was_written_as(path: Path, kind: OutputKind) -> bool:
    """Return whether a file has been an output of this kind, even if it has changed since."""
    return _stored(path).startswith(_prefix(kind))


def is_output(path: Path, kind: OutputKind) -> bool:
    """Return whether a file is proved to be an unchanged output of this kind."""
    return was_written_as(path, kind) and _stored(path).endswith(_digest_of(path).encode())


def _prefix(kind: OutputKind) -> bytes:
    return f"{kind.name}: ".encode()


def _digest_of(path: Path) -> str:
    """Return the digest of a file, or a text that equals no digest if it cannot be read."""
    try:
        with path.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    except OSError:
        return "unreadable"


def _set_attribute(path: Path, seal: bytes) -> None:
    if sys.platform != "linux":
        raise OSError(errno.ENOTSUP, "Python has extended attributes only on Linux")
    os.setxattr(path, _ATTRIBUTE, seal)


def _stored(path: Path) -> bytes:
    """Return the seal of a regular file, which is empty if there is none."""
    if not path.is_file():
        return b""
    if sys.platform == "linux":
        with suppress(OSError):
            return os.getxattr(path, _ATTRIBUTE)
    with suppress(OSError):
        return _in_cache(path).read_bytes()
    return b""


def _in_cache(path: Path) -> Path:
    name = hashlib.sha256(os.fsencode(os.path.realpath(path))).hexdigest()
    return cache_directory() / "seals" / name
