"""Inputs and effects of the server duties state machine.

Every numbered effect produces one input with the same number, on success or failure. A pending
effect blocks later ones until leadership changes. Timer deadlines are absolute, in seconds on the
node's clock. `StandAside` and `TakePart` are passed to Raft unchanged.
"""

import enum
from collections.abc import Mapping
from typing import Any, Final, Literal

from swimnomad.base.names import Address
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.base.values import Value
from swimnomad.errors import OperationError
from swimnomad.nomad.api.operations import Answered, Read
from swimnomad.nomad.api.status import RaftStats, ServerIdentity
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.state.commands import Command, Refused
from swimnomad.protocol.raft.inputs import StandAside, TakePart
from swimnomad.protocol.raft.messages import Founders
from swimnomad.protocol.serf.events import MemberEvent

IDENTITY_TIME: Final = 2.0
"""Timeout in seconds for an identity check."""
PEERS_TIME: Final = 5.0
"""Timeout in seconds for querying a server's Raft peers."""
STATS_TIME: Final = 2.0
"""Timeout in seconds for querying a server's Raft statistics."""
BOOTSTRAP_TIME: Final = 10.0
"""Timeout in seconds for writing the first log entry to disk."""
REGION_TIME: Final = 330.0
"""Timeout in seconds for a cross-region request. A blocking query can take up to 319 s."""


class DutyTimer(enum.Enum):
    """The periodic and one-shot timers of the server duties."""

    ADMISSION = "retry identity checks"
    ORIGINAL = "check for a duplicate node ID"
    ASK_AGAIN = "retry bootstrapping"
    DEFERRED = "retry deferred changes of peers"
    SWEEP = "compare gossip with Raft's peers"
    AUTOPILOT = "clean up, promote"
    HEALTH = "poll server health"
    HEARTBEATS = "check heartbeat deadlines"
    GARBAGE = "collect garbage"
    COPY_POLICIES = "copy policies from the authoritative region"
    COPY_TOKENS = "copy global tokens from the authoritative region"


# --- inputs ---------------------------------------------------------------------------------------


class Started(Value, frozen=True):
    """The server has loaded its log and started gossiping."""


class MemberChanged(Value, frozen=True):
    """Gossip reported a member event."""

    event: MemberEvent


class LeadBegan(Value, frozen=True):
    """This server became leader and has applied all previously committed entries.

    Deliver this before the new leader handles any request, or it will reject heartbeats.
    """


class LeadEnded(Value, frozen=True):
    """This server lost leadership."""


class LeaderMissed(Value, frozen=True):
    """This server's election timer expired."""


class IdentityReported(Value, frozen=True):
    """Result of `AskIdentity`: the server's identity, or None and an error."""

    number: int
    identity: ServerIdentity | None
    error: str = ""


class RegionIsForeign(Value, frozen=True):
    """The region was found to belong to real Nomad servers before this server joined it.

    May arrive before `Started` if this is known from an earlier run.
    """


class SenderRefused(Value, frozen=True):
    """Raft rejected a request from an unknown server at this `ip:port` address."""

    sender: str


class PeersReported(Value, frozen=True):
    """Result of `AskPeers`: each server's Raft peers, or None if the request failed."""

    number: int
    answers: Mapping[str, tuple[str, ...] | None]


class StatsReported(Value, frozen=True):
    """Result of `AskStats` by member name, with None for failures. `wall_time` is Unix time."""

    number: int
    answers: Mapping[str, RaftStats | None]
    wall_time: float


class Finished(Value, frozen=True):
    """Result of `Propose`, `ChangePeer` or `ConfirmLead`. `error` is empty on success.

    A conditional write whose condition was not met still counts as a success.
    """

    number: int
    error: str = ""

    @classmethod
    def after(cls, number: int, outcome: object) -> Finished:
        """Build the input from an operation's result, which may be an `OperationError`."""
        match outcome:
            case OperationError():
                return cls(number, str(outcome) or type(outcome).__name__)
            case Refused(text):
                return cls(number, text)
            case _:
                return cls(number)


class RegionAnswered(Value, frozen=True):
    """Result of `AskRegion`: the reply, or None and an error."""

    number: int
    reply: Answered | None
    error: str = ""


DutyInput = (
    Started
    | MemberChanged
    | LeadBegan
    | LeadEnded
    | LeaderMissed
    | TimerFired[DutyTimer]
    | IdentityReported
    | RegionIsForeign
    | SenderRefused
    | PeersReported
    | StatsReported
    | Finished
    | RegionAnswered
)

# --- effects --------------------------------------------------------------------------------------


class AskIdentity(Value, frozen=True):
    """Request the identity of the server at an RPC address, with timeout `IDENTITY_TIME`."""

    number: int
    address: Address


class IntroduceServers(Value, frozen=True):
    """Update the servers that Raft may accept messages from (`DutyNode.introduced`)."""


class GossipAs(Value, frozen=True):
    """Advertise this server as belonging to `region`.

    A real Nomad leader makes every server that gossips in its region a voter.
    """

    region: str


class AskPeers(Value, frozen=True):
    """Send a stale `Status.Peers` query to each server, with timeout `PEERS_TIME`."""

    number: int
    servers: tuple[Server, ...]


class BootstrapRaft(Value, frozen=True):
    """Write the first Raft configuration. No input follows; the driver logs any failure."""

    peers: tuple[RaftPeer, ...]
    founders: Founders = ()


class AskStats(Value, frozen=True):
    """Send `Status.RaftStats` to each server, with timeout `STATS_TIME`."""

    number: int
    servers: tuple[Server, ...]


class AskRegion(Value, frozen=True):
    """Send a request to a server in another region, with timeout `REGION_TIME`."""

    number: int
    server: Server
    request: Read[Any]


class StopAsking(Value, frozen=True):
    """Cancel the `AskRegion` request with this number. No result is delivered."""

    number: int


class ConfirmLead(Value, frozen=True):
    """Confirm this server's leadership with a quorum (`Consensus.read_index`)."""

    number: int


class Propose(Value, frozen=True):
    """Commit a command through Raft. Its timestamps come from the core's `wall_time` clock."""

    number: int
    command: Command


class ChangePeer(Value, frozen=True):
    """Add, promote or remove a Raft peer. Only one change is in flight at a time."""

    number: int
    action: Literal["add", "remove"]
    peer: RaftPeer


class ForceLeave(Value, frozen=True):
    """Mark a failed member as left."""

    name: str


class Log(Value, frozen=True):
    """Write a log message."""

    level: Literal["debug", "info", "warn", "error"]
    message: str


DutyEffect = (
    SetTimer[DutyTimer]
    | CancelTimer[DutyTimer]
    | AskIdentity
    | IntroduceServers
    | GossipAs
    | StandAside
    | TakePart
    | AskPeers
    | BootstrapRaft
    | AskStats
    | AskRegion
    | StopAsking
    | ConfirmLead
    | Propose
    | ChangePeer
    | ForceLeave
    | Log
)
