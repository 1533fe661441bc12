"""Raft types used by the Nomad layer: peers, status, snapshots and errors."""

from collections.abc import Iterable
from typing import Final, Literal

from swimnomad.base.durations import duration_text
from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.errors import OperationError
from swimnomad.nomad.api.status import RaftStats
from swimnomad.nomad.interfaces.failures import no_leader
from swimnomad.protocol.raft.events import OperationFailed
from swimnomad.protocol.raft.proposals import NOT_LEADER
from swimnomad.protocol.raft.servers import (
    Configuration,
    Server,
    ServerAddress,
    Suffrage,
    split_address,
)
from swimnomad.protocol.raft.stats import NodeStats

DEADLINE_GRACE: Final = 1.0
"""Grace period in seconds after a command's deadline, before assuming a hung disk."""
UPSTREAM_CONTACT_GAP: Final = 0.1
"""Longest time in seconds between two messages of an idle hashicorp/raft leader, by default."""
TIMED_OUT: Final = "timed out committing log"
AGENT_STOPPED: Final = "the agent stopped before the outcome was known"

RaftRole = Literal["Follower", "Candidate", "Leader", "Shutdown"]


class RaftPeer(Value, frozen=True):
    """A server in the Raft configuration: its ID, Raft address and voting status."""

    id: str
    address: Address
    is_voter: bool = True


class RaftStatus(Value, frozen=True, kw_only=True):
    """One server's Raft status, as shown in the `raft` block of the agent statistics.

    Attributes:
        last_contact: Seconds since contact with the leader; 0 on the leader, None if never.
        voter_contacts: On the leader, the seconds since each other voter last responded.
        contact_slack: Seconds by which both contact times can exceed those of real servers. Unlike
            hashicorp/raft, which also replicates every `CommitTimeout`, an idle leader sends only
            heartbeats.
        lagging: On the leader, the IDs of the servers that are not known to be up to date.
        owns_id: False if this server's log is a copy of another server's.
        settled_index: An index that covers all entries committed before startup; 0 until known.
        log_id: The ID of this server's log, which changes if the log is lost.
        is_newcomer: Whether this server cannot vote until a leader has admitted it.
    """

    role: RaftRole = "Follower"
    term: int = 0
    last_log_index: int = 0
    last_log_term: int = 0
    commit_index: int = 0
    applied_index: int = 0
    fsm_pending: int = 0
    last_snapshot_index: int = 0
    last_snapshot_term: int = 0
    last_contact: float | None = None
    voter_contacts: tuple[float, ...] = ()
    contact_slack: float = 0.0
    lagging: tuple[str, ...] = ()
    protocol_version: int = 2
    owns_id: bool = True
    settled_index: int = 0
    log_id: int = 0
    is_newcomer: bool = False


class SavedSnapshot(Value, frozen=True):
    """A point-in-time snapshot of the replicated state, for backup and restore.

    `index` is the client-visible index of the last write, and `term` is that write's Raft term.
    `configuration` lists the peers at the time and is not restored. `data` is the input for
    `Consensus.restore_snapshot`.
    """

    index: int
    term: int
    configuration: tuple[RaftPeer, ...]
    data: bytes


class LeadershipReady(Value, frozen=True):
    """This server is leader and has applied all entries committed before `term`."""

    term: int


class WriteCommitted(Value, frozen=True):
    """A write was committed, `seconds` after it was submitted to this leader."""

    seconds: float


class NotWritten(OperationError):
    """A write failed. If `may_have_happened` is set, it may still have been applied."""


def address_of(server: ServerAddress) -> Address:
    """Parse a server address from a Raft configuration, using port 0 if it is malformed."""
    return split_address(server) or Address(server, 0)


def peers_of(configuration: Configuration) -> tuple[RaftPeer, ...]:
    """Convert a Raft configuration to a tuple of peers."""
    return tuple(
        RaftPeer(server.id, address_of(server.address), server.is_voter)
        for server in configuration.servers
    )


def server_of(peer: RaftPeer) -> Server:
    """Convert a peer to a Raft configuration entry."""
    suffrage = Suffrage.VOTER if peer.is_voter else Suffrage.NONVOTER
    return Server(peer.id, str(peer.address), suffrage)


def status_of(stats: NodeStats, applied_index: int, protocol_version: int = 2) -> RaftStatus:
    """Return the status of a Raft node whose state machine is at `applied_index`."""
    return RaftStatus(
        role=stats.state.text,  # type: ignore[arg-type]  # the texts are Nomad's
        term=stats.term,
        last_log_index=stats.last_log_index,
        last_log_term=stats.last_log_term,
        commit_index=stats.commit_index,
        applied_index=applied_index,
        fsm_pending=max(stats.commit_index - applied_index, 0),
        last_snapshot_index=stats.last_snapshot_index,
        last_snapshot_term=stats.last_snapshot_term,
        last_contact=stats.last_contact,
        voter_contacts=stats.voter_contacts,
        contact_slack=max(stats.heartbeat_gap - UPSTREAM_CONTACT_GAP, 0.0),
        lagging=stats.lagging,
        protocol_version=protocol_version,
        owns_id=stats.owns_id,
        settled_index=stats.settled_index,
        log_id=stats.log_id,
        is_newcomer=stats.is_newcomer,
    )


def failure_of(event: OperationFailed) -> OperationError:
    """Convert a failed or indeterminate Raft operation to an error for the caller."""
    if event.text == NOT_LEADER and not event.may_have_happened:
        return no_leader()
    return NotWritten(event.text, may_have_happened=event.may_have_happened)


def raft_stats_of(status: RaftStatus) -> RaftStats:
    """Return the `Status.RaftStats` reply for this status."""
    return RaftStats(contact_text(status), status.last_log_index, status.last_log_term)


def contact_text(status: RaftStatus) -> str:
    """Format the last contact with the leader: a duration, `never`, or `0` on the leader."""
    if status.role == "Leader":
        return "0"
    return "never" if status.last_contact is None else duration_text(status.last_contact)


def addresses_of(configuration: Iterable[RaftPeer]) -> tuple[str, ...]:
    """Return the reply to `Status.Peers`, which lists voters and non-voters alike."""
    return tuple(str(peer.address) for peer in configuration)
