"""What the simulated servers of a cluster have in common, and what Raft calls each of them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from swimnomad.base.names import Address, Value
from swimnomad.nomad.duties.view import UUID_PROTOCOL
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.raft.config import RaftConfig, timings


class RaftSettings(Value, frozen=True):
    """What all servers of a cluster have in common.

    `multiplier` stretches Raft's timings as Nomad's `raft_multiplier`, `cleanup_dead_servers` is
    autopilot's, `protocol` Nomad's `raft_protocol`: 3 calls servers by their ids, 2 by their
    addresses. `limits` are fields of `RaftConfig` that differ from the default.
    """

    multiplier: float = 1.0
    cleanup_dead_servers: bool = True
    protocol: int = 2
    limits: Mapping[str, Any] = msgspec.field(default_factory=dict)

    def config(self, address: Address, server_id: str = "") -> RaftConfig:
        """Settings of the node at an address, which others call by its id if it is given one.

        Raises:
            UsageError: Something is not allowed.
        """
        config = RaftConfig(server_id or str(address), str(address))
        fields = {**timings(self.multiplier), **self.limits}
        config = msgspec.structs.replace(config, **fields)
        config.validate()
        return config


def server_id_of(core: NomadCore) -> str:
    """What Raft calls the server with this gossip core; empty if it goes by its address."""
    tags = core.serf.local_member.tags
    return tags["id"] if tags["raft_vsn"] == str(UUID_PROTOCOL) else ""
