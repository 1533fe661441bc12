"""Inputs to a core. Facts are named in the past tense, commands in the imperative.

Inputs are plain values, so a journal of `(now, input)` pairs can replay a node.
"""

from typing import final

from swimnomad.base.names import Address, Operation, Stream
from swimnomad.base.timers import TimerFired
from swimnomad.base.values import Value


class Timer(Value, frozen=True, gc=False):
    """Base class of timer keys. Setting a timer replaces any timer with an equal key."""


class Start(Value, frozen=True):
    """Start the node once its sockets are bound. Must be sent exactly once, as the first input.

    `advertise` is the address that peers should use, with a non-zero port. `incarnation` is 1 for
    a new node.
    """

    advertise: Address
    incarnation: int = 1


class KnownNode(Value, frozen=True):
    """A member as described by an alive message. The fields match `NodeView`."""

    name: str
    ip: bytes
    port: int
    meta: bytes
    versions: bytes
    incarnation: int = 1


class Roster(Value, frozen=True, eq=False):
    """The members of a pool, with unique names.

    Compared by identity, so that nodes sharing a roster also share the data cached for it.
    """

    nodes: tuple[KnownNode, ...]


class Converge(Value, frozen=True):
    """Start in a converged state, with every member of `roster` already known to be alive.

    Must directly follow `Start`, and the roster must include the local node. No events or
    broadcasts result, and push/pulls are spread over their whole interval, as in a long-running
    cluster. This is not part of the protocol: it lets a simulation skip the initial join storm.

    With `randomizes_phases`, the pass over the probe targets and each of Serf's periodic timers
    also start at a random point.
    """

    roster: Roster
    randomizes_phases: bool = False


class LetTicksRest(Value, frozen=True):
    """Set whether idle gossip ticks are skipped.

    A node with nothing to gossip suspends its ticks and later resumes on the original schedule, so
    its behaviour is unchanged unless a skipped tick would have been late (see `gossip`). The
    simulator enables this except during faults, and embedded members always do.
    """

    allowed: bool


@final
class DatagramReceived(Value, frozen=True, gc=False):
    """A UDP datagram arrived from `source`."""

    data: bytes
    source: Address


class StreamOpened(Value, frozen=True):
    """A peer connected to our TCP port; `stream` is inbound and new."""

    stream: Stream
    peer: Address


class StreamReceived(Value, frozen=True):
    """More bytes arrived on a stream. `data` is in order and never empty."""

    stream: Stream
    data: bytes


class StreamEnded(Value, frozen=True):
    """The peer closed its side of the stream. Writing is still possible."""

    stream: Stream


class StreamFailed(Value, frozen=True):
    """A stream could not be opened or was broken. `reason` is the system's error message.

    The stream is already closed, so no `CloseStream` follows.
    """

    stream: Stream
    reason: str


class DeferrableTimer(Timer, frozen=True):
    """A timer for low-priority work, which a busy driver may run after everything else."""


class TimerSkipped(Value, frozen=True):
    """A periodic timer was withheld from `due` until now, because the pool was idle.

    The node continues as if every tick had happened and found nothing. This is not part of the
    protocol: it lets a simulation skip idle time; see `sim/idle.py`.
    """

    timer: Timer
    due: float
    counts_empty_ticks: bool = False
    """Whether some ticks find no member to probe, as in small pools. False in journals of 0.3.0."""


class JoinTarget(Value, frozen=True):
    """One resolved address to join. `name` is the node name if known, else empty."""

    address: Address
    name: str = ""


class Join(Value, frozen=True):
    """Push/pull with each target in order; `JoinFinished` reports the outcome."""

    operation: Operation
    targets: tuple[JoinTarget, ...]
    ignore_old: bool = False
    """Whether Serf should discard user events that predate the join."""


class Leave(Value, frozen=True):
    """Leave the pool gracefully. `LeaveFinished` follows once the leave has been broadcast."""

    operation: Operation


class UpdateMeta(Value, frozen=True):
    """Replace and broadcast the node's metadata (at most 512 bytes). Emits `UpdateFinished`."""

    operation: Operation
    meta: bytes


class SendUserMessage(Value, frozen=True):
    """Send an application message to one node in its own UDP packet, without piggybacking.

    `node` is the receiver's name if known, else empty.
    """

    to: Address
    payload: bytes
    node: str = ""


class SendUserStream(Value, frozen=True):
    """Send an application message over a new TCP connection. Emits `UserStreamEnded`."""

    to: Address
    payload: bytes


class Shutdown(Value, frozen=True):
    """Stop immediately without notifying peers. Closes all streams and cancels all timers."""


SwimInput = (
    Start
    | Converge
    | LetTicksRest
    | DatagramReceived
    | StreamOpened
    | StreamReceived
    | StreamEnded
    | StreamFailed
    | TimerFired[Timer]
    | TimerSkipped
    | Join
    | Leave
    | UpdateMeta
    | SendUserMessage
    | SendUserStream
    | Shutdown
)
"""Union of all inputs that `SwimNode.handle` accepts."""
