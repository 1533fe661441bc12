"""What is said of Raft at one server: peers, status, saved states, and errors in Nomad's words."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Literal

from swimnomad.base.durations import duration_text
from swimnomad.base.names import Address, Value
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
"""A command without an outcome this long after its deadline waits for a disk that hangs."""
TIMED_OUT: Final = "timed out committing log"
AGENT_STOPPED: Final = "the agent stopped before the outcome was known"

RaftRole = Literal["Follower", "Candidate", "Leader", "Shutdown"]


class RaftPeer(Value, frozen=True):
    """A server of the Raft configuration: its id, where it speaks Raft, whether its vote counts."""

    id: str
    address: Address
    is_voter: bool = True


class RaftStatus(Value, frozen=True, kw_only=True):
    """How Raft stands at one server, as the `raft` block of the statistics shows it.

    `last_contact` is how many seconds ago the leader was heard: 0 at the leader, None if never.
    `voter_contacts` are, at the leader, how many seconds ago each of the other voters answered.
    `owns_id` is false for a server whose log is a copy of another one's. `settled_index` is behind
    all that was committed before the server began; 0 as long as that is not known.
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
    protocol_version: int = 2
    owns_id: bool = True
    settled_index: int = 0


class SavedSnapshot(Value, frozen=True):
    """The replicated state as it was at one moment, to be kept and restored.

    `index` is that of the last write in it, as clients see indexes, and `term` the leader's that
    wrote it. `configuration` are the servers that took part then; a restore changes nothing of
    them. `data` is what `Consensus.restore_snapshot` takes.
    """

    index: int
    term: int
    configuration: tuple[RaftPeer, ...]
    data: bytes


class LeadershipReady(Value, frozen=True):
    """This server leads and has applied all that was committed before its `term`."""

    term: int


class WriteCommitted(Value, frozen=True):
    """A quorum has kept something that was asked of this leader `seconds` ago."""

    seconds: float


class NotWritten(OperationError):
    """A write came to no good end; `may_have_happened` says whether it may be in effect."""


def address_of(server: ServerAddress) -> Address:
    """The address of a server of a configuration, whatever stands there."""
    return split_address(server) or Address(server, 0)


def peers_of(configuration: Configuration) -> tuple[RaftPeer, ...]:
    """The servers of a configuration."""
    return tuple(
        RaftPeer(server.id, address_of(server.address), server.is_voter)
        for server in configuration.servers
    )


def server_of(peer: RaftPeer) -> Server:
    """A peer as it stands in a configuration."""
    suffrage = Suffrage.VOTER if peer.is_voter else Suffrage.NONVOTER
    return Server(peer.id, str(peer.address), suffrage)


def status_of(stats: NodeStats, applied_index: int, protocol_version: int = 2) -> RaftStatus:
    """How a node stands whose state machine is at `applied_index`."""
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
        protocol_version=protocol_version,
        owns_id=stats.owns_id,
        settled_index=stats.settled_index,
    )


def failure_of(event: OperationFailed) -> OperationError:
    """The caller's error for a command that was not carried out, or is not known to be."""
    if event.text == NOT_LEADER and not event.may_have_happened:
        return no_leader()
    return NotWritten(event.text, may_have_happened=event.may_have_happened)


def voters_of(configuration: Iterable[RaftPeer]) -> tuple[Address, ...]:
    """Raft addresses of the voters among some peers."""
    return tuple(peer.address for peer in configuration if peer.is_voter)


def raft_stats_of(status: RaftStatus) -> RaftStats:
    """How far the log of a server is."""
    return RaftStats(contact_text(status), status.last_log_index, status.last_log_term)


def contact_text(status: RaftStatus) -> str:
    """How long ago the leader was heard: `0` at the leader itself, `never`, or a duration."""
    if status.role == "Leader":
        return "0"
    return "never" if status.last_contact is None else duration_text(status.last_contact)
