"""Finds the procedure that makes a rollout safe: what it waits for, a leave, and then settings.

A rollout is safe if every run passes its checks and keeps its quorum or, without Raft, has no flap.
The outage does not fall steadily with the pause, so every pause is tried in turn.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from time import monotonic  # noqa: TID251 - only for the time limit
from typing import Literal, get_args

import msgspec
from msgspec.structs import replace

from swimnomad.base.names import Value
from swimnomad.errors import OperationError
from swimnomad.scenario.runtime.kinds import Scenario, StepKind
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.steps.loops import all_steps, map_steps
from swimnomad.scenario.steps.rollout import Readiness, RolloutStep
from swimnomad.tools.batch.many import Job, run_jobs
from swimnomad.tools.engines import Engine

PAUSES = (10.0, 20.0, 30.0, 45.0, 60.0, 90.0, 120.0, 180.0, 240.0, 300.0)
READINESS: tuple[Readiness, ...] = get_args(Readiness)
"""The conditions for which a rollout can wait, the weakest first."""
RUNS, BATCH = 20, 4
"""The number of runs that show a procedure to be safe, and after how many it may be rejected."""
GRACE = 30.0
"""Seconds to allow for a graceful leave, if the current grace period is too short."""
BETTER_FACTOR, BETTER_SECONDS = 0.7, 2.0
"""By how much a further change must shorten the median outage to be worth making."""
_SETTINGS: Sequence[dict[str, object]] = (
    {"dead_node_reclaim_time": 1.0},
    {"server_stabilization_time": 2.0},
    {"suspicion_mult": 2},
)
"""The changes that let a restarted node take part sooner."""
_QUICK_ELECTIONS: dict[str, object] = {"raft_multiplier": 1}


class Procedure(Value, frozen=True):
    """A way to do a rollout. Times are in seconds."""

    pause_s: float
    leaves: bool
    grace_s: float
    settings: dict[str, object] = msgspec.field(default_factory=dict)
    """The settings that are changed beforehand."""
    ready: Readiness = "running"
    """What a restarted node must reach before the next one stops."""


PauseMeans = Literal["pause", "readiness", "none"]


class Levers(Value, frozen=True, kw_only=True):
    """What a search may change. The defaults suit a rollout that the user's own script makes."""

    pause: PauseMeans = "pause"
    """What makes a pause: the step's `pause`, a delay of readiness, or nothing."""
    gates: tuple[Readiness, ...] = ("voter",)
    """The conditions for which a rollout with Raft can be made to wait, the weakest first."""
    prefers_gate: bool = False
    """Whether such a condition is a smaller change than a pause."""
    can_change_grace: bool = True
    with_leave: dict[str, object] = msgspec.field(default_factory=dict)
    """The settings that are changed together with a graceful leave."""


class Trial(Value, frozen=True):
    """The runs of one procedure. The outages are null without Raft."""

    procedure: Procedure
    runs: int
    unsafe_runs: int
    failed_runs: int
    """Those of the unsafe runs that failed a check."""
    median_outage_s: float | None
    worst_outage_s: float | None
    flaps_per_run: float
    duration_s: float

    @property
    def is_safe(self) -> bool:
        """Whether it has had all its runs, and none was unsafe."""
        return self.runs == RUNS and not self.unsafe_runs


class RolloutChoice(Value, frozen=True):
    """The result of a search."""

    current: Trial
    recommended: Trial
    alternatives: tuple[Trial, ...]
    """Other safe procedures that are worth knowing."""
    candidates: tuple[Trial, ...]
    is_complete: bool


def rollout_of(scenario: Scenario) -> RolloutStep | None:
    """Return the first rollout of a scenario, if it has one."""
    steps = (step.args for step in all_steps(scenario.steps))
    return next((args for args in steps if isinstance(args, RolloutStep)), None)


def with_procedure(scenario: Scenario, procedure: Procedure, levers: Levers) -> Scenario:
    """Return the scenario with a procedure."""

    def change(args: StepKind) -> StepKind:
        if not isinstance(args, RolloutStep):
            return args
        how = "leave" if procedure.leaves else "kill"
        args = replace(args, how=how, grace=procedure.grace_s, ready=procedure.ready)
        if levers.pause == "readiness":
            return replace(args, ready_after=procedure.pause_s)
        if procedure.pause_s == args.pause:
            return args
        # Any event can end a controller's delay, so a new pause must be long enough without it.
        return replace(args, pause=procedure.pause_s, poll=0.0)

    overrides = {**scenario.cluster.overrides, **procedure.settings}
    cluster = replace(scenario.cluster, overrides=overrides)
    return replace(scenario, cluster=cluster, steps=tuple(map_steps(scenario.steps, change)))


class _TimeLimitReached(Exception):
    pass


class RolloutSearch:
    """One search.

    Args:
        scenario: A scenario with a rollout.
        engine: Executes the runs.
        seed: The first random seed.
        time_limit: Seconds of wall-clock time.
        levers: What it may change.
        on_progress: Called with each procedure before it is tried.
    """

    def __init__(
        self,
        scenario: Scenario,
        engine: Engine,
        *,
        seed: int,
        time_limit: float,
        levers: Levers,
        on_progress: Callable[[Procedure], None] = lambda _: None,
    ) -> None:
        rollout = rollout_of(scenario)
        assert rollout is not None
        self._scenario, self._engine, self._seed = scenario, engine, seed
        self._deadline = monotonic() + time_limit
        self._levers, self._on_progress = levers, on_progress
        pause = rollout.ready_after if levers.pause == "readiness" else rollout.pause
        self._current = Procedure(pause, rollout.how == "leave", rollout.grace, ready=rollout.ready)
        self._trials: list[Trial] = []
        self._safe: list[Trial] = []
        """The best safe trial of each kind of change, the smallest change first."""

    def run(self) -> RolloutChoice:
        """Search until done, out of time or interrupted.

        Raises:
            OperationError: If that was before the current procedure had been evaluated.
        """
        is_complete, extras = False, list[Trial]()
        try:
            self._search()
            extras += self._with_quick_elections()
            is_complete = True
        except (_TimeLimitReached, KeyboardInterrupt):
            if not self._trials:
                text = "stopped before any result was available"
                raise OperationError(text, may_have_happened=False) from None
        best = self._best()
        others = (*(trial for trial in self._safe if trial is not best), *extras)
        return RolloutChoice(self._trials[0], best, others, tuple(self._trials), is_complete)

    def _search(self) -> None:
        current = self._try(self._current, is_thorough=True)
        self._safe += [current] if current.is_safe else self._paced(self._current)
        leaving = self._with_leave()
        if leaving != self._current:
            self._safe += self._paced(leaving)
        for settings in _SETTINGS:
            if not self._safe and self._can_change(settings):
                self._safe += self._paced(
                    replace(leaving, settings={**leaving.settings, **settings})
                )

    def _with_leave(self) -> Procedure:
        """Return the current procedure with a graceful leave, if there can be time for it."""
        current, shutdown = self._current, self._scenario.cluster.definition.shutdown
        has_time = current.grace_s >= max(shutdown.announced_after, shutdown.leave_time)
        if not (has_time or self._levers.can_change_grace):
            return current
        paired = self._levers.with_leave
        settings = paired if not current.leaves and self._can_change(paired) else {}
        grace = current.grace_s if has_time else GRACE
        return replace(current, leaves=True, grace_s=grace, settings=settings)

    def _paced(self, procedure: Procedure) -> list[Trial]:
        """Return the safe ways to pace a procedure, the smallest change first."""
        gated = [] if self._try(procedure).is_safe else self._weakest_safe_gate(procedure)
        paused = self._shortest_safe(procedure)
        return gated + paused if self._levers.prefers_gate else paused + gated

    def _weakest_safe_gate(self, procedure: Procedure) -> list[Trial]:
        """Return the first safe trial that waits for more than the procedure does, if any."""
        if not self._scenario.cluster.raft:
            return []
        stronger = READINESS[READINESS.index(procedure.ready) + 1 :]
        gates = (ready for ready in self._levers.gates if ready in stronger)
        trials = (self._try(replace(procedure, ready=ready)) for ready in gates)
        return next(([trial] for trial in trials if trial.is_safe), [])

    def _shortest_safe(self, procedure: Procedure) -> list[Trial]:
        """Return the shortest safe pause whose successor is safe too, since real timings vary.

        The successor follows it if its outage is much shorter.
        """
        previous = None
        longer = [one for one in PAUSES if one > procedure.pause_s and self._levers.pause != "none"]
        for pause in (procedure.pause_s, *longer):
            trial = self._try(replace(procedure, pause_s=pause))
            if previous and trial.is_safe:
                return [previous, trial] if _is_better(trial, previous) else [previous]
            previous = trial if trial.is_safe else None
        return [previous] if previous else []

    def _with_quick_elections(self) -> Iterator[Trial]:
        best = self._best()
        if best.is_safe and self._scenario.cluster.raft and self._can_change(_QUICK_ELECTIONS):
            settings = {**best.procedure.settings, **_QUICK_ELECTIONS}
            trial = self._try(replace(best.procedure, settings=settings))
            yield from [trial] if trial.is_safe and _is_better(trial, best) else ()

    def _can_change(self, settings: dict[str, object]) -> bool:
        cluster = self._scenario.cluster
        now = cluster.definition.values(
            {**cluster.settings, **cluster.agent_values}, cluster.profile
        )
        changeable = cluster.definition.changeable
        return all(name in changeable and now[name] != value for name, value in settings.items())

    def _best(self) -> Trial:
        if not self._safe:  # Few runs cannot show that another procedure is better.
            complete = (trial for trial in self._trials if trial.runs == RUNS)
            return min(complete, key=lambda trial: trial.unsafe_runs)
        best, *larger_changes = self._safe
        return next((trial for trial in larger_changes if _is_better(trial, best)), best)

    def _try(self, procedure: Procedure, *, is_thorough: bool = False) -> Trial:
        for trial in self._trials:
            if trial.procedure == procedure:
                return trial
        self._on_progress(procedure)
        scenario = with_procedure(self._scenario, procedure, self._levers)
        results: list[Result] = []
        while len(results) < RUNS and (is_thorough or all(map(_is_safe, results))):
            if monotonic() > self._deadline:
                raise _TimeLimitReached
            first = self._seed + len(results)
            jobs = (Job(scenario, seed, has_journal=False) for seed in range(first, first + BATCH))
            with closing(run_jobs(self._engine, jobs)) as finished:
                results += [result for _, result in finished]
        self._trials.append(_trial_of(procedure, results))
        return self._trials[-1]


def _is_safe(result: Result) -> bool:
    if result.write_outage_s is None:
        return result.passed and not result.flaps
    return result.passed and not any(one.lost_quorum for one in result.write_outages)


def _is_better(trial: Trial, other: Trial) -> bool:
    new, old = trial.median_outage_s or 0.0, other.median_outage_s or 0.0
    return new <= min(BETTER_FACTOR * old, old - BETTER_SECONDS)


def _trial_of(procedure: Procedure, results: Sequence[Result]) -> Trial:
    outages = [run.write_outage_s for run in results if run.write_outage_s is not None]
    return Trial(
        procedure=procedure,
        runs=len(results),
        unsafe_runs=sum(not _is_safe(run) for run in results),
        failed_runs=sum(not run.passed for run in results),
        median_outage_s=round(statistics.median(outages), 3) if outages else None,
        worst_outage_s=max(outages, default=None),
        flaps_per_run=statistics.fmean(run.flaps for run in results),
        duration_s=round(statistics.median(run.cluster_seconds for run in results), 3),
    )
