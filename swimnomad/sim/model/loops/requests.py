"""An operator's requests to a running member: to join, to change its tags, or to force a leave."""

from swimnomad.sim.model.loops.claims import HEARSAY, broadcast
from swimnomad.sim.model.loops.kinds import FORCE_LEAVE, JOIN, LEAVE_INTENT, SET_TAGS
from swimnomad.sim.model.loops.layout import (
    ASKED_TO_JOIN,
    LISTED_ALIVE,
    NEVER,
    STATE_BITS,
    STOPPED,
    Event,
    Pool,
)
from swimnomad.sim.model.loops.pushpull import dial
from swimnomad.sim.model.loops.queues import enqueue
from swimnomad.sim.model.loops.serf import apply_leave, broadcast_join, prune
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.views import track, view_of


@loop
def handle_request(pool: Pool, event: Event) -> None:
    """Handle one of the commands from `JOIN` on, unless its member has stopped."""
    kind, member = event.kind, event.member
    if pool.peers[member].life == STOPPED:
        return
    if kind == JOIN:
        pool.carriers[member].join_ends = NEVER
        dial(pool, member, event.target, ASKED_TO_JOIN)
    elif kind == FORCE_LEAVE:
        force_leave(pool, member, track(pool, event.target), event.value)
    elif kind == SET_TAGS:
        slot = track(pool, member)
        view = view_of(pool, member, slot)
        view.rank += 1 << STATE_BITS
        broadcast(pool, member, slot, view.rank, HEARSAY)
    else:
        broadcast_join(pool, member, track(pool, member))


@loop
def force_leave(pool: Pool, member: int, slot: int, prunes: int) -> None:
    """Broadcast a leave intent on behalf of another member."""
    its = pool.members[member]
    ltime = its.clock
    if apply_leave(pool, member, slot, ltime, False) and prunes:
        prune(pool, member, slot)
    if its.statuses[LISTED_ALIVE] > 1:
        enqueue(pool, member, LEAVE_INTENT, slot, ltime, prunes)
