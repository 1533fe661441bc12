"""Supervises the user's code during a run: its restarts, its crashed tasks and its isolation."""

from collections.abc import Awaitable, Callable
from functools import partial

from swimnomad.features.apps.checks import with_test_check
from swimnomad.features.apps.facts import Applications
from swimnomad.features.apps.results import lacks_needed_lists
from swimnomad.scenario.facts.events import CheckDecided, ProgramExited
from swimnomad.scenario.results.user_failures import APP_PASSED
from swimnomad.scenario.running.isolation import Isolation
from swimnomad.scenario.running.overseer import Overseer
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.base.agenda import POLL
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.boots import RestartStep
lazy from swimnomad.features.apps.isolation import CAN_ISOLATE, in_child
lazy from swimnomad.features.apps.sim.turns import AWAIT_SECONDS


class AppOverseer(Overseer):
    """Restarts programs with `restart-after`, as a service manager does, and awaits tasks."""

    def __init__(self, run: StepContext) -> None:
        super().__init__(run)
        run.stream.listen(ProgramExited, partial(_plan_restart, run))

    @classmethod
    def completed(cls, scenario: Scenario) -> Scenario:
        return with_test_check(scenario)

    async def wind_down(self, wait_until: Callable[[float], Awaitable[None]]) -> None:
        """Continue until each task that has raised an exception is awaited, or fails the run."""
        apps, backend = self._facts.of(Applications), self._backend
        if not apps.is_simulated:
            return
        waiting, limit = dict(apps.crashed_tasks), backend.now + AWAIT_SECONDS
        while not self._facts.user_errors.all and waiting.items() & apps.crashed_tasks.items():
            if backend.now > limit:  # Its node is paused, or has a slow clock.
                break
            await wait_until(backend.now + POLL)
        for event in apps.abandoned_tasks(backend.now):
            self._run.stream.emit(event)

    def conclude(self, scenario: Scenario) -> None:
        facts = self._facts
        has_failed = facts.user_errors.all or lacks_needed_lists(scenario, facts)
        if facts.of(Applications).is_simulated and not has_failed:
            self._run.stream.emit(CheckDecided(self._backend.now, APP_PASSED))


class ForkedApps(Isolation):
    """Runs a function in a forked child. A command needs none, because each node is a process."""

    def run[T](self, cluster: ScenarioCluster, work: Callable[[], T], *, preloads: bool) -> T:
        if cluster.runs_function and CAN_ISOLATE:
            return in_child(cluster, work, preloads=preloads)
        return work()


def _plan_restart(run: StepContext, exited: ProgramExited) -> None:
    """Record that a node's process is gone, and schedule its next start."""
    name, faults = exited.node, run.facts.faults.of_process
    run.set_life(name, "killed")
    outage = faults[name]

    async def restart() -> None:
        if faults.get(name) is outage:  # Otherwise a step has restarted it.
            await run.backend.kill(name)  # This ends the faults of its process.
            await RestartStep((name,)).act(run, name, "")

    due = exited.time + exited.delay
    run.upkeep.add(due, f"restart-after ({name})", restart, disturbs=False, is_background=True)
