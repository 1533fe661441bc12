"""Commands that the Serf layer adds to the inputs of the gossip layer."""

from __future__ import annotations

import enum

from swimnomad.base.names import Operation, Value
from swimnomad.protocol.swim.inputs import (
    Converge,
    DatagramReceived,
    Join,
    JoinTarget,
    Leave,
    LetTicksRest,
    Shutdown,
    Start,
    StreamEnded,
    StreamFailed,
    StreamOpened,
    StreamReceived,
    TimerFired,
)

# Filters are part of `SendQuery`; rooms that may not import `wire` take them from here.
from swimnomad.protocol.wire.serf_bodies import NodeFilter as NodeFilter
from swimnomad.protocol.wire.serf_bodies import QueryFilter as QueryFilter
from swimnomad.protocol.wire.serf_bodies import TagFilter as TagFilter


class KeyAction(enum.Enum):
    """Changes of gossip keys; the value is the end of the query's name."""

    INSTALL = "install-key"
    USE = "use-key"
    REMOVE = "remove-key"
    LIST = "list-keys"


class Rejoin(Value, frozen=True):
    """Go on with an earlier process's knowledge of the pool; `RejoinFinished` if it knew members.

    Comes right after `Start`, before anything from the network: an old event that slipped in before
    would be delivered a second time. `targets` are tried one at a time until one answers. The
    others are the newest Lamport times seen; events and queries up to these are known.
    """

    targets: tuple[JoinTarget, ...]
    member_ltime: int
    event_ltime: int
    query_ltime: int


class ForceLeave(Value, frozen=True):
    """Turn a failed member into a left one, or with `prune` erase it; `ForceLeaveFinished`."""

    operation: Operation
    node: str
    prune: bool = False


class SetTags(Value, frozen=True):
    """Replace the node's own tags; `TagsFinished`."""

    operation: Operation
    tags: tuple[tuple[str, str], ...]


class SendUserEvent(Value, frozen=True):
    """Broadcast a user event; `UserEventFinished`."""

    operation: Operation
    name: str
    payload: bytes
    coalesce: bool = False


class SendQuery(Value, frozen=True):
    """Send a query to every node that passes all `filters`; `QueryFinished` when the time is up.

    `timeout` is in seconds; 0 takes the default, which grows with the pool. Nodes that answer send
    their answer through `relay_factor` others as well.
    """

    operation: Operation
    name: str
    payload: bytes = b""
    filters: tuple[QueryFilter, ...] = ()
    wants_acks: bool = False
    relay_factor: int = 0
    timeout: float = 0.0


class AnswerQuery(Value, frozen=True):
    """Answer a `QueryReceived`, once; `AnswerFinished`."""

    operation: Operation
    ltime: int
    id: int
    payload: bytes


class ChangeKeys(Value, frozen=True):
    """Have every node install, use, remove or list gossip keys; `KeysFinished`."""

    operation: Operation
    action: KeyAction
    key: bytes = b""
    relay_factor: int = 0


SerfInput = (
    Start
    | Converge
    | LetTicksRest
    | DatagramReceived
    | StreamOpened
    | StreamReceived
    | StreamEnded
    | StreamFailed
    | TimerFired
    | Join
    | Leave
    | Rejoin
    | ForceLeave
    | SetTags
    | SendUserEvent
    | SendQuery
    | AnswerQuery
    | ChangeKeys
    | Shutdown
)
"""Everything `SerfNode.handle` takes."""
