"""Events that the core announces."""

from __future__ import annotations

from swimnomad.base.names import Operation
from swimnomad.protocol.raft.effects import Event
from swimnomad.protocol.raft.servers import Configuration, ServerAddress


class BecameLeader(Event, frozen=True):
    """This node leads `term`. It may not have applied yet what earlier leaders committed.

    Propose a barrier, or read an index, to be sure that it has.
    """

    term: int


class LostLeadership(Event, frozen=True):
    """This node no longer leads; `reason` is text for people."""

    term: int
    reason: str


class LeaderChanged(Event, frozen=True):
    """The leader as far as this node knows; None: none is heard."""

    leader: ServerAddress | None
    term: int


class ElectionStarted(Event, frozen=True):
    """This node asks for votes in `term`, or (`is_pre_vote`) whether it would get them."""

    term: int
    is_pre_vote: bool


class ElectionAborted(Event, frozen=True):
    """No leader is heard, and this node may not stand for election; `reason` says why."""

    reason: str


class VoteFailed(Event, frozen=True):
    """A voter did not answer a request for its vote in `term`, or a pre-vote."""

    voter: ServerAddress
    term: int
    reason: str


class EntriesLost(Event, frozen=True):
    """This node had acknowledged entries that it does not hold; its log ends earlier.

    Its disk is an older copy, or was emptied. `memory` says what it must not do until `CaughtUp`.
    """

    acknowledged_index: int
    last_index: int


class CaughtUp(Event, frozen=True):
    """After `EntriesLost`, or with a copied log: this node has all that is committed by `index`."""

    index: int


class VoteDenied(Event, frozen=True):
    """A candidate (or one that asks before it becomes one) does not get this node's vote."""

    candidate: ServerAddress
    term: int
    reason: str


class ConfigurationChanged(Event, frozen=True):
    """A configuration is in force here, or (`is_committed`) can no longer be taken back."""

    configuration: Configuration
    index: int
    is_committed: bool


class ProposalDone(Event, frozen=True):
    """A write or membership change is committed and was applied (`Apply` came before)."""

    operation: Operation
    index: int


class StateReplaced(Event, frozen=True):
    """A saved state has taken the place of this server's, at `index` of the log.

    Announced by drivers: what entries mean is not for the core. A leader has to begin its duties
    anew.
    """

    index: int


class ReadReady(Event, frozen=True):
    """A read may be served: the state machine is at `index` or later."""

    operation: Operation
    index: int


class TransferDone(Event, frozen=True):
    """Leadership went to `leader`."""

    operation: Operation
    leader: ServerAddress


class OperationFailed(Event, frozen=True):
    """A command was not carried out, or its outcome is unknown.

    `may_have_happened` False: it certainly has not happened and never will by this command. Callers
    may then repeat it without doing it twice.
    """

    operation: Operation
    text: str
    may_have_happened: bool


class RequestRefused(Event, frozen=True):
    """A peer's request was refused; nothing has changed.

    `sender` is the server that the request names, `request` its kind.
    """

    sender: str
    request: str
    reason: str


class ReplyRefused(Event, frozen=True):
    """A peer's answer is impossible; it counts as a failed request."""

    sender: ServerAddress
    reason: str


class PeerFailed(Event, frozen=True):
    """Leader: replication to a server fails, first time after it worked."""

    address: ServerAddress
    reason: str


class PeerRecovered(Event, frozen=True):
    """Leader: replication to a server works again."""

    address: ServerAddress


class PeerForgot(Event, frozen=True):
    """Leader: a server no longer has entries that it acknowledged; its disk was emptied.

    It is sent everything again. Such a server breaks the promise that Raft relies on, see `memory`.
    """

    address: ServerAddress
    acknowledged_index: int


class NodeStopped(Event, frozen=True):
    """The node has ended for good."""

    reason: str
