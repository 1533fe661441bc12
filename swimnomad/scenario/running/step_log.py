"""Records what the steps of a run have done, and reports it to the run's sinks."""

from collections.abc import Collection, Sequence
from typing import NoReturn

from swimnomad.protocol.cluster_events import FaultEnded, IsolationChanged, StepDone
from swimnomad.scenario.facts.events import CheckDecided, CheckResult, StepEnded
from swimnomad.scenario.facts.faults import Fault, MembersChanged
from swimnomad.scenario.results.executed import ExecutedStep
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.links import HealStep


class StepFailed(Exception):
    """A step has failed, which is already recorded, or the run has stopped."""


class StepLog:
    """The outcomes of one run's steps.

    Attributes:
        executed: Each execution of a step that is not a loop, for the summary.
        failures: The steps that have failed.
    """

    def __init__(self, context: StepContext) -> None:
        self._backend, self._facts, self._lasting = context.backend, context.facts, context.lasting
        self._stream = context.stream
        self.executed: list[ExecutedStep] = []
        self.failures: list[CheckResult] = []
        self._in_force: Collection[str] = ()
        """The steps whose faults are active, as last reported."""

    def note_execution(
        self,
        args: StepKind,
        title: str,
        start: float,
        hit: tuple[str, ...],
        faults: Sequence[Fault],
    ) -> None:
        """Record one execution. `faults` are all that have been injected since its start."""
        # Other steps may have injected faults while this one was waiting.
        caused = (fault for fault in faults if _is_caused_by(fault, args, hit))
        self.executed.append(ExecutedStep(args, start, hit, next(caused, None), title))
        if args.CHANGES_MEMBERS:
            self._stream.emit(MembersChanged(start, word_of(type(args))))

    def report_step(self, step: TimedStep, place: str, start: float, hit: tuple[str, ...]) -> None:
        """Report a step, along with any faults that it ended."""
        if not self._stream.is_watched:
            return
        length = step.args.length
        end = start + length if length else None
        name = step.identity(place).name
        if step.args.is_ended_by(HealStep) and name not in self._lasting.steps_in_force():
            end = start  # It left nothing to heal, as a clock jump does.
        members = tuple(node for node in hit if node not in self._facts.nodes.clients)
        self._stream.emit(StepEnded(self._backend.now))
        self._stream.emit(StepDone(start, name, step.word, step.text(hit), members, end))
        self.report_faults()

    def report_faults(self) -> None:
        """Report which faults have ended and which nodes are isolated."""
        if not self._stream.is_watched:
            return
        lasting, now = self._lasting, self._backend.now
        in_force = lasting.steps_in_force()
        for step in self._in_force:
            if step not in in_force:
                self._stream.emit(FaultEnded(now, step))
        self._in_force = in_force
        self._stream.emit(IsolationChanged(now, lasting.isolated()))

    def note_failure(self, label: str, expected: str, measured: str) -> None:
        """Record and report that a step has failed."""
        failure = CheckResult(label, False, expected, measured)
        self.failures.append(failure)
        self._stream.emit(CheckDecided(self._backend.now, failure))

    def fail(self, label: str, expected: str, measured: str) -> NoReturn:
        """Record that a step has failed, and raise `StepFailed`."""
        self.note_failure(label, expected, measured)
        raise StepFailed(measured)


def _is_caused_by(fault: Fault, args: StepKind, hit: Sequence[str]) -> bool:
    if fault.kind.ends_process:  # `restart` and `replace` stop their nodes too.
        return any(map(fault.is_on, hit))
    return fault.kind.word == args.fault_kind.word
