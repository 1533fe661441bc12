"""Find the text in files, directories, standard input, compressed files and archives.

Formats are recognised by content. Everything is read as a stream; nothing is written to disk.
"""

import bz2
import gzip
import io
import lzma
import os
import sys
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any, Final, cast

from swimnomad.base.inputs import note_input
from swimnomad.base.texts import decode_chunks, is_utf16
from swimnomad.errors import UsageError

STDIN: Final = Path("-")
UNPACKED_BYTES_MAX: Final = 4 << 30
"""Limit on the unpacked size of one archive or compressed file."""
ARCHIVE_FILES_MAX: Final = 100_000
CHUNK_BYTES: Final = 256 << 10
"""Small enough to stay in the CPU's cache during the several passes over it."""
DOCUMENT_BYTES_MAX: Final = 32 << 20
"""Limit on a JSON document, which is decoded as a whole and may be a single line."""
_DEPTH_MAX: Final = 4
"""Levels of packing; gzipped logs in a tar.gz have three."""
_HEAD_BYTES: Final = 4096

_COMPRESSED: Final[dict[bytes, Callable[[Any], Any]]] = {
    b"\x1f\x8b": lambda file: gzip.GzipFile(fileobj=file),
    b"BZh": bz2.BZ2File,
    b"\xfd7zXZ\0": lzma.LZMAFile,
}
_UNSUPPORTED: Final = {
    b"\x28\xb5\x2f\xfd": "zstd is not supported; use `zstdcat FILE | swimnomad diagnose -`",
    b"LPKSHHRH": "a binary journal; use `journalctl --file FILE | swimnomad diagnose -`",
    b"7z\xbc\xaf": "7z is not supported; unpack the archive first",
    b"\xd4\xc3\xb2\xa1": "a packet capture, not a log; use `swimnomad replay FILE --packets`",
    b"\x0a\x0d\x0d\x0a": "a packet capture, not a log; use `swimnomad replay FILE --packets`",
}
_TEXT_BYTES: Final = bytes(range(32, 256)) + b"\t\n\r\f\x1b"
_DAMAGE: Final = (EOFError, zlib.error, lzma.LZMAError, tarfile.TarError, zipfile.BadZipFile)

Consumer = Callable[[str, Iterator[bytes]], None]
"""Receives a file's name and its text in chunks of whole lines, as UTF-8 or an 8-bit encoding."""


class UnreadableFile(Exception):
    """A file is binary, damaged or too large. The message gives the cause, without the name."""


class _Stream(io.RawIOBase):
    """A forward-only reader that can look ahead, reports progress and enforces a size limit."""

    def __init__(self, file: IO[bytes], count: Callable[[int], None]) -> None:
        self._file = file
        self._count = count
        self._position = 0
        self.head = self._ahead = file.read(_HEAD_BYTES)

    def read(self, size: int = -1) -> bytes:
        if size > DOCUMENT_BYTES_MAX:  # tarfile reads an extended header in one piece.
            raise UnreadableFile("the archive is damaged (oversized header)")
        size = CHUNK_BYTES if size < 0 else size
        data, self._ahead = self._ahead[:size], self._ahead[size:]
        if len(data) < size:
            data += self._file.read(size - len(data))
        self._position += len(data)
        self._count(len(data))
        return data

    def tell(self) -> int:
        return self._position

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = 0) -> int:
        if whence != 0 or offset < self._position:
            raise UnreadableFile("the archive is damaged (invalid offset)")
        while self._position < offset and self.read(min(CHUNK_BYTES, offset - self._position)):
            pass
        return self._position


def list_files(paths: Sequence[Path]) -> list[Path]:
    """Return the given files and those below the given directories, each once.

    Raises:
        UsageError: If a path does not exist or a directory has no files.
    """
    files: dict[object, Path] = {}
    for path in paths:
        contents = [path]
        if path != STDIN and os.path.isdir(path):  # Unlike Path.is_dir, this never raises.
            contents = _files_below(path)
            if not contents:
                raise UsageError(f"{path}: the directory has no readable files")
        elif path != STDIN and not os.path.exists(path):
            raise UsageError(f"{path}: no such file or directory")
        for file in contents:
            files.setdefault(os.path.realpath(file), file)
    return list(files.values())


def _files_below(directory: Path) -> list[Path]:
    files = []
    for parent, directories, names in os.walk(directory):
        directories[:] = sorted(name for name in directories if not name.startswith("."))
        paths = (Path(parent, name) for name in sorted(names) if not name.startswith("."))
        # Pipes and devices in a directory could block forever.
        files += [path for path in paths if os.path.isfile(path)]
    return files


def read_source(path: Path, consume: Consumer, advance: Callable[[int], None]) -> None:
    """Pass each text file in `path` to `consume`, and the number of bytes read to `advance`.

    Raises:
        UnreadableFile: If `path` cannot be read to its end.
    """
    try:
        with _opened(path) as file:
            name = "stdin" if path == STDIN else str(path)
            stream = _Stream(file, advance)
            unpacker = _Unpacker(consume)
            if stream.head.startswith(b"PK\x03\x04") and file.seekable():
                unpacker.read_zip(name, file)
                advance(file.seek(0, os.SEEK_END))
            else:
                unpacker.read(name, stream, 0)
    except (*_DAMAGE, gzip.BadGzipFile) as error:
        is_cut = isinstance(error, EOFError) or "end of data" in str(error)
        cause = "truncated" if is_cut else f"damaged ({error})"
        raise UnreadableFile(f"the archive is {cause}; copy or create it again") from None
    except OSError as error:
        raise UnreadableFile(error.strerror or f"the archive is damaged ({error})") from None


@contextmanager
def _opened(path: Path) -> Iterator[IO[bytes]]:
    if path == STDIN:
        yield sys.stdin.buffer
        return
    note_input(path)
    with path.open("rb") as file:
        yield file


class _Unpacker:
    """Reads one input through any layers of compression and archives."""

    def __init__(self, consume: Consumer) -> None:
        self._consume = consume
        self._unpacked = [0] * (_DEPTH_MAX + 2)
        self._files = 0

    def read(self, name: str, stream: _Stream, depth: int) -> None:
        if depth > _DEPTH_MAX:
            raise UnreadableFile(f"archives are nested more than {_DEPTH_MAX} levels deep")
        for magic, decompress in _COMPRESSED.items():
            if stream.head.startswith(magic):
                with decompress(stream) as file:
                    self.read(name, self._inner(file, depth), depth + 1)
                return
        if stream.head[257:262] == b"ustar":
            self._read_tar(name, stream, depth)
        else:
            _check_text(stream.head)
            self._consume(name, _chunks(stream))

    def read_zip(self, name: str, file: IO[bytes]) -> None:
        with zipfile.ZipFile(file) as archive:
            for entry in archive.infolist():
                try:
                    member = archive.open(entry)
                except RuntimeError, NotImplementedError:
                    raise UnreadableFile("the archive is encrypted or not supported") from None
                with member:
                    self._read_member(f"{name}/{entry.filename}", member, entry.file_size, 0)

    def _read_tar(self, name: str, stream: _Stream, depth: int) -> None:
        with tarfile.open(fileobj=cast("IO[bytes]", stream), mode="r:") as archive:
            for entry in archive:
                member = archive.extractfile(entry) if entry.isfile() else None
                label = f"{name}/{entry.name.removeprefix('./')}"
                self._read_member(label, member or io.BytesIO(), entry.size, depth)
        while stream.read():  # gzip verifies its checksum only at the end.
            pass

    def _read_member(self, name: str, file: IO[bytes], size: int, depth: int) -> None:
        self._files += 1
        if self._files > ARCHIVE_FILES_MAX:
            raise UnreadableFile(f"the archive exceeds the limit of {ARCHIVE_FILES_MAX:,} files")
        self._check_size(size)
        stream = self._inner(file, depth)
        # Debug archives also hold profiles and traces, most of them gzipped.
        if stream.head and not name.endswith((".prof", ".pprof")):
            with suppress(_BinaryFile):
                self.read(name, stream, depth + 1)

    def _inner(self, file: IO[bytes], depth: int) -> _Stream:
        def count(size: int) -> None:
            self._unpacked[depth] += size
            self._check_size(self._unpacked[depth])

        return _Stream(file, count)

    def _check_size(self, size: int) -> None:
        if size > UNPACKED_BYTES_MAX:
            limit = f"{UNPACKED_BYTES_MAX / (1 << 30):g} GiB"
            raise UnreadableFile(f"its content exceeds the limit of {limit}; unpack it first")


class _BinaryFile(UnreadableFile):
    """A file is not text, which inside an archive is normal."""


def _check_text(head: bytes) -> None:
    """Raise `_BinaryFile` unless a file starts like text."""
    for magic, problem in _UNSUPPORTED.items():
        if head.startswith(magic):
            raise _BinaryFile(problem)
    if head.startswith(b"PK\x03\x04"):
        raise _BinaryFile("a zip archive must be passed as a file")
    if is_utf16(head):
        return
    # Runs of NUL are normal after a power failure or logrotate's copytruncate.
    content = head.replace(b"\0", b"")
    if len(content.translate(None, _TEXT_BYTES)) > 0.03 * len(content):
        raise _BinaryFile("a binary file, not a log")


def _chunks(stream: _Stream) -> Iterator[bytes]:
    """Yield the text in pieces that end with a line feed. Overlong lines are truncated."""
    pieces: Iterator[bytes] = iter(stream.read, b"")
    if is_utf16(stream.head):  # The scanner searches UTF-8 bytes, and decodes only what it finds.
        pieces = map(str.encode, decode_chunks(pieces))
    ends_with_cr = b"\r" in stream.head and b"\n" not in stream.head
    rest = bytearray()
    for data in pieces:
        if ends_with_cr:
            data = data.replace(b"\r", b"\n")
        if b"\0" in data:
            data = data.replace(b"\0", b"")
        end = data.rfind(b"\n") + 1
        if end:
            yield b"".join((rest, memoryview(data)[:end]))
            rest[:] = data[end:]
        elif len(rest) < DOCUMENT_BYTES_MAX:
            rest += data
    if rest:
        yield bytes(rest) + b"\n"
