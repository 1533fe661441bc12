"""Dissemination of broadcasts, in gossip datagrams and piggybacked on pings and acks.

Each member gossips at its own phase, so an update often travels several hops within one tick.
Deferring it to the next tick would add half a tick per hop, so a tick runs in passes. The first
pass sends what was queued at the start of the tick. Each later pass forwards what the previous one
delivered, if the receiver sends a datagram later in the same tick.

Most datagrams carry nothing new. They are counted, but their latency and loss are not sampled. Once
most members have an update, receivers are not sampled either: the number of claims that reach the
remaining members follows a binomial distribution.
"""

from __future__ import annotations

from functools import reduce

import numpy as np

from swimnomad.sim.model.arrays import (
    BATCH,
    Columns,
    EventQueue,
    Ints,
    Mask,
    Times,
    remainder,
    select,
    where,
)
from swimnomad.sim.model.broadcasts import Broadcasts, Transmissions
from swimnomad.sim.model.claims import Claims
from swimnomad.sim.model.members import Population
from swimnomad.sim.model.tickers import Tickers
from swimnomad.sim.model.views import SHUFFLED_MAX, Views

CHECKSUM_BYTES = 5
FEW = 0.5
"""Threshold fraction of stale members; below it, only datagrams sent to them are sampled."""


class Dissemination:
    """Moves claims from the queues of their senders to their receivers."""

    def __init__(
        self, members: Population, views: Views, broadcasts: Broadcasts, claims: Claims
    ) -> None:
        self._members = members
        self._views = views
        self._broadcasts = broadcasts
        self._claims = claims
        config = members.config
        interval = config.gossip_interval if config.gossip_nodes else 0.0
        self._tickers = Tickers(members.count, interval, members.rng)
        self._carriers = EventQueue()
        self._sent: Ints = np.zeros(members.count, np.int8)
        """Gossip datagrams sent by each member in this tick, shared by all passes."""

    @property
    def has_news(self) -> bool:
        """Whether any member has a broadcast queued."""
        return bool(self._broadcasts.is_active.any())

    def piggyback(self, sent: Times, senders: Ints, receivers: Ints, arrival: Times) -> None:
        """Register probe datagrams whose spare space can carry broadcasts."""
        self._carriers.add(sent, senders, receivers, arrival)

    def tick(self, start: float, end: float) -> None:
        """Send and deliver everything up to `end`."""
        members, broadcasts = self._members, self._broadcasts
        carriers = self._carriers.take(end)
        if carriers:
            carriers = select(members.is_running[carriers[1]], *carriers)
        if self.has_news:
            self._send_queued(carriers, start, end)
        self._claims.deliver(start, end)
        while new := broadcasts.take_new():
            self._pass_on(*new, carriers, start, end)
            self._claims.deliver(start, end)
        if self.has_news:
            sent = int(self._sent.sum(dtype=np.int32))
            members.datagrams += sent
            members.bytes += sent * CHECKSUM_BYTES
            self._sent[:] = 0
            broadcasts.update_active()

    def _send_queued(self, carriers: Columns, start: float, end: float) -> None:
        """Send the broadcasts that were queued at the start of the tick."""
        members, broadcasts = self._members, self._broadcasts
        rows = where(broadcasts.is_active).tolist()
        due, _ = self._tickers.due(start, end, members.is_running)
        may_learn = learners = None
        if members.count > SHUFFLED_MAX and self._views.all_get_gossip(start):
            may_learn = reduce(np.logical_or, map(self._claims.may_learn, rows))
            if np.count_nonzero(may_learn) < FEW * members.count:
                learners = where(may_learn)
        size = max(BATCH // len(rows), 1)
        for first in range(0, len(due), size):
            senders = due[first : first + size]
            self._gossip(senders, *broadcasts.queued(senders), start, learners)
        for first in range(0, len(carriers[0]) if carriers else 0, size):
            some = tuple(column[first : first + size] for column in carriers)
            self._carry(some, *broadcasts.queued(some[1]), may_learn)

    def _pass_on(
        self, cells: Ints, times: Times, carriers: Columns, start: float, end: float
    ) -> None:
        """Forward newly received claims in the datagrams sent during the rest of the tick."""
        holders = remainder(cells, self._members.count)
        sent = self._tickers.next_ticks(holders, start)
        if len(late := where((times <= sent) & (sent < end))):
            senders, places = np.unique(holders[late], return_inverse=True)
            self._gossip(senders, places, cells[late], start)
        if carriers:
            places, news = _equal_pairs(carriers[1], holders, self._members.count)
            self._carry(carriers, *select(times[news] <= carriers[0][places], places, cells[news]))

    def _gossip(
        self, senders: Ints, places: Ints, cells: Ints, start: float, learners: Ints | None = None
    ) -> None:
        """Send gossip; if `learners` is given, all other members are known to be up to date."""
        if not len(cells):
            return
        members, views = self._members, self._views
        fanout, sources = min(members.config.gossip_nodes, members.count - 1), senders[places]
        datagrams = np.full(len(places), fanout, np.int16)
        if learners is None:
            peers = views.draw_for_gossip(senders, fanout, start)
            if peers.min() < 0:
                peers = -np.sort(-peers)  # Move missing peers (-1) to the end.
                datagrams[:] = (peers >= 0).sum(1)[places]
            fetched = self._fetch(sources, places, cells, datagrams)
            peers = peers.T[: len(fetched.is_sent)].take(places, axis=1)
            is_repeated = self._claims.is_repeated(cells - sources + peers, fetched.claims)
            found = where((fetched.is_sent & ~is_repeated).ravel())
            receivers = peers.ravel()[found]
        else:
            fetched = self._fetch(sources, places, cells, datagrams)
            rng, total = members.rng, fetched.is_sent.size
            hits = rng.binomial(total, len(learners) / (members.count - 1))
            found = rng.choice(total, hits, replace=False, shuffle=False)
            found = found[fetched.is_sent.ravel()[found]]
            receivers = rng.choice(learners, len(found))
        which, *news = self._news(fetched, remainder(found, len(cells)), receivers)
        if len(which):
            sent = self._tickers.next_ticks(sources[which], start)
            self._claims.send(members.network.datagrams(sent, sources[which], news[0]), *news)

    def _fetch(self, sources: Ints, places: Ints, cells: Ints, datagrams: Ints) -> Transmissions:
        """Fill gossip datagrams, and count those that are not empty."""
        fetched = self._broadcasts.fetch(places, cells, datagrams, 0)
        turns = np.arange(1, len(fetched.is_sent) + 1, dtype=np.int8)[:, None]
        np.maximum.at(self._sent, sources, (fetched.is_sent * turns).max(0))
        return fetched

    def _carry(
        self, carriers: Columns, places: Ints, cells: Ints, may_learn: Mask | None = None
    ) -> None:
        if not len(cells):
            return
        receivers, arrival = carriers[2][places], carriers[3]
        once, taken = np.ones(len(cells), np.int16), self._members.sizes.ping
        fetched = self._broadcasts.fetch(places, cells, once, taken)
        (is_sent,) = fetched.is_sent
        found = where(is_sent if may_learn is None else is_sent & may_learn.take(receivers))
        which, *news = self._news(fetched, found, receivers[found])
        self._claims.send(arrival[places[which]], *news)

    def _news(self, fetched: Transmissions, which: Ints, receivers: Ints) -> Columns:
        """Return the index, receiver, subject and claim of each new claim among `which`."""
        rows, claims = fetched.cells[which] // self._members.count, fetched.claims[which]
        is_news = self._claims.is_news(self._views.cells(rows, receivers), claims)
        return select(is_news, which, receivers, self._views.subject_of[rows], claims)


def _equal_pairs(left: Ints, right: Ints, bound: int) -> tuple[Ints, Ints]:
    """Return all index pairs where two arrays have equal values; values must be below `bound`."""
    # Few values are in both, and only those are sorted.
    is_shared = np.zeros(bound, np.bool_)
    is_shared[right] = True
    lefts = where(is_shared[left])
    if not len(lefts):
        return lefts, lefts
    is_shared[:] = False
    is_shared[left[lefts]] = True
    rights = where(is_shared[right])
    rights = rights[right[rights].argsort(kind="stable")]
    first = right[rights].searchsorted(left[lefts])
    counts = right[rights].searchsorted(left[lefts], "right") - first
    offsets = (first - (counts.cumsum() - counts)).repeat(counts)
    return lefts.repeat(counts), rights[offsets + np.arange(len(offsets))]
