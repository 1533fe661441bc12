"""Loads the data of the next ticks and events into the CPU's cache. It has no effect on a run.

In a large pool, nearly every member that is read misses the cache. One address often depends on
another read, so the data of a tick is loaded in stages while the ticks before it are handled.
"""

import ctypes

from swimnomad.sim.model.loops.kinds import (
    ACCUSATION,
    ALARM,
    ALIVE_MESSAGE,
    MESSAGE_TYPES,
    SUSPICION_TIMEOUT,
    is_claim,
    is_message,
)
from swimnomad.sim.model.loops.lanes import entry_at, run_at
from swimnomad.sim.model.loops.layout import (
    BLOCK_SLOTS,
    GOSSIP_TICKER,
    NO_EVENT,
    PROBE_TICKER,
    SAMPLES_AHEAD,
    Cell,
    Entry,
    Pool,
    Run,
    View,
)
from swimnomad.sim.model.loops.schedule import is_earlier
from swimnomad.sim.model.loops.structs import loop, prefetch
from swimnomad.sim.model.loops.views import block_of, cell_of, intent_of, view_of

PREFETCH_MEMBERS_MIN = 256
"""The size below which a pool fits into the cache anyway."""
LINE_BYTES = 64
VIEWS_PER_LINE = LINE_BYTES // ctypes.sizeof(View)
CELLS_PER_LINE = LINE_BYTES // ctypes.sizeof(Cell)
ENTRIES_PER_LINE = LINE_BYTES // ctypes.sizeof(Entry)
RUNS_PER_LINE = LINE_BYTES // ctypes.sizeof(Run)
RUNS_AHEAD = 6 * RUNS_PER_LINE
ENTRIES_AHEAD = 4 * ENTRIES_PER_LINE
"""The entries of a run that are loaded. The CPU continues by itself if more are read."""


@loop
def member_ahead(pool: Pool, ticker: int, ticks: int) -> int:
    """Return the member whose turn comes after this many ticks."""
    position = pool.state.tickers[ticker].position + ticks
    return pool.ticks[ticker][min(position, pool.settings.capacity - 1)].member


@loop
def prefetch_member(pool: Pool, member: int) -> None:
    """Load the fields of a member that a packet reads."""
    prefetch(pool.members[member])
    prefetch(pool.members[member].lanes[0])


@loop
def prefetch_runs(pool: Pool, member: int) -> None:
    """Load the top runs of a member that is in the cache."""
    if pool.peers[member].has_news:
        for kind in range(MESSAGE_TYPES):
            lane = pool.members[member].lanes[kind]
            if lane.length:
                prefetch(entry_at(pool, member, kind, lane.end - 1))
                for level in range(lane.runs - 1, max(lane.runs - RUNS_AHEAD, -1), -RUNS_PER_LINE):
                    prefetch(run_at(pool, member, kind, level))


@loop
def prefetch_entries(pool: Pool, member: int) -> None:
    """Load the next messages in the lanes of a member whose top runs are in the cache."""
    if pool.peers[member].has_news:
        for kind in range(MESSAGE_TYPES):
            lane = pool.members[member].lanes[kind]
            if lane.length:
                last = run_at(pool, member, kind, lane.runs - 1).end - 1
                for place in range(last, max(last - ENTRIES_AHEAD, -1), -ENTRIES_PER_LINE):
                    prefetch(entry_at(pool, member, kind, place))


@loop
def prefetch_gossip(pool: Pool) -> None:
    """Load the queues of the members that gossip next."""
    prefetch_member(pool, member_ahead(pool, GOSSIP_TICKER, 9))
    prefetch_runs(pool, member_ahead(pool, GOSSIP_TICKER, 5))
    if has_many_subjects(pool):
        prefetch_entries(pool, member_ahead(pool, GOSSIP_TICKER, 2))


@loop
def has_many_subjects(pool: Pool) -> bool:
    """Return whether a member's views, or its queued claims, can take more than a cache line."""
    return pool.state.slots_used > VIEWS_PER_LINE


@loop
def prefetch_view(pool: Pool, observer: int, member: int) -> None:
    """Load an observer's view of a member, if that has a slot."""
    prefetch(view_of(pool, observer, max(pool.peers[member].slot, 0)))


@loop
def prefetch_selection(pool: Pool) -> None:
    """Load the views with which the next member that gossips selects its peers."""
    state = pool.state
    if has_many_subjects(pool):
        member = member_ahead(pool, GOSSIP_TICKER, 0)
        for turn in range(1, min(pool.tunings[0].gossip_nodes + 2, SAMPLES_AHEAD)):
            sample = state.samples[state.next_sample + turn & SAMPLES_AHEAD - 1]
            prefetch_view(pool, member, sample * state.count >> 32)


@loop
def likely_target(pool: Pool, member: int) -> int:
    """Return the peer that a member probably probes next."""
    target = pool.members[member].probe_target + pool.members[member].probe_stride
    return target - pool.state.count if target >= pool.state.count else target


@loop
def prefetch_probes(pool: Pool) -> None:
    """Load the members that probe next, their targets and, if there is news, the queues of both."""
    prefetch_member(pool, member_ahead(pool, PROBE_TICKER, 36))
    prefetch(pool.peers[likely_target(pool, member_ahead(pool, PROBE_TICKER, 18))])
    if pool.state.with_news == 0:
        return
    target = likely_target(pool, member_ahead(pool, PROBE_TICKER, 6))
    if pool.peers[target].has_news:
        prefetch_member(pool, target)
    member = member_ahead(pool, PROBE_TICKER, 3)
    prefetch_runs(pool, member)
    prefetch_runs(pool, likely_target(pool, member))
    if has_many_subjects(pool):
        prefetch_view(pool, member, likely_target(pool, member))
        member = member_ahead(pool, PROBE_TICKER, 1)
        prefetch_entries(pool, member)
        prefetch_entries(pool, likely_target(pool, member))


@loop
def prefetch_events(pool: Pool, which: int) -> None:
    """Load the data for the first two items of a heap, after its first item has changed."""
    heap, length = pool.heaps[which], pool.state.heap_lengths[which]
    index = heap[0].event if length > 0 else NO_EVENT
    while index != NO_EVENT and is_message(pool.events[index].kind):
        event = pool.events[index]
        prefetch_places(pool, event.member, event.kind, event.slot)
        index = event.next
    if length > 2:
        second = 1 + is_earlier(heap[2], heap[1])
        prefetch_handling(pool, heap[second].event)
        for third in (3 - second, 2 * second + 1, 2 * second + 2):
            prefetch(pool.events[heap[min(third, length - 1)].event])


@loop
def prefetch_handling(pool: Pool, index: int) -> None:
    """Load the member of an event, and its cells for the messages of the same packet."""
    event = pool.events[index]
    member = event.member
    prefetch(pool.peers[member])
    prefetch_member(pool, member)
    if event.kind == SUSPICION_TIMEOUT:
        prefetch(view_of(pool, member, event.value))
        prefetch(cell_of(pool, member, event.value))
    elif event.kind == ALARM:
        prefetch(pool.alarms[member])
        prefetch(pool.members[member].timers)
        prefetch(block_of(pool, member, 0))
        prefetch(view_of(pool, member, 0))
        prefetch(cell_of(pool, member, 0))
    elif not is_message(event.kind):
        prefetch(pool.members[member].round)
    while is_message(event.kind):
        prefetch(view_of(pool, member, event.slot))
        prefetch(cell_of(pool, member, event.slot))
        if not is_claim(event.kind):
            prefetch(intent_of(pool, member, event.slot))
        elif event.kind == ACCUSATION:
            prefetch(pool.members[member].timers)
            prefetch(pool.alarms[member])
            prefetch(block_of(pool, member, event.slot))
        if event.next == NO_EVENT:
            break
        event = pool.events[event.next]


@loop
def prefetch_places(pool: Pool, member: int, kind: int, slot: int) -> None:
    """Load the place at which a member queues a message, and that of the claim that it replaces."""
    lane, cell = pool.members[member].lanes[kind], cell_of(pool, member, slot)
    prefetch(run_at(pool, member, kind, max(lane.runs - 1, 0)))
    prefetch(entry_at(pool, member, kind, max(lane.end - 1, 0)))
    if is_claim(kind) and cell.queued >= ALIVE_MESSAGE:
        prefetch(entry_at(pool, member, cell.queued, cell.place))


@loop
def prefetch_due_blocks(pool: Pool, member: int) -> None:
    """Load the blocks in which a suspicion of a member may expire before the next sweep."""
    end = pool.state.slots_end
    for first in range(0, end, BLOCK_SLOTS):
        if block_of(pool, member, first).deadline < pool.state.next_sweep:
            for slot in range(first, min(first + BLOCK_SLOTS, end), CELLS_PER_LINE):
                prefetch(view_of(pool, member, slot))
                prefetch(cell_of(pool, member, slot))
