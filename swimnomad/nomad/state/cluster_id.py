"""Lookup of the cluster ID, which a region's first leader generates.

At startup a server only has the state in its snapshot, because log entries are not applied until a
leader confirms that they are committed. The log is searched too, so that the server does not appear
to belong to no cluster in the meantime. An entry that is not known to be committed does not count:
the next leader may have replaced it with another ID.
"""

from typing import Final

from swimnomad.nomad.state.commands import BadCommand, SetClusterId, decode_command
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.node import RaftNode

_ENTRIES: Final = 512
"""Number of log entries to read at a time. The cluster ID is near the start of the log."""


def cluster_id_of(state: StateStore, node: RaftNode | None = None) -> str:
    """Return the cluster ID, or an empty string if it is not known yet.

    Args:
        state: The applied state.
        node: The Raft node, whose log is searched if the state has no cluster ID.
    """
    if state.cluster is not None:
        return state.cluster.id
    if node is None:
        return ""
    log, is_sole_voter = node.log, False
    for first in range(log.first_index, log.last_index + 1, _ENTRIES):
        for entry in log.entries(first, _ENTRIES):
            if entry.configuration is not None:
                is_sole_voter = len(entry.configuration.voters) == 1
            elif (found := _named(entry.data)) is not None:
                return found if is_sole_voter or entry.index <= node.remembered_commit else ""
    return ""


def _named(data: bytes) -> str | None:
    try:
        command = decode_command(data) if data else None
    except BadCommand:
        return None
    return command.cluster.id if isinstance(command, SetClusterId) else None
