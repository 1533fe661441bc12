"""A process that gets a small share of one processor, as a control group of Linux gives it.

The kernel lets it run for a quota of each period and then stops it until the next one begins. As
long as the quota lasts, the process is as quick as ever. What it does costs processor time; once it
wants more than its share, work waits, and what it reads is older with every period.

What waits does so in three places, which get turns, as goroutines do: timers that are due, streams,
and the one socket for datagrams. So a process that is a minute behind with its datagrams still has
its timers in time: it declares members dead whose answers it has not read yet.

The costs are those of a real Serf agent among 100: see `docs/explanation/starved-members.md`.
"""

from __future__ import annotations

import random
from collections import deque

from swimnomad.sim.schedule import Schedule
from swimnomad.sim.starvation import Action
from swimnomad.sim.traffic import Traffic

WAKE = 0.00016
"""Seconds of processor time to wake up when something comes and nothing was left to do."""
READ = 0.00004
"""To read a datagram, or what a stream has brought."""
SEND = 0.00016
"""To send a datagram, or to open a stream."""
FIRE = 0.00002
"""For a timer, beside what it sends."""
COLLECTION = 0.0007
"""For a garbage collection at least; on average twice as much."""
COLLECTION_EVERY = 16
"""Datagrams from one collection to the next, on average: memberlist reads each into a new buffer of
64 KiB."""


class LimitedProcess:
    """The work of such a process, done as its share allows.

    Args:
        schedule: The world's time.
        rng: Source of the moment at which periods begin, and of garbage collections.
        quota: Seconds that it may run in each period.
        period: Seconds of a period.
        traffic: What its host sends.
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
        """Whether it does nothing, because the process is paused."""

    def add(self, action: Action) -> None:
        """Something came that is no datagram and no timer of the gossip core."""
        self._others.append(action)
        self._wake()

    def add_datagram(self, read: Action) -> None:
        """A datagram came."""
        self._datagrams.append(read)
        self._wake()

    def add_timer(self, fire: Action) -> None:
        """A timer is due."""
        self._timers.append(fire)
        self._wake()

    def go_on(self) -> None:
        """Hold no more."""
        self.is_held = False
        self._wake()

    def take_all(self) -> list[Action]:
        """All that is left, which is now the caller's to do."""
        left = [*self._timers, *self._others, *self._datagrams]
        for queue in self._turns:
            queue.clear()
        return left

    def _wake(self) -> None:
        if not self._is_awake and not self.is_held and any(self._turns):
            self._is_awake = True
            self._run(WAKE)

    def _run(self, cost: float) -> None:
        """Use so much processor time, if need be in a later period, then do the next thing."""
        begin = self._schedule.now
        while self._next_period <= begin or self._left <= 0:
            begin = max(begin, self._next_period)
            self._next_period += self._period
            # A thing once begun is finished; what it took beyond the quota is missing afterwards.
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
