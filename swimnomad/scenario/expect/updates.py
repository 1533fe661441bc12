"""Checks of an application's gossip: the delivery of updates, backlogs, and the hash ring."""

import math
from collections.abc import Iterator, Mapping
from dataclasses import astuple
from typing import ClassVar, Literal, Self

from msgspec.structs import replace

from swimnomad.base.prose import listed, plural
from swimnomad.protocol.serf.bounds import ConvergenceBound
from swimnomad.scenario.facts.queues import LOAD_TIME_MIN, Backlog
from swimnomad.scenario.facts.ring import QuorumLoss, UnhealthyEpisode
from swimnomad.scenario.facts.updates import COUNT_INTERVAL, UpdateStream, count_of
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Share, Targets
from swimnomad.scenario.spec.units import show_fraction, show_seconds, show_short, write_share
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import Judgement, TargetNodes, named, some
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey
from swimnomad.scenario.steps.broadcast import Broadcasting
lazy from swimnomad.products.ring import Request


class DeliveredCheck(CheckKind, tag="delivered"):
    """The updates of `broadcast` steps reach this `fraction` of their peers (default: 100%).

    The fraction is of all deliveries together. `within` counts from the sending of each update.
    With `of`, only the updates of that step count. A peer that stops without an update counts only
    if it has already waited longer than `within`.
    """

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = Broadcasting
    NEEDS_TWO: ClassVar[bool] = True
    READS: ClassVar = ("updates",)
    SHORT: ClassVar[str] = "fraction"
    IS_FINAL: ClassVar[bool] = True
    fraction: Share = 1.0
    within: Duration | None = None

    def with_own_limit(self, seconds: float) -> Self:
        return replace(self, within=seconds)

    def problems_expected(
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        if expectation.always or expectation.at is not None:
            yield Problem(key, "is decided at the end; to limit each update's delay, use `within`")
        if self.within == 0:
            yield Problem(f"{key}.within", "must be greater than 0s")
        if not survey.updates:
            yield Problem(f"{key}.delivered", "needs a `broadcast` step")

    def expected(self) -> str:
        limit = "" if self.within is None else f" within {show_short(self.within)}"
        return f"updates reach {write_share(self.fraction)} of their peers{limit}"

    @property
    def _stream(self) -> UpdateStream:
        return self.scene.facts.updates.of_step(self.scene.place)

    @property
    def _deadline(self) -> float:
        return math.inf if self.within is None else self.within

    def _in_time(self, stream: UpdateStream) -> int:
        return stream.delivered_within(self._deadline)

    def _due(self, stream: UpdateStream) -> int:
        return stream.expected + stream.abandoned_after(self._deadline)

    def _may_still_pass(self, stream: UpdateStream) -> bool:
        """Return whether the updates that are on their way could make up for what is lacking."""
        if self._in_time(stream) + stream.missing < count_of(self.fraction, self._due(stream)):
            return False
        now, cluster, facts = self.scene.backend.now, self.scene.cluster, self.scene.facts
        if self.within is not None:
            return now < stream.last_sent + self.within
        return now < facts.updates.changed_at + cluster.bound(facts.nodes.count).total

    def judge(self) -> Judgement:
        stream = self._stream
        holds = self._in_time(stream) >= count_of(self.fraction, self._due(stream))
        is_open = not holds and self._may_still_pass(stream)
        return Judgement(holds, self._due(stream), is_unknown=is_open)

    def may_need_time(self) -> bool:
        return self.within is None

    def time_to_decide(self) -> float:
        return COUNT_INTERVAL if self.judge().is_unknown else 0.0

    def without_data(self) -> str:
        return "no update was sent to a peer"

    def measured(self) -> str:
        """Return the fraction that was delivered in time, and how long the required one took."""
        stream, wanted = self._stream, write_share(self.fraction)
        (delay,) = stream.times_to([self.fraction])
        updates = plural(stream.sent, "update")
        reached = show_fraction(self._in_time(stream) / self._due(stream))
        if (judgement := self.judge()).holds:
            limit = "" if self.within is None else f" (limit {show_short(self.within)})"
            return f"{updates} reached {wanted} of the peers in {show_seconds(delay or 0.0)}{limit}"
        text = f"{updates} reached {reached} of the peers"
        if self.within is not None:
            text += f" within {show_short(self.within)}"
        if judgement.is_unknown:
            return f"{text}, but some were still spreading; remove `duration`, or raise it"
        if overdue := stream.abandoned_after(self._deadline):
            return f"{text}; peers stopped with {plural(overdue, 'overdue update')}"
        if delay is not None:
            return f"{text}; {wanted} took {show_seconds(delay)}"
        return f"{text}; {stream.missing:,} of {stream.expected:,} deliveries were missing"


class StableQueuesCheck(CheckKind, tag="stable-queues"):
    """No gossip queue keeps growing for as long as its load lasts, or drops messages at its limit.

    The load is the updates, steps, starts and stops while a queue is never empty on all nodes. The
    queue keeps growing if each quarter of that time adds a tenth of its peak, which is 32 or more.
    The check is unknown if a queue rises like that to a peak of 8 or more, or for less than 10 s.
    """

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = Broadcasting
    READS: ClassVar = ("queues",)
    NEEDS_TRAFFIC: ClassVar[bool] = True

    EXPECTED: ClassVar[str] = "no queue keeps growing"

    def problems_expected(
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        if expectation.always or expectation.within is not None:
            yield Problem(key, "needs the whole time of the load; use `at`, or omit the time")

    def may_need_time(self) -> bool:
        return False

    def _growing(self) -> list[Backlog]:
        backlogs = self.scene.facts.queues.backlogs
        return [one for one in backlogs if one.load_end > self.scene.start and one.trend]

    def _drops(self) -> Iterator[str]:
        for name, history in self.scene.facts.queues.read.items():
            if history.dropped and history.dropped_at >= self.scene.start:
                yield f"{history.dropped:,} {name} were dropped at the queue's limit"

    def judge(self) -> Judgement:
        growing, has_dropped = self._growing(), any(self._drops())
        is_brief = all(one.load_time < LOAD_TIME_MIN or not one.growth for one in growing)
        return Judgement(
            not (growing or has_dropped),
            self.scene.count_observers(),
            is_unknown=bool(growing) and is_brief and not has_dropped,
        )

    def measured(self) -> str:
        """Return how fast the queues grew, or else the deepest one."""
        texts = [
            f"the queued {one.queue} grew by {one.trend:.3g} per second for "
            f"{show_seconds(one.load_time)}, to {one.depth_at(one.load_end):,}"
            for one in self._growing()
        ]
        if self.judge().is_unknown:
            return f"{some(texts)}; the load must last longer to show whether that continues"
        if texts := [*texts, *self._drops()]:
            return some(texts, "; ")
        histories = self.scene.facts.queues.read.values()
        peaks = filter(None, (one.deepest_since(self.scene.start) for one in histories))
        peak = max(peaks, key=lambda one: one.depth, default=None)
        deepest = f"; the deepest had {peak.depth:,} {peak.queue}" if peak else ""
        return f"no queue kept growing{deepest}"


class RingCheck(CheckKind):
    """Base class for the checks of dskit's ring, which cover all the time since their start."""

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = Broadcasting
    KIND: ClassVar = "count"
    READS: ClassVar = ("ring",)

    def problems(self, survey: Survey, key: str) -> Problems:
        if not survey.cluster.has_ring or survey.has_outside:
            yield Problem(key, "needs a simulated ring: the product loki, mimir or tempo")

    def reaction_time(self, cluster: ScenarioCluster, bound: ConvergenceBound) -> float:
        values = cluster.agent_values
        return float(values["heartbeat_timeout"] + values["heartbeat_period"] + 1)


class UnhealthyEntriesCheck(RingCheck, tag="unhealthy-entries"):
    """At most `max` times, the ring entry of a node in `of` (default: all) turns unhealthy.

    An entry is unhealthy on a peer whose last heartbeat from it is `heartbeat_timeout` old. While
    no node has a quorum, it is also unhealthy once its node has been down for that long.
    """

    SHORT: ClassVar[str] = "max"
    max: int = 0
    of: Targets = ("*",)

    def expected(self) -> str:
        whose = "" if self.of == ("*",) else f" of {named(self.of, self.scene.facts)}"
        if self.max:
            return f"ring entries{whose} turn unhealthy at most {plural(self.max, 'time')}"
        return f"no ring entry{whose} turns unhealthy"

    def _episodes(self) -> list[UnhealthyEpisode]:
        facts = self.scene.facts
        nodes = TargetNodes(self.of, facts)
        later = (one for one in facts.ring.unhealthy if one.start >= self.scene.start)
        return [one for one in later if one.node in nodes]

    def judge(self) -> Judgement:
        count, entries = len(self._episodes()), self.scene.facts.ring.entries
        return Judgement(count <= self.max, len(entries), count=count)

    def measured(self) -> str:
        episodes, now = self._episodes(), self.scene.backend.now
        texts = [f"{one.node} was unhealthy {extent_text(one, now)}" for one in episodes]
        return some(texts, "; ") or "no ring entry was unhealthy"


class RingQuorumCheck(RingCheck, tag="ring-quorum"):
    """By every node's copy of the ring, the `requests` (`writes`, `reads` or `all`) have a quorum.

    An entry does not count if it is unhealthy, or if its node is down, paused or partitioned away.
    The check also fails while no node serves requests, as when all nodes are down.
    """

    SHORT: ClassVar[str] = "requests"
    requests: Literal["all", "writes", "reads"] = "all"

    def _losses(self) -> dict[Request, list[QuorumLoss]]:
        start = self.scene.start
        return {
            request: [one for one in losses if one.end is None or one.end > start]
            for request, losses in self.scene.facts.ring.losses.items()
            if self.requests in ("all", request)
        }

    def expected(self) -> str:
        return f"{listed(list(self._losses()))} keep their quorum in the ring"

    def judge(self) -> Judgement:
        count = sum(map(len, self._losses().values()))
        ring = self.scene.facts.ring
        return Judgement(not count, count + len(ring.entries) * ring.had_quorum, count=count)

    def without_data(self) -> str:
        return "the ring never had a quorum; it needs more nodes, or a lower `replication_factor`"

    def measured(self) -> str:
        losses, now = self._losses(), self.scene.backend.now
        texts = list(loss_texts(losses, now))
        if not self.scene.facts.ring.had_quorum:
            texts.append(self.without_data())
        return "; ".join(texts) or f"{listed(list(losses))} always had a quorum"


def extent_text(episode: UnhealthyEpisode | QuorumLoss, now: float) -> str:
    """Say on how many nodes something was wrong, and when: `on 9 nodes for 35 s from 70 s`."""
    nodes = f"on {plural(episode.peers, 'node')} " if episode.peers else ""
    start = show_seconds(episode.start)
    if episode.end is None:
        return f"{nodes}from {start} to the end"
    return f"{nodes}for {show_seconds(episode.length(now))} from {start}"


def loss_texts(losses: Mapping[Request, list[QuorumLoss]], now: float) -> Iterator[str]:
    """Describe the losses of each kind of request, or of both at once if they are the same."""
    requests: dict[tuple[object, ...], list[Request]] = {}
    for request, its in losses.items():
        if its:
            requests.setdefault(tuple(map(astuple, its)), []).append(request)
    for names in requests.values():
        yield _loss_text(listed(names), losses[names[0]], now)


def _loss_text(requests: str, losses: list[QuorumLoss], now: float) -> str:
    """Describe the longest time in which some requests had no quorum, and count the others."""
    longest = max(losses, key=lambda one: one.length(now))
    cause = f"without {some(longest.failing)}" if longest.failing else "with too few entries"
    others = f", and {plural(len(losses) - 1, 'more time')}" if losses[1:] else ""
    return f"{cause}, {requests} had no quorum {extent_text(longest, now)}{others}"
