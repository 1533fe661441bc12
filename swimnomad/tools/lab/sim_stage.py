"""An interactive simulated cluster that advances on demand and can be replayed."""

import math
from collections.abc import Sequence

from msgspec.structs import replace

from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.running.reporting import complete_result_so_far
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.backend import run_to_end
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.lab.stage import Stage
from swimnomad.tools.pacing import time_budget

PLACES = 3
MOMENT = 0.001
"""Time resolution of actions in seconds, so that a scenario file can state their times exactly."""


class SimStage(Stage):
    """A simulated cluster, deterministic given its seed and the times of its actions."""

    run: Run[SimBackend]

    def __init__(self, scenario: Scenario, seed: int, *, has_journal: bool = False) -> None:
        super().__init__(scenario, "sim", seed)
        options = replace(self.options, has_journal=has_journal)
        run = simulated_run(scenario, seed, options)
        self.use(run)
        self.sim = run.backend
        self._tasks = self.sim.tasks
        self._tasks.start(self.play())
        self._packet = -1
        """Sequence number of the last packet sent to the page."""
        self._packets_from = 0.0

    def close(self) -> None:
        """Shut down the cluster."""
        run_to_end(self.run.close())

    def result_so_far(self) -> Result:
        if self.scenario.figures:  # The user's figures may read any field of the result.
            return run_to_end(complete_result_so_far(self.run))
        return super().result_so_far()

    def advance(self, until: float, cpu_budget: float = math.inf) -> bool:
        """Advance to `until` within a CPU budget; return whether it was reached."""
        is_spent = time_budget(cpu_budget)
        while True:
            due = self.coming[0].at if self.coming else math.inf
            if not self._tasks.advance(min(until, due), is_spent):
                return False
            if due > until:
                self.record.finish_line()
                return True
            self.do(self.coming.pop(0))

    def do(self, action: Action) -> None:
        """Start an action that is due at the current simulated time."""
        self._tasks.start(self.run.submit(action))

    def next_moment(self) -> float:
        """Return the earliest time at which an action can start."""
        moment = round(self.now, PLACES)
        return moment if moment >= self.now else round(moment + MOMENT, PLACES)

    def next_event(self) -> float:
        """Return the time of the next simulated event."""
        due = self.sim.world.schedule.next_time()
        return self.now if due is None else due

    def packets(self, most: int) -> list[Sequence[object]]:
        """Return up to `most` packets sent since the last call, in the page's format."""
        start, self._packets_from = self._packets_from, self.now
        watch, numbers = self.sim.watch, self.record.numbers
        found: list[Sequence[object]] = []
        if watch is not None and most > 0:
            for packet in watch.messages.packets(start, self._packet):
                self._packet, sent, arrived, source, target, texts = packet
                kind = texts[0].partition(" ")[0]
                ends = numbers.get(source), numbers.get(target)
                found.append((sent, arrived, *ends, kind, "; ".join(texts)))
                if len(found) >= most:
                    break
        return found
