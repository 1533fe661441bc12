"""Record an attached cluster, and the faults that other commands inject into it."""

from __future__ import annotations

from collections.abc import Callable

import trio  # noqa: TID251 - real agents run in real time
from msgspec.structs import replace

from swimnomad.clusters.events import FaultEnded, IsolationChanged, RunObserver, StepDone
from swimnomad.scenario.backends.agents.backend import agents_backend
from swimnomad.scenario.backends.attach.backend import AttachedBackend
from swimnomad.scenario.backends.attach.fleet import AttachedFleet
from swimnomad.scenario.backends.attach.ledger import Ledger
from swimnomad.scenario.backends.attach.target import cluster_of
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.tools.report.following import describe_recording
from swimnomad.tools.report.recorder import Recorder

INTERVAL = 0.25
"""Seconds between two reads of the ledger, and of the state of the nodes' processes."""


async def follow_faults(
    ledger: Ledger, observer: RunObserver, now: Callable[[], float], suffix: str = ""
) -> None:
    """Report the start and end of each fault in a ledger, with `suffix` after each node's name."""
    known: dict[str, StepDone] = {}
    while True:
        await trio.sleep(INTERVAL)
        faults = ledger.read()
        steps = faults.steps
        observer(IsolationChanged(now(), [f"{node}{suffix}" for node in faults.isolated]))
        for name in known.keys() - steps.keys():
            observer(FaultEnded(now(), name))
        for name, step in steps.items():
            if step != known.get(name):
                nodes = [f"{node}{suffix}" for node in step.nodes]
                observer(replace(step, time=now(), nodes=nodes, until=None))
        known = steps


async def record_attached(fleet: AttachedFleet, recorder: Recorder) -> None:
    """Record the members of a fleet until cancelled, and then complete the record."""
    facts = Facts(0.0)
    facts.observer = recorder
    async with agents_backend(facts, fleet.bind, AttachedBackend) as backend:
        assert isinstance(backend, AttachedBackend)
        cluster = await cluster_of(fleet, [])
        recorder.start(describe_recording(fleet.title, len(fleet.nodes)))
        try:
            await backend.start_following(cluster)
            backend.start_soon(lambda: follow_faults(fleet.ledger, recorder, lambda: backend.now))
            while True:
                await backend.follow_processes()
                await trio.sleep(INTERVAL)
        finally:
            recorder.stop(backend.now)
