"""Which cluster a server belongs to: the one whose first leader gave it a name.

A server that begins knows what its snapshot holds. What its log holds is applied only once a leader
says that it is committed, and until then it would look as if it belonged to no cluster.
"""

from __future__ import annotations

from typing import Final

from swimnomad.nomad.state.commands import BadCommand, SetClusterId, decode_command
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.log import RaftLog

_ENTRIES: Final = 512
"""Read at a time; the name stands near the beginning."""


def cluster_id_of(state: StateStore, log: RaftLog | None = None) -> str:
    """The name of the cluster; empty if it has none yet, or none is known here.

    Args:
        state: As far as it is applied.
        log: What was kept, to be looked through if the state does not tell.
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
