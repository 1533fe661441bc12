"""Reads and changes the members' views, and gives a slot to a member whose views may differ."""

from swimnomad.sim.model.loops.backlogs import is_in_backlog
from swimnomad.sim.model.loops.kinds import JOIN_INTENT
from swimnomad.sim.model.loops.layout import (
    ALIVE,
    BLOCK_SLOTS,
    DEAD,
    IN_BACKLOG,
    INTENT_BITS,
    LISTED_FAILED,
    NEVER,
    NO_SLOT,
    NOT_LISTED,
    NOT_QUEUED,
    REAP_TIMER,
    RECONNECT_TIMER,
    RUNNING,
    SAMPLES_AHEAD,
    STARVED,
    STATE,
    STATE_BITS,
    STATUS_CHANGED,
    STOPPED,
    SUSPECT,
    UNKNOWN,
    Block,
    Cell,
    Intent,
    Pool,
    Rules,
    Tuning,
    View,
)
from swimnomad.sim.model.loops.schedule import log, random_word, set_tick
from swimnomad.sim.model.loops.structs import loop, prefetch

DRAWS_MIN = 64
"""The attempts of a random selection in a small pool, where the core shuffles its table instead."""


@loop
def view_of(pool: Pool, observer: int, slot: int) -> View:
    """Return an observer's view for a slot."""
    return pool.views[observer * pool.state.slots + slot]


@loop
def intent_of(pool: Pool, observer: int, slot: int) -> Intent:
    """Return an observer's latest intent for a slot."""
    return pool.intents[observer * pool.state.slots + slot]


@loop
def cell_of(pool: Pool, observer: int, slot: int) -> Cell:
    """Return an observer's cell for a slot."""
    return pool.cells[observer * pool.state.slots + slot]


@loop
def block_of(pool: Pool, observer: int, slot: int) -> Block:
    """Return an observer's block that includes a slot."""
    return pool.blocks[observer * pool.state.blocks + slot // BLOCK_SLOTS]


@loop
def stamp_of(ltime: int, kind: int) -> int:
    """Return the `Intent.stamp` for a Lamport time and a type of intent."""
    return ltime << INTENT_BITS | kind


@loop
def ltime_of(intent: Intent) -> int:
    """Return the Lamport time of an intent."""
    return intent.stamp >> INTENT_BITS


@loop
def kind_of(intent: Intent) -> int:
    """Return the type of an intent."""
    return intent.stamp & (1 << INTENT_BITS) - 1


@loop
def tuning_of(pool: Pool, member: int) -> Tuning:
    """Return the settings of a member."""
    return pool.tunings[pool.members[member].tuning]


@loop
def rules_number(pool: Pool, member: int, size: int) -> int:
    """Return the index of `rules_for`."""
    return pool.rules_by_size[tuning_of(pool, member).first_size + size]


@loop
def rules_for(pool: Pool, member: int, size: int) -> Rules:
    """Return the limits and timeouts of a member whose table has this size."""
    return pool.rules[rules_number(pool, member, size)]


@loop
def is_running(pool: Pool, member: int) -> bool:
    """Return whether a member handles its input, even if late."""
    return pool.peers[member].life in (RUNNING, STARVED)


@loop
def holder_of(pool: Pool, member: int) -> int:
    """Return the member that now has the address of one."""
    while pool.peers[member].life == STOPPED and pool.carriers[member].heir:
        member = pool.carriers[member].heir
    return member


@loop
def state_of(pool: Pool, observer: int, member: int) -> int:
    """Return the state in which an observer has a member.

    A member that has settled as dead is `UNKNOWN`, because it is no longer probed or sent gossip.
    """
    peer = pool.peers[member]
    if peer.slot != NO_SLOT:
        rank = view_of(pool, observer, peer.slot).rank
        return rank & STATE if rank else UNKNOWN
    return ALIVE if peer.life != STOPPED and pool.members[observer].has_roster else UNKNOWN


@loop
def settled_status(pool: Pool, observer: int, member: int) -> int:
    """Return the status with which an observer lists a member that has no slot."""
    settled, its = pool.settled[member], pool.members[observer]
    is_live = pool.peers[member].life != STOPPED
    is_listed = its.has_roster if is_live else its.boot <= settled.last_boot
    return settled.status if is_listed else NOT_LISTED


@loop
def rank_of(pool: Pool, observer: int, member: int) -> int:
    """Return an observer's view of a member in the gossip layer."""
    peer, settled, its = pool.peers[member], pool.settled[member], pool.members[observer]
    if peer.slot != NO_SLOT:
        return view_of(pool, observer, peer.slot).rank
    if peer.life != STOPPED:
        return settled.rank if its.has_roster else 0
    is_forgotten = its.pass_started - settled.since > pool.settings.gossip_to_the_dead_time
    return 0 if is_forgotten or its.boot > settled.last_boot else settled.rank


@loop
def clear_slot(pool: Pool, observer: int, slot: int) -> None:
    """Make an observer one that has never heard of the subject in a slot."""
    view_of(pool, observer, slot).rank = 0
    intent_of(pool, observer, slot).stamp = stamp_of(0, JOIN_INTENT)
    cell = cell_of(pool, observer, slot)
    cell.status, cell.queued, cell.own_number = NOT_LISTED, NOT_QUEUED, 0


@loop
def take_slot(pool: Pool, number: int) -> int:
    """Return the lowest free slot, for the member or user event with this number."""
    state, slot = pool.state, 0
    while pool.subjects[slot].is_used:
        slot += 1
    state.slots_used += 1
    state.slots_end = max(state.slots_end, slot + 1)
    if state.slots_used == state.slots:
        state.must_return = True
    subject = pool.subjects[slot]
    subject.is_used, subject.number, subject.accusers, subject.size = True, number, 0, 0
    subject.changed, subject.checked, subject.first_gone = state.now, -NEVER, NEVER
    subject.accused, subject.suspecting, subject.is_pruned = 0, 0, False
    for status in range(5):
        subject.listed[status] = 0
    return slot


@loop
def track(pool: Pool, member: int) -> int:
    """Return a member's slot. If it has none, take one and fill its cells with the settled view."""
    if pool.peers[member].slot != NO_SLOT:
        return pool.peers[member].slot
    slot, settled = take_slot(pool, member), pool.settled[member]
    for observer in range(pool.state.count):
        cell = cell_of(pool, observer, slot)
        clear_slot(pool, observer, slot)
        cell.status = settled_status(pool, observer, member)
        if pool.peers[observer].life != STOPPED:
            view_of(pool, observer, slot).rank = rank_of(pool, observer, member)
            cell.since = settled.since
            if cell.status != NOT_LISTED:
                intent_of(pool, observer, slot).stamp = stamp_of(settled.ltime, JOIN_INTENT)
            pool.subjects[slot].listed[cell.status] += 1
            if cell.status >= LISTED_FAILED:
                note_gone(pool, observer, slot)
            elif pool.peers[member].life != STOPPED and is_in_backlog(pool, observer):
                cell.queued = IN_BACKLOG
    pool.peers[member].slot = slot
    pool.state.settled_live -= pool.peers[member].life != STOPPED
    return slot


@loop
def count_status(
    pool: Pool, observer: int, member: int, before: int, after: int, rank: int
) -> None:
    """Update an observer's totals for a changed status, and log the change."""
    its = pool.members[observer]
    its.statuses[before] -= 1
    its.statuses[after] += 1
    its.listed += int(before == NOT_LISTED) - int(after == NOT_LISTED)
    row = log(pool, STATUS_CHANGED, observer, member, rank >> STATE_BITS)
    row.before, row.after = before, after


@loop
def set_status(pool: Pool, observer: int, slot: int, status: int) -> None:
    """Change the status with which an observer's Serf lists a member."""
    cell, subject = cell_of(pool, observer, slot), pool.subjects[slot]
    if cell.status == status:
        return
    rank = view_of(pool, observer, slot).rank
    count_status(pool, observer, subject.number, cell.status, status, rank)
    subject.listed[cell.status] -= 1
    subject.listed[status] += 1
    cell.status, subject.changed = status, pool.state.now
    if status >= LISTED_FAILED:
        note_gone(pool, observer, slot)


@loop
def reap_timeout(pool: Pool, status: int) -> float:
    """Return the seconds for which Serf keeps a member that has failed or left."""
    settings = pool.settings
    return settings.reconnect_timeout if status == LISTED_FAILED else settings.tombstone_timeout


@loop
def note_gone(pool: Pool, observer: int, slot: int) -> None:
    """Set the timers that reap a member that has failed or left, and that reconnect to it."""
    cell, subject, settings = cell_of(pool, observer, slot), pool.subjects[slot], pool.settings
    subject.first_gone = min(subject.first_gone, cell.since)
    expiry = max(cell.since + reap_timeout(pool, cell.status), pool.state.now)
    set_tick(pool, observer, REAP_TIMER, settings.reap_interval, expiry)
    if cell.status == LISTED_FAILED:
        set_tick(pool, observer, RECONNECT_TIMER, settings.reconnect_interval, pool.state.now)


@loop
def gets_gossip(pool: Pool, observer: int, member: int, state: int) -> bool:
    """Return whether an observer gossips to a member. One that is newly dead may refute."""
    if state != DEAD:
        return state <= SUSPECT
    since = cell_of(pool, observer, pool.peers[member].slot).since
    return pool.state.now - since <= pool.settings.gossip_to_the_dead_time


@loop
def random_member(pool: Pool) -> int:
    """Return a random member. It was sampled a few calls ago, so that its data is in the cache."""
    state = pool.state
    place = state.next_sample = (state.next_sample + 1) & SAMPLES_AHEAD - 1
    word, state.samples[place] = state.samples[place], random_word(pool)
    prefetch(pool.peers[state.samples[place] * state.count >> 32])
    return word * state.count >> 32


@loop
def attempts_max(pool: Pool) -> int:
    """Return the number of members after which a search for suitable peers gives up."""
    return max(3 * pool.state.count, DRAWS_MIN)


@loop
def select_random(pool: Pool, observer: int, wanted: int, besides: int, for_gossip: bool) -> int:
    """Put up to `wanted` distinct peers into `State.picked`, and return their number.

    They are alive or, `for_gossip`, any that get gossip. See `protocol/swim/selection.py`.
    """
    picked, found = pool.state.picked, 0
    wanted = min(wanted, pool.members[observer].known - 1)
    for _ in range(attempts_max(pool)):
        if found >= wanted:
            break
        member = random_member(pool)
        state = state_of(pool, observer, member)
        is_fit = gets_gossip(pool, observer, member, state) if for_gossip else state == ALIVE
        for earlier in range(found):
            is_fit = is_fit and picked[earlier] != member
        if is_fit and member != observer and member != besides:
            picked[found] = member
            found += 1
    return found
