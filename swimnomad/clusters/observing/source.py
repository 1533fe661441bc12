"""What one agent reports: a stream of events, and snapshots of its state."""

from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AbstractAsyncContextManager
from typing import Literal, NamedTuple, Protocol

import msgspec
from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.errors import SwimnomadError
from swimnomad.protocol.cluster_views import Seen

HEARTBEAT_INTERVAL = 1.0
"""Seconds between two heartbeats of a source."""
SEEN_BY_EVENT: Mapping[str, Seen] = {
    "member-joined": "alive",
    "member-left": "left",
    "member-failed": "failed",
    "member-reaped": "none",
}
_SEEN_BY_STATUS: Mapping[str, Seen] = {
    "alive": "alive",
    "leaving": "alive",
    "left": "left",
    "failed": "failed",
}


class Unavailable(SwimnomadError):
    """An agent is currently unavailable.

    Attributes:
        is_gone: Whether nothing is listening at its address.
        status: The HTTP status with which it refused the request, or 0.
    """

    def __init__(self, text: str, *, is_gone: bool = False, status: int = 0) -> None:
        super().__init__(text)
        self.is_gone = is_gone
        self.status = status


class AgentEvent(Value, frozen=True):
    """A line of `/v1/swimnomad/events`, or a log message in that form.

    `event` determines which fields are set.
    """

    event: str
    time: float = 0.0
    node: str = ""
    name: str = ""
    incarnation: int | None = None
    accuser: str | None = None
    claim: str = ""
    score: int = 0
    leader: str | None = None
    term: int = 0
    confirmations: int = 0
    left: float = 0.0
    outcome: Literal["refuted", "failed", "left"] = "refuted"
    forced: bool = False
    count: int = 0
    ltime: int | None = None
    payload: str | None = None


class ListedMember(Value, frozen=True):
    """An entry in Serf's member list. `servers` holds the member's addresses as a Raft server."""

    name: str
    status: str
    host: str
    region: str = ""
    servers: tuple[str, ...] = ()

    @property
    def seen(self) -> Seen:
        """The status, in which a member that is leaving counts as alive."""
        return _SEEN_BY_STATUS.get(self.status, "none")


class Snapshot(Value, frozen=True):
    """An agent's state at one moment.

    Attributes:
        name: The agent's member name.
        members: Its member list, including itself.
        suspects: The incarnation of each member that it suspects.
        health: Its health score.
        counters: Its traffic counters; see `Source.counters`.
        leader: Address of its Raft leader, or None if it has none.
        term: The leader's term, or 0 if the agent does not take part in elections.
        started_at: The Unix time at which its journal's clock was zero, which identifies the
            process; None if unknown.
        clock_ahead: Seconds by which its clock is ahead of the local one.
        suspicion_max: The longest that its suspicions last, in seconds; 0 if unknown.
    """

    name: str
    members: tuple[ListedMember, ...]
    suspects: Mapping[str, int] = msgspec.field(default_factory=dict)
    health: int = 0
    counters: Mapping[str, int] = msgspec.field(default_factory=dict)
    leader: str | None = None
    term: int = 0
    started_at: float | None = None
    clock_ahead: float = 0.0
    suspicion_max: float = 0.0


class Source(Protocol):
    """A connection to one agent. All methods raise `Unavailable` if they fail."""

    address: str
    """The agent's address, used in messages and as its identity."""
    reads_log: bool
    """Whether the events come from a log, which omits refuted suspicions and leader changes."""

    def events(self) -> AbstractAsyncContextManager[AsyncIterator[AgentEvent | None]]:
        """Open a stream of events, timestamped by the agent's clock; None is a heartbeat.

        No events are missed after the first item.
        """

    async def snapshot(self) -> Snapshot:
        """Fetch the agent's state."""

    async def counters(self) -> Mapping[str, int]:
        """Fetch the agent's cumulative traffic counters. Only swimnomad's agent has any."""

    def at(self, host: str) -> Source:
        """Return a source for an identically configured agent on another host."""


class NodeNames(NamedTuple):
    """Replaces the member names and addresses in what agents report with node names.

    Attributes:
        node_of: Returns the node with a member name, or None to ignore that member.
        server_at: Returns the server with an RPC address, or else the address.
    """

    node_of: Callable[[str], str | None]
    server_at: Callable[[str], str]

    def in_event(self, event: AgentEvent) -> AgentEvent:
        """Return an event with node names. Its `node` is empty if that member is ignored."""
        return replace(
            event,
            node=self.node_of(event.node) or "",
            accuser=event.accuser and (self.node_of(event.accuser) or event.accuser),
            leader=self.server_at(event.leader) if event.leader else None,
        )

    def in_snapshot(self, snapshot: Snapshot) -> Snapshot:
        """Return a snapshot with node names, and without the ignored members."""
        members, suspects = [], {}
        for member in snapshot.members:
            if name := self.node_of(member.name):
                members.append(replace(member, name=name))
                if member.name in snapshot.suspects:
                    suspects[name] = snapshot.suspects[member.name]
        leader = self.server_at(snapshot.leader) if snapshot.leader else None
        return replace(snapshot, members=tuple(members), suspects=suspects, leader=leader)
