"""Events of the Serf layer. Gossip-layer events that it does not consume pass through."""

import enum
from collections.abc import Mapping

import msgspec

from swimnomad.base.names import Operation
from swimnomad.base.values import Value
from swimnomad.errors import DropReason
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.inputs import JoinTarget


class Lifecycle(enum.IntEnum):
    """Lifecycle state of the local node. It only moves forward, and the values match Serf's."""

    ALIVE = 0
    LEAVING = 1
    LEFT = 2
    SHUTDOWN = 3

    @property
    def text(self) -> str:
        """The lowercase name used in the HTTP API, the CLI and journals."""
        return self.name.lower()


class Status(enum.IntEnum):
    """Status of a Serf member. The values match the wire format."""

    NONE = 0
    ALIVE = 1
    LEAVING = 2
    LEFT = 3
    FAILED = 4

    @property
    def text(self) -> str:
        """The lowercase name used in the HTTP API, the CLI and journals."""
        return self.name.lower()


class Member(Value, frozen=True, gc=False):
    """An immutable snapshot of a Serf member.

    `ip` is 4 or 16 bytes. `versions` holds PMin, PMax, PCur, DMin, DMax and DCur. `leave_time` is
    the local time in seconds at which the member failed or left, or None.
    """

    name: str
    ip: bytes
    port: int
    tags: Mapping[str, str]
    status: Status
    versions: bytes
    status_ltime: int = 0
    leave_time: float | None = None


class MemberEvent(Event, frozen=True, gc=False):
    """Base class of member events. `member` is the record after the change."""

    member: Member


class MemberJoined(MemberEvent, frozen=True):
    """A member joined or rejoined the pool."""


class MemberLeft(MemberEvent, frozen=True):
    """A member left gracefully, or a failed member was force-left if `forced` is true."""

    forced: bool = False


class MemberFailed(MemberEvent, frozen=True):
    """A member disappeared without announcing a leave."""


class MemberUpdated(MemberEvent, frozen=True):
    """A member's tags or address changed."""


class MemberReaped(MemberEvent, frozen=True):
    """A member was removed from the table by expiry or pruning. `member` is its last record."""


class UserEventReceived(Event, frozen=True):
    """A user event was seen for the first time. Includes events sent by the local node."""

    ltime: int
    name: str
    payload: bytes
    coalesce: bool


class NameConflict(Event, frozen=True):
    """A second node claimed `name` and was rejected. `is_ours` is true for the local name."""

    name: str
    is_ours: bool
    existing: str
    other: str


class NameVoteFinished(Event, frozen=True):
    """Result of a name conflict vote, in which this node got `matching` of `answers` votes.

    If `is_lost` is true, the node shuts down without leaving, because a leave would also remove
    the other node with that name.
    """

    matching: int
    answers: int
    is_lost: bool


class Outcome(Event, frozen=True):
    """Base class of command results. `error` is empty on success.

    If `may_have_happened` is true, the change may have taken effect despite the error.
    """

    operation: Operation
    error: str = ""
    may_have_happened: bool = False


class ForceLeaveFinished(Outcome, frozen=True):
    """Outcome of `ForceLeave`."""


class TagsFinished(Outcome, frozen=True):
    """Outcome of `SetTags`."""


class UserEventFinished(Outcome, frozen=True):
    """Outcome of `SendUserEvent`."""


class QueryReceived(Event, frozen=True):
    """A query for the application passed all filters. Includes the local node's own queries.

    Respond within `timeout` seconds by sending `AnswerQuery` with the same `ltime` and `id`.
    """

    ltime: int
    id: int
    name: str
    payload: bytes
    timeout: float


class QuerySent(Event, frozen=True):
    """The local node sent a query. Its replies follow this event and have the same `ltime`.

    `command` is the operation ID of the `SendQuery`. Query names need not be unique, so use `ltime`
    to match replies.
    """

    command: Operation
    ltime: int


class QueryReplied(Event, frozen=True):
    """The first ack (`payload` is None) or first response from `node` to a local query."""

    ltime: int
    name: str
    node: str
    payload: bytes | None


class QueryFinished(Outcome, frozen=True):
    """Outcome of `SendQuery`, with the acks and responses in order of arrival."""

    name: str = ""
    acks: tuple[str, ...] = ()
    answers: tuple[tuple[str, bytes], ...] = ()


class AnswerFinished(Outcome, frozen=True):
    """Outcome of `AnswerQuery`: whether the answer was sent."""


class RejoinFinished(Event, frozen=True):
    """A restarted node finished trying to rejoin its pool.

    Attributes:
        by: The member that answered, or None.
        tried: The number of members contacted.
    """

    by: JoinTarget | None
    tried: int


class KeyQueryAnswered(Event, frozen=True):
    """The node answered a key query such as `install-key` from `source`, or failed with `error`."""

    action: str
    source: str
    error: str


class KeysFinished(Outcome, frozen=True):
    """Outcome of `ChangeKeys`; `error` is set unless every node confirmed the change.

    Attributes:
        nodes: Number of alive members when the query was sent.
        responses: Number of members that responded.
        failures: Number of responses that reported a failure.
        messages: Error messages by node.
        keys: For `KeyAction.LIST`, the number of nodes that have each base64-encoded key.
        primary_keys: The number of nodes that use each key as their primary key.
    """

    nodes: int = 0
    responses: int = 0
    failures: int = 0
    messages: Mapping[str, str] = msgspec.field(default_factory=dict)
    keys: Mapping[str, int] = msgspec.field(default_factory=dict)
    primary_keys: Mapping[str, int] = msgspec.field(default_factory=dict)


class MessageDropped(Event, frozen=True):
    """A Serf message was dropped; `reason` says why.

    `category` is the reason under which a result counts the message.
    """

    reason: str
    category: DropReason = "invalid"


class QueueTooLong(Event, frozen=True):
    """A broadcast queue grew to `depth` messages, of which `dropped` were discarded."""

    queue: str
    depth: int
    dropped: int


class UpdateReceived(Event, frozen=True, gc=False):
    """The node holds a new version of an application's update. Ring entries have no such event."""

    key: int
    version: int
