"""Finds the messages that may be news to their receivers, and schedules their arrival.

Nearly all gossip is stale when it arrives. A message is therefore compared with the receiver's view
while it is under way, and only one that may be news becomes an event.

The comparison waits for a few further packets, but never beyond the arrival. Meanwhile, the CPU
loads the receiver's views, which is most of the cost of a packet.
"""

from swimnomad.sim.model.loops.holdings import is_held
from swimnomad.sim.model.loops.kinds import ACCUSATION, ALIVE_MESSAGE, USER_EVENT, is_claim
from swimnomad.sim.model.loops.layout import (
    ALIVE,
    DEAD,
    FLIGHTS,
    HELD,
    NEVER,
    NOT_RECEIVED,
    PAUSED,
    STARVED,
    STATE,
    SUSPECT,
    Entry,
    Event,
    Pool,
)
from swimnomad.sim.model.loops.network import packet_arrival
from swimnomad.sim.model.loops.schedule import schedule_input
from swimnomad.sim.model.loops.starvation import is_behind
from swimnomad.sim.model.loops.structs import loop, prefetch
from swimnomad.sim.model.loops.traffic import count_packet
from swimnomad.sim.model.loops.views import (
    cell_of,
    intent_of,
    is_running,
    ltime_of,
    stamp_of,
    view_of,
)

COUNTED_BITS = 31
"""The accuser numbers that fit into `View.counted`, including 0."""


@loop
def is_new_claim(pool: Pool, member: int, slot: int, rank: int, accuser: int) -> bool:
    """Return whether a claim changes a view, by the rules of `judge` in `protocol/swim`."""
    view, state = view_of(pool, member, slot), rank & STATE
    held = view.rank
    if state == ALIVE:
        return rank > held
    counted = view.counted
    if accuser >= COUNTED_BITS:
        counted = pool.more_counted[member * pool.state.slots + slot]
        accuser -= COUNTED_BITS
    # `&` instead of `and`, because the CPU could not predict a branch on any of these.
    is_accusable = (held != 0) & (held & STATE < DEAD) & (rank >= held & ~STATE)
    is_repeat = (state == SUSPECT) & (held & STATE == SUSPECT) & (counted >> accuser & 1 != 0)
    is_new: bool = is_accusable & (not is_repeat)
    return is_new


@loop
def may_be_news(pool: Pool, member: int, kind: int, entry: Entry) -> bool:
    """Return whether a message may change a member's view."""
    if is_claim(kind):
        return is_new_claim(pool, member, entry.slot, entry.value, entry.accuser)
    if kind == USER_EVENT:
        return cell_of(pool, member, entry.slot).status == NOT_RECEIVED
    intent = intent_of(pool, member, entry.slot)
    return (entry.value >= ltime_of(intent)) & (stamp_of(entry.value, kind) != intent.stamp)


@loop
def deliver(
    pool: Pool, arrival: float, sender: int, receiver: int, kind: int, slot: int, value: int
) -> Event:
    """Schedule the arrival of a message that names no accuser."""
    event = schedule_input(pool, arrival, kind, sender, receiver)
    event.slot, event.value, event.accuser = slot, value, 0
    pool.subjects[slot].uses += 1
    return event


@loop
def send_message(
    pool: Pool, sent: float, sender: int, receiver: int, kind: int, slot: int, value: int
) -> None:
    """Send one message in a packet of its own, without queueing it."""
    count_packet(pool, sender, receiver, pool.settings.message_bytes[kind])
    arrival = packet_arrival(pool, sent, sender, receiver)
    if arrival < NEVER:
        deliver(pool, arrival, sender, receiver, kind, slot, value)


@loop
def remind(pool: Pool, sent: float, member: int, slot: int) -> None:
    """Send a subject the accusation that a member holds against it."""
    subject, rank = pool.subjects[slot].number, view_of(pool, member, slot).rank
    if subject != member and is_running(pool, member):
        send_message(pool, sent, member, subject, ACCUSATION, slot, rank)


@loop
def send_part(pool: Pool, sender: int, receiver: int, kind: int, arrival: float) -> None:
    """Add the packet's messages of one type to those that wait for the comparison."""
    state, sent = pool.state, pool.sent[kind]
    if state.flights_end - state.flights_start == FLIGHTS:
        check_oldest_flight(pool)
    number = state.flights_end & FLIGHTS - 1
    state.flights_end += 1
    state.flights_due = min(state.flights_due, arrival)
    flight, count = state.flights[number], state.parts[kind].count
    flight.arrival, flight.sender, flight.receiver = arrival, sender, receiver
    flight.kind, flight.count = kind, count
    for place in range(count):
        pool.in_flight[number * state.flight_size + place] = sent[place]
        if is_claim(kind):
            prefetch(view_of(pool, receiver, sent[place].slot))
        else:
            prefetch(intent_of(pool, receiver, sent[place].slot))


@loop
def send_updates(pool: Pool, sender: int, receiver: int, arrival: float) -> None:
    """Schedule the arrival of the packet's updates that a member lacks."""
    sent, slot = pool.sent[USER_EVENT], pool.state.update_slot
    for place in range(pool.state.parts[USER_EVENT].count - 1, -1, -1):
        if not is_held(pool, receiver, sent[place].value):
            deliver(pool, arrival, sender, receiver, USER_EVENT, slot, sent[place].value)


@loop
def check_flights(pool: Pool, until: float) -> None:
    """Compare the waiting messages in order, as far as the last that arrives by `until`."""
    state = pool.state
    state.flights_due = NEVER
    for number in range(state.flights_start, state.flights_end):
        arrival = state.flights[number & FLIGHTS - 1].arrival
        if arrival > until:
            state.flights_due = min(state.flights_due, arrival)
            continue
        state.flights_due = NEVER
        while state.flights_start <= number:
            check_oldest_flight(pool)


@loop
def check_oldest_flight(pool: Pool) -> None:
    """Schedule the arrival of those messages of the oldest `Flight` that may be news.

    With the safe rules, the receiver answers one outdated alive message with a reminder to its
    subject, which can then refute how it is listed.
    """
    state = pool.state
    number = state.flights_start & FLIGHTS - 1
    state.flights_start += 1
    flight, first = state.flights[number], number * state.flight_size
    arrival, receiver, kind = flight.arrival, flight.receiver, flight.kind
    may_remind = kind == ALIVE_MESSAGE and pool.settings.is_safe
    # A message that waits can become news, such as the leave of a member that is not known yet.
    life = pool.peers[receiver].life
    has_to_wait = (
        arrival == HELD or life == PAUSED or (life == STARVED and is_behind(pool, receiver))
    )
    for place in range(first + flight.count - 1, first - 1, -1):
        entry = pool.in_flight[place]
        is_news = may_be_news(pool, receiver, kind, entry)
        if is_news or has_to_wait:
            event = deliver(pool, arrival, flight.sender, receiver, kind, entry.slot, entry.value)
            event.accuser = entry.accuser
        if may_remind and not is_news and view_of(pool, receiver, entry.slot).rank & STATE != ALIVE:
            may_remind = False
            remind(pool, arrival, receiver, entry.slot)
