"""What operators ask about servers, and tell them.

Facts: nomad v1.0.4, nomad/operator_endpoint.go, nomad/structs/operator.go.
"""

from __future__ import annotations

from typing import Annotated

from swimnomad.nomad.api.fields import (
    LATER,
    OPTIONAL,
    UNSENT,
    ApiRecord,
    Duration,
    Index,
    Int,
    Named,
    SerfStatus,
    UnixTime,
)
from swimnomad.nomad.api.operations import Answered, Done, Read, Right, Write, operation


class ConfiguredServer(ApiRecord, frozen=True, kw_only=True):
    """One server of the Raft configuration.

    `node` is its name in gossip and `raft_protocol` a number, or `(unknown)` and `unknown` if
    gossip does not know it.
    """

    id: str
    node: str
    address: str
    leader: bool
    voter: bool
    raft_protocol: str


class RaftConfiguration(ApiRecord, frozen=True, kw_only=True):
    """Who takes part in Raft; no servers without a leader. The index is always 0."""

    servers: tuple[ConfiguredServer, ...] | None = None
    index: int = 0


@operation("Operator.RaftGetConfiguration", Right.MANAGEMENT)
class OperatorRaftGetConfiguration(Read[RaftConfiguration], frozen=True, kw_only=True):
    """Which servers take part in Raft?"""


@operation("Operator.RaftRemovePeerByAddress", Right.MANAGEMENT)
class OperatorRaftRemovePeerByAddress(Write[Done], frozen=True, kw_only=True):
    """Take a server out of the Raft configuration by its address."""

    address: str = ""


@operation("Operator.RaftRemovePeerByID", Right.MANAGEMENT)
class OperatorRaftRemovePeerByID(Write[Done], frozen=True, kw_only=True):
    """Take a server out of the Raft configuration by its id."""

    id: str = ""


@operation("Operator.TransferLeadershipToPeer", Right.MANAGEMENT)
class OperatorTransferLeadershipToPeer(Write[Done], frozen=True, kw_only=True):
    """Let another voter lead: the one of this id or address, or any if both are empty.

    Nomad has this from 1.8 on.
    """

    address: str = ""
    id: str = ""


@operation("System.GarbageCollect", Right.MANAGEMENT, http="PUT /v1/system/gc")
class SystemGarbageCollect(Write[Done], frozen=True, kw_only=True):
    """Forget now what is kept for a while: client nodes that are down, finished fake jobs."""


class AutopilotConfig(ApiRecord, frozen=True, kw_only=True):
    """How the leader looks after the servers.

    A server is unhealthy if it has not heard its leader for longer than `last_contact_threshold`,
    or if its log is more than `max_trailing_logs` entries behind. A clean-up leaves at least
    `min_quorum` voters. A new server votes after being healthy for `server_stabilization_time`.
    """

    cleanup_dead_servers: bool = True
    last_contact_threshold: Duration = 0.2
    max_trailing_logs: int = 250
    min_quorum: int = 0
    server_stabilization_time: Duration = 10.0
    enable_redundancy_zones: bool = False
    disable_upgrade_migration: bool = False
    enable_custom_upgrades: bool = False
    create_index: Index = 0
    modify_index: Index = 0


@operation("Operator.AutopilotGetConfiguration", Right.OPERATOR_READ)
class OperatorAutopilotGetConfiguration(Read[AutopilotConfig], frozen=True, kw_only=True):
    """How does the leader look after the servers?"""


@operation("Operator.AutopilotSetConfiguration", Right.OPERATOR_WRITE)
class OperatorAutopilotSetConfiguration(Write[bool], frozen=True, kw_only=True):
    """Configure autopilot; with `cas` only if `config.modify_index` is that of the last change."""

    config: AutopilotConfig = AutopilotConfig()
    cas: bool = False


class ServerHealth(ApiRecord, frozen=True, kw_only=True):
    """How the leader sees one server; `healthy` has been as it is since `stable_since`."""

    id: str = ""
    name: str = ""
    address: str = ""
    serf_status: SerfStatus = ""
    version: str = ""
    leader: bool = False
    last_contact: Duration = 0.0
    last_term: int = 0
    last_index: int = 0
    healthy: bool = False
    voter: bool = False
    stable_since: UnixTime = 0.0


class RegionHealth(ApiRecord, frozen=True, kw_only=True):
    """Whether every server is healthy, and how many voters may fail before a quorum is lost."""

    healthy: bool = False
    failure_tolerance: Int = 0
    servers: tuple[ServerHealth, ...] | None = None
    leader: Annotated[str | None, LATER, OPTIONAL] = None
    voters: Annotated[tuple[str, ...] | None, LATER, OPTIONAL] = None


@operation("Operator.ServerHealth", Right.OPERATOR_READ)
class OperatorServerHealth(Read[RegionHealth], frozen=True, kw_only=True):
    """How are the servers?"""


class SnapshotRestored(Answered, frozen=True, kw_only=True):
    """The state is that of the backup, and `index` its latest write now; or an error.

    `code` is the HTTP status of the error.
    """

    code: Annotated[Int, Named("ErrorCode")] = 0
    error: Annotated[str, Named("ErrorMsg")] = ""


class SnapshotSaved(SnapshotRestored, frozen=True, kw_only=True):
    """A backup as `nomad.archive` makes it, or an error; `digest` is for the header `Digest`."""

    digest: Annotated[str, Named("SnapshotChecksum")] = ""
    archive: Annotated[bytes, UNSENT] = b""

    def __repr__(self) -> str:
        """Without the archive: it is long, and holds the secrets of all tokens."""
        return f"SnapshotSaved({len(self.archive)} bytes)"


@operation("Operator.SnapshotSave", Right.MANAGEMENT, is_stream=True)
class OperatorSnapshotSave(Read[SnapshotSaved], frozen=True, kw_only=True):
    """Give me a backup of the replicated state."""


@operation("Operator.SnapshotRestore", Right.MANAGEMENT, is_stream=True)
class OperatorSnapshotRestore(Write[SnapshotRestored], frozen=True, kw_only=True):
    """Let a backup replace the replicated state."""

    archive: Annotated[bytes, UNSENT] = b""

    def __repr__(self) -> str:
        """As that of `SnapshotSaved`."""
        return f"OperatorSnapshotRestore({len(self.archive)} bytes)"


class PreemptionConfig(ApiRecord, frozen=True, kw_only=True):
    """Which types of jobs may displace others."""

    system_scheduler_enabled: bool = False
    batch_scheduler_enabled: bool = False
    service_scheduler_enabled: bool = False
    sys_batch_scheduler_enabled: Annotated[bool, LATER] = False


class SchedulerConfig(ApiRecord, frozen=True, kw_only=True):
    """Settings of the scheduler. They are stored and shown, and have no effect here."""

    scheduler_algorithm: str = ""
    preemption_config: PreemptionConfig = PreemptionConfig()
    memory_oversubscription_enabled: Annotated[bool, LATER] = False
    create_index: Index = 0
    modify_index: Index = 0


class SchedulerConfigFound(Answered, frozen=True, kw_only=True):
    """The settings of the scheduler."""

    scheduler_config: SchedulerConfig | None = None


@operation(
    "Operator.SchedulerGetConfiguration",
    Right.OPERATOR_READ,
    http="GET /v1/operator/scheduler/configuration",
    is_whole=True,
)
class OperatorSchedulerGetConfiguration(Read[SchedulerConfigFound], frozen=True, kw_only=True):
    """Read the settings of the scheduler."""


class SchedulerConfigWritten(ApiRecord, frozen=True, kw_only=True):
    """Whether the settings were changed."""

    updated: bool = False
    index: int = 0


@operation("Operator.SchedulerSetConfiguration", Right.OPERATOR_WRITE)
class OperatorSchedulerSetConfiguration(Write[SchedulerConfigWritten], frozen=True, kw_only=True):
    """Change the settings of the scheduler; `cas` as for autopilot."""

    config: SchedulerConfig = SchedulerConfig()
    cas: bool = False
