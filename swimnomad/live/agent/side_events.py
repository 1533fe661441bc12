"""Lets those who follow an agent's events hear of more than its gossip core announces."""

from __future__ import annotations

from collections.abc import Callable

from swimnomad.base.names import Value
from swimnomad.live.runtime.hub import EventHub
from swimnomad.nomad.gossip.side_events import LeaderHeard, SuspicionOver
from swimnomad.protocol.raft.events import LeaderChanged
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.remarks import Remark, SuspicionEnded


def tell_of_suspicions(swim: SwimNode, gossip: EventHub, note: Callable[[Value], None]) -> None:
    """Put it among the events of gossip how suspicions end.

    Args:
        swim: Remarks on that.
        gossip: Passes events on.
        note: Receives all remarks, as before.
    """

    def listen(remark: Remark) -> None:
        note(remark)
        if isinstance(remark, SuspicionEnded):
            gossip.publish(SuspicionOver(remark))

    swim.tell_remarks(listen)


def tell_of_leaders(raft: EventHub, gossip: EventHub) -> None:
    """Put it among the events of gossip when this server follows another leader, or none."""

    def note(event: object) -> None:
        if isinstance(event, LeaderChanged):
            gossip.publish(LeaderHeard(event.leader, event.term))

    raft.listen(note)
