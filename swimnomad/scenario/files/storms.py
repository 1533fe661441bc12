"""How much a scenario changes its cluster, as far as that is known before the run."""

from collections.abc import Sequence
from functools import cached_property
from typing import NamedTuple

from swimnomad.scenario.expect.views import AgreeCheck, ConvergedCheck
from swimnomad.scenario.spec.targets import NodePlaces, matching, of_step, random_pick
from swimnomad.scenario.steps.base.check import Condition
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, TimedStep, all_steps
from swimnomad.scenario.steps.loops import EACH

JOINING_MAX = 1000
"""The largest cluster whose joins the model always simulates. They take a few seconds."""


class Storm(NamedTuple):
    """The size of a scenario's changes.

    Attributes:
        nodes: An upper bound on the nodes that ever start.
        in_flux: The most nodes that a single step starts or stops.
        starts: The number of processes that steps start.
        stops: The number of processes that steps stop.
        silenced: The nodes that are paused or partitioned. A fault that ends before the
            longest suspicion counts as a fraction.
    """

    nodes: int
    in_flux: int
    starts: int
    stops: int
    silenced: float


def skips_joins(scenario: Scenario) -> bool:
    """Return whether the model starts a cluster converged that the file starts empty.

    The joins of a million nodes would take days, and a file that first waits for them asks about
    something else.
    """
    if sum(scenario.cluster.sizes.values()) <= JOINING_MAX:
        return False
    first = scenario.steps[0].after if scenario.steps else None
    waits = isinstance(first, Condition) and isinstance(first.args, ConvergedCheck | AgreeCheck)
    return scenario.cluster.start == "empty" and waits


def storm_of(scenario: Scenario) -> Storm:
    """Return the size of a scenario's changes on the model."""
    count = _Count(scenario)
    count.add(scenario.steps, times=1, batch=0)
    return Storm(count.nodes, count.in_flux, count.starts, count.stops, count.silenced)


class _Count:
    """Adds up the nodes that the steps of a scenario act on."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self._places: NodePlaces | None = None
        self._by_id: dict[str, int] = {}
        self.nodes = self._initial = self._current = sum(scenario.cluster.sizes.values())
        steps = list(all_steps(scenario.steps))
        starts = sum(len(step.args.new_nodes) for step in steps)
        self._early = starts if any(step.background for step in steps) else 0
        """The nodes that count from the outset, because a background step may select them."""
        self._current += self._early
        self._has_overlaps = any(
            step.background or (step.args.replaces_nodes and step.args.length) for step in steps
        )
        """Whether a step can start during a replacement. If it replaces the same node again,
        that node gets two successors, and the cluster grows."""
        starts_empty = scenario.cluster.start == "empty" and not skips_joins(scenario)
        self.in_flux = self.nodes if starts_empty else 0
        self.starts = self.stops = 0
        self.silenced = 0.0

    def add(self, steps: Sequence[TimedStep], times: int, batch: int) -> None:
        """Count steps that are executed this many times, in which `each` selects `batch` nodes."""
        for step in steps:
            args = step.args
            size = len(args.new_nodes) or self._size(args.subjects, batch)
            self._by_id[step.id] = size if args.subjects else self._current
            for rounds in args.inner_rounds(size):
                inner_batch = batch if rounds.batch is None else rounds.batch
                if args.inner_steps:
                    self.add(args.inner_steps, times * rounds.times, inner_batch)
                elif times * rounds.times:  # A rollout acts on each batch itself.
                    self._add_step(args, times * rounds.times, inner_batch)
            if times and not args.RUNS_STEPS:
                count = times * args.injections(self._scenario.duration) * args.rounds
                self._add_step(args, count, args.nodes_per_round(size))

    @cached_property
    def _suspicion(self) -> float:
        """The longest time for which a node is suspected before it is marked failed."""
        return self._scenario.cluster.bound(self._initial).suspicion_max

    def _add_step(self, args: StepKind, times: int, size: int) -> None:
        if args.ADDS_NODES or args.replaces_nodes:
            self.nodes += times * size
        if args.ADDS_NODES and not self._early:
            self._current += size
        elif args.replaces_nodes and self._has_overlaps:
            self._current += min(times * size, self._current)
        if args.starts_processes:
            self.starts += times * size
        if args.stops_processes:
            self.stops += times * size
        if args.starts_processes or args.stops_processes:
            self.in_flux = max(self.in_flux, 2 * size if args.replaces_nodes else size)
        elif args.DETECTED_NODES:
            is_brief = 0 < args.length < self._suspicion
            self.silenced += times * size * (args.length / self._suspicion if is_brief else 1.0)

    def _size(self, targets: Sequence[str], batch: int) -> int:
        """Return an upper bound on the number of nodes that some targets select."""
        return min(sum(self._size_of(target, batch) for target in targets), self._current)

    def _size_of(self, target: str, batch: int) -> int:
        if target == EACH:
            return batch
        if pick := random_pick(target):
            return pick.size(0 if pick.percent is None else self._size_of(pick.among, batch))
        if step := of_step(target):
            return self._current if step.others else self._by_id.get(step.step, self._current)
        if target == "*":
            return self._current
        if self._places is None:
            self._places = self._scenario.cluster.node_places
        if target in self._places:
            return 1
        # It may also select any node that a step has added.
        added = self.nodes - self._initial + self._early
        return len(matching(target, self._places, self._places)) + added
