"""The open files that nodes with one socket each need."""

from swimnomad.base.file_limit import require_open_files

SPARE_FILES = 200
"""File descriptors that must be left for connections and logs."""


def allow_open_files(nodes: int, further: int = 0) -> None:
    """Lift the limit. Raise `UsageError` unless it allows a file per node, plus `further`."""
    require_open_files(nodes, nodes + further + SPARE_FILES)
