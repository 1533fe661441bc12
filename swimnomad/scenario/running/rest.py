"""Decides whether a run can end, from what the parts of its cluster report; see `sim/rest.py`.

A run waits for each unrest for as long as the cluster makes progress. It gives up on one that has
outlasted its patience, and its checks then say for how long they were observed.

A disturbance without an end, such as packet loss, never lets the cluster rest. The run observes it
for as long as the slowest part needs. After that, it waits only for the unrest that cannot recur.

None of this depends on the scenario's checks.
"""

import math
from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

from swimnomad.scenario.expect.flap_text import fault_noun
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.faults import CRASH, LEAVE, NETWORK_LOSS, NETWORK_STALL, PAUSE, Fault
from swimnomad.scenario.facts.sides import sides_of
from swimnomad.scenario.results.executed import ExecutedStep
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.spec.wiring import is_reliable
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, all_steps
from swimnomad.sim.rest import HORIZON, LONG_WAIT, Calm, Sign, Unrest


class Disturbance(NamedTuple):
    """Something that never lets the cluster rest."""

    noun: str
    start: float
    blocks_links: bool = False
    """Whether it blocks links, rather than affecting packets or timers at random."""


class Rest:
    """The state of a run in which no further step runs, and no fault starts or ends.

    Args:
        scenario: The run's scenario.
        backend: Its cluster.
        facts: Its facts.
        steps: The steps that have been executed.
        unfinished: The steps that are still running in the background.
        calm_since: The time of the most recent step or fault change.
    """

    def __init__(
        self,
        scenario: Scenario,
        backend: Backend,
        facts: Facts,
        steps: Sequence[ExecutedStep],
        unfinished: Sequence[Action],
        calm_since: float,
    ) -> None:
        self.calm_since = calm_since
        self._scenario, self._backend, self._facts = scenario, backend, facts
        self._steps, self._unfinished = steps, unfinished

    @property
    def last_change(self) -> str:
        """What happened at `calm_since`, as part of a sentence."""
        return "its last step or fault" if self._steps else "the cluster was started"

    @cached_property
    def _calm(self) -> Calm:
        is_whole = not (self._facts.faults.active_cuts() or self._facts.nodes.labels)
        sides = None if is_whole else sides_of(self._facts)
        return Calm(self.calm_since, sides, routine_writes=1 if self._scenario.drill else 0)

    def unrest(self) -> Iterator[Unrest]:
        """Yield what the parts report now, unless no check can see it."""
        for part in self._backend.parts:
            yield from (one for one in part.unrest(self._calm) if one.sign > Sign.HARMLESS)

    def is_awaited(self, unrest: Unrest, progress: float) -> bool:
        """Return whether a run waits for an unrest, if it last made progress at this time."""
        if unrest.sign is Sign.REMOVAL or (self.disturbance and unrest.can_recur):
            return False
        return self._backend.now < progress + unrest.patience - EPSILON

    # --- disturbances without an end --------------------------------------------------------------

    @cached_property
    def disturbance(self) -> Disturbance | None:
        """The most recent disturbance that never ends, if there is one."""
        return max(self._disturbances(), key=lambda one: one.start, default=None)

    def _disturbances(self) -> Iterator[Disturbance]:
        faults, now = self._facts.faults, self._backend.now
        for fault in faults.since(now):
            if fault.end <= now or fault.kind in (CRASH, LEAVE, PAUSE):
                continue
            if fault.other_side is None:
                if fault.kind.word not in (NETWORK_LOSS.word, NETWORK_STALL.word):
                    yield Disturbance(_noun(fault), fault.start, fault.links is not None)
            elif self._calm.sides is None:
                noun = "a partial partition" if fault.kind.word == "partition" else _noun(fault)
                yield Disturbance(noun, fault.start, blocks_links=True)
        for step in self._first_executions:
            if self._scenario.duration and step.args.recurs_until_the_end:
                yield Disturbance("recurring faults", step.time)
        for action in self._unfinished:
            if _disturbing_steps(action):
                yield Disturbance("a background step that had not finished", action.at)
        timeout = self._scenario.cluster.serf_config.swim.probe_timeout
        if not is_reliable(self._scenario.network, timeout):
            yield Disturbance("an unreliable network", faults.origin)
        if self._facts.nodes.has_outside:
            yield Disturbance("members outside the simulator", faults.origin)
        for part in self._backend.parts:
            if noun := part.disturbance():
                yield Disturbance(noun, faults.origin)

    @cached_property
    def observed_until(self) -> float:
        """The time until which a disturbance is observed, so that each timer has had its turn."""
        if self.disturbance is None:
            return -math.inf
        parts = self._backend.parts
        seconds = max(part.period for part in parts) + max(part.reaction_time for part in parts)
        return self.calm_since + min(seconds, HORIZON)

    # --- the end of a run -------------------------------------------------------------------------

    @cached_property
    def _remaining(self) -> list[Unrest]:
        return sorted(self.unrest(), key=lambda one: -one.sign)

    def remaining(self, check: CheckKind, *, has_passed: bool) -> list[Unrest]:
        """Return the unrest that can change a verdict if the run ends now, the strongest first."""
        return [
            unrest
            for unrest in self._remaining
            if (not unrest.aspect or unrest.aspect in check.READS)
            and (unrest.sign > Sign.REMOVAL or check.sees_removals(has_passed=has_passed))
        ]

    def cut_short(self, check: CheckKind, *, has_passed: bool) -> str:
        """Return what a run that ends now should have waited for; empty if it was long enough.

        Each fault must once have had the time to fail the check, and a check that fails must have
        had the time to recover. After that, only a state that is seen to be changing counts.
        """
        executed = {id(step.args) for step in self._first_executions}
        planned = (args for action in self._unfinished for args in _disturbing_steps(action))
        if any(id(args) not in executed for args in planned):
            return "a background step to finish"
        now = self._backend.now
        awaited = [
            unrest
            for unrest in self.remaining(check, has_passed=has_passed)
            if self.is_awaited(unrest, self.calm_since)
            and now < self.calm_since + HORIZON
            and unrest.due <= now + LONG_WAIT
        ]
        cluster = self._scenario.cluster
        bound = cluster.bound(self._facts.nodes.count)
        if has_passed:
            is_early = now < self._last_new_change() + check.reaction_time(cluster, bound) - EPSILON
        else:
            is_early = now < self.calm_since + check.time_needed(cluster, bound) - EPSILON
        if self.disturbance:
            is_early = is_early and now < self.observed_until - EPSILON
            return f"the effects of {self.disturbance.noun}" if is_early else ""
        reads_statuses = check.KIND in ("state", "story") and check.READS != ("raft",)
        least = Sign.HIDDEN if is_early else Sign.STATUS if reads_statuses else Sign.MISJUDGED
        return next((unrest.text for unrest in awaited if unrest.sign >= least), "")

    def _last_new_change(self) -> float:
        """Return when a step last acted for the first time, or its nodes could be heard again."""
        times = [self.disturbance.start if self.disturbance else -math.inf]
        for step in self._first_executions:
            fault, now = step.fault, self._backend.now
            has_returned = fault and fault.end <= now and (fault.links or fault.kind.silences)
            times.append(fault.end if fault and has_returned else step.time)
        return max(times)

    @cached_property
    def _first_executions(self) -> list[ExecutedStep]:
        """The first execution of each step that can disturb the cluster."""
        firsts = {id(step.args): step for step in reversed(self._steps) if step.args.DISTURBS}
        return list(firsts.values())


def _disturbing_steps(action: Action) -> list[StepKind]:
    """Return the steps of an action, or of its loop, that can disturb the cluster."""
    return [step.args for step in all_steps((action.step,)) if step.args.DISTURBS]


def _noun(fault: Fault) -> str:
    return fault.kind.noun or fault_noun(fault.kind.word, "a fault")
