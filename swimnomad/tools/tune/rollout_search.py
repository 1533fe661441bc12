"""Finds the procedure that makes a rollout safe: what it waits for, a leave, and then settings.

A rollout is safe if every run passes its checks, always has a running node, and keeps its quorum in
Raft or in the hash ring. A cluster that has neither must have no flap.
A procedure whose safety is unknown is searched like a safe one, but is never called safe.

The outage does not fall steadily with the pause, so every pause is tried in turn. A candidate is
dropped at its first unsafe run, or after a few runs if it cannot replace the best one so far.
"""

import statistics
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from time import monotonic  # noqa: TID251 - only for the time limit
from typing import Literal, get_args

import msgspec
from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.errors import OperationError
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind
from swimnomad.scenario.steps.loops import map_steps
from swimnomad.scenario.steps.rollout import Readiness, RolloutStep, rollout_of
from swimnomad.tools.batch.many import Job, run_jobs
from swimnomad.tools.batch.rollouts import describe_safety, rollout_outcome
from swimnomad.tools.batch.runs_summary import harm_sentences
from swimnomad.tools.batch.sample import sample_of
from swimnomad.tools.engines import Engine, in_order

PAUSES = (10.0, 20.0, 30.0, 45.0, 60.0, 90.0, 120.0, 180.0, 240.0, 300.0)
READINESS: tuple[Readiness, ...] = get_args(Readiness)
"""The conditions for which a rollout can wait, the weakest first."""
RUNS = 20
"""The number of runs that show a procedure to be safe."""
FEW_RUNS = 4
"""The number of first runs that rule out a shorter median outage, if none of them has one."""
GRACE = 30.0
"""Seconds to allow for a graceful leave, if the current grace period is too short."""
BETTER_FACTOR, BETTER_SECONDS = 0.7, 2.0
"""Minimum reduction of the median outage that justifies another change."""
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
    """The runs of one procedure. The outages are null without Raft or a ring."""

    procedure: Procedure
    runs: int
    unsafe_runs: int
    failed_runs: int
    """The number of unsafe runs that failed a check."""
    median_outage_s: float | None
    worst_outage_s: float | None
    flaps_per_run: float
    duration_s: float
    is_lower_bound: bool = False
    """Whether an outage had not ended when its run did. An unsafe candidate's run ends early."""
    cannot_win: bool = False
    """Whether it was dropped, though safe so far, because its outage was not clearly shorter."""
    summary: tuple[str, ...] = ()
    """What happened, in the order of harm."""
    unknown_runs: int = 0
    """The number of runs that were not unsafe, but do not prove the procedure safe."""
    safety: str = ""
    """A clause that says in how many runs it was unsafe, unknown or safe."""

    @property
    def is_viable(self) -> bool:
        """Whether it has had all its runs, and none was unsafe."""
        return self.runs == RUNS and not self.unsafe_runs


class RolloutChoice(Value, frozen=True):
    """The result of a search."""

    current: Trial
    recommended: Trial
    alternatives: tuple[Trial, ...]
    """Safe alternatives to the recommended procedure."""
    candidates: tuple[Trial, ...]
    is_complete: bool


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
        on_trial: Called with each finished trial.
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
        on_trial: Callable[[Trial], None] = lambda _: None,
    ) -> None:
        rollout = rollout_of(scenario)
        assert rollout is not None
        self._scenario, self._engine, self._seed = scenario, engine, seed
        self._deadline = monotonic() + time_limit
        self._levers, self._on_progress, self._on_trial = levers, on_progress, on_trial
        pause = rollout.ready_after if levers.pause == "readiness" else rollout.pause
        self._current = Procedure(pause, rollout.how == "leave", rollout.grace, ready=rollout.ready)
        self._trials: list[Trial] = []
        self._safe: list[Trial] = []
        """The best safe trial of each kind of change, the smallest change first."""

    def run(self) -> RolloutChoice:
        """Search until done, out of time or interrupted.

        Raises:
            OperationError: If the search ended before it had evaluated the current procedure.
        """
        is_complete, extras = False, list[Trial]()
        try:
            self._search()
            extras += self._with_quick_elections()
            is_complete = True
        except _TimeLimitReached, KeyboardInterrupt:
            if not self._trials:
                text = "stopped before any result was available"
                raise OperationError(text, may_have_happened=False) from None
        best = self._best()
        others = (*(trial for trial in self._safe if trial is not best), *extras)
        return RolloutChoice(self._trials[0], best, others, tuple(self._trials), is_complete)

    def _search(self) -> None:
        current = self._try(self._current)
        if current.is_viable:
            self._safe.append(current)
        else:
            self._add_paced(self._current)
        leaving = self._with_leave()
        if leaving != self._current:
            self._add_paced(leaving)
        for settings in _SETTINGS:
            if not self._safe and self._can_change(settings):
                self._add_paced(replace(leaving, settings={**leaving.settings, **settings}))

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

    def _add_paced(self, procedure: Procedure) -> None:
        """Find the safe ways to pace a procedure, the smallest change first."""
        ways = (self._weakest_safe_gate, self._shortest_safe)
        for find in ways if self._levers.prefers_gate else reversed(ways):
            self._safe += find(procedure)

    def _weakest_safe_gate(self, procedure: Procedure) -> list[Trial]:
        """Return the first safe trial that waits for more than the procedure does, if any."""
        if not (self._scenario.cluster.raft and self._try(procedure).unsafe_runs):
            return []
        stronger = READINESS[READINESS.index(procedure.ready) + 1 :]
        gates = (ready for ready in self._levers.gates if ready in stronger)
        trials = (self._try(replace(procedure, ready=ready)) for ready in gates)
        weakest = next((trial for trial in trials if not trial.unsafe_runs), None)
        return [weakest] if weakest and weakest.is_viable else []

    def _shortest_safe(self, procedure: Procedure) -> list[Trial]:
        """Return the shortest safe pause whose successor is safe too, since real timings vary.

        The successor follows it if its outage is much shorter. If the pause cannot win, there is
        no result.
        """
        previous = None
        longer = [one for one in PAUSES if one > procedure.pause_s and self._levers.pause != "none"]
        for pause in (procedure.pause_s, *longer):
            # A successor only has to be safe, so it gets all its runs.
            trial = self._try(replace(procedure, pause_s=pause), must_win=previous is None)
            if previous and trial.is_viable:
                return [previous, trial] if _is_better(trial, previous) else [previous]
            if trial.cannot_win:
                return []
            previous = trial if trial.is_viable else None
        return [previous] if previous else []

    def _with_quick_elections(self) -> Iterator[Trial]:
        best = self._best()
        if best.is_viable and self._scenario.cluster.raft and self._can_change(_QUICK_ELECTIONS):
            settings = {**best.procedure.settings, **_QUICK_ELECTIONS}
            trial = self._try(replace(best.procedure, settings=settings))
            yield from [trial] if trial.is_viable and _is_better(trial, best) else ()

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
        for trial in larger_changes:
            if _is_better(trial, best):
                best = trial
        return best

    def _try(self, procedure: Procedure, *, must_win: bool = True) -> Trial:
        """Return the trial of a procedure. The current one gets all its runs, to their ends."""
        for trial in self._trials:
            if trial.procedure == procedure:
                return trial
        self._on_progress(procedure)
        rival = self._best() if self._safe and must_win else None
        results: list[Result] = []
        is_dropped = False

        def jobs() -> Iterator[Job]:
            scenario = with_procedure(self._scenario, procedure, self._levers)
            options = RunOptions(has_journal=False, stops_if_hopeless=bool(self._trials))
            for seed in range(self._seed, self._seed + RUNS):
                if is_dropped:
                    return
                yield Job(scenario, seed, options)

        # In seed order, so that the outcome does not depend on the number of workers.
        with closing(in_order(run_jobs(self._engine, jobs()))) as finished:
            for result in finished:
                if monotonic() > self._deadline:
                    raise _TimeLimitReached
                if not is_dropped:  # Stopping a worker would cost more than its last run.
                    results.append(result)
                    is_unsafe = bool(self._trials) and rollout_outcome(result) == "failed"
                    is_dropped = is_unsafe or _cannot_win(results, rival)
        self._trials.append(_trial_of(procedure, results))
        self._on_trial(self._trials[-1])
        return self._trials[-1]


def _outage(run: Result) -> float | None:
    """Return a run's longest write outage or, with a ring, its longest time without a quorum."""
    if run.write_outage_s is not None or run.ring_write_outage_s is None:
        return run.write_outage_s
    return max((one.length_s for one in run.ring_outages), default=0.0)


def _better_outage(rival: Trial) -> float:
    """Return the longest outage that is clearly shorter than a trial's median, in seconds."""
    outage = rival.median_outage_s or 0.0
    return min(BETTER_FACTOR * outage, outage - BETTER_SECONDS)


def _is_better(trial: Trial, other: Trial) -> bool:
    return (trial.median_outage_s or 0.0) <= _better_outage(other)


def _cannot_win(results: Sequence[Result], rival: Trial | None) -> bool:
    """Return whether the first runs all miss a better outage, or more than half of all do."""
    if rival is None or len(results) == RUNS:
        return False
    misses = sum((_outage(run) or 0.0) > _better_outage(rival) for run in results)
    return misses == len(results) == FEW_RUNS or misses > RUNS / 2


def _trial_of(procedure: Procedure, results: Sequence[Result]) -> Trial:
    outages = [outage for outage in map(_outage, results) if outage is not None]
    outcomes = [rollout_outcome(run) for run in results]
    unsafe_runs = outcomes.count("failed")
    return Trial(
        procedure=procedure,
        runs=len(results),
        unsafe_runs=unsafe_runs,
        failed_runs=sum(run.outcome == "failed" for run in results),
        median_outage_s=statistics.median_low(outages) if outages else None,
        worst_outage_s=max(outages, default=None),
        flaps_per_run=statistics.fmean(run.flaps for run in results),
        duration_s=round(statistics.median(run.cluster_seconds for run in results), 3),
        is_lower_bound=any(
            run.write_outage_is_lower_bound or run.ring_outage_is_lower_bound for run in results
        ),
        cannot_win=len(results) < RUNS and not unsafe_runs,
        summary=tuple(harm_sentences(sample_of(results))),
        unknown_runs=outcomes.count("unknown"),
        safety=describe_safety(results),
    )
