"""Checks of an application's gossip: the delivery of updates, and backlogs."""

import math
from collections.abc import Iterator
from typing import ClassVar, Self

from msgspec.structs import replace

from swimnomad.base.prose import plural
from swimnomad.features.updates.facts import UPDATES, Updates, UpdateStream, count_of
from swimnomad.features.updates.steps import Broadcasting
from swimnomad.scenario.facts.queues import COUNT_INTERVAL, LOAD_TIME_MIN, Backlog
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Share
from swimnomad.scenario.spec.units import show_fraction, show_seconds, show_short, write_share
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import Judgement, some
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey


class DeliveredCheck(CheckKind, tag="delivered"):
    """The updates of `broadcast` steps reach this `fraction` of their peers (default: 100%).

    The fraction is of all deliveries together. `within` counts from the sending of each update.
    With `of`, only the updates of that step count. A peer that stops without an update counts only
    if it has already waited longer than `within`.
    """

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = Broadcasting
    NEEDS_TWO: ClassVar[bool] = True
    READS: ClassVar = (UPDATES,)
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
        return self.scene.facts.of(Updates).of_step(self.scene.place)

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
        return now < facts.of(Updates).changed_at + cluster.bound(facts.nodes.count).total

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
        reached = show_fraction(self._in_time(stream) / self._due(stream), below=self.fraction)
        if (judgement := self.judge()).holds:
            limit = "" if self.within is None else f" (limit {show_short(self.within)})"
            return f"{updates} reached {wanted} of the peers in {show_seconds(delay or 0.0)}{limit}"
        text = f"{updates} reached only {reached} of the peers"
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
