"""The step that restarts nodes as an orchestrator does. `rollout_driver.py` executes it."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import ClassVar, Literal

from swimnomad.scenario.spec.cluster import Targets
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration
from swimnomad.scenario.steps.base.backend import Inspection
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT, StepKind
from swimnomad.scenario.steps.base.survey import Survey
from swimnomad.scenario.steps.loops import all_steps

RESTART_SECONDS = 15.0
"""Typical simulated time for a batch, besides its pauses."""
Readiness = Literal["running", "leader", "voter"]


class RolloutStep(StepKind, frozen=True, tag="rollout"):
    """Restarts the nodes of `target` (default: all) in order, as an orchestrator does.

    It takes `batch` nodes at a time. Each stops (`how`: `kill` or `leave`, which may take up to
    `grace`), and starts again after `downtime`. Its `address` and its `name` are `same` or `new`,
    and its `data` is `same` or `empty`. A node with a new name has a new address and no data; with
    `surge: true`, it starts before the old one stops.

    A node is `ready` when it is `running`, knows a `leader`, or is also a `voter`, but not before
    `ready-after`. The next batch follows once this one has been ready for `pause`; with `poll`,
    that is noticed only at this interval. The step fails if a batch is not ready within `timeout`,
    and waits that long for the cluster to recover at the end. With Raft, clients write through
    every server meanwhile. `--like` sets all arguments.
    """

    NEEDS: ClassVar = Inspection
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

    def usual_length(self, nodes: int) -> float:
        each = RESTART_SECONDS + self.downtime + self.ready_after + self.pause
        return math.ceil(nodes / self.batch) * each

    def problems(self, survey: Survey, key: str) -> Problems:
        cluster = survey.cluster
        if self.surge and not self.replaces_nodes:
            yield Problem(f"{key}.surge", "requires `name: new`")
        if self.ready != "running" and not cluster.raft:
            yield Problem(f"{key}.ready", f"{self.ready} requires Raft; set cluster.raft: true")
        if cluster.raft and (len(cluster.sizes) > 1 or cluster.labels):
            yield Problem(key, "not supported with Raft in several regions or labelled clusters")
        if not self.timeout > 0:
            yield Problem(f"{key}.timeout", "must be greater than 0 s")


def rollout_of(scenario: Scenario) -> RolloutStep | None:
    """Return the first rollout of a scenario, if it has one."""
    steps = (step.args for step in all_steps(scenario.steps))
    return next((args for args in steps if isinstance(args, RolloutStep)), None)
