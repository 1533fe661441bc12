"""Events of the Serf layer. Gossip-layer events that it does not consume pass through."""

from __future__ import annotations

import enum
from collections.abc import Mapping

import msgspec

from swimnomad.base.names import Operation, Value
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.inputs import JoinTarget


class Status(enum.IntEnum):
    """Status of a Serf member, with the numbers of the wire."""

    NONE = 0
    ALIVE = 1
    LEAVING = 2
    LEFT = 3
    FAILED = 4

    @property
    def text(self) -> str:
        """The word used in HTTP, CLI and journal."""
        return self.name.lower()


class Member(Value, frozen=True, gc=False):
    """A Serf member as it stood at one moment.

    `ip` is 4 or 16 bytes, `versions` PMin PMax PCur DMin DMax DCur; `leave_time` is the node's
    clock (seconds) when it failed or left, None before.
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
    """Base of the member events; `member` is the record after the change."""

    member: Member


class MemberJoined(MemberEvent, frozen=True):
    """A member is alive that was not: new, or back."""


class MemberLeft(MemberEvent, frozen=True):
    """A member left on purpose, or (`forced`) a failed one was declared left."""

    forced: bool = False


class MemberFailed(MemberEvent, frozen=True):
    """A member is gone without a leave intent."""


class MemberUpdated(MemberEvent, frozen=True):
    """A member's tags or address changed."""


class MemberReaped(MemberEvent, frozen=True):
    """A member was forgotten: too long failed or left, or pruned. `member` is its last record."""


class UserEventReceived(Event, frozen=True):
    """A user event, our own included, seen for the first time."""

    ltime: int
    name: str
    payload: bytes
    coalesce: bool


class NameConflict(Event, frozen=True):
    """Two nodes claim `name`; `is_ours` if it is our own. The second claim was refused."""

    name: str
    is_ours: bool
    existing: str
    other: str


class NameVoteFinished(Event, frozen=True):
    """Result of a vote on this node's name: `matching` of the `answers` named this node.

    If the vote `is_lost`, the node shuts down without leaving: a leave would make the other one of
    that name leave.
    """

    matching: int
    answers: int
    is_lost: bool


class Outcome(Event, frozen=True):
    """Base of the outcomes of commands; `error` is empty on success.

    `may_have_happened`: the change may be in effect in spite of the `error`.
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
    """A query for the application, our own included; it passed every filter.

    `AnswerQuery` with this `ltime` and `id` answers it, for `timeout` seconds from now.
    """

    ltime: int
    id: int
    name: str
    payload: bytes
    timeout: float


class QuerySent(Event, frozen=True):
    """A query of our own is on its way; its replies have the same `ltime` and come after this.

    `command` is the operation of its `SendQuery`. Two open queries may have the same name; the
    `ltime` tells their replies apart.
    """

    command: Operation
    ltime: int


class QueryReplied(Event, frozen=True):
    """The first ack (`payload` None) or the first answer of `node` to query `name` of our own."""

    ltime: int
    name: str
    node: str
    payload: bytes | None


class QueryFinished(Outcome, frozen=True):
    """Outcome of `SendQuery`: nodes that acknowledged it, and answers, in order of arrival."""

    name: str = ""
    acks: tuple[str, ...] = ()
    answers: tuple[tuple[str, bytes], ...] = ()


class AnswerFinished(Outcome, frozen=True):
    """Outcome of `AnswerQuery`: whether the answer was sent."""


class RejoinFinished(Event, frozen=True):
    """A restarted node has joined its pool again, or none of its known members answered.

    Attributes:
        by: The member that answered; None if none did.
        tried: How many were asked.
    """

    by: JoinTarget | None
    tried: int


class KeyQueryAnswered(Event, frozen=True):
    """This node has answered a key query (`install-key`, …) of `source`; `error` if it failed."""

    action: str
    source: str
    error: str


class KeysFinished(Outcome, frozen=True):
    """Outcome of `ChangeKeys`; `error` is set unless every node confirmed the change.

    Attributes:
        nodes: Alive members when the query was sent.
        responses: How many of them answered.
        failures: How many of these reported a failure.
        messages: Error texts by node.
        keys: For `KeyAction.LIST`: each key in base64, and how many nodes have it.
        primary_keys: Likewise, how many encrypt with it.
    """

    nodes: int = 0
    responses: int = 0
    failures: int = 0
    messages: Mapping[str, str] = msgspec.field(default_factory=dict)
    keys: Mapping[str, int] = msgspec.field(default_factory=dict)
    primary_keys: Mapping[str, int] = msgspec.field(default_factory=dict)


class MessageDropped(Event, frozen=True):
    """A Serf message was dropped; `reason` says why."""

    reason: str


class QueueTooLong(Event, frozen=True):
    """A broadcast queue (`intent`, `query`, `event`) held `depth` messages; `dropped` were cut."""

    queue: str
    depth: int
    dropped: int
