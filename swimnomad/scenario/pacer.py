"""Lets a run's time pass, while its agenda is executed and its checks are evaluated.

Conditions are polled every `POLL` seconds, so the next step may start that much late. Measured
times are exact nevertheless, because they come from the timestamps of the events.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass

from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.checker import EPSILON, POLL, Checker
from swimnomad.scenario.outage_watch import OutageWatch
from swimnomad.scenario.runtime.agenda import Agenda, Entry
from swimnomad.scenario.runtime.backend import Backend, IdleSkipping, ability
from swimnomad.scenario.spec.units import DURATION_MAX
from swimnomad.scenario.step_log import StepFailed, StepLog
from swimnomad.sim.idle import IdleSkipper


@dataclass(eq=False, repr=False)
class Pacer:
    """The polling loop of one run. A wait raises `StepFailed` if the run cannot continue."""

    backend: Backend
    agenda: Agenda
    checker: Checker
    outages: OutageWatch
    log: StepLog
    must_stop: Callable[[], bool]
    is_endless: bool
    """Whether the run continues after an action on the agenda has failed."""
    calm_since: float
    """The time of the most recent step or fault change."""
    restarts: Agenda
    """The starts of programs that have exited. They may recur forever, so no run waits for them."""
    idle: IdleSkipper | None = None
    before_wait: Callable[[], None] = lambda: None
    """Called at the start of `wait_until`."""
    before_pause: Callable[[], None] = lambda: None
    """Called at the start of `pause`."""

    async def wait_until(self, time: float) -> None:
        """Advance to `time`, running the agenda and evaluating checks along the way."""
        self.before_wait()
        while self.backend.now < time - EPSILON:
            await self.poll(time)

    async def pause(self, seconds: float, limit: float = math.inf) -> None:
        """Wait before a condition is evaluated again. It cannot change while time is skipped."""
        self.before_pause()
        if self._is_idle():
            await self.poll(limit)
        else:
            await self.wait_until(min(limit, self.backend.now + seconds))

    async def poll(self, limit: float) -> None:
        """Advance to the next evaluation of the checks, or to `limit` if that is earlier."""
        if self.must_stop():
            raise StepFailed
        backend = self.backend
        self.outages.poll()
        next_action = min(self.agenda.next_time, self.restarts.next_time)
        due = self.checker.next_deadline(), max(next_action, backend.now)
        if self._is_idle():
            pause = POLL if self.checker.needs_polling() else DURATION_MAX
            await ability(backend, IdleSkipping).wait_while(
                self._is_idle, self.agenda.snap(min(limit, backend.now + pause, *due))
            )
            self.checker.note_irregular_poll()
        else:
            regular = min(backend.now + POLL, *due)
            await backend.wait_until(self.agenda.snap(min(limit, regular)))
            if limit < regular - EPSILON:
                self.checker.note_irregular_poll()
        await self.run_agenda()
        await self.checker.judge()

    async def run_agenda(self) -> None:
        """Execute the actions that are due."""
        while entry := self._take_due():
            if entry.disturbs:
                await self.checker.supersede()
            try:
                await entry.action()
            except (OperationError, UsageError) as error:
                self.log.note_failure(f"step {entry.step}", "the step succeeds", str(error))
                if not self.is_endless:
                    raise StepFailed from None
            if entry.disturbs:
                self.calm_since = self.backend.now
                self.log.report_faults()

    def _take_due(self) -> Entry | None:
        now = self.backend.now + EPSILON
        return self.agenda.take(now) or self.restarts.take(now)

    def _is_idle(self) -> bool:
        return self.idle is not None and self.idle.is_skipping
