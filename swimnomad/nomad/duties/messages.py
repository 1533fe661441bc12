"""What comes into the duties of a server, and what they ask for.

An effect with a number is reported on by one input with that number, when it is done or has failed;
what is never reported on holds up those behind it until the lead changes. Deadlines of timers are
absolute, in seconds of the node's clock. `StandAside` and `TakePart` are for Raft as they are.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Any, Final, Literal

from swimnomad.base.names import Address, Value
from swimnomad.errors import OperationError
from swimnomad.nomad.api.operations import Answered, Read
from swimnomad.nomad.api.status import RaftStats, ServerIdentity
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.state.commands import Command
from swimnomad.nomad.state.outcomes import Refused
from swimnomad.protocol.raft.inputs import StandAside, TakePart
from swimnomad.protocol.serf.events import MemberEvent

IDENTITY_TIME: Final = 2.0
"""Seconds that a server may take to say who it is."""
PEERS_TIME: Final = 5.0
"""Seconds that a server may take to tell its peers."""
STATS_TIME: Final = 2.0
"""Seconds that a server may take to tell how far it is."""
BOOTSTRAP_TIME: Final = 10.0
"""Seconds that the disk may take for the first entry."""
REGION_TIME: Final = 330.0
"""Seconds that another region may take: a read that waits for a change takes up to 319."""

# --- inputs ---------------------------------------------------------------------------------------


class Started(Value, frozen=True):
    """The server is up: its log is read, its gossip runs."""


class MemberChanged(Value, frozen=True):
    """Gossip announced something about a member."""

    event: MemberEvent


class LeadBegan(Value, frozen=True):
    """This server leads, and has applied everything that was committed before.

    To be fed before any request is answered by this leader: only then heartbeats are accepted.
    """


class LeadEnded(Value, frozen=True):
    """This server leads no more."""


class TimerFired(Value, frozen=True):
    """A timer is due."""

    timer: DutyTimer


class IdentityReported(Value, frozen=True):
    """Outcome of `AskIdentity`: who answered, or without anybody the error."""

    number: int
    identity: ServerIdentity | None
    error: str = ""


class RegionIsForeign(Value, frozen=True):
    """Before this server joined anybody: its region belongs to real Nomad servers.

    May come before `Started`: then this server knows it from an earlier run.
    """


class SenderRefused(Value, frozen=True):
    """Raft has refused a request: it does not know the server of this address (`ip:port`)."""

    sender: str


class PeersReported(Value, frozen=True):
    """Outcome of `AskPeers`: the Raft peers that each server reported, None where it failed."""

    number: int
    answers: Mapping[str, tuple[str, ...] | None]


class StatsReported(Value, frozen=True):
    """Outcome of `AskStats`, by member name, None where it failed; `wall_time` is of the epoch."""

    number: int
    answers: Mapping[str, RaftStats | None]
    wall_time: float


class Finished(Value, frozen=True):
    """Outcome of `Propose`, `ChangePeer`, `ConfirmLead`; `error` is empty on success.

    A proposal that found its condition not met has succeeded all the same.
    """

    number: int
    error: str = ""

    @classmethod
    def after(cls, number: int, outcome: object) -> Finished:
        """The report on a step with this outcome: an `OperationError`, or whatever it gave."""
        match outcome:
            case OperationError():
                return cls(number, str(outcome) or type(outcome).__name__)
            case Refused(text):
                return cls(number, text)
            case _:
                return cls(number)


class RegionAnswered(Value, frozen=True):
    """Outcome of `AskRegion`: the reply, or without one the error."""

    number: int
    reply: Answered | None
    error: str = ""


DutyInput = (
    Started
    | MemberChanged
    | LeadBegan
    | LeadEnded
    | TimerFired
    | IdentityReported
    | RegionIsForeign
    | SenderRefused
    | PeersReported
    | StatsReported
    | Finished
    | RegionAnswered
)

# --- effects --------------------------------------------------------------------------------------


class DutyTimer(enum.Enum):
    """What is done again and again, or once after a while."""

    ADMISSION = "ask servers who they are again"
    ORIGINAL = "ask whether the original of a copied disk runs"
    ASK_AGAIN = "ask servers for their peers again"
    SWEEP = "compare gossip with Raft's peers"
    AUTOPILOT = "clean up, promote"
    HEALTH = "ask servers how far they are"
    HEARTBEATS = "look at the deadlines of nodes"
    GARBAGE = "forget nodes that have been down for long"
    COPY_POLICIES = "copy policies from the authoritative region"
    COPY_TOKENS = "copy global tokens from the authoritative region"


class SetTimer(Value, frozen=True):
    """Feed `TimerFired(timer)` at `at`. Replaces the same timer."""

    timer: DutyTimer
    at: float


class CancelTimer(Value, frozen=True):
    """Forget the timer."""

    timer: DutyTimer


class AskIdentity(Value, frozen=True):
    """Ask who answers RPC at an address, for `IDENTITY_TIME`."""

    number: int
    address: Address


class IntroduceServers(Value, frozen=True):
    """Update the servers that Raft may accept messages from (`DutyNode.introduced`)."""


class GossipAs(Value, frozen=True):
    """Gossip as a server of `region` from now on.

    Leaders of real Nomad servers give a vote to every member that gossips as one of their region.
    """

    region: str


class AskPeers(Value, frozen=True):
    """Ask each of these servers `Status.Peers`, stale, for `PEERS_TIME`; report all together."""

    number: int
    servers: tuple[Server, ...]


class BootstrapRaft(Value, frozen=True):
    """Write the first configuration. Failure is for the driver to log; nothing follows."""

    peers: tuple[RaftPeer, ...]


class AskStats(Value, frozen=True):
    """Ask each of these servers `Status.RaftStats`, for `STATS_TIME`; report all together."""

    number: int
    servers: tuple[Server, ...]


class AskRegion(Value, frozen=True):
    """Ask a server of another region, for `REGION_TIME`."""

    number: int
    server: Server
    request: Read[Any]


class StopAsking(Value, frozen=True):
    """Nobody waits any more for the answer to `AskRegion` of this number; it is not reported."""

    number: int


class ConfirmLead(Value, frozen=True):
    """Have a quorum confirm that this server leads (`Consensus.read_index`)."""

    number: int


class Propose(Value, frozen=True):
    """Have a command kept. Its wall times are those of the clock `wall_time` given to the core."""

    number: int
    command: Command


class ChangePeer(Value, frozen=True):
    """Let a server take part, count, or take part no longer. One at a time is asked for."""

    number: int
    action: Literal["add", "remove"]
    peer: RaftPeer


class ForceLeave(Value, frozen=True):
    """Turn a failed member into a left one."""

    name: str


class Log(Value, frozen=True):
    """Write a line."""

    level: Literal["debug", "info", "warn", "error"]
    message: str


DutyEffect = (
    SetTimer
    | CancelTimer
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
