"""Snapshot metadata. The data itself is handled by the state machine and the driver."""

from __future__ import annotations

from swimnomad.base.names import Value
from swimnomad.protocol.raft.servers import Configuration


class Snapshot(Value, frozen=True):
    """Metadata of a state machine snapshot.

    `last_index` and `last_term` identify the last entry included. `configuration` is the one in
    effect at that entry, and `configuration_index` is its log index. `size` is the length of the
    data in bytes, or 0 if not yet known.
    """

    last_index: int
    last_term: int
    configuration: Configuration
    configuration_index: int
    size: int = 0
