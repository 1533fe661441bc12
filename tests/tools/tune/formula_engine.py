"""An engine that simulates nothing: results follow from the settings by simple formulas."""

from __future__ import annotations

import random
from collections.abc import Callable, Generator, Iterable
from itertools import islice
from typing import Any

from swimnomad.protocol.swim.suspicion import suspicion_timeout_min
from swimnomad.scenario.runtime.result import CheckResult, Load, Result, detection_of
from swimnomad.scenario.steps.links import StallStep
from swimnomad.tools.batch.many import Job

REFUTED_AFTER = 0.5
"""Seconds after a stall, on average."""


class FormulaEngine:
    """Answers `workers` jobs at a time, the last one first."""

    def __init__(self, workers: int = 1) -> None:
        self.workers = workers
        self.runs = 0

    def run(self, work: Callable[[Any], Any], jobs: Iterable[Any]) -> Generator[tuple[int, Any]]:
        numbered = enumerate(jobs)
        while batch := list(islice(numbered, self.workers)):
            for number, job in reversed(batch):
                self.runs += 1
                yield number, job if isinstance(job, Result) else outcome(job)


def outcome(request: Job) -> Result:
    """Detection takes three probe intervals and a suspicion; a stall must be shorter than that."""
    scenario, rng = request.scenario, random.Random(request.seed)
    settings: dict[str, Any] = scenario.cluster.overrides
    members = sum(scenario.cluster.sizes.values())
    interval = settings["probe_interval"]
    shortest = settings.get("suspicion_min_fixed") or suspicion_timeout_min(
        members, interval, settings["suspicion_mult"]
    )
    after = shortest + interval * (1 + 2 * rng.random())
    stalled = sum(step.args.length for step in scenario.steps if isinstance(step.args, StallStep))
    reserve = shortest - stalled - rng.expovariate(1 / REFUTED_AFTER)
    return Result(
        scenario="tune",
        backend="sim",
        seed=request.seed,
        passed=True,
        checks=tuple(CheckResult("detected", True, "", "", after) for _ in scenario.expect),
        wall_seconds=0.0,
        cluster_seconds=30.0,
        nodes=members,
        journal_sha256=None,
        detection=detection_of([]),
        false_positives=int(reserve < 0),
        messages=None,
        bytes=None,
        load=Load(members, 1.0, 50 + 200 / interval),
        reserve_s=reserve,
    )
