"""A run that a script advances call by call, and its record, on any backend."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable

from msgspec.structs import replace

from swimnomad.protocol.cluster_events import Life, RunEvent, ViewChanged
from swimnomad.scenario.late_checker import PastNotKept
from swimnomad.scenario.run import RunOptions, with_context
from swimnomad.scenario.runner import Run
from swimnomad.scenario.runtime.app_failures import APP_PASSED, NO_MEMBER_LIST, lacks_member_lists
from swimnomad.scenario.runtime.backend import Backend
from swimnomad.scenario.runtime.kinds import Condition, Expectation, Scenario, TimedStep
from swimnomad.scenario.runtime.observer import AppMessagesCaptured, CheckDecided
from swimnomad.scenario.runtime.result import AppError, CheckResult, Result
from swimnomad.scenario.spec.units import DURATION_MAX
from swimnomad.scenario.step_log import StepFailed
from swimnomad.tools.report.record import CheckLine, MeetsLine, MessageLine, RecordLine, SentLine
from swimnomad.tools.report.recorder import LineMaker
from swimnomad.tools.scripting.events import EventRecord, event_records


class Playback:
    """The calls of a script. Their arguments and results can be pickled.

    Attributes:
        run: The run, which the caller builds from `scenario` and `options`.
    """

    run: Run[Backend]

    def __init__(self, scenario: Scenario, options: RunOptions) -> None:
        # The end is not known yet, and recurring faults must continue until then.
        self.scenario = replace(scenario, duration=DURATION_MAX)
        self.options = replace(options, is_endless=True, watched_by=self._observe)
        self._lines: list[RecordLine] = []
        self._written_at: list[float] = []
        """The exact time at which each line was written. Its own time is rounded."""
        self._decided_at = self._view_changed_at = 0.0
        self._line_maker = LineMaker(self._add_line)
        self._messages: list[AppMessagesCaptured] = []
        self._failures: list[CheckResult] = []

    # --- advancing --------------------------------------------------------------------------------

    async def do(self, step: TimedStep, number: int) -> tuple[str, ...] | None:
        """Run a step, and return the nodes that it acted on, or None if it failed."""
        try:
            return await self.run.do(step, f"step {number}", str(number))
        except StepFailed:  # Already in `failures`.
            return None

    async def wait_until(self, time: float) -> None:
        """Advance to a time, or until the application fails."""
        await self.run.wait_for_app_error(time)

    async def wait_for_crashed_tasks(self) -> None:
        """Advance until each task that has raised an exception is awaited, or fails the run."""
        await self.run.wait_for_crashed_tasks()

    async def wait_for(self, condition: Condition, timeout: float) -> CheckResult | None:
        """Advance until a condition holds; return the failure if it does not in time."""
        return await self.run.wait_for_condition(condition, timeout)

    async def expect(self, expectation: Expectation, earliest: float) -> CheckResult:
        """Add a check, and return its result; see `Run.add_check` and `last_check`."""
        known = len(self.lines())
        await self.run.add_check(expectation)
        if len(self._lines) > known and self.options.on == "sim" and expectation.at is None:
            self._backdate_check()
        return await self.last_check(earliest)

    def _backdate_check(self) -> None:
        """Move the line of a check that was decided in the past to where a file would have it."""
        times, time = self._written_at, self._decided_at
        line, _ = self._lines.pop(), times.pop()
        position = bisect_right(times, time)
        simultaneous = self._lines[bisect_left(times, time) : position]
        if not all(isinstance(one, CheckLine | MessageLine | SentLine) for one in simultaneous):
            raise PastNotKept("its order among simultaneous events is unknown")
        self._lines.insert(position, line)
        times.insert(position, time)

    async def last_check(self, earliest: float) -> CheckResult:
        """Advance to `earliest` at least, and return the result of the last check."""
        run = self.run
        result = await run.wait_for_last_check(earliest)
        needs_lists = run.scenario.expect[-1].args.NEEDS_LISTS
        lacks_lists = needs_lists and lacks_member_lists(run.scenario, run.facts)
        return NO_MEMBER_LIST if lacks_lists else result

    # --- reading ----------------------------------------------------------------------------------

    def now(self) -> float:
        """Return the run's time in seconds."""
        return self.run.backend.now

    def lives(self) -> dict[str, Life]:
        """Return the state of each member's process."""
        return dict(self.run.facts.lives)

    def failures(self) -> list[CheckResult]:
        """Return the steps and checks that have failed, without the application's errors."""
        return self._failures

    def app_errors(self) -> list[tuple[AppError, BaseException | None]]:
        """Return the application's errors, each with its exception if that still exists."""
        return list(self.run.facts.app_errors.items())

    def lines(self) -> list[RecordLine]:
        """Return the lines of the run's record so far."""
        self._line_maker.finish_line()
        return self._lines

    def message_lines(self, pending: Iterable[RunEvent]) -> list[RecordLine]:
        """Return the lines for the application's messages, and for unpublished events."""
        return list(self._line_maker.preview([*self._messages, *pending]))

    def events(self) -> list[EventRecord]:
        """Return the events so far, in chronological order."""
        return event_records(self.lines(), self.run.facts.deliveries)

    async def result(self) -> Result:
        """Return the result so far."""
        return with_context(await self.run.preview(), self.scenario, self.options)

    def _add_line(self, line: RecordLine) -> None:
        self._lines.append(line)
        # A `MeetsLine` is held back in case more members follow.
        self._written_at.append(self._view_changed_at if type(line) is MeetsLine else self.now())

    def _observe(self, event: RunEvent) -> None:
        if isinstance(event, AppMessagesCaptured):
            self._messages.append(event)
            return
        self._line_maker(event)
        if isinstance(event, ViewChanged):
            self._view_changed_at = event.time
        elif isinstance(event, CheckDecided):
            self._decided_at = event.time
            if not event.result.passed and event.result.name != APP_PASSED.name:
                self._failures.append(event.result)
