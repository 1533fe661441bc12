"""Operator endpoints: Raft, autopilot, snapshots and scheduler configuration.

Source: nomad v1.0.4, nomad/operator_endpoint.go, nomad/structs/operator.go.
"""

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
    """A server in the Raft configuration.

    `node` is its member name and `raft_protocol` its protocol version. They are `(unknown)` and
    `unknown` if the server is not in the member list.
    """

    id: str
    node: str
    address: str
    leader: bool
    voter: bool
    raft_protocol: str


class RaftConfiguration(ApiRecord, frozen=True, kw_only=True):
    """The Raft peer set, which is empty if there is no leader. The index is always 0."""

    servers: tuple[ConfiguredServer, ...] | None = None
    index: int = 0


@operation("Operator.RaftGetConfiguration", Right.MANAGEMENT)
class OperatorRaftGetConfiguration(Read[RaftConfiguration], frozen=True, kw_only=True):
    """Read the Raft configuration."""


@operation("Operator.RaftRemovePeerByAddress", Right.MANAGEMENT)
class OperatorRaftRemovePeerByAddress(Write[Done], frozen=True, kw_only=True):
    """Remove a server from the Raft configuration by address."""

    address: str = ""


@operation("Operator.RaftRemovePeerByID", Right.MANAGEMENT)
class OperatorRaftRemovePeerByID(Write[Done], frozen=True, kw_only=True):
    """Remove a server from the Raft configuration by ID."""

    id: str = ""


@operation("Operator.TransferLeadershipToPeer", Right.MANAGEMENT)
class OperatorTransferLeadershipToPeer(Write[Done], frozen=True, kw_only=True):
    """Transfer leadership to the voter with this ID or address, or to any if both are empty.

    Added in Nomad 1.8.
    """

    address: str = ""
    id: str = ""


@operation("System.GarbageCollect", Right.MANAGEMENT, http="PUT /v1/system/gc")
class SystemGarbageCollect(Write[Done], frozen=True, kw_only=True):
    """Garbage-collect down client nodes and finished fake jobs."""


class AutopilotConfig(ApiRecord, frozen=True, kw_only=True):
    """The autopilot configuration.

    A server is unhealthy if it has not heard from the leader within `last_contact_threshold`, or
    its log is more than `max_trailing_logs` entries behind. Dead server cleanup leaves at least
    `min_quorum` voters. A new server becomes a voter after being healthy for
    `server_stabilization_time`.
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
    """Read the autopilot configuration."""


@operation("Operator.AutopilotSetConfiguration", Right.OPERATOR_WRITE)
class OperatorAutopilotSetConfiguration(Write[bool], frozen=True, kw_only=True):
    """Update the autopilot configuration; `cas` checks `config.modify_index` first."""

    config: AutopilotConfig = AutopilotConfig()
    cas: bool = False


class ServerHealth(ApiRecord, frozen=True, kw_only=True):
    """A server's health as seen by the leader; `stable_since` is when it last changed."""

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
    """Whether all servers are healthy, and how many voters can fail without losing quorum."""

    healthy: bool = False
    failure_tolerance: Int = 0
    servers: tuple[ServerHealth, ...] | None = None
    leader: Annotated[str | None, LATER, OPTIONAL] = None
    voters: Annotated[tuple[str, ...] | None, LATER, OPTIONAL] = None


@operation("Operator.ServerHealth", Right.OPERATOR_READ)
class OperatorServerHealth(Read[RegionHealth], frozen=True, kw_only=True):
    """Read the autopilot health of all servers."""


class SnapshotRestored(Answered, frozen=True, kw_only=True):
    """The result of a snapshot restore: the new Raft `index`, or an error.

    `code` is the HTTP status of the error.
    """

    code: Annotated[Int, Named("ErrorCode")] = 0
    error: Annotated[str, Named("ErrorMsg")] = ""


class SnapshotSaved(SnapshotRestored, frozen=True, kw_only=True):
    """A snapshot archive or an error; `digest` is the value of the `Digest` header."""

    digest: Annotated[str, Named("SnapshotChecksum")] = ""
    archive: Annotated[bytes, UNSENT] = b""

    def __repr__(self) -> str:
        """Omit the archive, which is large and contains every token's secret."""
        return f"SnapshotSaved({len(self.archive)} bytes)"


@operation("Operator.SnapshotSave", Right.MANAGEMENT, is_stream=True)
class OperatorSnapshotSave(Read[SnapshotSaved], frozen=True, kw_only=True):
    """Save a snapshot of the replicated state."""


@operation("Operator.SnapshotRestore", Right.MANAGEMENT, is_stream=True)
class OperatorSnapshotRestore(Write[SnapshotRestored], frozen=True, kw_only=True):
    """Replace the replicated state with a snapshot."""

    archive: Annotated[bytes, UNSENT] = b""

    def __repr__(self) -> str:
        """Omit the archive, which is large and contains every token's secret."""
        return f"OperatorSnapshotRestore({len(self.archive)} bytes)"


class PreemptionConfig(ApiRecord, frozen=True, kw_only=True):
    """The job types that may preempt other jobs."""

    system_scheduler_enabled: bool = False
    batch_scheduler_enabled: bool = False
    service_scheduler_enabled: bool = False
    sys_batch_scheduler_enabled: Annotated[bool, LATER] = False


class SchedulerConfig(ApiRecord, frozen=True, kw_only=True):
    """The scheduler configuration, which swimnomad stores and returns but does not use."""

    scheduler_algorithm: str = ""
    preemption_config: PreemptionConfig = PreemptionConfig()
    memory_oversubscription_enabled: Annotated[bool, LATER] = False
    create_index: Index = 0
    modify_index: Index = 0


class SchedulerConfigFound(Answered, frozen=True, kw_only=True):
    """The current scheduler configuration."""

    scheduler_config: SchedulerConfig | None = None


@operation(
    "Operator.SchedulerGetConfiguration",
    Right.OPERATOR_READ,
    http="GET /v1/operator/scheduler/configuration",
    is_whole=True,
)
class OperatorSchedulerGetConfiguration(Read[SchedulerConfigFound], frozen=True, kw_only=True):
    """Read the scheduler configuration."""


class SchedulerConfigWritten(ApiRecord, frozen=True, kw_only=True):
    """Whether the scheduler configuration was updated."""

    updated: bool = False
    index: int = 0


@operation("Operator.SchedulerSetConfiguration", Right.OPERATOR_WRITE)
class OperatorSchedulerSetConfiguration(Write[SchedulerConfigWritten], frozen=True, kw_only=True):
    """Update the scheduler configuration; `cas` makes it a check-and-set."""

    config: SchedulerConfig = SchedulerConfig()
    cas: bool = False
