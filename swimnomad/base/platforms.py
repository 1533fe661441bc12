"""Checks for features that some operating systems lack; see docs/reference/platforms.md.

Call them before importing a module that needs the feature.
"""

import sys

from swimnomad.errors import UsageError

IS_LINUX = sys.platform == "linux"
IS_WINDOWS = sys.platform == "win32"


def require_linux(what: str) -> None:
    """Raise `UsageError` unless this is Linux."""
    if not IS_LINUX:
        raise UsageError(f"{what} needs Linux; use a Linux virtual machine, or WSL 2 on Windows")


def require_unix(what: str) -> None:
    """Raise `UsageError` on Windows, which lacks the signals and file locks that agents use."""
    if IS_WINDOWS:
        raise UsageError(f"{what} needs Linux or macOS; on Windows, use WSL 2")
