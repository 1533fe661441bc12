"""Failure detection, following `probe.py` and `relays.py` in `protocol/swim`.

Nearly every round ends with a direct ack. Its ping and its ack are then sampled together, without
an event. In a quiet pool, where a round can neither fail nor carry news, it is only counted.
"""

import math

from swimnomad.sim.model.loops.claims import accuser_number, apply_claim, change_health
from swimnomad.sim.model.loops.kinds import (
    ACCUSATION,
    ACK,
    INDIRECT_PING,
    PING,
    PROBE_DEADLINE,
    PROBE_TIMEOUT,
    RELAY_ACK,
    RELAY_NACK,
    RELAYED_PING,
    STREAM_ACK,
    STREAM_PING,
)
from swimnomad.sim.model.loops.layout import (
    ACCUSED,
    ACCUSED_AGAIN,
    ALIVE,
    DEAD,
    NEVER,
    NO_MEMBER,
    PINGS,
    RUNNING,
    STARVED,
    STATE,
    STATE_BITS,
    STOPPED,
    SUSPECT,
    Event,
    Pool,
)
from swimnomad.sim.model.loops.network import (
    connect,
    is_cut,
    packet_arrival,
    request_arrival,
    response_arrival,
    send_syn,
)
from swimnomad.sim.model.loops.news import deliver
from swimnomad.sim.model.loops.packets import send_piggybacked
from swimnomad.sim.model.loops.schedule import log, random_below, schedule_input, schedule_timer
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.model.loops.traffic import count_bytes, count_packet, count_stream
from swimnomad.sim.model.loops.views import (
    attempts_max,
    cell_of,
    is_running,
    rank_of,
    select_random,
    state_of,
    track,
    tuning_of,
    view_of,
)

NO_ROUND = -1


@loop
def shuffle(pool: Pool, member: int) -> None:
    """Start a member's next pass over its peers.

    A real member shuffles a list, but a million such lists do not fit in memory. Here it starts at
    a random position, and advances by a random stride that is coprime to the number of members.
    """
    its, count = pool.members[member], pool.state.count
    its.probe_target, its.probes_left, its.probe_stride = random_below(pool, count), count, 0
    while math.gcd(its.probe_stride, count) != 1:
        its.probe_stride = random_below(pool, count)


@loop
def is_in_table(pool: Pool, member: int, other: int) -> bool:
    """Return whether a member's gossip layer has an entry for another member, in any state."""
    return state_of(pool, member, other) <= SUSPECT or rank_of(pool, member, other) != 0


@loop
def forget_dead_members(pool: Pool, member: int) -> None:
    """Remove the members that have long been dead from a member's table, at the end of a pass."""
    its, now = pool.members[member], pool.state.now
    its.pass_started, its.known, kept = now, 0, pool.settings.gossip_to_the_dead_time
    for slot in range(pool.state.slots_end):
        view = view_of(pool, member, slot)
        is_gone = view.rank & STATE >= DEAD and slot != pool.peers[member].slot
        if is_gone and now - cell_of(pool, member, slot).since > kept:
            view.rank = 0
    for other in range(pool.state.count):
        its.known += is_in_table(pool, member, other)


@loop
def next_target(pool: Pool, member: int) -> int:
    """Return the next peer that a member has as alive or suspect, or `NO_MEMBER`.

    As in memberlist, a round makes at most as many checks as the table has entries, and the start
    of a new pass counts as a check. So a member with few live peers skips some rounds.
    """
    its, count = pool.members[member], pool.state.count
    is_round_robin, checks = tuning_of(pool, member).round_robin, 0
    for _ in range(attempts_max(pool) if its.known > 1 else 0):
        if its.probes_left <= 0 and checks < its.known:
            forget_dead_members(pool, member)
            shuffle(pool, member)
            checks += is_round_robin
        if checks >= its.known:
            break
        its.probes_left -= 1
        target = its.probe_target + its.probe_stride
        its.probe_target = target = target - count if target >= count else target
        if not is_round_robin:
            target = random_below(pool, count)
        if target != member and state_of(pool, member, target) <= SUSPECT:
            return target
        checks += is_round_robin and is_in_table(pool, member, target)
    return NO_MEMBER


@loop
def is_idle_round(pool: Pool, member: int, target: int) -> bool:
    """Return whether a round is certain to succeed and to change nothing."""
    state, peer = pool.state, pool.peers[target]
    is_reliable = pool.settings.round_trip_max < tuning_of(pool, member).ack_timeout
    if not is_reliable or state.now < state.faults_until or member == state.worker:
        return False
    if peer.life != RUNNING or peer.has_news or pool.peers[member].has_news:
        return False
    return pool.members[member].health == 0 and state_of(pool, member, target) == ALIVE


@loop
def on_probe_tick(pool: Pool, member: int) -> None:
    """Start a probe round, or defer it if one is still in progress."""
    its = pool.members[member]
    its.has_missed_tick = its.is_probing
    target = NO_MEMBER if its.is_probing else next_target(pool, member)
    if target == NO_MEMBER:
        return
    if is_idle_round(pool, member, target):
        count_packet(pool, member, target, pool.settings.ping_bytes)
        count_packet(pool, target, member, pool.settings.ack_bytes + pool.settings.ack_payload)
    else:
        start_round(pool, member, target)


@loop
def start_round(pool: Pool, member: int, target: int) -> None:
    """Ping a target. Open a round, unless the ack arrives in time and has no score to lower."""
    its, tuning, now = pool.members[member], tuning_of(pool, member), pool.state.now
    deadline = now + tuning.probe_interval * (1 + its.health * tuning.lha_probe)
    timeout = now + tuning.probe_timeout * (1 + its.health * tuning.lha_probe_timeout)
    if tuning.buddy and state_of(pool, member, target) == SUSPECT:
        arrival = ping_suspect(pool, member, target)
    else:
        arrival = send_piggybacked(pool, now, member, target, pool.settings.ping_bytes)
    round_, limit = its.round, min(timeout, deadline)
    ack = answer_ping(pool, arrival, member, target, limit, round_.sequence + 1)
    is_in_time = ack < limit and member != pool.state.worker  # A starved member reads it later.
    if is_in_time and its.health == 0:
        return
    round_.sequence += 1
    round_.target, round_.rank, round_.deadline = target, rank_of(pool, member, target), deadline
    its.is_probing, round_.has_contact, round_.helpers, round_.nacks = True, False, 0, 0
    round_.is_cut = is_cut(pool, member, target)
    if ack < NEVER:
        schedule_input(pool, ack, ACK, target, member).value = round_.sequence
    if is_in_time:
        return
    if timeout < deadline:
        schedule_timer(pool, timeout, PROBE_TIMEOUT, member, round_.sequence)
    schedule_timer(pool, deadline, PROBE_DEADLINE, member, round_.sequence)


@loop
def ping_suspect(pool: Pool, member: int, target: int) -> float:
    """Send a suspect a ping with the suspicion instead of broadcasts; return its arrival time."""
    settings, slot = pool.settings, pool.peers[target].slot
    count_packet(pool, member, target, settings.ping_bytes + settings.message_bytes[ACCUSATION])
    arrival = packet_arrival(pool, pool.state.now, member, target)
    if arrival < NEVER:
        deliver(pool, arrival, member, target, ACCUSATION, slot, view_of(pool, member, slot).rank)
    return arrival


@loop
def answer_ping(
    pool: Pool, arrival: float, sender: int, target: int, limit: float, sequence: int
) -> float:
    """Return the arrival time of the ack for a ping that reaches a running target before `limit`.

    Any other ping that arrives becomes an event, and this returns `NEVER`.
    """
    life = pool.peers[target].life
    if arrival < limit and life == RUNNING:
        return send_ack(pool, arrival, target, sender)
    if arrival < NEVER and life != STOPPED:
        schedule_input(pool, arrival, PING, sender, target).value = sequence
    return NEVER


@loop
def send_ack(pool: Pool, sent: float, member: int, receiver: int) -> float:
    """Answer a ping, and return the arrival time of the ack."""
    count_bytes(pool, member, receiver, pool.settings.ack_payload)
    return send_piggybacked(pool, sent, member, receiver, pool.settings.ack_bytes)


@loop
def on_ping(pool: Pool, event: Event) -> None:
    """Answer a ping that was late, or that has waited for its target to resume."""
    count_bytes(pool, event.member, event.sender, pool.settings.ack_payload)
    reply(pool, event, ACK)


@loop
def reply(pool: Pool, event: Event, kind: int) -> None:
    """Send an ack or a nack to the sender of a ping."""
    size = pool.settings.ack_bytes
    arrival = send_piggybacked(pool, pool.state.now, event.member, event.sender, size)
    if arrival < NEVER and event.value != NO_ROUND:
        schedule_input(pool, arrival, kind, event.member, event.sender).value = event.value


@loop
def ask_helpers(pool: Pool, member: int) -> None:
    """Fall back to indirect pings and a TCP ping, after the direct ping has timed out."""
    round_, settings, now = pool.members[member].round, pool.settings, pool.state.now
    tuning = tuning_of(pool, member)
    round_.helpers = select_random(pool, member, tuning.indirect_checks, round_.target, False)
    for turn in range(round_.helpers):
        helper = pool.state.picked[turn]
        arrival = send_piggybacked(pool, now, member, helper, settings.indirect_ping_bytes)
        if arrival < NEVER:
            event = schedule_input(pool, arrival, INDIRECT_PING, member, helper)
            event.target, event.value = round_.target, round_.sequence
    if tuning.stream_pings:
        count_stream(pool, member)
        ping_over_tcp(pool, member, 0)


@loop
def ping_over_tcp(pool: Pool, member: int, attempt: int) -> None:
    """Try to connect to the target of a member's open round, and to ping it."""
    round_ = pool.members[member].round
    if not send_syn(pool, member, round_.target, PINGS, attempt, round_.deadline):
        return
    connected = connect(pool, pool.state.now, member, round_.target)
    request = request_arrival(pool, connected, member, round_.target)
    life = pool.peers[round_.target].life
    if request < round_.deadline and life != STOPPED:
        count_bytes(pool, member, round_.target, pool.settings.ping_bytes)
    if request < round_.deadline and (life == STARVED or member == pool.state.worker):
        schedule_input(pool, request, STREAM_PING, member, round_.target).value = round_.sequence
        return
    is_in_time = response_arrival(pool, request, round_.target, member) < round_.deadline
    round_.has_contact = is_in_time and life == RUNNING
    count_bytes(pool, round_.target, member, pool.settings.ack_bytes * round_.has_contact)


@loop
def on_stream_ping(pool: Pool, ping: Event) -> None:
    """Answer a TCP ping to or from a starved member."""
    count_bytes(pool, ping.member, ping.sender, pool.settings.ack_bytes)
    arrival = response_arrival(pool, pool.state.now, ping.member, ping.sender)
    schedule_input(pool, arrival, STREAM_ACK, ping.member, ping.sender).value = ping.value


@loop
def relay(pool: Pool, request: Event) -> None:
    """Ping a target for another member.

    After a stall, many such pings spread the news within milliseconds. So that the ack carries what
    the target has learned by then, the ping is an event, unless it is too late to prevent a nack.
    """
    helper, target, now = request.member, request.target, pool.state.now
    arrival = send_piggybacked(pool, now, helper, target, pool.settings.ping_bytes)
    limit, life = now + tuning_of(pool, helper).probe_timeout, pool.peers[target].life
    if arrival < nack_time(pool, helper, limit) and is_running(pool, target):
        ping = schedule_input(pool, arrival, RELAYED_PING, helper, target)
        ping.target, ping.value, ping.deadline = request.sender, request.value, limit
        ping.has_nack = life == STARVED
        if life == STARVED:  # The nack cannot wait until the target has read the ping.
            end_relay(pool, helper, request.sender, request.value, NEVER, limit)
    else:
        ack = answer_ping(pool, arrival, helper, target, limit, NO_ROUND)
        end_relay(pool, helper, request.sender, request.value, ack, limit)


@loop
def on_relayed_ping(pool: Pool, ping: Event) -> None:
    """Answer the ping of a helper."""
    ack = send_ack(pool, pool.state.now, ping.member, ping.sender)
    if not ping.has_nack:
        end_relay(pool, ping.sender, ping.target, ping.value, ack, ping.deadline)
    elif ack < ping.deadline:
        schedule_timer(pool, ack, RELAY_ACK, ping.sender, ping.value).sender = ping.target


@loop
def nack_time(pool: Pool, helper: int, limit: float) -> float:
    """Return when a helper that waits for an ack until `limit` sends its nack."""
    tuning = tuning_of(pool, helper)
    return limit - tuning.probe_timeout * (1 - tuning.nack_fraction)


@loop
def end_relay(
    pool: Pool, helper: int, prober: int, sequence: int, ack: float, limit: float
) -> None:
    """Schedule a helper's nack, its ack or both, given the arrival time of the target's ack."""
    nack = max(nack_time(pool, helper, limit), pool.state.now)
    if ack >= nack:
        schedule_timer(pool, nack, RELAY_NACK, helper, sequence).sender = prober
    if ack < limit:
        schedule_timer(pool, ack, RELAY_ACK, helper, sequence).sender = prober


@loop
def log_accusation(pool: Pool, member: int, slot: int, rank: int) -> None:
    """Log a failed probe.

    The caller traces all suspicions at one incarnation to the first accusation. If a partition has
    caused that one, it does not explain a suspicion that starts on the subject's own side, or after
    the partition has ended. Such a suspicion is therefore logged as `ACCUSED_AGAIN`.
    """
    its, subject, incarnation = pool.members[member], pool.subjects[slot], rank >> STATE_BITS
    state, tuning = pool.state, tuning_of(pool, member)
    log(pool, ACCUSED, member, subject.number, incarnation).detail = its.health
    since = state.now - (its.health + 1) * tuning.probe_interval - tuning.probe_timeout
    was_cut = its.round.is_cut or is_cut(pool, member, subject.number)
    if rank <= subject.accused:
        is_new_suspicion = view_of(pool, member, slot).rank == rank & ~STATE | ALIVE
        is_explained = was_cut and not subject.accused_since <= state.cut_ended < since
        is_traced_to_cut = rank == subject.accused and subject.has_only_cut_accusers
        if is_explained or not (is_new_suspicion and is_traced_to_cut):
            return
        log(pool, ACCUSED_AGAIN, member, subject.number, incarnation).detail = its.health
        state.must_return = True  # It applies only to the rows of later batches.
    subject.accused, subject.accused_since, subject.has_only_cut_accusers = rank, since, was_cut


@loop
def end_round(pool: Pool, member: int, has_succeeded: bool) -> None:
    """End a member's open round. If it has failed, the member suspects the target."""
    its = pool.members[member]
    round_ = its.round
    its.is_probing = False
    if has_succeeded:
        change_health(pool, member, -1)
    else:
        # If all nacks have arrived, the member's own network works.
        change_health(pool, member, round_.helpers - round_.nacks if round_.helpers else 1)
        slot, rank = track(pool, round_.target), round_.rank & ~STATE | SUSPECT
        log_accusation(pool, member, slot, rank)
        apply_claim(pool, member, slot, rank, accuser_number(pool, member, slot))
    if its.has_missed_tick:
        on_probe_tick(pool, member)
