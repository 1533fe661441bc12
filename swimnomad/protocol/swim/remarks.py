"""Diagnostics for logs and recordings. The protocol does not depend on them.

They go to a listener instead of being emitted as events. Journals record every event, so a new
event type would make journals from earlier versions replay differently.
"""

from collections.abc import Callable
from typing import Literal

from swimnomad.base.names import Address, Operation, Stream
from swimnomad.base.values import Value
from swimnomad.protocol.swim.inputs import JoinTarget


class Remark(Value, frozen=True):
    """Base class of all diagnostics."""


NoteRemark = Callable[[Remark], None]
"""Callback for diagnostics. It must not raise or call the node."""


class StreamOnlyContact(Remark, frozen=True):
    """A member answered a probe over TCP but not over UDP."""

    node: str
    address: Address


class PublicWithoutKey(Remark, frozen=True):
    """The local node is gossiping unencrypted from a public IP address."""

    address: Address


class SuspicionEnded(Remark, frozen=True):
    """A suspicion ended because `node` refuted it, was marked failed or left.

    `confirmations` is the number of distinct accusers after the first. `left` is the number of
    seconds that remained until the timeout. `reserve` is what would have remained with
    2 * `confirmations` + 1 confirmations, and is negative if that timeout had already passed.
    """

    node: str
    confirmations: int
    left: float
    outcome: Literal["refuted", "failed", "left"]
    reserve: float = 0.0


class AddressUpdated(Remark, frozen=True):
    """The entry of a member that had failed or left was reclaimed by a new address."""

    node: str
    old: Address
    new: Address


class BroadcastsDropped(Remark, frozen=True):
    """`count` membership broadcasts were dropped because the queue reached `limit`."""

    count: int
    limit: int


class DirectPingTimedOut(Remark, frozen=True):
    """A member did not answer a UDP ping in time, so indirect and TCP pings follow."""

    node: str


class StreamPingFailed(Remark, frozen=True):
    """The TCP ping of a probe round failed before the round's deadline."""

    address: Address
    reason: str


class ProbeFailed(Remark, frozen=True):
    """A probe round ended without any ack. `stream` is its TCP ping, if that is still pending."""

    node: str
    stream: Stream | None


class StreamTimedOut(Remark, frozen=True):
    """A TCP connection reached its deadline and is about to be closed."""

    stream: Stream


class JoinAttempted(Remark, frozen=True):
    """A join is about to contact `target`. `operation` is negative if Serf itself started it."""

    operation: Operation
    target: JoinTarget


class JoinAttemptFailed(Remark, frozen=True):
    """The push/pull with one target of a join failed."""

    target: JoinTarget
    reason: str
