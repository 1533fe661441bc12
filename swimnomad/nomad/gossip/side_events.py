"""Events in an agent's event stream that do not come from the gossip core.

The core emits no events for diagnostics or for Raft. The driver inserts these into the stream, so
they do not appear in journals.
"""

from __future__ import annotations

from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.remarks import SuspicionEnded


class SuspicionOver(Event, frozen=True):
    """A suspicion ended, as reported by a gossip core diagnostic."""

    remark: SuspicionEnded


class LeaderHeard(Event, frozen=True):
    """This server's leader changed in `term`. `leader` is its RPC address, or None."""

    leader: str | None
    term: int
