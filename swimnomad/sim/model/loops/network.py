"""Samples the delay and the loss of packets, whether or not the receiver is running.

Each packet is lost or delayed independently. TCP turns loss into delay with Linux's timeouts, as in
`sim/network.py` and `sim/streams.py`.
"""

import math

from swimnomad.base.fault_table import LOSSES_IN_A_ROW_MAX, RETRANSMISSION_TIMEOUT
from swimnomad.base.latency import DELAY_MAX
from swimnomad.sim.model.loops.kinds import SYN_AGAIN
from swimnomad.sim.model.loops.layout import (
    CONSTANT,
    HELD,
    LOGNORMAL,
    NEVER,
    NORMAL,
    PARETO,
    RECEIVES,
    SENDS,
    TCP,
    TRACE,
    UDP,
    UNIFORM,
    Delay,
    Link,
    Pool,
)
from swimnomad.sim.model.loops.schedule import random_below, random_fraction, schedule_timer
from swimnomad.sim.model.loops.structs import loop
from swimnomad.sim.streams import SYN_TIMEOUT

SYN_RETRIES = 6
"""The number of times that Linux repeats a SYN."""
EXPONENT_MAX = 100.0
"""An exponent that gives more than any delay, and that does not overflow."""


@loop
def sample_delay(pool: Pool, delay: Delay) -> float:
    """Return a random delay, like `Latency.sample`. A trace is sampled in random order."""
    if delay.kind == CONSTANT:
        return delay.a
    if delay.kind == UNIFORM:
        return delay.a + (delay.b - delay.a) * random_fraction(pool)
    return min(max(sample_tailed_delay(pool, delay), 0.0), DELAY_MAX)


@loop
def sample_tailed_delay(pool: Pool, delay: Delay) -> float:
    """Return a sample of a distribution that is neither constant nor uniform."""
    if delay.kind == TRACE:
        return pool.numbers[delay.first + random_below(pool, delay.count)]
    share = random_fraction(pool)
    if delay.kind == PARETO:
        return delay.a * math.exp(min(-math.log(share) / delay.b, EXPONENT_MAX))
    if delay.kind != NORMAL and delay.kind != LOGNORMAL:
        return quantile(pool, delay, share)
    # The Box-Muller transform.
    normal = math.sqrt(-2 * math.log(share)) * math.cos(2 * math.pi * random_fraction(pool))
    if delay.kind == NORMAL:
        return delay.a + delay.b * normal
    return delay.a * math.exp(min(delay.b * normal, EXPONENT_MAX))


@loop
def quantile(pool: Pool, delay: Delay, share: float) -> float:
    """Return the delay at a quantile of a measured distribution, like `Latency.quantile`."""
    numbers, place = pool.numbers, delay.first
    while place < delay.first + delay.count and numbers[place + delay.count] <= share:
        place += 1
    if place == delay.first or place == delay.first + delay.count:
        return numbers[max(place - 1, delay.first)]
    low, high = numbers[place + delay.count - 1], numbers[place + delay.count]
    return numbers[place - 1] + (share - low) / (high - low) * (numbers[place] - numbers[place - 1])


@loop
def link_between(pool: Pool, transport: int, sender: int, receiver: int) -> Link:
    """Return the link that a packet takes."""
    regions = pool.settings.regions
    if regions == 0:
        return pool.links[0]
    route = (transport * regions + pool.regions[sender]) * regions + pool.regions[receiver]
    return pool.links[pool.routes[route]]


@loop
def is_hit(
    pool: Pool, number: int, transport: int, sent: float, sender: int, receiver: int
) -> bool:
    """Return whether a fault applies to a packet."""
    fault, first = pool.faults[number], number * pool.settings.capacity
    if sent >= fault.until or not fault.applies_to[transport]:
        return False
    source, target = pool.sides[first + sender], pool.sides[first + receiver]
    if source & SENDS and target & RECEIVES:
        return True
    return fault.is_mutual and source & RECEIVES != 0 and target & SENDS != 0


@loop
def is_hit_either_way(
    pool: Pool, number: int, transport: int, time: float, one: int, other: int
) -> bool:
    """Return whether a fault applies to the packets between two members, in either direction."""
    is_hit_forwards = is_hit(pool, number, transport, time, one, other)
    return is_hit_forwards or is_hit(pool, number, transport, time, other, one)


@loop
def is_cut(pool: Pool, one: int, other: int) -> bool:
    """Return whether a partition or a block applies to any traffic between two members."""
    for number in range(pool.state.fault_count):
        fault = pool.faults[number]
        transport = UDP if fault.applies_to[UDP] else TCP
        if fault.is_cut and is_hit_either_way(pool, number, transport, pool.state.now, one, other):
            return True
    return False


@loop
def packet_arrival(pool: Pool, sent: float, sender: int, receiver: int) -> float:
    """Return the arrival time of a packet, which is `HELD` in a stall, or `NEVER` if it is lost."""
    if pool.settings.dial_timeout > 0:
        return tcp_packet_arrival(pool, sent, sender, receiver)
    has_faults = sent < pool.state.faults_until
    if has_faults and is_held(pool, sent, sender, receiver):
        return HELD
    link = link_between(pool, UDP, sender, receiver)
    if link.loss > 0 and random_fraction(pool) < link.loss:
        return NEVER
    arrival = sent + sample_delay(pool, link.delay)
    if has_faults:
        arrival += fault_delay(pool, sent, sender, receiver)
    return arrival


@loop
def is_held(pool: Pool, sent: float, sender: int, receiver: int) -> bool:
    """Return whether a stall holds a UDP packet. Any other fault applies once it is released."""
    for number in range(pool.state.fault_count):
        if pool.faults[number].is_held and is_hit(pool, number, UDP, sent, sender, receiver):
            return True
    return False


@loop
def fault_delay(pool: Pool, sent: float, sender: int, receiver: int) -> float:
    """Return the delay that the faults add to a UDP packet, or `NEVER` if they drop it."""
    delay = 0.0
    for number in range(pool.state.fault_count):
        if is_hit(pool, number, UDP, sent, sender, receiver):
            fault = pool.faults[number]
            if fault.is_blocked or (fault.loss > 0 and random_fraction(pool) < fault.loss):
                return NEVER
            delay += sample_delay(pool, fault.delay)
    return delay


@loop
def tcp_packet_arrival(pool: Pool, sent: float, sender: int, receiver: int) -> float:
    """Like `packet_arrival`, with a new connection for the packet, as in `sim/tcp_packets.py`."""
    connected = connect(pool, sent, sender, receiver)
    if connected >= sent + pool.settings.dial_timeout:
        return NEVER
    return segment_arrival(pool, connected, sender, receiver, RETRANSMISSION_TIMEOUT)


@loop
def request_arrival(pool: Pool, connected: float, caller: int, callee: int) -> float:
    """Return the arrival time of a request on a TCP connection that has just been established."""
    # The request follows the last ACK of the handshake, and repeats it if that is lost.
    ack = segment_arrival(pool, connected, caller, callee, 0.0)
    return max(ack, segment_arrival(pool, connected, caller, callee, RETRANSMISSION_TIMEOUT))


@loop
def response_arrival(pool: Pool, sent: float, callee: int, caller: int) -> float:
    """Return the arrival time of the response to a request."""
    return segment_arrival(pool, sent, callee, caller, RETRANSMISSION_TIMEOUT)


@loop
def connect(pool: Pool, dialled: float, caller: int, callee: int) -> float:
    """Return when a TCP connection is established, if the faults end as they are planned."""
    for attempt in range(SYN_RETRIES + 1):
        if not is_tcp_blocked(pool, dialled, caller, callee):
            syn = segment_arrival(pool, dialled, caller, callee, SYN_TIMEOUT)
            return segment_arrival(pool, syn, callee, caller, SYN_TIMEOUT)
        dialled += SYN_TIMEOUT * (1 << attempt)
    return NEVER


@loop
def send_syn(
    pool: Pool, caller: int, callee: int, purpose: int, attempt: int, deadline: float
) -> bool:
    """Return whether a SYN gets through now. If a fault blocks it, schedule the next attempt."""
    if not is_tcp_blocked(pool, pool.state.now, caller, callee):
        return True
    retry = pool.state.now + SYN_TIMEOUT * (1 << attempt)
    if attempt < SYN_RETRIES and retry < deadline:
        event = schedule_timer(pool, retry, SYN_AGAIN, caller, purpose)
        event.target, event.attempt, event.deadline = callee, attempt + 1, deadline
    return False


@loop
def is_tcp_blocked(pool: Pool, time: float, one: int, other: int) -> bool:
    """Return whether a fault stops TCP between two members, in either direction.

    For a time in the past, only the faults that are still active count.
    """
    for number in range(pool.state.fault_count):
        fault = pool.faults[number]
        stops_tcp = (fault.is_blocked or fault.is_held) and fault.since <= time
        if stops_tcp and is_hit_either_way(pool, number, TCP, time, one, other):
            return True
    return False


@loop
def segment_arrival(pool: Pool, sent: float, sender: int, receiver: int, timeout: float) -> float:
    """Return the arrival time of a TCP segment, which is retransmitted after `timeout` if lost."""
    link = link_between(pool, TCP, sender, receiver)
    arrival = sent + sample_delay(pool, link.delay) + retransmissions(pool, link.loss, timeout)
    for number in range(pool.state.fault_count):
        if is_hit(pool, number, TCP, sent, sender, receiver):
            fault = pool.faults[number]
            arrival += sample_delay(pool, fault.delay) + retransmissions(pool, fault.loss, timeout)
    return arrival


@loop
def retransmissions(pool: Pool, loss: float, timeout: float) -> float:
    """Return the time for which the losses of one segment delay it."""
    delay = 0.0
    for attempt in range(LOSSES_IN_A_ROW_MAX):
        if loss == 0 or random_fraction(pool) >= loss:
            break
        delay += timeout * (1 << attempt)
    return delay
