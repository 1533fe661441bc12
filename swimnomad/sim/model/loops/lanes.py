"""Stores a member's queued messages of one type, so that a packet touches only its own.

A `Lane` holds its entries from the oldest to the newest. Sending them does not move them, and a
message that is replaced leaves a hole, so a `Cell` can keep the place of its claim.

Neighbours are usually sent together. Transmit counts are therefore stored for each `Run` of
neighbours. The runs form a stack in the order of sending: the least transmitted are on top, and
among those the newest. A packet takes runs from the top, and puts them back with a higher count.
"""

from swimnomad.protocol.swim.datagrams import USER_PREFIX
from swimnomad.protocol.wire.compound import PART_OVERHEAD_BYTES
from swimnomad.sim.model.loops.holdings import holding, update_of
from swimnomad.sim.model.loops.kinds import ALIVE_MESSAGE, USER_EVENT, is_claim
from swimnomad.sim.model.loops.layout import NO_SLOT, Entry, Pool, Run, Space
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.views import cell_of

HOLES_MIN = 16
"""The number of holes that a lane may have in addition to one for each message."""
UPDATE_OVERHEAD = len(USER_PREFIX) + PART_OVERHEAD_BYTES


@loop
def entry_at(pool: Pool, member: int, kind: int, place: int) -> Entry:
    """Return the entry at a place in a member's lane."""
    return pool.entries[kind][member * pool.state.entry_space[kind].size + place]


@loop
def run_at(pool: Pool, member: int, kind: int, level: int) -> Run:
    """Return a run of a member's lane. The one at level 0 is sent last."""
    return pool.runs[kind][member * pool.state.run_space[kind].size + level]


@loop
def note_use(pool: Pool, space: Space, used: int) -> None:
    """Ask the caller for more space if a member uses nearly all that it has."""
    if used > space.most_used:
        space.most_used = used
        if used > space.mark:
            pool.state.must_return = True


@loop
def append(pool: Pool, member: int, kind: int) -> int:
    """Add an entry with a transmit count of zero to a lane, and return its place."""
    lane, space = pool.members[member].lanes[kind], pool.state.entry_space[kind]
    if lane.length == 0:
        clear(pool, member, kind)
    elif lane.end == space.size or lane.end > 2 * lane.length + HOLES_MIN:
        compact(pool, member, kind)
    place = lane.end
    lane.end += 1
    lane.length += 1
    note_use(pool, space, lane.length)
    insert_run(pool, member, kind, place, place + 1, 0)
    return place


@loop
def clear(pool: Pool, member: int, kind: int) -> None:
    """Remove all entries from a lane."""
    its = pool.members[member]
    its.lanes[kind].length = its.lanes[kind].end = its.lanes[kind].runs = 0
    if kind == ALIVE_MESSAGE and its.backlog.depth:
        its.backlog.place = 0


@loop
def compact(pool: Pool, member: int, kind: int) -> None:
    """Close the holes of a lane."""
    its, new_places, kept = pool.members[member], pool.new_places, 0
    lane = its.lanes[kind]
    for place in range(lane.end):
        entry = entry_at(pool, member, kind, place)
        new_places[place] = kept
        if entry.slot != NO_SLOT:
            if is_claim(kind) and kept < place:
                cell_of(pool, member, entry.slot).place = kept
            elif kind == USER_EVENT and not pool.settings.has_serf:
                pool.queued_at[holding(pool, member, update_of(pool, entry.value).key)] = kept
            pool.entries[kind][member * pool.state.entry_space[kind].size + kept] = entry
            kept += 1
    new_places[lane.end] = kept
    lane.end = kept
    if kind == ALIVE_MESSAGE and its.backlog.depth:
        its.backlog.place = new_places[its.backlog.place]
    runs, lane.runs = lane.runs, 0
    for level in range(runs):
        run = run_at(pool, member, kind, level)
        if new_places[run.start] < new_places[run.end]:
            start, end = new_places[run.start], new_places[run.end]
            insert_run(pool, member, kind, start, end, run.transmits)


@loop
def insert_run(pool: Pool, member: int, kind: int, start: int, end: int, transmits: int) -> None:
    """Put a run at its level in the stack, or join it to its neighbours with the same count."""
    lane, runs = pool.members[member].lanes[kind], pool.runs[kind]
    bottom = member * pool.state.run_space[kind].size
    index = top = bottom + lane.runs
    while index > bottom and is_sent_before(runs[index - 1], start, transmits):
        index -= 1
    joins_newer = index < top and runs[index].transmits == transmits and runs[index].start == end
    if index > bottom and runs[index - 1].transmits == transmits and runs[index - 1].end == start:
        runs[index - 1].end = runs[index].end if joins_newer else end
        if joins_newer:
            remove_run(pool, member, kind, index - bottom)
    elif joins_newer:
        runs[index].start = start
    else:
        while top > index:
            runs[top] = runs[top - 1]
            top -= 1
        runs[index].start, runs[index].end, runs[index].transmits = start, end, transmits
        lane.runs += 1
        note_use(pool, pool.state.run_space[kind], lane.runs)


@loop
def remove_run(pool: Pool, member: int, kind: int, level: int) -> None:
    """Remove a run from the stack of a lane."""
    lane, runs = pool.members[member].lanes[kind], pool.runs[kind]
    bottom = member * pool.state.run_space[kind].size
    lane.runs -= 1
    for index in range(bottom + level, bottom + lane.runs):
        runs[index] = runs[index + 1]


@loop
def is_sent_before(run: Run, start: int, transmits: int) -> bool:
    """Return whether a run is sent before another, which has this start and this count."""
    return run.transmits < transmits or (run.transmits == transmits and run.start > start)


@loop
def own_size(pool: Pool, entry: Entry) -> int:
    """Return the bytes that a user event or an update takes in a packet."""
    if pool.settings.has_serf:
        return entry.value
    return update_of(pool, entry.value).size + UPDATE_OVERHEAD


@loop
def take_run(pool: Pool, member: int, kind: int, oldest: int, space: int) -> int:
    """Move messages from the top run into the packet, and return the bytes that are left.

    This stops at a message that does not fit into `space`, and after the place `oldest`.
    """
    lane, part = pool.members[member].lanes[kind], pool.state.parts[kind]
    run, sent = run_at(pool, member, kind, lane.runs - 1), pool.sent[kind]
    place, count, oldest = run.end, part.count, max(oldest, run.start)
    while place > oldest:
        entry = entry_at(pool, member, kind, place - 1)
        # Holes are copied too and then overwritten, which is faster than a mispredicted branch.
        is_message = int(entry.slot != NO_SLOT)
        size = is_message * (own_size(pool, entry) if kind == USER_EVENT else part.size)
        if size > space:
            break
        sent[count] = entry
        place, count, space = place - 1, count + is_message, space - size
    if count > part.count:
        part.count, part.transmits = count, run.transmits
    if place < run.end:
        taken = pool.sent_runs[kind][part.runs]
        taken.start, taken.end, taken.transmits = place, run.end, run.transmits
        part.runs += 1
        run.end = place
        lane.runs -= place == run.start
    return space


@loop
def last_run(pool: Pool, member: int, kind: int) -> Run:
    """Return the run that starts with the last message to be sent. The lane must not be empty."""
    run = run_at(pool, member, kind, 0)
    while entry_at(pool, member, kind, run.start).slot == NO_SLOT:
        run.start += 1
        if run.start == run.end:
            remove_run(pool, member, kind, 0)
    return run
