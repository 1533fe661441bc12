"""Raft settings and server IDs for simulated servers."""

from collections.abc import Mapping
from typing import Any

import msgspec

from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.server_core.identity import UUID_PROTOCOL
from swimnomad.nomad.timings import GRACEFUL_TIMEOUT, HeartbeatSettings
from swimnomad.products.product import Shutdown
from swimnomad.protocol.raft.config import RaftConfig, timings


class RaftSettings(Value, frozen=True):
    """The Raft settings of a server.

    `multiplier` is Nomad's `raft_multiplier`, and `autopilot` has the settings of that block.
    `protocol` is Nomad's `raft_protocol`: version 3 identifies servers by ID, version 2 by address.
    `limits` overrides fields of `RaftConfig`. With `transfers`, a leader that leaves transfers its
    leadership first. `is_upstream` selects the behaviour of Consul and Nomad where swimnomad's own
    servers differ: with a faulty disk, and after a peer has changed its address.
    """

    multiplier: float = 1.0
    autopilot: AutopilotConfig = AutopilotConfig()
    protocol: int = 3
    limits: Mapping[str, Any] = msgspec.field(default_factory=dict)
    transfers: bool = True
    is_upstream: bool = False
    heartbeats: HeartbeatSettings = HeartbeatSettings()
    follows_addresses: bool = True
    """Whether servers find a voter at its new address without a leader."""
    graceful_timeout: float = GRACEFUL_TIMEOUT
    migrates_ids: bool = False
    removes_unknown: bool = False
    keeps_stats: bool = True
    removes_dead_singly: bool = True
    shutdown: Shutdown = Shutdown()

    def config(self, address: Address, server_id: str = "") -> RaftConfig:
        """Return the Raft configuration for a server; its ID defaults to its address.

        Raises:
            UsageError: If a setting is invalid.
        """
        config = RaftConfig(server_id or str(address), str(address))
        fields = {**timings(self.multiplier), **self.limits}
        if not self.is_upstream:
            fields["guards_identity"] = True
        config = msgspec.structs.replace(config, **fields)
        config.validate()
        return config


def server_id_of(core: NomadCore) -> str:
    """Return a server's Raft ID, or an empty string if it is identified by address."""
    tags = core.serf.local_member.tags
    return tags["id"] if tags["raft_vsn"] == str(UUID_PROTOCOL) else ""
