"""Records the events of simulated nodes in the facts of a run."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from msgspec.structs import replace

from swimnomad.base.names import host_of_ip
from swimnomad.protocol.cluster_views import Seen
from swimnomad.protocol.serf import events as serf
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import HealthChanged, InputDropped, SelfRefuted
from swimnomad.protocol.swim.remarks import (
    BroadcastsDropped,
    Remark,
    StreamOnlyContact,
    SuspicionEnded,
)
from swimnomad.scenario.facts.events import LeavingChanged
from swimnomad.scenario.facts.facts import Facts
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
    """Passes each event to the handlers of its class; most events have none.

    Args:
        facts: The facts of the run.
        names: Scenario node names, by member name. The caller may add entries later.
        host_of: Returns the current IP address of a node.
    """

    def __init__(
        self, facts: Facts, names: Mapping[str, str], host_of: Callable[[str], str]
    ) -> None:
        self._host_of = host_of
        self._facts = facts
        self._names = names
        self._handlers: dict[type[Event], tuple[Handler, ...]] = {
            **dict.fromkeys(SEEN, (self._on_member,)),
            **dict.fromkeys((InputDropped, serf.MessageDropped), (self._on_dropped,)),
            serf.NameConflict: (self._on_conflict,),
            HealthChanged: (self._on_health,),
            SelfRefuted: (self._on_refuted,),
            serf.QueueTooLong: (self._on_queue,),
            serf.UserEventReceived: (self._on_user_event,),
            serf.QueryReplied: (self._on_reply,),
        }

    def add_handlers(self, handlers: Mapping[type[Event], Handler]) -> None:
        """Register additional handlers, which run after the facts are updated."""
        for kind, handler in handlers.items():
            self._handlers[kind] = (*self._handlers.get(kind, ()), handler)

    def follow(self, world: World, node: str, member: SerfNode) -> None:
        """Forget a node's previous member, and listen for the statuses that have no event."""
        facts = self._facts
        facts.saw_health(world.now, node, 0)
        facts.timeline.put(facts.other_views, node, None)

        def on_leaving(name: str, is_leaving: bool) -> None:
            if subject := self._names.get(name):
                facts.saw_other(world.now, node, subject, "leaving" if is_leaving else None)
                facts.observer(LeavingChanged(world.now, node, subject, is_leaving))

        member.table.on_leaving = on_leaving

    def on_event(self, now: float, node: str, event: Event) -> None:
        """Dispatch an event from the simulated world to its handlers."""
        for handler in self._handlers.get(type(event), ()):
            handler(now, node, event)

    def on_remark(self, now: float, node: str, remark: Remark) -> None:
        """Record a diagnostic of a node's gossip core."""
        if isinstance(remark, SuspicionEnded):
            if (subject := self._names.get(remark.node)) is not None:
                self._facts.suspicion_ended(now, node, replace(remark, node=subject))
        elif isinstance(remark, StreamOnlyContact):
            self._facts.warnings.add("tcp-only-probe", node, self._names.get(remark.node, ""))
        elif isinstance(remark, BroadcastsDropped):
            self._facts.warnings.add("queue", node)

    def _on_member(self, now: float, node: str, event: serf.MemberEvent) -> None:
        if subject := self._names.get(event.member.name):
            if subject in self._facts.wrong_addresses:
                is_right = host_of_ip(event.member.ip) == self._host_of(subject)
                self._facts.saw_address(now, node, subject, is_right=is_right)
            self._facts.saw(now, node, subject, SEEN[type(event)])
        else:
            seen = SEEN[type(event)]
            self._facts.saw_other(now, node, event.member.name, None if seen == "none" else seen)

    def _on_health(self, now: float, node: str, event: HealthChanged) -> None:
        self._facts.saw_health(now, node, event.score)

    def _on_user_event(self, now: float, node: str, event: serf.UserEventReceived) -> None:
        self._facts.saw_user_event(now, node, event.name)

    def _on_reply(self, now: float, _: str, event: serf.QueryReplied) -> None:
        if replier := self._names.get(event.node):
            self._facts.saw_reply(now, replier, event.name)

    def _on_dropped(self, now: float, node: str, event: InputDropped | serf.MessageDropped) -> None:
        self._facts.warnings.add("dropped-message", node)
        self._facts.saw_error(now, node, event.reason)

    def _on_conflict(self, now: float, node: str, event: serf.NameConflict) -> None:
        text = f"{event.existing} and {event.other} both claim the name {event.name}"
        self._facts.warnings.add("name-conflict", self._names.get(event.name, event.name))
        self._facts.saw_error(now, node, text)

    def _on_refuted(self, now: float, node: str, event: SelfRefuted) -> None:
        if event.claim != "alive":  # An outdated `alive` after a restart is not an accusation.
            self._facts.warnings.add("refutation", node)

    def _on_queue(self, now: float, node: str, event: serf.QueueTooLong) -> None:
        if event.dropped:
            self._facts.warnings.add("queue", node)
