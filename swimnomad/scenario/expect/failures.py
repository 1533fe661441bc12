"""Checks for the completeness, speed and accuracy of failure detection."""

from collections.abc import Collection, Iterator
from functools import reduce
from operator import or_
from typing import ClassVar, Literal

from swimnomad.base.prose import all_of, plural, some_names
from swimnomad.scenario.expect.flap_text import describe_flaps
from swimnomad.scenario.expect.views import one_node
from swimnomad.scenario.facts.detection import Observers, Outage, OutagesStarted
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.nodes import ProcessChanged, RulesChanged
from swimnomad.scenario.facts.tables import Reports, Span
from swimnomad.scenario.facts.topic import Change
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Share, Target, Targets
from swimnomad.scenario.spec.target_fields import targets_in
from swimnomad.scenario.spec.targets import is_late
from swimnomad.scenario.spec.units import show_seconds, write_share
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import (
    Judgement,
    Scene,
    TargetNodes,
    grouped_by_observers,
    named,
    some,
)
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey

ALREADY_FAILED = "all peers had already marked it failed"
NO_OBSERVER = "no peer was running to notice it; keep one running"
NO_FALSE_POSITIVES = "no false positives"


class DetectedCheck(CheckKind, tag="detected"):
    """Every running peer marks the step's nodes failed.

    These are the killed, paused or partitioned nodes, or those among them that `of` selects. A peer
    that has started since the step counts only if it has listed the node as alive.
    Requires `within`. In `after`, it refers to the latest such fault that is still active.
    """

    HAS_HISTORY: ClassVar[bool] = True
    IS_UNIVERSAL: ClassVar[bool] = True
    SHORT: ClassVar[str] = "of"
    NEEDS_TWO: ClassVar[bool] = True
    of: Targets = ()

    def problems_expected(
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        """Require a time limit, and a step that makes nodes unreachable."""
        if expectation.within is None:
            yield Problem(key, "detected requires `within`")
        elif step is None:
            text = "requires an earlier kill, pause or partition step"
            yield Problem(f"{key}.within", text)
        elif not step.DETECTED_NODES:
            place = next(name for name, one in survey.steps.items() if one is step)
            allowed = "a kill, a pause or a partition; for other steps use `status`"
            yield Problem(key, f"counts from {place} ({word_of(type(step))}), but needs {allowed}")
        elif (nodes := survey.matching(step.subjects)) and nodes <= survey.clients.keys():
            yield Problem(key, "its step acts only on Nomad clients, which no member list has")
        elif self.of and not any(map(is_late, self.of)):
            hit = list(targets_in(step))
            may_match = any(is_late(one) or "*" in one for one in hit)
            if not may_match and not survey.matching(hit) & survey.matching(self.of):
                allowed = f"expected nodes affected by its step ({', '.join(hit)})"
                yield Problem(f"{key}.detected.of", f"{allowed}, got {', '.join(self.of)}")

    def expected(self) -> str:
        """Describe which nodes must be marked failed."""
        nodes = named(self.of, self.scene.facts) if self.of else self.scene.detected_nodes
        return f"all peers mark {nodes} failed"

    def begin(self, scene: Scene) -> None:
        """Track the outages caused by this check's step."""
        super().begin(scene)
        self._of = TargetNodes(self.of, scene.facts)
        self._outages: list[tuple[Outage, Collection[str]]] = []
        """Each outage with the nodes whose first it is, since a `repeat` may kill a node again."""
        self._known = scene.facts.nodes.numbering.none()
        # As a step's condition, it takes the ongoing outages of the latest step that has any.
        ongoing = [] if scene.place else scene.facts.detection.ongoing()
        self._place = ongoing[-1].place if ongoing else scene.place
        self.follow = self._follow
        self._follow(OutagesStarted(ongoing))

    def _follow(self, change: Change) -> None:
        """Record the outages that this check's step has caused."""
        for outage in change.outages if type(change) is OutagesStarted else ():
            if outage.place == self._place:
                subjects = self.scene.facts.nodes.numbering.set_of(outage.subjects)
                is_first = not subjects & self._known
                self._outages.append(
                    (outage, outage.subjects if is_first else subjects - self._known)
                )
                self._known |= subjects

    def _observers(self) -> Iterator[tuple[Outage, Observers]]:
        """Yield the observers of each selected node, with its outage."""
        for outage, subjects in self._outages:
            selected = filter(self._of.__contains__, subjects) if self.of else subjects
            for observers in self.scene.facts.detection.observers(outage, selected):
                yield outage, observers

    def judge(self) -> Judgement:
        examined = 0
        ends: list[float] = []
        for outage, (subject, peers, unaware, _) in self._observers():
            if unaware:
                return _awaiting(outage.failed, subject, unaware)
            if span := outage.failed.span(subject):
                ends.append(span.last)
            examined += bool(span or peers)
        since = max(ends, default=self.scene.start)
        return Judgement(examined > 0, examined, since=since)

    def without_data(self) -> str:
        return NO_OBSERVER

    def measured(self) -> str:
        """Return the time of the last failure event, or the peers that have not reported one."""
        found = list(self._observers())
        if missing := [(one.unaware, one.subject, "") for _, one in found if one.unaware]:
            return grouped_by_observers(missing, "{} did not mark {} failed{}")
        spans = ((outage, outage.failed.span(one.subject)) for outage, one in found)
        delays = [span.last - outage.time for outage, span in spans if span]
        no_nodes = self.scene.facts.nodes.numbering.none()
        peers = reduce(or_, (one.peers for _, one in found), no_nodes)
        if not delays:
            return ALREADY_FAILED if peers else NO_OBSERVER
        nodes, after = some_names([one.subject for _, one in found]), show_seconds(max(delays))
        return f"{all_of(len(peers), 'peer')} marked {nodes} failed after {after}"


def _awaiting(reports: Reports, subject: str, observers: NodeSet) -> Judgement:
    """Return the judgement of a check that fails until some observers report a subject."""
    observer = observers[0]
    return Judgement(False, len(observers), still_fails=lambda: not reports.has(subject, observer))


class FlapsCheck(CheckKind, tag="flaps"):
    """At most `max` flaps: episodes in which a node whose process exists is marked failed.

    This includes paused and starved nodes, but not nodes that have left or are across a partition.
    """

    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "count"
    SHORT: ClassVar[str] = "max"
    NEEDS_TWO: ClassVar[bool] = True
    max: int = 0

    def expected(self) -> str:
        """Describe the limit."""
        return f"at most {plural(self.max, 'flap')}" if self.max else "no flaps"

    def judge(self) -> Judgement:
        """Compare the number of flaps with the limit."""
        count = self.scene.facts.flaps.count - self.scene.before.flaps
        return Judgement(count <= self.max, count + self.scene.count_observers(), count=count)

    def measured(self) -> str:
        """Return the number of flaps and, if there are too many, who flapped and why."""
        flaps = [one for one in self.scene.facts.flaps.episodes if not one.across_partition]
        del flaps[: self.scene.before.flaps]
        if len(flaps) > self.max:
            return describe_flaps(flaps)
        return f"{plural(len(flaps), 'flap')} (limit {self.max})" if self.max else "no flaps"


class MistakenLeavesCheck(CheckKind, tag="leaves-taken-for-crashes"):
    """At most the fraction `max` of the peers that notice a graceful leave mark the node failed.

    The fraction is of all leaves together. Gossip misses a few peers, so a large pool never has 0%.
    """

    IS_UNIVERSAL: ClassVar[bool] = True
    SHORT: ClassVar[str] = "max"
    NEEDS_TWO: ClassVar[bool] = True
    max: Share = 0.0

    def problems_expected(
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        is_timed = expectation.at is not None or expectation.within is not None
        if is_timed or expectation.always or expectation.of:
            yield Problem(
                key, "covers the whole run, so it takes no `at`, `within`, `always` or `of`"
            )
        if not any(one.leaves for one in survey.steps.values()):
            yield Problem(key, "needs a step that makes nodes leave gracefully")

    def expected(self) -> str:
        peers = (
            f"at most {write_share(self.max)} of the peers take" if self.max else "no peer takes"
        )
        return f"{peers} a leave for a crash"

    def judge(self) -> Judgement:
        leaves = self.scene.facts.leaves
        return Judgement((leaves.fraction_mistaken or 0.0) <= self.max, leaves.noticed)

    def without_data(self) -> str:
        return "no peer noticed a graceful leave"

    def measured(self) -> str:
        fraction = self.scene.facts.leaves.fraction_mistaken
        peers = f"{100 * fraction:.3g}% of the peers" if fraction else "no peer"
        return f"{peers} took a leave for a crash (limit {write_share(self.max)})"


class FalsePositivesCheck(CheckKind, tag="false-positives"):
    """At most `max` failure events about a running node; each observer's event counts.

    An event does not count if a pause, crash, partition or block can have caused it: use `flaps`.
    """

    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "count"
    SHORT: ClassVar[str] = "max"
    NEEDS_TWO: ClassVar[bool] = True
    max: int = 0

    def expected(self) -> str:
        """Describe the limit."""
        return f"at most {plural(self.max, 'false positive')}" if self.max else NO_FALSE_POSITIVES

    def judge(self) -> Judgement:
        """Compare the number of false positives with the limit."""
        count = self.scene.facts.failures.false_positives - self.scene.before.false_positives
        peers = max(self.scene.count_observers() - 1, 0)
        return Judgement(count <= self.max, count + peers, count=count)

    def measured(self) -> str:
        """Return the number of false positives, and the first few."""
        failures, before = self.scene.facts.failures, self.scene.before.false_positives
        if not (count := failures.false_positives - before):
            return NO_FALSE_POSITIVES
        shown = [
            f"{report.observer} about {report.subject} at {show_seconds(report.time)}"
            for index, report in failures.examples.items()
            if index >= before
        ]
        total = plural(count, "false positive")
        return f"{total}: {some(shown, total=count)}" if shown else total


class DisseminationCheck(CheckKind, tag="dissemination"):
    """At most `max` passes between the first and the last peer listing `of` with the status `as`.

    If `of` selects several nodes, this applies to each of them.
    """

    HAS_HISTORY: ClassVar[bool] = True
    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "story"
    IS_FINAL: ClassVar[bool] = True
    NEEDS_TWO: ClassVar[bool] = True
    of: Target
    seen: Literal["alive", "failed", "left"]
    max: Duration

    def problems_expected(
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        yield from one_node(self.of, survey, f"{key}.dissemination")

    def expected(self) -> str:
        """Describe the limit."""
        who, limit = named((self.of,), self.scene.facts), show_seconds(self.max)
        return f"all peers list {who} as {self.seen}, the last at most {limit} after the first"

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._of = TargetNodes((self.of,), scene.facts)
        self._tracker = scene.facts.lists.tables.first_reports(self.seen)
        self._reports: dict[str, Reports] = {}
        """The reports about each node that is selected, or has been."""
        self.follow = self._follow
        self._track_selected()

    def _follow(self, change: Change) -> None:
        self._tracker.follow(change)
        is_new = type(change) is ProcessChanged and change.before == "absent"
        if is_new or type(change) is RulesChanged:
            self._track_selected()

    def _track_selected(self) -> None:
        if new := [name for name in self._of.nodes() if name not in self._reports]:
            reports = self._tracker.track(new, self.scene.start, keeps_delays=False)
            self._reports.update(dict.fromkeys(new, reports))

    def _missing(self) -> Iterator[tuple[NodeSet, str, str]]:
        """Yield the peers that have yet to report each node, as claims for the text."""
        peers_of = self.scene.facts.nodes.peers_of
        for subject in self._of.nodes():
            if peers := peers_of(subject) - self._reports[subject].observers(subject):
                yield peers, subject, self.seen

    def _spans(self) -> dict[str, Span]:
        """Return when each node was reported; nothing unless all were."""
        spans = {name: self._reports[name].span(name) for name in self._of.nodes()}
        return {name: span for name, span in spans.items() if span} if all(spans.values()) else {}

    def judge(self) -> Judgement:
        for peers, subject, _ in self._missing():
            return _awaiting(self._reports[subject], subject, peers)
        if not (spans := self._spans().values()):
            return Judgement(False, 0)
        holds = all(span.last - span.first <= self.max for span in spans)
        return Judgement(holds, len(spans), since=max(span.last for span in spans))

    def may_need_time(self) -> bool:
        return any(self._missing())

    def without_data(self) -> str:
        return NO_OBSERVER

    def measured(self) -> str:
        """Return the dissemination time, or the peers that have not learned the status."""
        if missing := list(self._missing()):
            return grouped_by_observers(missing, "{} did not list {} as {}")
        if not (spans := self._spans()):
            return NO_OBSERVER
        node, span = max(spans.items(), key=lambda item: item[1].last - item[1].first)
        spread = span.last - span.first
        late = f"; {span.last_observer} was the last to be updated" if spread > self.max else ""
        return f"the status {self.seen} of {node} reached all peers in {show_seconds(spread)}{late}"
