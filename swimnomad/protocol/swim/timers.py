"""Timer keys of the gossip layer. Setting a timer replaces any timer with an equal key.

Each key identifies its subject (a sequence number, an incarnation or a stream), so a timer that
fires after it has become obsolete matches nothing and is harmless.
"""

from swimnomad.base.names import Operation, Stream
from swimnomad.protocol.swim.inputs import DeferrableTimer, Timer


class ProbeTick(Timer, frozen=True):
    """The next probe round is due."""


class GossipTick(DeferrableTimer, frozen=True):
    """The next gossip tick is due."""


class PushPullTick(Timer, frozen=True):
    """The next periodic push/pull is due."""


class ProbeTimeout(Timer, frozen=True):
    """Timeout of the direct ping in probe round `sequence`. Triggers indirect pings."""

    sequence: int


class ProbeDeadline(Timer, frozen=True):
    """Deadline that ends probe round `sequence`."""

    sequence: int


class RelayTimeout(Timer, frozen=True):
    """Timeout of ping `sequence`, which was sent on behalf of another node."""

    sequence: int


class SuspicionTimeout(Timer, frozen=True):
    """Suspicion timeout for `node` at the given `incarnation`."""

    node: str
    incarnation: int


class StreamDeadline(Timer, frozen=True):
    """Deadline for a TCP stream to complete."""

    stream: Stream


class OperationDeadline(Timer, frozen=True):
    """Deadline for the broadcast of a leave or metadata update."""

    operation: Operation
