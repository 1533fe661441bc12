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
    Cell,
    Pool,
)
from swimnomad.sim.model.loops.network import packet_arrival
from swimnomad.sim.model.loops.queues import (
    count_backlog_transmission,
    entry_at,
    note_if_empty,
    requeue,
    take_messages,
    take_user_events,
    transmits_of_last,
)
from swimnomad.sim.model.loops.schedule import random_fraction, schedule
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.views import cell_of, rules_for, select_random

CHECKSUM_BYTES = 5
HANDLING_ORDER = ALIVE_MESSAGE, USER_EVENT, JOIN_INTENT, LEAVE_INTENT, ACCUSATION
"""The order in which a receiver handles the messages of a packet; see `protocol/swim/inbox.py`."""


@loop
def is_new_claim(cell: Cell, rank: int, accuser: int) -> bool:
    """Return whether a claim changes a view, by the rules of `judge` in `protocol/swim`."""
    held, state = cell.rank, rank & STATE
    if state == ALIVE:
        return rank > held
    if held == 0 or held & STATE >= DEAD or rank < held & ~STATE:
        return False
    if state == SUSPECT and held & STATE == SUSPECT:
        return cell.missing > 0 and accuser != 0 and cell.accusers >> accuser & 1 == 0
    return True


@loop
def may_be_news(cell: Cell, kind: int, value: int, accuser: int) -> bool:
    """Return whether a message may change a view."""
    if kind <= ACCUSATION:
        return is_new_claim(cell, value, accuser)
    if kind == USER_EVENT:
        return cell.status == NOT_RECEIVED
    return value > cell.ltime or (value == cell.ltime and kind != cell.intent)


@loop
def deliver(
    pool: Pool, arrival: float, receiver: int, kind: int, slot: int, value: int, accuser: int
) -> None:
    """Schedule the arrival of a message."""
    event = schedule(pool, arrival, kind, receiver)
    event.slot, event.value, event.accuser = slot, value, accuser
    pool.subjects[slot].uses += 1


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
    """Mark the queued messages that fit into `space` bytes, and return the bytes that they take.

    Serf's intents get only the space that the broadcasts leave, and user events only the rest.
    """
    is_busy, left = pool.members[sender].is_busy, space
    # Names differ in length, and a queue sends equally long messages together. One byte can decide
    # whether another message fits, so each packet rounds the mean sizes up or down at random.
    rounding = random_fraction(pool)
    for kind in range(USER_EVENT):
        pool.state.message_bytes[kind] = int(pool.settings.message_bytes[kind] + rounding)
    for queue in range(INTENTS + 1):
        if is_busy[queue]:
            left = take_messages(pool, sender, queue, left)
    if is_busy[EVENTS]:
        left = take_user_events(pool, sender, left)
    return space - left


@loop
def compressed_size(pool: Pool, sender: int, size: int) -> float:
    """Estimate the size of a packet with the marked messages, which is `size` if uncompressed."""
    its, settings, saved = pool.members[sender], pool.settings, 0.0
    for kind in range(USER_EVENT):
        count = its.rings[kind].taken + (its.backlog.taken if kind == ALIVE_MESSAGE else 0)
        if count > 1:
            saved += (count - 1) * (settings.message_bytes[kind] - settings.packed_bytes[kind])
    return size - max(saved - settings.compression_overhead, 0.0)


@loop
def transmit(pool: Pool, sender: int, receiver: int, arrival: float) -> None:
    """Send the marked messages to a member, where they arrive at `arrival`."""
    if arrival < NEVER and pool.peers[receiver].life != STOPPED:
        rings = pool.members[sender].rings
        for turn in range(MESSAGE_TYPES):
            if rings[HANDLING_ORDER[turn]].taken:
                deliver_news(pool, sender, receiver, HANDLING_ORDER[turn], arrival)


@loop
def retransmit_limit(pool: Pool, sender: int, kind: int) -> int:
    """Return how often a member sends a message. Each layer goes by the size of its own table."""
    its = pool.members[sender]
    return rules_for(pool, its.known if kind <= ACCUSATION else its.listed).retransmit_limit


@loop
def count_transmissions(pool: Pool, sender: int, packets: int) -> None:
    """Count the marked messages as sent in this many packets."""
    its = pool.members[sender]
    if its.backlog.taken:
        count_backlog_transmission(its, retransmit_limit(pool, sender, ALIVE_MESSAGE))
        note_if_empty(pool, sender, BROADCASTS)
    for kind in range(MESSAGE_TYPES):
        if its.rings[kind].taken:
            requeue(pool, sender, kind, packets, retransmit_limit(pool, sender, kind))
            if its.rings[kind].length == 0:
                note_if_empty(pool, sender, kind >> 1)


@loop
def identical_packets(pool: Pool, sender: int, wanted: int) -> int:
    """Return how many of the next `wanted` packets would consist of the marked messages.

    If all queued messages fit, the packets are the same until one message reaches its limit.
    """
    its = pool.members[sender]
    if its.backlog.depth:
        return 1
    for kind in range(MESSAGE_TYPES):
        if its.rings[kind].taken < its.rings[kind].length:
            return 1
        if its.rings[kind].taken:
            left = retransmit_limit(pool, sender, kind) - transmits_of_last(pool, sender, kind)
            wanted = min(wanted, left)
    return max(wanted, 1)


@loop
def deliver_news(pool: Pool, sender: int, receiver: int, kind: int, arrival: float) -> None:
    """Schedule the arrival of those marked messages of one type that may be news.

    With the safe rules, the receiver answers one outdated alive message with a reminder to its
    subject, which can then refute how it is listed.
    """
    may_remind = kind == ALIVE_MESSAGE and pool.settings.is_safe
    for place in range(pool.members[sender].rings[kind].taken - 1, -1, -1):
        entry = entry_at(pool, sender, kind, place)
        cell = cell_of(pool, receiver, entry.slot)
        if may_be_news(cell, kind, entry.value, entry.accuser):
            deliver(pool, arrival, receiver, kind, entry.slot, entry.value, entry.accuser)
        elif may_remind and cell.rank & STATE != ALIVE:
            subject, may_remind = pool.subjects[entry.slot].number, False
            if subject != receiver and pool.peers[receiver].life == RUNNING:
                send_message(pool, arrival, receiver, subject, ACCUSATION, entry.slot, cell.rank)


@loop
def send_piggybacked(pool: Pool, sent: float, sender: int, receiver: int, size: int) -> float:
    """Send a ping or an ack of `size` bytes with queued messages, and return its arrival time."""
    arrival = packet_arrival(pool, sent, sender, receiver)
    if not pool.peers[sender].has_news:
        count_packet(pool, size)
        return arrival
    size += fill_packet(pool, sender, pool.settings.packet_space - size)
    count_packet(pool, compressed_size(pool, sender, size))
    transmit(pool, sender, receiver, arrival)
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
            return
        packets = identical_packets(pool, sender, found - turn)
        sent = compressed_size(pool, sender, size) + CHECKSUM_BYTES
        for _ in range(packets):
            receiver = state.picked[turn]
            count_packet(pool, sent)
            transmit(pool, sender, receiver, packet_arrival(pool, state.now, sender, receiver))
            turn += 1
        count_transmissions(pool, sender, packets)
