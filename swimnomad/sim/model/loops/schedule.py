"""Time and randomness: the event heap, the tickers, the timers and the log."""

from __future__ import annotations

import math

from swimnomad.sim.model.loops.layout import ALARM, NEVER, Event, Pool, Row
from swimnomad.sim.model.loops.structs import loop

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
    """Add an event to the heap. Return it, so that the caller can set its other fields at once."""
    state, heap = pool.state, pool.heap
    place = state.heap_length
    state.heap_length += 1
    if state.heap_length > state.heap_mark:
        state.must_return = True
    while place > 0 and heap[(place - 1) >> 1].time > time:
        heap[place] = heap[(place - 1) >> 1]
        place = (place - 1) >> 1
    state.sequence += 1
    event = heap[place]
    event.time, event.sequence, event.kind, event.member = time, state.sequence, kind, member
    return event


@loop
def schedule_timer(pool: Pool, time: float, kind: int, member: int, value: int) -> Event:
    """Add an event that is dropped if the member has been restarted by then."""
    event = schedule(pool, time, kind, member)
    event.boot, event.value = pool.members[member].boot, value
    return event


@loop
def is_earlier(one: Event, other: Event) -> bool:
    """Return whether an event comes before another."""
    return one.time < other.time or (one.time == other.time and one.sequence < other.sequence)


@loop
def take_event(pool: Pool) -> Event:
    """Remove the earliest event from the heap, and return it."""
    state, heap = pool.state, pool.heap
    state.event = heap[0]
    state.heap_length -= 1
    length = state.heap_length
    last, place = heap[length], 0
    while 2 * place + 1 < length:
        child = 2 * place + 1
        if child + 1 < length and is_earlier(heap[child + 1], heap[child]):
            child += 1
        if not is_earlier(heap[child], last):
            break
        heap[place] = heap[child]
        place = child
    heap[place] = last
    return state.event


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

    The heap holds only the timers that are due before the next sweep, which adds the others.
    """
    timers = pool.members[member].timers
    timers[timer] = min(timers[timer], time)
    if time < pool.alarms[member]:
        pool.alarms[member] = time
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
