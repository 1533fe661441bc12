"""Push/pull and Serf's reconnects, following `pushpull.py` in `protocol/swim` and `protocol/serf`.

Only the views of subjects can differ, so only those are merged, although the bytes of the whole
tables are counted. Both sides merge when the request arrives. On a slow link, that would let
suspicions outrun their refutations, so the views of a periodic exchange then take one more trip.
"""

from swimnomad.sim.model.loops.backlogs import fill_backlog
from swimnomad.sim.model.loops.claims import HEARSAY, accuser_number, apply_claim
from swimnomad.sim.model.loops.kinds import ALIVE_MESSAGE, PUSH_PULL, PUSHED_VIEW, REJOIN_SEEDS
from swimnomad.sim.model.loops.layout import (
    ALIVE,
    ASKED_TO_JOIN,
    BROADCASTS,
    DEAD,
    JOIN_TIMER,
    JOINS_SEED,
    LEFT,
    LISTED_ALIVE,
    LISTED_FAILED,
    LISTED_LEAVING,
    NO_MEMBER,
    NO_SLOT,
    NOT_LEAVING,
    NOT_LISTED,
    PERIODIC,
    PUSH_PULL_TIMER,
    RECEIVED,
    RECONNECT_TIMER,
    RECONNECTS,
    REJOIN_TIMER,
    REJOINS,
    STATE,
    STOPPED,
    SUSPECT,
    Event,
    Pool,
)
from swimnomad.sim.model.loops.network import (
    connect,
    is_tcp_blocked,
    request_arrival,
    response_arrival,
    send_syn,
)
from swimnomad.sim.model.loops.queues import note_growth
from swimnomad.sim.model.loops.schedule import (
    random_below,
    random_fraction,
    schedule,
    schedule_input,
    set_tick,
    set_timer,
)
from swimnomad.sim.model.loops.serf import merge_status, receive_user_event
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.traffic import count_bytes, count_stream
from swimnomad.sim.model.loops.updates import next_tick, schedule_tick, share_updates, state_bytes
from swimnomad.sim.model.loops.views import (
    cell_of,
    count_status,
    holder_of,
    intent_of,
    is_running,
    ltime_of,
    rules_for,
    select_random,
    settled_status,
    tuning_of,
    view_of,
)


@loop
def dial(pool: Pool, caller: int, peer: int, purpose: int) -> None:
    """Start a push/pull. It ends at its deadline, unless the peer ends it before that."""
    deadline = pool.state.now + tuning_of(pool, caller).tcp_timeout
    count_stream(pool, caller)
    end_dial(pool, caller, purpose, deadline)
    send_request(pool, caller, peer, purpose, 0, deadline)


@loop
def end_dial(pool: Pool, caller: int, purpose: int, time: float) -> None:
    """Let a member that waits for a push/pull continue at `time` at the latest."""
    if purpose == JOINS_SEED:
        set_timer(pool, caller, JOIN_TIMER, time)
    elif purpose == REJOINS:
        set_timer(pool, caller, REJOIN_TIMER, time)
    elif purpose == ASKED_TO_JOIN:
        pool.carriers[caller].join_ends = min(pool.carriers[caller].join_ends, time)
    elif purpose == RECONNECTS and waits_for_reconnect(pool):
        set_timer(pool, caller, RECONNECT_TIMER, time + pool.settings.reconnect_interval)


@loop
def waits_for_reconnect(pool: Pool) -> bool:
    """Return whether the reconnect interval starts when an attempt has ended."""
    return pool.settings.has_serf and not pool.settings.is_safe


@loop
def send_request(
    pool: Pool, caller: int, peer: int, purpose: int, attempt: int, deadline: float
) -> None:
    """Try to connect to a peer, and to send the caller's state."""
    peer = holder_of(pool, peer)
    if not send_syn(pool, caller, peer, purpose, attempt, deadline):
        return
    connected = connect(pool, pool.state.now, caller, peer)
    arrival = request_arrival(pool, connected, caller, peer)
    if arrival < deadline:
        if pool.peers[peer].life != STOPPED:  # The kernel of a paused member takes the request too.
            count_bytes(pool, caller, peer, state_bytes(pool, caller))
        event = schedule_input(pool, arrival, PUSH_PULL, caller, peer)
        event.boot, event.value, event.deadline = pool.members[caller].boot, purpose, deadline
        event.leave_phase = pool.members[caller].leave_phase
        event.handshake = connected - dial_time(pool, event)


@loop
def dial_time(pool: Pool, request: Event) -> float:
    """Return when the caller started a push/pull."""
    return request.deadline - tuning_of(pool, request.sender).tcp_timeout


@loop
def was_sent(pool: Pool, request: Event) -> bool:
    """Return whether a request has left its caller, which happens at the end of the handshake.

    A later crash or fault cannot stop it. After an earlier fault, the caller tries again.
    """
    caller, peer = request.sender, request.member
    if pool.members[caller].boot != request.boot:  # The state that it carries is gone.
        return False
    connected = dial_time(pool, request) + request.handshake
    is_blocked = is_tcp_blocked(pool, connected, caller, peer)
    if pool.peers[caller].life == STOPPED:
        return connected <= pool.carriers[caller].stopped and not is_blocked
    return not is_blocked or send_syn(pool, caller, peer, request.value, 0, request.deadline)


@loop
def on_request(pool: Pool, request: Event) -> None:
    """Handle a push/pull that has reached a member, or that has waited for it to resume.

    A stopped member resets the connection. So does one that finds the request too large. A reply
    that is too large is discarded, although its sender has merged the request.
    """
    state, settings, caller, peer = pool.state, pool.settings, request.sender, request.member
    if not was_sent(pool, request):
        return
    response = response_arrival(pool, state.now, peer, caller)
    is_in_time = response < request.deadline and not is_tcp_blocked(pool, state.now, caller, peer)
    if is_in_time and pool.peers[caller].life != STOPPED:
        end_dial(pool, caller, request.value, response)
    if pool.peers[peer].life == STOPPED:
        return
    pushed, pulled = pool.members[caller].known, pool.members[peer].known
    if pushed <= settings.records_max:
        count_bytes(pool, peer, caller, state_bytes(pool, peer))
        is_read = is_in_time and is_running(pool, caller)
        timeout = tuning_of(pool, caller).probe_timeout
        is_slow = request.value == PERIODIC and 2 * (response - state.now) > timeout
        is_mutual = is_read and pulled <= settings.records_max
        exchange(pool, request, is_mutual, response if is_slow else state.now)


@loop
def on_push_pull_tick(pool: Pool, member: int) -> None:
    """Run a push/pull with a random member. A new member skips its first tick."""
    its = pool.members[member]
    wait = rules_for(pool, member, its.known).push_pull_interval
    set_timer(pool, member, PUSH_PULL_TIMER, pool.state.now + wait)
    if its.has_waited and select_random(pool, member, 1, NO_MEMBER, False):
        dial(pool, member, pool.state.picked[0], PERIODIC)
    its.has_waited = True


@loop
def reconnect(pool: Pool, member: int) -> None:
    """Contact a random failed member, with the probability failed / alive."""
    its, after = pool.members[member], pool.state.now
    failed = its.statuses[LISTED_FAILED]
    if failed == 0 or its.leave_phase != NOT_LEAVING:
        return
    present = its.statuses[LISTED_ALIVE] + its.statuses[LISTED_LEAVING]
    if random_fraction(pool) * present <= failed:
        dial(pool, member, random_failed_member(pool, member), RECONNECTS)
        if waits_for_reconnect(pool):
            return
    set_tick(pool, member, RECONNECT_TIMER, pool.settings.reconnect_interval, after)


@loop
def rejoin_seeds(pool: Pool, member: int, due: float) -> None:
    """Run a push/pull with every seed whose process exists, including the member itself."""
    for seed in range(pool.state.count):
        if pool.carriers[seed].is_seed and pool.peers[seed].life != STOPPED:
            dial(pool, member, seed, RECONNECTS)
    wait = next_tick(pool.state.now - due, pool.settings.rejoin_interval)
    schedule_tick(pool, member, REJOIN_SEEDS, due + wait)


@loop
def random_failed_member(pool: Pool, observer: int) -> int:
    """Return a random member that an observer lists as failed. There must be one.

    This needs many attempts if few have failed, but a reconnect is then rare.
    """
    while True:
        member = random_below(pool, pool.state.count)
        slot = pool.peers[member].slot
        if slot == NO_SLOT:
            status = settled_status(pool, observer, member)
        else:
            status = cell_of(pool, observer, slot).status
        if status == LISTED_FAILED:
            return member


@loop
def exchange(pool: Pool, request: Event, is_mutual: bool, arrival: float) -> None:
    """Merge the caller's state into the peer's and, if it `is_mutual`, the other way.

    The views of subjects are merged at `arrival`, and all else at once.
    """
    caller, peer, purpose = request.sender, request.member, request.value
    if is_mutual:
        pool.members[caller].has_joined |= purpose == JOINS_SEED
        if purpose == REJOINS:
            pool.members[caller].rejoins_left = 0
        elif purpose == ASKED_TO_JOIN:
            pool.carriers[caller].was_answered = True
            if pool.settings.ignores_old_events:
                skip_old_events(pool, caller, peer)
        witness_clocks(pool, caller, peer, purpose)
    witness_clocks(pool, peer, caller, purpose)
    # New members would otherwise all start to gossip the same alive messages.
    end = pool.state.slots_end
    first = random_below(pool, end)
    for turn in range(end):
        slot = first + turn - end if first + turn >= end else first + turn
        if pool.subjects[slot].size > 0:
            share_user_event(pool, caller, peer, slot)
            if is_mutual:
                share_user_event(pool, peer, caller, slot)
        elif pool.subjects[slot].is_used:
            exchange_views(pool, request, slot, is_mutual, arrival)
    share_roster(pool, caller, peer)
    if is_mutual:
        share_roster(pool, peer, caller)
    if pool.settings.keeps_updates or pool.settings.state_bytes > 0:
        share_updates(pool, caller, peer)
        if is_mutual:
            share_updates(pool, peer, caller)


@loop
def witness_clocks(pool: Pool, member: int, sender: int, purpose: int) -> None:
    """Advance a member's Lamport clocks to those of the sender of a state.

    While a member ignores old events, Serf applies that to every join, and so also to a rejoin.
    """
    its, other = pool.members[member], pool.members[sender]
    if its.ignores_old_events and purpose != PERIODIC:
        skip_old_events(pool, member, sender)
    its.clock, its.event_clock = (
        max(its.clock, other.clock),
        max(its.event_clock, other.event_clock),
    )


@loop
def skip_old_events(pool: Pool, member: int, sender: int) -> None:
    """Let a joining member ignore the user events that were sent before a state."""
    its = pool.members[member]
    its.event_floor = max(its.event_floor, pool.members[sender].event_clock)


@loop
def exchange_views(pool: Pool, request: Event, slot: int, is_mutual: bool, arrival: float) -> None:
    """Merge two views of a member. Each side sends the view that it had before the exchange."""
    caller, peer = request.sender, request.member
    sent_rank, rank = view_of(pool, caller, slot).rank, view_of(pool, peer, slot).rank
    sent_status, status = cell_of(pool, caller, slot).status, cell_of(pool, peer, slot).status
    sent_ltime = ltime_of(intent_of(pool, caller, slot))
    ltime = ltime_of(intent_of(pool, peer, slot))
    if slot == pool.peers[caller].slot and predates_leave(pool, request):
        sent_rank, sent_status, sent_ltime = sent_rank & ~STATE | ALIVE, LISTED_ALIVE, 0
    elif not is_mutual and predates_view(pool, request, slot):
        return
    is_same = sent_rank == rank and sent_ltime == ltime and sent_status == status
    if is_same and status == LISTED_ALIVE and rank & STATE == ALIVE:
        return
    send_view(pool, arrival, peer, slot, sent_rank, sent_status, sent_ltime)
    if is_mutual:
        send_view(pool, arrival, caller, slot, rank, status, ltime)


@loop
def predates_view(pool: Pool, request: Event, slot: int) -> bool:
    """Return whether the caller's view of a member has changed since it sent a request.

    The earlier view is not stored. If the request has waited for a paused member, the new one would
    overtake the gossip that has waited too, which the member would then not pass on.
    """
    # A restart brings a new join intent, even if the member keeps its incarnation.
    started = pool.members[pool.subjects[slot].number].started
    changed = max(cell_of(pool, request.sender, slot).since, started)
    return changed + tuning_of(pool, request.sender).tcp_timeout > request.deadline


@loop
def predates_leave(pool: Pool, request: Event) -> bool:
    """Return whether the caller has started to leave since it sent a request.

    Such a request still has the caller as alive, and may be the first that the peer hears of it.
    """
    return (
        request.leave_phase == NOT_LEAVING
        and pool.members[request.sender].leave_phase != NOT_LEAVING
    )


@loop
def send_view(
    pool: Pool, arrival: float, member: int, slot: int, rank: int, status: int, ltime: int
) -> None:
    """Let a member merge a peer's view at `arrival`."""
    if arrival > pool.state.now:
        event = schedule(pool, arrival, PUSHED_VIEW, member)
        event.slot, event.value, event.status, event.ltime = slot, rank, status, ltime
        pool.subjects[slot].uses += 1
    else:
        merge_view(pool, member, slot, rank, status, ltime)


@loop
def merge_view(pool: Pool, member: int, slot: int, rank: int, status: int, ltime: int) -> None:
    """Merge a peer's view. A member that the peer has as dead only becomes suspect."""
    if rank & STATE == ALIVE or rank & STATE == LEFT:
        apply_claim(pool, member, slot, rank, HEARSAY)
    elif view_of(pool, member, slot).rank & STATE < DEAD:
        accuser = HEARSAY if pool.settings.is_safe else accuser_number(pool, member, slot)
        apply_claim(pool, member, slot, rank & ~STATE | SUSPECT, accuser)
    if status != NOT_LISTED and pool.settings.has_serf:
        merge_status(pool, member, slot, status, ltime)


@loop
def share_user_event(pool: Pool, sender: int, member: int, slot: int) -> None:
    """Give a member a user event if it is still in the sender's buffer."""
    subject = pool.subjects[slot]
    is_buffered = pool.members[sender].newest_event - subject.ltime < pool.settings.event_buffer
    if subject.is_used and is_buffered and cell_of(pool, sender, slot).status == RECEIVED:
        receive_user_event(pool, member, slot)


@loop
def share_roster(pool: Pool, sender: int, member: int) -> None:
    """Let a new member learn the live members that have settled, and queue an alive for each."""
    its = pool.members[member]
    if its.has_roster or not pool.members[sender].has_roster:
        return
    its.has_roster = True
    for other in range(pool.state.count):
        if pool.peers[other].slot == NO_SLOT and pool.peers[other].life != STOPPED:
            count_status(pool, member, other, NOT_LISTED, LISTED_ALIVE, 0)
    count = pool.state.settled_live
    its.known += count
    fill_backlog(pool, member, count, its.lanes[ALIVE_MESSAGE].end)
    if count:
        note_growth(pool, member, BROADCASTS)
