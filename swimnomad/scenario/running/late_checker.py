"""Starts the checks that a script adds after their step has run.

Such a check must get the result that it would have had in a scenario file. The facts are therefore
rewound, and the new check alone takes the inputs that it has missed.
"""

from contextlib import suppress

from msgspec.structs import replace

from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.expect.load import LoadCheck
from swimnomad.scenario.facts.topic import Change
from swimnomad.scenario.running.checker import Checker
from swimnomad.scenario.running.judges import SAMPLE_INTERVAL, Judge
from swimnomad.scenario.running.moments import Moment, Phase, StepPhase
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.backend import Usage
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.step import TimedStep


class PastNotKept(UsageError):
    """A check needs observations that were not made. A script then repeats its simulation."""


class LateChecker(Checker):
    """A checker to which expectations can be added at any time."""

    async def open(self, origin: float) -> None:
        usage = None
        with suppress(OperationError):  # Only `load` needs it.
            usage = await self._backend.usage()
        await super().open(origin)
        self._timeline.is_kept = True
        self._opened = replace(self.scene(origin), usage=usage)
        self._phases: dict[str, list[tuple[int, StepPhase]]] = {}
        """The phases of each step that has an ID, with their positions in the timeline."""
        self._reusable: dict[str, CheckKind] = {}
        """Checks with `at` that keep running, since a script often asks the same again."""

    def note_phase(
        self, phase: Phase, step: TimedStep, place: str, usage: dict[str, Usage] | None = None
    ) -> StepPhase:
        event = super().note_phase(phase, step, place, usage)
        if step.id:
            self._phases.setdefault(step.id, []).append((len(self._timeline.entries), event))
            self._timeline.add(event)
        return event

    def _needs_end_of(self, step: TimedStep) -> bool:
        return bool(step.id and step.args.span)

    def add(self, expectation: Expectation) -> None:
        """Add a check as if the scenario had always had it. `within` requires `of`.

        Raises:
            PastNotKept: If that is not possible.
        """
        self._advance(self._backend.now)
        judge = self._new_judge(expectation)
        key = f"{expectation.of} {expectation.args!r}"
        if expectation.at is not None and key in self._reusable:
            judge.watch(self._reusable[key], self._reusable[key].scene.start)
        elif not expectation.args.HAS_HISTORY:
            self._start_without_history(judge)
        elif not expectation.of or expectation.of in self._phases:
            self._catch_up(judge)
        if expectation.at is not None and judge.check and judge in self._followers:
            self._reusable[key] = judge.check
            self._followers[key] = self._followers.pop(judge)  # Its result must not stop it.
        self._add_judge(judge)
        self._update_watching([judge])
        self._evaluate(Moment)

    def _catch_up(self, judge: Judge) -> None:
        step, has_time = judge.expectation.of, judge.expectation.at is not None
        position = self._phases[step][0][0] if step else 0
        self._timeline.rewind(position)
        if not step:
            judge.begin(self._opened)
        for entry in self._timeline.forward(position):
            if isinstance(entry, Change) and judge in self._followers:
                self._followers[judge](entry)
            elif isinstance(entry, StepPhase) and entry.step.id == step:
                judge.follow_step(entry)
            elif isinstance(entry, Moment) and judge.is_watching and not has_time:
                judge.take(entry)

    def _start_without_history(self, judge: Judge) -> None:
        """Start a check that knows only the present, if its result can still be right."""
        expectation, check, now = judge.expectation, judge.expectation.args, self._backend.now
        if not expectation.of:
            judge.begin(self._opened)
        for _, event in self._phases.get(expectation.of, ()):
            judge.follow_step(event)
        if judge.check is None:
            return
        if isinstance(check, LoadCheck) and judge.check.scene.usage is None:
            raise PastNotKept("the traffic counters were not read when it should have started")
        if expectation.at is not None or (missed := now - judge.start) <= EPSILON:
            return
        if not check.IS_SAMPLED:
            judge.evaluate(Moment(now, self._is_converged))
            if judge.result is None and judge.evidence and judge.evidence.examined:
                return  # Counts only grow, and tests end once.
        elif missed < SAMPLE_INTERVAL and now < judge.deadline:
            return
        if capabilities(self._backend.name).is_simulated and not self._facts.nodes.has_outside:
            raise PastNotKept("a scenario file would have evaluated it earlier")
        if check.IS_SAMPLED and (expectation.always or now > judge.deadline):
            why = f"the nodes were not asked in the last {show_seconds(missed)}"
            raise PastNotKept(f"{why}; expect it earlier")
