"""The transmit-limited queues, with the rules of `protocol/swim/broadcasts.py`.

A queue sends the least transmitted messages first, then the longer ones, then the newer ones. The
messages of one type count as equally long, so each type has its own lane, and a queue merges two of
them. The broadcasts also include a member's `Backlog`.
"""

from swimnomad.sim.model.loops.backlogs import (
    NO_CLASS,
    add_to_backlog,
    cohort_transmits,
    next_size_class,
    remove_from_backlog,
    take_from_backlog,
    trim_backlog,
)
from swimnomad.sim.model.loops.kinds import (
    ACCUSATION,
    ALIVE_MESSAGE,
    LEAVE_INTENT,
    LEAVE_STEP,
    USER_EVENT,
    is_claim,
    queue_of,
)
from swimnomad.sim.model.loops.lanes import append, entry_at, insert_run, last_run, run_at, take_run
from swimnomad.sim.model.loops.layout import (
    BROADCASTS,
    DEPTH_SEEN,
    EVENTS,
    GOSSIP_TICKER,
    IN_BACKLOG,
    NO_SLOT,
    NOT_LEAVING,
    NOT_QUEUED,
    QUEUE_CHECK_TIMER,
    SENDING_DEAD,
    SENDING_INTENT,
    Member,
    Pool,
)
from swimnomad.sim.model.loops.schedule import log, schedule_timer, set_tick, wake_ticker
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.views import cell_of

LAST = 1 << 40
"""A transmit count above that of any message."""


@loop
def enqueue(pool: Pool, member: int, kind: int, slot: int, value: int, accuser: int) -> None:
    """Queue a message with a transmit count of zero. A claim replaces any about its subject."""
    cell = cell_of(pool, member, slot)
    if is_claim(kind) and cell.queued == IN_BACKLOG:
        remove_from_backlog(pool, member)
    elif is_claim(kind) and cell.queued != NOT_QUEUED:
        remove(pool, member, cell.queued, cell.place, slot)
    place = append(pool, member, kind)
    entry = entry_at(pool, member, kind, place)
    entry.slot, entry.value, entry.accuser = slot, value, accuser
    if is_claim(kind):
        cell.queued, cell.place = kind, place
    pool.subjects[slot].uses += kind != ALIVE_MESSAGE
    note_growth(pool, member, queue_of(kind))


@loop
def remove(pool: Pool, member: int, kind: int, place: int, slot: int) -> None:
    """Replace the message about a slot at a place in a lane with a hole."""
    entry_at(pool, member, kind, place).slot = NO_SLOT
    pool.members[member].lanes[kind].length -= 1
    pool.subjects[slot].uses -= kind != ALIVE_MESSAGE


@loop
def depth_of(its: Member, queue: int) -> int:
    """Return the number of messages in one of a member's queues."""
    if queue == EVENTS:
        return its.lanes[USER_EVENT].length
    depth = its.lanes[2 * queue].length + its.lanes[2 * queue + 1].length
    return depth + its.backlog.depth if queue == BROADCASTS else depth


@loop
def depth_limit(pool: Pool, its: Member) -> int:
    """Return the depth to which Serf's periodic check trims a queue."""
    least = pool.settings.queue_depth_min
    return max(least, 2 * its.listed) if least > 0 else pool.settings.queue_depth_max


@loop
def note_growth(pool: Pool, member: int, queue: int) -> None:
    """Apply the limits to a queue that has grown, and update the totals of the pool."""
    state, its, settings = pool.state, pool.members[member], pool.settings
    if not its.is_busy[queue]:
        its.is_busy[queue] = True
        state.queues[queue].busy += 1
    if not pool.peers[member].has_news:
        pool.peers[member].has_news = True
        state.with_news += 1
        if state.with_news == 1:
            wake_ticker(pool, GOSSIP_TICKER)
    if depth_of(its, queue) > settings.capacities[queue]:
        trim(pool, member, queue, settings.capacities[queue])
    depth = depth_of(its, queue)
    if depth > state.queues[queue].reported:
        state.queues[queue].reported = depth
        log(pool, DEPTH_SEEN, member, queue, depth)
    if queue != BROADCASTS and settings.has_serf and depth > depth_limit(pool, its):
        set_tick(pool, member, QUEUE_CHECK_TIMER, settings.queue_check_interval, state.now)


@loop
def note_if_empty(pool: Pool, member: int, queue: int) -> None:
    """Update the totals of the pool if a member's queue has become empty."""
    its, totals = pool.members[member], pool.state.queues[queue]
    if not its.is_busy[queue] or depth_of(its, queue) > 0:
        return
    its.is_busy[queue] = False
    totals.busy -= 1
    if totals.busy == 0:
        totals.reported = 0
        log(pool, DEPTH_SEEN, member, queue, 0)
    if not (its.is_busy[0] or its.is_busy[1] or its.is_busy[2]):
        pool.peers[member].has_news = False
        pool.state.with_news -= 1


@loop
def finish(pool: Pool, member: int, kind: int, place: int) -> None:
    """Remove a message that is not sent again. A member's graceful leave waits for its own."""
    slot = entry_at(pool, member, kind, place).slot
    remove(pool, member, kind, place, slot)
    if is_claim(kind):
        cell_of(pool, member, slot).queued = NOT_QUEUED
    phase = pool.members[member].leave_phase
    if phase == NOT_LEAVING or slot != pool.peers[member].slot:
        return
    if (phase == SENDING_INTENT and kind == LEAVE_INTENT) or (
        phase == SENDING_DEAD and kind == ACCUSATION
    ):
        schedule_timer(pool, pool.state.now, LEAVE_STEP, member, phase)


@loop
def transmits_of_last(pool: Pool, member: int, kind: int) -> int:
    """Return the highest transmit count in a lane, or -1 if it is empty."""
    return last_run(pool, member, kind).transmits if pool.members[member].lanes[kind].length else -1


@loop
def trim(pool: Pool, member: int, queue: int, keep: int) -> None:
    """Drop messages until `keep` are left: most transmitted first, then shortest, then oldest."""
    its, longer, shorter = pool.members[member], 2 * queue, min(2 * queue + 1, USER_EVENT)
    excess = max(depth_of(its, queue) - keep, 0)
    pool.state.queues[queue].dropped += excess
    if queue == BROADCASTS and its.backlog.depth > 0:
        excess = trim_backlog(pool, member, excess)
    for _ in range(excess):
        is_longer = transmits_of_last(pool, member, longer) > transmits_of_last(
            pool, member, shorter
        )
        kind = longer if is_longer else shorter
        finish(pool, member, kind, last_run(pool, member, kind).start)
    note_if_empty(pool, member, queue)


@loop
def next_transmits(pool: Pool, member: int, kind: int, space: int) -> int:
    """Return the transmit count of the next run in a lane, or `LAST` if no message fits."""
    lane, part = pool.members[member].lanes[kind], pool.state.parts[kind]
    if part.count == lane.length or part.size > space:
        return LAST
    return run_at(pool, member, kind, lane.runs - 1).transmits


@loop
def take_messages(pool: Pool, member: int, queue: int, space: int) -> int:
    """Put the broadcasts or the intents that fit into the packet. Return the space that is left."""
    longer, shorter = 2 * queue, 2 * queue + 1
    while True:
        of_longer = next_transmits(pool, member, longer, space)
        size_class = next_size_class(pool, member, space) if queue == BROADCASTS else NO_CLASS
        of_backlog = LAST if size_class == NO_CLASS else cohort_transmits(pool, member, size_class)
        of_shorter = next_transmits(pool, member, shorter, space)
        if of_shorter < min(of_longer, of_backlog):
            space = take_run(pool, member, shorter, 0, space)
        elif of_longer < of_backlog:
            space = take_run(pool, member, longer, 0, space)
        elif of_backlog == LAST:
            return space
        elif of_longer == of_backlog and is_newer_than_backlog(pool, member):
            space = take_run(pool, member, longer, pool.members[member].backlog.place, space)
        else:
            space -= take_from_backlog(pool, size_class)


@loop
def is_newer_than_backlog(pool: Pool, member: int) -> bool:
    """Return whether the next alive message in a member's lane is newer than its `Backlog`."""
    its = pool.members[member]
    run = run_at(pool, member, ALIVE_MESSAGE, its.lanes[ALIVE_MESSAGE].runs - 1)
    return run.end > its.backlog.place


@loop
def take_user_events(pool: Pool, member: int, space: int) -> int:
    """Like `take_messages`, for user events. The first one that does not fit ends the packet."""
    lane = pool.members[member].lanes[USER_EVENT]
    while lane.runs > 0:
        runs = lane.runs
        space = take_run(pool, member, USER_EVENT, 0, space)
        if lane.runs == runs:
            break
    return space


@loop
def requeue(pool: Pool, member: int, kind: int, transmissions: int, limit: int) -> None:
    """Put the packet's messages of one type back, except for those that have reached `limit`."""
    part = pool.state.parts[kind]
    while part.runs > 0:
        part.runs -= 1
        run = pool.sent_runs[kind][part.runs]
        if run.transmits + transmissions < limit:
            insert_run(pool, member, kind, run.start, run.end, run.transmits + transmissions)
            continue
        for place in range(run.start, run.end):
            if entry_at(pool, member, kind, place).slot != NO_SLOT:
                finish(pool, member, kind, place)
    part.count = 0


@loop
def move_to_backlog(pool: Pool, member: int, slot: int) -> None:
    """Move a member's alive message about a subject that has just settled to its `Backlog`."""
    place, level = cell_of(pool, member, slot).place, 0
    run = run_at(pool, member, ALIVE_MESSAGE, 0)
    while not run.start <= place < run.end:
        level += 1
        run = run_at(pool, member, ALIVE_MESSAGE, level)
    remove(pool, member, ALIVE_MESSAGE, place, slot)
    add_to_backlog(pool, member, run.transmits)
