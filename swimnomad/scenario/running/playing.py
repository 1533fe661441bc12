"""Plays a scenario file: submits its steps when they are due, and waits until they are over."""

import math
from collections.abc import Callable
from contextlib import suppress

from swimnomad.scenario.results.result import Result
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.running.reporting import final_result, stopped_result
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.running.settling import Settling
from swimnomad.scenario.running.step_log import StepFailed
from swimnomad.scenario.steps.base.backend import Backend


class Player:
    """Plays the scenario of a run.

    Args:
        run: The run, which has not been opened.
        stops_if_hopeless: Whether to end, with the checks undecided, once an overseer sees no
            hope, as after the loss of a quorum.
        is_stopped: Returns whether the user wants the result so far.
    """

    def __init__(
        self,
        run: Run[Backend],
        *,
        stops_if_hopeless: bool = False,
        is_stopped: Callable[[], bool] = lambda: False,
    ) -> None:
        self._run, self._stops_if_hopeless, self._is_stopped = run, stops_if_hopeless, is_stopped
        self._scenario, self._loop, self._checker = run.scenario, run.loop, run.checker
        self._backend, self._facts, self._stream = run.backend, run.facts, run.stream
        self._is_strict = not run.scenario.exact_timing
        """Whether a failure ends the run. The script that a file repeats may have caught it."""

    async def play(self) -> Result:
        """Run the whole scenario and return its result, with `wall_seconds` left at 0.

        Raises:
            OperationError: If the cluster could not be started.
        """
        run, loop = self._run, self._loop
        loop.must_stop = lambda: self._must_stop() or (self._is_strict and loop.has_failed_action)
        try:
            await run.open()
            try:
                await self.play_steps(stops_at_failure=self._is_strict)
                await self._wait_for_end()
            except StepFailed:  # Already recorded as a failure. The checks are still decided.
                loop.must_stop = self._must_stop
                with suppress(StepFailed):
                    await self._wait_for_checks()
            with suppress(StepFailed):
                await run.wind_down()
            if self._is_stopped():
                return await stopped_result(run)
            for overseer in run.overseers:
                overseer.conclude(run.scenario)
            if not self._has_ended_early():
                has_begun = bool(run.log.executed or not self._scenario.steps)
                is_set_up = has_begun or not self._is_strict or not run.log.failures
                await self._backend.take_samples()
                await self._checker.finish(run.rest(), run.remedy, is_set_up=is_set_up)
            return await final_result(run, "abandoned" if self._is_abandoned() else "over")
        finally:
            await run.close()

    async def play_steps(self, *, stops_at_failure: bool = False) -> None:
        """Submit the scenario's steps in order, each when it is due.

        Raises:
            StepFailed: With `stops_at_failure`, if a foreground step has failed.
        """
        run, backend = self._run, self._backend
        for number, step in enumerate(self._scenario.steps, 1):
            action = Action(backend.now, step, str(number), is_planned=True)
            reached = backend.now - run.origin
            try:
                await run.wait_for(step, f"step {number}")
            except StepFailed as failure:
                if stops_at_failure:
                    raise
                action.at = action.ended = backend.now
                action.problem = str(failure)
                run.add_action(action)
                continue
            action.at = backend.now
            started = action.at - run.origin
            run.lateness.note_start(step, action.place, reached=reached, started=started)
            await run.submit(action)
            if action.problem and stops_at_failure and not step.background:
                raise StepFailed(action.problem)

    async def wait_for_timed_faults(self) -> None:
        """After the last step, wait until the faults with `for` have ended."""
        loop, checker = self._loop, self._checker
        if not (self._scenario.exact_timing and self._scenario.duration):
            await loop.wait_until(math.inf, lambda: not (loop.has_actions or checker.awaits_faults))
        checker.after_faults(loop.calm_since)
        loop.wake()

    def _must_stop(self) -> bool:
        return self._is_stopped() or self._has_ended_early()

    def _has_ended_early(self) -> bool:
        return self._is_abandoned() or (self._is_strict and bool(self._facts.user_errors.all))

    def _is_abandoned(self) -> bool:
        return self._stops_if_hopeless and any(one.is_hopeless for one in self._run.overseers)

    async def _wait_for_end(self) -> None:
        """After the last step, wait until its effects can be judged."""
        run, scenario = self._run, self._scenario
        end = run.origin + scenario.duration
        if scenario.attached:  # There a lasting status is printed, so it must be current.
            self._stream.on_progress("waiting for the scenario's duration and timed steps to end")
        await run.wait_until(end)
        if not scenario.duration:
            await self._loop.wait_until(math.inf, lambda: not run.unfinished_actions())
        await self.wait_for_timed_faults()
        if not run.log.failures:
            await run.wait_for_recovery()
        await self._wait_for_checks()
        if not scenario.duration:
            await Settling(run).wait()
        run.lateness.finish(self._backend.now, end)

    async def _wait_for_checks(self) -> None:
        """Wait until all timed checks are decided."""
        if undecided := self._checker.undecided():
            self._stream.on_progress(f"waiting for checks: {', '.join(dict.fromkeys(undecided))}")
        await self._loop.wait_until(math.inf, lambda: not self._checker.undecided())
