"""When gossip is at rest. The simulator answers these questions, and so does the model.

In a pool at rest, every probe succeeds, no push/pull merges anything new, and no reconnect attempt
reaches a running node.
"""

import math
from abc import ABC, abstractmethod
from collections.abc import Collection, Iterator
from dataclasses import dataclass

from swimnomad.protocol.serf.bounds import (
    MEAN_WAITS,
    ConvergenceBound,
    bound_of,
    policy_disturbance,
)
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.sim.rest import LONG_WAIT, Calm, Part, Sign, Unrest

SLOW_LINKS = "links that can delay a probe past its timeout"


@dataclass
class Activity:
    """What the running nodes are doing.

    Attributes:
        queued: The messages in the queues of the nodes that have a peer to send them to.
        suspicions: The suspicions of peers that are running and reachable.
        health: The sum of the local health scores that a probe can lower.
        joining: The nodes that are trying to join, and can succeed.
        next_timer: When the next timer expires or delayed packet arrives that is not routine.
    """

    queued: int = 0
    suspicions: int = 0
    health: int = 0
    joining: int = 0
    next_timer: float = math.inf


@dataclass
class Differences:
    """The numbers of entries that a probe or a push/pull would change.

    Attributes:
        paused: Those that list a paused member as live.
        unreachable: Those that list a member as live which has stopped, or is across a partition.
        misjudged: Those that do not list a reachable member as alive, although a peer does.
        departures: Those that list a member as failed, although a peer lists it as left.
        news: Those with outdated tags or keys, and the user events that a node has missed.
        versions: Those that differ only in an incarnation or a Lamport time.
        next_push_pull: The time before which no push/pull starts, if that is known.
    """

    paused: int = 0
    unreachable: int = 0
    misjudged: int = 0
    departures: int = 0
    news: int = 0
    versions: int = 0
    next_push_pull: float = -math.inf


class GossipPart(Part, ABC):
    """The gossip of all nodes of a simulated cluster."""

    @property
    @abstractmethod
    def now(self) -> float:
        """The simulated time."""

    @property
    @abstractmethod
    def round_trip(self) -> float:
        """The longest time from a ping to its ack while there is no fault, in seconds."""

    @abstractmethod
    def table_size(self) -> int:
        """Return the most members that a running node lists."""

    @abstractmethod
    def configs(self) -> Collection[SerfConfig]:
        """Return the settings that the running nodes have, each once."""

    @abstractmethod
    def is_starved(self) -> bool:
        """Return whether a running node is short of CPU time."""

    @abstractmethod
    def activity(self, calm: Calm) -> Activity:
        """Return what the nodes are doing. This takes linear time."""

    @abstractmethod
    def differences(self, calm: Calm) -> Differences:
        """Compare the member lists with each other, and with the nodes that are reachable."""

    @abstractmethod
    def reconnects(self, calm: Calm) -> tuple[float, float]:
        """Return the reconnects per second that can succeed, and the earliest time of the next."""

    @abstractmethod
    def removals(self) -> Iterator[Unrest]:
        """Yield the `removal` of the members that are listed as failed, and of those that left."""

    def _bounds(self, *, is_alone: bool = False) -> list[ConvergenceBound]:
        size = self.table_size()
        return [bound_of(config, size, size - 1 if is_alone else 1) for config in self.configs()]

    @property
    def period(self) -> float:
        return max((bound.push_pull for bound in self._bounds()), default=0.0)

    @property
    def reaction_time(self) -> float:
        return max((bound.detection + bound.reconnect for bound in self._bounds()), default=0.0)

    def disturbance(self) -> str:
        if self.is_starved():
            return "a CPU limit"
        if noun := policy_disturbance(config.swim.policy for config in self.configs()):
            return noun
        probing = (config.swim for config in self.configs() if config.swim.probe_interval)
        timeouts = (min(swim.probe_timeout, swim.probe_interval) for swim in probing)
        return SLOW_LINKS if self.round_trip >= min(timeouts, default=math.inf) else ""

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        yield from self.busy(calm)
        yield from self.unsettled(calm)

    def busy(self, calm: Calm) -> Iterator[Unrest]:
        """Yield the unrest that each node shows by itself."""
        activity = self.activity(calm)
        if self.now <= (arrival := calm.since + self.round_trip):
            activity.next_timer = min(activity.next_timer, arrival)
        if activity == Activity() or not (bounds := self._bounds()):
            return
        patience = max(2 * bound.detection + bound.margin for bound in bounds)
        due = activity.next_timer
        if activity.suspicions:
            yield Unrest("suspicions to end", patience, activity.suspicions, Sign.MISJUDGED)
        if activity.queued:
            yield Unrest("the queued messages to be sent", patience, activity.queued)
        if activity.health:
            yield Unrest("local health scores to recover", patience, activity.health)
        if activity.joining:
            yield Unrest("nodes to join", LONG_WAIT, activity.joining, Sign.MISJUDGED)
        if due < math.inf:
            yield Unrest("packets and timers in progress", math.inf, due=due)

    def unsettled(self, calm: Calm) -> Iterator[Unrest]:
        """Yield the unrest that a comparison of the nodes shows."""
        found = self.differences(calm)
        if found != Differences():
            yield from self._repairs(found)
        rate, due = self.reconnects(calm)
        if rate:
            text = "a reconnect to a failed member"
            yield Unrest(text, MEAN_WAITS / rate, 1, Sign.MISJUDGED, due)
        yield from self.removals()

    def _repairs(self, found: Differences) -> Iterator[Unrest]:
        # In the worst case, a single node must find each silent member by its own probes.
        probing = max(bound.detection + bound.margin for bound in self._bounds(is_alone=True))
        repair = MEAN_WAITS * self.period + max(one.policy + one.margin for one in self._bounds())
        for count, text, sign in (
            (found.paused, "paused members to be marked failed", Sign.MISJUDGED),
            (found.unreachable, "unreachable members to be marked failed", Sign.STATUS),
        ):
            if count:
                yield Unrest(text, probing, count, sign, can_recur=False)
        for count, text, sign in (
            (found.misjudged, "the member lists to settle", Sign.MISJUDGED),
            (found.departures, "leaves to reach all peers", Sign.STATUS),
            (found.news, "tags, keys and user events to spread", Sign.HIDDEN),
            (found.versions, "incarnations to spread", Sign.HARMLESS),
        ):
            if count:
                yield Unrest(text, repair, count, sign, found.next_push_pull)


def removal(
    status: str, config: SerfConfig, count: int, due: float = -math.inf
) -> Iterator[Unrest]:
    """Yield the unrest of `count` entries that are `failed` or `left`, if they will be reaped."""
    timeout = config.reconnect_timeout if status == "failed" else config.tombstone_timeout
    if count and config.reap_interval:
        sign = Sign.STATUS if max(timeout, config.reap_interval) <= LONG_WAIT else Sign.REMOVAL
        patience = timeout + 2 * config.reap_interval
        yield Unrest(f"{status} members to be reaped", patience, count, sign, due, can_recur=False)
