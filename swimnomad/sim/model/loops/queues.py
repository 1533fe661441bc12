"""The transmit-limited queues, with the rules of `protocol/swim/broadcasts.py`.

A queue sends the least transmitted messages first, then the longer ones, then the newer ones. All
messages of one type have the same length, so each type has its own sorted ring, and a queue merges
two of them. A message that was sent moves back in its ring, usually to one of the two ends.
"""

from __future__ import annotations

from swimnomad.sim.model.loops.layout import (
    ACCUSATION,
    ALIVE_MESSAGE,
    BROADCASTS,
    DEPTH_SEEN,
    EVENTS,
    GOSSIP_TICKER,
    LEAVE_INTENT,
    LEAVE_STEP,
    NOT_LEAVING,
    NOT_QUEUED,
    QUEUE_CHECK_TIMER,
    SENDING_DEAD,
    SENDING_INTENT,
    USER_EVENT,
    Backlog,
    Entry,
    Member,
    Pool,
)
from swimnomad.sim.model.loops.schedule import log, schedule_timer, set_tick, wake_ticker
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.views import cell_of

SERIAL_BITS = 17
TRANSMISSION = 1 << SERIAL_BITS
"""What one transmission adds to the `order` of a message."""
LAST = 1 << 40
"""An order after that of any message."""
SPARE_ENTRIES = 4
"""The intents or user events that one event may add to a ring."""


@loop
def index_of(pool: Pool, member: int, kind: int, place: int) -> int:
    """Return the index in `Pool.entries` of a place in a member's ring."""
    size = pool.state.ring_sizes[kind]
    index = pool.members[member].rings[kind].start + place
    return member * size + (index - size if index >= size else index)


@loop
def entry_at(pool: Pool, member: int, kind: int, place: int) -> Entry:
    """Return the message at a place in a member's ring; the first is sent next."""
    return pool.entries[kind][index_of(pool, member, kind, place)]


@loop
def move_entry(pool: Pool, member: int, kind: int, source: int, target: int) -> None:
    """Copy a message to another place in its ring."""
    pool.entries[kind][index_of(pool, member, kind, target)] = entry_at(pool, member, kind, source)


@loop
def shift_start(pool: Pool, member: int, kind: int, count: int) -> None:
    """Remove the first places of a ring or, if `count` is negative, add places before them."""
    ring, size = pool.members[member].rings[kind], pool.state.ring_sizes[kind]
    start = ring.start + count
    ring.start = start + size if start < 0 else start - size if start >= size else start
    ring.length -= count


@loop
def next_serial(its: Member) -> int:
    """Return the serial number for a new message. Its wrapping only reorders a few messages."""
    its.serial = (its.serial - 1) & TRANSMISSION - 1
    return its.serial


@loop
def enqueue(pool: Pool, member: int, kind: int, slot: int, value: int, accuser: int) -> None:
    """Queue a message with a transmit count of zero."""
    state, its = pool.state, pool.members[member]
    shift_start(pool, member, kind, -1)
    entry = entry_at(pool, member, kind, 0)
    entry.order, entry.slot, entry.value, entry.accuser = next_serial(its), slot, value, accuser
    pool.subjects[slot].uses += kind != ALIVE_MESSAGE
    length = its.rings[kind].length
    if length > state.longest_rings[kind]:
        state.longest_rings[kind] = length
        if kind > ACCUSATION and length + SPARE_ENTRIES > state.ring_sizes[kind]:
            state.must_return = True
    note_growth(pool, member, kind >> 1)


@loop
def remove_claim(pool: Pool, member: int, slot: int, kind: int) -> None:
    """Remove a member's queued claim of this type about a subject."""
    ring, size = pool.members[member].rings[kind], pool.state.ring_sizes[kind]
    first, end = member * size, ring.start + ring.length
    # A ring that has wrapped around consists of two runs of entries.
    place = find_slot(pool, kind, slot, first + ring.start, first + min(end, size))
    if place == size - ring.start:
        place += find_slot(pool, kind, slot, first, first + end - size)
    pool.subjects[slot].uses -= kind != ALIVE_MESSAGE
    if 2 * place < ring.length:
        for later in range(place, 0, -1):
            move_entry(pool, member, kind, later - 1, later)
        shift_start(pool, member, kind, 1)
    else:
        ring.length -= 1
        for earlier in range(place, ring.length):
            move_entry(pool, member, kind, earlier + 1, earlier)


@loop
def find_slot(pool: Pool, kind: int, slot: int, start: int, end: int) -> int:
    """Return the number of entries from `start` that come before `end` and before this slot."""
    entries, index = pool.entries[kind], start
    while index < end and entries[index].slot != slot:
        index += 1
    return index - start


@loop
def depth_of(its: Member, queue: int) -> int:
    """Return the number of messages in one of a member's queues."""
    if queue == EVENTS:
        return its.rings[USER_EVENT].length
    depth = its.rings[2 * queue].length + its.rings[2 * queue + 1].length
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
    if depth_of(its, queue) > settings.broadcasts_max:
        trim(pool, member, queue, settings.broadcasts_max)
    depth = depth_of(its, queue)
    if depth > state.queues[queue].reported:
        state.queues[queue].reported = depth
        log(pool, DEPTH_SEEN, member, queue, depth)
    if queue != BROADCASTS and depth > depth_limit(pool, its):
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
def finish(pool: Pool, member: int, kind: int, entry: Entry) -> None:
    """Release a message that leaves its queue. A member's graceful leave waits for its own."""
    pool.subjects[entry.slot].uses -= kind != ALIVE_MESSAGE
    if kind <= ACCUSATION:
        cell_of(pool, member, entry.slot).queued = NOT_QUEUED
    phase = pool.members[member].leave_phase
    if phase == NOT_LEAVING or entry.slot != pool.peers[member].slot:
        return
    if (phase == SENDING_INTENT and kind == LEAVE_INTENT) or (
        phase == SENDING_DEAD and kind == ACCUSATION
    ):
        schedule_timer(pool, pool.state.now, LEAVE_STEP, member, phase)


@loop
def transmits_of_last(pool: Pool, member: int, kind: int) -> int:
    """Return the transmit count of the last message in a ring, or -1 if it is empty."""
    length = pool.members[member].rings[kind].length
    return entry_at(pool, member, kind, length - 1).order >> SERIAL_BITS if length else -1


@loop
def trim(pool: Pool, member: int, queue: int, keep: int) -> None:
    """Drop messages until `keep` are left: most transmitted first, then shortest, then oldest."""
    its, longer, shorter = pool.members[member], 2 * queue, min(2 * queue + 1, USER_EVENT)
    excess = max(depth_of(its, queue) - keep, 0)
    pool.state.queues[queue].dropped += excess
    if queue == BROADCASTS and its.backlog.depth > 0:
        backlog, dropped = its.backlog, min(excess, its.backlog.depth)
        excess, backlog.depth = excess - dropped, backlog.depth - dropped
        forget_finished(backlog)
    for _ in range(excess):
        is_longer = transmits_of_last(pool, member, longer) > transmits_of_last(
            pool, member, shorter
        )
        kind = longer if is_longer else shorter
        its.rings[kind].length -= 1
        finish(pool, member, kind, entry_at(pool, member, kind, its.rings[kind].length))
    note_if_empty(pool, member, queue)


@loop
def next_order(pool: Pool, member: int, kind: int, space: int) -> int:
    """Return the order of the next message of a type, or `LAST` if there is none that fits."""
    ring = pool.members[member].rings[kind]
    if ring.taken == ring.length or pool.state.message_bytes[kind] > space:
        return LAST
    return entry_at(pool, member, kind, ring.taken).order


@loop
def next_backlog_order(pool: Pool, member: int, space: int) -> int:
    """Like `next_order`, for the alive messages in a member's `Backlog`."""
    backlog = pool.members[member].backlog
    if backlog.taken == backlog.depth or pool.state.message_bytes[ALIVE_MESSAGE] > space:
        return LAST
    return (backlog.sent + backlog.taken) // backlog.count * TRANSMISSION + backlog.serial


@loop
def take_messages(pool: Pool, member: int, queue: int, space: int) -> int:
    """Mark the broadcasts or the intents that fit into a packet. Return the space that is left."""
    its, sizes, longer = pool.members[member], pool.state.message_bytes, 2 * queue
    long_ring, short_ring = its.rings[longer], its.rings[longer + 1]
    size = long_ring.length * sizes[longer] + short_ring.length * sizes[longer + 1]
    if size <= space and its.backlog.depth == 0:
        long_ring.taken, short_ring.taken = long_ring.length, short_ring.length
        return space - size
    while True:
        long_order = next_order(pool, member, longer, space)
        stale_order = next_backlog_order(pool, member, space) if queue == BROADCASTS else LAST
        short_order = next_order(pool, member, longer + 1, space)
        if short_order >> SERIAL_BITS < min(long_order, stale_order) >> SERIAL_BITS:
            short_ring.taken += 1
            space -= sizes[longer + 1]
            continue
        if stale_order < long_order:
            its.backlog.taken += 1
        elif long_order < LAST:
            long_ring.taken += 1
        else:
            return space
        space -= sizes[longer]


@loop
def take_user_events(pool: Pool, member: int, space: int) -> int:
    """Like `take_messages`, for user events, each of which has its own size."""
    ring = pool.members[member].rings[USER_EVENT]
    while ring.taken < ring.length:
        size = pool.subjects[entry_at(pool, member, USER_EVENT, ring.taken).slot].size
        if size > space:
            break
        ring.taken += 1
        space -= size
    return space


@loop
def requeue(pool: Pool, member: int, kind: int, transmissions: int, limit: int) -> None:
    """Count transmissions of the marked messages, and remove those that have reached `limit`."""
    ring, kept = pool.members[member].rings[kind], 0
    for place in range(ring.taken):
        entry = entry_at(pool, member, kind, place)
        entry.order += transmissions * TRANSMISSION
        if entry.order >> SERIAL_BITS < limit:
            kept += 1
        else:
            finish(pool, member, kind, entry)
    if ring.taken == ring.length:
        ring.length = kept
    else:
        reorder(pool, member, kind, kept)
    ring.taken = 0


@loop
def reorder(pool: Pool, member: int, kind: int, kept: int) -> None:
    """Replace the marked messages with the first `kept` of them, each at its new place."""
    ring, sent = pool.members[member].rings[kind], pool.sent
    for place in range(kept):
        sent[place] = entry_at(pool, member, kind, place)
    shift_start(pool, member, kind, ring.taken)
    middle, early = entry_at(pool, member, kind, ring.length >> 1).order, 0
    while early < kept and sent[early].order < middle:
        early += 1
    merge_from_front(pool, member, kind, early)
    merge_from_back(pool, member, kind, early, kept)


@loop
def merge_from_front(pool: Pool, member: int, kind: int, end: int) -> None:
    """Insert `Pool.sent` up to `end`, and move the messages before them forward."""
    ring, source, target = pool.members[member].rings[kind], end, 0
    shift_start(pool, member, kind, -end)
    for place in range(end):
        entry = pool.sent[place]
        while source < ring.length and entry_at(pool, member, kind, source).order < entry.order:
            move_entry(pool, member, kind, source, target)
            source, target = source + 1, target + 1
        pool.entries[kind][index_of(pool, member, kind, target)] = entry
        target += 1


@loop
def merge_from_back(pool: Pool, member: int, kind: int, start: int, end: int) -> None:
    """Insert `Pool.sent` from `start` to `end`, and move the messages after them back."""
    ring = pool.members[member].rings[kind]
    source = ring.length - 1
    ring.length += end - start
    target = ring.length - 1
    for place in range(end - 1, start - 1, -1):
        entry = pool.sent[place]
        while source >= 0 and entry_at(pool, member, kind, source).order > entry.order:
            move_entry(pool, member, kind, source, target)
            source, target = source - 1, target - 1
        pool.entries[kind][index_of(pool, member, kind, target)] = entry
        target -= 1


@loop
def count_backlog_transmission(its: Member, limit: int) -> None:
    """Like `requeue`, for one transmission of the marked messages of a `Backlog`."""
    backlog = its.backlog
    backlog.sent += backlog.taken
    backlog.taken = 0
    backlog.depth = max(min(backlog.count, backlog.count * limit - backlog.sent), 0)


@loop
def move_to_backlog(pool: Pool, member: int) -> None:
    """Move a member's alive messages about the subjects that have just settled to its `Backlog`."""
    its, kept = pool.members[member], 0
    ring, backlog = its.rings[ALIVE_MESSAGE], its.backlog
    for place in range(ring.length):
        entry = entry_at(pool, member, ALIVE_MESSAGE, place)
        if pool.subjects[entry.slot].is_used:
            move_entry(pool, member, ALIVE_MESSAGE, place, kept)
            kept += 1
        else:
            forget_finished(backlog)
            backlog.count = backlog.depth = backlog.depth + 1
            backlog.sent += entry.order >> SERIAL_BITS
    ring.length = kept


@loop
def forget_finished(backlog: Backlog) -> None:
    """Reduce the totals of a `Backlog` to those of the messages that are still queued."""
    if backlog.depth < backlog.count:
        backlog.sent, backlog.count = backlog.sent // backlog.count * backlog.depth, backlog.depth
