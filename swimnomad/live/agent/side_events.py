"""Adds suspicion outcomes and leader changes to an agent's gossip event stream."""

from __future__ import annotations

from collections.abc import Callable

from swimnomad.base.names import Value
from swimnomad.live.runtime.hub import EventHub
from swimnomad.nomad.gossip.side_events import LeaderHeard, SuspicionOver
from swimnomad.protocol.raft.events import LeaderChanged
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.remarks import Remark, SuspicionEnded


def publish_suspicions(swim: SwimNode, gossip: EventHub, note: Callable[[Value], None]) -> None:
    """Publish the outcome of each suspicion as a gossip event.

    Args:
        swim: The node that reports diagnostics.
        gossip: The hub to publish to.
        note: Still receives every diagnostic.
    """

    def listen(remark: Remark) -> None:
        note(remark)
        if isinstance(remark, SuspicionEnded):
            gossip.publish(SuspicionOver(remark))

    swim.set_remark_listener(listen)


def publish_leaders(raft: EventHub, gossip: EventHub) -> None:
    """Publish a gossip event whenever this server's Raft leader changes or is lost."""

    def note(event: object) -> None:
        if isinstance(event, LeaderChanged):
            gossip.publish(LeaderHeard(event.leader, event.term))

    raft.listen(note)
