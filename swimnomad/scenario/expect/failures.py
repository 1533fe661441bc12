"""Checks for the completeness, speed and accuracy of failure detection."""

from __future__ import annotations

from itertools import islice
from typing import ClassVar, Literal

from swimnomad.base.prose import all_of, plural, some_names
from swimnomad.scenario.expect.flap_text import describe_flaps
from swimnomad.scenario.expect.views import one_node
from swimnomad.scenario.facts.detection import Outage, OutagesStarted
from swimnomad.scenario.facts.nomad_clients import clients_in
from swimnomad.scenario.facts.pair_watch import Report
from swimnomad.scenario.facts.topic import Change
from swimnomad.scenario.spec.cluster import Targets
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration
from swimnomad.scenario.spec.targets import is_late
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.check_context import (
    Judgement,
    Scene,
    TargetNodes,
    grouped,
    named,
    some,
)
from swimnomad.scenario.steps.base.kinds import CheckKind, Expectation, Survey, TimedStep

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
        self, expectation: Expectation, step: TimedStep | None, survey: Survey, key: str
    ) -> Problems:
        """Require a time limit, and a step that makes nodes unreachable."""
        if expectation.within is None:
            yield Problem(key, "detected requires `within`")
        elif step is None:
            text = "requires an earlier kill, pause or partition step"
            yield Problem(f"{key}.within", text)
        elif not step.args.DETECTED_NODES:
            place = next(name for name, one in survey.steps.items() if one is step)
            allowed = "a kill, a pause or a partition; for other steps use `status`"
            yield Problem(key, f"counts from {place} ({step.word}), but needs {allowed}")
        elif (
            nodes := survey.matching(getattr(step.args, "target", ()))
        ) and nodes <= survey.clients.keys():
            yield Problem(key, "its step acts only on Nomad clients, which no member list has")
        elif self.of and not any(map(is_late, self.of)):
            hit = [*getattr(step.args, "target", ()), *getattr(step.args, "side", ())]
            hit += getattr(step.args, "against", ())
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
        self._outages: dict[str, Outage] = {}
        """The first outage of each node, since a `repeat` may kill a node again."""
        # As a step's condition, it takes the ongoing outages of the latest step that has any.
        ongoing = [] if scene.place else scene.facts.detection.ongoing()
        self._place = ongoing[-1].place if ongoing else scene.place
        self.follow = self._follow
        self._follow(OutagesStarted(ongoing))

    def _follow(self, change: Change) -> None:
        """Record the outages that this check's step has caused."""
        for outage in change.outages if type(change) is OutagesStarted else ():
            if outage.place == self._place:
                self._outages.setdefault(outage.subject, outage)

    def _selected(self) -> list[Outage]:
        return [one for one in self._outages.values() if not self.of or one.subject in self._of]

    def _observers(self) -> list[tuple[Outage, str]]:
        """Return each outage with each of its running observers."""
        observers = self.scene.facts.detection.observers
        return [(outage, peer) for outage in self._selected() for peer in observers(outage)]

    def _knows(self, outage: Outage, observer: str) -> bool:
        """Return whether an observer has marked the node failed, during or before the outage."""
        return observer in outage.reported or outage.given_up.get(observer) == "failed"

    def _times(self) -> list[tuple[Outage, float]]:
        return [(one, seconds) for one in self._selected() for seconds in one.reported.values()]

    def judge(self) -> Judgement:
        observers = self._observers()
        if unaware := next((pair for pair in observers if not self._knows(*pair)), None):
            return Judgement(False, still_fails=lambda: not self._knows(*unaware))
        ends = [outage.time + seconds for outage, seconds in self._times()]
        is_observed, since = bool(ends or observers), max(ends, default=self.scene.start)
        return Judgement(is_observed, since=since, is_unknown=not is_observed)

    def measured(self) -> str:
        """Return the time of the last failure event, or the peers that have not reported one."""
        times = [seconds for _, seconds in self._times()]
        observers = self._observers()
        missing = [(who, one.subject, "") for one, who in observers if not self._knows(one, who)]
        if missing:
            return grouped(missing, "{} did not mark {} failed{}")
        if not times:
            return ALREADY_FAILED if observers else NO_OBSERVER
        subjects = [one.subject for one in self._selected()]
        peers = len({who for _, who in observers})
        return detected_text(peers, some_names(subjects), max(times))


def detected_text(peers: int, nodes: str, seconds: float) -> str:
    """Format the result of a passing `detected` check with the given detection time."""
    return f"{all_of(peers, 'peer')} marked {nodes} failed after {show_seconds(seconds)}"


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
        looked = self.scene.backend.now > self.scene.start
        return Judgement(count <= self.max, looked=looked, count=count)

    def measured(self) -> str:
        """Return the number of flaps and, if there are too many, who flapped and why."""
        flaps = [one for one in self.scene.facts.flaps.episodes if not one.across_partition]
        del flaps[: self.scene.before.flaps]
        if len(flaps) > self.max:
            return describe_flaps(flaps)
        return f"{plural(len(flaps), 'flap')} (limit {self.max})" if self.max else "no flaps"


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
        facts = self.scene.facts
        running = (name for name, life in facts.nodes.lives.items() if life == "running")
        looked = self.scene.backend.now > self.scene.start and len([*islice(running, 2)]) == 2
        count = len(facts.failures.false_positives) - self.scene.before.false_positives
        return Judgement(count <= self.max, looked=looked, count=count)

    def measured(self) -> str:
        """Return the number of false positives, and the first few."""
        found = self.scene.facts.failures.false_positives[self.scene.before.false_positives :]
        shown = [f"{r.observer} about {r.subject} at {show_seconds(r.time)}" for r in found]
        if not found:
            return NO_FALSE_POSITIVES
        return f"{plural(len(found), 'false positive')}: {some(shown)}"


class ClientsDownCheck(CheckKind, tag="clients-down"):
    """At most `max` Nomad clients are marked down while their process is running or paused."""

    NEEDS_RAFT: ClassVar[bool] = True
    READS: ClassVar = ("errors",)
    KIND: ClassVar = "count"
    SHORT: ClassVar[str] = "max"
    max: int = 0

    def problems(self, survey: Survey, key: str) -> Problems:
        if not survey.clients:
            yield Problem(
                key, "requires Nomad clients; set cluster.product: nomad and cluster.clients"
            )

    def expected(self) -> str:
        """Describe the limit."""
        limit = f"at most {plural(self.max, 'running client')}" if self.max else "no running client"
        return f"{limit} marked down"

    def _clients(self) -> list[str]:
        downs = self.scene.facts.clients.running_downs
        return clients_in([one for one in downs if one.start_s >= self.scene.start])

    def judge(self) -> Judgement:
        """Compare the number of clients with the limit."""
        count, looked = len(self._clients()), self.scene.backend.now > self.scene.start
        return Judgement(count <= self.max, looked=looked, count=count)

    def measured(self) -> str:
        """Return the number of clients, and the first few."""
        if not (names := self._clients()):
            return "no running client was marked down"
        return f"{plural(len(names), 'running client')} marked down: {some(names)}"


class DisseminationCheck(CheckKind, tag="dissemination"):
    """At most `max` passes between the first and the last peer listing `of` with the status `as`.

    If `of` selects several nodes, this applies to each of them.
    """

    HAS_HISTORY: ClassVar[bool] = True
    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "story"
    IS_FINAL: ClassVar[bool] = True
    NEEDS_TWO: ClassVar[bool] = True
    of: str
    seen: Literal["alive", "failed", "left"]
    max: Duration

    def problems_expected(
        self, expectation: Expectation, step: TimedStep | None, survey: Survey, key: str
    ) -> Problems:
        yield from one_node(self.of, survey, f"{key}.dissemination")

    def expected(self) -> str:
        """Describe the limit."""
        who, limit = named((self.of,), self.scene.facts), show_seconds(self.max)
        return f"all peers list {who} as {self.seen}, the last at most {limit} after the first"

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._of = TargetNodes((self.of,), scene.facts)
        self._times: dict[str, dict[str, float]] = {}
        """The time at which each observer first reported the status, by node."""
        self.follow = self._follow

    def _subjects(self) -> list[str]:
        return [name for name in self.scene.facts.nodes.lives if name in self._of]

    def _missing(self) -> list[tuple[str, str, str]]:
        """Return the pairs whose status is still missing, as input for `grouped`."""
        return [
            (observer, subject, self.seen)
            for subject in self._subjects()
            for observer in self.scene.facts.nodes.running_with(subject)
            if observer != subject and observer not in self._times.get(subject, {})
        ]

    def _spread(self, subject: str) -> float:
        times = self._times[subject].values()
        return max(times) - min(times)

    def judge(self) -> Judgement:
        subjects = self._subjects()
        if missing := self._missing():
            peer, node, _ = missing[-1]
            return Judgement(False, still_fails=lambda: peer not in self._times.get(node, ()))
        if not subjects or any(one not in self._times for one in subjects):
            return Judgement(False, is_unknown=True)
        last = max(max(self._times[one].values()) for one in subjects)
        return Judgement(max(map(self._spread, subjects)) <= self.max, since=last)

    def measured(self) -> str:
        """Return the dissemination time, or the peers that have not learned the status."""
        subjects = self._subjects()
        if missing := self._missing():
            return grouped(missing, "{} did not list {} as {}")
        if not subjects or any(one not in self._times for one in subjects):
            return NO_OBSERVER
        worst = max(subjects, key=self._spread)
        times, spread = self._times[worst], self._spread(worst)
        last = max(times, key=lambda observer: times[observer])
        late = f"; {last} was the last to be updated" if spread > self.max else ""
        return f"{self.spread_text(worst, spread)}{late}"

    def spread_text(self, node: str, seconds: float) -> str:
        """Return how long the status of a node took to reach all peers."""
        return f"the status {self.seen} of {node} reached all peers in {show_seconds(seconds)}"

    def _follow(self, change: Change) -> None:
        if type(change) is Report and change.seen == self.seen and self._of.may_be(change.subject):
            self._times.setdefault(change.subject, {}).setdefault(change.observer, change.time)
