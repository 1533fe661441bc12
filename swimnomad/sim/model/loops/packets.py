"""Sends packets with queued messages, following `datagrams.py` and `gossip.py` in `protocol/swim`.

`State.parts` describes the packet that is being sent. `news.py` follows it to its receiver.
"""

from swimnomad.sim.inbox import DATAGRAM_OVERHEAD_BYTES, RECEIVE_BUFFER_BYTES
from swimnomad.sim.model.loops.backlogs import requeue_backlog
from swimnomad.sim.model.loops.kinds import (
    ACCUSATION,
    ALIVE_MESSAGE,
    ARRIVAL,
    JOIN_INTENT,
    LEAVE_INTENT,
    MESSAGE_TYPES,
    USER_EVENT,
    is_claim,
    queue_of,
)
from swimnomad.sim.model.loops.layout import (
    BROADCASTS,
    EVENTS,
    INTENTS,
    LISTED_ALIVE,
    NEVER,
    NO_MEMBER,
    PAUSED,
    RUNNING,
    STARVED,
    STOPPED,
    Pool,
)
from swimnomad.sim.model.loops.network import packet_arrival
from swimnomad.sim.model.loops.news import send_part, send_updates
from swimnomad.sim.model.loops.prefetching import prefetch_selection
from swimnomad.sim.model.loops.queues import (
    note_if_empty,
    requeue,
    take_messages,
    take_user_events,
)
from swimnomad.sim.model.loops.schedule import random_fraction, schedule_input
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.traffic import count_packet
from swimnomad.sim.model.loops.views import holder_of, rules_for, select_random, tuning_of

CHECKSUM_BYTES = 5
HANDLING_ORDER = ALIVE_MESSAGE, USER_EVENT, JOIN_INTENT, LEAVE_INTENT, ACCUSATION
"""The order in which a receiver handles the messages of a packet; see `protocol/swim/inbox.py`."""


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
    used = space - left
    if is_busy[EVENTS]:
        space = pool.settings.update_space or left
        used += space - take_user_events(pool, sender, space)
    return used


@loop
def compressed_size(pool: Pool, size: int) -> float:
    """Estimate the size of the packet, which is `size` if uncompressed."""
    state, settings, saved = pool.state, pool.settings, 0.0
    if state.parts[USER_EVENT].count and not settings.has_serf:
        return size  # Updates do not compress.
    for kind in range(USER_EVENT):
        count = state.parts[kind].count
        plain = count * state.parts[kind].size
        if kind == ALIVE_MESSAGE:
            count, plain = count + state.backlog_part.count, plain + state.backlog_part.bytes
        if count > 1:
            saved += plain * (count - 1) / count * settings.savings[kind]
    count = state.parts[USER_EVENT].count
    for place in range(count):
        # The last one is usually the oldest, which was measured without the others.
        saved += pool.subjects[pool.sent[USER_EVENT][place].slot].savings[int(place < count - 1)]
    return size - max(saved - settings.compression_overhead, 0.0)


@loop
def transmit(pool: Pool, sender: int, receiver: int, size: float, arrival: float) -> None:
    """Send the packet of `size` bytes to a member, where it arrives at `arrival`."""
    count_packet(pool, sender, receiver, size)
    if arrival == NEVER:
        return
    if pool.peers[receiver].life != RUNNING:
        receiver = holder_of(pool, receiver)
        life = pool.peers[receiver].life
        if life == STOPPED or (life == PAUSED and overflows(pool, receiver, size)):
            return
        if life == STARVED:  # Even a packet without news costs it time and buffer space.
            schedule_input(pool, arrival, ARRIVAL, sender, receiver).value = int(size)
    for turn in range(MESSAGE_TYPES):
        kind = HANDLING_ORDER[turn]
        if pool.state.parts[kind].count == 0:
            continue
        if kind == USER_EVENT and not pool.settings.has_serf:
            send_updates(pool, sender, receiver, arrival)
        else:
            send_part(pool, sender, receiver, kind, arrival)


@loop
def overflows(pool: Pool, member: int, size: float) -> bool:
    """Put a packet into the receive buffer of a paused member, and return whether that is full."""
    carrier = pool.carriers[member]
    filled = carrier.inbox_bytes + int(size) + DATAGRAM_OVERHEAD_BYTES
    if filled <= RECEIVE_BUFFER_BYTES:
        carrier.inbox_bytes = filled
    return filled > RECEIVE_BUFFER_BYTES


@loop
def retransmit_limit(pool: Pool, sender: int, kind: int) -> int:
    """Return how often a member sends a message. Each layer goes by the size of its own table."""
    its = pool.members[sender]
    if kind == USER_EVENT and not pool.settings.has_serf:
        return rules_for(pool, sender, max(its.statuses[LISTED_ALIVE], 1)).update_limit
    size = its.known if is_claim(kind) else its.listed
    return rules_for(pool, sender, size).retransmit_limit


@loop
def count_transmissions(pool: Pool, sender: int, packets: int) -> None:
    """Count the messages of the packet as sent this many times, and empty the packet."""
    if pool.state.backlog_part.count:
        requeue_backlog(pool, sender, retransmit_limit(pool, sender, ALIVE_MESSAGE))
        note_if_empty(pool, sender, BROADCASTS)
    for kind in range(MESSAGE_TYPES):
        if pool.state.parts[kind].runs:
            requeue(pool, sender, kind, packets, retransmit_limit(pool, sender, kind))
            if pool.members[sender].lanes[kind].length == 0:
                note_if_empty(pool, sender, queue_of(kind))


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
def send_piggybacked(pool: Pool, sent: float, sender: int, receiver: int, size: int) -> float:
    """Send a ping or an ack of `size` bytes with queued messages, and return its arrival time."""
    arrival = packet_arrival(pool, sent, sender, receiver)
    if not pool.peers[sender].has_news:
        count_packet(pool, sender, receiver, size)
        return arrival
    size += fill_packet(pool, sender, pool.settings.packet_space - size)
    transmit(pool, sender, receiver, compressed_size(pool, size), arrival)
    count_transmissions(pool, sender, 1)
    return arrival


@loop
def gossip(pool: Pool, sender: int) -> None:
    """Send a packet of queued messages to each of a few random members."""
    state, settings = pool.state, pool.settings
    wanted = tuning_of(pool, sender).gossip_nodes
    turn, found = 0, select_random(pool, sender, wanted, NO_MEMBER, True)
    if settings.is_large:
        prefetch_selection(pool)
    while turn < found:
        size = fill_packet(pool, sender, settings.packet_space)
        if size == 0:
            count_transmissions(pool, sender, 0)  # It may have taken holes.
            return
        packets = identical_packets(pool, sender, found - turn)
        sent = compressed_size(pool, size) + CHECKSUM_BYTES
        for _ in range(packets):
            receiver = state.picked[turn]
            arrival = packet_arrival(pool, state.now, sender, receiver)
            transmit(pool, sender, receiver, sent, arrival)
            turn += 1
        count_transmissions(pool, sender, packets)
