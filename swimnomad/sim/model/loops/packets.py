"""Sends packets with queued messages, following `datagrams.py` and `gossip.py` in `protocol/swim`.

Nearly all gossip is stale when it arrives. A message is therefore compared with the receiver's view
when it is sent, and only one that may be news becomes an event.
"""

from __future__ import annotations

from swimnomad.sim.model.loops.layout import (
    ACCUSATION,
    ALIVE,
    ALIVE_MESSAGE,
    BROADCASTS,
    DEAD,
    EVENTS,
    INTENTS,
    JOIN_INTENT,
    LEAVE_INTENT,
    MESSAGE_TYPES,
    NEVER,
    NO_MEMBER,
    NOT_RECEIVED,
    RUNNING,
    STATE,
    STOPPED,
    SUSPECT,
    USER_EVENT,
    Entry,
    Pool,
)
from swimnomad.sim.model.loops.network import packet_arrival
from swimnomad.sim.model.loops.queues import (
    note_if_empty,
    requeue,
    requeue_backlog,
    take_messages,
    take_user_events,
)
from swimnomad.sim.model.loops.schedule import random_fraction, schedule
from swimnomad.sim.model.loops.structs import loop, prefetch
from swimnomad.sim.model.loops.views import (
    cell_of,
    intent_of,
    ltime_of,
    rules_for,
    select_random,
    stamp_of,
    view_of,
)

CHECKSUM_BYTES = 5
HANDLING_ORDER = ALIVE_MESSAGE, USER_EVENT, JOIN_INTENT, LEAVE_INTENT, ACCUSATION
"""The order in which a receiver handles the messages of a packet; see `protocol/swim/inbox.py`."""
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
    return is_accusable & (not is_repeat)


@loop
def may_be_news(pool: Pool, member: int, kind: int, entry: Entry) -> bool:
    """Return whether a message may change a member's view."""
    if kind <= ACCUSATION:
        return is_new_claim(pool, member, entry.slot, entry.value, entry.accuser)
    if kind == USER_EVENT:
        return cell_of(pool, member, entry.slot).status == NOT_RECEIVED
    intent = intent_of(pool, member, entry.slot)
    return (entry.value >= ltime_of(intent)) & (stamp_of(entry.value, kind) != intent.stamp)


@loop
def deliver(
    pool: Pool, arrival: float, receiver: int, kind: int, slot: int, value: int, accuser: int
) -> None:
    """Schedule the arrival of a message."""
    event = schedule(pool, arrival, kind, receiver)
    event.slot, event.value, event.accuser = slot, value, accuser
    pool.subjects[slot].uses += 1
    prefetch(cell_of(pool, receiver, slot))


@loop
def count_packet(pool: Pool, size: float) -> None:
    """Add a packet to the traffic of the pool."""
    pool.state.datagrams += 1
    pool.state.bytes += size + pool.settings.packet_overhead


@loop
def send_message(
    pool: Pool, sent: float, sender: int, receiver: int, kind: int, slot: int, value: int
) -> None:
    """Send one message in a packet of its own, without queueing it."""
    count_packet(pool, pool.settings.message_bytes[kind])
    arrival = packet_arrival(pool, sent, sender, receiver)
    if arrival < NEVER:
        deliver(pool, arrival, receiver, kind, slot, value, 0)


@loop
def fill_packet(pool: Pool, sender: int, space: int) -> int:
    """Put the queued messages that fit into `space` bytes into the packet; return their bytes.

    Serf's intents get only the space that the broadcasts leave, and user events only the rest.
    """
    is_busy, left = pool.members[sender].is_busy, space
    # Names differ in length, and a queue sends equally long messages together. One byte can decide
    # whether another message fits, so each packet rounds the mean sizes up or down at random.
    rounding = random_fraction(pool)
    for kind in range(USER_EVENT):
        pool.state.parts[kind].size = int(pool.settings.message_bytes[kind] + rounding)
    for queue in range(INTENTS + 1):
        if is_busy[queue]:
            left = take_messages(pool, sender, queue, left)
    if is_busy[EVENTS]:
        left = take_user_events(pool, sender, left)
    return space - left


@loop
def compressed_size(pool: Pool, size: int) -> float:
    """Estimate the size of the packet, which is `size` if uncompressed."""
    state, settings, saved = pool.state, pool.settings, 0.0
    for kind in range(USER_EVENT):
        count = state.parts[kind].count + (state.backlog_taken if kind == ALIVE_MESSAGE else 0)
        if count > 1:
            saved += (count - 1) * (settings.message_bytes[kind] - settings.packed_bytes[kind])
    return size - max(saved - settings.compression_overhead, 0.0)


@loop
def transmit(pool: Pool, receiver: int, arrival: float) -> None:
    """Send the packet to a member, where it arrives at `arrival`."""
    if arrival < NEVER and pool.peers[receiver].life != STOPPED:
        for turn in range(MESSAGE_TYPES):
            if pool.state.parts[HANDLING_ORDER[turn]].count:
                deliver_news(pool, receiver, HANDLING_ORDER[turn], arrival)


@loop
def retransmit_limit(pool: Pool, sender: int, kind: int) -> int:
    """Return how often a member sends a message. Each layer goes by the size of its own table."""
    its = pool.members[sender]
    return rules_for(pool, its.known if kind <= ACCUSATION else its.listed).retransmit_limit


@loop
def count_transmissions(pool: Pool, sender: int, packets: int) -> None:
    """Count the messages of the packet as sent this many times, and empty the packet."""
    if pool.state.backlog_taken:
        requeue_backlog(pool, sender, retransmit_limit(pool, sender, ALIVE_MESSAGE))
        note_if_empty(pool, sender, BROADCASTS)
    for kind in range(MESSAGE_TYPES):
        if pool.state.parts[kind].runs:
            requeue(pool, sender, kind, packets, retransmit_limit(pool, sender, kind))
            if pool.members[sender].lanes[kind].length == 0:
                note_if_empty(pool, sender, kind >> 1)


@loop
def identical_packets(pool: Pool, sender: int, wanted: int) -> int:
    """Return how many of the next `wanted` packets would have the messages of this one.

    If all queued messages fit, the packets are the same until one message reaches its limit.
    """
    its = pool.members[sender]
    if its.backlog.depth:
        return 1
    for kind in range(MESSAGE_TYPES):
        part = pool.state.parts[kind]
        if part.count < its.lanes[kind].length:
            return 1
        if part.count:
            wanted = min(wanted, retransmit_limit(pool, sender, kind) - part.transmits)
    return max(wanted, 1)


@loop
def deliver_news(pool: Pool, receiver: int, kind: int, arrival: float) -> None:
    """Schedule the arrival of those of the packet's messages of one type that may be news.

    With the safe rules, the receiver answers one outdated alive message with a reminder to its
    subject, which can then refute how it is listed.
    """
    sent, count = pool.sent[kind], pool.state.parts[kind].count
    for place in range(count):
        if kind <= ACCUSATION:
            prefetch(view_of(pool, receiver, sent[place].slot))
        else:
            prefetch(intent_of(pool, receiver, sent[place].slot))
    may_remind = kind == ALIVE_MESSAGE and pool.settings.is_safe
    for place in range(count - 1, -1, -1):
        entry = sent[place]
        if may_be_news(pool, receiver, kind, entry):
            deliver(pool, arrival, receiver, kind, entry.slot, entry.value, entry.accuser)
        elif may_remind and view_of(pool, receiver, entry.slot).rank & STATE != ALIVE:
            may_remind = False
            remind(pool, arrival, receiver, entry.slot)


@loop
def remind(pool: Pool, sent: float, member: int, slot: int) -> None:
    """Send a subject the accusation that a member holds against it."""
    subject, rank = pool.subjects[slot].number, view_of(pool, member, slot).rank
    if subject != member and pool.peers[member].life == RUNNING:
        send_message(pool, sent, member, subject, ACCUSATION, slot, rank)


@loop
def send_piggybacked(pool: Pool, sent: float, sender: int, receiver: int, size: int) -> float:
    """Send a ping or an ack of `size` bytes with queued messages, and return its arrival time."""
    arrival = packet_arrival(pool, sent, sender, receiver)
    if not pool.peers[sender].has_news:
        count_packet(pool, size)
        return arrival
    size += fill_packet(pool, sender, pool.settings.packet_space - size)
    count_packet(pool, compressed_size(pool, size))
    transmit(pool, receiver, arrival)
    count_transmissions(pool, sender, 1)
    return arrival


@loop
def gossip(pool: Pool, sender: int) -> None:
    """Send a packet of queued messages to each of a few random members."""
    state, settings = pool.state, pool.settings
    turn, found = 0, select_random(pool, sender, settings.gossip_nodes, NO_MEMBER, True)
    while turn < found:
        size = fill_packet(pool, sender, settings.packet_space)
        if size == 0:
            count_transmissions(pool, sender, 0)  # It may have taken holes.
            return
        packets = identical_packets(pool, sender, found - turn)
        sent = compressed_size(pool, size) + CHECKSUM_BYTES
        for _ in range(packets):
            receiver = state.picked[turn]
            count_packet(pool, sent)
            transmit(pool, receiver, packet_arrival(pool, state.now, sender, receiver))
            turn += 1
        count_transmissions(pool, sender, packets)
