"""Model versions of the checks. Each takes the arguments of its base class but reads arrays."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import ClassVar

import msgspec
import numpy as np

from swimnomad.base.prose import plural
from swimnomad.scenario.backends.model.backend import ModelBackend
from swimnomad.scenario.backends.model.facts import ModelFacts
from swimnomad.scenario.backends.model.lists import (
    ANY_STATUS,
    STATUS_NAMES,
    ViewWatch,
    Wanted,
    correct_views,
    status_bits,
)
from swimnomad.scenario.backends.model.outages import FirstReports, ModelOutage
from swimnomad.scenario.expect import failures
from swimnomad.scenario.expect.messages import EventDeliveredCheck, QueuesCheck
from swimnomad.scenario.expect.nodes import HealthScoreCheck
from swimnomad.scenario.expect.views import AgreeCheck, ConvergedCheck, StatusCheck, converged_text
from swimnomad.scenario.steps.base.check_context import Judgement, Scene
from swimnomad.scenario.steps.base.kinds import CheckKind, word_of
from swimnomad.sim.model.arrays import Ints, Mask, where
from swimnomad.sim.model.log import StatusChanges


def _facts(scene: Scene) -> ModelFacts:
    backend: object = scene.backend
    assert isinstance(backend, ModelBackend)
    return backend.facts


def _running(scene: Scene) -> Mask:
    return _facts(scene).nodes.running


def _judge_watch(watch: ViewWatch, scene: Scene) -> Judgement:
    _facts(scene).update()
    since = watch.holds_since
    return Judgement(since is not None, since, watch.first_wrong, looked=watch.has_pairs)


def _missing_reports(subject: int, observers: Mask, scene: Scene, status: str) -> str:
    nodes = _facts(scene).nodes
    return f"{nodes.some(where(observers))} did not list {nodes.names[subject]} as {status}"


class _Converged(ConvergedCheck, tag="converged"):
    def begin(self, scene: Scene) -> None:
        CheckKind.begin(self, scene)
        facts = _facts(scene)
        self._views = facts.watch(partial(correct_views, facts.nodes), facts.converged)

    def judge(self) -> Judgement:
        return _judge_watch(self._views, self.scene)

    def measured(self) -> str:
        since = self._views.holds_since
        return self._views.describe() if since is None else converged_text(since, self.scene)


class _Status(StatusCheck, tag="status"):
    def begin(self, scene: Scene) -> None:
        CheckKind.begin(self, scene)
        nodes, of, by, seen = _facts(scene).nodes, self.of, self.by, set[str](self.seen)
        # A node that really is leaving passes through that status on its way from alive to left.
        if_stopped = status_bits(seen | ({"leaving"} if "alive" in seen else set()))
        if_running = if_stopped if "left" in seen else status_bits(seen)

        # Not a method: the watch should end with this check, so it must not refer back to it.
        def wanted() -> Wanted:
            allowed = np.where(nodes.running, if_running, if_stopped)
            allowed[~nodes.selected(of)] = ANY_STATUS
            return Wanted(nodes.selected(by) & nodes.running, allowed)

        self._views = _facts(scene).watch(wanted)

    def judge(self) -> Judgement:
        return _judge_watch(self._views, self.scene)

    def measured(self) -> str:
        since = self._views.holds_since
        return self._views.describe() if since is None else self.passed_text(since)


class _Agree(AgreeCheck, tag="agree"):
    IS_SAMPLED: ClassVar[bool] = True

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._since = scene.start
        _facts(scene).listeners.append(self._note_change)

    def _note_change(self, changes: StatusChanges) -> None:
        self._since = float(changes.times.max(initial=self._since))

    def _disputed(self) -> Ints:
        """Return the members that the running nodes do not all list with the same status."""
        facts, running = _facts(self.scene), _running(self.scene)
        lists, observers = facts.cluster.lists, where(running)
        has_rosters = facts.cluster.members["has_roster"][observers].all()
        subjects = where(facts.nodes.all_nodes & (lists.in_flux() | ~running | ~has_rosters))
        groups = [[name] for name in STATUS_NAMES]
        if not self.scene.facts.lists.keep_dead:
            groups = [["alive"], [name for name in STATUS_NAMES if name != "alive"]]
        is_disputed = np.ones(len(subjects), np.bool_)
        for group in groups:
            allowed = np.full(len(subjects), status_bits(group))
            is_own_equal = ~running[subjects] | ("alive" in group)
            is_disputed &= ~is_own_equal | (lists.count_other(observers, subjects, allowed) > 0)
        return subjects[is_disputed]

    def judge(self) -> Judgement:
        looked = int(np.count_nonzero(_running(self.scene))) > 1
        return Judgement(not len(self._disputed()), self._since, looked=looked)

    def measured(self) -> str:
        if disputed := _facts(self.scene).nodes.some(self._disputed()):
            return f"nodes disagree about {disputed}"
        return "all nodes have the same member list"


class _Detected(failures.DetectedCheck, tag="detected"):
    def begin(self, scene: Scene) -> None:
        CheckKind.begin(self, scene)
        self._followed: list[tuple[ModelOutage, Ints]] = []
        self._is_followed = _facts(scene).nodes.none()
        _facts(scene).outages.followers.append(self._take)

    def _take(self, outage: ModelOutage) -> None:
        """Record the first outage that the step causes for each node."""
        if outage.place == self.scene.place:
            self._followed.append((outage, outage.subjects[~self._is_followed[outage.subjects]]))
            self._is_followed[outage.subjects] = True

    def _parts(self) -> Iterator[tuple[ModelOutage, int, Mask]]:
        """Yield each selected subject with its outage and its running observers."""
        selected = _facts(self.scene).nodes.selected(self.of or ("*",))
        for outage, subjects in self._followed:
            for subject in subjects[selected[subjects]].tolist():
                yield outage, subject, outage.observers(subject, _running(self.scene))

    def _first_missing(self) -> tuple[int, Mask] | None:
        missing = ((its, one.reports.missing(its, peers)) for one, its, peers in self._parts())
        return next((pair for pair in missing if pair[1].any()), None)

    def _last_reports(self) -> list[tuple[ModelOutage, float]]:
        times = ((one, one.reports.of(subject)) for one, subject, _ in self._parts())
        return [(one, float(its.max())) for one, its in times if len(its)]

    def _has_observers(self) -> bool:
        return any(observers.any() for _, _, observers in self._parts())

    def judge(self) -> Judgement:
        if self._first_missing():
            return Judgement(False)
        ends = [time for _, time in self._last_reports()]
        return Judgement(bool(ends) or self._has_observers(), max(ends, default=self.scene.start))

    def measured(self) -> str:
        if missing := self._first_missing():
            return _missing_reports(*missing, self.scene, "failed")
        if not (delays := [time - one.time for one, time in self._last_reports()]):
            return failures.ALREADY_FAILED if self._has_observers() else failures.NO_OBSERVER
        nodes = _facts(self.scene).nodes
        subjects, peers = nodes.none(), nodes.none()
        for _, subject, observers in self._parts():
            subjects[subject] = True
            peers |= observers
        return failures.detected_text(int(peers.sum()), nodes.some(where(subjects)), max(delays))


class _Dissemination(failures.DisseminationCheck, tag="dissemination"):
    def begin(self, scene: Scene) -> None:
        CheckKind.begin(self, scene)
        self._reports = FirstReports(len(_running(scene)))
        _facts(scene).listeners.append(self._take)

    def _selected(self) -> Mask:
        return _facts(self.scene).nodes.selected((self.of,))

    def _take(self, changes: StatusChanges) -> None:
        # A member that is leaving counts as alive.
        wanted = status_bits(("alive", "leaving") if self.seen == "alive" else (self.seen,))
        is_new = (wanted >> changes.after & 1) > (wanted >> changes.before & 1)
        for subject, its in changes.select(
            is_new & self._selected()[changes.subjects]
        ).by_subject():
            self._reports.add(subject, its.observers, its.times)

    def _first_missing(self) -> tuple[int, Mask] | None:
        subjects, running = where(self._selected()).tolist(), _running(self.scene)
        missing = ((subject, self._reports.missing(subject, running)) for subject in subjects)
        return next((pair for pair in missing if pair[1].any()), None)

    def _spans(self) -> list[tuple[float, float]]:
        """Return the times of the first and the last report about each subject."""
        times = map(self._reports.of, where(self._selected()).tolist())
        return [(float(its.min()), float(its.max())) for its in times if len(its)]

    def judge(self) -> Judgement:
        if self._first_missing() or not (spans := self._spans()):
            return Judgement(False)
        holds = all(last - first <= self.max for first, last in spans)
        return Judgement(holds, since=max(last for _, last in spans))

    def measured(self) -> str:
        if missing := self._first_missing():
            return _missing_reports(*missing, self.scene, self.seen)
        spreads = [last - first for first, last in self._spans()]
        nodes = _facts(self.scene).nodes.some(where(self._selected()))
        return self.spread_text(nodes, max(spreads)) if spreads else failures.NO_OBSERVER


class _FalsePositives(failures.FalsePositivesCheck, tag="false-positives"):
    def begin(self, scene: Scene) -> None:
        CheckKind.begin(self, scene)
        self._failures = _facts(scene).failures
        self._before = self._failures.false_positives

    def judge(self) -> Judgement:
        scene = self.scene
        looked = scene.backend.now > scene.start and int(np.count_nonzero(_running(scene))) > 1
        return Judgement(self._failures.false_positives - self._before <= self.max, looked=looked)

    def measured(self) -> str:
        if not (count := self._failures.false_positives - self._before):
            return failures.NO_FALSE_POSITIVES
        return f"{plural(count, 'false positive')}, the last: {self._failures.last_false_positive}"


class _HealthScore(HealthScoreCheck, tag="health-score"):
    def read_scores(self) -> Mapping[str, int] | None:
        facts, running = _facts(self.scene), _running(self.scene)
        health: Ints = facts.cluster.members["health"] * running
        scores = {facts.nodes.names[one]: int(health[one]) for one in where(health > 0).tolist()}
        return scores if running.any() else None


_KINDS = _Converged, _Status, _Agree, _Detected, _Dissemination, _FalsePositives, _HealthScore
_SHARED_KINDS = failures.FlapsCheck, EventDeliveredCheck, QueuesCheck
MODEL_CHECKS: dict[str, type[CheckKind]] = {
    word_of(kind): kind for kind in (*_KINDS, *_SHARED_KINDS)
}


def modelled(check: CheckKind) -> CheckKind:
    """Return the model's implementation of a check, with the same arguments."""
    return MODEL_CHECKS[word_of(type(check))](**msgspec.structs.asdict(check))
