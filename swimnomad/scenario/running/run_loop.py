"""The task that owns a run's time, on every backend.

At each turn it starts the actions that are due, has the due checks decided, and then wakes the
tasks whose wait is over. It awaits none of them, so no step can delay the end of a fault or a
check. Extra turns change no verdict; see `checker.py`.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from swimnomad.errors import OperationError, UsageError, UserCodeError
from swimnomad.scenario.running.checker import Checker
from swimnomad.scenario.running.overseer import Overseer
from swimnomad.scenario.running.step_log import StepFailed, StepLog
from swimnomad.scenario.spec.units import DURATION_MAX
from swimnomad.scenario.steps.base.agenda import EPSILON, POLL, Agenda, Entry, to_nanoseconds
from swimnomad.scenario.steps.base.backend import Alarm, Backend, Work

if TYPE_CHECKING:
    from swimnomad.sim.idle import IdleSkipper


class _Waiter(NamedTuple):
    time: float
    condition: Callable[[], object] | None
    alarm: Alarm


@dataclass(eq=False, repr=False)
class RunLoop:
    """The loop of one run. A wait raises `StepFailed` if `must_stop` returns true."""

    backend: Backend
    agenda: Agenda
    upkeep: Agenda
    checker: Checker
    overseers: Sequence[Overseer]
    log: StepLog
    calm_since: float = 0.0
    """The time of the most recent step or fault change."""
    must_stop: Callable[[], bool] = lambda: False
    before_poll: Callable[[], None] = lambda: None
    """Called before each wait of `poll`."""
    idle: IdleSkipper | None = None
    has_failed_action: bool = False

    def __post_init__(self) -> None:
        self._alarm = self.backend.new_alarm()
        self._next_turn = 0.0
        self._waiters: list[_Waiter] = []
        self._in_progress: list[Entry] = []
        self._error: OperationError | UserCodeError | None = None
        self.agenda.on_added = self.upkeep.on_added = self._turn_by

    async def start(self) -> None:
        """Start the loop, which runs until the backend is closed."""
        await self.backend.start_task(self._run)

    def wake(self) -> None:
        """Request a turn, since a step may have changed what is due."""
        self._alarm.ring()

    @property
    def has_actions(self) -> bool:
        """Whether an action is on the agenda or in progress."""
        return self.agenda.next_time < math.inf or bool(self._in_progress)

    def raise_error(self) -> None:
        """Raise, once, an `OperationError` that no step has caused, such as a program's crash."""
        error, self._error = self._error, None
        if error is not None:
            raise error

    # --- waiting ----------------------------------------------------------------------------------

    async def wait_until(self, time: float, condition: Callable[[], object] | None = None) -> None:
        """Wait until `time`, or for an earlier turn at which `condition` is true."""
        self.raise_error()
        waiter = _Waiter(to_nanoseconds(time), condition, self.backend.new_alarm())
        while not self._is_over(waiter):
            if self.must_stop():
                raise StepFailed("the run has stopped")
            self._waiters.append(waiter)
            self._turn_by(waiter.time)
            try:
                await waiter.alarm.wait(math.inf)
            finally:
                self._waiters.remove(waiter)
            self.raise_error()

    async def poll(
        self, condition: Callable[[], object], limit: float, interval: float = POLL
    ) -> bool:
        """Evaluate a condition at fixed intervals from now on; return whether it was met."""
        start, rounds = self.backend.now, 0
        while not condition():
            if self.backend.now >= limit - EPSILON:
                return False
            self.before_poll()
            if self._is_idle():
                await self.wait_until(limit, lambda: not self._is_idle() or condition())
            rounds = max(rounds + 1, math.ceil((self.backend.now - start - EPSILON) / interval))
            await self.wait_until(min(start + rounds * interval, limit))
        return True

    def _is_over(self, waiter: _Waiter) -> bool:
        if waiter.condition is not None and waiter.condition():
            return True
        return self._has_reached(waiter.time)

    def _has_reached(self, time: float) -> bool:
        """Return whether a time has come, and the faults that expire by then have ended."""
        if self.backend.now < time - EPSILON or self.agenda.next_time <= time + EPSILON:
            return False
        return all(entry.is_background or entry.time > time for entry in self._in_progress)

    # --- turns ------------------------------------------------------------------------------------

    def _turn_by(self, time: float) -> None:
        if time < self._next_turn:
            self._alarm.ring()

    async def _run(self) -> None:
        while True:
            now = self.backend.now
            await self._take_turn(now)
            is_idle = self._is_idle()
            next_turn = now + (DURATION_MAX if is_idle else POLL)
            for time in (self.checker.next_time(), *[waiter.time for waiter in self._waiters]):
                if now + EPSILON < time < next_turn:
                    next_turn = time
            next_action = min(self.agenda.next_time, self.upkeep.next_time)
            self._next_turn = min(to_nanoseconds(next_turn), next_action)
            await self._alarm.wait(self._next_turn, self._is_idle if is_idle else None)

    async def _take_turn(self, now: float) -> None:
        try:
            self.backend.inspect_nodes()
        except (OperationError, UserCodeError) as error:
            self._error = error
        while entry := self.agenda.take(now) or self.upkeep.take(now):
            self._in_progress.append(entry)
            await self.backend.start_task(partial(self._execute, entry))
        for sample in self.checker.take_turn(self._has_reached):
            await self.backend.start_task(partial(self._sample, sample))
        for overseer in self.overseers:
            overseer.take_turn()
        for waiter in self._waiters:
            if self._error or self._is_over(waiter) or self.must_stop():
                waiter.alarm.ring()

    async def _execute(self, entry: Entry) -> None:
        if entry.disturbs:
            self.checker.before_disturbance()
        try:
            await entry.action()
        except (OperationError, UsageError) as error:
            self.log.note_failure(f"step {entry.step}", "the step succeeds", str(error))
            self.has_failed_action = True
        if entry.disturbs:
            self.calm_since = self.backend.now
            self.log.report_faults()
        self._in_progress.remove(entry)
        self.wake()

    async def _sample(self, sample: Work) -> None:
        try:
            await sample()
        except OperationError as error:
            self._error = error
        self.wake()

    def _is_idle(self) -> bool:
        return self.idle is not None and self.idle.is_skipping
