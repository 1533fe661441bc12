"""A process limited to a fraction of one CPU, as with a Linux cgroup quota.

The kernel runs the process at full speed until it has used its quota, then throttles it until the
next period. Every action costs CPU time. Once demand exceeds the quota, work queues up and the
process falls further behind with each period.

Work waits in three queues that are served round-robin, like goroutines: due timers, streams and
the UDP socket. A process that is a minute behind on datagrams therefore still fires its timers on
time, and declares members dead whose acks it has not read yet.

Costs were measured on a Serf agent in a 100-node pool; see `docs/explanation/starved-members.md`.
"""

import random
from collections import deque

from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.sim.schedule import Schedule
from swimnomad.sim.starvation import Action
from swimnomad.sim.traffic import Traffic

WAKE = 0.00016
"""CPU seconds to wake up from idle."""
READ = 0.00004
"""CPU seconds to read a datagram or a chunk of a stream."""
SEND = 0.00016
"""CPU seconds to send a datagram or open a stream."""
FIRE = 0.00002
"""CPU seconds to fire a timer, excluding any sends."""
COLLECTION = 0.0007
"""Minimum CPU seconds for a garbage collection; the mean is twice this."""
COLLECTION_EVERY = 16
"""Mean datagrams per garbage collection; memberlist reads each into a new 64 KiB buffer."""
MESSAGE_BYTES_MAX = 1500
CONNECTIONS_MAX = 0.1
"""The mean size of a message, and the fraction of TCP connections, up to which these costs apply.
They are those of UDP packets, and omit the work of encoding and merging a large push/pull."""


def estimated_cpu(messages: float, swim: SwimConfig) -> float:
    """Return the cores used by a member that sends and receives this many messages per second."""
    ticks = sum(
        1 / interval for interval in (swim.gossip_interval, swim.probe_interval) if interval
    )
    per_message = SEND + WAKE + READ + 2 * COLLECTION / COLLECTION_EVERY
    return ticks * (WAKE + FIRE) + messages * per_message


def is_mostly_udp(messages: float, size: float, connections: float) -> bool:
    """Return whether `estimated_cpu` applies to messages with `size` bytes in total."""
    return size <= MESSAGE_BYTES_MAX * messages and connections <= CONNECTIONS_MAX * messages


class LimitedProcess:
    """The work queues of a CPU-limited process.

    Args:
        schedule: The simulation's schedule.
        rng: Random generator for the period's phase and for garbage collections.
        quota: CPU seconds available per period.
        period: Period length in seconds.
        traffic: The host's traffic counters.
    """

    def __init__(
        self,
        schedule: Schedule,
        rng: random.Random,
        quota: float,
        period: float,
        traffic: Traffic,
    ) -> None:
        self._schedule = schedule
        self._rng = rng
        self._quota = quota
        self._period = period
        self._traffic = traffic
        self._next_period = schedule.now + rng.random() * period
        self._left = quota
        self._timers: deque[Action] = deque()
        self._others: deque[Action] = deque()
        self._datagrams: deque[Action] = deque()
        self._turns = deque((self._timers, self._others, self._datagrams))
        self._is_awake = False
        self.is_held = False
        """Whether work is suspended because the process is paused."""

    def add(self, action: Action) -> None:
        """Queue work other than a datagram or a gossip timer."""
        self._others.append(action)
        self._wake()

    def add_datagram(self, read: Action) -> None:
        """Queue a datagram read."""
        self._datagrams.append(read)
        self._wake()

    def add_timer(self, fire: Action) -> None:
        """Queue a timer that is due."""
        self._timers.append(fire)
        self._wake()

    def resume(self) -> None:
        """Resume processing after a pause."""
        self.is_held = False
        self._wake()

    def take_all(self) -> list[Action]:
        """Remove and return all queued work."""
        left = [*self._timers, *self._others, *self._datagrams]
        for queue in self._turns:
            queue.clear()
        return left

    def _wake(self) -> None:
        if not self._is_awake and not self.is_held and any(self._turns):
            self._is_awake = True
            self._run(WAKE)

    def _run(self, cost: float) -> None:
        """Spend `cost` CPU seconds, waiting for quota if necessary, then run the next item."""
        begin = self._schedule.now
        while self._next_period <= begin or self._left <= 0:
            begin = max(begin, self._next_period)
            self._next_period += self._period
            # Work is never interrupted; an overrun is deducted from the next quota.
            self._left = min(self._left, 0.0) + self._quota
        self._left -= cost
        self._schedule.at(begin + cost, self._do_next)

    def _do_next(self) -> None:
        if self.is_held or not any(self._turns):
            self._is_awake = False
            return
        self._turns.rotate(-1)
        while not (queue := self._turns[0]):
            self._turns.rotate(-1)
        cost = FIRE if queue is self._timers else READ
        if queue is self._datagrams and self._rng.random() * COLLECTION_EVERY < 1:
            cost += COLLECTION + self._rng.expovariate(1 / COLLECTION)
        sent = self._traffic.sendings
        queue.popleft()()
        self._run(cost + SEND * (self._traffic.sendings - sent))
