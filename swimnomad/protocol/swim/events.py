"""Events that the gossip layer emits to the layer above and to observers.

Events are effects, so journals record them, and a new event type would change existing journals.
Purely informational output is therefore a diagnostic instead; see `remarks`.
"""

from swimnomad.base.names import Address, Operation
from swimnomad.errors import DropReason
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.inputs import JoinTarget


class NodeView(Event, frozen=True, gc=False):
    """Snapshot of a member at the time of an event. Base class of the node events.

    `ip` is 4 or 16 bytes, exactly as received. `versions` holds the six bytes PMin, PMax, PCur,
    DMin, DMax and DCur. `meta` is at most 512 bytes and may be empty.
    """

    name: str
    ip: bytes
    port: int
    meta: bytes
    versions: bytes
    incarnation: int


class NodeJoined(NodeView, frozen=True):
    """A previously unknown, dead or departed member became alive."""


class NodeLeft(NodeView, frozen=True):
    """A member was declared dead, or left gracefully if `on_purpose` is true."""

    on_purpose: bool


class NodeUpdated(NodeView, frozen=True):
    """A live member's metadata changed."""


class NodeSuspected(NodeView, frozen=True):
    """`accuser` reported a live member as suspect. Informational only."""

    accuser: str


class NodeRecovered(NodeView, frozen=True):
    """A suspect member is alive again. Informational only."""


class SelfRefuted(Event, frozen=True):
    """The local node refuted a claim about itself by advancing to `incarnation`."""

    incarnation: int
    claim: str
    accuser: str


class NameConflictSeen(Event, frozen=True):
    """Two nodes claim the same name. `existing` was kept and `other` was rejected."""

    existing: NodeView
    other: NodeView


class UserMessageReceived(Event, frozen=True, gc=False):
    """A non-empty application message arrived, over TCP if `by_stream` is true."""

    payload: bytes
    source: Address
    by_stream: bool


class UserStreamEnded(Event, frozen=True):
    """The message of a `SendUserStream` has been written to its connection, or has been lost."""

    to: Address


class UserStateReceived(Event, frozen=True):
    """A merged push/pull carried non-empty application state."""

    state: bytes
    is_join: bool


class PingCompleted(Event, frozen=True, gc=False):
    """A direct probe was acknowledged after `rtt` seconds, with the target's `payload`."""

    node: str
    rtt: float
    payload: bytes


class JoinFinished(Event, frozen=True):
    """A `Join` has tried all targets. `joined` counts the successes; `failures` lists the rest."""

    operation: Operation
    joined: int
    failures: tuple[tuple[JoinTarget, str], ...]


class LeaveFinished(Event, frozen=True):
    """The node has left. `heard` is false if the broadcast timed out."""

    operation: Operation
    heard: bool


class UpdateFinished(Event, frozen=True):
    """New metadata is in effect. `heard` is false if the broadcast timed out."""

    operation: Operation
    heard: bool


class ExchangeFailed(Event, frozen=True):
    """A periodic or inbound push/pull failed. Join failures are reported by `JoinFinished`."""

    peer: Address
    reason: str


class InputDropped(Event, frozen=True):
    """Input from a peer was discarded for the given `reason`.

    `kind` names the counter `dropped.<kind>`. `category` is the reason under which a result counts
    the message.
    """

    source: Address
    reason: str
    kind: str = ""
    category: DropReason = "invalid"


class HealthChanged(Event, frozen=True):
    """The local health score (awareness) is now `score`; 0 is healthy."""

    score: int
