"""What event streams of an agent tell beyond the events of its gossip core.

The core announces neither what it only remarks nor what Raft does. Journals hold every event of the
core, so these are none: the driver puts them between the others.
"""

from __future__ import annotations

from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.remarks import SuspicionEnded


class SuspicionOver(Event, frozen=True):
    """The gossip core remarked how a suspicion ended."""

    remark: SuspicionEnded


class LeaderHeard(Event, frozen=True):
    """The leader that this server now follows in `term`, by its RPC address; None if none."""

    leader: str | None
    term: int
