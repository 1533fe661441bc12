"""Shrink a failing schedule by removing everything that the failure does not depend on.

There are four passes, most useful first: drop steps, drop nodes, simplify arguments and times, and
reset cluster settings. They repeat until nothing changes or the run budget is spent. A candidate is
accepted if it is a valid scenario, all its steps succeed, and it violates the same invariant with
the same seed.

Steps are dropped by delta debugging (Zeller and Hildebrandt, TSE 2002).
"""

import math
from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import Any

import msgspec

from swimnomad.base.latency import Latency
from swimnomad.base.values import Value
from swimnomad.errors import SwimnomadError
from swimnomad.features.apps.keys import AppKeys
from swimnomad.scenario.files.validate import problems
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.target_fields import target_fields
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.scenario.steps.links import ShareStep
from swimnomad.tools.explore.repertoire import finished_checks, own_invariants, requires_recovery
from swimnomad.tools.explore.schedules import CONVERGES, INVARIANTS_HOLD
from swimnomad.tools.explore.trial import (
    DIVERGED,
    LINEARIZABLE,
    LOST_WRITES,
    BrokenInvariant,
    run_trial,
)

RUNS_MAX = 400
"""Maximum number of runs spent on shrinking one failure."""
PROGRAM_RUNS_MAX = 40
"""The same with programs, whose runs take many times longer."""
SHARES = (1.0, 0.5, 0.1)
_FIXED_FIELDS = (
    *("nodes", "regions"),
    *("program", "programs", "kind"),
)
"""The fields of a cluster that say what is being tested."""
TIMES = (1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 60.0, 90.0, 120.0, 180.0, 300.0)
"""Round durations in seconds, which the shrinker prefers."""
AT_DIGITS = 2
"""Number of ways to round the time of a step: to seconds, and to tenths."""
PLAIN_SEED = 1
"""The default seed of `run`."""

replace = msgspec.structs.replace


class Shrunk(Value, frozen=True):
    """A shrunk scenario, its failure, and the number of runs spent on shrinking it."""

    scenario: Scenario
    seed: int
    failure: BrokenInvariant
    runs: int


class Shrinker:
    """A shrinker for one failure.

    Args:
        scenario: A scenario that fails with `seed` when run for `seconds`.
        seed: Random seed.
        failure: The violation to preserve.
        seconds: Duration of the failing run.
        on_run: Called after each run with the number of runs so far.
    """

    def __init__(
        self,
        scenario: Scenario,
        seed: int,
        failure: BrokenInvariant,
        seconds: float,
        on_run: Callable[[int], None] | None = None,
    ) -> None:
        self._tests = expect = finished_checks(scenario)
        if recovers := requires_recovery(scenario):
            expect = (
                scenario.expect
                if failure.invariant in (LINEARIZABLE, LOST_WRITES)
                else INVARIANTS_HOLD
            )
        elif not scenario.cluster.runs_own_code:
            expect = INVARIANTS_HOLD
        elif failure.invariant == DIVERGED:
            expect = (*expect, replace(CONVERGES, within=None))
        broken = (one for one in own_invariants(scenario) if one.word == failure.invariant)
        expect = (*(one for one in expect if not one.args.code), *broken)
        self._best = replace(scenario, expect=expect)
        if not (self._tests or recovers) or failure.invariant == DIVERGED:  # Nothing else ends it.
            self._best = replace(self._best, duration=float(math.ceil(seconds)))
        self._runs_max = runs_max(scenario.cluster)
        self._seed = seed
        self._failure = failure
        self._on_run = on_run
        self._runs = 0
        self._tried: dict[bytes, None] = {}

    def shrink(self) -> Shrunk:
        """Run all passes and return the smallest failing scenario found."""
        while self._runs < self._runs_max:
            before = self._best
            self._drop_steps()
            self._descend(_closed_gaps)
            for candidates in (_fewer_nodes, _plainer_steps, _rounder_times, _plainer_cluster):
                self._descend(candidates)
            if self._best == before:
                break
        if not self._best.cluster.runs_own_code:
            # Once the bug is fixed, a file that ends too early would be unknown instead of passing.
            self._runs_max = self._runs + 2
            self._attempt(replace(self._best, duration=0.0))
        if self._attempt(self._best, PLAIN_SEED):
            self._seed = PLAIN_SEED
        return self.shrunk

    @property
    def shrunk(self) -> Shrunk:
        """The smallest failing scenario found so far, initially the original."""
        return Shrunk(self._best, self._seed, self._failure, self._runs)

    def _attempt(self, candidate: Scenario, seed: int | None = None) -> bool:
        """Run a candidate unless it was already tried, and keep it if it fails in the same way."""
        key = msgspec.json.encode((candidate, seed or self._seed))
        if key in self._tried or self._runs >= self._runs_max:
            return False
        # Skip candidates that the loader would reject, such as healing a removed step. They might
        # fail in the same way here, but the saved file could not reproduce the failure.
        if any(problems(candidate, "sim")):
            return False
        # A test may rightly fail under a fault that never ends.
        if self._tests and _endless_faults(candidate) > _endless_faults(self._best):
            return False
        self._tried[key] = None
        self._runs += 1
        if self._on_run:
            self._on_run(self._runs)
        try:
            # The saved file would not be extended either.
            outcome = run_trial(candidate, seed or self._seed, may_extend=False)
        except SwimnomadError:  # The reduced scenario is invalid.
            return False
        failure = outcome.failure
        if failure is None or failure.invariant != self._failure.invariant or outcome.cut_short:
            return False
        self._best, self._failure = candidate, failure
        return True

    def _drop_steps(self) -> None:
        size = max(len(self._best.steps) // 2, 1)
        while size:
            start = 0
            while start < len(self._best.steps):
                if not self._attempt(_without_steps(self._best, start, start + size)):
                    start += size
            size //= 2

    def _descend(self, candidates: Callable[[Scenario], Iterator[Scenario]]) -> None:
        """Repeatedly accept the first candidate that still fails, until none does."""
        while any(self._attempt(one) for one in candidates(self._best)):
            pass


def runs_max(cluster: ScenarioCluster) -> int:
    """Return the number of runs that shrinking one failure may take."""
    return PROGRAM_RUNS_MAX if cluster.runs_commands else RUNS_MAX


def _endless_faults(scenario: Scenario) -> int:
    """Return the number of faults that neither expire nor have a later step that ends them."""

    def ends(later: StepKind, fault: StepKind) -> bool:
        has_same_nodes = getattr(later, "target", None) in (None, getattr(fault, "target", None))
        return fault.is_ended_by(type(later)) and has_same_nodes

    steps = [step.args for step in scenario.steps]
    return sum(
        bool(step.ENDED_BY)
        and not step.length
        and not any(ends(later, step) for later in steps[place + 1 :])
        for place, step in enumerate(steps)
    )


def without_step(scenario: Scenario, place: int) -> Scenario:
    """Remove one step while preserving the times of the others."""
    return _without_steps(scenario, place, place + 1)


def _without_steps(scenario: Scenario, start: int, end: int) -> Scenario:
    """Remove a range of steps while preserving the times of the others."""
    steps = list(scenario.steps)
    gone = sum(step.after for step in steps[start:end] if isinstance(step.after, float))
    if gone and end < len(steps):
        following = steps[end]
        if following.at is None and (following.after is None or isinstance(following.after, float)):
            steps[end] = replace(following, after=round((following.after or 0.0) + gone, 3))
    return replace(scenario, steps=(*steps[:start], *steps[end:]))


def _closed_gaps(scenario: Scenario) -> Iterator[Scenario]:
    """Yield the scenario without each timed step in turn, with the later steps in its place.

    This removes a step that only delays the application until the next fault strikes.
    """
    steps = scenario.steps
    for place, (step, following) in enumerate(pairwise(steps)):
        if step.at is not None and following.at is not None:
            gap = following.at - step.at
            later = [
                one if one.at is None else replace(one, at=round(one.at - gap, 6))
                for one in steps[place + 1 :]
            ]
            yield replace(scenario, steps=(*steps[:place], *later))


# --- nodes ----------------------------------------------------------------------------------------


def _fewer_nodes(scenario: Scenario) -> Iterator[Scenario]:
    """Yield the scenario with each node removed in turn and the rest renumbered."""
    cluster = scenario.cluster
    if len(cluster.node_regions) < 2 or cluster.runs_own_code:  # It may name its peers.
        return
    for victim, region in cluster.node_regions.items():
        groups = dict(cluster.by_region)
        nodes = groups[region]
        if isinstance(nodes, int):
            groups[region] = nodes - 1
        else:
            groups[region] = tuple(name for name in nodes if name != victim)
        if not groups[region]:
            del groups[region]
        fewer = (
            replace(cluster, regions=groups)
            if cluster.regions
            else replace(cluster, nodes=groups[region])
        )
        left = [name for name in cluster.node_regions if name != victim]
        renamed = dict(zip(left, fewer.node_regions, strict=True))
        steps = [
            replace(step, args=args)
            for step in scenario.steps
            if (args := _renamed(step.args, victim, renamed)) is not None
        ]
        yield replace(scenario, cluster=fewer, steps=tuple(steps))


def _renamed(args: Value, victim: str, renamed: dict[str, str]) -> Value | None:
    """Remove a node from step arguments and rename the rest; return None if no target remains."""
    changes: dict[str, Any] = {}
    for field in target_fields(type(args)):
        value = getattr(args, field)
        if isinstance(value, str) and value:
            if value == victim:
                return None
            changes[field] = renamed.get(value, value)
        elif value:
            changes[field] = tuple(renamed.get(name, name) for name in value if name != victim)
            if not changes[field]:
                return None
    return replace(args, **changes)


def _plainer_steps(scenario: Scenario) -> Iterator[Scenario]:
    for place, step in enumerate(scenario.steps):
        for args in _plainer_args(step.args):
            yield _with_step(scenario, place, replace(step, args=args))


def _plainer_args(args: Value) -> Iterator[Value]:
    """Yield variants of `args` with one argument reset to its default or simplified."""
    for field in msgspec.structs.fields(type(args)):
        value = getattr(args, field.name)
        is_drawn = field.name in ("by", "to") or (isinstance(args, StepKind) and args.SENDS)
        if field.default is not msgspec.NODEFAULT and value != field.default and not is_drawn:
            yield replace(args, **{field.name: field.default})
        if field.name == "rate" and isinstance(args, ShareStep):
            for share in SHARES:
                if value not in SHARES[: SHARES.index(share) + 1]:
                    yield replace(args, rate=share)
        elif field.name == "lasting" and value and value != math.ceil(value):
            yield replace(args, lasting=float(math.ceil(value)))
        elif field.name == "delay":
            for delay in _plainer_delays(value):
                yield replace(args, delay=delay)
        elif (
            field.name in target_fields(type(args)) and isinstance(value, tuple) and len(value) > 1
        ):
            for name in value:
                yield replace(args, **{field.name: (name,)})


def _plainer_delays(delay: Latency | float) -> Iterator[Latency | float]:
    if isinstance(delay, float):
        yield from _rounder(delay)
        return
    match delay.kind:
        case "trace" | "quantiles":
            longest = max(delay.values)
        case "uniform":
            longest = delay.b
        case _:
            longest = delay.a
    if delay.kind != "constant":
        yield Latency("constant", longest)
    else:
        for seconds in _rounder(longest):
            yield Latency("constant", seconds)


def _rounder_times(scenario: Scenario) -> Iterator[Scenario]:
    for place, step in enumerate(scenario.steps):
        if isinstance(step.after, float):
            yield _with_step(scenario, place, replace(step, after=None))
            for seconds in _rounder(step.after):
                yield _with_step(scenario, place, replace(step, after=seconds))
        elif step.at is not None:
            for digits in range(AT_DIGITS):
                if round(step.at, digits) != step.at:
                    yield _with_step(scenario, place, replace(step, at=round(step.at, digits)))
    for seconds in _rounder(scenario.duration) if scenario.duration else ():
        yield replace(scenario, duration=seconds)


def _rounder(seconds: float) -> Iterator[float]:
    """Yield rounder durations, shortest first.

    If `seconds` is already in `TIMES`, only shorter durations count as simpler.
    """
    yield from (time for time in TIMES if time < seconds)
    if seconds not in TIMES:
        yield from (time for time in TIMES if time > seconds)
        if seconds != math.ceil(seconds):
            yield float(math.ceil(seconds))


def _plainer_cluster(scenario: Scenario) -> Iterator[Scenario]:
    """Yield variants of the scenario with one cluster setting reset to its default."""
    if scenario.network != NetworkSpec():
        yield replace(scenario, network=NetworkSpec())
    for name in (overrides := scenario.cluster.overrides):
        fewer = {key: value for key, value in overrides.items() if key != name}
        yield replace(scenario, cluster=replace(scenario.cluster, overrides=fewer))
    app = scenario.cluster.of(AppKeys)
    usual = ScenarioCluster(product=scenario.cluster.product, feature_keys=(app,))
    for field in ScenarioCluster.__struct_fields__:
        if field not in _FIXED_FIELDS and getattr(scenario.cluster, field) != getattr(usual, field):
            cluster = replace(scenario.cluster, **{field: getattr(usual, field)})
            yield replace(scenario, cluster=cluster)


def _with_step(scenario: Scenario, place: int, step: TimedStep) -> Scenario:
    steps = scenario.steps
    return replace(scenario, steps=(*steps[:place], step, *steps[place + 1 :]))
