"""Translates the events and diagnostics of simulated nodes into the events of a run."""

from collections.abc import Callable, Mapping
from typing import Any

from msgspec.structs import replace

from swimnomad.base.names import host_of_ip
from swimnomad.protocol.cluster_events import (
    ClaimRefuted,
    ErrorOccurred,
    HealthScoreChanged,
    SuspicionResolved,
    ViewChanged,
)
from swimnomad.protocol.cluster_views import Seen
from swimnomad.protocol.serf import events as serf
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import (
    HealthChanged,
    InputDropped,
    NodeRecovered,
    NodeSuspected,
    SelfRefuted,
)
from swimnomad.protocol.swim.remarks import (
    BroadcastsDropped,
    ProbeFailed,
    Remark,
    StreamOnlyContact,
    SuspicionEnded,
)
from swimnomad.scenario.facts.events import LeavingChanged
from swimnomad.scenario.facts.lists import AddressSeen, MemberReplaced, StrangerListed
from swimnomad.scenario.facts.messages import (
    AgentWarned,
    MessageArrived,
    MessageDiscarded,
)
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.tags import TagsSeen, TagsSet
from swimnomad.scenario.spec.payloads import STREAM_EVENT
from swimnomad.sim.world import World

Handler = Callable[[float, str, Any], None]
"""Called with the time, the node and its event."""
SEEN: Mapping[type[Event], Seen] = {
    serf.MemberJoined: "alive",
    serf.MemberLeft: "left",
    serf.MemberFailed: "failed",
    serf.MemberReaped: "none",
}


class SimEvents:
    """Passes each event to the handler of its class; most events have none.

    Args:
        stream: The events of the run.
        names: Scenario node names, by member name. The caller may add entries later.
        host_of: Returns the current IP address of a node.
        event_prefix: What the product puts before the name of a user event.
    """

    def __init__(
        self,
        stream: EventStream,
        names: Mapping[str, str],
        host_of: Callable[[str], str],
        event_prefix: str = "",
    ) -> None:
        self._event_prefix = event_prefix
        self._emit, self._lists = stream.emit, stream.facts.lists
        self._tags = stream.facts.tags
        self._host_of = host_of
        self._names = names
        self._members: dict[str, SerfNode] = {}
        self._new_names: dict[str, str] = {}
        """The current member name of each node that has had another one."""
        self._failed_probe: tuple[float, str, str] | None = None
        """The time, node and target of the latest probe that has failed."""
        self._handlers: dict[type[Event], Handler] = {
            **dict.fromkeys(SEEN, self._on_member),
            **dict.fromkeys((InputDropped, serf.MessageDropped), self._on_dropped),
            serf.MemberUpdated: self._on_updated,
            NodeSuspected: self._on_suspected,
            NodeRecovered: self._on_recovered,
            serf.NameConflict: self._on_conflict,
            HealthChanged: self._on_health,
            SelfRefuted: self._on_refuted,
            serf.QueueTooLong: self._on_queue,
            serf.UserEventReceived: self._on_user_event,
            serf.QueryReplied: self._on_reply,
        }

    def follow(self, world: World, node: str, member: SerfNode) -> None:
        """Forget a node's previous member, and listen for the statuses that have no event."""
        if node in self._members:
            for subject in list(self._lists.leaving.get(node, ())):
                self._emit(LeavingChanged(world.now, node, subject, is_leaving=False))
            self._emit(MemberReplaced(world.now, node))
        self._members[node] = member
        self._emit(TagsSet(world.now, node, member.config.tags))

        def on_leaving(name: str, is_leaving: bool) -> None:
            # A member that has gone is still leaving until its event, or it would seem alive.
            has_news = is_leaving or member.members[name].status is serf.Status.ALIVE
            is_current = not self._is_superseded(node, name)
            if has_news and is_current and (subject := self._names.get(name)):
                self._emit(LeavingChanged(world.now, node, subject, is_leaving))

        member.table.on_leaving = on_leaving

    def rename(self, node: str, member: str) -> None:
        """Note a node's new member name. Peers list the earlier one until it has failed."""
        self._new_names[node] = member

    def _is_superseded(self, observer: str, member: str) -> bool:
        """Return whether this is an earlier name of a node, and the observer knows the new one."""
        new_name = self._new_names.get(self._names.get(member, ""), member)
        return new_name != member and self._members[observer].swim.table.get(new_name) is not None

    def on_event(self, now: float, node: str, event: Event) -> None:
        """Dispatch an event from the simulated world to its handler."""
        if (handler := self._handlers.get(type(event))) is not None:
            handler(now, node, event)

    def on_remark(self, now: float, node: str, remark: Remark) -> None:
        """Translate a diagnostic of a node's gossip core."""
        if type(remark) is SuspicionEnded:
            subject = self._names.get(remark.node)
            if subject is not None and not self._is_superseded(node, remark.node):
                self._emit(SuspicionResolved(now, node, replace(remark, node=subject)))
        elif type(remark) is ProbeFailed:
            self._failed_probe = now, node, remark.node
        elif type(remark) is StreamOnlyContact:
            self._emit(AgentWarned(now, "tcp-only-probe", (node, self._names.get(remark.node, ""))))
        elif type(remark) is BroadcastsDropped:
            self._emit(AgentWarned(now, "queue", (node,)))

    def _on_member(self, now: float, node: str, event: serf.MemberEvent) -> None:
        name, seen = event.member.name, SEEN[type(event)]
        if (subject := self._names.get(name)) is None:
            self._emit(StrangerListed(now, node, name, seen))
            return
        if self._is_superseded(node, name):
            return
        if subject in self._lists.wrong_addresses:
            is_right = host_of_ip(event.member.ip) == self._host_of(subject)
            self._emit(AddressSeen(now, node, subject, is_right))
        if subject != node:
            entry = self._members[node].swim.table.get(name)
            incarnation = None if entry is None else entry.incarnation
            if seen == "alive":
                self._note_tags(now, node, subject, event.member)
                if incarnation == 1:  # Omit the default, to keep records small.
                    incarnation = None
            self._emit(ViewChanged(now, node, subject, seen, incarnation))
        if seen != "alive" and subject in self._lists.leaving.get(node, ()):
            self._emit(LeavingChanged(now, node, subject, is_leaving=False))

    def _on_updated(self, now: float, node: str, event: serf.MemberUpdated) -> None:
        if (subject := self._names.get(event.member.name)) == node:
            self._emit(TagsSet(now, node, event.member.tags, is_change=True))
        elif subject is not None:
            self._note_tags(now, node, subject, event.member)

    def _note_tags(self, now: float, node: str, subject: str, member: serf.Member) -> None:
        if member.tags != self._tags.listed(node, subject):
            self._emit(TagsSeen(now, node, subject, member.tags))

    def _on_suspected(self, now: float, node: str, event: NodeSuspected) -> None:
        if (subject := self._listed_as_alive(node, event.name)) is None:
            return
        accuser = self._names.get(event.accuser, event.accuser)
        # memberlist names the local node as the accuser of a suspicion from a state exchange.
        if accuser == node and self._failed_probe != (now, node, event.name):
            accuser = subject
        self._emit(ViewChanged(now, node, subject, "suspect", event.incarnation, accuser))

    def _on_recovered(self, now: float, node: str, event: NodeRecovered) -> None:
        if (subject := self._listed_as_alive(node, event.name)) is not None:
            self._emit(ViewChanged(now, node, subject, "alive", event.incarnation))

    def _listed_as_alive(self, node: str, member: str) -> str | None:
        """Return a member's node, unless Serf has removed it while memberlist still probes it."""
        subject = None if self._is_superseded(node, member) else self._names.get(member)
        return subject if subject and self._lists.tables.status(node, subject) == "alive" else None

    def _on_health(self, now: float, node: str, event: HealthChanged) -> None:
        self._emit(HealthScoreChanged(now, node, event.score))

    def _on_user_event(self, now: float, node: str, event: serf.UserEventReceived) -> None:
        if (name := event.name.removeprefix(self._event_prefix)) != STREAM_EVENT:
            self._emit(MessageArrived(now, "event", name, node, event.ltime, event.payload))

    def _on_reply(self, now: float, _: str, event: serf.QueryReplied) -> None:
        if replier := self._names.get(event.node):
            self._emit(MessageArrived(now, "query", event.name, replier))

    def _on_dropped(self, now: float, node: str, event: InputDropped | serf.MessageDropped) -> None:
        self._emit(MessageDiscarded(now, node, event.category))
        self._emit(ErrorOccurred(now, node, event.reason))

    def _on_conflict(self, now: float, node: str, event: serf.NameConflict) -> None:
        text = f"{event.existing} and {event.other} both claim the name {event.name}"
        self._emit(AgentWarned(now, "name-conflict", (self._names.get(event.name, event.name),)))
        self._emit(ErrorOccurred(now, node, text))

    def _on_refuted(self, now: float, node: str, event: SelfRefuted) -> None:
        accuser = self._names.get(event.accuser, event.accuser)
        self._emit(ClaimRefuted(now, node, event.claim, accuser, event.incarnation))

    def _on_queue(self, now: float, node: str, event: serf.QueueTooLong) -> None:
        if event.depth >= self._members[node].config.queue_depth_warning:
            self._emit(AgentWarned(now, "queue-depth", (node,)))
        if event.dropped:
            self._emit(AgentWarned(now, "queue", (node,)))
