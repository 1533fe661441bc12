"""Events that wait for an unknown time: those of a paused member, and packets in a stall."""

from swimnomad.sim.model.loops.kinds import is_message
from swimnomad.sim.model.loops.layout import (
    HELD_HEAP,
    INPUT_HEAP,
    NEVER,
    NO_EVENT,
    NO_MEMBER,
    PAUSED,
    TIMER_HEAP,
    Chain,
    Event,
    Pool,
)
from swimnomad.sim.model.loops.network import packet_arrival
from swimnomad.sim.model.loops.news import check_flights
from swimnomad.sim.model.loops.schedule import (
    append_copy,
    heap_for,
    push,
    schedule_input,
    take_event,
)
from swimnomad.sim.model.loops.structs import loop


@loop
def parked_events(pool: Pool, member: int, heap: int) -> Chain:
    """Return the events from one heap that a paused member has missed."""
    return pool.parked[2 * member + heap]


@loop
def pause(pool: Pool, member: int) -> None:
    """Pause a running member."""
    pool.peers[member].life, pool.carriers[member].inbox_bytes = PAUSED, 0
    for heap in (INPUT_HEAP, TIMER_HEAP):
        parked_events(pool, member, heap).first = NO_EVENT


@loop
def park(pool: Pool, event: Event) -> None:
    """Keep an event of a paused member until its pause ends."""
    append_copy(pool, parked_events(pool, event.member, heap_for(event.kind)), event)


@loop
def unpark(pool: Pool, member: int) -> None:
    """Schedule the events of a member whose pause ends: first its timers, then its input."""
    for heap in (TIMER_HEAP, INPUT_HEAP):
        first = parked_events(pool, member, heap).first
        if first != NO_EVENT:
            push(pool, heap, pool.state.now, first)


@loop
def release_packets(pool: Pool) -> None:
    """Send the held packets again, with the present faults. Another stall may still hold them."""
    state = pool.state
    check_flights(pool, NEVER)
    state.must_release, last = False, state.sequence
    sender, receiver, arrival = NO_MEMBER, NO_MEMBER, NEVER
    while state.heap_lengths[HELD_HEAP] > 0 and pool.heaps[HELD_HEAP][0].sequence <= last:
        held = take_event(pool, HELD_HEAP)
        if held.sender != sender or held.member != receiver:  # Otherwise, it is the same packet.
            sender, receiver = held.sender, held.member
            arrival = packet_arrival(pool, state.now, sender, receiver)
        if arrival < NEVER:
            event = schedule_input(pool, arrival, held.kind, sender, receiver)
            event.target, event.value = held.target, held.value
            event.slot, event.accuser = held.slot, held.accuser
        elif is_message(held.kind):
            pool.subjects[held.slot].uses -= 1
