"""Statistics for Nomad's `raft` stats block."""

import enum

from swimnomad.base.values import Value
from swimnomad.protocol.raft.messages import LogId
from swimnomad.protocol.raft.servers import Configuration, ServerAddress, ServerId


class State(enum.Enum):
    """A Raft node's state, with Nomad's names as values. See `node` for the transitions."""

    FOLLOWER = "Follower"
    PRE_CANDIDATE = "PreCandidate"
    """Running a pre-vote. Nomad has no such state, so it is displayed as candidate."""
    CANDIDATE = "Candidate"
    LEADER = "Leader"
    STOPPED = "Shutdown"

    @property
    def text(self) -> str:
        """The state's name as shown in Nomad's stats."""
        return "Candidate" if self is State.PRE_CANDIDATE else self.value


class NodeStats(Value, frozen=True):
    """A point-in-time summary of a Raft node.

    Attributes:
        num_peers: The number of other voters, or 0 if this node is not a voter.
        last_contact: Seconds since the last leader contact: 0 on the leader, None if never.
        voter_contacts: On the leader, the seconds since each other voter last replied.
        lagging: On the leader, the servers that are not known to be up to date.
        heartbeat_gap: The longest time in seconds between two heartbeats, if this node leads.
        applied_index: Equal to `commit_index`, because entries are applied once committed.
        owns_id: Whether no other server is known to have this node's ID.
        settled_index: An index that covers everything committed before this node started, or 0
            if not yet known.
        log_id: The ID of this node's log; see `eligibility`.
        is_newcomer: Whether this node does not count until a leader has admitted it.
    """

    state: State
    term: int
    leader: ServerAddress | None
    last_log_index: int
    last_log_term: int
    commit_index: int
    applied_index: int
    last_snapshot_index: int
    last_snapshot_term: int
    num_peers: int
    last_contact: float | None
    voter_contacts: tuple[float, ...]
    heartbeat_gap: float
    latest_configuration: Configuration
    latest_configuration_index: int
    is_configuration_committed: bool
    owns_id: bool
    settled_index: int
    lagging: tuple[ServerId, ...] = ()
    log_id: LogId = 0
    is_newcomer: bool = False
