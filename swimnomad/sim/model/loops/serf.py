"""Serf's intents, user events and periodic checks.

The rules are those of `membership.py`, `intent_traffic.py` and `user_events.py` in `protocol/serf`.
"""

from swimnomad.sim.model.loops.holdings import hold, is_held
from swimnomad.sim.model.loops.kinds import JOIN_INTENT, LEAVE_INTENT, PRUNE_DUE, USER_EVENT
from swimnomad.sim.model.loops.layout import (
    DELIVERED,
    DISCARDED,
    EVENTS,
    IMPLIED_JOIN,
    INTENTS,
    LISTED_ALIVE,
    LISTED_FAILED,
    LISTED_LEAVING,
    LISTED_LEFT,
    NOT_LEAVING,
    NOT_LISTED,
    NOT_RECEIVED,
    RECEIVED,
    SUSPECT,
    Pool,
)
from swimnomad.sim.model.loops.news import send_message
from swimnomad.sim.model.loops.queues import depth_limit, enqueue, trim
from swimnomad.sim.model.loops.schedule import log, schedule_timer
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.views import (
    cell_of,
    clear_slot,
    intent_of,
    kind_of,
    ltime_of,
    note_gone,
    reap_timeout,
    set_status,
    stamp_of,
    state_of,
    take_slot,
    tuning_of,
)


@loop
def witness(pool: Pool, member: int, ltime: int) -> None:
    """Advance a member's Lamport clock for intents past a time that it has seen."""
    its = pool.members[member]
    its.clock = max(its.clock, ltime + 1)


@loop
def apply_join(pool: Pool, member: int, slot: int, ltime: int, kind: int) -> bool:
    """Apply a `JOIN_INTENT` or an `IMPLIED_JOIN`, and return whether it was new."""
    witness(pool, member, ltime)
    intent, cell = intent_of(pool, member, slot), cell_of(pool, member, slot)
    is_explicit_tie = ltime == ltime_of(intent) and kind == JOIN_INTENT
    wins_tie = is_explicit_tie and cell.status == LISTED_LEAVING and pool.settings.is_safe
    if ltime <= ltime_of(intent) and not wins_tie:
        if is_explicit_tie and kind_of(intent) == IMPLIED_JOIN:
            intent.stamp = stamp_of(ltime, JOIN_INTENT)
        return False
    intent.stamp = stamp_of(ltime, kind)
    if cell.status == LISTED_LEAVING or is_ghost(pool, member, slot):
        set_status(pool, member, slot, LISTED_ALIVE)
    return True


@loop
def is_ghost(pool: Pool, member: int, slot: int) -> bool:
    """Return whether the safe rules let a join restore a subject that a member has pruned."""
    if not (pool.subjects[slot].is_pruned and pool.settings.is_safe):
        return False
    is_erased = cell_of(pool, member, slot).status == NOT_LISTED
    return is_erased and state_of(pool, member, pool.subjects[slot].number) <= SUSPECT


@loop
def apply_leave(pool: Pool, member: int, slot: int, ltime: int, is_implied: bool) -> bool:
    """Apply a leave intent, and return whether it was new. A member refutes one about itself."""
    witness(pool, member, ltime)
    intent, cell = intent_of(pool, member, slot), cell_of(pool, member, slot)
    its = pool.members[member]
    is_safe_tie = ltime == ltime_of(intent) and pool.settings.is_safe and cell.status != NOT_LISTED
    if pool.subjects[slot].number == member and its.leave_phase == NOT_LEAVING:
        if ltime > ltime_of(intent) or is_safe_tie:
            contradict(pool, member, slot)
        return False
    was_overtaken = is_safe_tie and kind_of(intent) == IMPLIED_JOIN and not is_implied
    if ltime <= ltime_of(intent) and not was_overtaken:
        return False
    intent.stamp = stamp_of(ltime, LEAVE_INTENT)
    if cell.status == LISTED_FAILED:
        set_status(pool, member, slot, LISTED_LEFT)
    elif cell.status == LISTED_ALIVE:
        set_status(pool, member, slot, LISTED_LEAVING)
    return True


@loop
def on_intent(pool: Pool, member: int, kind: int, slot: int, ltime: int, prunes: int) -> None:
    """Apply a gossiped intent, and rebroadcast it if it is new."""
    is_own = pool.subjects[slot].number == member
    if kind == JOIN_INTENT:
        is_new = apply_join(pool, member, slot, ltime, kind)
    elif is_own and pool.settings.is_safe and pool.members[member].leave_phase != NOT_LEAVING:
        witness(pool, member, ltime)
        is_new = False
    else:
        is_new = apply_leave(pool, member, slot, ltime, False)
    if is_new:
        enqueue(pool, member, kind, slot, ltime, prunes)
        if prunes and not is_own:
            prune(pool, member, slot)


@loop
def prune(pool: Pool, member: int, slot: int) -> None:
    """Erase a subject from a member's list. One that is leaving first gets time to refute."""
    status, tuning = cell_of(pool, member, slot).status, tuning_of(pool, member)
    if status == LISTED_LEAVING:
        due = pool.state.now + tuning.broadcast_timeout + tuning.leave_propagate_delay
        schedule_timer(pool, due, PRUNE_DUE, member, pool.subjects[slot].number)
    else:
        finish_prune(pool, member, slot)


@loop
def finish_prune(pool: Pool, member: int, slot: int) -> None:
    """Erase a pruned subject. The safe rules keep one that has refuted its leave."""
    status, is_safe = cell_of(pool, member, slot).status, pool.settings.is_safe
    if status == NOT_LISTED or (status == LISTED_ALIVE and is_safe):
        return
    pool.subjects[slot].is_pruned = True
    if status == LISTED_LEAVING and is_safe:  # Only a later join restores it.
        set_status(pool, member, slot, NOT_LISTED)
    else:
        erase(pool, member, slot)


@loop
def erase(pool: Pool, member: int, slot: int) -> None:
    """Remove a subject and its intent from a member's Serf table."""
    set_status(pool, member, slot, NOT_LISTED)
    intent_of(pool, member, slot).stamp = stamp_of(0, JOIN_INTENT)


@loop
def merge_status(pool: Pool, member: int, slot: int, status: int, ltime: int) -> None:
    """Apply the intent that a status in a push/pull implies. It is not rebroadcast.

    With the safe rules, a member that may be listed as leaving by mistake is sent a newer leave,
    which it refutes.
    """
    cell, subject = cell_of(pool, member, slot), pool.subjects[slot].number
    intent = intent_of(pool, member, slot)
    if status == LISTED_LEFT:
        was_alive = cell.status == LISTED_ALIVE
        is_doubtful = apply_leave(pool, member, slot, ltime + 1, True) and was_alive
    else:
        is_new = apply_join(pool, member, slot, ltime, IMPLIED_JOIN)
        is_doubtful = cell.status == LISTED_LEAVING and ltime_of(intent) == ltime
        is_alive = pool.members[member].leave_phase == NOT_LEAVING
        if is_new and subject == member and is_alive and pool.settings.is_safe:
            contradict(pool, member, slot)
    if is_doubtful and subject != member and pool.settings.is_safe:
        newer = ltime_of(intent) + 1
        send_message(pool, pool.state.now, member, subject, LEAVE_INTENT, slot, newer)


@loop
def broadcast_join(pool: Pool, member: int, slot: int) -> None:
    """Broadcast a member's own join intent."""
    ltime = pool.members[member].clock
    apply_join(pool, member, slot, ltime, JOIN_INTENT)
    enqueue(pool, member, JOIN_INTENT, slot, ltime, 0)


@loop
def contradict(pool: Pool, member: int, slot: int) -> None:
    """Refute a leave intent about a member with a newer join."""
    pool.members[member].clock += pool.settings.is_safe
    broadcast_join(pool, member, slot)


@loop
def reap(pool: Pool, member: int) -> None:
    """Remove the members that have been gone for too long from a member's Serf table."""
    for slot in range(pool.state.slots_end):
        cell, subject = cell_of(pool, member, slot), pool.subjects[slot]
        if not subject.is_used or subject.size > 0 or cell.status < LISTED_FAILED:
            continue
        if pool.state.now - cell.since > reap_timeout(pool, cell.status):
            erase(pool, member, slot)
        else:
            note_gone(pool, member, slot)


@loop
def check_queues(pool: Pool, member: int) -> None:
    """Trim a member's intents and user events to Serf's limit."""
    for queue in range(INTENTS, EVENTS + 1):
        trim(pool, member, queue, depth_limit(pool, pool.members[member]))


@loop
def receive_user_event(pool: Pool, member: int, slot: int) -> bool:
    """Deliver a user event unless it is a duplicate or too old, and return whether it was new."""
    cell, subject, its = cell_of(pool, member, slot), pool.subjects[slot], pool.members[member]
    its.event_clock = max(its.event_clock, subject.ltime + 1)
    if cell.status != NOT_RECEIVED:
        return False
    if subject.ltime < max(its.event_floor, its.event_clock - pool.settings.event_buffer):
        cell.status = DISCARDED
        return False
    cell.status, its.newest_event = RECEIVED, max(its.newest_event, subject.ltime)
    if subject.number >= 0:
        log(pool, DELIVERED, member, subject.number, subject.ltime)
    elif not is_held(pool, member, -subject.number):
        hold(pool, member, -subject.number, False)
    return True


@loop
def take_empty_slot(pool: Pool, number: int) -> int:
    """Return a slot for a user event that no member has received."""
    slot = take_slot(pool, number)
    for observer in range(pool.state.count):
        clear_slot(pool, observer, slot)
    return slot


@loop
def send_user_event(pool: Pool, member: int, number: int, size: int) -> None:
    """Broadcast a user event. Another member may have sent an identical one."""
    state, slot = pool.state, 0
    while slot < state.slots_end:
        subject = pool.subjects[slot]
        if subject.is_used and subject.size > 0 and subject.number == number:
            break
        slot += 1
    else:
        slot = take_empty_slot(pool, number)
    subject = pool.subjects[slot]
    subject.size, subject.ltime = size, pool.members[member].event_clock
    subject.savings[0], subject.savings[1] = state.event_savings[0], state.event_savings[1]
    state.newest_event = max(state.newest_event, subject.ltime)
    receive_user_event(pool, member, slot)
    enqueue(pool, member, USER_EVENT, slot, size, 0)
