"""Model versions of the checks. Each takes the arguments of its base class but reads arrays."""

from __future__ import annotations

from typing import ClassVar

import msgspec
import numpy as np

from swimnomad.base.prose import plural
from swimnomad.scenario.backends.model.backend import ModelBackend
from swimnomad.scenario.backends.model.facts import ModelFacts
from swimnomad.scenario.backends.model.reports import (
    FirstReports,
    ModelOutage,
    ReportBatch,
    ViewWatch,
    Wanted,
    pair_count,
)
from swimnomad.scenario.expect import failures
from swimnomad.scenario.expect.nodes import HealthScoreCheck
from swimnomad.scenario.expect.views import AgreeCheck, ConvergedCheck, StatusCheck, converged_text
from swimnomad.scenario.steps.base.check_context import Judgement, Scene
from swimnomad.scenario.steps.base.kinds import CheckKind, word_of
from swimnomad.sim.model.arrays import Ints, Mask, Times, where


def _facts(scene: Scene) -> ModelFacts:
    backend: object = scene.backend
    assert isinstance(backend, ModelBackend)
    return backend.facts


def _running(scene: Scene) -> Mask:
    return _facts(scene).cluster.members.is_running


def _wrong_views(watch: ViewWatch, scene: Scene) -> str:
    nodes, (subject, observers) = _facts(scene).nodes, watch.example()
    return f"{nodes.names[subject]} has the wrong status at {nodes.some(observers)}"


def _missing_reports(missing: tuple[int, Mask], scene: Scene, status: str) -> str:
    nodes, (subject, observers) = _facts(scene).nodes, missing
    return f"{nodes.some(where(observers))} did not list {nodes.names[subject]} as {status}"


class _Converged(ConvergedCheck, tag="converged"):
    def begin(self, scene: Scene) -> None:
        CheckKind.begin(self, scene)
        self._views = _facts(scene).watch(_facts(scene).truth)

    def judge(self) -> Judgement:
        members, since = _facts(self.scene).cluster.members, self._views.holds_since
        looked = pair_count(members.is_running, ~members.is_paused) > 0
        return Judgement(since is not None, since, self._views.first_wrong, looked)

    def measured(self) -> str:
        scene, since = self.scene, self._views.holds_since
        if since is None:
            return _wrong_views(self._views, scene)
        return converged_text(since, scene)


class _Status(StatusCheck, tag="status"):
    def begin(self, scene: Scene) -> None:
        CheckKind.begin(self, scene)
        nodes, of, by, seen = _facts(scene).nodes, self.of, self.by, self.seen

        # Not a method: the watch should end with this check, so it must not refer back to it.
        def pairs() -> tuple[Mask, Mask]:
            return nodes.selected(by) & _running(scene), nodes.selected(of)

        self._pairs = pairs
        self._views = _facts(scene).watch(lambda: Wanted.seen_as(*pairs(), seen))

    def judge(self) -> Judgement:
        since, looked = self._views.holds_since, pair_count(*self._pairs()) > 0
        return Judgement(since is not None, since, self._views.first_wrong, looked)

    def measured(self) -> str:
        if (since := self._views.holds_since) is None:
            return _wrong_views(self._views, self.scene)
        return self.passed_text(since)


class _Agree(AgreeCheck, tag="agree"):
    IS_SAMPLED: ClassVar[bool] = True

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._since = scene.start
        _facts(scene).listeners.append(self._note_change)

    def _note_change(self, reports: ReportBatch) -> None:
        self._since = max(self._since, float(reports.times.max()))

    def _disputed(self) -> Ints:
        views, running = _facts(self.scene).cluster.views, _running(self.scene)
        is_dead = views.holds_dead(views.rows)
        is_disputed = (is_dead & running).any(1) & (~is_dead & running).any(1)
        return views.subject_of[views.rows[np.flatnonzero(is_disputed)]]

    def judge(self) -> Judgement:
        looked = int(np.count_nonzero(_running(self.scene))) > 1
        return Judgement(not len(self._disputed()), self._since, looked=looked)

    def measured(self) -> str:
        disputed = _facts(self.scene).nodes.some(self._disputed())
        return (
            f"nodes disagree about {disputed}"
            if disputed
            else "all nodes have the same member list"
        )


class _Detected(failures.DetectedCheck, tag="detected"):
    def begin(self, scene: Scene) -> None:
        CheckKind.begin(self, scene)
        self._followed: list[tuple[ModelOutage, Mask]] = []
        self._is_followed = np.zeros_like(_running(scene))
        _facts(scene).outage_followers.append(self._take)

    def _take(self, outage: ModelOutage) -> None:
        """Record the first outage that the step causes for each node."""
        new = outage.subjects & ~self._is_followed
        if outage.place == self.scene.place and new.any():
            self._followed.append((outage, new))
            self._is_followed |= new

    def _parts(self) -> list[tuple[ModelOutage, Mask, Mask]]:
        """Return each outage with its selected subjects and its running observers."""
        selected, running = (
            _facts(self.scene).nodes.selected(self.of or ("*",)),
            _running(self.scene),
        )
        return [(one, its & selected, one.observers & running) for one, its in self._followed]

    def _first_missing(self) -> tuple[int, Mask] | None:
        missing = (one.reports.first_missing(*pairs) for one, *pairs in self._parts())
        return next(filter(None, missing), None)

    def _reported(self) -> list[tuple[ModelOutage, Times]]:
        return [(one, times) for one, its, _ in self._parts() for times in one.reports.of(its)]

    def _has_observers(self) -> bool:
        return any(pair_count(*pairs) for _, *pairs in self._parts())

    def judge(self) -> Judgement:
        if self._first_missing():
            return Judgement(False)
        ends = [float(times.max()) for _, times in self._reported()]
        return Judgement(bool(ends) or self._has_observers(), max(ends, default=self.scene.start))

    def measured(self) -> str:
        times = np.concatenate([[], *(times - one.time for one, times in self._reported())])
        if missing := self._first_missing():
            return _missing_reports(missing, self.scene, "failed")
        if not len(times):
            return failures.ALREADY_FAILED if self._has_observers() else failures.NO_OBSERVER
        subjects = np.any([its for _, its, _ in self._parts()], axis=0)
        peers = np.any([observers for _, _, observers in self._parts()], axis=0)
        nodes = _facts(self.scene).nodes.some(where(subjects))
        return failures.detected_text(int(peers.sum()), nodes, float(times.max()))


class _Dissemination(failures.DisseminationCheck, tag="dissemination"):
    def begin(self, scene: Scene) -> None:
        CheckKind.begin(self, scene)
        self._reports = FirstReports(len(_running(scene)))
        if self.seen != "left":  # The model has no graceful leave.
            _facts(scene).listeners.append(self._take)

    def _selected(self) -> Mask:
        return _facts(self.scene).nodes.selected((self.of,))

    def _take(self, reports: ReportBatch) -> None:
        is_wanted = reports.is_failed == (self.seen == "failed")
        self._reports.add(reports, is_wanted & self._selected()[reports.subjects])

    def judge(self) -> Judgement:
        missing = self._reports.first_missing(self._selected(), _running(self.scene))
        if missing or not (times := self._reports.of(self._selected())):
            return Judgement(False)
        holds = all(np.ptp(one) <= self.max for one in times)
        return Judgement(holds, since=max(float(one.max()) for one in times))

    def measured(self) -> str:
        if missing := self._reports.first_missing(self._selected(), _running(self.scene)):
            return _missing_reports(missing, self.scene, self.seen)
        spreads = [float(np.ptp(one)) for one in self._reports.of(self._selected())]
        nodes = _facts(self.scene).nodes.some(where(self._selected()))
        return self.spread_text(nodes, max(spreads)) if spreads else failures.NO_OBSERVER


class _FalsePositives(failures.FalsePositivesCheck, tag="false-positives"):
    def begin(self, scene: Scene) -> None:
        CheckKind.begin(self, scene)
        self._before = _facts(scene).false_positives

    def judge(self) -> Judgement:
        scene = self.scene
        looked = scene.backend.now > scene.start and int(np.count_nonzero(_running(scene))) > 1
        return Judgement(_facts(scene).false_positives - self._before <= self.max, looked=looked)

    def measured(self) -> str:
        facts = _facts(self.scene)
        count = facts.false_positives - self._before
        if not count:
            return failures.NO_FALSE_POSITIVES
        return f"{plural(count, 'false positive')}, the last: {facts.last_false_positive}"


class _HealthScore(HealthScoreCheck, tag="health-score"):
    def _health(self) -> Ints:
        return _facts(self.scene).cluster.members.health * _running(self.scene)

    def judge(self) -> Judgement:
        looked = bool(_running(self.scene).any())
        return Judgement(int(self._health().max()) <= self.max, looked=looked)

    def measured(self) -> str:
        health = self._health()
        over = _facts(self.scene).nodes.some(where(health > self.max))
        return f"the worst local health score was {health.max()}" + (f", at {over}" if over else "")


_KINDS = _Converged, _Status, _Agree, _Detected, _Dissemination, _FalsePositives, _HealthScore
MODEL_CHECKS: dict[str, type[CheckKind]] = {
    word_of(kind): kind for kind in (*_KINDS, failures.FlapsCheck)
}


def modelled(check: CheckKind) -> CheckKind:
    """Return the model's implementation of a check, with the same arguments."""
    return MODEL_CHECKS[word_of(type(check))](**msgspec.structs.asdict(check))
