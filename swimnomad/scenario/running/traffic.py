"""Measures the traffic of a run as a rate, so that runs on different backends are comparable.

Totals would not be: a real run takes seconds longer to start and stop, and the counters of a killed
process are lost. Only the nodes that ran the whole time are therefore counted, unless the
backend has only the totals of its pool.
"""

from __future__ import annotations

from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.results.result import Load
from swimnomad.scenario.steps.base.backend import Backend, PoolTraffic, Usage, ability


class TrafficMeter:
    """Measures the traffic between two points in time."""

    def __init__(self, backend: Backend, facts: Facts) -> None:
        self._backend = backend
        self._facts = facts
        self._start = 0.0
        self._before: dict[str, Usage] = {}
        self._pool_before: tuple[Usage, float] | None = None

    async def begin(self) -> None:
        """Start the measurement."""
        if isinstance(self._backend, PoolTraffic):
            self._pool_before = self._backend.pool_traffic()
        else:
            self._before = await self._backend.usage()
        self._start = self._backend.now

    async def end(self) -> Load | None:
        """Return the load since `begin`; None if it was not called, or no node ran throughout."""
        if self._pool_before is not None:
            return self._pool_load(*self._pool_before)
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

    def _pool_load(self, before: Usage, since: float) -> Load | None:
        usage, node_seconds = ability(self._backend, PoolTraffic).pool_traffic()
        if not (seconds := node_seconds - since):
            return None
        return Load(
            nodes=len(self._facts.nodes.with_life("running")),
            messages=((usage.messages or 0) - (before.messages or 0)) / seconds,
            bytes=(usage.bytes - before.bytes) / seconds,
        )
