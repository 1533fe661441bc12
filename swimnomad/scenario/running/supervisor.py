"""Starts programs with `restart-after` again when they exit, as a service manager does."""

from swimnomad.scenario.facts.applications import ProgramExited
from swimnomad.scenario.steps.base.agenda import Agenda
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.boots import RestartStep


def plan_restart(run: StepContext, restarts: Agenda, exited: ProgramExited) -> None:
    """Record that a node's process is gone, and schedule its next start."""
    name, faults = exited.node, run.facts.faults.of_process
    run.set_life(name, "killed")
    outage = faults[name]

    async def restart() -> None:
        if faults.get(name) is outage:  # Otherwise a step has restarted it.
            await run.backend.kill(name)  # This ends the faults of its process.
            await RestartStep((name,)).act(run, name, "")

    due = exited.time + exited.delay
    restarts.add(due, f"restart-after ({name})", restart, disturbs=False, is_background=True)
