"""The limit on open files, which is often 1,024 unless a program raises it."""

from __future__ import annotations

import resource
from contextlib import suppress

from swimnomad.errors import UsageError

MACOS_OPEN_MAX = 10_240
SPARE_FILES = 200
"""File descriptors that must be left for connections and logs."""


def lift_file_limit() -> None:
    """Raise the soft limit on open files to the hard limit.

    Each client node keeps a connection to a server, so with the usual soft limit of 1,024, a
    thousand nodes would exhaust the server's file descriptors.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for limit in (hard, max(soft, MACOS_OPEN_MAX)):  # macOS rejects its own hard limit
        with suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
            return


def allow_open_files(nodes: int, further: int = 0) -> None:
    """Lift the limit. Raise `UsageError` unless it allows a file per node, plus `further`."""
    lift_file_limit()
    limit, needed = resource.getrlimit(resource.RLIMIT_NOFILE)[0], nodes + further + SPARE_FILES
    if limit != resource.RLIM_INFINITY and limit < needed:
        raise UsageError(
            f"{nodes:,} nodes need {needed:,} open files, but the hard limit is {limit:,}; "
            f"use fewer nodes, or raise it as root with `ulimit -Hn {needed}`"
        )
