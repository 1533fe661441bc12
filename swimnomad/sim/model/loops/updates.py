"""An application's updates on plain memberlist, with the rules of `protocol/serf/updates.py`.

Without Serf there are no user events, so updates use their lane. Each entry has the value of its
update, and they all share one slot.
"""

from swimnomad.sim.model.loops.holdings import add_update, hold, holding, is_held, update_of
from swimnomad.sim.model.loops.kinds import HEARTBEAT, USER_EVENT
from swimnomad.sim.model.loops.lanes import entry_at
from swimnomad.sim.model.loops.layout import (
    NEVER,
    NO_SLOT,
    NO_STREAM,
    STOPPED,
    SUSPECT,
    Event,
    Pool,
)
from swimnomad.sim.model.loops.network import connect, response_arrival
from swimnomad.sim.model.loops.news import deliver
from swimnomad.sim.model.loops.queues import enqueue, remove
from swimnomad.sim.model.loops.schedule import schedule_timer
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.traffic import count_bytes, count_stream
from swimnomad.sim.model.loops.views import state_of, tuning_of


@loop
def receive_update(pool: Pool, member: int, value: int, is_relayed: bool) -> None:
    """Take an update if it is new."""
    if not is_held(pool, member, value):
        if is_relayed:
            queue_update(pool, member, value)
        hold(pool, member, value, False)


@loop
def queue_update(pool: Pool, member: int, value: int) -> None:
    """Queue an update that a member is about to hold, in place of its older one with that key."""
    update, lane = update_of(pool, value), pool.members[member].lanes[USER_EVENT]
    index, slot = holding(pool, member, update.key), pool.state.update_slot
    if pool.settings.replaces_queued and pool.held[index] and pool.queued_at[index] < lane.end:
        older = entry_at(pool, member, USER_EVENT, pool.queued_at[index])
        if older.slot != NO_SLOT and older.value == pool.held[index]:
            remove(pool, member, USER_EVENT, pool.queued_at[index], slot)
    enqueue(pool, member, USER_EVENT, slot, value, 0)
    pool.queued_at[index] = lane.end - 1


@loop
def send_update(pool: Pool, member: int, value: int) -> None:
    """Send an update of a member's own application."""
    if 0 < pool.settings.direct_above < update_of(pool, value).size:
        send_to_each_peer(pool, member, value)
    else:
        queue_update(pool, member, value)
    hold(pool, member, value, True)


@loop
def send_to_each_peer(pool: Pool, member: int, value: int) -> None:
    """Send an oversized update over TCP, once all peers have been sent the previous ones."""
    carrier, settings, now = pool.carriers[member], pool.settings, pool.state.now
    if carrier.direct_until <= now:
        carrier.direct_since, carrier.direct_until, carrier.direct_count = now, now, 0
    else:  # The updates since the queue was last empty are taken to be equally slow.
        unsent = (carrier.direct_until - now) / (carrier.direct_until - carrier.direct_since)
        if unsent * carrier.direct_count > settings.direct_queue_max:
            return
    timeout = tuning_of(pool, member).tcp_timeout
    start, size = carrier.direct_until, update_of(pool, value).size * settings.stream_expansion
    carrier.direct_count += 1
    for peer in range(pool.state.count):
        if peer == member or state_of(pool, member, peer) > SUSPECT:
            continue
        count_stream(pool, member)
        connected = connect(pool, start, member, peer)
        carrier.direct_until = max(carrier.direct_until, min(connected, start + timeout))
        if connected < start + timeout and pool.peers[peer].life != STOPPED:
            count_bytes(pool, member, peer, size)
            arrival = response_arrival(pool, connected, member, peer)
            event = deliver(pool, arrival, member, peer, USER_EVENT, pool.state.update_slot, value)
            event.is_direct, event.deadline = True, connected
            event.boot = pool.members[member].boot


@loop
def is_unsent(pool: Pool, event: Event) -> bool:
    """Return whether the sender of an update over TCP has stopped before it was connected."""
    sender = event.sender
    has_stopped = pool.peers[sender].life == STOPPED or pool.members[sender].boot != event.boot
    return has_stopped and pool.carriers[sender].stopped < event.deadline


@loop
def state_bytes(pool: Pool, member: int) -> float:
    """Return the bytes of a member's push/pull, whose table is not compressed next to a state."""
    settings, records = pool.settings, pool.members[member].known
    size, held = settings.state_bytes, pool.carriers[member].held_bytes
    if settings.has_serf and held:  # Its state has the user events that are still in its buffer.
        buffered = min(held, settings.event_buffer * pool.updates[pool.state.update_count].size)
        return records * settings.record_bytes + buffered * settings.stream_expansion
    size += held * settings.keeps_updates
    if size == 0:
        return records * settings.record_bytes
    return records * settings.plain_record_bytes + size * settings.stream_expansion


@loop
def share_updates(pool: Pool, sender: int, member: int) -> None:
    """Give a member the updates in a peer's state that gossip has not delivered."""
    theirs, own, state = holding(pool, sender, 0), holding(pool, member, 0), pool.state
    for key in range(state.key_count):
        value = pool.held[theirs + key]
        if value <= pool.held[own + key]:
            continue
        if pool.settings.relays_repairs:  # Its lane has space for only a few at once.
            deliver(pool, state.now, sender, member, USER_EVENT, state.update_slot, value)
        else:
            hold(pool, member, value, False)


@loop
def send_heartbeat(pool: Pool, member: int, due: float) -> None:
    """Send a member's ring entry with a new timestamp, and schedule its next heartbeat."""
    if pool.carriers[member].has_heartbeats:
        send_entry(pool, member, pool.settings.entry_bytes, False)
        wait = next_tick(pool.state.now - due, pool.settings.heartbeat_period)
        schedule_tick(pool, member, HEARTBEAT, due + wait)


@loop
def send_entry(pool: Pool, member: int, size: int, is_tombstone: bool) -> None:
    """Send a member's ring entry with its present state."""
    carrier = pool.carriers[member]
    value = add_update(pool, carrier.ring_key, size, NO_STREAM, is_tombstone)
    update_of(pool, value).state = carrier.ring_state
    send_update(pool, member, value)


@loop
def next_tick(late: float, period: float) -> float:
    """Return the time from a tick to the next one, if it has been handled `late` seconds late."""
    return period * (late // period + 1) if period > 0 else NEVER


@loop
def schedule_tick(pool: Pool, member: int, kind: int, due: float) -> None:
    """Schedule a periodic timer of a member's application. It keeps its phase after a pause."""
    schedule_timer(pool, due, kind, member, 0).deadline = due


@loop
def leave_ring(pool: Pool, member: int) -> None:
    """End a member's heartbeats with a last one, or with a tombstone if it unregisters."""
    tombstone = pool.settings.tombstone_bytes
    pool.carriers[member].has_heartbeats = False
    size = tombstone if tombstone > 0 else pool.settings.entry_bytes
    send_entry(pool, member, size, tombstone > 0)
