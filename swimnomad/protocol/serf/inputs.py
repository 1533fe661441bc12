"""Commands that the Serf layer adds to the inputs of the gossip layer."""

import enum

from swimnomad.base.names import Operation
from swimnomad.base.timers import TimerFired
from swimnomad.base.values import Value
from swimnomad.protocol.swim import inputs as swim

# Re-exported for packages that build a `SendQuery` but may not import `wire`.
from swimnomad.protocol.wire.serf_bodies import NodeFilter as NodeFilter
from swimnomad.protocol.wire.serf_bodies import QueryFilter as QueryFilter
from swimnomad.protocol.wire.serf_bodies import TagFilter as TagFilter


class KeyAction(enum.Enum):
    """An operation on the gossip keyring. The value is the suffix of the query name."""

    INSTALL = "install-key"
    USE = "use-key"
    REMOVE = "remove-key"
    LIST = "list-keys"


class Rejoin(Value, frozen=True):
    """Restore a previous run's state and rejoin. Emits `RejoinFinished` if there are targets.

    Must directly follow `Start`, before any network input, or an old event could be delivered
    twice. `targets` are tried one at a time until one answers. The other fields are the latest
    Lamport times seen; events and queries up to those times are treated as duplicates.
    """

    targets: tuple[swim.JoinTarget, ...]
    member_ltime: int
    event_ltime: int
    query_ltime: int


class ForceLeave(Value, frozen=True):
    """Mark a failed member as left, or erase it with `prune`. Emits `ForceLeaveFinished`."""

    operation: Operation
    node: str
    prune: bool = False


class SetTags(Value, frozen=True):
    """Replace the local node's tags. Emits `TagsFinished`."""

    operation: Operation
    tags: tuple[tuple[str, str], ...]


class SendUserEvent(Value, frozen=True):
    """Broadcast a user event. Emits `UserEventFinished`."""

    operation: Operation
    name: str
    payload: bytes
    coalesce: bool = False


class SendQuery(Value, frozen=True):
    """Send a query to every node that passes all `filters`. Emits `QueryFinished` on timeout.

    `timeout` is in seconds, and 0 selects a default that grows with the pool. Each response is also
    relayed through `relay_factor` other nodes.
    """

    operation: Operation
    name: str
    payload: bytes = b""
    filters: tuple[QueryFilter, ...] = ()
    wants_acks: bool = False
    relay_factor: int = 0
    timeout: float = 0.0


class AnswerQuery(Value, frozen=True):
    """Respond to a `QueryReceived`, at most once. Emits `AnswerFinished`."""

    operation: Operation
    ltime: int
    id: int
    payload: bytes


class ChangeKeys(Value, frozen=True):
    """Install, use, remove or list gossip keys on every node. Emits `KeysFinished`."""

    operation: Operation
    action: KeyAction
    key: bytes = b""
    relay_factor: int = 0


class Update(Value, frozen=True, gc=False):
    """An application's message of `size` bytes. It replaces lower versions with the same key."""

    key: int
    version: int
    size: int


class SendUpdate(Value, frozen=True):
    """Gossip an update of the node's application. Each member emits `UpdateReceived` for it."""

    update: Update


class LoadUpdates(Value, frozen=True):
    """Hold updates as if they had arrived long ago, without events or broadcasts.

    This is not part of the protocol: it lets a simulation start converged, and skip idle time.
    """

    updates: tuple[Update, ...]


class StartHeartbeats(Value, frozen=True):
    """Gossip the node's ring entry after `delay` seconds, and then once in every `period`.

    `key` must be negative. A graceful leave sends a tombstone, unless `tombstone_size` is 0.
    """

    key: int
    size: int
    tombstone_size: int
    period: float
    delay: float = 0.0


SerfInput = (
    swim.Start
    | swim.Converge
    | swim.LetTicksRest
    | swim.DatagramReceived
    | swim.StreamOpened
    | swim.StreamReceived
    | swim.StreamEnded
    | swim.StreamFailed
    | TimerFired[swim.Timer]
    | swim.TimerSkipped
    | swim.Join
    | swim.Leave
    | Rejoin
    | ForceLeave
    | SetTags
    | SendUserEvent
    | SendQuery
    | AnswerQuery
    | ChangeKeys
    | SendUpdate
    | LoadUpdates
    | StartHeartbeats
    | swim.Shutdown
)
"""Union of all inputs that `SerfNode.handle` accepts."""
