"""The limit on open files, which is often 1,024 unless a program raises it."""

import resource
from contextlib import suppress

from swimnomad.errors import UsageError

MACOS_OPEN_MAX = 10_240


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


def require_open_files(nodes: int, needed: int) -> None:
    """Lift the limit, and raise `UsageError` unless it allows the files that nodes need."""
    lift_file_limit()
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    if limit != resource.RLIM_INFINITY and limit < needed:
        raise UsageError(
            f"{nodes:,} nodes need {needed:,} open files, but the hard limit is {limit:,}; "
            f"use fewer nodes, or raise it as root with `ulimit -Hn {needed}`"
        )
