"""Engines that run jobs in this process and count them."""

from collections import deque
from collections.abc import Callable, Generator, Iterable
from itertools import islice
from typing import Any

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.batch.many import Job


class CountingEngine:
    """A serial engine that records the seeds that it runs."""

    workers = 1

    def __init__(self) -> None:
        self.seeds: list[int] = []

    def run(self, work: Callable[[Any], Any], jobs: Iterable[Any]) -> Generator[tuple[int, Any]]:
        for number, job in enumerate(jobs):
            if isinstance(job, Job):
                self.seeds.append(job.seed)
            yield number, work(job)


class QueueingEngine:
    """Takes a job whenever one of its workers is free, and finishes the oldest one next."""

    def __init__(self, workers):
        self.workers, self.busy = workers, []

    def run(self, work, jobs):
        numbered, running = enumerate(jobs), deque()
        while True:
            running += islice(numbered, self.workers - len(running))
            if not running:
                return
            self.busy.append(len(running))
            number, job = running.popleft()
            yield number, work(job)


def kill_one(name: str = "crash", **settings: object) -> Scenario:
    """Return a scenario that kills one of three nodes."""
    overrides = "".join(f"{key}: {value}, " for key, value in settings.items())
    return load_text(
        f"name: {name}\ncluster: {{nodes: 3, start: converged, overrides: {{{overrides}}}}}\n"
        "steps: [kill: node-1]\nexpect: [{detected: , within: 60s}]\n"
    )
