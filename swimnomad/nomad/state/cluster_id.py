"""Lookup of the cluster ID, which a region's first leader generates.

At startup a server only has the state in its snapshot, because log entries are not applied until a
leader confirms that they are committed. The log is searched too, so that the server does not appear
to belong to no cluster in the meantime.
"""

from __future__ import annotations

from typing import Final

from swimnomad.nomad.state.commands import BadCommand, SetClusterId, decode_command
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.log import MemoryLog

_ENTRIES: Final = 512
"""Number of log entries to read at a time. The cluster ID is near the start of the log."""


def cluster_id_of(state: StateStore, log: MemoryLog | None = None) -> str:
    """Return the cluster ID, or an empty string if it is not known yet.

    Args:
        state: The applied state.
        log: The stored log, which is searched if the state has no cluster ID.
    """
    if state.cluster is not None:
        return state.cluster.id
    if log is None:
        return ""
    index = log.first_index
    while index <= log.last_index:
        entries = log.entries(index, _ENTRIES)
        for entry in entries:
            if (found := _named(entry.data)) is not None:
                return found
        index += len(entries)
    return ""


def _named(data: bytes) -> str | None:
    try:
        command = decode_command(data) if data else None
    except BadCommand:
        return None
    return command.cluster.id if isinstance(command, SetClusterId) else None
