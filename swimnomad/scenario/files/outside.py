"""Keeps the content of files outside a scenario's directory out of error messages.

A scenario may come from a stranger and name any file, and errors end up in CI logs and bug reports.
"""

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from swimnomad.base.inputs import files_read
from swimnomad.errors import ConfigError, UsageError


def outside(paths: Iterable[Path], directory: Path | None) -> list[Path]:
    """Return the readable paths that lead out of `directory`. None allows every path."""
    if directory is None:
        return []
    root = os.path.realpath(directory)
    readable = (path for path in paths if os.path.exists(path) and os.access(path, os.R_OK))
    return sorted(one for one in readable if not Path(os.path.realpath(one)).is_relative_to(root))


@contextmanager
def unquoted_outside(directory: Path | None, kind: str) -> Iterator[None]:
    """Reduce an error to its location if the block has read a file outside `directory`.

    Args:
        directory: The only directory whose files may be quoted; None allows every file.
        kind: What the block reads, such as `trace`.
    """
    with files_read() as read:
        try:
            yield
        except UsageError as error:
            if not (hidden := outside(read, directory)):
                raise
            if others := [path for path in hidden if not path.is_file()]:
                raise ConfigError(f"{others[0]}: not a regular file") from None
            paths = "|".join(re.escape(str(path)) for path in read)
            place = re.search(rf"(?:{paths})(?::\d+){{0,2}}(?=: )", str(error))
            raise ConfigError(
                f"{place[0] if place else hidden[0]}: not a valid {kind}; to see why, copy "
                f"{hidden[0].name} into {directory}{os.sep} (files elsewhere are never quoted)"
            ) from None
