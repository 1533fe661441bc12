"""A simulated run that the caller advances step by step."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from msgspec.structs import replace

from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.run import RunOptions, simulated_run
from swimnomad.scenario.runner import StepFailed
from swimnomad.scenario.runtime.app_failures import APP_PASSED
from swimnomad.scenario.runtime.backend import run_to_end
from swimnomad.scenario.runtime.kinds import Condition, Scenario, TimedStep
from swimnomad.scenario.runtime.observer import AppMessagesCaptured, CheckDecided
from swimnomad.scenario.runtime.result import CheckResult, Result
from swimnomad.scenario.spec.units import DURATION_MAX
from swimnomad.scenario.steps.links import HealStep
from swimnomad.tools.report.record import RecordLine
from swimnomad.tools.report.recorder import LineMaker

if TYPE_CHECKING:
    from swimnomad.scenario.backends.sim.application import Application


class Playback:
    """The runner of scenario files, held between steps. Call `replay` first.

    Attributes:
        failures: The steps and checks that have failed, in order, without the application's errors.
    """

    def __init__(
        self,
        scenario: Scenario,
        seed: int,
        logs: NodeLogs | None = None,
        app: Application | None = None,
    ) -> None:
        self._scenario = scenario
        self._lines: list[RecordLine] = []
        self._line_maker = LineMaker(self._lines.append)
        self._messages: list[AppMessagesCaptured] = []
        self.failures: list[CheckResult] = []
        # The end is not known yet, and recurring faults must continue until then.
        endless = replace(scenario, duration=DURATION_MAX)
        options = RunOptions(has_journal=False, is_endless=True, is_driven=True, logs=logs, app=app)
        self._runner = simulated_run(endless, seed, replace(options, watched_by=self._observe))
        self.facts, self.backend = self._runner.facts, self._runner.backend
        assert self.backend.tasks is not None
        self._tasks = self.backend.tasks

    def replay(self, *, has_new_limit: bool = False) -> None:
        """Run the scenario's steps and duration.

        With `has_new_limit`, also wait for the result of the last check, which has `within`.
        """
        scenario = self._scenario
        self.backend.complete(self._runner.open())
        for number, step in enumerate(scenario.steps, 1):
            self.do(step, number)
        # Poll at the same times as a file would; stopping at the duration first would shift them.
        if has_new_limit:
            self.backend.complete(self._runner.wait_for_last_check(lambda: self._tasks.is_busy))
        self.backend.complete(self._runner.wait_until(scenario.duration))

    @property
    def now(self) -> float:
        """Simulated seconds since the first node started."""
        return self.backend.now

    @property
    def lines(self) -> list[RecordLine]:
        """The lines of the run's record so far."""
        self._line_maker.finish_line()
        return self._lines

    def report_lines(self) -> list[RecordLine]:
        """Return `lines`, and the application's messages, which only a report needs."""
        pending = self.backend.watch.messages.pending() if self.backend.watch else []
        return [*self.lines, *self._line_maker.preview([*self._messages, *pending])]

    def wait_until(self, time: float) -> None:
        """Advance to a time, or until the application fails."""
        self.backend.complete(self._runner.wait_for_app_error(time))

    def wait_for_crashed_tasks(self) -> None:
        """Advance until each task that has raised an exception is awaited, or fails the run."""
        self.backend.complete(self._runner.wait_for_crashed_tasks())

    def wait_for(self, condition: Condition, timeout: float) -> CheckResult | None:
        """Advance until a condition holds; return the failure if it does not in time."""
        waiting = TimedStep(HealStep(), after=condition, timeout=timeout)  # The step never runs.

        async def wait() -> CheckResult | None:
            with suppress(StepFailed):
                await self._runner.wait_for(waiting, "run")
                return None
            return self.failures.pop()

        return self.backend.complete(wait())

    def do(self, step: TimedStep, number: int) -> tuple[str, ...] | None:
        """Run a step, and return the nodes that it acted on, or None if it failed."""

        async def do() -> tuple[str, ...] | None:
            with suppress(StepFailed):  # Already in `failures`.
                return await self._runner.do(step, f"step {number}", str(number))
            return None

        return self.backend.complete(do())

    def result(self) -> Result:
        """Return the result so far."""
        return run_to_end(self._runner.preview())

    def _observe(self, event: RunEvent) -> None:
        if isinstance(event, AppMessagesCaptured):
            self._messages.append(event)
            return
        self._line_maker(event)
        if (
            isinstance(event, CheckDecided)
            and not event.result.passed
            and event.result.name != APP_PASSED.name
        ):
            self.failures.append(event.result)
