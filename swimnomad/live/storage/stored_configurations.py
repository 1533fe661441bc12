"""Reads and rewrites the Raft configurations in a stopped server's log and snapshot."""

from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from swimnomad.live.storage.raft_directory import DiskStore
from swimnomad.protocol.raft.effects import PersistEntries, PersistTruncation
from swimnomad.protocol.raft.log import EntryKind, LogEntry, MemoryLog, Snapshot
from swimnomad.protocol.raft.servers import Configuration
from swimnomad.protocol.raft.stored import Stored

_PIECE: Final = 1024 * 1024


def configurations_in(stored: Stored) -> list[Configuration]:
    """Return the configurations in the snapshot and the log."""
    in_snapshot = [] if stored.snapshot is None else [stored.snapshot.configuration]
    entries = _from_first_configuration(stored.log)
    return in_snapshot + [entry.configuration for entry in entries if entry.configuration]


def rewrite_configurations(
    store: DiskStore, stored: Stored, change: Callable[[Configuration], Configuration]
) -> None:
    """Apply `change` to the snapshot's configuration, and then atomically to those in the log.

    Raises:
        OSError: If the store cannot be written.
    """
    if stored.snapshot is not None:
        _rewrite_snapshot(store, stored.snapshot, change(stored.snapshot.configuration))
    if entries := _from_first_configuration(stored.log):
        replaced = tuple(
            entry
            if entry.configuration is None
            else msgspec.structs.replace(entry, configuration=change(entry.configuration))
            for entry in entries
        )
        store.write([PersistTruncation(entries[0].index), PersistEntries(replaced)])


def _from_first_configuration(log: MemoryLog) -> Sequence[LogEntry]:
    """Return the log entries from the first configuration onwards, if there is one."""
    held = log.last_index - log.first_index + 1
    entries = log.entries(log.first_index, held) if held else ()
    for place, entry in enumerate(entries):
        if entry.kind is EntryKind.CONFIGURATION:
            return entries[place:]
    return ()


def _rewrite_snapshot(store: DiskStore, snapshot: Snapshot, configuration: Configuration) -> None:
    draft = store.draft()
    with store.open_contents(snapshot) as file:
        left = snapshot.size
        while left and (piece := file.read(min(left, _PIECE))):
            draft.write(piece)
            left -= len(piece)
    store.keep(draft, msgspec.structs.replace(snapshot, configuration=configuration))
