"""Time and randomness: the event heaps, the tickers, the timers and the log."""

import math

from swimnomad.sim.model.loops.kinds import ALARM, is_input
from swimnomad.sim.model.loops.layout import (
    HELD,
    HELD_HEAP,
    INPUT_HEAP,
    NEVER,
    NO_EVENT,
    TIMER_HEAP,
    Chain,
    Due,
    Event,
    Pool,
    Row,
)
from swimnomad.sim.model.loops.structs import loop, prefetch

MULTIPLIER = 2_083_801_278
"""The multiplier of Marsaglia's multiply-with-carry generator, for a period of about 2**62."""
WORD = 2**32
LOG_ROWS = 65_536
"""The number of rows in the log at which the caller has to read it."""


@loop
def random_word(pool: Pool) -> int:
    """Return 32 random bits. The generator never overflows, so Python computes the same."""
    state = pool.state
    state.random = MULTIPLIER * (state.random & WORD - 1) + (state.random >> 32)
    return state.random & WORD - 1


@loop
def random_below(pool: Pool, count: int) -> int:
    """Return a random integer from 0 to `count` - 1."""
    return random_word(pool) * count >> 32


@loop
def random_fraction(pool: Pool) -> float:
    """Return a random number between 0 and 1, both excluded."""
    return (random_word(pool) + 0.5) / WORD


@loop
def schedule(pool: Pool, time: float, kind: int, member: int) -> Event:
    """Add an event. Return it, so that the caller can set its other fields at once."""
    state, index = pool.state, allocate_event(pool)
    event, latest = pool.events[index], state.latest
    event.next, event.kind, event.member = NO_EVENT, kind, member
    if latest.event != NO_EVENT and latest.time == time:  # A packet needs only one item in a heap.
        pool.events[latest.event].next = index
    else:
        push(pool, HELD_HEAP if time == HELD else heap_for(kind), time, index)
    latest.time, latest.event = time, index
    return event


@loop
def schedule_input(pool: Pool, time: float, kind: int, sender: int, receiver: int) -> Event:
    """Add the arrival of a packet or a request."""
    event = schedule(pool, time, kind, receiver)
    event.sender = sender
    return event


@loop
def heap_for(kind: int) -> int:
    """Return the heap for the events of one type."""
    return INPUT_HEAP if is_input(kind) else TIMER_HEAP


@loop
def allocate_event(pool: Pool) -> int:
    """Return the index of an unused event."""
    state = pool.state
    index = state.unused_event
    if index != NO_EVENT:
        state.unused_event = pool.events[index].next
        return index
    state.events_end += 1
    if state.events_end > state.events_mark:
        state.must_return = True
    return state.events_end - 1


@loop
def append_new(pool: Pool, chain: Chain) -> Event:
    """Add an event to the end of a chain, and return it."""
    index = allocate_event(pool)
    pool.events[index].next = NO_EVENT
    if chain.first == NO_EVENT:
        chain.first = index
    else:
        pool.events[chain.last].next = index
    chain.last = index
    return pool.events[index]


@loop
def append_copy(pool: Pool, chain: Chain, event: Event) -> None:
    """Add a copy of an event to the end of a chain."""
    append_new(pool, chain)
    pool.events[chain.last] = event
    pool.events[chain.last].next = NO_EVENT


@loop
def take_first(pool: Pool, chain: Chain) -> Event:
    """Move the first event of a chain to `State.event`, and return it."""
    event = release_event(pool, chain.first)
    chain.first = event.next
    return event


@loop
def release_event(pool: Pool, index: int) -> Event:
    """Copy an event to `State.event`, mark it as unused, and return the copy."""
    state = pool.state
    state.event = pool.events[index]
    pool.events[index].next, state.unused_event = state.unused_event, index
    return state.event


@loop
def push(pool: Pool, which: int, time: float, event: int) -> None:
    """Add an item to a heap."""
    state, heap = pool.state, pool.heaps[which]
    place = state.heap_lengths[which]
    state.heap_lengths[which] += 1
    while place > 0 and heap[(place - 1) >> 1].time > time:
        heap[place] = heap[(place - 1) >> 1]
        place = (place - 1) >> 1
    state.sequence += 1
    heap[place].time, heap[place].sequence, heap[place].event = time, state.sequence, event


@loop
def schedule_timer(pool: Pool, time: float, kind: int, member: int, value: int) -> Event:
    """Add an event that is dropped if the member has been restarted by then."""
    event = schedule(pool, time, kind, member)
    event.boot, event.value = pool.members[member].boot, value
    return event


@loop
def is_earlier(one: Due, other: Due) -> bool:
    """Return whether an item of a heap comes before another."""
    if one.time == other.time:
        return one.sequence < other.sequence
    return one.time < other.time


@loop
def next_heap(pool: Pool) -> int:
    """Return the heap with the earliest event. That of the timers always has the next sweep."""
    has_input = pool.state.heap_lengths[INPUT_HEAP] > 0
    if has_input and is_earlier(pool.heaps[INPUT_HEAP][0], pool.heaps[TIMER_HEAP][0]):
        return INPUT_HEAP
    return TIMER_HEAP


@loop
def take_event(pool: Pool, which: int) -> Event:
    """Remove the earliest event from a heap, and return it."""
    state, first = pool.state, pool.heaps[which][0]
    state.latest.event, first.event = NO_EVENT, release_event(pool, first.event).next
    if first.event == NO_EVENT:
        pop(pool, which)
    return state.event


@loop
def pop(pool: Pool, which: int) -> None:
    """Remove the first item of a heap."""
    heap, lengths = pool.heaps[which], pool.state.heap_lengths
    length = lengths[which] = lengths[which] - 1
    last, place = heap[length], 0
    while 2 * place + 1 < length:
        child = 2 * place + 1
        if 4 * child + 6 < length:  # The levels of a large heap would each miss the cache in turn.
            for ahead in (3, 6, 9):
                prefetch(heap[min(4 * child + ahead, length)])
        child += is_earlier(heap[child + 1], heap[child])  # At worst, the second child is `last`.
        if not is_earlier(heap[child], last):
            break
        heap[place] = heap[child]
        place = child
    heap[place] = last


@loop
def take_tick(pool: Pool, kind: int) -> int:
    """Return the member whose tick is due, and move the ticker to the next member."""
    ticker, ticks = pool.state.tickers[kind], pool.ticks[kind]
    member = ticks[ticker.position].member
    ticker.position += 1
    if ticker.position == pool.settings.capacity:
        ticker.position, ticker.turn = 0, ticker.turn + 1
    ticker.due = ticker.turn * ticker.interval + ticks[ticker.position].phase
    return member


@loop
def wake_ticker(pool: Pool, kind: int) -> None:
    """Move a ticker to the first tick after the present. An interval of 0 turns it off."""
    ticker, ticks, now = pool.state.tickers[kind], pool.ticks[kind], pool.state.now
    if ticker.interval == 0:
        ticker.due = NEVER
        return
    ticker.turn = math.floor(now / ticker.interval)
    low, high = 0, pool.settings.capacity
    while low < high:
        middle = (low + high) >> 1
        if ticker.turn * ticker.interval + ticks[middle].phase > now:
            high = middle
        else:
            low = middle + 1
    if low == pool.settings.capacity:
        low, ticker.turn = 0, ticker.turn + 1
    ticker.position = low
    ticker.due = ticker.turn * ticker.interval + ticks[low].phase


@loop
def set_timer(pool: Pool, member: int, timer: int, time: float) -> None:
    """Make a timer fire at `time` at the latest.

    The heaps hold only the timers that are due before the next sweep, which adds the others.
    """
    timers = pool.members[member].timers
    if time >= timers[timer]:
        return
    timers[timer] = time
    if time < pool.alarms[member].time:
        pool.alarms[member].time = time
        if time < pool.state.next_sweep:
            schedule_timer(pool, max(time, pool.state.now), ALARM, member, 0)


@loop
def set_tick(pool: Pool, member: int, timer: int, interval: float, after: float) -> None:
    """Make one of Serf's periodic timers fire at its first tick after a time.

    These timers are set only when they have something to do.
    """
    if interval > 0 and after < pool.members[member].timers[timer]:
        started = pool.members[member].started
        ticks = math.floor((after - started) / interval + 1e-6) + 1
        set_timer(pool, member, timer, started + ticks * interval)


@loop
def log(pool: Pool, kind: int, observer: int, subject: int, value: int) -> Row:
    """Add a row to the log, and return it."""
    state = pool.state
    row = pool.log[state.log_length]
    state.log_length += 1
    if state.log_length >= LOG_ROWS:
        state.must_return = True
    row.time, row.kind = state.now, kind
    row.observer, row.subject, row.value = observer, subject, value
    return row
