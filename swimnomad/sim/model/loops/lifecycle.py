"""Starts, joins, graceful leaves and stops of members.

Joins follow `protocol/serf/joins.py`, and leaves follow `protocol/serf/departures.py`.
"""

from swimnomad.sim.model.loops.claims import HEARSAY, broadcast, mark_dead
from swimnomad.sim.model.loops.holdings import forget_updates
from swimnomad.sim.model.loops.kinds import (
    LEAVE_INTENT,
    LEAVE_STEP,
    MESSAGE_TYPES,
    OWN_GOSSIP_TICK,
    OWN_PROBE_TICK,
    REJOIN_SEEDS,
)
from swimnomad.sim.model.loops.lanes import entry_at
from swimnomad.sim.model.loops.layout import (
    BROADCASTS,
    EVENTS,
    FULL_SNAPSHOT,
    HAS_LEFT,
    JOIN_TIMER,
    JOINS_SEED,
    LEFT,
    LISTED_ALIVE,
    LISTED_LEAVING,
    NEVER,
    NO_SLOT,
    NO_SNAPSHOT,
    NOT_LEAVING,
    NOT_LISTED,
    PROPAGATING,
    PUSH_PULL_TIMER,
    REJOINS,
    RUNNING,
    SENDING_DEAD,
    SENDING_INTENT,
    STATE,
    STATE_BITS,
    STOPPED,
    SUSPECT,
    TIMERS,
    Pool,
)
from swimnomad.sim.model.loops.probes import shuffle
from swimnomad.sim.model.loops.pushpull import dial
from swimnomad.sim.model.loops.queues import enqueue, note_if_empty, remove
from swimnomad.sim.model.loops.schedule import (
    random_below,
    random_fraction,
    schedule_timer,
    set_timer,
)
from swimnomad.sim.model.loops.serf import apply_leave, broadcast_join
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.updates import leave_ring, schedule_tick
from swimnomad.sim.model.loops.views import (
    cell_of,
    clear_slot,
    rules_for,
    set_status,
    track,
    tuning_of,
    view_of,
)

FIRST_RANK = 1 << STATE_BITS
"""Alive at incarnation 1, with which every process starts."""
REJOIN_DRAWS = 100
REJOINS_MAX = 2**15 - 1


@loop
def start(pool: Pool, member: int, snapshot: int) -> None:
    """Start a new process, which announces itself and joins its seeds."""
    state, its = pool.state, pool.members[member]
    state.count = max(state.count, member + 1)
    slot = track(pool, member)
    reset(pool, member, snapshot)
    pool.peers[member].life = RUNNING
    state.live += 1
    for other in range(state.slots_end):
        clear_slot(pool, member, other)
        pool.subjects[other].listed[NOT_LISTED] += 1
    view_of(pool, member, slot).rank, pool.subjects[slot].first_gone = FIRST_RANK, NEVER
    pool.subjects[slot].accused = 0
    set_status(pool, member, slot, LISTED_ALIVE)
    broadcast(pool, member, slot, FIRST_RANK, HEARSAY)
    shuffle(pool, member)
    interval = tuning_of(pool, member).push_pull_interval
    if interval > 0:
        set_timer(pool, member, PUSH_PULL_TIMER, state.now + random_fraction(pool) * interval)
    if has_own_intervals(pool, member):
        start_own_ticks(pool, member)
    its.rejoins_left = min(state.live - 1, REJOINS_MAX) if snapshot == FULL_SNAPSHOT else 0
    rejoin(pool, member)
    if its.seed_count:
        its.seeds_tried = 0
        set_timer(pool, member, JOIN_TIMER, state.now)
    start_application(pool, member)


@loop
def retune(pool: Pool, member: int) -> None:
    """Apply the intervals of an initial member whose settings differ from those of the pool."""
    its = pool.members[member]
    if has_own_intervals(pool, member):
        start_own_ticks(pool, member)
    wait = rules_for(pool, member, its.known).push_pull_interval
    its.timers[PUSH_PULL_TIMER] = NEVER
    if wait > 0:
        set_timer(pool, member, PUSH_PULL_TIMER, pool.state.now + random_fraction(pool) * wait)


@loop
def has_own_intervals(pool: Pool, member: int) -> bool:
    """Return whether a member probes or gossips at other intervals than the tickers have."""
    tuning, usual = tuning_of(pool, member), pool.tunings[0]
    is_probing_alike = tuning.probe_interval == usual.probe_interval
    return not (is_probing_alike and tuning.gossip_interval == usual.gossip_interval)


@loop
def start_own_ticks(pool: Pool, member: int) -> None:
    """Let a process have events for its probe and gossip ticks from now on."""
    its, tuning, now = pool.members[member], tuning_of(pool, member), pool.state.now
    if its.has_own_ticks:
        return
    its.has_own_ticks = True
    if tuning.probe_interval > 0:
        due = now + random_fraction(pool) * tuning.probe_interval
        schedule_tick(pool, member, OWN_PROBE_TICK, due)
    if tuning.gossip_interval > 0:
        due = now + random_fraction(pool) * tuning.gossip_interval
        schedule_tick(pool, member, OWN_GOSSIP_TICK, due)


@loop
def start_application(pool: Pool, member: int) -> None:
    """Start the rejoins of a new process, which misses no earlier update."""
    settings, now = pool.settings, pool.state.now
    pool.carriers[member].last_unexpected = 2 * pool.state.update_count + 1
    if settings.rejoin_interval > 0:
        due = now + random_fraction(pool) * settings.rejoin_interval
        schedule_tick(pool, member, REJOIN_SEEDS, due)


@loop
def reset(pool: Pool, member: int, snapshot: int) -> None:
    """Give a member the state of a new process, with the Lamport times from its snapshot."""
    state, its = pool.state, pool.members[member]
    state.boots += 1
    its.boot, its.started, its.pass_started = state.boots, state.now, state.now
    its.known, its.listed, its.health, its.leave_phase = 1, 0, 0, NOT_LEAVING
    its.has_roster, its.has_joined, its.has_waited = state.settled_live == 0, False, False
    its.is_probing = its.has_missed_tick = its.ignores_old_events = its.has_own_ticks = False
    for status in range(5):
        its.statuses[status] = 0
    for timer in range(TIMERS):
        its.timers[timer] = NEVER
    if snapshot == NO_SNAPSHOT:
        its.clock = 1
    if snapshot != FULL_SNAPSHOT:
        its.newest_event = 0
    its.event_clock = its.event_floor = its.newest_event + 1


@loop
def rejoin(pool: Pool, member: int) -> None:
    """Contact a live member. Serf tries the members in its snapshot until one has answered.

    A peer that was down when the member stopped is probably not in the snapshot. Nor can it tell
    the member that it is listed as gone, so such peers are the last choice.
    """
    its = pool.members[member]
    if its.rejoins_left == 0 or its.leave_phase != NOT_LEAVING:
        return
    its.rejoins_left -= 1
    stopped = pool.carriers[member].stopped
    for draw in range(2 * REJOIN_DRAWS):
        other = random_below(pool, pool.state.count)
        was_down = pool.carriers[other].stopped < stopped < pool.members[other].started
        is_candidate = other != member and (draw >= REJOIN_DRAWS or not was_down)
        if is_candidate and pool.peers[other].life != STOPPED:
            dial(pool, member, other, REJOINS)
            return


@loop
def continue_join(pool: Pool, member: int) -> None:
    """Join the next seed. After the last, send the join intent or, if none answered, try again."""
    its, settings = pool.members[member], pool.settings
    tried, is_alive = its.seeds_tried, its.leave_phase == NOT_LEAVING
    if tried == 0:
        if_alone = settings.ignores_old_events_if_alone and its.listed == 1
        its.ignores_old_events = settings.ignores_old_events or if_alone
    elif tried == its.seed_count:
        its.ignores_old_events = False
    if tried < its.seed_count:
        its.seeds_tried += 1
        dial(pool, member, its.seeds[tried], JOINS_SEED)
    elif not its.has_joined:
        if is_alive:
            its.seeds_tried = 0
            set_timer(pool, member, JOIN_TIMER, pool.state.now + settings.join_retry)
    elif settings.has_serf and (is_alive or not settings.is_safe):
        broadcast_join(pool, member, track(pool, member))


@loop
def advance_leave(pool: Pool, member: int, phase: int) -> None:
    """End a phase of a graceful leave, unless it has ended already, and start the next one.

    Each of the two broadcasts ends its phase when it has been sent often enough, or at a timeout.
    """
    its, settings, now = pool.members[member], pool.settings, pool.state.now
    if its.leave_phase != phase:
        return
    tuning = tuning_of(pool, member)
    slot, wait = track(pool, member), tuning.leave_propagate_delay
    its.leave_phase += 1
    if its.leave_phase == SENDING_INTENT:
        if pool.carriers[member].has_heartbeats:
            leave_ring(pool, member)
        ltime = its.clock
        apply_leave(pool, member, slot, ltime, False)
        is_sent = settings.has_serf and its.statuses[LISTED_ALIVE] > 0
        if is_sent:
            enqueue(pool, member, LEAVE_INTENT, slot, ltime, 0)
        wait = tuning.broadcast_timeout if is_sent else 0.0
    elif its.leave_phase == SENDING_DEAD:
        mark_dead(pool, member, slot, view_of(pool, member, slot).rank & ~STATE | LEFT)
        wait = tuning.broadcast_timeout if tuning.broadcast_timeout > 0 else NEVER
        wait = wait if has_live_peers(pool, member) else 0.0
    if its.leave_phase <= PROPAGATING and wait < NEVER:
        schedule_timer(pool, now + wait, LEAVE_STEP, member, its.leave_phase)
    if its.leave_phase == HAS_LEFT:
        pool.state.must_return = True


@loop
def has_live_peers(pool: Pool, member: int) -> bool:
    """Return whether a member that has just left still lists another as alive or leaving."""
    statuses = pool.members[member].statuses
    return statuses[LISTED_ALIVE] + statuses[LISTED_LEAVING] > 0


@loop
def stop(pool: Pool, member: int) -> None:
    """End a member's process. Its views no longer count, and its queues are lost."""
    state, its = pool.state, pool.members[member]
    track(pool, member)
    pool.peers[member].life, pool.alarms[member].time = STOPPED, NEVER
    pool.carriers[member].stopped, pool.carriers[member].has_heartbeats = state.now, False
    state.live -= 1
    for slot in range(state.slots_end):
        subject = pool.subjects[slot]
        subject.listed[cell_of(pool, member, slot).status] -= 1
        subject.suspecting -= view_of(pool, member, slot).rank & STATE == SUSPECT
        subject.checked = -NEVER
    for kind in range(MESSAGE_TYPES):
        for place in range(its.lanes[kind].end):
            slot = entry_at(pool, member, kind, place).slot
            if slot != NO_SLOT:
                remove(pool, member, kind, place, slot)
    its.backlog.depth = 0
    forget_updates(pool, member)
    for queue in range(BROADCASTS, EVENTS + 1):
        note_if_empty(pool, member, queue)
