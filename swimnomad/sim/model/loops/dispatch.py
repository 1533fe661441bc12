"""The main loop, which handles the events and the ticks of all members in the order of time."""

from swimnomad.sim.model.loops import (
    lifecycle,
    probes,
    pushpull,
    serf,
    starvation,
    updates,
    waiting,
)
from swimnomad.sim.model.loops.claims import apply_claim, expire_if_due, review_suspicions
from swimnomad.sim.model.loops.holdings import add_update, hold
from swimnomad.sim.model.loops.kinds import (
    ACK,
    ALARM,
    ARRIVAL,
    CONVERGE,
    FEED,
    HEARTBEAT,
    INDIRECT_PING,
    LEAVE,
    LEAVE_STEP,
    NACK,
    OPEN_UPDATES,
    OWN_GOSSIP_TICK,
    OWN_PROBE_TICK,
    PAUSE,
    PING,
    PROBE_DEADLINE,
    PROBE_TICK,
    PROBE_TIMEOUT,
    PRUNE_DUE,
    PUSH_PULL,
    PUSHED_VIEW,
    REJOIN_SEEDS,
    RELAY_ACK,
    RELAY_NACK,
    RELAYED_PING,
    RESUME,
    RETUNE,
    REVISIT,
    SEND_ENTRY,
    SEND_EVENT,
    SEND_UPDATE,
    START,
    STARVE,
    STOP,
    STREAM_ACK,
    STREAM_PING,
    SUSPICION_TIMEOUT,
    SWEEP,
    SYN_AGAIN,
    USER_EVENT,
    WORK,
    is_claim,
    is_command,
    is_input,
    is_message,
    is_request,
)
from swimnomad.sim.model.loops.layout import (
    GOSSIP_TICKER,
    JOIN_TIMER,
    NEVER,
    NO_EVENT,
    NO_MEMBER,
    NOT_LEAVING,
    PAUSED,
    PINGS,
    PROBE_TICKER,
    PUSH_PULL_TIMER,
    QUEUE_CHECK_TIMER,
    REAP_TIMER,
    RECONNECT_TIMER,
    REJOIN_TIMER,
    RUNNING,
    STARVED,
    STATE,
    STOPPED,
    SUSPECT,
    TIMERS,
    Event,
    Pool,
)
from swimnomad.sim.model.loops.news import check_flights
from swimnomad.sim.model.loops.packets import gossip
from swimnomad.sim.model.loops.prefetching import prefetch_events, prefetch_gossip, prefetch_probes
from swimnomad.sim.model.loops.queues import enqueue
from swimnomad.sim.model.loops.requests import handle_request
from swimnomad.sim.model.loops.schedule import (
    next_heap,
    random_below,
    schedule,
    schedule_timer,
    take_event,
    take_tick,
)
from swimnomad.sim.model.loops.settling import free_settled_slots
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.views import track, tuning_of, view_of


@loop
def advance(pool: Pool, until: float) -> bool:
    """Handle everything up to `until` and return True, unless the caller is needed before that.

    Where the loop stops has no effect on the run.
    """
    state = pool.state
    if state.must_release:
        waiting.release_packets(pool)
    while not state.must_return:
        heap = next_heap(pool)
        event_time = pool.heaps[heap][0].time
        probe_time = state.tickers[PROBE_TICKER].due
        gossip_time = state.tickers[GOSSIP_TICKER].due if state.with_news else NEVER
        now = min(state.flights_due, event_time, probe_time, gossip_time)
        if now > until:
            state.now = until
            return True
        state.now = now
        if now == state.flights_due:
            check_flights(pool, now)
        elif now == event_time:
            event = take_event(pool, heap)
            if event.next == NO_EVENT and pool.settings.is_large:
                prefetch_events(pool, heap)
            handle(pool, event)
        elif now == gossip_time:
            if pool.settings.is_large:
                prefetch_gossip(pool)
            member = take_tick(pool, GOSSIP_TICKER)
            has_news = pool.peers[member].has_news and pool.peers[member].life == RUNNING
            if has_news and not pool.members[member].has_own_ticks:
                gossip(pool, member)
        else:
            if pool.settings.is_large:
                prefetch_probes(pool)
            handle_probe_tick(pool, take_tick(pool, PROBE_TICKER))
    return False


@loop
def handle_probe_tick(pool: Pool, member: int) -> None:
    """Let a member probe. One that is paused catches up on a single tick when it resumes."""
    life, its = pool.peers[member].life, pool.members[member]
    if its.has_own_ticks:
        return
    if life == RUNNING:
        probes.on_probe_tick(pool, member)
    elif life == PAUSED and not its.has_missed_tick:
        its.has_missed_tick = True
        schedule_timer(pool, pool.state.now, PROBE_TICK, member, 0)


@loop
def handle(pool: Pool, event: Event) -> None:
    """Pass an event to its handler, unless it has to wait for its member."""
    if is_command(event.kind):
        handle_command(pool, event)
        return
    member, life = event.member, pool.peers[event.member].life
    if life == PAUSED:
        waiting.park(pool, event)
        return
    is_work = life == STARVED and event.kind != PUSHED_VIEW
    if is_work and event.kind != WORK:
        if not is_obsolete(pool, event):
            starvation.defer(pool, event)
        return
    if is_work and event.value != pool.throttles[member].serial:
        return
    if not is_work or starvation.take_work(pool, member):
        pool.state.worker = member if is_work else NO_MEMBER
        handle_now(pool, pool.state.event)
        pool.state.worker = NO_MEMBER
    if is_work:
        starvation.schedule_work(pool, member)


@loop
def is_obsolete(pool: Pool, event: Event) -> bool:
    """Return whether an event is a timer that the core would have cancelled."""
    if event.kind in (PROBE_TIMEOUT, PROBE_DEADLINE):
        return not is_open_round(pool, event)
    is_timeout = event.kind == SUSPICION_TIMEOUT
    return is_timeout and view_of(pool, event.member, event.value).rank & STATE != SUSPECT


@loop
def handle_now(pool: Pool, event: Event) -> None:
    """Pass an input or a timer to its handler, if its member has a process."""
    is_live = pool.peers[event.member].life != STOPPED
    if is_message(event.kind) or event.kind == PUSHED_VIEW:
        pool.subjects[event.slot].uses -= 1
        if is_live:
            handle_message(pool, event)
    elif event.kind == PUSH_PULL:
        pushpull.on_request(pool, event)
    elif is_live:
        if is_input(event.kind):
            handle_input(pool, event)
        elif event.boot == pool.members[event.member].boot:
            handle_timer(pool, event)


@loop
def handle_message(pool: Pool, event: Event) -> None:
    """Handle a gossiped message, or a view from a push/pull."""
    if is_claim(event.kind):
        apply_claim(pool, event.member, event.slot, event.value, event.accuser)
    elif event.kind == PUSHED_VIEW:
        pushpull.merge_view(pool, event.member, event.slot, event.value, event.status, event.ltime)
    elif event.kind != USER_EVENT:
        serf.on_intent(pool, event.member, event.kind, event.slot, event.value, event.accuser)
    elif not pool.settings.has_serf:
        is_relayed = not event.is_direct
        if is_relayed or not updates.is_unsent(pool, event):
            updates.receive_update(pool, event.member, event.value, is_relayed)
    elif serf.receive_user_event(pool, event.member, event.slot):
        enqueue(pool, event.member, USER_EVENT, event.slot, event.value, 0)


@loop
def is_open_round(pool: Pool, event: Event) -> bool:
    """Return whether an event belongs to a probe round that is still in progress."""
    its = pool.members[event.member]
    return its.is_probing and its.round.sequence == event.value


@loop
def handle_input(pool: Pool, event: Event) -> None:
    """Handle a packet of the failure detector."""
    if event.kind == PING:
        probes.on_ping(pool, event)
    elif event.kind == INDIRECT_PING:
        probes.relay(pool, event)
    elif event.kind == RELAYED_PING:
        probes.on_relayed_ping(pool, event)
    elif event.kind == STREAM_PING:
        probes.on_stream_ping(pool, event)
    elif event.kind != ARRIVAL and is_open_round(pool, event):
        if event.kind == ACK:
            probes.end_round(pool, event.member, True)
        elif event.kind == STREAM_ACK:
            pool.members[event.member].round.has_contact = True
        else:
            pool.members[event.member].round.nacks += 1


@loop
def handle_timer(pool: Pool, event: Event) -> None:
    """Handle a timer of a member's current process."""
    kind, member = event.kind, event.member
    if kind == ALARM:
        handle_alarm(pool, member)
    elif kind == SUSPICION_TIMEOUT:
        expire_if_due(pool, member, event.value)
    elif kind == PROBE_TICK and pool.members[member].has_missed_tick:
        probes.on_probe_tick(pool, member)
    elif kind == PROBE_TIMEOUT and is_open_round(pool, event):
        probes.ask_helpers(pool, member)
    elif kind == PROBE_DEADLINE and is_open_round(pool, event):
        probes.end_round(pool, member, pool.members[member].round.has_contact)
    elif kind in (RELAY_ACK, RELAY_NACK):
        probes.reply(pool, event, ACK if kind == RELAY_ACK else NACK)
    elif kind == SYN_AGAIN:
        repeat_syn(pool, event)
    elif kind == LEAVE_STEP:
        lifecycle.advance_leave(pool, member, event.value)
    elif kind == HEARTBEAT:
        updates.send_heartbeat(pool, member, event.deadline)
    elif kind == REJOIN_SEEDS:
        pushpull.rejoin_seeds(pool, member, event.deadline)
    elif kind in (OWN_GOSSIP_TICK, OWN_PROBE_TICK):
        handle_own_tick(pool, member, kind, event.deadline)
    elif kind == PRUNE_DUE:
        serf.finish_prune(pool, member, track(pool, event.value))


@loop
def handle_own_tick(pool: Pool, member: int, kind: int, due: float) -> None:
    """Let a member probe or gossip, and schedule its next tick."""
    tuning = tuning_of(pool, member)
    interval = tuning.probe_interval if kind == OWN_PROBE_TICK else tuning.gossip_interval
    wait = updates.next_tick(pool.state.now - due, interval)
    updates.schedule_tick(pool, member, kind, due + wait)
    if kind == OWN_PROBE_TICK:
        probes.on_probe_tick(pool, member)
    elif pool.peers[member].has_news:
        gossip(pool, member)


@loop
def repeat_syn(pool: Pool, event: Event) -> None:
    """Try again to open a TCP connection that a fault has blocked."""
    member, purpose, attempt = event.member, event.value, event.attempt
    its = pool.members[member]
    if purpose != PINGS:
        pushpull.send_request(pool, member, event.target, purpose, attempt, event.deadline)
    elif its.is_probing and its.round.deadline == event.deadline:
        probes.ping_over_tcp(pool, member, attempt)


@loop
def handle_alarm(pool: Pool, member: int) -> None:
    """Handle those of a member's `timers` that are due, and schedule the next alarm."""
    timers, now = pool.members[member].timers, pool.state.now
    if pool.alarms[member].time > now:
        return
    for timer in range(TIMERS):
        if timers[timer] <= now:
            timers[timer] = NEVER
            if timer == PUSH_PULL_TIMER:
                pushpull.on_push_pull_tick(pool, member)
            elif timer == RECONNECT_TIMER:
                pushpull.reconnect(pool, member)
            elif timer == REAP_TIMER:
                serf.reap(pool, member)
            elif timer == QUEUE_CHECK_TIMER:
                serf.check_queues(pool, member)
            elif timer == JOIN_TIMER:
                lifecycle.continue_join(pool, member)
            elif timer == REJOIN_TIMER:
                lifecycle.rejoin(pool, member)
            else:
                review_suspicions(pool, member)
    alarm = NEVER
    for timer in range(TIMERS):
        alarm = min(alarm, timers[timer])
    pool.alarms[member].time = alarm
    if alarm < pool.state.next_sweep:
        schedule_timer(pool, alarm, ALARM, member, 0)


@loop
def handle_command(pool: Pool, event: Event) -> None:
    """Handle a command of the caller, or an event of the model itself."""
    kind, member = event.kind, event.member
    check_flights(pool, NEVER)  # `Subject.uses` does not count their messages.
    if pool.peers[member].life == PAUSED and kind in (STOP, RESUME):
        waiting.unpark(pool, member)
    if kind in (STOP, FEED):
        starvation.feed(pool, member)
    if is_request(kind):
        handle_request(pool, event)
    elif kind == START:
        lifecycle.start(pool, member, event.value)
    elif kind == STOP:
        lifecycle.stop(pool, member)
    elif kind == PAUSE:
        waiting.pause(pool, member)
    elif kind == RESUME:
        pool.peers[member].life = STARVED if pool.throttles[member].is_active else RUNNING
    elif kind == STARVE:
        lifecycle.start_own_ticks(pool, member)
        starvation.starve(pool, member)
    elif kind == RETUNE:
        lifecycle.retune(pool, member)
    elif kind == LEAVE:
        lifecycle.advance_leave(pool, member, NOT_LEAVING)
    elif kind == SEND_EVENT:
        serf.send_user_event(pool, member, event.target, event.value)
    elif kind == SEND_UPDATE:
        send_update(pool, member, event.target, event.value)
    elif kind == SEND_ENTRY:
        updates.send_entry(pool, member, pool.settings.entry_bytes, False)
    elif kind == OPEN_UPDATES:  # The slot looks like that of a user event, and is never freed.
        pool.state.update_slot = serf.take_empty_slot(pool, NO_MEMBER)
        pool.subjects[pool.state.update_slot].size = 1
        pool.subjects[pool.state.update_slot].uses += 1
    elif kind == REVISIT:
        if pool.peers[member].life == STOPPED:
            track(pool, member)
    elif kind == SWEEP:
        sweep(pool)
    elif kind == CONVERGE:
        randomize_passes(pool)


@loop
def send_update(pool: Pool, member: int, key: int, size: int) -> None:
    """Send an update of a stream. On Serf it is a user event."""
    state = pool.state
    value = add_update(pool, key, size, state.update_stream, False)
    if pool.settings.has_serf:
        hold(pool, member, value, True)
        serf.send_user_event(pool, member, -value, size)
    else:
        updates.send_update(pool, member, value)


@loop
def sweep(pool: Pool) -> None:
    """Schedule the alarms that are due before the next sweep, and free the settled slots."""
    state = pool.state
    earliest, state.next_sweep = state.next_sweep, state.next_sweep + pool.settings.sweep_interval
    for member in range(state.count):
        if earliest <= pool.alarms[member].time < state.next_sweep:
            schedule_timer(pool, pool.alarms[member].time, ALARM, member, 0)
    schedule(pool, state.next_sweep, SWEEP, 0)
    free_settled_slots(pool)


@loop
def randomize_passes(pool: Pool) -> None:
    """Put each member of a pool that has long been running somewhere in its probe pass."""
    for member in range(pool.state.count):
        probes.shuffle(pool, member)
        pool.members[member].probes_left -= random_below(pool, pool.state.count)
