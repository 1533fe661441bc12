"""The step that restarts nodes as an orchestrator does. `rollout_driver.py` executes it.

A rollout runs as plain steps, so checks, records and journals need not know it.
"""

import math
from collections.abc import Iterator, Mapping
from typing import ClassVar, Literal

from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Targets
from swimnomad.scenario.steps.base.backend import GracePeriods
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT, InnerRounds, StepKind, all_steps
from swimnomad.scenario.steps.base.survey import Survey
from swimnomad.scenario.steps.loops import rounds_in_batches

RESTART_SECONDS = 15.0
"""Typical simulated time for a batch, besides its pauses."""
Readiness = Literal["running", "leader", "voter", "ring"]


class RolloutStep(StepKind, frozen=True, tag="rollout"):
    """Restarts the nodes of `target` (default: all) in order, as an orchestrator does.

    With Raft, clients write through every server meanwhile. `--like` sets all arguments.

    `batch` is the number of nodes that restart together (default: 1). With `by-zone: true`, the
    zones take turns, and no batch has nodes of two zones.

    `how` is the way in which a node stops: `kill` (default) or `leave`. A node that has not left
    after `grace` (default: 30 s) is killed.

    `downtime` is the time until a stopped node starts again (default: 2 s).

    `address` and `name` are `same` (default) or `new`, and `data` is `same` (default) or `empty`. A
    node with a new name always has a new address and no data.

    `surge: true` starts a node with a new name before the old node stops.

    `ready` says when a node is ready: as soon as it is `running` (default), when it knows a
    `leader`, or when it is also a `voter`. With `ring`, an ingester is ready when its `/ready`
    would succeed. No node is ready before `ready-after` has passed. A simulated ingester that
    keeps its data needs that time to replay its log, and serves no requests meanwhile.

    `pause` is the time for which a batch must stay ready before the next one follows (default: 0).
    With `poll`, the orchestrator notices the end of that time only at this interval.

    `timeout` is the time within which each batch must be ready, or else the step fails (default:
    5 min). At the end, the step waits at most that long for the cluster to recover.
    """

    IS_UNIVERSAL: ClassVar[bool] = True
    NEEDS: ClassVar = GracePeriods
    SHORT: ClassVar[str] = "target"
    RUNS_STEPS: ClassVar[bool] = True
    ENDS_RECOVERED: ClassVar[bool] = True
    WRITES: ClassVar[bool] = True
    TAKES_TIME: ClassVar[bool] = True
    DISTURBS: ClassVar[bool] = False
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {"batch": (1, 10_000)}
    TEXT: ClassVar[str] = "restart {who} in a rollout, {step.batch} at a time"
    target: Targets = ("*",)
    batch: int = 1
    by_zone: bool = False
    how: Literal["kill", "leave"] = "kill"
    grace: Duration = 30.0
    downtime: Duration = 2.0
    address: Literal["same", "new"] = "same"
    name: Literal["same", "new"] = "same"
    data: Literal["same", "empty"] = "same"
    surge: bool = False
    ready: Readiness = "running"
    ready_after: Duration = 0.0
    pause: Duration = 0.0
    poll: Duration = 0.0
    timeout: Duration = STEP_TIMEOUT

    @property
    def replaces_nodes(self) -> bool:
        return self.name == "new"

    @property
    def stops_processes(self) -> bool:
        return True

    @property
    def starts_processes(self) -> bool:
        return True

    def inner_rounds(self, nodes: int) -> Iterator[InnerRounds]:
        return rounds_in_batches(nodes, self.batch)

    def usual_length(self, nodes: int) -> float:
        each = RESTART_SECONDS + self.downtime + self.ready_after + self.pause
        batch = max(self.batch, 1)  # Validation also asks about an invalid step.
        return math.ceil(nodes / batch) * each

    def problems(self, survey: Survey, key: str) -> Problems:
        cluster = survey.cluster
        if self.surge and not self.replaces_nodes:
            yield Problem(f"{key}.surge", "requires `name: new`")
        if self.by_zone and not cluster.zones:
            yield Problem(f"{key}.by-zone", "requires cluster.zones")
        if self.ready == "ring" and "ring" not in cluster.features:
            yield Problem(f"{key}.ready", "ring requires the product loki, mimir or tempo")
        if self.ready in ("leader", "voter") and not cluster.raft:
            yield Problem(f"{key}.ready", f"{self.ready} requires Raft; set cluster.raft: true")
        if not self.timeout > 0:
            yield Problem(f"{key}.timeout", "must be greater than 0 s")


def rollout_of(scenario: Scenario) -> RolloutStep | None:
    """Return the first rollout of a scenario, if it has one."""
    steps = (step.args for step in all_steps(scenario.steps))
    return next((args for args in steps if isinstance(args, RolloutStep)), None)
