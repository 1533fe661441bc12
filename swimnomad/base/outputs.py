"""Writes every output file of the commands and the library, without losing an existing file.

A file is replaced only if it is empty, or if its seal proves that it is an unchanged output of the
same kind; see `seals.py`. Any other file is refused, or kept under another name. The new content
goes to a draft in the same directory, which takes the file's name once it is complete. A log that
replaces nothing is written in place instead, so that a killed process leaves what it has logged.

A symbolic link is followed and kept. Pipes, terminals and this process's own descriptors, such as
`/dev/stdout`, are written to directly, because they hold nothing that could be lost.

The content of a file proves nothing, because users quote, extend and collect our outputs. A file
without a seal is renamed rather than refused, since it may be the output of an earlier release, or
come from a CI cache. A command passes its destinations to `check_outputs` before it starts.

Nothing is masked here, because a pattern could damage the hashes and the encoded data in a page or
a journal. Callers use `redaction.py` first.
"""

import errno
import os
import re
import stat
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import BinaryIO, NamedTuple, Self
lazy import logging

from swimnomad.base.output_kinds import OutputKind
from swimnomad.base.platforms import IS_WINDOWS
from swimnomad.errors import DISK_FULL, UsageError, error_text
lazy from swimnomad.base.seals import Seal, is_output, was_written_as

STDOUT = Path("-")
_INPUT_SUFFIXES = (".log", ".yaml", ".yml")
"""The extensions of logs and scenarios. Such a path after an output option is probably a slip."""
_WRITE = os.O_WRONLY | getattr(os, "O_BINARY", 0)


class OutputFile:
    """An open output file. End it with `finish` or `abandon`, or use it as a context manager.

    Raises:
        OSError: If it cannot be written. `FileExistsError` means that it must not be replaced.
    """

    def __init__(self, path: Path, kind: OutputKind) -> None:
        self._kind, self._seal = kind, Seal(kind)
        self._path, self._target = path, Path(os.path.realpath(path))
        self._written: Path | None = None
        """The regular file that is being written: a draft, or the target."""
        self._file: BinaryIO | None
        earlier = _check(path, kind)
        if earlier is not None and _is_stream(path, earlier):
            own = _own_descriptor(path, earlier)
            self._file = os.fdopen(os.open(path, _WRITE) if own is None else os.dup(own), "wb")
            return
        self._written, descriptor = _create_draft(self._target.parent, kind)
        self._file = os.fdopen(descriptor, "wb")
        if earlier is not None and not IS_WINDOWS:
            _copy_permissions(earlier, descriptor, kind)
        if kind.is_log and not (earlier and earlier.st_size):
            try:
                self._publish()
            except OSError:
                self.abandon()
                raise

    def write(self, data: bytes) -> None:
        """Append bytes, which are buffered."""
        if self._file is None:
            assert self._written is not None
            self._file = self._written.open("ab")
        self._file.write(data)
        self._seal.add(data)

    def flush(self) -> None:
        """Pass the buffered bytes to the operating system."""
        if self._file is not None:
            self._file.flush()

    def release(self) -> None:
        """Close the descriptor until the next write, for a caller that has very many files."""
        if self._file is not None and self._written is not None:
            file, self._file = self._file, None
            file.close()

    def finish(self) -> None:
        """Close the file and give it its name. If that fails, an earlier file is kept."""
        try:
            if self._is_draft:
                self._publish()
            self._store_seal()
            if self._file is not None:
                self._file.close()
        except BaseException:
            self.abandon()
            raise

    def abandon(self, *, keeps_log: bool = True) -> None:
        """Close an incomplete file, and remove it unless it is a log that replaced nothing."""
        with suppress(OSError):
            if self._file is not None:
                self._file.close()
        if self._written is not None and (self._is_draft or not keeps_log):
            with suppress(OSError):
                self._written.unlink()
        else:
            self._store_seal()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type is None:
            self.finish()
        else:
            self.abandon()

    @property
    def _is_draft(self) -> bool:
        return self._written not in (None, self._target)

    def _store_seal(self) -> None:
        if self._written is not None:
            self._seal.store(self._target)

    def _publish(self) -> None:
        """Rename the draft. The target is checked again, since a long run may have passed."""
        assert self._written is not None
        earlier = _check(self._target, self._kind)
        # After a power failure, the name must not lead to data that never reached the disk.
        if self._file is not None and (earlier is not None or self._kind.needs_new_path):
            self._file.flush()
            os.fsync(self._file.fileno())
        self.release()  # Windows cannot rename an open file.
        if not (is_replaceable(self._target, self._kind) or self._seal.describes(self._target)):
            kept = set_aside(self._target)
            shown = self._target if self._path.is_symlink() else self._path
            notify_kept(shown, shown.with_name(kept.name), self._kind)
        self._written = self._written.replace(self._target)


def write_output(path: Path, kind: OutputKind, content: bytes | str) -> None:
    """Write a whole `OutputFile`. Text is encoded as UTF-8."""
    data = content.encode() if isinstance(content, str) else content
    if not (kind.needs_new_path and has_content(path, data)):
        with OutputFile(path, kind._replace(is_log=False)) as file:
            file.write(data)


def has_content(path: Path, data: bytes) -> bool:
    """Return whether a path is a file with exactly these bytes."""
    with suppress(OSError):
        return path.is_file() and path.stat().st_size == len(data) and path.read_bytes() == data
    return False


# --- making room ----------------------------------------------------------------------------------


def is_replaceable(path: Path, kind: OutputKind) -> bool:
    """Return whether nothing is lost if a path is replaced or removed for an output of a kind."""
    is_empty = not (path.exists() and path.stat().st_size)
    return is_empty or (kind.is_repeatable and is_output(path, kind))


def set_aside(file: Path) -> Path:
    """Rename a file to `NAME-1`, or to the next free number, and return its new path."""
    return file.rename(unused_path(numbered(file)))


def move_into(new_directory: Path, files: Iterable[Path]) -> Path:
    """Move files into `NEW_DIRECTORY-1`, or the next free number, and return that directory.

    The files lie below the parent of that directory, and keep their paths relative to it.
    """
    directory = unused_path(numbered(new_directory))
    for path in files:
        target = directory / path.relative_to(directory.parent)
        target.parent.mkdir(parents=True, exist_ok=True)
        path.rename(target)
    return directory


def notify_kept(what: Path | str, place: Path, kind: OutputKind) -> None:
    """Tell the user where an earlier file has been moved, and why it has not been replaced."""
    if kind.is_repeatable:
        why = f"only an unchanged {kind.name} is replaced"
    else:
        why = f"a {kind.name} replaces no file"
    logging.getLogger("swimnomad").warning("note: moved %s to %s, because %s", what, place, why)


def unused_path(paths: Iterable[Path]) -> Path:
    """Return the first of endlessly many paths at which nothing exists."""
    return next(path for path in paths if not os.path.lexists(path))


def numbered(path: Path) -> Iterator[Path]:
    """Yield the path with the endings `-1`, `-2` and so on."""
    return (path.with_name(f"{path.name}-{number}") for number in count(1))


# --- checks before the work starts ----------------------------------------------------------------


class Output(NamedTuple):
    """A file that a command is going to write."""

    option: str
    """The option or parameter that names it."""
    path: Path | None
    """None if the option was not given."""
    kind: OutputKind
    makes_directory: bool = False
    """Whether the command creates the file's directory if that is missing."""


def check_outputs(inputs: Iterable[Path], outputs: Iterable[Output]) -> None:
    """Check that each output can be written, and would overwrite no input and no other output.

    A full disk is not an error here, because the results can still go to the other destinations.

    Raises:
        UsageError: If not. Nothing has been changed.
    """
    read = {_identity(path): path for path in inputs}
    written: dict[object, str] = {}
    for option, path, kind, makes_directory in outputs:
        if path is None or path == STDOUT:
            continue
        if (identity := _identity(path)) is not None:
            if identity in read:
                raise UsageError(
                    f"{option} would overwrite the input file {read[identity]}; choose another path"
                )
            if identity in written:
                raise UsageError(f"{written[identity]} and {option} would both write to {path}")
            written[identity] = option
        try:
            _try_destination(path, kind, makes_directory=makes_directory)
            if not makes_directory and _is_meant_as_input(path, kind, read.values()):
                raise FileExistsError(
                    "it already exists, and is named like an input; move it or choose another path"
                )
        except OSError as error:
            if error.errno not in DISK_FULL:
                raise UsageError(f"{option}: {path}: {error_text(error)}") from None


def _is_meant_as_input(path: Path, kind: OutputKind, inputs: Collection[Path]) -> bool:
    """Return whether an option seems to lack its value, and to have taken a file of a glob.

    This protects no data, since such a file would be kept. But the command would not read it.
    """
    if not (path.is_file() and path.stat().st_size) or was_written_as(path, kind):
        return False
    directory = path.parent.resolve()
    return path.suffix in _INPUT_SUFFIXES or any(
        one.suffix == path.suffix and one.parent.resolve() == directory and one.is_file()
        for one in inputs
    )


def _identity(path: Path) -> object:
    """Return a key that identifies the file at a path, or None if it is not a regular file."""
    try:
        if not path.exists():
            return path.resolve()
        status = path.stat()
    except OSError, RuntimeError:  # RuntimeError: a symlink loop. Writing reports the cause.
        return None
    return (status.st_dev, status.st_ino) if path.is_file() else None


def _try_destination(path: Path, kind: OutputKind, *, makes_directory: bool) -> None:
    """Create and remove a draft, because permission bits do not tell whether that works."""
    if (earlier := _check(path, kind)) is not None and _is_stream(path, earlier):
        return
    parents = Path(os.path.realpath(path)).parents
    if not parents[0].exists() and not makes_directory:
        raise FileNotFoundError(f"directory {path.parent} does not exist")
    draft, descriptor = _create_draft(next(one for one in parents if one.exists()), kind)
    os.close(descriptor)
    draft.unlink()


# --- what exists at a path ------------------------------------------------------------------------


def _check(path: Path, kind: OutputKind) -> os.stat_result | None:
    """Return the status of what exists at a path, or raise `OSError` if it must not be written."""
    try:
        status = path.stat()
    except FileNotFoundError:
        if path.is_symlink() and kind.needs_new_path:  # A key must not go to another's place.
            raise FileExistsError("it already exists, as a broken symbolic link") from None
        return None
    if stat.S_ISDIR(status.st_mode):
        raise IsADirectoryError("it is a directory; expected a file")
    if _is_stream(path, status):
        return status
    if not stat.S_ISREG(status.st_mode):
        raise FileExistsError("it is a block device or a socket; expected a file")
    if status.st_size and kind.needs_new_path:
        raise FileExistsError(
            f"it already exists, and a {kind.name} never replaces a file; move it or choose"
            " another path"
        )
    if not os.access(path, os.W_OK):  # A rename would ignore that the file is read-only.
        raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), str(path))
    return status


def _is_stream(path: Path, status: os.stat_result) -> bool:
    is_special = stat.S_ISFIFO(status.st_mode) or stat.S_ISCHR(status.st_mode)
    return is_special or _own_descriptor(path, status) is not None


def _own_descriptor(path: Path, status: os.stat_result) -> int | None:
    """Return the descriptor behind a path such as `/dev/stdout`, which a shell has redirected."""
    if IS_WINDOWS:
        return None
    named = re.fullmatch(r"/(?:dev|proc/self)/fd/(\d+)", str(path))
    for descriptor in [int(named[1])] if named else [1, 2]:
        with suppress(OSError):  # It is closed.
            if os.path.samestat(status, os.fstat(descriptor)):
                return descriptor
    return None


def _create_draft(directory: Path, kind: OutputKind) -> tuple[Path, int]:
    """Create a hidden file, and return it with its descriptor."""
    mode = 0o600 if kind.is_private else 0o666
    for draft in numbered(directory / f".swimnomad-draft-{os.getpid()}"):
        with suppress(FileExistsError):
            return draft, os.open(draft, _WRITE | os.O_CREAT | os.O_EXCL, mode)
    raise AssertionError("the names are endless")


def _copy_permissions(earlier: os.stat_result, descriptor: int, kind: OutputKind) -> None:
    """Give a draft the owner and mode of the file that it replaces, as far as that is allowed."""
    for owner in (-1, earlier.st_uid):
        with suppress(OSError):
            os.fchown(descriptor, owner, earlier.st_gid)
    if not kind.is_private:
        with suppress(OSError):
            os.fchmod(descriptor, earlier.st_mode & 0o777)
