"""Measures the traffic of a run as a rate, so that runs on different backends are comparable.

Totals would not be: a real run takes seconds longer to start and stop, and the counters of a killed
process are lost. Only the nodes that ran the whole time are therefore counted.
"""

from __future__ import annotations

from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.results.result import Load
from swimnomad.scenario.steps.base.backend import Backend, Usage


class TrafficMeter:
    """Measures the traffic between two points in time."""

    def __init__(self, backend: Backend, facts: Facts) -> None:
        self._backend = backend
        self._facts = facts
        self._start = 0.0
        self._before: dict[str, Usage] = {}

    async def begin(self) -> None:
        """Start the measurement."""
        self._before = await self._backend.usage()
        self._start = self._backend.now

    async def end(self) -> Load | None:
        """Return the load since `begin`; None if it was not called, or no node ran throughout."""
        elapsed = self._backend.now - self._start
        if not self._before or elapsed <= 0:
            return None
        running = set(self._facts.nodes.running) - self._facts.nodes.ended.keys()
        usage = await self._backend.usage()
        pairs = [(usage[name], was) for name, was in self._before.items() if name in running]
        if not pairs:
            return None
        messages = [
            now.messages - was.messages
            for now, was in pairs
            if now.messages is not None and was.messages is not None
        ]
        seconds = elapsed * len(pairs)
        return Load(
            nodes=len(pairs),
            messages=sum(messages) / seconds if len(messages) == len(pairs) else None,
            bytes=sum(now.bytes - was.bytes for now, was in pairs) / seconds,
            added_bytes=sum(now.added_bytes - was.added_bytes for now, was in pairs) / seconds,
        )
