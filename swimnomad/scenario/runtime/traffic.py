"""What nodes send in the course of a run, as a rate that any two runs have in common.

Totals would compare little: a run on a real machine takes seconds longer to begin and to end, and
what a killed process had counted is lost with it. So only those count that ran the whole time.
"""

from __future__ import annotations

from swimnomad.scenario.runtime.backend import Backend, Usage
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.result import Load


class TrafficMeter:
    """Measures between two moments."""

    def __init__(self, backend: Backend, facts: Facts) -> None:
        self._backend = backend
        self._facts = facts
        self._start = 0.0
        self._before: dict[str, Usage] = {}

    async def begin(self) -> None:
        """From now on."""
        self._before = await self._backend.usage()
        self._start = self._backend.now

    async def end(self) -> Load | None:
        """Until now; None if it was not begun, or if nobody ran the whole time."""
        elapsed = self._backend.now - self._start
        if not self._before or elapsed <= 0:
            return None
        running = set(self._facts.running) - self._facts.ended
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
        )
