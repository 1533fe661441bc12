"""Starts programs with `restart-after` again when they exit, as a service manager does."""

from __future__ import annotations

from swimnomad.base.prose import plural
from swimnomad.scenario.steps.base.agenda import Agenda
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.boots import RestartStep


def plan_restart(run: StepContext, restarts: Agenda, name: str, delay: float) -> None:
    """Record that a node's program has exited, and schedule its next start."""
    facts, now = run.facts, run.backend.now
    facts.app_notes.pop(_exits_text(name, facts.exits[name]), None)
    facts.exits[name] += 1
    facts.app_notes[_exits_text(name, facts.exits[name])] = None
    facts.set_lives(now, {name: "killed"})
    outage = facts.life_faults[name]

    async def restart() -> None:
        if facts.life_faults.get(name) is outage:  # Otherwise a step has restarted it.
            await run.backend.kill(name)  # This ends the faults of its process.
            await RestartStep((name,)).act(run, name, "")

    restarts.add(
        now + delay, f"restart-after ({name})", restart, disturbs=False, is_background=True
    )


def _exits_text(name: str, count: int) -> str:
    return f"The program on {name} exited by itself {plural(count, 'time')}."
