"""Members that fall behind their input, following `sim/starvation.py` and `sim/cpu_limit.py`.

A starved member's events wait in its queues as *items*: a packet, a timer or a part of a stream. An
item is an `ARRIVAL` event, followed by the events that it causes. `WORK` events handle those one by
one, so that the tables can grow in between.
"""

import math

from swimnomad.sim.cpu_limit import COLLECTION, COLLECTION_EVERY, FIRE, READ, SEND, WAKE
from swimnomad.sim.inbox import DATAGRAM_OVERHEAD_BYTES, RECEIVE_BUFFER_BYTES
from swimnomad.sim.model.loops.kinds import (
    ARRIVAL,
    STREAM_ACK,
    WORK,
    is_input,
    is_message,
    is_packet,
)
from swimnomad.sim.model.loops.layout import (
    DUE_TIMERS,
    INPUT_HEAP,
    NO_EVENT,
    NO_MEMBER,
    PACKETS,
    RUNNING,
    STARVED,
    STREAMS,
    WORK_QUEUES,
    Event,
    Pool,
    Throttle,
)
from swimnomad.sim.model.loops.network import sample_delay
from swimnomad.sim.model.loops.schedule import (
    append_copy,
    append_new,
    push,
    random_fraction,
    schedule_timer,
    take_first,
)
from swimnomad.sim.model.loops.structs import loop


@loop
def starve(pool: Pool, member: int) -> None:
    """Apply the delay or the quota that the caller has written into a member's `Throttle`."""
    its = pool.throttles[member]
    its.is_active, its.is_awake, its.is_in_item, its.buffered = True, False, False, 0
    its.left, its.next_period = its.quota, pool.state.now + random_fraction(pool) * its.period
    its.last_due, its.last_sender = 0.0, NO_MEMBER
    for queue in range(WORK_QUEUES):
        its.queues[queue].first = NO_EVENT
    if pool.peers[member].life == RUNNING:
        pool.peers[member].life = STARVED


@loop
def feed(pool: Pool, member: int) -> None:
    """End a member's starvation, if it has any, and schedule all events that have waited."""
    its = pool.throttles[member]
    if not its.is_active:
        return
    its.is_active = False
    its.serial += 1
    for queue in range(WORK_QUEUES):
        if its.queues[queue].first != NO_EVENT:
            push(pool, INPUT_HEAP, pool.state.now, its.queues[queue].first)
    if pool.peers[member].life == STARVED:
        pool.peers[member].life = RUNNING


@loop
def defer(pool: Pool, event: Event) -> None:
    """Queue an event of a starved member."""
    its = pool.throttles[event.member]
    if is_packet(event.kind):
        defer_packet(pool, its, event)
    elif not is_input(event.kind):
        append_copy(pool, its.queues[open_item(pool, its, DUE_TIMERS, 0)], event)
    else:  # The process also reads that the connection is open, and that it has ended.
        if event.kind != STREAM_ACK:
            open_item(pool, its, STREAMS, 0)
        append_copy(pool, its.queues[open_item(pool, its, STREAMS, 0)], event)
        open_item(pool, its, STREAMS, 0)
    if not its.is_awake:
        its.is_awake, its.cost = True, WAKE
        schedule_work(pool, event.member)


@loop
def defer_packet(pool: Pool, its: Throttle, event: Event) -> None:
    """Queue one message of a packet, unless the packet has overflowed the receive buffer."""
    if its.last_arrival != pool.state.now or its.last_sender != event.sender:
        its.last_arrival, its.last_sender = pool.state.now, event.sender
        size = event.value if event.kind == ARRIVAL else pool.settings.ping_bytes
        size += DATAGRAM_OVERHEAD_BYTES
        its.is_dropping = its.buffered + size > RECEIVE_BUFFER_BYTES
        if not its.is_dropping:
            open_item(pool, its, PACKETS, size)
    if its.is_dropping:
        if is_message(event.kind):
            pool.subjects[event.slot].uses -= 1
    elif event.kind != ARRIVAL:
        append_copy(pool, its.queues[PACKETS], event)


@loop
def open_item(pool: Pool, its: Throttle, queue: int, size: int) -> int:
    """Start an item with `size` bytes of the receive buffer, and return the queue that it is in.

    Without a quota, all items share one queue, and each waits for a random delay.
    """
    if its.quota == 0:
        queue = PACKETS
        its.last_due = max(its.last_due, pool.state.now + sample_delay(pool, its.delay))
    header = append_new(pool, its.queues[queue])
    header.kind, header.member, header.sender = ARRIVAL, pool.state.event.member, NO_MEMBER
    header.value, header.deadline = size, its.last_due
    its.buffered += size
    return queue


@loop
def is_behind(pool: Pool, member: int) -> bool:
    """Return whether a starved member has packets that it has not read."""
    return pool.throttles[member].queues[PACKETS].first != NO_EVENT


@loop
def has_work(its: Throttle) -> bool:
    """Return whether any item is waiting."""
    firsts = its.queues[DUE_TIMERS].first, its.queues[STREAMS].first, its.queues[PACKETS].first
    return max(firsts) != NO_EVENT


@loop
def start_item(pool: Pool, its: Throttle) -> None:
    """Start the first item of the next queue in turn. There must be one."""
    its.turn = (its.turn + 1) % WORK_QUEUES
    while its.queues[its.turn].first == NO_EVENT:
        its.turn = (its.turn + 1) % WORK_QUEUES
    its.cost = FIRE if its.turn == DUE_TIMERS else READ
    if its.turn == PACKETS and random_fraction(pool) * COLLECTION_EVERY < 1:
        its.cost += COLLECTION * (1 - math.log(random_fraction(pool)))
    if not item_continues(pool, its):
        its.buffered -= take_first(pool, its.queues[its.turn]).value


@loop
def item_continues(pool: Pool, its: Throttle) -> bool:
    """Return whether the current queue starts with another event of the current item."""
    first = its.queues[its.turn].first
    return first != NO_EVENT and pool.events[first].kind != ARRIVAL


@loop
def take_work(pool: Pool, member: int) -> bool:
    """Put a starved member's next event into `State.event`, and return whether there is one."""
    its = pool.throttles[member]
    if not its.is_in_item:
        its.is_awake = has_work(its)
        if not its.is_awake:
            return False
        start_item(pool, its)
    has_event = item_continues(pool, its)
    if has_event:
        take_first(pool, its.queues[its.turn])
    its.is_in_item = item_continues(pool, its)
    return has_event


@loop
def note_sent(pool: Pool, sender: int) -> None:
    """Charge the member whose queued event is being handled for a packet or a connection."""
    if sender == pool.state.worker:
        pool.throttles[sender].cost += SEND


@loop
def schedule_work(pool: Pool, member: int) -> None:
    """Schedule a starved member's next `WORK`, unless it has run out of items."""
    its, due = pool.throttles[member], pool.state.now
    if not its.is_in_item and its.quota > 0:
        due = spend(its, due)
    elif not its.is_in_item and has_work(its):
        first = pool.events[its.queues[PACKETS].first]
        due = max(due, first.deadline) if first.kind == ARRIVAL else due
    if its.is_awake:
        schedule_timer(pool, due, WORK, member, its.serial)


@loop
def spend(its: Throttle, now: float) -> float:
    """Deduct the cost of the latest item from the quota, and return when that work has ended."""
    cost, its.cost = its.cost, 0.0
    while cost > 0 and (its.next_period <= now or its.left <= 0):
        now = max(now, its.next_period)
        its.next_period += its.period
        its.left = min(its.left, 0.0) + its.quota
    its.left -= cost
    return now + cost
