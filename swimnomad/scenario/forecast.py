"""Estimates how long runs will take, before the first has finished, and says what would be faster.

The constants are CPU times on one core of a 2026 server, and only need to be right within a factor
of three. Measured times replace them as results arrive. A single run on the model needs none of
them, because `Pace` measures its speed.
"""

from collections import deque
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from swimnomad.scenario.files.storms import skips_joins, storm_of
from swimnomad.scenario.files.validate import problems
from swimnomad.scenario.results.skipping import planned_seconds, skipping_hint
from swimnomad.scenario.spec.capabilities import approximate_backends, capabilities
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import all_steps
from swimnomad.scenario.steps.links import LossStep
from swimnomad.scenario.steps.loops import minimum_length
from swimnomad.sim.model_limits import is_compiled

GOSSIP_COST = 1e-4
"""CPU seconds for one node and one simulated second."""
LOSS_FACTOR = 5.0
"""By how much that grows for each unit of packet loss."""
JOIN_COST = 4e-4
"""CPU seconds for each ordered pair of nodes that must learn of each other."""
RAFT_COST, WRITE_COST = 3e-4, 1e-3
"""CPU seconds for one server and one simulated second, and what writes add to that."""
START_COST, STOP_COST = 8e-4, 4e-4
"""CPU seconds for each node that must learn of a node that a step adds, or of a process that stops.
The second also covers a restart of that process, whose gossip replaces that about the stop."""
MODEL_COST, MODEL_NODE_COST = 1e-3, 1e-7
"""CPU seconds for one simulated second on the model, and what each node adds to that."""
MODEL_START_COST, MODEL_STOP_COST = 1.5e-6, 1e-6
"""CPU seconds for each node that must learn of a process that starts, or stops, on the model.
`python -m bench storms` prints the estimates that they give."""
MODEL_SILENCE_COST = 7e-6
"""The same for a node that is paused or partitioned for long enough to be marked failed."""
UNCOMPILED_FACTOR = 300
"""By how much the model is slower without Numba."""
UPDATE_COST, MODEL_UPDATE_COST = 8e-5, 4e-7
"""CPU seconds for one node and one update or ring heartbeat, with all its retransmissions."""
PROGRAM_COST = 0.3
"""CPU seconds to run the user's code on one node."""
PROGRESS_SECONDS, WARNING_SECONDS = 3.0, 90.0
"""Estimated CPU seconds from which a single run shows its progress, and announces its length."""
HINT_SECONDS = 30.0
"""Estimated CPU seconds from which a faster way is suggested."""
HINT_FRACTION = 1 / 3
"""The fraction of that time which it must undercut, with a margin for the estimate's error."""
PACE_WINDOW = 10.0
"""Seconds over which the speed of a run is measured."""


def run_cost(scenario: Scenario, on: str) -> float:
    """Return a rough estimate of the seconds that one run takes."""
    cluster = scenario.cluster
    nodes = sum(cluster.sizes.values())
    steps = [step.args for step in all_steps(scenario.steps)]
    seconds = planned_seconds(scenario) + cluster.bound(nodes).detection
    seconds += max((step.usual_length(nodes) for step in steps), default=0.0)
    if not capabilities(on).is_simulated:
        return seconds
    storm = storm_of(scenario)
    updates = sum(step.updates for step in steps)
    updates += round(seconds * nodes * cluster.background_rate)
    if capabilities(on).is_approximate:
        starts = storm.starts + nodes * (cluster.start == "empty" and not skips_joins(scenario))
        each = seconds * MODEL_NODE_COST + starts * MODEL_START_COST + storm.stops * MODEL_STOP_COST
        each += storm.silenced * MODEL_SILENCE_COST + updates * MODEL_UPDATE_COST
        return seconds * MODEL_COST + each * nodes * (1 if is_compiled() else UNCOMPILED_FACTOR)
    loss = max((step.rate for step in steps if isinstance(step, LossStep)), default=0.0)
    has_writes = any(step.WRITES for step in steps)
    rate = nodes * GOSSIP_COST * (1 + LOSS_FACTOR * loss)
    rate += len(cluster.server_names) * (RAFT_COST + WRITE_COST * has_writes)
    joins = JOIN_COST * nodes**2 if cluster.start == "empty" else 0.0
    added = storm.nodes - nodes
    churn = nodes * (added * START_COST + storm.stops * STOP_COST + updates * UPDATE_COST)
    return seconds * rate + joins + churn + PROGRAM_COST * nodes * cluster.runs_commands


def least_length(scenario: Scenario) -> float:
    """Return the simulated seconds until the `duration`, the steps and their faults are over."""
    steps = scenario.steps
    ends = [(step.at or 0.0) + step.args.span for step in steps]
    ends += [minimum_length(steps) + step.args.span for step in steps[-1:] if step.args.length]
    return scenario.settle + max([planned_seconds(scenario), *ends])


class Pace:
    """The recent speed of a run. A storm is much slower than the calm before and after it."""

    def __init__(self) -> None:
        self._samples: deque[tuple[float, float]] = deque()

    def add(self, elapsed: float, simulated: float) -> None:
        """Take a reading of the real and of the simulated time."""
        self._samples.append((elapsed, simulated))
        while len(self._samples) > 2 and self._samples[1][0] <= elapsed - PACE_WINDOW:
            self._samples.popleft()

    @property
    def cost(self) -> float | None:
        """The real seconds for one simulated second; None if no simulated time has passed."""
        (start, first), (end, last) = self._samples[0], self._samples[-1]
        return (end - start) / (last - first) if last > first else None


class Forecast:
    """The time that the remaining runs of some scenarios will take.

    Args:
        costs: The `run_cost` of each scenario.
        runs: The number of runs that each still needs.
        workers: The number of parallel runs.
    """

    def __init__(self, costs: Sequence[float], runs: Sequence[int], workers: int) -> None:
        self._costs, self._left, self._workers = costs, list(runs), workers
        self._measured = [0.0] * len(costs)
        self._finished = [0] * len(costs)

    def add(self, scenario: int, seconds: float) -> None:
        """Note that a run of the scenario with this index has finished."""
        self._left[scenario] -= 1
        self._finished[scenario] += 1
        self._measured[scenario] += seconds

    @property
    def runs_left(self) -> int:
        """The number of runs that have not finished."""
        return sum(self._left)

    @property
    def seconds_left(self) -> float:
        """The estimate. Scenarios without a result are taken to be as far off as the others."""
        expected = sum(
            cost * count for cost, count in zip(self._costs, self._finished, strict=True)
        )
        factor = sum(self._measured) / expected if expected else 1.0
        rows = zip(self._costs, self._measured, self._finished, self._left, strict=True)
        total = sum(
            left * (measured / count if count else factor * cost)
            for cost, measured, count, left in rows
        )
        return total / max(min(self._workers, self.runs_left), 1)


def show_estimate(seconds: float) -> str:
    """Format an estimated duration with no more digits than it deserves."""
    if seconds < 90:
        return f"{max(round(seconds), 1)} s"
    return f"{round(seconds / 60)} min" if seconds < 5400 else f"{seconds / 3600:.1f} h"


def advice_before_run(scenario: Scenario) -> Iterator[str]:
    """Yield what to say before a single run on `sim`: that it will take minutes, and any hints."""
    seconds = run_cost(scenario, "sim")
    if seconds >= WARNING_SECONDS and not scenario.skip_idle:
        yield f"estimate: this run takes about {show_estimate(seconds)}"
        yield from speed_hints([scenario], 1)
    elif hint := skipping_hint(scenario):
        yield hint


def speed_hints(scenarios: Sequence[Scenario], seeds: int) -> Iterator[str]:
    """Yield the options that apply to runs on `sim`, and would save most of their time."""
    costs = [run_cost(scenario, "sim") for scenario in scenarios]
    dearest = scenarios[costs.index(max(costs))]
    if hint := skipping_hint(dearest, seeds * len(scenarios)):
        yield hint
    if (total := seeds * sum(costs)) < HINT_SECONDS:
        return
    converged = [replace(one, cluster=replace(one.cluster, start="converged")) for one in scenarios]
    for changed, on, option, price in (
        *((scenarios, on, f"--on {on}", "is approximate") for on in approximate_backends()),
        (converged, "sim", "--set cluster.start=converged", "skips the joins"),
    ):
        cost = seeds * sum(run_cost(scenario, on) for scenario in changed)
        if cost < total * HINT_FRACTION and not any(any(problems(one, on)) for one in changed):
            yield f"hint: {option} would save most of the time, but {price}"
