"""Push/pull, following `protocol/swim/pushpull.py`, and Serf's reconnects to failed members.

Only views of subjects can differ, so only those are exchanged, although the bytes of the whole
table are counted. Reconnecting is a Serf feature, but without it the two sides of a long partition
would never merge.
"""

from __future__ import annotations

from functools import cached_property

from swimnomad.protocol.swim.pushpull import push_pull_interval
from swimnomad.sim.model.arrays import Ints, Times, select, where
from swimnomad.sim.model.claims import Claims
from swimnomad.sim.model.members import Population
from swimnomad.sim.model.tickers import Tickers
from swimnomad.sim.model.views import ACCUSER_BITS, DEAD, FORGOTTEN, STATE, SUSPECT, Views


class PushPulls:
    """The push/pull exchanges of all members; `reconnect_interval=0` disables reconnects."""

    def __init__(
        self, members: Population, views: Views, claims: Claims, reconnect_interval: float
    ) -> None:
        self._members = members
        self._views = views
        self._claims = claims
        interval = push_pull_interval(members.config.push_pull_interval, members.count)
        self._tickers = Tickers(members.count, interval, members.rng)
        self._reconnect_interval = reconnect_interval

    @cached_property
    def _reconnects(self) -> Tickers:
        """The reconnect timers, which cost nothing until a member is declared dead."""
        return Tickers(self._members.count, self._reconnect_interval, self._members.rng)

    def tick(self, start: float, end: float) -> None:
        """Run the exchanges and reconnects due before `end`."""
        self._call(*self._tickers.due(start, end, self._members.is_running))
        if self._reconnect_interval and self._views.first_death < end:
            self._reconnect(*self._reconnects.due(start, end, self._members.is_running))

    def resume(self, resumed: Ints, now: float) -> None:
        """Run one missed exchange and one missed reconnect for each resumed member."""
        self._call(*self._tickers.catch_up(resumed, now))
        self._reconnect(*self._reconnects.catch_up(resumed, now))

    def _call(self, callers: Ints, times: Times) -> None:
        if len(callers):
            peers = self._views.draw_alive(callers, 1)[:, 0]
            self._exchange(*select(peers >= 0, times, callers, peers))

    def _reconnect(self, due: Ints, times: Times) -> None:
        """Have each member contact a failed one with probability failed / alive, as Serf does."""
        if not len(due):
            return
        members, views, rows = self._members, self._views, self._views.rows
        is_dead = views.rank[views.cells(rows[:, None], due)] & STATE >= DEAD
        failed = is_dead.sum(0)
        if len(trying := where(members.rng.random(len(due)) * (members.count - failed) < failed)):
            lots = is_dead[:, trying] * members.rng.random((len(rows), len(trying)))
            self._exchange(times[trying], due[trying], views.subject_of[rows[lots.argmax(0)]])

    def _exchange(self, times: Times, callers: Ints, peers: Ints) -> None:
        members = self._members
        requests, answers = members.network.exchanges(times, callers, peers)
        deadlines = times + members.config.tcp_timeout
        is_answered = members.is_running[peers] & (answers < deadlines)
        members.streams += len(callers)
        states = len(callers) + int(is_answered.sum())
        members.bytes += states * members.count * members.sizes.record
        self._push(*select(requests < deadlines, requests, callers, peers))
        self._push(*select(is_answered, answers, peers, callers))

    def _push(self, arrival: Times, senders: Ints, receivers: Ints) -> None:
        views, rows = self._views, self._views.rows
        ranks = views.rank[views.cells(rows[:, None], senders)]
        differs = ranks != views.rank[views.cells(rows[:, None], receivers)]
        which, places = (differs & (ranks != FORGOTTEN)).nonzero()
        ranks = ranks[which, places]
        # Treat a remote death as a suspicion, so that the member has a chance to refute it.
        ranks[ranks & STATE == DEAD] += SUSPECT - DEAD
        subjects = views.subject_of[rows[which]]
        self._claims.send(arrival[places], receivers[places], subjects, ranks << ACCUSER_BITS)
