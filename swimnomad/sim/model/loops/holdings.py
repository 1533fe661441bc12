"""Which of an application's updates each member holds, and how long their deliveries took.

The `Update`s are numbered from 1 in the order in which they are sent. A member holds the *value* of
the newest one of each key, or 0. That is its number, followed by a bit that marks the tombstone of
a ring entry. `features/updates/facts.py` says which deliveries are expected.
"""

from swimnomad.sim.model.loops.layout import NO_STREAM, Pool, Update
from swimnomad.sim.model.loops.structs import loop


@loop
def update_of(pool: Pool, value: int) -> Update:
    """Return the update with a value."""
    return pool.updates[value >> 1]


@loop
def holding(pool: Pool, member: int, key: int) -> int:
    """Return the index of a member's key in `Pool.held` and in `Pool.queued_at`."""
    return member * pool.state.key_space + key


@loop
def is_held(pool: Pool, member: int, value: int) -> bool:
    """Return whether a member has an update, or a newer one with its key."""
    return pool.held[holding(pool, member, update_of(pool, value).key)] >= value


@loop
def add_update(pool: Pool, key: int, size: int, stream: int, is_tombstone: bool) -> int:
    """Number an update that is being sent, and return its value."""
    state = pool.state
    state.update_count += 1
    if state.update_count >= state.update_mark:
        state.must_return = True
    update = pool.updates[state.update_count]
    update.time, update.key, update.size, update.stream = state.now, key, size, stream
    update.previous = pool.newest[key]
    pool.newest[key] = value = 2 * state.update_count + is_tombstone
    if stream != NO_STREAM:
        pool.missing[stream] += state.live
    return value


@loop
def hold(pool: Pool, member: int, value: int, is_sender: bool) -> None:
    """Give a member an update that it lacks. That also delivers the older ones with its key."""
    update, carrier = update_of(pool, value), pool.carriers[member]
    index = holding(pool, member, update.key)
    before, pool.held[index] = pool.held[index], value
    carrier.held_bytes += update.size - update_of(pool, before).size
    if update.stream == NO_STREAM:
        return
    while value > max(before, carrier.last_unexpected):
        update = update_of(pool, value)
        pool.missing[update.stream] -= 1
        if not is_sender:
            pool.delays[delay_index(pool, update)] += 1
        value, is_sender = update.previous, False


@loop
def delay_index(pool: Pool, update: Update) -> int:
    """Return the index in `Pool.delays` for an update's age, which is rounded up to a bin."""
    first, count, delay = 0, pool.settings.delay_bin_count, pool.state.now - update.time
    while count > 1:
        half = count >> 1
        first += half * (pool.delay_bins[first + half - 1] < delay)  # This needs no branch.
        count -= half
    return update.stream * pool.settings.delay_bin_count + first


@loop
def forget_updates(pool: Pool, member: int) -> None:
    """Empty the holdings of a member that stops, and abandon the deliveries to it."""
    carrier = pool.carriers[member]
    for key in range(pool.state.key_count):
        index, value = holding(pool, member, key), pool.newest[key]
        while value > max(pool.held[index], carrier.last_unexpected):
            update = update_of(pool, value)
            if update.stream == NO_STREAM:
                break
            pool.missing[update.stream] -= 1
            pool.abandoned[delay_index(pool, update)] += 1
            value = update.previous
        pool.held[index] = 0
    carrier.held_bytes = carrier.direct_count = 0
    carrier.direct_until = 0.0
