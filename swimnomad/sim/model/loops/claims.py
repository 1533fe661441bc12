"""Applies alive, suspect and dead messages, following `protocol/swim/membership.py`."""

from swimnomad.sim.model.loops.kinds import (
    ACCUSATION,
    ALIVE_MESSAGE,
    LEAVE_INTENT,
    SUSPICION_TIMEOUT,
)
from swimnomad.sim.model.loops.layout import (
    ALIVE,
    BLOCK_SLOTS,
    DEAD,
    HEALTH_CHANGED,
    LEFT,
    LISTED_ALIVE,
    LISTED_FAILED,
    LISTED_LEAVING,
    LISTED_LEFT,
    NEVER,
    NOT_LISTED,
    REFUTED,
    STATE,
    STATE_BITS,
    SUSPECT,
    SUSPICION_TIMER,
    Cell,
    Pool,
)
from swimnomad.sim.model.loops.news import COUNTED_BITS, is_new_claim
from swimnomad.sim.model.loops.prefetching import prefetch_due_blocks
from swimnomad.sim.model.loops.queues import enqueue
from swimnomad.sim.model.loops.schedule import log, schedule_timer, set_timer
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.views import (
    block_of,
    cell_of,
    intent_of,
    kind_of,
    rules_number,
    set_status,
    tuning_of,
    view_of,
)

HEARSAY = 0
"""The accuser number of a suspicion from a push/pull, which does not count as a confirmation."""
ALL_COUNTED = -1
"""The `View.counted` of a suspicion that needs no further confirmation."""


@loop
def change_health(pool: Pool, member: int, change: int) -> None:
    """Change a member's local health score, within its range."""
    its, worst = pool.members[member], tuning_of(pool, member).awareness_max_multiplier - 1
    score = min(max(its.health + change, 0), worst)
    if score != its.health:
        its.health = score
        log(pool, HEALTH_CHANGED, member, member, score)


@loop
def accuser_number(pool: Pool, member: int, slot: int) -> int:
    """Return the number under which a member accuses a subject."""
    cell, subject = cell_of(pool, member, slot), pool.subjects[slot]
    if cell.own_number == 0:
        cell.own_number = subject.accusers % pool.settings.accuser_numbers + 1
        subject.accusers += 1
    return cell.own_number


@loop
def broadcast(pool: Pool, member: int, slot: int, rank: int, accuser: int) -> None:
    """Queue a claim, in place of any earlier one about its subject."""
    kind = ALIVE_MESSAGE if rank & STATE == ALIVE else ACCUSATION
    pool.subjects[slot].changed = pool.state.now
    enqueue(pool, member, kind, slot, rank, accuser)


@loop
def apply_claim(pool: Pool, member: int, slot: int, rank: int, accuser: int) -> None:
    """Apply a claim from a packet, a push/pull or the member's own failed probe."""
    if not is_new_claim(pool, member, slot, rank, accuser):
        return
    state = rank & STATE
    if pool.subjects[slot].number == member:
        if view_of(pool, member, slot).rank & STATE != LEFT:
            refute(pool, member, slot, rank)
    elif state == ALIVE:
        mark_alive(pool, member, slot, rank)
    elif state != SUSPECT:
        mark_dead(pool, member, slot, rank)
    else:
        suspect(pool, member, slot, rank, accuser)


@loop
def refute(pool: Pool, member: int, slot: int, rank: int) -> None:
    """Answer a false claim about the member itself with a higher incarnation."""
    view = view_of(pool, member, slot)
    view.rank = (max(view.rank, rank) >> STATE_BITS) + 1 << STATE_BITS
    change_health(pool, member, 1)
    broadcast(pool, member, slot, view.rank, HEARSAY)


@loop
def mark_alive(pool: Pool, member: int, slot: int, rank: int) -> None:
    """Accept an alive message. Serf lists a new member as leaving if its intent came first."""
    view, cell = view_of(pool, member, slot), cell_of(pool, member, slot)
    held = view.rank
    if held & STATE == SUSPECT:
        pool.subjects[slot].suspecting -= 1
        log_close_call(pool, member, slot)
    view.rank, cell.since = rank, pool.state.now
    broadcast(pool, member, slot, rank, HEARSAY)
    pool.members[member].known += held == 0
    if held == 0 or held & STATE >= DEAD:
        is_new = cell.status == NOT_LISTED
        is_leaving = is_new and kind_of(intent_of(pool, member, slot)) == LEAVE_INTENT
        set_status(pool, member, slot, LISTED_LEAVING if is_leaving else LISTED_ALIVE)


@loop
def mark_dead(pool: Pool, member: int, slot: int, rank: int) -> None:
    """Accept a dead message. Serf takes it for a leave only if the leave intent came first."""
    view, cell = view_of(pool, member, slot), cell_of(pool, member, slot)
    pool.subjects[slot].suspecting -= view.rank & STATE == SUSPECT
    view.rank, cell.since = rank, pool.state.now
    broadcast(pool, member, slot, rank, HEARSAY)
    has_left = rank & STATE == LEFT and not pool.settings.has_serf
    if cell.status == LISTED_LEAVING or (cell.status == LISTED_ALIVE and has_left):
        set_status(pool, member, slot, LISTED_LEFT)
    elif cell.status == LISTED_ALIVE:
        set_status(pool, member, slot, LISTED_FAILED)


@loop
def suspect(pool: Pool, member: int, slot: int, rank: int, accuser: int) -> None:
    """Start a suspicion, or count a further accuser of one."""
    view, cell = view_of(pool, member, slot), cell_of(pool, member, slot)
    if view.rank & STATE == ALIVE:
        view.rank, cell.since = rank, pool.state.now
        pool.subjects[slot].suspecting += 1
        cell.rules = rules_number(pool, member, pool.members[member].known)
        cell.missing = pool.rules[cell.rules].confirmations + 1
        set_counted(pool, member, slot, 1 << HEARSAY, 0)
    if accuser != HEARSAY:
        cell.missing -= 1
        if cell.missing == 0:
            set_counted(pool, member, slot, ALL_COUNTED, ALL_COUNTED)
        elif accuser < COUNTED_BITS:
            view.counted |= 1 << accuser
        else:
            pool.more_counted[member * pool.state.slots + slot] |= 1 << accuser - COUNTED_BITS
    broadcast(pool, member, slot, rank, accuser)
    watch_suspicion(pool, member, slot)


@loop
def set_counted(pool: Pool, member: int, slot: int, counted: int, more_counted: int) -> None:
    """Set the accuser numbers that would not confirm a suspicion."""
    view_of(pool, member, slot).counted = counted
    if pool.settings.accuser_numbers >= COUNTED_BITS:
        pool.more_counted[member * pool.state.slots + slot] = more_counted


@loop
def confirmations_of(pool: Pool, cell: Cell) -> int:
    """Return the number of accusers that a suspicion has counted after the first."""
    return max(pool.rules[cell.rules].confirmations - cell.missing, 0)


@loop
def deadline_with(pool: Pool, cell: Cell, confirmations: int) -> float:
    """Return the time at which a suspicion would expire with this number of confirmations."""
    rules = pool.rules[cell.rules]
    return cell.since + rules.suspicion_timeouts[min(confirmations, rules.confirmations)]


@loop
def watch_suspicion(pool: Pool, member: int, slot: int) -> None:
    """Set a timer for the deadline of a suspicion. Distant deadlines share the member's timer."""
    cell = cell_of(pool, member, slot)
    deadline = deadline_with(pool, cell, confirmations_of(pool, cell))
    # A starved member may have received the refutation, but not read it yet.
    if deadline <= pool.state.now and member != pool.state.worker:
        expire_if_due(pool, member, slot)
    elif deadline < pool.state.next_sweep:
        schedule_timer(pool, max(deadline, pool.state.now), SUSPICION_TIMEOUT, member, slot)
    else:
        block = block_of(pool, member, slot)
        block.deadline = min(block.deadline, deadline)
        set_timer(pool, member, SUSPICION_TIMER, deadline)


@loop
def expire_if_due(pool: Pool, member: int, slot: int) -> None:
    """Declare a suspect dead if its suspicion has expired."""
    rank, cell = view_of(pool, member, slot).rank, cell_of(pool, member, slot)
    if rank & STATE != SUSPECT:
        return
    if deadline_with(pool, cell, confirmations_of(pool, cell)) <= pool.state.now:
        mark_dead(pool, member, slot, rank + DEAD - SUSPECT)


@loop
def review_suspicions(pool: Pool, member: int) -> None:
    """Schedule the end of a member's suspicions that expire before the next sweep."""
    state, earliest = pool.state, NEVER
    if pool.settings.is_large:
        prefetch_due_blocks(pool, member)
    for first in range(0, state.slots_end, BLOCK_SLOTS):
        block = block_of(pool, member, first)
        if block.deadline >= state.next_sweep:
            earliest = min(earliest, block.deadline)
            continue
        block.deadline = NEVER
        for slot in range(first, min(first + BLOCK_SLOTS, state.slots_end)):
            if view_of(pool, member, slot).rank & STATE == SUSPECT:
                watch_suspicion(pool, member, slot)
    set_timer(pool, member, SUSPICION_TIMER, earliest)


@loop
def log_close_call(pool: Pool, member: int, slot: int) -> None:
    """Log a suspicion that is being refuted."""
    cell, now = cell_of(pool, member, slot), pool.state.now
    confirmations = confirmations_of(pool, cell)
    incarnation = view_of(pool, member, slot).rank >> STATE_BITS
    row = log(pool, REFUTED, member, pool.subjects[slot].number, incarnation)
    row.detail, row.margin = confirmations, max(deadline_with(pool, cell, confirmations) - now, 0.0)
    row.reserve = deadline_with(pool, cell, 2 * confirmations + 1) - now
