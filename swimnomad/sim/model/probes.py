"""The probe rounds of all members, following `probe.py` and `relays.py` in `protocol/swim`.

A round is processed in up to three stages. At its start, the ping and ack are sampled, which
completes nearly all rounds. For the rest, the indirect probes and the TCP ping are sampled at the
timeout, and the outcome is decided at the first ack or the deadline. Each stage uses the faults
that are active at that time.
"""

from __future__ import annotations

import numpy as np

from swimnomad.sim.model.arrays import BATCH, EventQueue, Ints, Mask, Times, select, where
from swimnomad.sim.model.claims import Claims
from swimnomad.sim.model.gossip import Dissemination
from swimnomad.sim.model.members import Population
from swimnomad.sim.model.probe_order import ProbeOrder
from swimnomad.sim.model.tickers import Tickers
from swimnomad.sim.model.views import ACCUSER_BITS, ALIVE, DEAD, SUSPECT, Views

_ROUND = np.dtype(
    [
        ("prober", np.intp),
        ("target", np.intp),
        ("rank", np.int32),  # the prober's view of the target at the start of the round
        ("timeout", np.float64),  # infinity once the indirect probes are sent
        ("deadline", np.float64),
        ("ack", np.float64),
        ("has_contact", np.bool_),  # whether the TCP ping is answered in time
        ("penalty", np.int32),  # what a failure adds to the health score
    ]
)


class Probes:
    """Starts probe rounds and decides their outcomes."""

    def __init__(
        self, members: Population, views: Views, claims: Claims, gossip: Dissemination
    ) -> None:
        self._members = members
        self._views = views
        self._claims = claims
        self._gossip = gossip
        self._order = ProbeOrder(members, views, claims)
        self._tickers = Tickers(members.count, members.config.probe_interval, members.rng)
        self._is_free: Mask = np.ones(members.count, np.bool_)
        """Whether each member has no probe round in progress."""
        self._open = np.zeros(0, _ROUND)
        """Rounds that did not get a direct ack in time."""
        self._unread = EventQueue()
        """Pings queued in the socket buffers of paused members."""
        self._carries_news = False
        """Whether this tick's datagrams may carry broadcasts. This includes the ping after a failed
        round, which is the first hop of the suspicion."""

    def is_calm(self, until: float) -> bool:
        """Return whether the broadcast queues are guaranteed to stay empty until `until`."""
        if self._gossip.has_news or self._claims.next_timeout <= until:
            return False
        is_running = self._members.is_running[self._open["prober"]]
        return not (self._open["deadline"][is_running] <= until).any()

    def tick(self, start: float, end: float) -> None:
        """Process the rounds due before `end`; those overdue after a pause run at `start`."""
        self._carries_news = not self.is_calm(end)
        due, times = self._tickers.due(start, end, self._members.is_running & self._is_free)
        for first in range(0, len(due), BATCH):
            self._begin(due[first : first + BATCH], times[first : first + BATCH])
        self._advance(start, end)

    def resume(self, resumed: Ints, now: float) -> None:
        """Make resumed members probe again and answer their queued pings."""
        members = self._members
        self._carries_news = True
        self._begin(*self._tickers.catch_up(resumed[self._is_free[resumed]], now))
        if not (pings := self._unread.take()):
            return
        self._unread.add(*select(members.is_paused[pings[2]], *pings))
        times, senders, targets = select(members.is_running[pings[2]], *pings)
        acks = self._send(np.maximum(times, now), targets, senders, members.sizes.direct_ack)
        rounds = self._open
        # Only a prober's latest ping belongs to its open round.
        latest = dict(zip(zip(senders.tolist(), targets.tolist(), strict=True), acks, strict=True))
        pairs = zip(rounds["prober"].tolist(), rounds["target"].tolist(), strict=True)
        rounds["ack"] = np.minimum(rounds["ack"], [latest.get(pair, np.inf) for pair in pairs])

    def _begin(self, probers: Ints, times: Times) -> None:
        if not len(probers):
            return
        members, config = self._members, self._members.config
        interval = config.probe_interval
        patience = min(config.probe_timeout, interval)
        targets, states = self._order.next_targets(probers, float(times[0]))
        matters = states < DEAD
        if members.network.is_reliable(patience) and not self._carries_news:
            # A round that cannot fail and changes nothing is only counted.
            is_idle = members.is_running.take(targets) & (states == ALIVE)
            is_idle &= members.health.take(probers) == 0
            matters &= ~is_idle
            idle = int(np.count_nonzero(is_idle))
            members.datagrams += 2 * idle
            members.bytes += (members.sizes.ping + members.sizes.direct_ack) * idle
        if not matters.any():
            return
        probers, times, targets, states = select(matters, probers, times, targets, states)
        acks = self._ping(times, probers, targets, (states == SUSPECT) & config.buddy)
        health = members.health[probers]
        is_quick = acks - times < patience
        if health.any():
            members.change_health(probers[is_quick & (health > 0)], -1)
        if is_quick.all():
            return
        probers, times, targets, acks, health = select(
            ~is_quick, probers, times, targets, acks, health
        )
        rounds = np.zeros(len(probers), _ROUND)
        rounds["prober"], rounds["target"], rounds["ack"] = probers, targets, acks
        rounds["rank"], rounds["penalty"] = self._views.ranks(probers, targets), 1
        rounds["deadline"] = times + interval * (1 + health * config.lha_probe)
        rounds["timeout"] = times + config.probe_timeout * (1 + health * config.lha_probe_timeout)
        self._is_free[probers] = False
        self._open = np.concatenate((self._open, rounds))

    def _advance(self, start: float, end: float) -> None:
        rounds = self._open
        if not len(rounds):
            return
        is_running = self._members.is_running[rounds["prober"]]
        over = np.minimum(rounds["ack"], rounds["deadline"])
        if len(late := where(is_running & (rounds["timeout"] < np.minimum(over, end)))):
            self._ask_others(late, np.maximum(rounds["timeout"][late], start))
            over = np.minimum(rounds["ack"], rounds["deadline"])
        is_over = is_running & (over < end)
        if is_over.any():
            self._judge(is_over, np.maximum(over[is_over], start))

    def _ask_others(self, late: Ints, times: Times) -> None:
        """Sample the indirect probes and TCP pings of the given pending rounds."""
        members, rounds = self._members, self._open
        config, sizes = members.config, members.sizes
        probers, targets = rounds["prober"][late], rounds["target"][late]
        rounds["timeout"][late] = np.inf
        if config.stream_pings:
            _, answers = members.network.exchanges(times, probers, targets)
            has_contact = members.is_running[targets] & (answers < rounds["deadline"][late])
            rounds["has_contact"][late] = has_contact
            members.streams += len(late)
            members.bytes += len(late) * sizes.ping + int(has_contact.sum()) * sizes.ack
        drawn = self._views.draw_alive(probers, config.indirect_checks, targets)
        places, helpers = (drawn >= 0).nonzero()[0], drawn[drawn >= 0]
        late, probers, targets = late[places], probers[places], targets[places]
        asked = self._send(times[places], probers, helpers, sizes.indirect_ping)
        asked = np.where(members.is_running[helpers], asked, np.inf)
        acks = self._ping(asked, helpers, targets)
        acks = np.where(acks < asked + config.probe_timeout, acks, np.inf)
        np.minimum.at(rounds["ack"], late, self._send(acks, helpers, probers, sizes.ack))
        nacks = asked + config.probe_timeout * config.nack_fraction
        nacks = self._send(np.where(acks < nacks, np.inf, nacks), helpers, probers, sizes.ack)
        # With indirect probes, only missing nacks count against the prober's health.
        rounds["penalty"][late] = 0
        np.add.at(rounds["penalty"], late, nacks >= rounds["deadline"][late])

    def _judge(self, is_over: Mask, times: Times) -> None:
        rounds, self._open = self._open[is_over], self._open[~is_over]
        probers = rounds["prober"]
        has_failed = (rounds["ack"] >= rounds["deadline"]) & ~rounds["has_contact"]
        self._members.change_health(probers, np.where(has_failed, rounds["penalty"], -1))
        if len(failed := rounds[has_failed]):
            pairs = failed["prober"], failed["target"]
            accusations = self._claims.accusations(*pairs, failed["rank"])
            self._claims.send(times[has_failed], *pairs, accusations)
        self._is_free[probers] = True
        self._begin(*self._tickers.catch_up(probers, times))

    def _ping(
        self, sent: Times, senders: Ints, targets: Ints, is_buddy: Mask | None = None
    ) -> Times:
        """Send pings and their acks, and return the arrival times of the acks."""
        members = self._members
        arrival = self._send(sent, senders, targets, members.sizes.ping, is_buddy)
        if len(silent := where(~members.is_running.take(targets))):
            unread = silent[members.is_paused[targets[silent]]]
            self._unread.add(arrival[unread], senders[unread], targets[unread])
            arrival = arrival.copy()
            arrival[silent] = np.inf
        return self._send(arrival, targets, senders, members.sizes.direct_ack)

    def _send(
        self, sent: Times, senders: Ints, receivers: Ints, size: int, is_buddy: Mask | None = None
    ) -> Times:
        """Send the datagrams whose send time is finite and return their arrival times."""
        members = self._members
        count = int(np.count_nonzero(sent < np.inf))
        members.datagrams += count
        members.bytes += count * size
        arrival = members.network.datagrams(sent, senders, receivers)
        if is_buddy is not None and is_buddy.any():
            # A ping to a suspect carries the suspicion in place of broadcasts.
            times, accusers, suspects = select(is_buddy, arrival, senders, receivers)
            ranks = self._views.ranks(accusers, suspects)
            self._claims.send(times, suspects, suspects, ranks << ACCUSER_BITS)
            members.bytes += len(times) * members.sizes.accusation
            sent = np.where(is_buddy, np.inf, sent)
        if self._carries_news:
            self._gossip.piggyback(sent, senders, receivers, arrival)
        return arrival
