"""Frees the slots of the subjects on which all live members agree."""

from swimnomad.sim.model.loops.kinds import ALIVE_MESSAGE, REVISIT
from swimnomad.sim.model.loops.layout import (
    LISTED_ALIVE,
    LISTED_FAILED,
    LISTED_LEAVING,
    LISTED_LEFT,
    NEVER,
    NO_SLOT,
    NOT_LEAVING,
    NOT_LISTED,
    STOPPED,
    Pool,
)
from swimnomad.sim.model.loops.queues import move_to_backlog
from swimnomad.sim.model.loops.schedule import schedule
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.views import (
    cell_of,
    intent_of,
    ltime_of,
    rank_of,
    reap_timeout,
    set_status,
    view_of,
)


@loop
def free_settled_slots(pool: Pool) -> None:
    """Free each slot that is no longer needed. Stop early if the caller has to read the log."""
    state = pool.state
    logged = state.log_length
    for slot in range(state.slots_end):
        subject = pool.subjects[slot]
        if not subject.is_used or subject.uses > 0 or state.log_length - logged > state.count:
            continue
        if subject.size > 0:
            is_over = state.newest_event - subject.ltime > pool.settings.event_buffer
        elif pool.peers[subject.number].life == STOPPED:
            is_over = settle_as_gone(pool, slot)
        else:
            is_over = settle_as_alive(pool, slot)
        if is_over:
            subject.is_used = False
            state.slots_used -= 1


@loop
def settle_as_alive(pool: Pool, slot: int) -> bool:
    """Store one view of a live member if all have the same, and return whether they do.

    Each new member queues an alive message about every other. Waiting for those messages would keep
    all members in flux for as long as joins continue.
    """
    state, subject = pool.state, pool.subjects[slot]
    member = subject.number
    if subject.listed[LISTED_ALIVE] < state.live or subject.changed < subject.checked:
        return False
    subject.checked = state.now
    rank, ltime = view_of(pool, member, slot).rank, 0
    for observer in range(state.count):
        if pool.peers[observer].life != STOPPED:
            its, cell = pool.members[observer], cell_of(pool, observer, slot)
            its.has_roster = its.has_roster or state.settled_live == 0
            if view_of(pool, observer, slot).rank != rank or not its.has_roster:
                return False
            is_new = its.backlog.depth > 0 or its.boot > pool.members[member].boot
            if cell.queued == ALIVE_MESSAGE and not is_new:
                subject.checked = -NEVER
                return False
            ltime = max(ltime, ltime_of(intent_of(pool, observer, slot)))
    if pool.members[member].leave_phase != NOT_LEAVING:
        return False
    settled = pool.settled[member]
    settled.rank, settled.ltime, settled.status = rank, ltime, LISTED_ALIVE
    pool.peers[member].slot = NO_SLOT
    state.settled_live += 1
    for observer in range(state.count):
        if pool.peers[observer].has_news and cell_of(pool, observer, slot).queued == ALIVE_MESSAGE:
            move_to_backlog(pool, observer, slot)
    return True


@loop
def settle_as_gone(pool: Pool, slot: int) -> bool:
    """Store one view of a stopped member if all agree that it has failed, or that it has left."""
    subject, now = pool.subjects[slot], pool.state.now
    failed, left = subject.listed[LISTED_FAILED], subject.listed[LISTED_LEFT]
    if subject.listed[LISTED_ALIVE] or subject.listed[LISTED_LEAVING] or (failed and left):
        return False
    if subject.is_pruned and (failed or left):  # One view would list it on all members again.
        return False
    status = LISTED_FAILED if failed else LISTED_LEFT if left else NOT_LISTED
    is_reaped = status != NOT_LISTED and pool.settings.reap_interval > 0
    if now - subject.changed <= pool.settings.gossip_to_the_dead_time:
        return False
    if is_reaped and now >= subject.first_gone + reap_timeout(pool, status):
        return False
    store_gone_view(pool, slot, status)
    if is_reaped:  # It gets a slot again, because each member reaps it at its own time.
        expiry = pool.settled[subject.number].since + reap_timeout(pool, status)
        schedule(pool, max(expiry, now), REVISIT, subject.number)
    return True


@loop
def store_gone_view(pool: Pool, slot: int, status: int) -> None:
    """Replace the cells of a stopped member with one view.

    A process that started after the member had gone never learns of it. The view is therefore that
    of all processes up to the last one that knows the member. This can add the member to the lists
    of a few that started while it was going.
    """
    member = pool.subjects[slot].number
    settled = pool.settled[member]
    settled.status, settled.last_boot, settled.rank, settled.ltime = status, -1, 0, 0
    settled.since = 0.0
    for observer in range(pool.state.count):
        rank, cell = view_of(pool, observer, slot).rank, cell_of(pool, observer, slot)
        if pool.peers[observer].life != STOPPED and (rank or cell.status != NOT_LISTED):
            settled.last_boot = max(settled.last_boot, pool.members[observer].boot)
            settled.rank = max(settled.rank, rank)
            settled.ltime = max(settled.ltime, ltime_of(intent_of(pool, observer, slot)))
            settled.since = max(settled.since, cell.since)
    pool.peers[member].slot = NO_SLOT
    for observer in range(pool.state.count):
        its, cell = pool.members[observer], cell_of(pool, observer, slot)
        if pool.peers[observer].life != STOPPED and its.boot <= settled.last_boot:
            was_known = view_of(pool, observer, slot).rank != 0
            its.known += int(rank_of(pool, observer, member) != 0) - int(was_known)
            cell.since = settled.since
            set_status(pool, observer, slot, status)
