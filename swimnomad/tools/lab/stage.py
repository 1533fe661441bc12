"""An interactive cluster: a scenario's planned steps, interleaved with the user's actions.

Actions are ordinary scenario steps, executed by the scenario runner, and events are stored as
record lines. A session can therefore be saved as a scenario file that reproduces it.
"""

import math
from collections.abc import Sequence
from contextlib import suppress

import msgspec

from swimnomad.errors import UsageError
from swimnomad.scenario.facts.faults import Links
from swimnomad.scenario.files.loader import read_step
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.running.actions import Action, scenario_of_actions
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.running.reporting import result_so_far
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.running.step_log import StepFailed
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.tools.lab.cuts import Cuts, find_cuts
from swimnomad.tools.report.record import RecordLine
from swimnomad.tools.report.recorder import LineMaker, header_of


def action_text(action: Action) -> str:
    """Return a short description of what an action has done, or will do."""
    is_done = action.ended < math.inf and not action.problem
    return action.step.text(action.nodes) if is_done else action.step.planned_text()


def action_json(action: Action, *, is_undone: bool = False) -> dict[str, object]:
    """Return an action as JSON for the page."""
    step, args = action.step, action.step.args
    last_effect = action.at + (args.injections(0.0) - 1) * args.period + args.span
    return {
        "at": action.at,
        "word": step.word,
        "text": action_text(action),
        "step": step.id or f"step-{action.place}",
        "ends": round(last_effect, 3) if args.length else None,
        "is_planned": action.is_planned,
        "is_undone": is_undone,
        "problem": action.problem,
    }


class Stage:
    """Base class for interactive clusters, simulated or real.

    Attributes:
        scenario: The initial scenario, whose steps are the plan.
        head: The record's header.
        lines: The record's lines so far.
        actions: The actions so far, ordered by start time.
        coming: The user's pending actions, in chronological order.
        failures: Error messages of the steps that failed.
    """

    def __init__(self, scenario: Scenario, backend: str, seed: int) -> None:
        if scenario.command_lines and capabilities(backend).is_simulated:
            raise UsageError("the lab cannot simulate a `run` step, which an undo would repeat")
        self.scenario = scenario
        self.seed = seed
        self.head = header_of(scenario, backend, seed)
        self.lines: list[RecordLine] = []
        self.record = LineMaker(self.lines.append)
        self.options = RunOptions(on=backend, logs_waits=False, watched_by=self.record)
        self.actions: list[Action] = []
        self.coming: list[Action] = []
        self.failures: list[str] = []
        self.is_open = False
        """Whether the cluster is ready to accept actions."""
        self.has_played = False
        """Whether all steps of the scenario have run."""
        self.other_cuts: Sequence[Links] = ()
        """The links that another run has cut, on an attached cluster."""
        self.changes = 0
        """Number of changes to the lists of actions."""
        self.answered: set[Action] = set()
        """The actions whose callers have been notified that they are in progress."""

    def use(self, run: Run[Backend]) -> None:
        """Attach the run, which was built with `options`."""
        self.run, self.backend, self.facts = run, run.backend, run.facts
        self.actions, run.on_action = run.actions, self._on_action

    @property
    def now(self) -> float:
        """Seconds since the cluster became ready."""
        return self.backend.now

    @property
    def steps_left(self) -> Sequence[TimedStep]:
        """The steps of the scenario that have not started."""
        return self.scenario.steps[sum(action.is_planned for action in self.actions) :]

    @property
    def planned(self) -> list[dict[str, object]]:
        """Return the remaining scenario steps and pending user actions, as JSON for the page."""
        steps: list[dict[str, object]] = [
            {
                "at": step.at,
                "word": step.word,
                "text": step.planned_text(),
                "waits": step.waiting("it"),
            }
            for step in self.steps_left
        ]
        return [*steps, *map(action_json, self.coming)]

    def result_so_far(self) -> Result:
        """Return the result with the checks that are decided. The cluster must be open."""
        return result_so_far(self.run)

    def cuts(self) -> Cuts:
        """Return the links that are cut now."""
        if not (blocked := [*self.run.lasting.cut_links(), *self.other_cuts]):
            return Cuts()
        nodes = self.facts.nodes
        zones = {
            name: nodes.places[name]
            for name, region in nodes.regions.items()
            if nodes.places.get(name, region) != region
        }
        return find_cuts(blocked, self.record.numbers, zones)

    async def play(self) -> None:
        """Start the cluster, run the scenario's steps, and then keep running indefinitely."""
        run, player = self.run, Player(self.run)
        await run.open()
        self.is_open = True
        self.changes += 1
        await player.play_steps()
        await player.wait_for_timed_faults()
        with suppress(StepFailed):  # The summary reports it.
            await run.wait_for_recovery()
        self.has_played = True
        await run.wait_until(math.inf)

    def _on_action(self, action: Action) -> None:
        self.changes += 1
        if action.problem and action.is_planned:
            self.failures.append(f"scenario step {action.place} failed: {action.problem}")
        elif action.problem and action in self.answered:
            self.failures.append(action.problem)

    def read(self, text: str, number: int) -> TimedStep:
        """Parse a scenario step from JSON, to be run at the current time.

        A step without an ID gets one based on `number`, so that checks and `heal` can refer to it.

        Raises:
            ConfigError: If the step is invalid or this cluster does not support it.
        """
        step = read_step(text, self.to_scenario(), self.backend.name)
        return msgspec.structs.replace(step, id=step.id or f"{step.word}-{number}")

    def to_scenario(self) -> Scenario:
        """Return a scenario that reproduces all actions so far."""
        origin, opened = self.run.origin, self.run.opened_at
        return scenario_of_actions(
            self.scenario, self.actions, origin=origin, opened=opened, now=self.now
        )
