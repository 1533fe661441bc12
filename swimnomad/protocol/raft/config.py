"""Raft node settings: Nomad's timings, and limits on everything that can grow.

The timings are interdependent. Heartbeats must be much more frequent than election timeouts, or
healthy leaders are deposed. The lease must not exceed the heartbeat timeout, or an old leader could
still consider itself leader after the next one is elected.
"""

from msgspec import UNSET, UnsetType

from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.protocol.raft.servers import TEXT_BYTES_MAX, ServerAddress, ServerId

HEARTBEATS_PER_TIMEOUT = 10
MULTIPLIER_MAX = 10

SERVERS_MAX = 64
"""Default limit on the number of servers in a configuration."""


class RaftConfig(Value, frozen=True):
    """Raft settings. Durations are in seconds.

    Source: hashicorp/raft v1.1.3, config.go.
    """

    id: ServerId
    address: ServerAddress

    heartbeat_timeout: float = 1.0
    """Time without leader contact before a follower starts an election (1x to 2x jitter).

    A follower also refuses to vote for this long after hearing from a leader.
    """
    election_timeout: float = 1.0
    """Time after which a candidate starts a new election (1x to 2x jitter)."""
    leader_lease: float = 0.5
    """Time without contact from a quorum after which a leader steps down."""
    commit_interval: float = 0.05
    """Delay before idle followers are sent a new commit index (1x to 2x jitter)."""
    retry_backoff: float = 0.01
    """Initial delay after a replication failure. It doubles with each further failure."""
    retry_backoff_max: float = 1.0
    snapshot_interval: float = 120.0
    """Interval between snapshot checks (1x to 2x jitter)."""
    snapshot_threshold: int = 8192
    """Number of new entries that triggers a snapshot."""
    trailing_entries: int = 10_240
    """Number of entries kept after a snapshot, so that a slightly lagging follower can catch up
    without a full snapshot transfer."""
    pre_vote: bool = True
    """Whether to run a pre-vote before each election; see `elections`."""
    periodic_timer: bool | UnsetType = UNSET
    """Whether a follower notices a silent leader only at periodic checks, as in hashicorp/raft;
    see `elections`. Unset means no, and is left out of journals."""
    guards_identity: bool | UnsetType = UNSET
    """Whether to allow for servers that lose their disks or trade addresses; see `eligibility`,
    `elections` and `changes`. Unset in simulated products, and in journals before format 6."""

    append_entries_max: int = 64
    """Maximum number of entries per message."""
    append_bytes_max: int = 1_048_576
    """Maximum bytes of entry data per message. A single entry may exceed it."""
    appends_in_flight_max: int = 128
    """Maximum number of unanswered appends per follower."""
    heartbeats_in_flight_max: int = 16
    """Maximum number of unanswered heartbeats per follower. The oldest is dropped first."""
    proposals_max: int = 4096
    """Maximum number of pending writes and membership changes."""
    reads_max: int = 4096
    """Maximum number of pending reads."""
    entry_bytes_max: int = 8_388_608
    """Maximum size of a proposed or received entry, in bytes."""
    received_entries_max: int = 1024
    """Maximum number of entries accepted in one message."""
    snapshot_bytes_max: int = 1_073_741_824
    """Maximum size of a received snapshot, in bytes."""
    servers_max: int = SERVERS_MAX
    """Maximum number of servers in a configuration."""
    introduced_max: int = 4096
    """Maximum number of addresses kept from each `Introduce` list (local and foreign)."""
    apply_entries_max: int = 256
    """Maximum number of entries in one `Apply` effect."""

    def validate(self) -> None:
        """Check every field.

        Raises:
            UsageError: If a field is invalid. The message names it and the valid range.
        """
        for name in ("id", "address"):
            text = getattr(self, name)
            if not 0 < len(text) <= TEXT_BYTES_MAX:
                raise UsageError(f"{name} must have 1 to {TEXT_BYTES_MAX} characters, got {text!r}")
        for name in DURATIONS:
            if not getattr(self, name) > 0:
                raise UsageError(f"{name} must be greater than 0, got {getattr(self, name)}")
        if self.leader_lease > self.heartbeat_timeout:
            # Otherwise another leader could be elected while this one still trusts its lease.
            raise UsageError(
                f"leader_lease {self.leader_lease} must not exceed"
                f" heartbeat_timeout {self.heartbeat_timeout}"
            )
        for name in COUNTS:
            least = 0 if name == "trailing_entries" else 1
            value = getattr(self, name)
            if value < least:
                raise UsageError(f"{name} must be at least {least}, got {value}")


DURATIONS = (
    "heartbeat_timeout",
    "election_timeout",
    "leader_lease",
    "commit_interval",
    "retry_backoff",
    "retry_backoff_max",
    "snapshot_interval",
)

COUNTS = tuple(
    name
    for name in RaftConfig.__struct_fields__
    if name.endswith(("_max", "_threshold", "_entries")) and name not in DURATIONS
)

ELECTION_ROUNDS = 4
"""The rounds that an election may take. About one round in ten has no winner."""
NOMAD_TIMINGS = {
    "heartbeat_timeout": 1.0,
    "election_timeout": 1.0,
    "leader_lease": 0.5,
    "commit_interval": 0.05,
    "retry_backoff_max": 1.0,
}
"""The timings that `raft_multiplier` scales, at a multiplier of 1."""


def timings(multiplier: float = 1.0) -> dict[str, float]:
    """Return Nomad's timings for a `raft_multiplier`, as `RaftConfig` fields.

    Raises:
        UsageError: If the multiplier is outside (0, 10]. Nomad accepts 1 to 10; smaller values are
            for demos.
    """
    if not 0 < multiplier <= MULTIPLIER_MAX:
        raise UsageError(
            f"raft multiplier must be greater than 0 and at most {MULTIPLIER_MAX}, got {multiplier}"
        )
    return {name: seconds * multiplier for name, seconds in NOMAD_TIMINGS.items()}


def election_time_max(heartbeat_timeout: float, election_timeout: float) -> float:
    """Return the seconds in which a connected majority replaces a silent leader."""
    return 2 * heartbeat_timeout + ELECTION_ROUNDS * 2 * election_timeout


def heartbeat_gap(heartbeat_timeout: float) -> float:
    """Return the longest time between two heartbeats: their interval plus its jitter."""
    return 2 * heartbeat_timeout / HEARTBEATS_PER_TIMEOUT
