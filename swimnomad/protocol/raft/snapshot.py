"""Description of a snapshot. Its contents belong to the state machine and the driver."""

from __future__ import annotations

from swimnomad.base.names import Value
from swimnomad.protocol.raft.servers import Configuration


class Snapshot(Value, frozen=True):
    """A snapshot of the state machine.

    `last_index` and `last_term` name the last entry that it contains. `configuration` is the one in
    force there, `configuration_index` its place in the log. `size` is the length of the contents in
    bytes; 0 while it is unknown.
    """

    last_index: int
    last_term: int
    configuration: Configuration
    configuration_index: int
    size: int = 0
