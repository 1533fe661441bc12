"""Checks of what gossip carries: user events, queries, and the queues in which they wait."""

import math
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import ClassVar

from swimnomad.base.prose import listed, plural
from swimnomad.base.suggestions import choices
from swimnomad.protocol.cluster_events import QueueName
from swimnomad.scenario.facts.deliveries import Losses, LossReason, NamedEvents
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.queues import QUEUE_NAMES, QueueDepthSeen
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Targets
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.check_context import Judgement, Scene, TargetNodes, named, some
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey
from swimnomad.scenario.steps.requests import EventStep, QueryStep
lazy from swimnomad.scenario.expect.lost_events import loss_text


class ArrivalCheck(CheckKind):
    """Base class for checks that the event or query `name` was delivered."""

    HAS_HISTORY: ClassVar[bool] = True
    NEEDS_SERF: ClassVar[bool] = True
    KIND: ClassVar = "news"
    IS_FINAL: ClassVar[bool] = True
    READS: ClassVar = ("news",)
    SHORT: ClassVar[str] = "name"
    SENT_BY: ClassVar[type[EventStep]]
    """The type of step that sends the event or query."""
    name: str

    def targets(self) -> Targets:
        """Return the nodes that must receive the event, or reply to the query."""
        raise NotImplementedError

    def problems(self, survey: Survey, key: str) -> Problems:
        """Require a name that an earlier step has sent."""
        if self.name not in self._names_sent(reversed(survey.steps.values())):
            known = dict.fromkeys(self._names_sent(survey.steps.values()))
            word, sent = word_of(self.SENT_BY), choices(self.name, known)
            text = f"no earlier step sends the {word} {self.name!r}; sent so far: {sent}"
            yield Problem(f"{key}.name", text)

    def _names_sent(self, steps: Iterable[StepTraits]) -> Iterator[str]:
        return (step.name for step in steps if type(step) is self.SENT_BY)

    def waits_from(self, facts: Facts, now: float) -> float:
        """Return the send time, so that deliveries before the wait are also counted."""
        return facts.messages.sent.get((self.SENT_BY.SENDS, self.name), now)

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._nodes = TargetNodes(self.targets(), scene.facts)


class EventDeliveredCheck(ArrivalCheck, tag="event-delivered"):
    """Every user event with this `name` has reached every running node of `to`.

    A node need not get the events from before its first start. After `repeat` or `rolling`,
    `within` counts from the end of the loop.
    """

    NEEDS_MEMBER: ClassVar[bool] = True
    SENT_BY: ClassVar = EventStep

    to: Targets = ("*",)

    def targets(self) -> Targets:
        return self.to

    def expected(self) -> str:
        return f"event {self.name} reaches {named(self.to, self.scene.facts)}"

    @property
    def _events(self) -> NamedEvents:
        return self.scene.facts.deliveries.by_name.get(self.name) or NamedEvents()

    def _running(self) -> NodeSet:
        return self.scene.facts.nodes.with_life("running") & self._nodes.nodes()

    def _misses(self, node: str) -> bool:
        return self.scene.facts.deliveries.missing(self.name, node) > 0

    def _lacking(self) -> NodeSet:
        return self.scene.facts.deliveries.lacking(self.name, self._running())

    def _reached(self) -> NodeSet:
        return self.scene.facts.deliveries.reached(self.name) & self._running()

    def judge(self) -> Judgement:
        if lacking := self._lacking():
            last = lacking[len(lacking) - 1]
            return Judgement(False, len(lacking), still_fails=lambda: self._misses(last))
        if not (reached := self._reached()):
            return Judgement(False, self.scene.facts.nodes.count)
        since = self.scene.facts.deliveries.last_arrival(self.name, reached)
        return Judgement(True, len(reached), since=since)

    def may_need_time(self) -> bool:
        """Return whether all missing events can still arrive."""
        return all(one.keys() <= {"not-arrived", "unknown"} for one in self._losses().values())

    def _losses(self) -> Losses:
        if self.name not in (deliveries := self.scene.facts.deliveries).by_name:
            return {}
        return deliveries.losses(self.name, self._running(), self.scene.cluster.event_buffer)

    def measured(self) -> str:
        """Return the longest delay, or the nodes that have missed events and the reason."""
        events, deliveries = self._events, self.scene.facts.deliveries
        if missing := self._lacking():
            known = self._losses()
            losses: dict[str, Counter[LossReason]] = {}
            for node in missing:
                # A check that starts in the past has the reasons for what is missing now.
                reasons, count = known.get(node, Counter()), deliveries.missing(self.name, node)
                losses[node] = reasons if reasons.total() == count else Counter({"unknown": count})
            return loss_text(self.name, events.count(), losses, self.scene.cluster.event_buffer)
        if not (reached := self._reached()):
            return f"event {self.name} did not reach any node"
        count, nodes = events.count(), plural(len(reached), "node")
        what = f"event {self.name}" if count == 1 else f"all {count:,} {self.name} events"
        last = max(self.judge().since or 0.0, self.scene.start)
        return f"{what} reached {nodes} after {show_seconds(last - self.scene.start)}"


class QueryAnsweredCheck(ArrivalCheck, tag="query-answered", rename={"by": "by"}):
    """Every running node of `by` has answered or acknowledged the query `name`.

    Once the query has timed out, the nodes that were running at that time count.
    """

    NEEDS_CORE: ClassVar[bool] = True
    NEEDS_MEMBER: ClassVar[bool] = True
    SENT_BY: ClassVar = QueryStep

    by: Targets = ("*",)

    def targets(self) -> Targets:
        return self.by

    def expected(self) -> str:
        return f"query {self.name} gets replies from {named(self.by, self.scene.facts)}"

    def may_need_time(self) -> bool:
        """Return False: the step has waited for the query's timeout."""
        return False

    def _first(self, node: str) -> float:
        """Return the time of a node's first reply; infinity if there is none yet."""
        times = self.scene.facts.messages.replies(self.name).get(node, ())
        return min((time for time in times if time >= self.scene.start), default=math.inf)

    def _firsts(self) -> dict[str, float]:
        """Return the time of the first reply of each node that owes one."""
        facts = self.scene.facts
        asked = facts.messages.asked(self.name, facts.nodes.with_life("running"), self.scene.start)
        return {node: self._first(node) for node in asked & self._nodes.nodes()}

    def judge(self) -> Judgement:
        firsts = self._firsts()
        if missing := [name for name, time in firsts.items() if time == math.inf]:
            last = missing[-1]
            return Judgement(False, len(firsts), still_fails=lambda: self._first(last) == math.inf)
        if not firsts:
            return Judgement(False, self.scene.facts.nodes.count)
        return Judgement(True, len(firsts), since=max(firsts.values()))

    def measured(self) -> str:
        """Return the time of the last reply, or the nodes that have not replied."""
        firsts = self._firsts()
        missing = [name for name, time in firsts.items() if time == math.inf]
        if missing or not firsts:
            nodes = some(missing) or "any node"
            return f"query {self.name} did not get replies from {nodes}{self._advice(missing)}"
        last = show_seconds(max(firsts.values()) - self.scene.start)
        return f"query {self.name} got replies from {plural(len(firsts), 'node')} after {last}"

    def _advice(self, missing: list[str]) -> str:
        """Explain the missing replies that had no direct link, but could have been relayed."""
        facts, key = self.scene.facts, (self.SENT_BY.SENDS, self.name)
        if not missing or len(senders := facts.messages.senders.get(key, ())) != 1:
            return ""
        sent, sender = facts.messages.sent[key], senders[0]
        faults = [
            fault for fault in facts.faults.since(sent) if fault.start <= sent and fault.links
        ]

        def is_blocked(one: str, other: str) -> bool:
            return any(fault.silences(one, other) for fault in faults)

        relays = [node for node in facts.nodes.running if not is_blocked(node, sender)]
        for node in missing:
            others = (relay for relay in relays if relay != sender)
            if not is_blocked(node, sender) or all(is_blocked(node, relay) for relay in others):
                return ""
        return (
            f"; a reply goes directly to {sender}, and that link was blocked;"
            " a higher `relay` also sends it through other nodes"
        )


class QueuesCheck(CheckKind, tag="queues"):
    """No node has had more than this many queued `broadcasts`, `intents`, `events` or `updates`.

    Real agents are sampled, and a peak can fall between two samples. On them, the check fails if a
    sample exceeds a limit, and is otherwise unknown.
    """

    NEEDS_MEMBER: ClassVar[bool] = True
    KIND: ClassVar = "count"
    READS: ClassVar = ("queues",)
    NEEDS_TRAFFIC: ClassVar[bool] = True

    broadcasts: int | None = None
    intents: int | None = None
    events: int | None = None
    updates: int | None = None

    @property
    def _limits(self) -> dict[QueueName, int]:
        limits = {name: getattr(self, name) for name in QUEUE_NAMES}
        return {name: limit for name, limit in limits.items() if limit is not None}

    def problems(self, survey: Survey, key: str) -> Problems:
        """Require a limit, for a queue that the product has."""
        if not self._limits:
            yield Problem(key, f"expected at least one of {listed(QUEUE_NAMES)}")
        product = survey.cluster.definition
        for name in self._limits:
            if name == "updates" and product.serf:
                yield Problem(f"{key}.updates", f"{product.title} queues its updates as `events`")
            elif name in ("intents", "events") and not product.serf:
                yield Problem(f"{key}.{name}", f"{product.title} has no Serf, and so no {name}")

    def expected(self) -> str:
        limits = [f"{limit:,} {name}" for name, limit in self._limits.items()]
        return f"no node queues more than {' or '.join(limits)}"

    def _unread(self) -> list[QueueName]:
        return [name for name in self._limits if name not in self.scene.facts.queues.read]

    @property
    def _is_sampled(self) -> bool:
        return "queues" in self.scene.facts.samples.aspects

    def _peaks_text(self) -> str:
        return " or ".join(f"{seen.depth:,} {name}" for name, seen in self._deepest().items())

    def _deepest(self) -> dict[QueueName, QueueDepthSeen]:
        histories, start = self.scene.facts.queues.read, self.scene.start
        return {
            name: histories[name].deepest_since(start) or QueueDepthSeen(start, name, 0)
            for name in self._limits
            if name in histories
        }

    def _too_deep(self) -> list[QueueDepthSeen]:
        return [seen for name, seen in self._deepest().items() if seen.depth > self._limits[name]]

    def judge(self) -> Judgement:
        """Evaluate the check against the peaks since its start."""
        too_deep = self._too_deep()
        if too_deep or self._unread() or self._is_sampled:
            return Judgement(not too_deep, len(too_deep))
        return Judgement(True, self.scene.count_observers())

    def without_data(self) -> str:
        """Name the queues that the nodes do not report, or say what their samples have shown."""
        if unread := self._unread():
            return f"the nodes do not report their queued {listed(unread)}; run the scenario on sim"
        if self._is_sampled:
            samples = f"no sample had more than {self._peaks_text()}"
            return f"{samples}, but a peak can fall between two samples; run the scenario on sim"
        return super().without_data()

    def measured(self) -> str:
        """Return the peaks that exceed their limits, or else all peaks."""
        if too_deep := self._too_deep():
            return listed([f"{seen.node} queued {seen.depth:,} {seen.queue}" for seen in too_deep])
        return f"no node queued more than {self._peaks_text()}"
